/*
 * Frees the tail of a shrunk image; the code calls that a *cut*. `image resize --shrink` sets the
 * new size. Then the node with the primary of the pool's first PG zeroes the data beyond that size,
 * and retries after a failure. Until it has finished, the image cannot grow or get snapshots, so
 * the old data is never read.
 *
 * Up to CUT_JOBS images are zeroed at a time, and the others get their turn when a job stops. No
 * job starts in a pool that does not serve all of its PGs, because its zeros would have to wait.
 *
 * Threading: the loop of the volumes.
 */

#ifndef VOLUME_CUT_H
#define VOLUME_CUT_H

#include "client/client.h"

enum { CUT_JOBS = 3 };

struct cut_job {
    struct cut *cut;
    bool is_busy;
    uint64_t image;       /* that is being cut, or was last */
    uint32_t epoch;       /* which cut of it */
    bool is_fenced;       /* nobody writes behind its end any more */
    uint32_t reign;       /* … since this activation of the PG whose primary's node cuts */
    uint64_t offset, end; /* from here to there are no zeros yet */
    struct client_handle *handle;
    struct client_fence fence;
    struct client_op op;
    struct meta_call call;
};

struct cut {
    struct loop *loop;
    struct client *client;
    struct meta_access *meta;
    uint32_t node;
    struct loop_timer timer;
    uint64_t last; /* the image that was begun last */
    struct cut_job jobs[CUT_JOBS];
};

void cut_open(struct cut *c, struct loop *loop, struct client *client, struct meta_access *meta,
              uint32_t node);

/* The next image behind the last one that `c` may cut now, and the job that does it. NULL: none. */
struct cut_job *cut_next(struct cut *c, const struct map *m, const struct map_note **note);

#endif /* VOLUME_CUT_H */
