/*
 * Who depends on a thing that is about to be removed, drained, stopped or turned off. Pure.
 *
 * The map has the sessions, attachments, exports and scopes. Only the nodes know their connections, so
 * they are surveyed (node/queries/dependents.c). The result is sorted, and the same on every node:
 *
 *   {"dependents": [{"kind", "name", "uses", "node", "running"}...], "unanswered": [node's name...]}
 *
 * A dependent is `running` if it is connected or has a live session. The others only hold a right, such
 * as an export, or a stale session. `unanswered` lists the nodes that may serve further clients.
 */

#ifndef ADMIN_DEPENDENTS_H
#define ADMIN_DEPENDENTS_H

#include "admin/health/path_watch.h"
#include "meta/problem.h"

enum dependents_of {
    DEPENDENTS_OF_CLUSTER,
    DEPENDENTS_OF_NODES,    /* `nodes`: their gateways, and the programs on their hosts */
    DEPENDENTS_OF_PROTOCOL, /* `name`: nbd, nvme, nfs or s3, on all nodes */
    DEPENDENTS_OF_CONSOLE,  /* its port, on all nodes */
    DEPENDENTS_OF_HOST,     /* `id` of a client host */
    DEPENDENTS_OF_POOL,     /* `id` */
    DEPENDENTS_OF_IMAGE,    /* `id`, with its snapshots */
    DEPENDENTS_OF_SNAPSHOT, /* `id` */
    DEPENDENTS_OF_VOLUME,   /* `id` */
    DEPENDENTS_OF_EXPORT,   /* `id` */
    DEPENDENTS_OF_BUCKET,   /* `name` */
    DEPENDENTS_OF_S3_KEY,   /* `name`: its access key ID */
    DEPENDENTS_OF_USER,     /* `name` */
};

struct dependents_subject {
    enum dependents_of of;
    uint64_t id; /* must be in the map */
    const char *name;
    const bool *nodes; /* indexed like the map's nodes */
};

struct dependents_input {
    const struct map *map;
    /* To ADMIN_SAY_DEPENDENTS. NULL: no node was asked. */
    const json_t *answers;
    const struct path_watch *paths; /* just updated; only for DEPENDENTS_OF_NODES */
    bool (*node_is_up)(void *arg, uint32_t node);
    void *arg;
};

/* False if the map alone knows all dependents of the subject. */
bool dependents_need_survey(const struct dependents_subject *s);

json_t *dependents_find(const struct dependents_input *in, const struct dependents_subject *s);

/* ---- Reading a result. `report` may be NULL, and may have further keys. ---- */

/* A new array of the rows of that kind; with NULL, of the running ones. */
json_t *dependents_select(const json_t *report, const char *kind);

/* "nbd 10.0.0.5 (vm1), nfs 10.0.0.6 (home) and 2 more" */
enum { DEPENDENTS_TEXT = 280 };
void dependents_format(const json_t *rows, char dst[DEPENDENTS_TEXT]);

/* True, with the problem, if removing the node would cut off a running client, or if the node
 * `must_answer` and has not. It must if it is up. */
bool dependents_prevent_removal(const json_t *report, const char *node, bool must_answer,
                                struct problem *p);

#endif /* ADMIN_DEPENDENTS_H */
