#include "volume/room.h"

#include <stdlib.h>

#include "base/pool.h"
#include "meta/space.h"

enum { ROUND_MS = 1000, ANSWER_MS = 1000 };

/* ---- Asking ---- */

static void room_on_answer(struct rpc_call *call)
{
    struct room *r = container_of(call, struct room, call);

    r->is_answered = true;
    loop_wake(r->loop, &r->task);
}

static void room_take_answer(struct room *r)
{
    const struct slice body = r->call.reply_body;
    struct room_of_osd *o = &r->table.osds[r->asked];

    r->is_answered = r->is_asking = o->is_current = false;
    const size_t pools = (body.len - WIRE_ROOM_SIZE) / WIRE_ROOM_POOL_SIZE;
    if (r->call.status != 0 || body.len < WIRE_ROOM_SIZE || pools > WIRE_ROOM_POOLS_MAX)
        return;
    wire_osd_room_get(body.base, &o->now);
    o->pools_count = (uint32_t)pools;
    for (uint32_t i = 0; i < o->pools_count; i++)
        wire_room_pool_get(body.base + WIRE_ROOM_SIZE + (size_t)i * WIRE_ROOM_POOL_SIZE,
                           &o->pools[i]);
    o->is_known = o->is_current = true;
}

static void room_ask(struct room *r, uint32_t osd)
{
    struct room_table *t = &r->table;

    if (osd >= t->count) {
        t->osds = mem_realloc(t->osds, (osd + 16) * sizeof(*t->osds));
        memset(t->osds + t->count, 0, (osd + 16 - t->count) * sizeof(*t->osds));
        t->count = osd + 16;
    }
    rpc_call_clear(&r->call);
    r->call.to = net_endpoint_make(NET_OSD, osd);
    r->call.kind = WIRE_OSD_ROOM;
    r->call.body = (struct slice){r->over, r->over_len};
    r->call.revision = r->map->revision;
    r->call.deadline_ns = loop_now(r->loop) + ANSWER_MS * NS_PER_MS;
    r->call.done = room_on_answer;
    r->asked = osd;
    r->is_asking = true;
    rpc_call_start(r->net, &r->call);
}

static void room_step(struct task *task)
{
    struct room *r = container_of(task, struct room, task);

    if (r->is_answered)
        room_take_answer(r);
    while (!r->is_asking && r->next < r->map->osds_count) {
        const struct map_osd *o = &r->map->osds[r->next++];
        if (o->up)
            room_ask(r, o->id);
    }
    if (r->is_asking)
        return;
    r->told_ns = r->begun_ns;
    if (r->on_told != NULL)
        loop_wake(r->loop, r->on_told);
}

static void room_look_at_quotas(struct room *r)
{
    struct room_of_pool room;

    r->over_len = 0;
    for (uint32_t i = 0; i < r->map->pools_count && r->over_len < sizeof(r->over); i++) {
        const struct map_pool *p = &r->map->pools[i];
        if (p->quota == 0 || !room_of_pool(&r->table, r->map, p->id, &room) ||
            room.stored < p->quota)
            continue;
        put_u32(r->over + r->over_len, p->id);
        put_u64(r->over + r->over_len + 4, room.stored);
        r->over_len += WIRE_ROOM_OVER_SIZE;
    }
}

static void room_on_timer(struct loop_timer *timer)
{
    struct room *r = container_of(timer, struct room, timer);

    loop_timer_start(r->loop, &r->timer, loop_period_end(r->loop, ROUND_MS * NS_PER_MS));
    if (r->is_asking)
        return;
    r->next = 0;
    r->begun_ns = loop_now(r->loop);
    room_look_at_quotas(r);
    loop_wake(r->loop, &r->task);
}

void room_take_map(struct room *r, const struct map *map)
{
    bool is_first = r->map == NULL;

    r->map = map;
    if (is_first)
        loop_timer_start(r->loop, &r->timer, loop_now(r->loop));
}

