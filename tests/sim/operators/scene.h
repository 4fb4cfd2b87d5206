/* What the directed endings of a seed share: waiting for a state, and probes of single blocks. */

#ifndef TESTS_SIM_SCENE_H
#define TESTS_SIM_SCENE_H

#include "tests/sim/run.h"

enum { SCENE_STEP_MS = 20, SCENE_LIMIT_S = 60, SCENE_PROBES = 16 };

/* I/O to one block, in an object of its own. */
struct scene_probe {
    struct client_op op;
    bool is_done;
};

/* Give it static storage: a probe that hangs outlives its scene. */
struct scene {
    _Alignas(STORE_BLOCK) uint8_t blocks[SCENE_PROBES][STORE_BLOCK];
    struct run *run;
    struct prng prng;  /* its own, so that the rest of a seed stays as it is */
    uint64_t offset;   /* of the first probe in the workers' image, beyond their registers */
    uint32_t zero_len; /* of a probe of zeros */
    uint32_t limit_s;  /* of each wait */
    struct scene_probe probes[SCENE_PROBES];
};

void scene_init(struct scene *s, struct run *r, uint64_t salt, uint64_t offset);
/* Seeds that were shaped for something else keep their own ending. */
bool scene_is_ordinary(const struct run *r);
bool scene_has_failed(const struct scene *s);
void scene_step(struct run *r);
/* False: the seed has failed. */
bool scene_await(struct scene *s, bool (*holds)(struct run *r), const char *what);
bool scene_is_whole(struct run *r);
bool scene_is_active(struct run *r);

/* Removes the disks that earlier faults have left dead. While any disk is down, a rebuild waits an
 * hour before it gives up a row (osd/recovery/stuck.c). False: the run has failed. */
bool scene_remove_dead_disks(struct scene *s);
uint32_t scene_node_of(struct run *r, uint32_t osd); /* its index */

/* A write fills the block with `value`. By default, zeros cover the whole object, and so delete it. */
void scene_probe_start(struct scene *s, uint32_t index, uint32_t node, enum client_op_kind kind,
                       uint8_t value);
/* Returns at the moment of the answer. False: the seed has failed, as it does if the probe has. */
bool scene_probe_wait(struct scene *s, uint32_t index);

/* Lets a PG in doubt go on without its absent members. */
void scene_accept_doubt(struct run *r, const struct map *map, const struct map_pg *pg);

#endif /* TESTS_SIM_SCENE_H */
