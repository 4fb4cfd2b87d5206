/*
 * One OSD in a world answered by hand: its store, its net and the cluster state are
 * played by the test, so each answer comes exactly when the test gives it.
 * (The functions of store/ and net/ that osd/ calls are defined here and take
 * the place of the libraries'.)
 *
 * The world: OSDs 1 to 3 of one pool with one PG, epoch 5, primary 1, which is us. The cluster is at
 * the last feature level, and all stores are paged. A joiner grants each reservation of space by itself.
 *
 * With SKERRY_TEST_COLD set, every look-up misses (mock_pages.h).
 */

#ifndef TESTS_OSD_WORLD_H
#define TESTS_OSD_WORLD_H

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "io/sim/sim.h"
#include "meta/level.h"
#include "osd/internal.h"
#include "osd/peering/peering.h"
#include "osd/recovery/recovery.h"
#include "osd/version.h"
#include "tests/unit/osd/mock_pages.h"

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

enum {
    SELF = 1,
    CALLS_MAX = 512,
    WRITES_MAX = 128,
    REQUESTS_MAX = 128,
    IMAGE = 7,
    CLIENT = 9,
    MISSED = 100
};

#define PG_ID (1ull << 32)

struct request {
    struct rpc_request req; /* First: a request pointer is a pointer to this. */
    bool answered;
    int status;
    uint8_t body[512];
    uint8_t answer[128]; /* as much of the answer's body */
    uint8_t *data;
};

static struct world {
    struct sim *sim;
    struct sim_host *host;
    struct loop *loop;
    struct osd *osd;
    struct map map;
    uint32_t losses_told, losses_to_refuse;
    struct map_node nodes[3];
    struct map_osd osds[3];
    struct map_pool pool;
    struct map_pg pg;
    struct map_image image;
    struct map_client client;
    struct meta_access access;
    struct map_feed *feed;
    struct meta_call *proposal; /* waits for the test's answer */
    struct store_open *opening;
    struct store_renew *renewing; /* waits for the test's answer */
    struct rpc_call *calls[CALLS_MAX];
    size_t calls_count;
    struct rpc_call *cancelled[CALLS_MAX];
    size_t cancelled_count;
    struct store_write *writes[WRITES_MAX];
    size_t writes_count;
    struct store_read *read;
    uint64_t version; /* of the one object */
    uint64_t layer;   /* of the store's only object, which is `object`; 0: it has IMAGE's */
    uint64_t object;
    uint64_t prepared;  /* its version, if that is only prepared */
    uint64_t committed; /* ... and then the one below it */
    uint64_t dedup_client, dedup_seq;
    uint64_t log_free; /* of 1 MiB */
    uint64_t log_reserve;
    uint64_t used_bytes;       /* of 1 GiB */
    uint64_t present;          /* blocks, while it has a version */
    uint32_t crcs[2];          /* … of the first ones, if they matter */
    uint8_t shard;             /* 1 + the position that it was written for */
    bool rotates;              /* as the store was told */
    uint64_t client_revision;  /* of the map by which the client asks */
    uint64_t answers_revision; /* of the map by which others answer; 0: the newest */
    uint64_t trimmed;          /* the highest version up to which tombstones may go */
    uint64_t tombstones;
    uint64_t gone;      /* version of what the store has of an image that is gone */
    bool is_covered;    /* its blocks are zeros without slots */
    bool has_stand_ins; /* its blocks have the checksum 0 */
    bool is_sparse;     /* only `object` is there; else each that is looked for */
    bool deleted;
    bool waits;              /* a write of it does, for room */
    bool is_busy;            /* by its digest */
    bool has_old_members;    /* other stores are unpaged, unless a test's list says otherwise */
    bool holds_reservations; /* the test answers them */
    uint64_t empty_layer;    /* by its digest; 0: none */
    bool store_failed;
    bool store_moves;
    struct store_activity activity;
    uint32_t objects_counted; /* by store_count() */
    bool reads_stay;          /* there may be more than one, and nobody answers them */
    uint32_t dedups_many;     /* so many records above anything, of versions 1, 2, ... */
    uint32_t reported_incarnation;
    uint32_t image_epoch; /* that clients go by */
    uint32_t io_flags;
    uint32_t splits;               /* PGs that were gone through because of one */
    uint32_t incarnation_to_be_up; /* that was last to be registered */
    /* So many times not all was looked at yet; what was written when it was asked last so? */
    uint32_t split_gaps;
    size_t split_writes;
    struct store_id split_id; /* an object of PG_ID, and where it was filed */
    uint64_t split_pg;
    /* A listing says so often that it has looked at enough and found nothing: how often in one turn
     * of the loop? */
    uint32_t list_gaps, list_calls_in_turn, list_calls_most;
    /* If set, it lists single layers. */
    uint32_t (*list_layer)(struct store_cursor *cursor, struct store_object *out);
    struct task turn;
    struct task granter;
    struct request requests[REQUESTS_MAX];
    size_t requests_count;
} * world;

