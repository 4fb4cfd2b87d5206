/*
 * Whatever another party sends to an OSD, that is member of one PG and primary of another, with a
 * store that does everything at once. Nothing may be read or written out of bounds, each request is
 * answered exactly once, and no check may fail. Three OSDs of four have a shard in the first PG, not a copy.
 *
 * Input: a byte each for the kind, the epoch and revision, the length of the data, and by how much
 * the body is cut or longer; then (place, value) pairs that spoil a well-formed request of that kind.
 * With the kind's highest bit set the rest of the input is the body instead.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "io/sim/sim.h"
#include "meta/level.h"
#include "osd/ec/shards.h"
#include "osd/internal.h"
#include "osd/version.h"
#include "tests/unit/osd/mock_pages.h"

int LLVMFuzzerTestOneInput(const uint8_t *input, size_t size);

enum { PG_EPOCH = 5, WAITING_MAX = 64, INPUTS_PER_OSD = 64, IMAGE = 7, BODY_MAX = 4352 };
enum { REVISION = 2 }; /* of the map in which the PGs are active */

#define PG_PRIMARY (1ull << 32) /* this OSD alone is in it */
#define PG_MEMBER  (2ull << 32) /* another OSD leads it */

static struct sim *sim;
static struct sim_host *host;
static struct loop *loop;
static struct osd *osd;
static struct store_open *opening;
static struct map_feed *feed;
static struct store_write *writes[WAITING_MAX];
static struct store_read *reads[WAITING_MAX];
static size_t writes_count, reads_count;
static uint64_t object_version;
static uint32_t answers;
static uint8_t *page;
static uint64_t inputs;
static uint8_t shard; /* in the PG that another OSD leads: 1 + our position; 0: it has copies */

void store_open_start(struct store_open *o)
{
    opening = o;
}

void store_close(struct store *s)
{
    (void)s;
}

void store_write_start(struct store *s, struct store_write *w)
{
    (void)s;
    check(writes_count < WAITING_MAX);
    check(w->offset <= STORE_OBJECT_MAX && w->len <= STORE_OBJECT_MAX - w->offset);
    if (w->kind == STORE_WRITE || w->kind == STORE_ZERO || w->kind == STORE_COVER ||
        w->kind == STORE_PREPARE || w->kind == STORE_ADOPT)
        object_version = w->version;
    writes[writes_count++] = w;
}

void store_read_start(struct store *s, struct store_read *r)
{
    (void)s;
    check(reads_count < WAITING_MAX);
    check(r->offset <= STORE_OBJECT_MAX && r->len <= STORE_OBJECT_MAX - r->offset);
    memset(r->buf, 0, r->len);
    reads[reads_count++] = r;
    r->bad_image = r->id.image;
}

bool store_lookup(struct store *s, const struct store_id *id, struct store_object *out)
{
    (void)s;
    pages_check_pin(id);
    *out = (struct store_object){.id = *id,
                                 .pg = PG_MEMBER,
                                 .version = object_version,
                                 .present = {shard != 0 ? 0x37 : 0},
                                 .shard = shard};
    return object_version != 0;
}

bool store_lookup_committed(struct store *s, const struct store_id *id, struct store_object *out)
{
    return store_lookup(s, id, out);
}

void store_prepared_range(struct store *s, const struct store_id *id, uint32_t *first,
                          uint32_t *count)
{
    (void)s, (void)id;
    *first = *count = 0;
}

bool store_lookup_prepared(struct store *s, const struct store_id *id, struct store_object *out)
{
    (void)s, (void)id, (void)out;
    return false;
}

bool store_find_empty_run(struct store *s, struct store_run *run)
{
    (void)s;
    if (pages_scan_waits(run->wake))
        return false;
    if (object_version != 0 && run->bits != NULL)
        memset(run->bits, UINT8_MAX, (run->count + 7) / 8);
    else if (object_version != 0)
        run->count = inputs % 3 == 0 ? run->count / 2 : 0;
    return true;
}

