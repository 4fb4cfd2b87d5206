/*
 * Works out how much space this OSD's disk has left for new data, by the tiers of space.h, and
 * reports its space and usage to primaries and nodes (R13 in docs/design/DESIGN.md).
 *
 * Every node polls every disk's usage once a second. With 25,000 images and snapshots, each reply
 * occupies the OSD for 4 to 20 ms. A reply covers 32 pools, so `df` under-reports some if the disk
 * holds more. A quota lags by 2 s more for each unresponsive disk, and new data may be refused for
 * a second after space was freed.
 */

#include "osd/room.h"

#include <errno.h>

#include "meta/map/needs.h"
#include "net/wire_osd.h"
#include "osd/internal.h"
#include "osd/layers/layers.h"
#include "osd/pg.h"
#include "osd/recovery/copy.h"
#include "osd/recovery/recovery.h"
#include "osd/space.h"
#include "osd/wire.h"
#include "osd/write.h"

enum {
    BUCKETS_AT_ONCE = 8192,
    RESERVE_BYTES_MIN = 16 << 20,
    WINDOW_MIB_MAX = 1024,
    PATIENCE_S = 3, /* several lease renewals, each of which lets shards commit */
};

/* ---- Tiers ---- */

/* `disk.reserve`, but no more than a quarter of a small disk unless that is asked for. */
static inline uint64_t kept_data(const struct osd *o, uint64_t data_bytes)
{
    const uint64_t most = o->reserve_percent <= 25 ? data_bytes / 4 : data_bytes / 2;
    uint64_t data = data_bytes * o->reserve_percent / 100;

    if (data < RESERVE_BYTES_MIN)
        data = RESERVE_BYTES_MIN;
    return data < most ? data : most;
}

/* Small objects use up the log before the blocks, so it has a reserve too. */
static inline uint64_t kept_log(uint64_t log_bytes)
{
    return log_bytes / 8;
}

uint64_t osd_disk_floor(const struct osd *o, const struct store_space *space, enum osd_tier tier)
{
    return tier < OSD_TIER_TRANSIENT ? kept_data(o, space->data_bytes) >> tier : STORE_OBJECT_MAX;
}

static inline uint64_t log_floor(const struct store_space *space, enum osd_tier tier)
{
    const uint64_t kept = kept_log(space->log_bytes);
    const uint64_t floor = tier < OSD_TIER_TRANSIENT ? kept - kept / 4 * tier : 0;

    return floor > OSD_OBJECT_RECORD_BYTES ? floor : OSD_OBJECT_RECORD_BYTES;
}

static uint64_t records_in_flight(const struct osd *o)
{
    return (uint64_t)o->writes_pool.used * OSD_WRITE_RECORD_BYTES;
}

static struct osd_tiers tiers_after(struct osd *o, uint64_t bytes, uint64_t records)
{
    const struct store_space space = store_space(o->store);
    struct osd_tiers t = osd_tiers_at(OSD_TIER_CLIENT);

    while (t.blocks < OSD_TIER_NONE &&
           space.free_bytes <= osd_disk_floor(o, &space, t.blocks) + bytes)
        t.blocks++;
    while (t.log < OSD_TIER_NONE && space.log_free_bytes <= log_floor(&space, t.log) + records)
        t.log++;
    return t;
}

static void note_tiers(const struct osd *o, struct osd_disk_space *disk, struct osd_tiers tiers)
{
    if (tiers.blocks < OSD_TIER_TRANSIENT)
        disk->patient_ns = 0;
    else if (tiers.blocks > disk->tiers.blocks)
        disk->patient_ns = loop_now(o->loop) + PATIENCE_S * NS_PER_S;
    disk->tiers = tiers;
}

struct osd_tiers osd_disk_tiers(struct osd *o)
{
    return tiers_after(o, o->queued_bytes, records_in_flight(o));
}

struct osd_tiers osd_disk_tiers_now(struct osd *o)
{
    note_tiers(o, &o->space, tiers_after(o, 0, 0));
    return o->space.tiers;
}