/* ---- The store, as the test plays it: one object, its version ---- */

void store_open_start(struct store_open *o)
{
    world->opening = o;
}

void store_renew_start(struct store *s, struct store_renew *n)
{
    (void)s;
    assert_null(world->renewing);
    world->renewing = n;
}

void store_close(struct store *s)
{
    (void)s;
}

void store_write_start(struct store *s, struct store_write *w)
{
    (void)s;
    if (w->kind != STORE_COMMIT)
        pages_check_pin(&w->id);
    assert_true(world->writes_count < WRITES_MAX);
    world->writes[world->writes_count++] = w;
    if (w->kind != STORE_DEDUP)
        world->version = w->version;
    if (w->kind == STORE_ADOPT)
        world->layer = 0; /* both layers have the object now */
    if (w->kind == STORE_PREPARE)
        world->shard = w->shard;
    world->prepared = w->kind == STORE_PREPARE ? w->version : 0;
    if (w->client != 0) {
        world->dedup_client = w->client;
        world->dedup_seq = w->seq;
    }
}

void store_read_start(struct store *s, struct store_read *r)
{
    (void)s;
    pages_check_pin(&r->id);
    assert_true(world->read == NULL || world->reads_stay);
    world->read = r;
    r->bad_image = r->id.image;
}

static inline bool world_object(const struct store_id *id, struct store_object *out)
{
    *out = (struct store_object){.id = *id,
                                 .pg = PG_ID,
                                 .version = world->version,
                                 .deleted = world->deleted,
                                 .waits = world->waits,
                                 .present = {world->present},
                                 .prepared = world->prepared,
                                 .dedups = world->dedups_many,
                                 .shard = world->shard};
    return world->version != 0 && (!world->is_sparse || id->object == world->object) &&
           (world->layer == 0 || id->image == world->layer);
}

bool store_lookup(struct store *s, const struct store_id *id, struct store_object *out)
{
    assert_false(store_is_unknown(s, id));
    return world_object(id, out);
}

bool store_lookup_prepared(struct store *s, const struct store_id *id, struct store_object *out)
{
    (void)s;
    return world_object(id, out) && out->prepared != 0;
}

bool store_lookup_committed(struct store *s, const struct store_id *id, struct store_object *out)
{
    const bool is_there = store_lookup(s, id, out);

    out->version = world->prepared != 0 ? world->committed : world->version;
    return is_there;
}

void store_prepared_range(struct store *s, const struct store_id *id, uint32_t *first,
                          uint32_t *count)
{
    (void)s, (void)id;
    *first = *count = 0;
}

bool store_block_crc(struct store *s, const struct store_id *id, uint32_t block, uint32_t *crc)
{
    struct store_object object;

    *crc = block < 2 && world->crcs[block] != 0 ? world->crcs[block]
                                                : !world->has_stand_ins; /* no zeros */
    return store_lookup(s, id, &object) && block < 64 && (world->present >> block & 1) != 0;
}

void store_zeros(struct store *s, const struct store_id *id, uint64_t zeros[STORE_BLOCKS_MAX / 64])
{
    (void)s, (void)id;
    memset(zeros, world->is_covered ? UINT8_MAX : 0, STORE_BLOCKS_MAX / 8);
}

uint32_t store_list(struct store *s, uint64_t pg, uint64_t above, struct store_cursor *cursor,
                    struct store_object *out, uint32_t out_max)
{
    enum { BEFORE_A_MISS = 99 };

    (void)s, (void)out_max;
    if (world->list_layer != NULL && cursor->image != 0)
        return world->list_layer(cursor, out);
    if (cursor->position[0] == BEFORE_A_MISS)
        cursor->started = false;
    cursor->is_waiting = !cursor->started && !cursor->ended && !cursor->only_prepared &&
                         pages_scan_waits(cursor->wake);
    cursor->position[0] = cursor->is_waiting ? BEFORE_A_MISS : 0;
    if (cursor->is_waiting)
        return 0;
    if (world->list_gaps > 0) {
        world->list_gaps--;
        if (++world->list_calls_in_turn > world->list_calls_most)
            world->list_calls_most = world->list_calls_in_turn;
        cursor->ended = false;
        return 0;
    }
    cursor->ended = true;
    if (world->version <= above) {
        bool is_older = world->version < world->gone;
        cursor->below = is_older ? world->gone : world->version;
        cursor->below_image = is_older ? IMAGE - 1 : IMAGE;
        cursor->there = world->version;
        cursor->there_is_inexact = pages.there_is_inexact;
        cursor->there_id = (struct store_id){IMAGE, 0};
    }
    if (cursor->started || world->version <= above)
        return 0;
    cursor->started = true;
    struct store_id id = {IMAGE, 0};
    if (world->layer != 0)
        id = (struct store_id){world->layer, world->object};
    if (cursor->image != 0 && cursor->image != id.image)
        return 0;
    world_object(&id, out);
    pages.listed = id;
    out->pg = pg;
    return 1;
}