bool store_has_image(struct store *s, uint64_t image)
{
    (void)s, (void)image;
    return object_version != 0;
}

uint64_t store_image_blocks(struct store *s, uint64_t image)
{
    (void)s, (void)image;
    return object_version;
}

uint64_t store_image_blocks_where(struct store *s,
                                  bool (*is_meant)(const void *arg, uint64_t image),
                                  const void *arg)
{
    (void)s, (void)is_meant, (void)arg;
    return 0;
}

bool store_images_walk(struct store *s, struct store_images *w, uint64_t buckets,
                       void (*each)(void *arg, uint64_t image, uint64_t blocks), void *arg)
{
    (void)s, (void)w, (void)buckets;
    each(arg, IMAGE, object_version);
    return false;
}

bool store_is_quiet(const struct store *s)
{
    (void)s;
    return true;
}

uint32_t store_list(struct store *s, uint64_t pg, uint64_t above, struct store_cursor *cursor,
                    struct store_object *out, uint32_t out_max)
{
    (void)s, (void)pg, (void)above, (void)out, (void)out_max;
    cursor->ended = true;
    return 0;
}

bool store_split(struct store *s, uint64_t pg, uint32_t *place, uint32_t *looks,
                 uint64_t (*pg_of)(void *arg, const struct store_id *id, uint64_t pg), void *arg)
{
    (void)s, (void)pg, (void)place, (void)looks, (void)pg_of, (void)arg;
    return true;
}

struct store_activity store_activity(const struct store *s)
{
    (void)s;
    return (struct store_activity){0};
}

uint64_t store_unanswered_ns(const struct store *s)
{
    (void)s;
    return 0;
}

uint32_t store_dedup_list(struct store *s, const struct store_id *id, uint64_t above,
                          struct store_dedup *out, uint32_t out_max)
{
    (void)s, (void)id, (void)above, (void)out, (void)out_max;
    return 0;
}

bool store_dedup_find(struct store *s, uint64_t pg, uint64_t client, uint64_t seq,
                      uint64_t *version)
{
    (void)s, (void)pg, (void)client, (void)seq, (void)version;
    return false;
}

void store_dedup_floor(struct store *s, uint64_t pg, uint64_t client, uint64_t floor)
{
    (void)s, (void)pg, (void)client, (void)floor;
}

bool store_block_crc(struct store *s, const struct store_id *id, uint32_t block, uint32_t *crc)
{
    (void)s, (void)id;
    *crc = block;
    return block % 2 == 0;
}

void store_zeros(struct store *s, const struct store_id *id, uint64_t zeros[STORE_BLOCKS_MAX / 64])
{
    (void)s;
    memset(zeros, id->object % 2 == 0 ? 0 : UINT8_MAX, STORE_BLOCKS_MAX / 8);
}

uint64_t store_digest(struct store *s, const struct store_id *id, uint64_t *version)
{
    (void)s;
    *version = id->object % 5;
    return id->object % 7;
}

uint32_t store_dedup_clients(struct store *s, uint64_t *cursor, struct store_client *out,
                             uint32_t out_max)
{
    (void)s, (void)out, (void)out_max;
    *cursor = 0;
    return 0;
}

/* No device: it never ends, and the OSD does not come back from being declared dead. */
void store_renew_start(struct store *s, struct store_renew *n)
{
    (void)s, (void)n;
}

bool store_next_pg(struct store *s, uint32_t *place, uint64_t *pg)
{
    (void)s;
    *pg = 7ull << 32; /* of a pool that is gone */
    return (*place)++ == 0;
}

uint32_t store_count(struct store *s, uint64_t pg)
{
    (void)s;
    (void)pg;
    return 0;
}

void store_trim(struct store *s, uint64_t pg, uint64_t floor)
{
    (void)s, (void)pg, (void)floor;
}

void store_set_rotating(struct store *s, bool rotates)
{
    (void)s, (void)rotates;
}

void store_defrag_set(struct store *s, uint32_t percent)
{
    (void)s, (void)percent;
}

