#include "osd/osd.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "base/prng.h"
#include "io/allocator.h"
#include "meta/map/needs.h"
#include "net/wire_osd.h"
#include "osd/account.h"
#include "osd/batch.h"
#include "osd/busy.h"
#include "osd/ec/commit.h"
#include "osd/ec/ec.h"
#include "osd/ec/shards.h"
#include "osd/fence.h"
#include "osd/floor.h"
#include "osd/fresh.h"
#include "osd/gate.h"
#include "osd/holes.h"
#include "osd/internal.h"
#include "osd/keep.h"
#include "osd/lane_match.h"
#include "osd/layers/layers.h"
#include "osd/lease.h"
#include "osd/local_pgs.h"
#include "osd/member.h"
#include "osd/memory.h"
#include "osd/object.h"
#include "osd/park.h"
#include "osd/peering/peering.h"
#include "osd/pen.h"
#include "osd/pg.h"
#include "osd/prefetch.h"
#include "osd/purge.h"
#include "osd/read.h"
#include "osd/read_queue.h"
#include "osd/recovery/copy.h"
#include "osd/recovery/missed.h"
#include "osd/recovery/pace.h"
#include "osd/recovery/queue.h"
#include "osd/recovery/recovery.h"
#include "osd/recovery/rejoin.h"
#include "osd/recovery/stuck.h"
#include "osd/scrub/repair.h"
#include "osd/scrub/scrub.h"
#include "osd/scrub/unknown.h"
#include "osd/settings.h"
#include "osd/slow.h"
#include "osd/space.h"
#include "osd/split.h"
#include "osd/stable.h"
#include "osd/trim.h"
#include "osd/wire.h"
#include "osd/write.h"

/*
 * The OSD as a whole. Its life:
 *
 *   open the store         the boot number becomes the incarnation
 *   register it with Raft  when the map shows it: promise every PG's epoch, serve (R3)
 *   then either
 *     stop                 give leases back, finish; the node then tells Raft that this incarnation
 *                          is gone
 *     or the map says that it is dead: it ends, and the next incarnation is registered (rejoin.c)
 *
 * A tick of 20 ms drives what waits for time: leases, legs that are late, rounds to be tried again.
 * Everything else is driven by messages and completions.
 */

enum { TICK_MS = 20, TRIM_IN_VAIN_S = 120 };
enum { WALK_PAUSE_NS = 200000 }; /* about as long as a step takes */
enum { FORGET_STEP = 128 };
/* The device is hung when it has answered nothing for so long, as seen so often: a process that was
 * paused sees the answers first. */
enum { HUNG_S = 5, HUNG_TICKS = 5 };
enum { SLOW_PERIOD_MS = 1000 };

/* ---- Looking things up ---- */

uint32_t osd_incarnation_of(const struct osd *o, uint32_t osd)
{
    const struct map_osd *row = o->map != NULL ? map_osd(o->map, osd) : NULL;

    return row != NULL && row->up ? row->incarnation : 0;
}

bool osd_is_up(const struct osd *o, uint32_t osd)
{
    return osd_incarnation_of(o, osd) != 0;
}

bool osd_image_is_gone(const void *osd, uint64_t image)
{
    const struct osd *o = osd;
    uint32_t layer = store_layer_number(image);

    if (image == KEEP_IMAGE)
        return false;
    if (layer != 0)
        return (layer <= o->map->image_last || MUTANT(unknown_layer_is_gone)) &&
               map_layer(o->map, layer) == NULL;
    return image <= o->map->image_last && map_image(o->map, image) == NULL;
}

static void osd_on_walk(struct loop_timer *t)
{
    struct osd *o = container_of(t, struct osd, walk);

    loop_wake(o->loop, &o->task);
}

/* A task that wakes itself would run hundreds of times before the loop looks for requests again. */
void osd_walk_on(struct osd *o)
{
    loop_timer_start(o->loop, &o->walk, loop_now(o->loop) + WALK_PAUSE_NS);
}

struct osd_pg *osd_pg_find(struct osd *o, uint64_t id)
{
    struct hash_link *l = hash_find(&o->pgs, id);

    return l != NULL ? container_of(l, struct osd_pg, by_id) : NULL;
}

/* Once for each client and PG. */
static struct osd_floor *floor_create(struct osd *o, uint64_t pg, uint64_t client, uint64_t key)
{
    struct osd_floor *f = mem_zalloc(sizeof(*f));

    f->pg = pg;
    f->client = client;
    list_init(&f->link);
    list_push(&o->floors_list, &f->link);
    hash_insert(&o->floors, &f->by_key, key);
    return f;
}

static inline struct osd_floor *osd_floor_of(struct osd *o, uint64_t pg, uint64_t client)
{
    const uint64_t key = mix64(pg) ^ client;

    for (struct hash_link *l = hash_find(&o->floors, key); l != NULL; l = hash_next(l)) {
        struct osd_floor *f = container_of(l, struct osd_floor, by_key);
        if (f->pg == pg && f->client == client)
            return f;
    }
    return floor_create(o, pg, client, key);
}

/* What lies below the new floor may not be taken for later ones that have the same bits. */
static void floor_forget_bits(struct osd_floor *f, uint64_t floor)
{
    if (floor - f->floor >= WIRE_OSD_WINDOW) {
        memset(f->nothings, 0, sizeof(f->nothings));
        memset(f->refusals, 0, sizeof(f->refusals));
        memset(f->losses, 0, sizeof(f->losses));
        f->has_bits = false;
        return;
    }
    for (uint64_t seq = f->floor, next; seq < floor; seq = next) {
        next = (seq | 63) + 1 < floor ? (seq | 63) + 1 : floor;
        uint64_t bits = UINT64_MAX >> (64 - (next - seq)) << (seq % 64);
        f->nothings[seq % WIRE_OSD_WINDOW / 64] &= ~bits;
        f->refusals[seq % WIRE_OSD_WINDOW / 64] &= ~bits;
        f->losses[seq % WIRE_OSD_WINDOW / 64] &= ~bits;
    }
}

uint64_t osd_floor(struct osd *o, uint64_t pg, uint64_t client, uint64_t floor)
{
    struct osd_floor *f = osd_floor_of(o, pg, client);

    if (floor <= f->floor)
        return f->floor;
    if (f->has_bits && RULE(end_of_nothings))
        floor_forget_bits(f, floor);
    f->floor = floor;
    store_dedup_floor(o->store, pg, client, floor);
    return floor;
}

static void window_set(struct osd_floor *f, uint64_t *bits, uint64_t seq)
{
    f->has_bits = true;
    bits[seq % WIRE_OSD_WINDOW / 64] |= 1ull << (seq % 64);
}

static bool window_has(const uint64_t *bits, uint64_t seq)
{
    return (bits[seq % WIRE_OSD_WINDOW / 64] >> (seq % 64) & 1) != 0;
}