bool store_split(struct store *s, uint64_t pg, uint32_t *place, uint32_t *looks,
                 uint64_t (*pg_of)(void *arg, const struct store_id *id, uint64_t pg), void *arg)
{
    (void)s, (void)place, (void)looks;
    assert_true(pg == PG_ID || pg >> 32 != PG_ID >> 32);
    if (world->split_gaps > 0) {
        world->split_gaps--;
        world->split_writes = world->writes_count;
        return false;
    }
    world->splits++;
    if (pg == PG_ID)
        world->split_pg = pg_of(arg, &world->split_id, pg);
    return true;
}

uint32_t store_dedup_list(struct store *s, const struct store_id *id, uint64_t above,
                          struct store_dedup *out, uint32_t out_max)
{
    (void)s, (void)id, (void)above;
    for (uint32_t i = 0; i < world->dedups_many && i < out_max; i++)
        out[i] = (struct store_dedup){CLIENT, i + 1, i + 1};
    return world->dedups_many;
}

bool store_dedup_find(struct store *s, uint64_t pg, uint64_t client, uint64_t seq,
                      uint64_t *version)
{
    (void)s, (void)pg;
    *version = world->version;
    return client == world->dedup_client && seq == world->dedup_seq;
}

void store_dedup_floor(struct store *s, uint64_t pg, uint64_t client, uint64_t floor)
{
    (void)s, (void)pg, (void)client, (void)floor;
}

uint64_t store_digest(struct store *s, const struct store_id *id, uint64_t *version)
{
    assert_false(store_is_unknown(s, id));
    *version = world->version;
    if (world->is_busy)
        return STORE_DIGEST_BUSY;
    if (id->image == world->empty_layer)
        return STORE_DIGEST_NOTHING;
    return world->version == 0 ? STORE_DIGEST_NOTHING : world->version + STORE_DIGEST_MIN;
}

uint32_t store_dedup_clients(struct store *s, uint64_t *cursor, struct store_client *out,
                             uint32_t out_max)
{
    (void)s, (void)out, (void)out_max;
    *cursor = 0;
    return 0;
}

bool store_find_empty_run(struct store *s, struct store_run *run)
{
    struct store_object object;

    if (pages_scan_waits(run->wake))
        return false;
    const bool is_there =
        world->version != 0 && (!run->is_one_layer || store_has_image(s, run->first.image));
    const uint64_t gap = world->object - run->first.object;
    const bool knows_gap = world->is_sparse && run->stride == 1 && pages.unknown == 0;
    if (run->bits == NULL && (is_there || pages.unknown != 0))
        run->count = !knows_gap ? 0 : gap < run->count ? (uint32_t)gap : run->count;
    for (uint64_t i = 0; run->bits != NULL && i < run->count; i++) {
        const struct store_id id = {run->first.image, run->first.object + i * run->stride};
        run->bits[i / 64] |= (uint64_t)(world_object(&id, &object) || pages.unknown != 0)
                             << (i % 64);
    }
    return true;
}

bool store_has_image(struct store *s, uint64_t image)
{
    (void)s;
    return world->layer == 0 || image == world->layer;
}

uint64_t store_image_blocks(struct store *s, uint64_t image)
{
    (void)s, (void)image;
    return world->version == 0 ? 0 : (uint64_t)__builtin_popcountll(world->present);
}

uint64_t store_image_blocks_where(struct store *s,
                                  bool (*is_meant)(const void *arg, uint64_t image),
                                  const void *arg)
{
    (void)s;
    return is_meant(arg, world->layer != 0 ? world->layer : IMAGE) ? 100 : 0;
}

bool store_images_walk(struct store *s, struct store_images *w, uint64_t buckets,
                       void (*each)(void *arg, uint64_t image, uint64_t blocks), void *arg)
{
    (void)s, (void)w, (void)buckets;
    each(arg, world->layer != 0 ? world->layer : IMAGE, 5);
    return false;
}

bool store_next_pg(struct store *s, uint32_t *place, uint64_t *pg)
{
    (void)s;
    *pg = PG_ID;
    return (*place)++ == 0;
}

