/*
 * Records the cluster's recent events. The leader records problems as they begin and end, and each
 * node records the changes that were requested through it, and by whom. Events are replicated
 * (meta/apply/apply_setting.c), so any node can show them, whichever node leads.
 *
 * The event for a problem, such as a disk or node that is down, stays open until the problem is
 * gone. The leader finds the open ones among the replicated events, so a new leader continues where
 * the last one stopped.
 *
 * Threading: the control loop.
 */

#ifndef ADMIN_HEALTH_EVENTS_H
#define ADMIN_HEALTH_EVENTS_H

#include "admin/admin.h"

struct events {
    struct admin *admin;
    struct loop_timer timer;
    struct admin_osds *osds; /* what the disks say; NULL: nobody is asked */
    uint32_t leading;        /* how often in a row this node was the leader */
    struct events_node {
        uint32_t id, incarnation;
    } * nodes; /* as they were the last time */
    uint32_t nodes_count;
    struct list notes; /* struct note of events.c: on their way */
    uint32_t notes_count;
};

void events_open(struct events *e, struct admin *admin);
void events_refuse(struct events *e); /* begin nothing more */
void events_close(struct events *e);  /* the loop is dead */

/* Somebody's request was carried out, with this answer. */
struct admin_op;
void events_note_change(struct events *e, const struct admin_op *op, const json_t *answer);

#endif /* ADMIN_HEALTH_EVENTS_H */