void osd_note_nothing(struct osd *o, uint64_t pg, uint64_t client, uint64_t seq)
{
    struct osd_floor *f = osd_floor_of(o, pg, client);

    window_set(f, f->nothings, seq);
}

bool osd_was_nothing(struct osd *o, uint64_t pg, uint64_t client, uint64_t seq)
{
    return window_has(osd_floor_of(o, pg, client)->nothings, seq);
}

void osd_note_refusal(struct osd *o, uint64_t pg, const struct wire_osd_io *io, int error)
{
    struct osd_floor *f = osd_floor_of(o, pg, io->client);

    o->has_refused = true;
    if (io->seq >= f->floor) /* else its bit is a later one's by now */
        window_set(f, error == -ENOSPC ? f->refusals : f->losses, io->seq);
}

int osd_refusal_of(struct osd *o, uint64_t pg, const struct wire_osd_io *io)
{
    if (!o->has_refused)
        return 0;
    const struct osd_floor *f = osd_floor_of(o, pg, io->client);
    if (window_has(f->losses, io->seq) && RULE(memory_of_lost_block))
        return -ENODATA;
    return window_has(f->refusals, io->seq) ? -ENOSPC : 0;
}

/*
 * Fenced clients: nothing of theirs can come any more, so their dedup records are of no use. Those
 * that a restart, or somebody's copy, has brought are in the store only: it is gone through when
 * clients have ended, and once in a life; some a turn.
 */
static void osd_forget_records(struct osd *o)
{
    struct store_client clients[FORGET_STEP];

    if (!o->forget_wanted || !o->registered)
        return;
    uint32_t count = store_dedup_clients(o->store, &o->forget_at, clients, COUNT_OF(clients));
    for (uint32_t i = 0; i < count; i++) {
        if (map_client_is_fenced(o->map, clients[i].client))
            store_dedup_floor(o->store, clients[i].pg, clients[i].client, UINT64_MAX);
    }
    if (o->forget_at == 0)
        o->forget_wanted = false;
    else
        osd_walk_on(o);
}

/* Programs that were killed count as living, so there can be millions. Who stays goes to the end of the list. */
static void osd_forget_floors(struct osd *o)
{
    for (uint32_t i = 0; i < FORGET_STEP && o->floors_unseen > 0; i++, o->floors_unseen--) {
        struct osd_floor *f = container_of(list_pop(&o->floors_list), struct osd_floor, link);
        if (!map_client_is_fenced(o->map, f->client)) {
            list_push(&o->floors_list, &f->link);
            continue;
        }
        store_dedup_floor(o->store, f->pg, f->client, UINT64_MAX);
        hash_remove(&o->floors, &f->by_key);
        free(f);
    }
    if (o->floors_unseen > 0)
        osd_walk_on(o);
}

static void osd_forget_clients(struct osd *o)
{
    if (o->map->client_last == o->client_last_seen &&
        o->map->clients_count == o->clients_count_seen)
        return;
    o->client_last_seen = o->map->client_last;
    o->clients_count_seen = o->map->clients_count;
    uint64_t ended = o->map->client_last;
    for (uint32_t i = 0; i < o->map->clients_count; i++)
        ended -= !o->map->clients[i].fenced;
    if (ended == o->clients_ended_seen) /* some have come */
        return;
    o->clients_ended_seen = ended;
    o->forget_wanted = true;
    o->forget_at = 0;
    o->floors_unseen = o->floors.count;
    osd_forget_floors(o);
}

/* ---- Registration ---- */

static void osd_on_registered(struct meta_call *c)
{
    struct osd *o = container_of(c, struct osd, register_call);

    /* -ESTALE: this life was over before it was seen to begin. The map says how, and what follows.
     */
    o->registering = false;
    if (c->result.code != 0)
        o->register_next_ns = loop_now(o->loop) + OSD_REGISTER_RETRY_MS * NS_PER_MS;
}

static bool osd_is_hung(const struct osd *o)
{
    return o->hung_ticks >= HUNG_TICKS;
}

static void osd_register(struct osd *o)
{
    if (o->registering || o->failed || o->stopping || !o->opened || osd_is_hung(o) ||
        loop_now(o->loop) < o->register_next_ns || !osd_doubts_are_told(o))
        return;
    o->registering = true;
    o->register_call = (struct meta_call){
        .loop = o->loop,
        .command = {.kind = META_OSD_UP,
                    .osd_up = {.osd = o->config.id,
                               .node = o->config.node,
                               .incarnation = o->incarnation,
                               .life = o->life}},
        .deadline_ns = loop_now(o->loop) + 10 * NS_PER_S,
        .done = osd_on_registered,
    };
    struct store_status st;
    store_status(o->store, &st);
    o->register_call.command.osd_up.size = st.data_bytes;
    if (o->map != NULL)
        o->register_call.command.osd_up.class = o->config.class;
    o->config.meta->submit(o->config.meta, &o->register_call);
}

/* What the map says about ourselves. */
static void osd_look_at_self(struct osd *o)
{
    const struct map_osd *self = map_osd(o->map, o->config.id);

    if (map_osd_is_removed(o->map, o->config.id))
        osd_fail(o, 0, "it was removed from the cluster");
    /* It told the cluster that it goes: "dead" is the answer. */
    if (self == NULL || o->stopping || o->failed)
        return;
    if (MUTANT(no_incarnation) && self->up && !o->registered) {
        o->incarnation = self->incarnation;
        net_set_incarnation(o->net, o->incarnation);
    }
    if (self->incarnation > o->incarnation) {
        osd_fail(o, -ESTALE, "a newer incarnation of this OSD is registered");
        return;
    }
    if (self->incarnation < o->incarnation)
        return;
    /* However old the map is: our disk is of before that life, and the map may not know yet that it
     * ended. */
    if (self->life != o->life && RULE(incarnation) && RULE(life_check)) {
        MARK(incarnation_is_another_life);
        osd_fail(o, -ESTALE, "another process had this incarnation: the disk is an older state");
        return;
    }
    if (self->node != o->config.node) {
        osd_fail(o, -ESTALE, "another node serves this disk, or a copy of it");
        return;
    }
    if (self->dead_incarnation >= o->incarnation) {
        osd_rejoin_start(o);
        return;
    }
    if (self->up && !o->registered) {
        o->registered = true;
        store_drops_reported(o->store);
        o->rejoin.begun_ns = loop_now(o->loop);
        log_debug(o->name, "serving incarnation=%u", o->incarnation);
        if (o->config.serving != NULL)
            o->config.serving(o->config.arg, o->config.id, o->incarnation);
    }
}

/* ---- Maps ---- */

struct osd_pg *osd_pg_of_row(struct osd *o, const struct map_pg *row)
{
    struct osd_pg *pg = osd_pg_find(o, row->id);

