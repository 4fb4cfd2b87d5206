/*
 * Purges deleted images from the trash early when their pool needs space. Once less than a fifth of
 * a pool has been free for TRASH_WANT_MS, the node with the primary of its first PG purges images,
 * in the order of their deletion, and logs an event for each. The delay leaves time to correct a
 * wrong quota. Images without data stay.
 *
 * The garbage of volumes (deleted data that is not freed yet) goes first. If some remains, because
 * it is held or more keeps coming, it counts as free space.
 *
 * Threading: the loop of the volumes.
 */

#ifndef VOLUME_TRASH_H
#define VOLUME_TRASH_H

#include "client/client.h"
#include "meta/map/needs.h"
#include "meta/meta.h"
#include "meta/state/state.h"
#include "volume/adoption.h"
#include "volume/garbage.h"
#include "volume/room.h"
#include "volume/shortage.h"
#include "volume/yield.h"

enum { TRASH_WANT_MS = 300000 };

/* Since when a pool has wanted room. */
struct trash_want {
    uint32_t pool;
    uint64_t since_ns; /* 0: it does not */
    uint64_t again_ns; /* its last turn purged nothing: the next one is not before this */
};

enum trash_state {
    TRASH_IDLE,      /* waits for a pool that has wanted space for long enough */
    TRASH_CHOOSING,  /* waits for the sizes of the images in the pool's trash */
    TRASH_SURVEYING, /* waits for the volumes to report their garbage */
    TRASH_SETTLING,  /* waits until the OSDs' figures show all that was freed before that */
    TRASH_PURGING,   /* waits for Raft */
};

struct trash {
    const struct room *room;
    struct client *client;
    struct meta_access *meta;
    uint32_t node;
    struct loop_timer timer;
    struct trash_want wants[META_POOLS_MAX]; /* as the map has the pools */
    struct client_usage usage;
    struct needs needs;
    /* What only the trash of the pool needs: layer, the image that has to go first, its blocks. */
    uint64_t *layers, *images, *blocks;
    uint32_t layers_count;
    struct meta_call call;
    char event[META_NAME_MAX];
    enum trash_state state;
    uint32_t pool;  /* whose turn it is, unless idle */
    uint64_t image; /* that is to give way */
    struct garbage_survey garbage;
    uint64_t settled_ns;
    uint32_t turn; /* place of the pool that is asked first: one may have nothing to give */
    struct yield yield;
    struct shortage shortage;
    struct adoption adoption;
};

/* Does the pool want room that images in its trash may have? Pure. */
bool trash_is_wanted(const struct room_table *t, const struct map *map, uint32_t pool);

/* Has it for long enough? To be asked again and again. */
bool trash_want_lasts(struct trash_want *w, uint32_t pool, bool is_wanted, uint64_t now_ns);

/* Has it for so long that all garbage of its beginning has been freed? */
bool trash_want_outlasts_garbage(const struct trash_want *w, uint64_t now_ns);

/* Of images in the trash, which may be named several times, each time with some blocks that it
 * holds on to: the one that has to give way; NULL: none has. Pure. */
const struct map_trashed *trash_gives_way(const struct map *map, const uint64_t *images,
                                          const uint64_t *blocks, uint32_t count);

void trash_open(struct trash *t, const struct room *room, struct client *client,
                struct meta_access *meta, uint32_t node);
void trash_close(struct trash *t); /* its loop is dead */

#endif /* VOLUME_TRASH_H */