void room_open(struct room *r, struct loop *loop, struct net *net)
{
    r->loop = loop;
    r->net = net;
    task_init(&r->task, room_step);
    loop_timer_init(&r->timer, room_on_timer);
}

void room_close(struct room *r)
{
    task_cancel(&r->task);
    room_table_free(&r->table);
}

/* ---- What they said ---- */

void room_table_copy(struct room_table *to, const struct room_table *from)
{
    size_t size = from->count * sizeof(*from->osds);

    *to = (struct room_table){mem_zalloc(size + 1), from->count};
    if (size > 0)
        memcpy(to->osds, from->osds, size);
}

void room_table_free(struct room_table *t)
{
    free(t->osds);
    *t = (struct room_table){0};
}

const struct wire_osd_room *room_of_osd(const struct room_table *t, uint32_t osd)
{
    return osd < t->count && t->osds[osd].is_known ? &t->osds[osd].now : NULL;
}

/* How many PGs of a pool each OSD has that is up. False: one of them has not said anything yet. */
static bool count_pgs(const struct room_table *t, const struct map *map, const struct map_pool *p,
                      uint32_t *pgs)
{
    for (uint32_t i = 0; i < p->pg_count; i++) {
        const struct map_pg *pg = map_pg(map, (uint64_t)p->id << 32 | i);
        for (uint32_t k = 0; pg != NULL && k < pg->set_count; k++) {
            const struct map_osd *o = map_osd(map, pg->set[k]);
            if (o == NULL || !o->up)
                continue;
            if (room_of_osd(t, o->id) == NULL)
                return false;
            pgs[o->id]++;
        }
    }
    return true;
}

static void lower(uint64_t *to, uint64_t value)
{
    *to = value < *to ? value : *to;
}

/*
 * The index counts as empty while it uses an eighth at most, since the records of clients' requests come and go.
 * It counts as full once it has no space for a deep queue of writes, some of which would be refused.
 */
uint64_t room_usable(const struct wire_osd_room *o)
{
    enum { QUEUE_OBJECTS = 4096, QUEUE_PART = 64 };
    const uint64_t empty = o->small_total - o->small_total / 8;
    uint64_t full = o->small_total / QUEUE_PART, usable = o->left;

    lower(&full, QUEUE_OBJECTS);
    if (o->small_left >= empty)
        return usable;
    if (o->small_left <= full)
        return 0;
    lower(&usable,
          (uint64_t)((double)o->total * (double)(o->small_left - full) / (double)(empty - full)));
    return usable;
}

/* When deleted images are gone. A full disk has less than nothing left. */
static uint64_t left_later(const struct wire_osd_room *o)
{
    if (o->left > 0 || o->freeing == 0)
        return o->left + o->freeing;
    return o->total + o->freeing > o->used ? o->total + o->freeing - o->used : 0;
}

static void add_used(struct room_of_pool *out, const struct room_of_osd *o, uint32_t pool)
{
    for (uint32_t i = 0; i < o->pools_count; i++) {
        if (o->pools[i].pool != pool)
            continue;
        out->used += o->pools[i].used;
        out->trashed += o->pools[i].trashed;
    }
}

/*
 * What the pool will have left when deleted images are gone and its PGs, of `pg_bytes` each, have reached their
 * targets. 0: a target is down or has not reported, so they may never get there.
 */
static uint64_t left_at_targets(const struct room_table *t, const struct map *map,
                                const struct map_pool *p, const uint32_t *pgs, uint64_t pg_bytes)
{
    uint32_t *targets = mem_zalloc((t->count + 1) * sizeof(*targets));
    uint64_t least = UINT64_MAX;

    for (uint32_t i = 0; i < p->pg_count; i++) {
        const struct map_pg *pg = map_pg(map, (uint64_t)p->id << 32 | i);
        for (uint32_t k = 0; pg != NULL && k < pg->target_count; k++) {
            const struct map_osd *o = map_osd(map, pg->target[k]);
            if (o == NULL || !o->up || room_of_osd(t, o->id) == NULL)
                least = 0;
            else
                targets[o->id]++;
        }
    }
    for (uint32_t i = 0; i < t->count; i++) {
        const uint64_t space = left_later(&t->osds[i].now) + pgs[i] * pg_bytes;
        const uint64_t taken = targets[i] * pg_bytes;
        if (targets[i] > 0)
            lower(&least, space > taken ? (space - taken) / targets[i] : 0);
    }
    free(targets);
    return least != UINT64_MAX ? least * p->pg_count * map_pool_parts(p) : 0;
}