    if (pg != NULL)
        return pg;
    pg = osd_pg_create(o, row->id);
    struct list *at = &o->pgs_list; /* kept in order of ids; rows come in that order */
    while (at->prev != &o->pgs_list && container_of(at->prev, struct osd_pg, link)->id > pg->id)
        at = at->prev;
    list_push(at, &pg->link);
    return pg;
}

static const struct map_pool no_pool = {.replicas = 1, .min_size = 1};

/* Of pools that were deleted: nobody leads them any more, and what is left of them goes. */
static void osd_drop_gone_pgs(struct osd *o)
{
    list_for_each (pos, &o->pgs_list) {
        struct osd_pg *pg = container_of(pos, struct osd_pg, link);
        struct map_pg gone = {.id = pg->id, .epoch = pg->view.epoch + 1};
        if (map_pg(o->map, pg->id) != NULL || pg->view.set_count == 0)
            continue;
        MARK(pool_was_deleted);
        osd_pg_view(pg, &gone, &no_pool, o->map->revision);
        pg->foreign = true;
        osd_want_purge(o);
    }
}

/*
 * A pool may have gone before the first map that we saw. Its PGs are not foreign, so only what is of deleted
 * images goes: a state that was recovered from an old node may never have heard of the pool.
 */
static void osd_find_gone_pgs(struct osd *o)
{
    uint64_t id;

    for (uint32_t place = 0; store_next_pg(o->store, &place, &id);) {
        const struct map_pg gone = {.id = id};
        if (osd_pg_find(o, id) != NULL)
            continue;
        if (map_pool(o->map, (uint32_t)(id >> 32)) != NULL) {
            osd_split_take_back(o, id);
            continue;
        }
        MARK(pool_was_deleted_before_a_start);
        osd_pg_view(osd_pg_of_row(o, &gone), &gone, &no_pool, o->map->revision);
        osd_stable_forget(osd_pg_find(o, id));
        osd_want_purge(o);
    }
}

static void osd_look_at_pools(struct osd *o)
{
    uint32_t count = o->map->pools_count;
    uint64_t pools = (uint64_t)count << 32 | (count > 0 ? o->map->pools[count - 1].id : 0);

    if (pools == o->pools_seen)
        return;
    o->pools_seen = pools;
    osd_drop_gone_pgs(o);
}

/*
 * A purge visits all PGs, so only a deletion starts one. Ids only grow and rows are sorted by id,
 * so counting the old rows reveals it. The store knows of what came and went between two maps.
 */
static void osd_look_at_images(struct osd *o)
{
    const struct map *m = o->map;
    uint32_t images = m->images_count, layers = m->layers_count;
    const uint64_t count = (uint64_t)images + layers;

    if (m->image_last == o->image_last_seen && count == o->images_count_seen)
        return;
    while (images > 0 && m->images[images - 1].id > o->image_last_seen)
        images--;
    while (layers > 0 && m->layers[layers - 1].id > o->image_last_seen)
        layers--;
    if (images + layers != o->images_count_seen ||
        store_image_blocks_where(o->store, osd_image_is_gone, o) > 0)
        osd_want_purge(o);
    o->image_last_seen = m->image_last;
    o->images_count_seen = count;
}

static void osd_on_map(struct map_feed *f, const struct map *map)
{
    struct osd *o = container_of(f, struct osd, feed);
    const struct map *before = o->map;
    const bool was_registered = o->registered;

    o->map = map;
    o->checks_contents = o->has_damage || osd_missed_has_holds(o);
    osd_take_settings(o);
    net_kick(o->net);
    osd_look_at_self(o);
    osd_split_see_map(o);
    osd_memory_see_map(o);
    osd_migration_step(o);
    osd_stuck_see_map(o);
    osd_see_rows(o, was_registered && before != map ? before : NULL);
    osd_look_at_pools(o);
    if (o->registered && !was_registered) /* the map is newer than all that we have */
        osd_find_gone_pgs(o);
    osd_look_at_images(o);
    osd_snapshots_see_map(o);
    osd_forget_clients(o);
    osd_tick_soon(o);
    loop_wake(o->loop, &o->task);
}

/* ---- Proposals: of many PGs in one entry ---- */

void osd_send_changes(struct osd *o, void (*done)(struct meta_call *c))
{
    o->proposing = true;
    o->propose_call = (struct meta_call){
        .loop = o->loop,
        .command = {.kind = META_PG_CHANGE,
                    .pg_changes = {.changes_count = o->changes_count, .changes = o->changes}},
        .deadline_ns = loop_now(o->loop) + 3 * NS_PER_S,
        .done = done,
    };
    o->config.meta->submit(o->config.meta, &o->propose_call);
}

static void osd_on_proposed(struct meta_call *c)
{
    struct osd *o = container_of(c, struct osd, propose_call);
    uint64_t now = loop_now(o->loop);

    o->proposing = false;
    for (uint32_t i = 0; i < o->changes_count; i++) {
        struct osd_pg *pg = osd_pg_find(o, o->changes[i].pg);
        pg->change_sent = false;
        pg->change_ns = now;
        pg->change_revision = c->result.code == 0 ? c->result.revision : 0;
        osd_pg_wake(pg);
    }
    osd_pg_wake_proposers(o);
}

static void osd_propose(struct osd *o)
{
    if (o->proposing || o->failed || !o->has_proposals)
        return;
    o->changes_count = 0;
    list_for_each (pos, &o->pgs_list) {
        struct osd_pg *pg = container_of(pos, struct osd_pg, link);
        if (!pg->change_wanted || o->changes_count == META_LIST_MAX)
            continue;
        pg->change_wanted = false;
        pg->change_sent = true;
        o->changes[o->changes_count++] = pg->change;
    }
    o->has_proposals = o->changes_count == META_LIST_MAX;
    if (o->changes_count > 0)
        osd_send_changes(o, osd_on_proposed);
}

void osd_pg_wake_proposers(struct osd *o)
{
    loop_wake(o->loop, &o->task);
}

/* ---- Requests ---- */

static bool osd_sender_is_old(const struct osd *o, const struct rpc_request *req)
{
    const struct map_osd *row = map_osd(o->map, (uint32_t)net_endpoint_id(req->from));

    return row != NULL && row->incarnation > req->from_incarnation;
}

static void mark_late(uint16_t kind)
{
    MARK_IF(kind == WIRE_SUB_WRITE, late_sub_write_is_refused);
    MARK_IF(kind == WIRE_PUSH, late_push_is_refused);
    MARK_IF(kind == WIRE_QUERY, late_query_is_refused);
    MARK_IF(kind == WIRE_LIST || kind == WIRE_FETCH, late_list_or_fetch_is_refused);
}