void store_defrag_set_wear(struct store *s, uint32_t percent)
{
    (void)s, (void)percent;
}

void store_scrub_set(struct store *s, uint64_t period_s, uint64_t rate)
{
    (void)s, (void)period_s, (void)rate;
}

struct store_space store_space(const struct store *s)
{
    (void)s;
    return (struct store_space){1ull << 30, 1ull << 30, 1ull << 20, 1ull << 20, 0};
}

void store_status(struct store *s, struct store_status *out)
{
    (void)s;
    *out = (struct store_status){.is_paged = true,
                                 .data_bytes = 1ull << 30,
                                 .free_bytes = 1ull << 30,
                                 .log_bytes = 1ull << 20,
                                 .log_free_bytes = 1ull << 20};
}

void net_kick(struct net *n)
{
    (void)n;
}

void net_set_incarnation(struct net *n, uint32_t incarnation)
{
    (void)n, (void)incarnation;
}

/* Nobody ever answers the OSD's own calls, until they are given up. */
void rpc_call_start(struct net *n, struct rpc_call *c)
{
    (void)n, (void)c;
}

void rpc_send_start(struct net *n, struct rpc_call *c)
{
    (void)n, (void)c;
}

void rpc_call_cancel(struct net *n, struct rpc_call *c)
{
    (void)n, (void)c;
}

void *rpc_reply_buffer(struct rpc_request *req, uint32_t len)
{
    req->user = mem_alloc_aligned(len, STORE_BLOCK);
    return req->user;
}

void rpc_request_address(struct rpc_request *req, char dst[LOOP_ADDR_STR])
{
    (void)req;
    dst[0] = '\0';
}

void rpc_reply(struct rpc_request *req)
{
    answers++;
    if (req->replied != NULL)
        req->replied(req, req->replied_arg);
}

static void on_submit(struct meta_access *a, struct meta_call *c)
{
    (void)a, (void)c;
}

static void on_feed_add(struct meta_access *a, struct map_feed *f)
{
    (void)a;
    feed = f;
}

static void on_report(struct meta_access *a, uint32_t id, uint32_t incarnation, bool refused)
{
    (void)a, (void)id, (void)incarnation, (void)refused;
}

static void settle(void)
{
    for (int turn = 0; turn < 8; turn++) {
        sim_run_until(sim, sim_now(sim) + NS_PER_MS);
        while (writes_count > 0) {
            struct store_write *w = writes[--writes_count];
            w->result = 0;
            w->done(w);
        }
        while (reads_count > 0) {
            struct store_read *r = reads[--reads_count];
            r->result = 0;
            r->done(r);
        }
    }
}

/* ---- The OSD ---- */

static struct map_pg pgs[2] = {
    {.id = PG_PRIMARY, .primary = 1, .set_count = 1, .set = {1}},
    {.id = PG_MEMBER, .primary = 2, .set_count = 2, .set = {1, 2}, .holders = {1, 2, 3}},
};

