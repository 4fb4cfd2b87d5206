/*
 * Takes periodic snapshots of the images and volumes that have a snapshot schedule. The node with
 * the primary of the pool's first PG takes them, and deletes the oldest beyond the number to keep.
 * A snapshot is named after its period, so only one is created even if two nodes both take it for
 * their job. Manual snapshots are never deleted here.
 *
 * Threading: the loop of the volumes.
 */

#ifndef VOLUME_SCHEDULE_H
#define VOLUME_SCHEDULE_H

#include "client/client.h"

struct schedule_job {
    uint64_t image;    /* a snapshot of it is due; 0: none is */
    uint32_t old;      /* this snapshot is one too many; 0: none is */
    uint64_t since_ms; /* what is due is the one of this time, since 1970 */
};

/* What this node has to do next. Images behind `last` have their turn first, so one whose snapshots
 * fail does not keep others from theirs. Pure. */
struct schedule_job schedule_next(const struct map *m, uint32_t node, uint64_t wall_ms,
                                  uint64_t last);

/* For each note of the map: does its image lack the snapshot of this period? The caller frees it. */
bool *schedule_list_due(const struct map *m, uint64_t wall_ms);

enum { SCHEDULE_NAME_MAX = 40 };
void schedule_name(uint64_t since_ms, char dst[SCHEDULE_NAME_MAX]);

struct schedule {
    struct loop *loop;
    struct client *client;
    struct meta_access *meta;
    uint32_t node;
    struct loop_timer timer;
    bool is_busy;
    bool is_early;           /* the timer, since there may be more to do */
    struct schedule_job job; /* the last one */
    uint64_t last;           /* image of which one was taken, or tried */
    uint64_t rest_ns;        /* after a failure, no new round of the images begins before */
    char image[MAP_SUBJECT_MAX], name[SCHEDULE_NAME_MAX];
    struct client_snapshot snapshot;
    struct meta_call call;
};

void schedule_open(struct schedule *s, struct loop *loop, struct client *client,
                   struct meta_access *meta, uint32_t node);

#endif /* VOLUME_SCHEDULE_H */