static void osd_handle_member(struct osd *o, struct osd_pg *pg, struct rpc_request *req)
{
    if (!osd_pg_promise(pg, req->epoch) && RULE(fence)) {
        mark_late(req->kind);
        o->counters.epochs_refused_total++;
        osd_reply(req, -EAGAIN);
        return;
    }
    if (o->unsorted > 0 && !osd_pg_is_sorted(pg)) {
        osd_reply(req, -EAGAIN);
        return;
    }
    switch (req->kind) {
    case WIRE_SUB_WRITE:
        osd_sub_handle(o, pg, req);
        return;
    case WIRE_QUERY:
        osd_query_handle(o, pg, req);
        return;
    case WIRE_LIST:
        osd_list_handle(o, pg, req);
        return;
    case WIRE_FETCH:
        osd_fetch_handle(o, pg, req);
        return;
    case WIRE_PUSH:
        osd_push_handle(o, pg, req);
        return;
    case WIRE_SHARD_READ:
    case WIRE_SHARD_SUM:
        osd_shard_read_handle(o, pg, req);
        return;
    case WIRE_RESERVE:
        osd_reserve_handle(pg, req);
        return;
    case WIRE_INHERIT:
        osd_inherit_handle(pg, req);
        return;
    case WIRE_HOLD:
        osd_hold_handle(pg, req);
        return;
    case WIRE_SUMS:
        osd_sums_handle(pg, req);
        return;
    case WIRE_COMPARE:
        osd_compare_handle(o, pg, req);
        return;
    default:
        rpc_reply_status(req, -EOPNOTSUPP);
        return;
    }
}

static void osd_handle_osd(struct osd *o, struct rpc_request *req)
{
    if (net_endpoint_kind(req->from) == NET_OSD && req->revision > o->revision_heard)
        o->revision_heard = req->revision;
    if (net_endpoint_kind(req->from) != NET_OSD) {
        osd_reply(req, -EPERM);
    } else if (osd_sender_is_old(o, req)) {
        MARK(sender_has_a_newer_life);
        osd_reply(req, -ESTALE);
    } else if (req->kind == WIRE_BATCH) {
        osd_batch_handle(o, req);
    } else if (req->kind == WIRE_RESULTS) {
        osd_results_handle(o, req);
    } else if (req->kind == WIRE_LEASE) {
        osd_lease_handle(o, req);
    } else if (req->kind == WIRE_RELEASE) {
        osd_release_handle(o, req);
    } else if (req->kind == WIRE_PREFETCH) {
        osd_prefetch_handle(o, req);
    } else {
        struct osd_pg *pg = osd_pg_find(o, req->pg);
        if (pg == NULL)
            osd_reply(req, -EAGAIN);
        else
            osd_handle_member(o, pg, req);
    }
}

static void osd_handle_client(struct osd *o, struct rpc_request *req)
{
    struct osd_pg *pg = osd_pg_find(o, req->pg);
    const bool is_read = req->kind == WIRE_OSD_READ || req->kind == WIRE_OSD_ROWS;
    const bool is_write = req->kind == WIRE_OSD_WRITE || req->kind == WIRE_OSD_ZERO;

    if (is_read || is_write)
        pace_request(&o->pace);
    if (req->kind == WIRE_OSD_FENCE)
        osd_fence_handle(o, req);
    else if (req->kind == WIRE_OSD_ROOM)
        osd_room_handle(o, req);
    else if (req->kind == WIRE_OSD_USAGE)
        osd_usage_handle(o, req);
    else if (req->kind == WIRE_OSD_HOLES)
        osd_holes_handle(o, req);
    else if (req->kind == WIRE_OSD_PEN)
        osd_pen_handle(o, req);
    else if (req->kind == WIRE_OSD_MERGES)
        osd_merges_handle(o, req);
    else if (pg == NULL)
        rpc_reply_status(req, -EAGAIN);
    else if (is_read)
        osd_read_handle(pg, req);
    else if (is_write)
        osd_write_handle(pg, req);
    else if (req->kind == WIRE_OSD_EXTENTS)
        osd_extents_handle(pg, req);
    else if (req->kind == WIRE_OSD_OBJECTS)
        osd_objects_handle(pg, req);
    else
        rpc_reply_status(req, -EOPNOTSUPP);
}

/* True: the request is answered. */
static bool osd_refuses_host(struct osd *o, struct rpc_request *req)
{
    if (osd_gate_has_pass(&o->gate, o->map, req))
        return false;
    const int refusal = osd_gate_judge(&o->gate, o->map, req);
    if (refusal != 0)
        osd_reply(req, refusal);
    return refusal != 0;
}

/* True: a request that only looks at data has to wait, or is refused. */
static bool osd_defers_look(struct osd *o, struct rpc_request *req)
{
    if (req->kind <= WIRE_OSD_WRITE || req->kind > WIRE_OSD_CLIENT_LAST)
        return false;
    if ((wire_osd_flags(req->body) & WIRE_OSD_FRESH) != 0)
        return osd_fresh_takes(o, req);
    return !osd_read_queue_is_open(&o->read_queue) && osd_read_queue_takes(o, req);
}

void osd_handle(void *osd, struct rpc_request *req)
{
    struct osd *o = osd;

    if (o->map != NULL)
        req->reply_revision = o->map->revision;
    if (req->kind != WIRE_LEASE && req->kind != WIRE_OSD_ROOM) /* an idle cluster sends these */
        osd_tick_soon(o);
    if (!o->registered || o->failed || o->stopping || o->map == NULL)
        osd_reply(req, -EAGAIN);
    else if ((host_is_client(req->from_host) && osd_refuses_host(o, req)) ||
             osd_defers_look(o, req) ||
             (store_may_miss(o->store) && o->resumed == NULL && osd_park(o, req)))
        return;
    else if (req->kind <= WIRE_OSD_CLIENT_LAST)
        osd_handle_client(o, req);
    else
        osd_handle_osd(o, req);
}

/* ---- Peers ---- */

void osd_peers_grow(struct osd *o, uint32_t id)
{
    const uint32_t count = id + 16;

    o->peers = mem_realloc(o->peers, count * sizeof(*o->peers));
    memset(o->peers + o->peers_count, 0, (count - o->peers_count) * sizeof(*o->peers));
    o->peers_count = count;
}

static const struct map_osd *osd_row_of(const struct osd *o, net_endpoint e)
{
    return o->map != NULL && net_endpoint_kind(e) == NET_OSD
               ? map_osd(o->map, (uint32_t)net_endpoint_id(e))
               : NULL;
}

uint32_t osd_node_of(void *osd, net_endpoint e)
{
    const struct map_osd *row = osd_row_of(osd, e);

    return row != NULL ? row->node : 0;
}

/* The answer is by one map: the address, and the incarnation that was registered there. */
int osd_resolve(void *osd, net_endpoint e, struct loop_addr *out)
{
    struct osd *o = osd;
    const struct map_osd *row = osd_row_of(o, e);
    const struct map_node *node = row != NULL ? map_node(o->map, row->node) : NULL;

    if (node == NULL)
        return -ENOENT;
    osd_peer(o, row->id)->incarnation = row->incarnation;
    *out = node->addr;
    return 0;
}