static void publish(bool active)
{
    static struct map_node nodes[2] = {{.id = 1}, {.id = 2}};
    static struct map_osd osds[2] = {{.id = 1, .node = 1, .incarnation = 1, .up = true},
                                     {.id = 2, .node = 2, .incarnation = 1, .up = true}};
    static struct map_pool pools[2] = {
        {.id = 1, .replicas = 2, .min_size = 1, .pg_count = 1, .object_size = 128 << 10},
        {.id = 2, .replicas = 3, .min_size = 2, .pg_count = 1, .object_size = 128 << 10}};
    static struct map_image images[2] = {
        {.id = IMAGE, .root = IMAGE, .size = 1 << 20, .pool = 1, .pen = 9},
        {.id = IMAGE + 1, .root = IMAGE + 1, .size = 1 << 20, .pool = 2, .pen = 9}};
    static struct map_client client = {.id = 9, .host = HOST_CLIENT_BASE};
    static struct map_host_key client_host = {.id = HOST_CLIENT_BASE};
    static struct map_layer no_layers[1]; /* a real map's arrays are never null */
    static struct map map = {.nodes_count = 2,
                             .nodes = nodes,
                             .osds_count = 2,
                             .osds = osds,
                             .level = META_LEVEL_LAST,
                             .pools_count = 2,
                             .pools = pools,
                             .pgs_count = 2,
                             .pgs = pgs,
                             .images_count = 2,
                             .images = images,
                             .image_last = IMAGE + 1,
                             .layers = no_layers,
                             .clients_count = 1,
                             .clients = &client,
                             .hosts_count = 1,
                             .hosts = &client_host,
                             .client_last = 9};

    for (int i = 0; i < 2; i++) {
        pgs[i].epoch = PG_EPOCH;
        pgs[i].active = active;
        pgs[i].activated = active ? PG_EPOCH : 0;
    }
    pools[1].data_shards = shard != 0 ? 2 : 0;
    pgs[1].holders_count = shard != 0 ? 3 : 0;
    osds[0].life = osd->life;
    map.revision = active ? REVISION : REVISION - 1;
    feed->on_map(feed, &map);
    settle();
}

static void start(void)
{
    static struct meta_access access = {
        .submit = on_submit, .feed_add = on_feed_add, .report = on_report};
    struct sim_config config = {.seed = 1};
    struct osd_config oc = {.meta = &access, .id = 1, .node = 1, .path = "/osd"};

    sim = sim_create(&config);
    host = sim_host_create(sim, 1);
    loop = sim_loop_create(host);
    oc.loop = loop;
    object_version = 0;
    shard = inputs / INPUTS_PER_OSD % 4;
    pages_init(loop, inputs / INPUTS_PER_OSD % 3 == 1);
    check(osd_open(&oc, &osd) == 0);
    opening->result = 0;
    opening->incarnation = 1;
    opening->done(opening);
    publish(false);
    publish(true); /* what it proposed has come true */
    page = mem_alloc_aligned(1 << 20, STORE_BLOCK);
    memset(page, 0, 1 << 20);
}

static void stop(void)
{
    sim_host_crash(host, false);
    osd_close(osd);
    loop_destroy(loop);
    sim_destroy(sim);
    free(page);
}

/* ---- Well-formed requests ---- */

static const uint16_t kinds[] = {
    WIRE_OSD_WRITE,   WIRE_OSD_READ,   WIRE_OSD_ZERO,  WIRE_SUB_WRITE,   WIRE_LEASE,
    WIRE_RELEASE,     WIRE_QUERY,      WIRE_LIST,      WIRE_FETCH,       WIRE_PUSH,
    WIRE_OSD_FENCE,   WIRE_COMPARE,    WIRE_OSD_HOLES, WIRE_OSD_EXTENTS, WIRE_OSD_USAGE,
    WIRE_OSD_OBJECTS, WIRE_SHARD_READ, WIRE_SHARD_SUM, WIRE_OSD_ROWS,    WIRE_OSD_PEN,
    WIRE_RESERVE,     WIRE_HOLD,       WIRE_INHERIT,   WIRE_PREFETCH,    WIRE_OSD_MERGES,
    WIRE_SUMS,        WIRE_BATCH,      WIRE_RESULTS,
};

static bool is_near(uint16_t kind)
{
    return kind == WIRE_OSD_READ && inputs % 2 == 0;
}

static uint32_t make_client(uint16_t kind, uint8_t *p)
{
    struct wire_osd_io io = {
        .image = IMAGE, .len = STORE_BLOCK, .client = 9, .seq = 1 + inputs, .floor = 1 + inputs};

    if (is_near(kind))
        io = (struct wire_osd_io){.image = IMAGE + 1, .len = STORE_BLOCK, .flags = WIRE_OSD_NEAR};
    if (kind == WIRE_OSD_READ && inputs % 3 == 0) {
        io.flags |= WIRE_OSD_DIGEST;
        io.client = io.seq = io.floor = 0;
    }
    if (kind == WIRE_OSD_READ && inputs % 2 == 0)
        io.flags |= WIRE_OSD_STORED_CRCS;
    wire_osd_io_put(p, &io);
    if (kind != WIRE_OSD_WRITE)
        return WIRE_OSD_IO_SIZE;
    put_u32(p + WIRE_OSD_IO_SIZE, crc32c_block(IMAGE, io.object, 0, page, STORE_BLOCK));
    return WIRE_OSD_IO_SIZE + 4;
}