uint32_t store_count(struct store *s, uint64_t pg)
{
    (void)s;
    (void)pg;
    return world->objects_counted;
}

void store_trim(struct store *s, uint64_t pg, uint64_t floor)
{
    (void)s, (void)pg;
    if (floor > world->trimmed)
        world->trimmed = floor;
}

struct store_activity store_activity(const struct store *s)
{
    (void)s;
    return world->activity;
}

uint64_t store_unanswered_ns(const struct store *s)
{
    (void)s;
    return 0;
}

void store_set_rotating(struct store *s, bool rotates)
{
    (void)s;
    world->rotates = rotates;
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
    return (struct store_space){1ull << 30, (1ull << 30) - world->used_bytes, 1ull << 20,
                                world->log_free, world->log_free + world->log_reserve};
}

void store_status(struct store *s, struct store_status *out)
{
    (void)s;
    *out = (struct store_status){.failed = world->store_failed,
                                 .is_moving = world->store_moves,
                                 .is_paged = !pages.is_old,
                                 .memory_bytes = pages.budget,
                                 .is_migrating = pages.is_migrating,
                                 .data_bytes = 1ull << 30,
                                 .free_bytes = 1ull << 30,
                                 .log_bytes = 1ull << 20,
                                 .log_free_bytes = world->log_free,
                                 .log_small_bytes = 64,
                                 .tombstones = world->tombstones,
                                 .log_reserve_bytes = world->log_free + world->log_reserve};
}

/* ---- The net ---- */

void net_kick(struct net *n)
{
    (void)n;
}

void net_set_incarnation(struct net *n, uint32_t incarnation)
{
    (void)n, (void)incarnation;
}

void rpc_call_start(struct net *n, struct rpc_call *c)
{
    (void)n;
    assert_true(world->calls_count < CALLS_MAX);
    world->calls[world->calls_count++] = c;
    if (c->kind == WIRE_RESERVE && !world->holds_reservations)
        loop_wake(world->loop, &world->granter);
}

static inline void grant_reservations(struct task *task)
{
    (void)task;
    for (size_t i = 0; i < world->calls_count; i++) {
        struct rpc_call *c = world->calls[i];
        if (c == NULL || c->kind != WIRE_RESERVE)
            continue;
        world->calls[i] = NULL;
        c->status = 0;
        c->done(c);
    }
}

void rpc_send_start(struct net *n, struct rpc_call *c)
{
    rpc_call_start(n, c);
}

/* done() comes later, as rpc.h has it: when the world runs next. */
void rpc_call_cancel(struct net *n, struct rpc_call *c)
{
    (void)n;
    for (size_t i = 0; i < world->calls_count; i++) {
        if (world->calls[i] == c) {
            world->calls[i] = NULL;
            world->cancelled[world->cancelled_count++] = c;
        }
    }
}

static inline void deliver_cancelled(void)
{
    while (world->cancelled_count > 0) {
        struct rpc_call *c = world->cancelled[--world->cancelled_count];
        c->status = -ECANCELED;
        c->done(c);
    }
}

void *rpc_reply_buffer(struct rpc_request *req, uint32_t len)
{
    struct request *r = (struct request *)req;

    r->data = mem_alloc_aligned(len, STORE_BLOCK);
    return r->data;
}

void rpc_request_address(struct rpc_request *req, char dst[LOOP_ADDR_STR])
{
    (void)req;
    dst[0] = '\0';
}

void rpc_reply(struct rpc_request *req)
{
    struct request *r = (struct request *)req;

    assert_false(r->answered);
    r->answered = true;
    r->status = req->status;
    for (size_t i = 0; i < sizeof(r->answer) && i < req->reply_body.len; i++)
        r->answer[i] = ((const uint8_t *)req->reply_body.base)[i];
    if (req->replied != NULL)
        req->replied(req, req->replied_arg);
}

/* ---- The cluster state ---- */

static inline void world_submit(struct meta_access *a, struct meta_call *c)
{
    (void)a;
    if (c->command.kind == META_PG_CHANGE) {
        assert_null(world->proposal);
        world->proposal = c;
        return;
    }
    c->result = (struct meta_result){.revision = world->map.revision};
    if (c->command.kind == META_OSD_UP)
        world->incarnation_to_be_up = c->command.osd_up.incarnation;
    else if (c->command.kind != META_OSD_DOWN)
        c->result.revision++; /* a report, which the current map cannot show yet */
    c->done(c);
}

static inline void world_feed_add(struct meta_access *a, struct map_feed *f)
{
    (void)a;
    world->feed = f;
}