/*
 * A refused connection lets the next primary skip its wait (R7), so it is reported of the
 * incarnation that was registered at the address that was tried: the newest map may already name
 * its successor.
 */
void osd_peer_lost(void *osd, net_endpoint e, uint32_t incarnation, int why)
{
    struct osd *o = osd;
    uint32_t id = (uint32_t)net_endpoint_id(e);

    if (net_endpoint_kind(e) != NET_OSD || id >= o->peers_count)
        return;
    if (why == -ECONNREFUSED)
        incarnation = o->peers[id].incarnation;
    if (why == -ETIMEDOUT || (why == -ECONNREFUSED && incarnation != 0))
        o->config.meta->report(o->config.meta, id, incarnation, why == -ECONNREFUSED);
}

bool osd_is_left_out(const struct osd *o, uint32_t osd)
{
    return osd < o->peers_count && o->slow_out_ns != 0 &&
           slow_is_out(&o->peers[osd].slow, loop_now(o->loop));
}

/* ---- Time ---- */

void osd_tick_by(struct osd *o, uint64_t at_ns)
{
    const uint64_t earliest_ns = loop_turn_ns(o->loop) + TICK_MS * NS_PER_MS;

    if (o->tick_ns <= at_ns || o->tick_ns <= earliest_ns)
        return;
    o->tick_ns = at_ns > earliest_ns ? at_ns : earliest_ns;
    loop_timer_start(o->loop, &o->tick, o->tick_ns);
}

void osd_tick_soon(struct osd *o)
{
    osd_tick_by(o, 0);
}

/* Is anybody out of line? The PGs act on it (pg.c). */
static void osd_tick_slow(struct osd *o, uint64_t now)
{
    struct slow_gauge *gauges[SLOW_COMPARED];
    uint32_t ids[SLOW_COMPARED], count = 0;
    uint32_t period = o->config.slow_period_ms;
    uint64_t usual = 0;

    if (now < o->slow_next_ns || o->config.slow_stays || o->slow_out_ns == 0)
        return;
    o->slow_next_ns = now + (period != 0 ? period : SLOW_PERIOD_MS) * NS_PER_MS;
    for (uint32_t i = 0; i < o->peers_count && count < SLOW_COMPARED; i++) {
        if (o->peers[i].slow.count == 0 && o->peers[i].slow.mean_ns == 0)
            continue;
        if (osd_peer_is_busy(o, i, now) && RULE(excuse_for_busy_disk))
            o->peers[i].slow.periods = 0;
        ids[count] = i;
        gauges[count++] = &o->peers[i].slow;
    }
    uint32_t who = slow_judge(gauges, count, now, o->slow_out_ns, &usual);
    if (who == UINT32_MAX)
        return;
    o->counters.slow_osd = ids[who];
    o->counters.slow_mean_ns = gauges[who]->mean_ns;
    o->counters.slow_usual_ns = usual;
    log_warn(o->name, "osd=%u is slow and is left out for a while ms=%llu others_ms=%llu", ids[who],
             (unsigned long long)(gauges[who]->mean_ns / NS_PER_MS),
             (unsigned long long)(usual / NS_PER_MS));
    list_for_each (pos, &o->pgs_list)
        osd_pg_wake(container_of(pos, struct osd_pg, link));
}

static void osd_on_told_hung(struct meta_call *c)
{
    struct osd *o = container_of(c, struct osd, hung_call);

    o->hung_calling = false;
}

/*
 * A device that answers nothing holds up whoever waits for this OSD, and a PG whose S is as small
 * as it may be waits for it. It says itself that it is down, so that others take its place, and is
 * up again, in the same life, when the device answers.
 */
static void osd_tick_device(struct osd *o, uint64_t now)
{
    const struct map_osd *self = o->map != NULL ? map_osd(o->map, o->config.id) : NULL;

    if (!o->opened || store_unanswered_ns(o->store) < HUNG_S * NS_PER_S) {
        if (osd_is_hung(o))
            log_warn(o->name, "the device answers again");
        o->hung_ticks = 0;
        return;
    }
    if (o->hung_ticks < HUNG_TICKS)
        o->hung_ticks++;
    if (!osd_is_hung(o) || o->hung_calling || o->stopping || self == NULL || !self->up ||
        self->incarnation != o->incarnation)
        return;
    /* The map that shows the result waits for the device, too. */
    if (osd_keep_is_busy(o) && now < o->hung_call.deadline_ns)
        return;
    MARK(device_is_hung);
    log_warn(o->name, "the device has answered nothing for %d s: the OSD goes down", HUNG_S);
    o->hung_calling = true;
    o->hung_state = (struct meta_osd_state){.osd = o->config.id, .incarnation = o->incarnation};
    o->hung_call = (struct meta_call){
        .loop = o->loop,
        .command = {.kind = META_OSD_DOWN, .osd_down = {.osds_count = 1, .osds = &o->hung_state}},
        .deadline_ns = now + 10 * NS_PER_S,
        .done = osd_on_told_hung,
    };
    o->config.meta->submit(o->config.meta, &o->hung_call);
}

/* Is there something to do in it that waits for time? */
static bool osd_pg_waits_for_time(const struct osd_pg *pg)
{
    if (pg->peering != NULL || pg->recovery != NULL)
        return true;
    uint32_t self = pg->osd->config.id;
    return pg->acting &&
           (pg->coverage.surplus != 0 || osd_recovery_candidate(pg) != 0 ||
            (pg->code.k != 0 && !osd_pg_is_target(pg, self)) || pg->seq >= OSD_SEQ_RENEW ||
            osd_is_left_out(pg->osd, self) || osd_pg_stale_of(pg, self) != 0);
}

static void osd_tick_pg(struct osd_pg *pg, uint64_t now)
{
    if (osd_pg_waits_for_time(pg))
        osd_pg_wake(pg);
    if (!list_empty(&pg->writes) || !list_empty(&pg->reads) || pg->prepareds.end != 0)
        osd_tick_soon(pg->osd);
    osd_writes_tick(pg, now);
    osd_reads_tick(pg, now);
    if (pg->view.stale_count > 0)
        osd_space_release_tombstones(pg);
    if (pg->code.k != 0) {
        osd_commits_step(pg);
        osd_repairs_tick(pg);
    }
}

/* Who goes first, and how many objects at once. */
static void osd_tick_recovery(struct osd *o, uint64_t now)
{
    bool copying = false;

    o->worst_copying = o->worst_waiting = UINT32_MAX;
    list_for_each (pos, &o->ours) {
        const struct osd_pg *pg = container_of(pos, struct osd_pg, ours_link);
        uint32_t *worst = &o->worst_waiting;
        if (osd_recovery_is_copying(pg)) {
            copying = true;
            worst = &o->worst_copying;
        } else if ((pg->recovery != NULL && !osd_recovery_is_queued(pg)) || !pg->acting ||
                   osd_recovery_candidate(pg) == 0) {
            continue;
        }
        const uint32_t rank = osd_recovery_rank(pg);
        if (rank < *worst)
            *worst = rank;
    }
    pace_step(&o->pace, now, copying || !osd_flattens_are_quiet(o));
}