static uint32_t make_sub_write(uint8_t *p, uint32_t *data_len)
{
    put_u64(p, IMAGE);
    put_u64(p + 16, object_version + 1);
    put_u64(p + 24, object_version);
    put_u64(p + 48, 9);
    put_u64(p + 56, inputs);
    put_u32(p + 76, STORE_BLOCK);
    put_u32(p + 80, inputs % 8 == 4 && shard == 3 ? WIRE_SUB_CHANGE : 1 + inputs % 4);
    p[84] = shard;
    if (inputs % 16 == 5) {
        put_u64(p + 48, 0);
        put_u32(p + 80, WIRE_SUB_ADOPT);
        wire_adoption_layout(wire_encoder(p),
                             &(struct wire_adoption){store_layer(IMAGE, 1), object_version, {0}});
        pages.can_adopt = true;
        *data_len = 0;
        return WIRE_SUB_WRITE_SIZE + WIRE_ADOPTION_SIZE;
    }
    if (inputs % 4 != 0) { /* zeros of any kind come without data */
        *data_len = 0;
        return WIRE_SUB_WRITE_SIZE;
    }
    put_u32(p + 88, crc32c_block(IMAGE, 0, 0, page, STORE_BLOCK));
    return WIRE_SUB_WRITE_SIZE + 4;
}

/* Its second part repeats the first. */
static uint32_t make_batch(uint16_t kind, uint8_t *p, uint32_t *data_len)
{
    uint8_t body[WIRE_SUB_WRITE_SIZE + WIRE_ADOPTION_SIZE] = {0};
    uint32_t part_len = STORE_BLOCK;

    if (kind == WIRE_RESULTS)
        return (uint32_t)wire_results_encode(&(struct wire_results){.count = 2}, p).len;
    const uint32_t body_len = make_sub_write(body, &part_len);
    const struct wire_batch_part part = {PG_MEMBER, PG_EPOCH, (uint16_t)body_len,
                                         (uint16_t)(part_len / STORE_BLOCK), body};
    *data_len = 2 * part_len;
    return (uint32_t)wire_batch_encode(&(struct wire_batch){1, 2, {part, part}}, p).len;
}

static uint32_t make_push(uint8_t *p)
{
    uint8_t *state = p + WIRE_PUSH_HEAD;

    put_u64(p, osd_version(PG_EPOCH, (uint32_t)inputs + 1));
    put_u32(p + 8, WIRE_PUSH_RECOVERY);
    put_u64(state, IMAGE);
    put_u64(state + 16, object_version + 1);
    put_u32(state + 28, 1);
    put_u32(state + 32, 1);
    put_u32(state + 36, shard);
    put_u64(state + 48, 1);
    put_u32(state + WIRE_STATE_SIZE, crc32c_block(IMAGE, 0, 0, page, STORE_BLOCK));
    put_u64(state + WIRE_STATE_SIZE + 8, 9);
    return WIRE_PUSH_HEAD + WIRE_STATE_SIZE + 8 + WIRE_DEDUP_SIZE;
}

static uint32_t make_shard_read(uint8_t *p)
{
    const uint64_t rows[STORE_BLOCKS_MAX / 64] = {0};

    put_u32(p + 12, 1);
    put_u32(p + 20, 1);
    put_u64(p + WIRE_SHARD_READ_HEAD, IMAGE);
    put_u64(p + WIRE_SHARD_READ_HEAD + 8, osd_shard_digest(object_version, rows));
    return WIRE_SHARD_READ_HEAD + WIRE_SHARD_READ_ITEM;
}

