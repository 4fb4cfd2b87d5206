/*
 * The free space ("room") of OSDs and pools. `df`, `skerry status`, the admin API, the metrics and
 * S3's refusal of an upload that would not fit all use these figures. The OSDs go by the same
 * figures when they fail a write with "no space left on device".
 *
 * A node has one struct room, on the first loop of its volumes. In a *round*, once a second, it
 * polls the OSDs one after the other. Other loops get a copy of the resulting table, and compute
 * the rest themselves.
 *
 * Each poll also tells the OSD which pools had reached their quota in the previous round. So a
 * quota adds no cost to a write, and is exceeded by at most the writes of two rounds.
 *
 * Threading: one loop. A copy of the table belongs to the loop that holds it.
 */

#ifndef VOLUME_ROOM_H
#define VOLUME_ROOM_H

#include "meta/map/map.h"
#include "net/rpc.h"
#include "net/wire_osd.h"

struct room_of_osd {
    struct wire_osd_room now;
    struct wire_room_pool pools[WIRE_ROOM_POOLS_MAX];
    uint32_t pools_count;
    bool is_known;
    bool is_current; /* it has answered its last poll */
};

struct room_table {
    struct room_of_osd *osds; /* by number */
    uint32_t count;
};

struct room {
    struct loop *loop;
    struct net *net;
    struct task task;
    struct loop_timer timer;
    const struct map *map; /* the newest; NULL before the first */
    struct room_table table;
    struct rpc_call call;
    uint32_t asked; /* of table.osds[] */
    bool is_asking, is_answered;
    uint32_t next; /* place in map->osds[] */
    /* Pools that have reached their quota, as they are sent. */
    uint8_t over[WIRE_ROOM_OVER_SIZE * WIRE_ROOM_POOLS_MAX];
    uint32_t over_len;
    uint64_t begun_ns, told_ns; /* when the last round began, and the last one that is over */
    struct task *on_told;       /* woken when a round is over; may be NULL */
};

void room_open(struct room *r, struct loop *loop, struct net *net);
void room_close(struct room *r); /* its loop is dead */
void room_take_map(struct room *r, const struct map *map);

void room_table_copy(struct room_table *to, const struct room_table *from);
void room_table_free(struct room_table *t);
/* Counts so many of a pool's bytes as deleted already. */
void room_table_add_freeing(struct room_table *t, const struct map *map, uint32_t pool,
                            uint64_t bytes);
/* NULL: it has not said anything yet. */
const struct wire_osd_room *room_of_osd(const struct room_table *t, uint32_t osd);
/* What users are told that a disk has left: no greater a share than its index has, which small objects fill first. */
uint64_t room_usable(const struct wire_osd_room *o);

/* Of a pool, in bytes that its clients write; each may take several copies. */
struct room_of_pool {
    uint64_t total, left; /* until the first of its disks is full, or its quota is reached: in all,
                             and now */
    uint64_t usable;      /* `left`, or less by room_usable() */
    uint64_t freeing;     /* what will be left besides when deleted images are gone */
    uint64_t relieved; /* … and besides, once its PGs have left the disks that are nearly full */
    uint64_t disks_left;              /* `left` and `freeing` together, if there were no quota */
    uint64_t small_total, small_left; /* objects of one block */
    uint64_t used;                    /* on its disks, where every copy counts */
    uint64_t stored;                  /* the same without copies: about, while some are missing */
    uint64_t trashed;                 /* … of this, by images in the trash */
    uint32_t osd;                     /* the disk that will be full first */
};

/* False: not all of its OSDs that are up have said it yet. */
bool room_of_pool(const struct room_table *t, const struct map *map, uint32_t pool,
                  struct room_of_pool *out);

#endif /* VOLUME_ROOM_H */