/* Who is woken first gets a free session. That goes round, or PGs that fail again and again would have them all. */
static void osd_wake_next_recoveries(struct osd *o)
{
    if (o->worst_waiting == UINT32_MAX)
        return;
    list_for_each (pos, &o->ours) {
        struct osd_pg *pg = container_of(pos, struct osd_pg, ours_link);
        if (pg->id > o->session_last && osd_pg_waits_for_time(pg))
            osd_pg_wake(pg);
    }
}

static bool osd_has_chores(const struct osd *o)
{
    return !o->registered || o->stopping || o->rejoin.state != OSD_REJOIN_NONE ||
           !osd_is_up(o, o->config.id) || o->unsorted > 0 || o->purge_wanted || o->has_proposals ||
           o->rotten_count > 0 || store_unanswered_ns(o->store) > 0;
}

static void osd_on_tick(struct loop_timer *t)
{
    struct osd *o = container_of(t, struct osd, tick);
    uint64_t now = loop_now(o->loop);

    if (o->failed)
        return;
    if (now > o->tick_ns + o->subwrite_ns / 2)
        o->resumed_ns = now;
    o->tick_ns = loop_period_end(o->loop, o->lease_ns / OSD_LEASE_RENEWALS);
    loop_timer_start(o->loop, &o->tick, o->tick_ns);
    if (osd_has_chores(o))
        osd_tick_soon(o);
    osd_tick_recovery(o, now);
    osd_busy_tick(o, now);
    osd_tick_slow(o, now);
    osd_tick_device(o, now);
    osd_parking_tick(o, now);
    osd_read_queue_tick(o, now);
    osd_fresh_wake(o);
    osd_memory_tick(o, now);
    osd_migration_step(o);
    osd_wake_next_recoveries(o);
    list_for_each (pos, &o->ours)
        osd_tick_pg(container_of(pos, struct osd_pg, ours_link), now);
    loop_wake(o->loop, &o->task);
}

/* It was registered without a class, or an operator has reset that to what the device says. */
static bool osd_lacks_class(const struct osd *o, const struct map_osd *self)
{
    return self->class[0] == '\0' && o->config.class != NULL && o->config.class[0] != '\0';
}

static bool osd_outgrew_map(const struct osd *o, const struct map_osd *self)
{
    return o->has_grown && self->size < store_space(o->store).data_bytes;
}

int osd_grow(struct osd *o, uint64_t bytes)
{
    if (o->failed || o->stopping || !o->registered)
        return -ENODEV;

    const struct map_osd *self = map_osd(o->map, o->config.id);
    const int result = store_grow(o->store, bytes);
    o->has_grown = true;
    return result == 0 && (self == NULL || osd_outgrew_map(o, self)) ? -EINPROGRESS : result;
}

static void osd_keep_registered(struct osd *o)
{
    const struct map_osd *self = o->map != NULL ? map_osd(o->map, o->config.id) : NULL;

    if (o->opened && self != NULL && o->unsorted == 0 &&
        (!self->up || self->incarnation < o->incarnation || osd_lacks_class(o, self) ||
         osd_outgrew_map(o, self)))
        osd_register(o);
}

bool osd_is_idle(struct osd *o)
{
    list_for_each (pos, &o->pgs_list) {
        struct osd_pg *pg = container_of(pos, struct osd_pg, link);
        if (pg->store_busy > 0 || !list_empty(&pg->writes) || !list_empty(&pg->reads))
            return false;
    }
    return !o->registering && !o->proposing && !o->hung_calling;
}

/* Nothing of this incarnation is served any more: whoever asked for the stop may tell the cluster
 * so. */
static void osd_leave(struct osd *o)
{
    struct loop_msg *msg = o->stop_msg;

    if (msg == NULL || (!o->failed && !osd_is_idle(o)))
        return;
    o->stop_msg = NULL;
    loop_post(o->stop_to, msg);
}

/* Members hear with their leases what is stable, and which tombstones may go (R8); this is for our
 * own store, and for who leads after us. */
static void osd_forget_tombstones(struct osd *o)
{
    list_for_each (pos, &o->ours) {
        struct osd_pg *pg = container_of(pos, struct osd_pg, ours_link);
        if (osd_pg_acting(pg))
            osd_pg_hear(pg, osd_pg_stable(pg), osd_pg_tombstone_floor(pg));
    }
}

/* A start brings back the tombstones that were trimmed and not cleaned yet. If they take the log's room, they go at each
 * tick, and also where no primary tells us to. */
static void osd_trim_in_haste(struct osd *o, uint64_t now)
{
    struct store_status st;

    if (now < o->trim_next_ns) {
        if (o->is_trimming)
            osd_tick_by(o, o->trim_next_ns);
        return;
    }
    o->trim_next_ns = now + TICK_MS * NS_PER_MS;
    store_status(o->store, &st);
    const bool is_needed =
        st.log_free_bytes <= st.log_bytes / 4 && st.tombstones > 2 * o->pgs.count;
    if (!is_needed || st.tombstones < o->tombstones || o->trim_until_ns == 0)
        o->trim_until_ns = now + TRIM_IN_VAIN_S * NS_PER_S;
    o->tombstones = st.tombstones;
    o->is_trimming = is_needed;
    if (!is_needed)
        return;
    if (now >= o->trim_until_ns) /* a row may hold them for an hour */
        o->trim_next_ns = now + NS_PER_S;
    osd_tick_by(o, o->trim_next_ns);
    list_for_each (pos, &o->pgs_list) {
        struct osd_pg *pg = container_of(pos, struct osd_pg, link);
        if (osd_pg_is_sorted(pg))
            osd_pg_trim(pg, osd_pg_known_floor(pg));
    }
}

static void osd_step(struct task *task)
{
    struct osd *o = container_of(task, struct osd, task);
    uint64_t now = loop_now(o->loop);

    if (o->failed || !o->opened)
        return;
    if (o->stopping) {
        osd_leave(o);
        return;
    }
    if (o->rejoin.state != OSD_REJOIN_NONE) {
        osd_rejoin_step(o);
        return;
    }
    osd_split_step(o);
    osd_keep_registered(o);
    if (o->registered && now >= o->lease_next_ns) {
        o->lease_next_ns = loop_period_end(o->loop, o->lease_ns / OSD_LEASE_RENEWALS);
        osd_leases_renew(o);
        osd_stable_step(o, now);
        osd_forget_tombstones(o);
        osd_ours_prune(o);
    }
    if (o->registered && o->leases_wanted)
        osd_leases_request(o);
    osd_propose(o);
    osd_purge_step(o);
    osd_forget_floors(o);
    osd_forget_records(o);
    if (o->registered) {
        osd_trim_in_haste(o, now);
        osd_doubt_reports_step(o, now);
        osd_missed_step(o, now);
        osd_holds_step(o);
        osd_repairs_step(o);
        osd_restore_step(o, now);
        osd_compare_step(o);
        osd_parity_step(o);
        osd_folds_step(o);
        osd_flattens_step(o);
    }
}