static uint32_t make_hold(uint8_t *p)
{
    put_u64(p, IMAGE);
    put_u64(p + 16, inputs % 2);
    return WIRE_HOLD_SIZE;
}

static uint32_t make_merges(uint8_t *p)
{
    const struct wire_merge merges[] = {{IMAGE + 2, 0}, {IMAGE + 4, IMAGE + 3}};

    wire_osd_merges_put(p, 1, 1, merges, COUNT_OF(merges));
    return (uint32_t)wire_osd_merges_size(COUNT_OF(merges), 1);
}

static uint32_t make_list(uint16_t kind, uint8_t *p)
{
    const bool has_range = inputs % 2 != 0;
    const struct osd_list_question q = {.goes_on = has_range,
                                        .has_range = has_range,
                                        .range = {.end = {{2}}, .last_root = has_range},
                                        .lanes = inputs % 4 == 0 ? 64 : 0,
                                        .equal = &(struct store_lanes){0}};

    if (kind == WIRE_SUMS)
        return (uint32_t)wire_sums_encode(&(struct wire_sums){.lanes = 64, .count = 3}, p).len;
    if (kind == WIRE_LIST)
        return (uint32_t)osd_list_question_encode(&q, p).len;
    return (uint32_t)wire_inherit_encode((struct wire_inherit){q.range}, p).len;
}

/* Returns the body's length; `data_len` becomes what such a request carries. */
static uint32_t make_body(uint16_t kind, uint8_t *p, uint32_t *data_len)
{
    bool has_data = kind == WIRE_OSD_WRITE || kind == WIRE_SUB_WRITE || kind == WIRE_PUSH;

    memset(p, 0, BODY_MAX);
    *data_len = has_data ? STORE_BLOCK : 0;
    if (kind == WIRE_OSD_FENCE) {
        struct wire_osd_fence f = {.image = IMAGE, .count = 2};
        wire_osd_fence_put(p, &f);
        return WIRE_FENCE_SIZE;
    }
    if (kind == WIRE_OSD_HOLES) {
        const uint32_t count = inputs % 2 == 0 ? 100 : WIRE_HOLES_MAX | WIRE_HOLES_FAR;
        struct wire_osd_holes h = {.image = IMAGE, .count = count};
        wire_osd_holes_put(p, &h);
        return WIRE_HOLES_SIZE;
    }
    if (kind == WIRE_OSD_ROWS) {
        wire_osd_io_put(p, &(struct wire_osd_io){.image = IMAGE + 1, .len = 8 * STORE_BLOCK});
        put_u32(p + WIRE_OSD_IO_SIZE, shard - 1u);
        return WIRE_ROWS_SIZE;
    }
    if (kind == WIRE_OSD_PEN) {
        put_u64(p, IMAGE);
        return WIRE_PEN_SIZE;
    }
    if (kind == WIRE_OSD_USAGE) {
        put_u64(p, IMAGE);
        return 16;
    }
    if (kind == WIRE_OSD_EXTENTS || kind == WIRE_OSD_OBJECTS) {
        struct wire_osd_extents q = {.count = 100, .stride = 2};
        make_client(kind, p);
        wire_osd_io_get(p, &q.io);
        q.io.client = q.io.seq = 0;
        wire_osd_extents_put(p, &q);
        return kind == WIRE_OSD_EXTENTS ? WIRE_EXTENTS_SIZE : WIRE_OBJECTS_SIZE;
    }
    if (kind == WIRE_COMPARE) {
        put_u32(p, 1);
        put_u64(p + WIRE_COMPARE_HEAD, IMAGE);
        put_u64(p + WIRE_COMPARE_HEAD + 16, object_version);
        return WIRE_COMPARE_HEAD + WIRE_COMPARE_ITEM;
    }
    if (kind <= WIRE_OSD_CLIENT_LAST)
        return kind == WIRE_OSD_MERGES ? make_merges(p) : make_client(kind, p);
    if (kind == WIRE_SUB_WRITE)
        return make_sub_write(p, data_len);
    if (kind == WIRE_BATCH || kind == WIRE_RESULTS)
        return make_batch(kind, p, data_len);
    if (kind == WIRE_PUSH)
        return make_push(p);
    if (kind == WIRE_SHARD_READ)
        return make_shard_read(p);
    if (kind == WIRE_HOLD)
        return make_hold(p);
    if (kind == WIRE_PREFETCH)
        return (uint32_t)wire_prefetch_encode((struct store_id){IMAGE, 0}, p).len;
    if (kind == WIRE_QUERY)
        return 0;
    if (kind == WIRE_LIST || kind == WIRE_INHERIT || kind == WIRE_SUMS)
        return make_list(kind, p);
    if (kind == WIRE_FETCH)
        return WIRE_FETCH_SIZE;
    put_u32(p, 1);
    put_u64(p + WIRE_LEASE_HEAD, PG_MEMBER);
    put_u32(p + WIRE_LEASE_HEAD + 8, PG_EPOCH);
    put_u32(p + WIRE_LEASE_HEAD + 12, kind == WIRE_LEASE ? WIRE_LEASE_COMPLETE : 0);
    return WIRE_LEASE_HEAD + (kind == WIRE_LEASE ? WIRE_LEASE_ITEM : WIRE_RELEASE_ITEM);
}