static inline void world_report(struct meta_access *a, uint32_t osd, uint32_t incarnation,
                                bool refused)
{
    (void)a, (void)osd, (void)refused;
    world->reported_incarnation = incarnation;
}

static inline void world_run(uint64_t ms)
{
    deliver_cancelled();
    sim_run_until(world->sim, sim_now(world->sim) + ms * NS_PER_MS);
}

static inline void world_handle(struct rpc_request *req)
{
    osd_handle(world->osd, req);
    if (pages.is_cold && !((struct request *)req)->answered)
        world_run(1);
}

static inline void world_publish(void)
{
    world->map.revision++;
    world->feed->on_map(world->feed, &world->map);
    world_run(1);
    world_run(1);
}

static inline void world_set(enum setting_id id, uint64_t value)
{
    world->map.config.is_set |= (uint64_t)1 << id;
    world->map.config.of[id] = value;
    world_publish();
}

static inline bool world_on_unreadable(void *arg, uint64_t layer)
{
    (void)arg;
    assert_int_equal(layer, IMAGE);
    if (world->losses_to_refuse > 0) {
        world->losses_to_refuse--;
        return false;
    }
    world->losses_told++;
    return true;
}

static inline void world_make_map(void)
{
    struct world *w = world;

    w->pool = (struct map_pool){
        .id = 1, .replicas = 3, .min_size = 2, .pg_count = 1, .object_size = 128 << 10};
    w->pg = (struct map_pg){.id = PG_ID,
                            .epoch = 5,
                            .primary = SELF,
                            .set_count = 3,
                            .set = {1, 2, 3},
                            .target_count = 3,
                            .target = {1, 2, 3}};
    w->client = (struct map_client){.id = CLIENT};
    w->image = (struct map_image){.id = IMAGE, .root = IMAGE, .size = 1 << 20, .pool = 1};
    for (uint32_t i = 0; i < 3; i++) {
        w->nodes[i].id = i + 1;
        w->nodes[i].location[0] = (char)('a' + i);
        w->osds[i] = (struct map_osd){.id = i + 1, .node = i + 1, .incarnation = 1, .up = true};
    }
    w->map = (struct map){.revision = 10,
                          .level = META_LEVEL_LAST,
                          .nodes_count = 3,
                          .nodes = w->nodes,
                          .osds_count = 3,
                          .osds = w->osds,
                          .pools_count = 1,
                          .pools = &w->pool,
                          .pgs_count = 1,
                          .pgs = &w->pg,
                          .images_count = 1,
                          .images = &w->image,
                          .image_last = IMAGE,
                          .clients_count = 1,
                          .clients = &w->client,
                          .client_last = CLIENT};
}

static inline void world_create(void)
{
    struct sim_config sim = {.seed = 1};

    world = mem_zalloc(sizeof(*world));
    world->log_free = 1 << 20;
    world->log_reserve = 1 << 16;
    world->present = 1;
    world->sim = sim_create(&sim);
    world->host = sim_host_create(world->sim, 1);
    world->loop = sim_loop_create(world->host);
    task_init(&world->granter, grant_reservations);
    pages_init(world->loop, getenv("SKERRY_TEST_COLD") != NULL);
    world->access = (struct meta_access){
        .submit = world_submit, .feed_add = world_feed_add, .report = world_report};
    world_make_map();
}

/* Its store is open, as this incarnation, and it has seen its first map, which knows of an earlier
 * one if there was any; no lease was ever granted by it, so it asks at once. */
static inline void world_open(bool registered, uint32_t incarnation, uint32_t known)
{
    static const struct store_drop drops[] = {{PG_ID, 3ull << 32 | 2, 1},
                                              {PG_ID, 4ull << 32 | 7, 2},
                                              {PG_ID, 4ull << 32 | 8, 2},
                                              {PG_ID + 1, 2ull << 32 | 5, 1}};
    struct osd_config config = {.loop = world->loop,
                                .meta = &world->access,
                                .id = SELF,
                                .node = 1,
                                .path = "/osd",
                                .unreadable = world_on_unreadable};
    assert_int_equal(osd_open(&config, &world->osd), 0);
    world->opening->result = 0;
    world->opening->incarnation = incarnation;
    if (incarnation > 1) {
        world->opening->drops = drops;
        world->opening->drops_count = COUNT_OF(drops);
        world->osds[SELF - 1].incarnation = known;
    }
    world->opening->store = NULL;
    world->opening->done(world->opening);
    world->osds[SELF - 1].life = world->osd->life + !registered;
    world_publish();
}

static inline void world_begin(bool registered, uint32_t incarnation, uint32_t known)
{
    world_create();
    world_open(registered, incarnation, known);
}