/* ---- Life ---- */

void osd_reset_all(struct osd *o)
{
    osd_parking_refuse(o);
    osd_read_queue_refuse(o);
    osd_fresh_refuse(o);
    list_for_each (pos, &o->pgs_list)
        osd_pg_reset(container_of(pos, struct osd_pg, link));
}

void osd_fail(struct osd *o, int error, const char *why)
{
    if (o->failed)
        return;
    o->failed = true;
    if (error != 0)
        log_error(o->name, "failed, serves nothing any more: %s error=%d", why, error);
    else
        log_info(o->name, "serves nothing any more: %s", why);
    osd_reset_all(o);
    list_for_each (pos, &o->pgs_list) /* no tick comes any more */
        osd_reads_tick(container_of(pos, struct osd_pg, link), UINT64_MAX);
    if (o->config.failed != NULL)
        o->config.failed(o->config.arg, o->config.id, error, why);
    osd_leave(o);
}

void osd_device_gone(struct osd *o)
{
    if (o->opened)
        osd_fail(o, -ENODEV, "its device is gone");
}

static void osd_on_store_failed(void *arg, int error, const char *what)
{
    osd_fail(arg, error, what);
}

/* The range may also cover PGs that are not ours. */
static void osd_on_page_lost(void *osd)
{
    struct osd *o = osd;

    if (osd_keep_distrust(o) && o->registered && !o->failed)
        osd_find_gone_pgs(o); /* the purge resolves the range of the state's copy */
    osd_want_purge(osd);
    osd_restore_wake(osd);
}

static void osd_on_scrub_bad(void *arg, const struct store_id *id, uint64_t pg, uint32_t block,
                             int error)
{
    (void)block, (void)error;
    if (id->image == KEEP_IMAGE)
        osd_keep_distrust(arg);
    else
        osd_repair_note(arg, id, pg);
}

/* The map of a node that is cut off stays as it was, but its leases end. */
static bool osd_pg_is_known_whole(const struct osd_pg *pg)
{
    return pg->view.active && pg->coverage.vacant + pg->coverage.down == 0 &&
           (pg->mine ? osd_leased(pg) : osd_grants_end(pg) > loop_turn_ns(pg->osd->loop));
}

/* Any write may go astray. So data is not moved while fewer copies could mend it, nor while some is to come or leave. */
static bool osd_may_defrag(void *arg)
{
    struct osd *o = arg;

    if (!o->registered || o->failed || o->stopping)
        return false;
    list_for_each (pos, &o->ours) {
        const struct osd_pg *pg = container_of(pos, struct osd_pg, ours_link);
        const bool is_member = osd_pg_in_set(pg, o->config.id);
        if (is_member != osd_pg_is_target(pg, o->config.id) ||
            (is_member && !osd_pg_is_known_whole(pg)))
            return false;
    }
    return true;
}

static void osd_on_opened(struct store_open *open)
{
    struct osd *o = container_of(open, struct osd, opening);

    if (open->result != 0) {
        osd_fail(o, open->result, open->error);
        return;
    }
    o->store = open->store;
    o->incarnation = open->incarnation;
    o->opened = true;
    net_set_incarnation(o->net, o->incarnation);
    o->feed.loop = o->loop;
    o->feed.on_map = osd_on_map;
    o->config.meta->feed_add(o->config.meta, &o->feed);
    loop_timer_start(o->loop, &o->tick, loop_now(o->loop));
}

static void osd_init_pools(struct osd *o)
{
    pool_init(&o->writes_pool, OSD_WRITES_MAX, sizeof(struct osd_write), 64);
    pool_init(&o->reads_pool, OSD_READS_MAX, sizeof(struct osd_read), 64);
    pool_init(&o->subs_pool, OSD_SUBS_MAX, sizeof(struct osd_sub), 64);
    pool_init(&o->objects_pool, OSD_OBJECTS_MAX, sizeof(struct osd_object), 64);
    pool_init(&o->copies_pool,
              OSD_COPIES_OWN + OSD_COPIES_RECOVERY + OSD_COPIES_FETCH + OSD_COPIES_PUSH,
              sizeof(struct osd_copy), 64);
    pool_init(&o->near_pool, OSD_NEAR_READS_MAX, WIRE_NEAR_LEN_MAX + STORE_BLOCK, STORE_BLOCK);
    allocator_prefer_huge_pages(o->near_pool.memory, o->near_pool.count * o->near_pool.item_size);
    pool_init(&o->merges_pool, OSD_MERGES_MAX, STORE_OBJECT_MAX, STORE_BLOCK);
    pool_init(&o->copy_data_pool, OSD_COPIES_OWN + OSD_COPIES_FETCH, STORE_OBJECT_MAX, STORE_BLOCK);
    pool_init(&o->copy_body_pool, OSD_COPIES_OWN + OSD_COPIES_FETCH, OSD_COPY_BODY_MAX,
              STORE_BLOCK);
    pool_init(&o->copy_small_pool, OSD_COPIES_RECOVERY, OSD_SMALL_MAX + OSD_COPY_BODY_MAX,
              STORE_BLOCK);
    hash_init(&o->pgs, 256);
    hash_init(&o->objects, OSD_OBJECTS_MAX);
    hash_init(&o->floors, 1024);
    list_init(&o->pgs_list);
    list_init(&o->ours);
    list_init(&o->floors_list);
    list_init(&o->releases);
    list_init(&o->peerings_leaving);
    list_init(&o->recoveries);
    list_init(&o->recoveries_leaving);
}

static void osd_open_store(struct osd *o, uint64_t memory)
{
    o->opening.config.memory = o->memory.budget = memory;
    store_open_start(&o->opening);
}

static void osd_init_opening(struct osd *o, const struct osd_config *config)
{
    o->opening = (struct store_open){
        .config =
            {
                .loop = o->loop,
                .path = config->path,
                .osd = config->id,
                .node = config->node,
                .failed = osd_on_store_failed,
                .arg = o,
                .scrub_period_s = o->scrub_period_s,
                .scrub_rate = config->scrub_rate,
                .scrub_bad = osd_on_scrub_bad,
                .has_repair_backlog = osd_has_repair_backlog,
                .lost = osd_on_page_lost,
                .is_gone = osd_image_is_gone,
                .may_defrag = osd_may_defrag,
                .root_kind = osd_root_kind,
                .pool_of = osd_pool_of,
                .below = osd_layer_below,
                .checks_pins = config->checks_pins,
                .discard = config->discard,
                .shares_loop = config->shares_loop,
                .key = config->key,
            },
        .done = osd_on_opened,
    };
    memcpy(o->opening.config.cluster, config->cluster, sizeof(config->cluster));
}