bool osd_disk_has_space(struct osd *o, enum osd_tier tier)
{
    const struct store_space space = store_space(o->store);

    return space.free_bytes > osd_disk_floor(o, &space, tier) + o->queued_bytes &&
           space.log_free_bytes > log_floor(&space, tier) + records_in_flight(o);
}

/* ---- Reports to primaries ---- */

bool osd_disk_report_is_due(struct osd *o, uint32_t write_bytes)
{
    const struct store_space space = store_space(o->store);

    return space.free_bytes <=
               kept_data(o, space.data_bytes) + (uint64_t)OSD_WRITES_MAX * write_bytes ||
           space.log_free_bytes <= kept_log(space.log_bytes);
}

/* All other OSDs together may have half of our free space in flight. */
struct wire_space_report osd_disk_report_make(struct osd *o)
{
    const struct osd_tiers tiers = osd_disk_tiers_now(o);
    const uint32_t others = o->map->osds_count > 1 ? o->map->osds_count - 1 : 1;
    const uint64_t mib = (store_space(o->store).free_bytes / 2 / others) >> 20;

    return (struct wire_space_report){
        .blocks_tier = tiers.blocks,
        .log_tier = tiers.log,
        .window_mib = (uint16_t)(mib < WINDOW_MIB_MAX ? mib : WINDOW_MIB_MAX),
    };
}

void osd_disk_report_take(struct osd *o, uint32_t from, struct wire_space_report report)
{
    struct osd_disk_space *disk = &osd_peer(o, from)->space;
    const uint32_t mib = report.window_mib;

    if (report.blocks_tier > OSD_TIER_NONE || report.log_tier > OSD_TIER_NONE ||
        mib > WINDOW_MIB_MAX)
        return;
    note_tiers(o, disk, (struct osd_tiers){report.blocks_tier, report.log_tier});
    disk->window = mib > 0 ? mib << 20 : OSD_SMALL_MAX;
}

/* ---- Reports to nodes ---- */

static bool has_quota(const struct osd *o, uint32_t pool)
{
    const struct map_pool *p = map_pool(o->map, pool);

    return p != NULL && p->quota != 0;
}

/* There are more pools than can be told: one with a quota takes the place of one without. */
static bool make_place(struct osd *o, uint32_t pool, uint32_t *at)
{
    struct osd_uses *u = &o->uses;

    for (*at = 0; *at < u->count && has_quota(o, pool); ++*at) {
        if (has_quota(o, u->now[*at].pool))
            continue;
        u->now[*at] = (struct wire_room_pool){.pool = pool};
        return true;
    }
    return false;
}

/* Only images that are in the trash need it. */
static bool is_trashed(const struct osd *o, uint64_t layer)
{
    const uint64_t needs = o->map->trash_count > 0 ? needs_of(&o->uses.needs, o->map, layer) : 0;

    return needs != 0 && needs != NEEDS_LIVE;
}

static void add_image(void *osd, uint64_t id, uint64_t blocks)
{
    struct osd *o = osd;
    struct osd_uses *u = &o->uses;
    struct map_image place;
    uint32_t i = 0;

    if (!map_layer_place(o->map, id, &place))
        return;
    while (i < u->count && u->now[i].pool != place.pool)
        i++;
    if (i == WIRE_ROOM_POOLS_MAX && !make_place(o, place.pool, &i))
        return;
    if (i == u->count)
        u->now[u->count++] = (struct wire_room_pool){.pool = place.pool};
    u->now[i].used += blocks * STORE_BLOCK;
    if (is_trashed(o, id))
        u->now[i].trashed += blocks * STORE_BLOCK;
}