/*
 * Data are spread evenly over the PGs of a pool. So an OSD that has one PG in eight gets an eighth
 * of them, and the pool is full when the first of its OSDs is.
 */
bool room_of_pool(const struct room_table *t, const struct map *map, uint32_t pool,
                  struct room_of_pool *out)
{
    const struct map_pool *p = map_pool(map, pool);
    uint32_t *pgs = mem_zalloc((t->count + 1) * sizeof(*pgs));
    bool is_known = p != NULL && count_pgs(t, map, p, pgs);
    /* So many PGs' worth on a disk is all the data once. */
    const uint64_t whole = p != NULL ? (uint64_t)p->pg_count * map_pool_parts(p) : 0;
    uint64_t later = UINT64_MAX, moved = 0, copies = 0;

    *out = (struct room_of_pool){.total = UINT64_MAX,
                                 .left = UINT64_MAX,
                                 .usable = UINT64_MAX,
                                 .small_total = UINT64_MAX,
                                 .small_left = UINT64_MAX};
    for (uint32_t i = 0; is_known && i < t->count; i++) {
        const struct wire_osd_room *o = &t->osds[i].now;
        if (pgs[i] == 0)
            continue;
        copies += pgs[i];
        add_used(out, &t->osds[i], pool);
        if (o->left / pgs[i] * whole < out->left)
            out->osd = i;
        lower(&out->total, o->total / pgs[i] * whole);
        lower(&out->left, o->left / pgs[i] * whole);
        lower(&out->usable, room_usable(o) / pgs[i] * whole);
        lower(&out->small_total, o->small_total / pgs[i] * p->pg_count);
        lower(&out->small_left, o->small_left / pgs[i] * p->pg_count);
        lower(&later, left_later(o) / pgs[i] * whole);
    }
    if (copies > 0 && space_is_withheld(map) && map_config(map, SETTING_PAUSE_RECOVERY) == 0)
        moved = left_at_targets(t, map, p, pgs, out->used / copies);
    free(pgs);
    if (copies > 0) {
        out->stored = (uint64_t)((double)out->used * (double)whole / (double)copies);
        out->trashed = (uint64_t)((double)out->trashed * (double)whole / (double)copies);
    }
    out->disks_left = later > out->left ? later : out->left;
    if (p != NULL && p->quota != 0) {
        uint64_t rest = p->quota > out->stored ? p->quota - out->stored : 0;
        lower(&out->total, p->quota);
        lower(&out->left, rest);
        lower(&out->usable, rest);
        lower(&out->small_total, p->quota / WIRE_BLOCK);
        lower(&out->small_left, rest / WIRE_BLOCK);
        lower(&later, rest);
        lower(&moved, rest);
    }
    out->freeing = later > out->left ? later - out->left : 0;
    out->relieved = moved > out->left + out->freeing ? moved - out->left - out->freeing : 0;
    return is_known && out->total != UINT64_MAX;
}

void room_table_add_freeing(struct room_table *t, const struct map *map, uint32_t pool,
                            uint64_t bytes)
{
    struct room_of_pool room;

    if (!room_of_pool(t, map, pool, &room))
        return;
    const double part = bytes < room.stored ? (double)bytes / (double)room.stored : 1;
    for (struct room_of_osd *o = t->osds; o < t->osds + t->count; o++) {
        for (struct wire_room_pool *p = o->pools; p < o->pools + o->pools_count; p++) {
            const uint64_t freed = p->pool == pool ? (uint64_t)((double)p->used * part) : 0;
            p->used -= freed;
            o->now.freeing += freed;
        }
    }
}