int osd_open(const struct osd_config *config, struct osd **out)
{
    struct osd *o = mem_zalloc(sizeof(*o));

    o->config = *config;
    o->loop = config->loop;
    o->net = config->net;
    o->boot_ns = loop_now(o->loop);
    o->life = loop_random_u64(o->loop);
    pace_init(&o->pace);
    osd_take_settings(o);
    o->worst_copying = o->worst_waiting = UINT32_MAX;
    o->lease_ns = (config->lease_ms != 0 ? config->lease_ms : OSD_LEASE_MS) * NS_PER_MS;
    o->subwrite_ns =
        (config->subwrite_timeout_ms != 0 ? config->subwrite_timeout_ms : OSD_SUBWRITE_MS) *
        NS_PER_MS;
    o->subwrite_max_ns = OSD_BUSY_WRITE_S * NS_PER_S;
    if (o->subwrite_max_ns < o->subwrite_ns)
        o->subwrite_max_ns = o->subwrite_ns;
    snprintf(o->name, sizeof(o->name), "osd.%u", config->id);
    osd_init_pools(o);
    task_init(&o->task, osd_step);
    loop_timer_init(&o->tick, osd_on_tick);
    o->changes = mem_zalloc(META_LIST_MAX * sizeof(*o->changes));
    o->trims = mem_zalloc(OSD_TRIMS * sizeof(*o->trims));
    osd_purge_open(o);
    osd_missed_open(o);
    osd_keep_open(o);
    osd_parking_open(o);
    osd_read_queue_init(o);
    osd_fresh_init(o);
    osd_prefetch_open(o);
    osd_batch_send_open(o);
    osd_batch_serve_open(o);
    loop_timer_init(&o->walk, osd_on_walk);
    osd_accounts_init(o);
    osd_compare_open(o);
    osd_holds_open(o);
    osd_restore_open(o);
    osd_folds_open(o);
    osd_flattens_open(o);
    o->list_scratch = mem_zalloc(OSD_LIST_CHUNK);
    osd_init_opening(o, config);
    if (!config->waits)
        osd_open_store(o, config->memory);
    *out = o;
    return 0;
}

void osd_proceed(struct osd *o, uint64_t memory, int error, const char *refusal)
{
    check(o->config.waits && !o->opened);
    if (o->stopping)
        return;
    if (refusal == NULL)
        osd_open_store(o, memory);
    else
        osd_fail(o, error, refusal);
}

void osd_stop(struct osd *o, struct loop *to, struct loop_msg *done_msg)
{
    o->stopping = true;
    o->stop_to = to;
    o->stop_msg = done_msg;
    if (o->failed || !o->opened) {
        o->stop_msg = NULL;
        loop_post(to, done_msg);
        return;
    }
    osd_reset_all(o);
    osd_tick_soon(o);
    loop_wake(o->loop, &o->task);
}

bool osd_seal_log(struct osd *o)
{
    return o->failed || !o->opened || store_seal_log(o->store);
}

void osd_close(struct osd *o)
{
    loop_timer_stop(o->loop, &o->tick);
    loop_timer_stop(o->loop, &o->walk);
    task_cancel(&o->task);
    task_cancel(&o->read_queue.task);
    osd_fresh_deinit(o);
    while (!list_empty(&o->pgs_list)) {
        struct osd_pg *pg = container_of(list_pop(&o->pgs_list), struct osd_pg, link);
        hash_remove(&o->pgs, &pg->by_id);
        osd_pg_free(pg);
    }
    osd_parking_close(o);
    osd_prefetch_close(o);
    osd_batch_send_close(o);
    osd_batch_serve_close(o);
    osd_peerings_free(o);
    osd_recoveries_free(o);
    osd_leases_free(o);
    for (struct list *l = list_pop(&o->floors_list); l != NULL; l = list_pop(&o->floors_list))
        free(container_of(l, struct osd_floor, link));
    if (o->store == NULL)
        o->store = o->opening.store; /* its loop died before it was open */
    if (o->store != NULL)
        store_close(o->store);
    struct pool *pools[] = {&o->near_pool,      &o->writes_pool,    &o->reads_pool,
                            &o->subs_pool,      &o->objects_pool,   &o->copies_pool,
                            &o->merges_pool,    &o->copy_data_pool, &o->copy_body_pool,
                            &o->copy_small_pool};
    for (size_t i = 0; i < COUNT_OF(pools); i++)
        pool_deinit(pools[i]);
    hash_deinit(&o->pgs);
    hash_deinit(&o->objects);
    hash_deinit(&o->floors);
    free(o->peers);
    free(o->changes);
    free(o->trims);
    osd_purge_close(o);
    osd_missed_close(o);
    osd_keep_close(o);
    free(o->bookmarks);
    osd_compare_close(o);
    osd_holds_close(o);
    osd_restore_close(o);
    osd_coder_close(o);
    osd_folds_close(o);
    osd_flattens_close(o);
    free(o->list_scratch);
    needs_free(&o->uses.needs);
    free(o);
}

void osd_status(struct osd *o, struct osd_status *out)
{
    *out = o->counters;
    if (loop_now(o->loop) < o->refuses_moves_ns)
        obstacles_add(&out->obstacles, o->map,
                      (struct obstacle){o->config.id, OBSTACLE_MOVE_NO_SPACE});
    out->id = o->config.id;
    out->incarnation = o->incarnation;
    out->registered = o->registered;
    out->failed = o->failed;
    if (o->store != NULL) {
        store_status(o->store, &out->store);
        out->state_copy_bytes = store_image_blocks(o->store, KEEP_IMAGE) * STORE_BLOCK;
    }
    osd_memory_status(o, out);
    if (!osd_is_left_out(o, out->slow_osd))
        out->slow_osd = 0;
    out->full = o->store != NULL && !osd_disk_has_space(o, OSD_TIER_CLIENT);
    list_for_each (pos, &o->ours) {
        struct osd_pg *pg = container_of(pos, struct osd_pg, ours_link);
        out->pgs_primary += pg->mine;
        out->pgs_damaged += osd_pg_in_set(pg, o->config.id) && store_unknown(o->store, pg->id) != 0;
        out->pgs_active += osd_pg_acting(pg);
        out->pgs_recovering += pg->recovery != NULL;
        out->recovery_objects_left += osd_recovery_left(pg);
    }
    out->recovery_rate_milli = o->pace.copying ? o->pace.rate_milli : 0;
    out->recovery_eta_s = pace_eta_s(&o->pace, out->recovery_objects_left);
    out->reads_in_flight = o->reads_pool.used;
    out->writes_in_flight = o->writes_pool.used;
    out->subwrites_in_flight = o->subs_pool.used;
    out->queued_bytes = o->queued_bytes;
}