static inline int setup(void **state)
{
    (void)state;
    world_begin(true, 1, 1);
    return 0;
}

static inline int setup_put_back(void **state)
{
    (void)state;
    world_begin(false, 1, 1);
    return 0;
}

/* What is registered is its life before, the second, in which it wrote what its start dropped. */
static inline int setup_restarted(void **state)
{
    (void)state;
    world_begin(true, 3, 2);
    return 0;
}

/* The map is that of the node's last snapshot. */
static inline int setup_restarted_with_an_old_map(void **state)
{
    (void)state;
    world_begin(true, 3, 1);
    return 0;
}

static inline int teardown(void **state)
{
    (void)state;
    sim_host_crash(world->host, false);
    osd_close(world->osd);
    loop_destroy(world->loop);
    sim_destroy(world->sim);
    for (size_t i = 0; i < world->requests_count; i++)
        free(world->requests[i].data);
    free(world);
    return 0;
}

/* ---- What others answer ---- */

/* The first unanswered call of a kind to an OSD; NULL: there is none. */
static inline struct rpc_call *call_to(uint16_t kind, uint32_t osd)
{
    for (size_t i = 0; i < world->calls_count; i++) {
        struct rpc_call *c = world->calls[i];
        if (c != NULL && c->kind == kind && c->to == net_endpoint_make(NET_OSD, osd))
            return c;
    }
    return NULL;
}

static inline void answer(uint16_t kind, uint32_t osd, int status, const void *body, size_t len)
{
    struct rpc_call *c = call_to(kind, osd);

    assert_non_null(c);
    for (size_t i = 0; i < world->calls_count; i++) {
        if (world->calls[i] == c)
            world->calls[i] = NULL;
    }
    void *at = c->body_buf != NULL ? c->body_buf : c->inline_body;
    if (len > 0)
        memcpy(at, body, len);
    if (kind == WIRE_LIST && len >= WIRE_LIST_HEAD && !world->has_old_members)
        ((uint8_t *)at)[4] |= WIRE_LIST_LOGS_STABLE;
    c->status = status;
    c->reply_revision =
        world->answers_revision != 0 ? world->answers_revision : world->map.revision;
    c->reply_body = (struct slice){at, len};
    c->done(c);
    world_run(1);
}

static inline void world_forget_answered_calls(void)
{
    size_t count = 0;

    for (size_t i = 0; i < world->calls_count; i++) {
        if (world->calls[i] != NULL)
            world->calls[count++] = world->calls[i];
    }
    world->calls_count = count;
}

static inline void answer_store(size_t i, int result)
{
    struct store_write *w = world->writes[i];

    assert_non_null(w);
    world->writes[i] = NULL;
    w->result = result;
    w->done(w);
    world_run(1);
}

/* The end of the read that the store was asked for. */
static inline void answer_read(void)
{
    struct store_read *sr = world->read;

    assert_non_null(sr);
    world->read = NULL;
    sr->result = 0;
    sr->done(sr);
    world_run(1);
}

/* The store has write `i`, and so have both members. */
static inline void answer_write(size_t i)
{
    answer_store(i, 0);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    answer(WIRE_SUB_WRITE, 3, 0, NULL, 0);
}

/* 1: granted; 2: and its store is full; 3: and its reserve is nearly used up. */
static inline void answer_lease(uint32_t osd, uint8_t grant)
{
    answer(WIRE_LEASE, osd, 0, &grant, 1);
}

/* By so many objects, of versions 4.1, 4.2, ... */
static inline void answer_list(uint32_t osd, uint32_t objects)
{
    uint8_t list[WIRE_LIST_HEAD + MISSED * WIRE_LIST_ITEM] = {(uint8_t)objects};

    for (size_t i = 0; i < objects; i++) {
        put_u64(list + WIRE_LIST_HEAD + i * WIRE_LIST_ITEM, IMAGE);
        put_u64(list + WIRE_LIST_HEAD + i * WIRE_LIST_ITEM + 8, i);
        put_u64(list + WIRE_LIST_HEAD + i * WIRE_LIST_ITEM + 16, osd_version(4, (uint32_t)i + 1));
    }
    answer(WIRE_LIST, osd, 0, list, WIRE_LIST_HEAD + objects * WIRE_LIST_ITEM);
}

static inline void answer_peer(uint32_t osd)
{
    uint8_t stable[8] = {0};

    answer(WIRE_QUERY, osd, 0, stable, sizeof(stable));
    answer_list(osd, 0);
}

/* The change of the PG that waits for the state's answer. */
static inline const struct meta_pg_change *proposed(void)
{
    assert_non_null(world->proposal);
    return &world->proposal->command.pg_changes.changes[0];
}