static uint32_t spoil(uint8_t *body, uint32_t len, const uint8_t *input, size_t size)
{
    int longer = (int8_t)input[3];

    for (size_t i = 4; i + 1 < size && len > 0; i += 2)
        body[input[i] % len] = input[i + 1];
    if (longer < 0 && (uint32_t)-longer > len)
        return 0;
    return (uint32_t)((int)len + longer);
}

/* ---- One input ---- */

static void request_make(struct rpc_request *req, const uint8_t *input, size_t size,
                         uint8_t body[BODY_MAX])
{
    uint32_t len, data_len;

    req->kind = kinds[(input[0] & 0x7f) % COUNT_OF(kinds)];
    len = make_body(req->kind, body, &data_len);
    if ((input[0] & 0x80) != 0) {
        len = (uint32_t)(size - 4 < BODY_MAX ? size - 4 : BODY_MAX);
        memcpy(body, input + 4, len);
    } else {
        len = spoil(body, len, input, size);
    }
    bool client = req->kind <= WIRE_OSD_CLIENT_LAST;
    req->from = net_endpoint_make(client ? NET_CLIENT : NET_OSD, 2);
    req->from_host = input[2] >= 0xc0 ? HOST_CLIENT_BASE : 0;
    req->from_incarnation = 1;
    req->pg = client && req->kind != WIRE_OSD_ROWS && !is_near(req->kind) ? PG_PRIMARY : PG_MEMBER;
    req->epoch = (uint32_t)(PG_EPOCH + (input[1] % 8 == 7 ? 1 : 0));
    req->revision = REVISION - (input[1] % 8 == 6); /* gaps are told only by the same map */
    req->data_len = data_len + (uint32_t)(input[2] % 4) * STORE_BLOCK;
    req->data = req->data_len > 0 ? page : NULL;
    req->body.len = len;
}

int LLVMFuzzerTestOneInput(const uint8_t *input, size_t size)
{
    static uint8_t made[BODY_MAX];
    struct rpc_request req = {.kind = 0};

    if (size < 4)
        return 0;
    if (inputs++ % INPUTS_PER_OSD == 0) {
        if (osd != NULL)
            stop();
        start();
    }
    request_make(&req, input, size, made);
    uint8_t *body = malloc(req.body.len + 1); /* its own allocation, so that ASan sees the end */
    memcpy(body, made, req.body.len);
    req.body.base = body;
    answers = 0;
    osd_handle(osd, &req);
    settle();
    check(answers == 1);
    free(req.user);
    free(body);
    return 0;
}
