/*
 * The version of Skerry that each node runs, for display. The leader learns it from heartbeats, and
 * sends the list in its replies to the nodes that lack the newest one.
 *
 * Threading: the control loop. Memory: a few bytes for each node.
 */

#ifndef META_PROGRAMS_H
#define META_PROGRAMS_H

#include "meta/pack.h"

enum { PROGRAM_NAME_MAX = 24 }; /* "0.2.0", with the terminator */

struct program {
    uint32_t level; /* the highest that it knows (meta/level.h); 0: nothing is known of the node */
    char name[PROGRAM_NAME_MAX]; /* empty: it does not say */
};

struct programs {
    struct program *nodes; /* by id */
    uint64_t stamp;        /* of this list: two that differ have different ones */
};

void programs_init(struct programs *p, uint64_t stamp); /* a random one */
void programs_deinit(struct programs *p);

const struct program *programs_of(const struct programs *p, uint32_t node);

/* `name` may be NULL: it did not say. */
void programs_heard(struct programs *p, uint32_t node, uint32_t level, const char *name);

/* [stamp, [[node, level, name]...]], or [stamp, nil] for somebody who has it. As many nodes as fit
 * into `size` bytes of the whole message. */
void programs_put(const struct programs *p, uint64_t known, struct pack *out, size_t size);
void programs_get(struct programs *p, struct unpack *u);

#endif /* META_PROGRAMS_H */