/* Its set has one OSD, or none if `about` is 0. */
static inline void expect_proposal(enum meta_pg_change_kind kind, uint32_t about)
{
    const struct meta_pg_change *c = proposed();

    assert_int_equal(c->kind, kind);
    assert_int_equal(c->set_count, about != 0);
    if (about != 0)
        assert_int_equal(c->set[0], about);
}

static inline void answer_proposal(void)
{
    struct meta_call *c = world->proposal;

    assert_non_null(c);
    world->proposal = NULL;
    c->result = (struct meta_result){.revision = world->map.revision + 1};
    c->done(c);
}

/* ---- What we are asked ---- */

static inline struct request *request(uint16_t kind, net_endpoint from, uint32_t epoch)
{
    struct request *r = &world->requests[world->requests_count++];

    assert_true(world->requests_count <= REQUESTS_MAX);
    r->req = (struct rpc_request){
        .from = from, .from_incarnation = 1, .kind = kind, .pg = PG_ID, .epoch = epoch};
    r->req.body.base = r->body;
    return r;
}

static inline struct request *client_io(uint16_t kind, uint64_t seq, uint32_t offset, uint32_t len)
{
    struct request *r = request(kind, net_endpoint_make(NET_CLIENT, CLIENT), world->pg.epoch);
    struct wire_osd_io io = {.image = IMAGE,
                             .image_epoch = world->image_epoch,
                             .flags = world->io_flags,
                             .offset = offset,
                             .len = len};
    uint32_t pieces = wire_pieces(offset, len);

    if (kind != WIRE_OSD_READ) {
        io.client = CLIENT;
        io.seq = seq;
        io.floor = 1;
    }
    if (kind == WIRE_OSD_WRITE) {
        size_t size = (size_t)pieces * STORE_BLOCK;
        r->data = mem_alloc_aligned(size, STORE_BLOCK);
        memset(r->data, (int)seq, size);
        r->req.data = r->data;
        r->req.data_len = len;
    }
    wire_osd_io_put(r->body, &io);
    r->req.body.len = WIRE_OSD_IO_SIZE;
    r->req.revision = world->client_revision;
    if (kind == WIRE_OSD_WRITE) {
        assert_int_equal(pieces, 1);
        put_u32(r->body + WIRE_OSD_IO_SIZE,
                crc32c_block(IMAGE, 0, offset / STORE_BLOCK, r->data, len));
        r->req.body.len += 4;
    }
    world_handle(&r->req);
    world_run(1);
    return r;
}

static inline struct request *client_write(uint64_t seq)
{
    return client_io(WIRE_OSD_WRITE, seq, 0, STORE_BLOCK);
}

/* Another OSD's sub-write of `version` on top of `previous`. */
static inline struct request *sub_write(uint32_t from, uint32_t epoch, uint64_t version,
                                        uint64_t previous)
{
    struct request *r = request(WIRE_SUB_WRITE, net_endpoint_make(NET_OSD, from), epoch);

    r->data = mem_alloc_aligned(STORE_BLOCK, STORE_BLOCK);
    memset(r->data, 1, STORE_BLOCK);
    r->req.data = r->data;
    r->req.data_len = STORE_BLOCK;
    put_u64(r->body, IMAGE);
    put_u64(r->body + 16, version);
    put_u64(r->body + 24, previous);
    put_u64(r->body + 48, CLIENT);
    put_u64(r->body + 56, 1);
    put_u32(r->body + 76, STORE_BLOCK);
    put_u32(r->body + 80, 1);
    put_u32(r->body + 88, crc32c_block(IMAGE, 0, 0, r->data, STORE_BLOCK));
    r->req.body.len = WIRE_SUB_WRITE_SIZE + 4;
    world_handle(&r->req);
    world_run(1);
    return r;
}

/* OSD 2, the primary, asks us for a lease that it will use for so long, and says that everything up
 * to `stable` is on every member. */
static inline struct request *ask_for_lease(uint32_t ms, uint64_t stable)
{
    struct request *lease = request(WIRE_LEASE, net_endpoint_make(NET_OSD, 2), 0);
    uint8_t *item = lease->body + WIRE_LEASE_HEAD;

    put_u32(lease->body, 1);
    put_u32(lease->body + 4, ms);
    put_u64(item, PG_ID);
    put_u32(item + 8, world->pg.epoch);
    put_u64(item + 16, stable);
    lease->req.body.len = WIRE_LEASE_HEAD + WIRE_LEASE_ITEM;
    world_handle(&lease->req);
    return lease;
}