/* A part of all images at a time, so that clients do not wait for it. */
static uint32_t put_pools(struct osd *o, uint8_t *at)
{
    struct osd_uses *u = &o->uses;

    if (o->map->trash_count > 0)
        needs_look(&u->needs, o->map);
    if (!store_images_walk(o->store, &u->walk, BUCKETS_AT_ONCE, add_image, o)) {
        memcpy(u->told, u->now, sizeof(u->told));
        u->told_count = u->count;
        u->count = 0;
    }
    for (uint32_t i = 0; i < u->told_count; i++)
        wire_room_pool_put(at + (size_t)i * WIRE_ROOM_POOL_SIZE, &u->told[i]);
    return u->told_count;
}

/* Other nodes know the same, or knew it a moment ago. */
static void take_quotas(struct osd *o, const struct rpc_request *req)
{
    if (req->from_node != o->config.node || req->body.len > WIRE_ROOM_OVER_SIZE * COUNT_OF(o->over))
        return;
    o->over_count = (uint32_t)(req->body.len / WIRE_ROOM_OVER_SIZE);
    for (uint32_t i = 0; i < o->over_count; i++)
        o->over[i] = wire_room_over_decode(req->body.base, i);
}

static uint32_t flags_of(const struct osd *o)
{
    return (loop_now(o->loop) < o->refuses_moves_ns ? WIRE_ROOM_REFUSES_MOVES : 0) |
           (o->purges_moved ? WIRE_ROOM_PURGES_MOVED : 0);
}

/* For everybody who says how much room there is: what holds for the next write. */
void osd_room_handle(struct osd *o, struct rpc_request *req)
{
    struct store_status st;
    uint8_t body[WIRE_ROOM_SIZE + WIRE_ROOM_POOLS_MAX * WIRE_ROOM_POOL_SIZE];

    take_quotas(o, req);
    store_status(o->store, &st);
    uint64_t log = kept_log(st.log_bytes), data = kept_data(o, st.data_bytes);
    struct wire_osd_room room = {.size = st.data_bytes,
                                 .used = st.data_bytes - st.free_bytes,
                                 .total = st.data_bytes - data,
                                 .small_total = (st.log_bytes - log) / st.log_small_bytes,
                                 .recovery_rate_milli = o->pace.copying ? o->pace.rate_milli : 0,
                                 .scrub_permille = st.scrub_permille,
                                 .scrub_started_s = st.scrub_started_s,
                                 .flags = flags_of(o)};
    if (osd_disk_has_space(o, OSD_TIER_CLIENT)) {
        room.left = st.free_bytes - data - o->queued_bytes;
        room.small_left = (st.log_free_bytes - log - records_in_flight(o)) / st.log_small_bytes;
    }
    list_for_each (pos, &o->ours)
        room.recovery_left += osd_recovery_left(container_of(pos, struct osd_pg, ours_link));
    if (o->purge_wanted)
        room.freeing = store_image_blocks_where(o->store, osd_image_is_gone, o) * STORE_BLOCK;
    osd_flattens_tell(o, &room);
    wire_osd_room_put(body, &room);
    uint32_t pools = put_pools(o, body + WIRE_ROOM_SIZE);
    req->status = 0;
    static_assert((int)sizeof(body) <= (int)NET_BODY_INLINE, "it is copied");
    req->reply_body = (struct slice){body, WIRE_ROOM_SIZE + pools * WIRE_ROOM_POOL_SIZE};
    rpc_reply(req);
}

/* Exact, but for copies that are missing or on their way out. */
void osd_usage_handle(struct osd *o, struct rpc_request *req)
{
    const uint32_t count = (uint32_t)(req->body.len / 8);
    const bool fits = req->body.len % 8 == 0 && count > 0 && count <= WIRE_USAGE_MAX;
    uint8_t *blocks = fits && req->data_len == 0 ? rpc_reply_buffer(req, count * 8) : NULL;

    if (blocks == NULL) {
        rpc_reply_status(req, fits && req->data_len == 0 ? -EBUSY : -EINVAL);
        return;
    }
    for (size_t i = 0; i < count; i++)
        put_u64(blocks + 8 * i, store_image_blocks(o->store, get_u64(req->body.base + 8 * i)));
    req->status = 0;
    req->reply_data = blocks;
    req->reply_data_len = count * 8;
    rpc_reply(req);
}