static inline struct request *push_how(uint32_t epoch, uint64_t number, uint32_t how,
                                       uint64_t expect)
{
    struct request *r = request(WIRE_PUSH, net_endpoint_make(NET_OSD, 2), epoch);
    uint8_t *state = r->body + WIRE_PUSH_HEAD;

    r->data = mem_alloc_aligned(STORE_BLOCK, STORE_BLOCK);
    memset(r->data, 3, STORE_BLOCK);
    put_u64(r->body, number);
    put_u32(r->body + 8, how);
    put_u64(r->body + 16, expect);
    put_u64(state, IMAGE);
    put_u64(state + 16, osd_version(4, 9));
    put_u32(state + 28, 1);
    put_u64(state + 40, osd_version(4, 5));
    put_u64(state + 48, 1);
    put_u32(state + WIRE_STATE_SIZE, crc32c_block(IMAGE, 0, 0, r->data, STORE_BLOCK));
    r->req.body.len = WIRE_PUSH_HEAD + WIRE_STATE_SIZE + 8;
    r->req.data = r->data;
    r->req.data_len = STORE_BLOCK;
    world_handle(&r->req);
    world_run(1);
    return r;
}

static inline struct request *push(uint32_t epoch, uint64_t number)
{
    return push_how(epoch, number, WIRE_PUSH_RECOVERY, 0);
}

/* ---- Where many tests begin ---- */

static inline void activate(void)
{
    answer_peer(2);
    answer_peer(3);
    assert_int_equal(proposed()->kind, META_PG_ACTIVATE);
    answer_proposal();
    world->pg.active = true;
    world->pg.activated = world->pg.epoch;
    world_publish();
}

static inline void grant_leases(void)
{
    world_run(30);
    answer_lease(2, 1);
    answer_lease(3, 1);
}

/* Does whoever takes the pen hear that the epoch before this one is over? */
static inline bool epoch_is_over(void)
{
    struct request *r = request(WIRE_OSD_FENCE, net_endpoint_make(NET_CLIENT, CLIENT), 0);
    struct wire_osd_fence f = {.image = IMAGE, .image_epoch = world->image.epoch, .count = 1};

    wire_osd_fence_put(r->body, &f);
    r->req.body.len = WIRE_FENCE_SIZE;
    world_handle(&r->req);
    assert_int_equal(r->status, 0);
    return r->answer[0] == 1;
}

static inline void keep_leases(uint32_t ms)
{
    for (; ms > 0; ms -= 10) {
        world_run(10);
        for (uint32_t osd = 2; osd <= 3; osd++) {
            if (call_to(WIRE_LEASE, osd) != NULL)
                answer_lease(osd, 1);
        }
    }
}

/* Epoch 6: OSD 2 is the primary, and we are a member. */
static inline void follow_osd_2(void)
{
    world->pg.primary = 2;
    world->pg.epoch = 6;
    world_publish();
}

/* The PG must be in doubt, waiting for this member alone. The operator has it expelled. */
static inline void accept_loss_of(uint32_t osd)
{
    struct map_pg *pg = &world->pg;
    uint32_t at = 0;

    while (pg->set[at] != osd)
        at++;
    assert_int_equal(osd_peering_awaited(osd_pg_find(world->osd, PG_ID)), 1u << at);
    memmove(&pg->set[at], &pg->set[at + 1], (--pg->set_count - at) * sizeof(pg->set[0]));
    pg->epoch++;
    world_publish();
}

/* Epoch 6: S is { 1, 2 }. */
static inline void lose_osd_3(void)
{
    world->pg.epoch = 6;
    world->pg.set_count = 2;
    world_publish();
}

/* OSD 3 was away, and has everything again; it is still to grant a lease. */
static inline void bring_up_to_date(void)
{
    activate();
    grant_leases();
    lose_osd_3();
    world_run(30);
    answer_list(3, 0);
    world_run(30);
    assert_int_equal(osd_pg_find(world->osd, PG_ID)->pending_add, 3);
    answer_lease(2, 1);
}

/* An activation of {1, 3} begins, OSD 3 is silent, and so OSD 2 is to join, whose row says 5.9. It
 * has 5.8, and we do not. */
static inline void join_who_has_more(uint8_t set_count)
{
    uint8_t head[WIRE_LIST_HEAD] = {0};

    world->version = osd_version(5, 7);
    world->pg.set_count = set_count;
    world->pg.set[1] = 3;
    world->pg.stale_count = 1;
    world->pg.stale[0] = (struct map_stale){2, osd_version(5, 9)};
    world->pg.epoch++;
    world_publish();
    world_run(2000);
    put_u64(head + 24, osd_version(5, 8));
    put_u64(head + 32, IMAGE);
    answer(WIRE_LIST, 2, 0, head, sizeof(head));
    world_run(30);
}

#endif /* TESTS_OSD_WORLD_H */
