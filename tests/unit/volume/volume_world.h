/*
 * Two nodes that may own a volume, and a gateway that asks for it, each on a loop of its own in
 * virtual time; the OSDs, the net and the cluster state between them are the test's.
 *
 * Each has its own map, as old as the test likes. OSDs know the image's epoch, refuse what comes
 * under an older one (R11), and answer after a moment; who is cut off gets no answer.
 *
 * With `world_lends`, a node has a first loop that only takes the requests, and the volume is on another.
 */

#ifndef TESTS_VOLUME_WORLD_H
#define TESTS_VOLUME_WORLD_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <stdlib.h>

#include "base/hash.h"
#include "base/pool.h"
#include "io/sim/sim.h"
#include "meta/level.h"
#include "volume/adoption.h"
#include "volume/fs/fs.h"
#include "volume/layout.h"
#include "volume/owner.h"
#include "volume/vfs.h"
#include "volume/volume.h"
#include "volume/wire.h"

enum { VOLUME = 3, IMAGE = 7, GATEWAY = 0, PARTIES = 3 }; /* node 1, node 2 */
enum { GATEWAY_NODE = 9 };

/* One of the three. */
struct client {
    struct world *world;
    uint32_t node;
    struct sim_host *host;
    struct loop *loop;
    struct owners *owners; /* that takes the requests; NULL: it is dead */
    struct owners *lent;   /* that has the volume, if it is another one */
    struct client *first;  /* … and then the loop of `owners` */
    struct meta_access meta;
    struct map_feed *feed;
    bool is_cut;             /* from the OSDs */
    struct list ops, images; /* struct pending, struct client_handle */
    uint32_t answered_count; /* requests, with 0 */
    struct map map;
    struct map_image image;
    struct map_volume volume, volumes[2];
    struct map_node gateway;
    struct map_osd lost_disk;
    struct rpc_call *question; /* to the gateways: do they live? */
    struct loop_timer answer;
};

struct client_handle {
    struct list link;
    uint32_t epoch, ops_count;
    bool may_hang;
};

/* An op that an OSD has. */
struct pending {
    struct list link;
    struct client *client;
    struct client_op *op;
    struct loop_timer timer;
};

/* A request on its way, and its answer. */
struct parcel {
    struct list link;
    struct world *world;
    struct rpc_request request;
    struct rpc_call *call; /* NULL: it has ended */
    struct loop_timer deadline;
    uint32_t to;
    uint8_t body[VOLUMES_HEAD + FS_REQUEST_MAX];
};

struct block {
    struct hash_link by_place;
    uint8_t data[VFS_BLOCK];
};

/* The object that has this byte is in a PG that is down. */
struct outage {
    uint64_t file, offset; /* file 0: there is none */
    bool is_in_map;
    bool spares_zeros; /* only a write hangs, so later zeros can overtake it */
};

struct world {
    struct sim *sim;
    enum map_volume_kind kind; /* of the volume */
    struct client parties[PARTIES];
    struct volumes *volumes, *others; /* two gateways, on one loop */
    struct hash blocks;               /* of all files */
    uint64_t freed_bytes, reads;
    uint64_t freed_files; /* a bit for each of the first 64 */
    struct outage outage;
    int pages_result; /* of reading pages of the database; -EINPROGRESS: it hangs */
    uint32_t level;
    uint32_t commands;   /* submitted by owners, and never answered */
    uint64_t hangs_from; /* not 0: handles that are opened now get no answer from this offset on */
    uint32_t epoch, owner; /* by the newest state; owner 0: nobody's */
    uint32_t gateway_starts;
    bool gateway_lost_its_disk;
    int gateways_end; /* how it ends to ask whether they live; 0: they answer */
    bool disk_hangs;  /* in the middle of a WRITE: no fence ends */
    bool is_deleted, has_no_room, has_no_room_for_files;
    bool takes_headers;    /* even without room, since they are overwritten in place */
    uint32_t lost_answers; /* so many to come are lost; the requests are not */
    bool ends_next_epoch;  /* somebody else fences the image at once behind the next fence */
    struct list parcels;
};

static struct world *world_current; /* the net's */
static bool world_lends;
static uint64_t world_cache_bytes; /* of nodes that start from now on; 0: as in production */

/* ---- OSDs ---- */

static uint8_t *world_block(struct world *w, uint64_t file, uint64_t number)
{
    uint64_t place = file << 40 | number;
    struct hash_link *l = hash_find(&w->blocks, place);

    if (l == NULL) {
        l = &((struct block *)mem_zalloc(sizeof(struct block)))->by_place;
        hash_insert(&w->blocks, l, place);
    }
    return container_of(l, struct block, by_place)->data;
}

static void world_do(struct world *w, const struct client_op *op)
{
    assert_int_equal((op->offset | op->len) % VFS_BLOCK, 0);
    w->reads += op->kind == CLIENT_READ;
    w->freed_bytes += op->kind == CLIENT_ZERO && op->file != 0 ? op->len : 0;
    if (op->kind == CLIENT_ZERO && op->file != 0 && op->file < 64)
        w->freed_files |= UINT64_C(1) << op->file;
    for (uint64_t at = 0; at < op->len && op->kind != CLIENT_ZERO; at += VFS_BLOCK) {
        uint8_t *data = world_block(w, op->file, (op->offset + at) / VFS_BLOCK);
        uint8_t *buf = (uint8_t *)op->buf + at;
        if (op->kind == CLIENT_READ)
            memcpy(buf, data, VFS_BLOCK);
        else
            memcpy(data, buf, VFS_BLOCK);
    }
}

static uint64_t world_moment(struct client *c)
{
    return loop_now(c->loop) + 20000 + prng_below(sim_prng(c->world->sim), 500000);
}

static bool outage_hits(const struct outage *o, const struct client_op *op)
{
    return o->file != 0 && op->file == o->file && o->offset - op->offset < op->len &&
           !(o->spares_zeros && op->kind == CLIENT_ZERO);
}

static void pending_on_timer(struct loop_timer *t)
{
    struct pending *p = container_of(t, struct pending, timer);
    struct client *c = p->client;
    struct client_op *op = p->op;
    const bool is_read = op->kind == CLIENT_READ;
    const int given = is_read && op->is_cancelled ? -EINTR
                      : is_read && op->file == 0 && op->offset >= LAYOUT_DB_BEGIN
                          ? c->world->pages_result
                          : 0;

    if (given != -EINTR &&
        (given == -EINPROGRESS || c->is_cut || outage_hits(&c->world->outage, op) ||
         (op->handle->may_hang && op->offset + op->len >= c->world->hangs_from))) {
        loop_timer_start(c->loop, t, world_moment(c));
        return;
    }
    op->result = op->handle->epoch == c->world->epoch ? given : -EKEYREVOKED;
    const bool is_header = op->file == 0 && op->offset <= VFS_BLOCK;
    if (op->result == 0 && op->kind == CLIENT_WRITE && c->world->has_no_room &&
        !(is_header && c->world->takes_headers))
        op->result = -ENOSPC;
    if (op->result == 0 && op->kind == CLIENT_WRITE && op->file != 0 &&
        c->world->has_no_room_for_files)
        op->result = -ENOSPC;
    if (op->result == 0)
        world_do(c->world, op);
    list_remove(&p->link);
    free(p);
    op->handle->ops_count--;
    op->done(op);
}

bool client_op_is_served(const struct client_op *op)
{
    return !world_current->outage.is_in_map || !outage_hits(&world_current->outage, op);
}

void client_op_cancel(struct client_op *op)
{
    op->is_cancelled = true; /* only a read ends early */
}

void client_op_start(struct client *c, struct client_op *op)
{
    struct pending *p = mem_zalloc(sizeof(*p));

    p->client = c;
    p->op = op;
    op->handle->ops_count++;
    list_init(&p->link);
    list_push(&c->ops, &p->link);
    loop_timer_init(&p->timer, pending_on_timer);
    loop_timer_start(c->loop, &p->timer, world_moment(c));
}

/* Who has ended an epoch has a map that shows the next. */
static void fence_on_timer(struct loop_timer *t)
{
    struct client_fence *f = container_of(t, struct client_fence, timer);
    struct client *c = f->client;

    if ((c->is_cut || c->world->disk_hangs) && loop_now(c->loop) < f->deadline_ns) {
        loop_timer_start(c->loop, t, world_moment(c));
        return;
    }
    f->result = c->is_cut || c->world->disk_hangs ? -ETIMEDOUT
                : f->epoch == c->world->epoch     ? 0
                                                  : -ESTALE;
    if (f->result == 0)
        f->epoch_next = c->image.epoch = ++c->world->epoch;
    if (f->result == 0 && c->world->ends_next_epoch) {
        c->image.epoch = ++c->world->epoch;
        c->world->ends_next_epoch = false;
    }
    f->done(f);
}

void client_fence_start(struct client *c, struct client_fence *f)
{
    assert_int_equal(f->image, IMAGE);
    f->client = c;
    loop_timer_init(&f->timer, fence_on_timer);
    loop_timer_start(c->loop, &f->timer, world_moment(c));
}

/* ---- Cluster state ---- */

const struct map *client_map(struct client *c)
{
    return c->map.revision > 0 ? &c->map : NULL;
}

const struct map *client_map_since_start(struct client *c)
{
    return client_map(c);
}

int client_volume_open(struct client *c, uint32_t volume, struct client_handle **out)
{
    if (map_volume(&c->map, volume) == NULL)
        return -ENOENT;
    *out = mem_zalloc(sizeof(**out));
    (*out)->epoch = c->image.epoch;
    (*out)->may_hang = c->world->hangs_from != 0;
    list_init(&(*out)->link);
    list_push(&c->images, &(*out)->link);
    return 0;
}

void client_handle_close(struct client_handle *i)
{
    assert_int_equal(i->ops_count, 0);
    list_remove(&i->link);
    free(i);
}

struct client_grain client_handle_grain(const struct client_handle *i)
{
    (void)i;
    return (struct client_grain){128 << 10, VFS_BLOCK};
}

uint64_t client_handle_id(const struct client_handle *i)
{
    (void)i;
    return IMAGE;
}

uint32_t client_handle_epoch(const struct client_handle *i)
{
    return i->epoch;
}

/* Here, no image is being cut or has a schedule. */
int client_tail_open(struct client *c, uint64_t image, struct client_handle **out)
{
    (void)c;
    (void)image;
    (void)out;
    return -ENOENT;
}

int client_moment_open(struct client *c, uint64_t image, uint32_t snapshot,
                       struct client_handle **out)
{
    (void)snapshot;
    return client_tail_open(c, image, out);
}

void client_snapshot_start(struct client *c, struct client_snapshot *s)
{
    (void)c;
    (void)s;
    fail();
}

static void world_submit(struct meta_access *a, struct meta_call *c)
{
    (void)a;
    (void)c;
    world_current->commands++;
}

static void world_feed_add(struct meta_access *a, struct map_feed *f)
{
    container_of(a, struct client, meta)->feed = f;
}

/* This party hears of the newest state. */
static void world_tell(struct world *w, uint32_t party)
{
    struct client *c = &w->parties[party];

    c->image = (struct map_image){.id = IMAGE, .volume = VOLUME, .epoch = w->epoch};
    c->volume = (struct map_volume){
        .id = VOLUME, .kind = (uint8_t)w->kind, .image = IMAGE, .owner = w->owner};
    c->gateway = (struct map_node){.id = GATEWAY_NODE, .incarnation = w->gateway_starts};
    c->map.nodes = &c->gateway;
    c->map.nodes_count = 1;
    c->map.volumes = &c->volume;
    c->map.images = &c->image;
    c->map.volumes_count = c->map.images_count = w->is_deleted ? 0 : 1;
    c->lost_disk = (struct map_osd){.id = 1, .node = GATEWAY_NODE, .incarnation = 1};
    c->map.osds = &c->lost_disk;
    c->map.osds_count = w->gateway_lost_its_disk;
    c->map.level = w->level;
    c->map.revision++;
    if (c->feed != NULL)
        c->feed->on_map(c->feed, &c->map);
    if (c->first == NULL)
        return;
    /* A volume without an image, which is never opened, takes the place on the first loop. */
    c->first->volumes[0] = (struct map_volume){.id = VOLUME - 1, .owner = c->node};
    c->first->volumes[1] = c->volume;
    c->first->map = c->map;
    c->first->map.volumes = c->first->volumes;
    c->first->map.volumes_count++;
    c->first->feed->on_map(c->first->feed, &c->first->map);
}

/* ---- The net, from the gateway to the nodes ---- */

static void parcel_end(struct parcel *p, int status, bool answered)
{
    struct rpc_call *call = p->call;

    if (call == NULL)
        return;
    p->call = NULL;
    loop_timer_stop(p->world->parties[GATEWAY].loop, &p->deadline);
    call->status = status;
    call->answered = answered;
    call->done(call);
}

static void parcel_free(struct parcel *p)
{
    list_remove(&p->link);
    free(p);
}

static void parcel_on_deadline(struct loop_timer *t)
{
    parcel_end(container_of(t, struct parcel, deadline), -ETIMEDOUT, false);
}

void rpc_reply(struct rpc_request *r)
{
    struct parcel *p = container_of(r, struct parcel, request);
    struct world *w = p->world;
    bool is_lost = w->lost_answers > 0;

    w->lost_answers -= is_lost;
    w->parties[p->to].answered_count += r->status == 0;
    if (p->call != NULL && !is_lost && r->status == 0) {
        assert_in_range(r->reply_data_len, 0, p->call->data_buf_size);
        memcpy(p->call->inline_body, r->reply_body.base, r->reply_body.len);
        memcpy(p->call->data_buf, r->reply_data, r->reply_data_len);
        p->call->reply_body = (struct slice){p->call->inline_body, r->reply_body.len};
        p->call->reply_data_len = r->reply_data_len;
    }
    parcel_end(p, is_lost ? -EPIPE : r->status, !is_lost);
    if (r->replied != NULL)
        r->replied(r, r->replied_arg);
    parcel_free(p);
}

static void gateway_on_asked(struct loop_timer *t)
{
    struct client *owner = container_of(t, struct client, answer);
    struct rpc_call *c = owner->question;

    c->answered = owner->world->gateways_end == 0;
    c->status = c->answered ? -EAGAIN : owner->world->gateways_end;
    c->done(c);
}

static void gateway_ask(struct client *owner, struct rpc_call *c)
{
    bool is_silent = owner->world->gateways_end == -ETIMEDOUT;

    owner->question = c;
    loop_timer_init(&owner->answer, gateway_on_asked);
    loop_timer_start(owner->loop, &owner->answer, is_silent ? c->deadline_ns : world_moment(owner));
}

/* No owner lists its buckets here: that would be a request which no test has made. */
void adoption_look(struct adoption *a, const struct map *map)
{
    (void)a, (void)map;
}

void adoption_close(struct adoption *a)
{
    (void)a;
}

/* The net of the gateways is NULL. */
void rpc_call_start(struct net *n, struct rpc_call *c)
{
    struct world *w = world_current;

    assert_int_equal(net_endpoint_kind(c->to), NET_VOLUMES);
    if (n != NULL) {
        assert_int_equal(net_endpoint_id(c->to), GATEWAY_NODE);
        gateway_ask((struct client *)n, c);
        return;
    }
    struct parcel *p = mem_zalloc(sizeof(*p));
    assert_in_range(c->body.len, VOLUMES_HEAD, sizeof(p->body));
    p->world = w;
    p->to = (uint32_t)net_endpoint_id(c->to);
    p->call = c;
    memcpy(p->body, c->body.base, c->body.len);
    p->request.kind = c->kind;
    p->request.from_node = GATEWAY_NODE;
    p->request.from_incarnation = 1;
    p->request.body = (struct slice){p->body, c->body.len};
    list_init(&p->link);
    list_push(&w->parcels, &p->link);
    loop_timer_init(&p->deadline, parcel_on_deadline);
    loop_timer_start(w->parties[GATEWAY].loop, &p->deadline, c->deadline_ns);
    if (w->parties[p->to].owners != NULL) {
        owners_handle(w->parties[p->to].owners, &p->request);
    } else {
        parcel_end(p, -ECONNREFUSED, false);
        parcel_free(p);
    }
}

void rpc_call_cancel(struct net *n, struct rpc_call *c)
{
    (void)n;
    list_for_each (pos, &world_current->parcels) {
        struct parcel *p = container_of(pos, struct parcel, link);
        if (p->call == c) {
            parcel_end(p, -ECANCELED, false);
            return;
        }
    }
}

/* ---- Nodes that live and die ---- */

/* The first loop has no world: if it took the volume too, its fence would crash the test. */
static void node_start_lending(struct client *c, struct owners_config config)
{
    config.index = config.others_count = 1;
    assert_int_equal(owners_open(&config, &c->lent), 0);

    c->first = mem_zalloc(sizeof(*c->first));
    c->first->loop = sim_loop_create(c->host);
    c->first->meta.feed_add = world_feed_add;
    c->first->meta.submit = world_submit;
    config = (struct owners_config){.loop = c->first->loop,
                                    .client = c->first,
                                    .meta = &c->first->meta,
                                    .node = c->node,
                                    .others_count = 1,
                                    .others = {c->lent}};
    assert_int_equal(owners_open(&config, &c->owners), 0);
}

static void party_start(struct world *w, uint32_t party)
{
    struct client *c = &w->parties[party];

    c->loop = sim_loop_create(c->host);
    list_init(&c->ops);
    list_init(&c->images);
    if (party == GATEWAY) {
        struct volumes_config config = {.loop = c->loop, .client = c, .meta = &c->meta};
        assert_int_equal(volumes_open(&config, &w->volumes), 0);
        assert_int_equal(volumes_open(&config, &w->others), 0);
    } else {
        struct owners_config config = {.loop = c->loop,
                                       .client = c,
                                       .meta = &c->meta,
                                       .node = party,
                                       .net = (struct net *)c,
                                       .cache_bytes = world_cache_bytes};
        if (world_lends)
            node_start_lending(c, config);
        else
            assert_int_equal(owners_open(&config, &c->owners), 0);
    }
    world_tell(w, party);
}

static void party_free(struct client *c)
{
    struct list *link;

    while ((link = list_pop(&c->ops)) != NULL)
        free(container_of(link, struct pending, link));
    while ((link = list_pop(&c->images)) != NULL)
        free(container_of(link, struct client_handle, link));
    loop_destroy(c->loop);
}

/* What it was asked is lost with it. */
static void node_kill(struct world *w, uint32_t node)
{
    struct client *c = &w->parties[node];

    sim_host_crash(c->host, false);
    if (c->lent != NULL)
        owners_close(c->lent);
    owners_close(c->owners);
    if (c->first != NULL)
        loop_destroy(c->first->loop);
    free(c->first);
    c->first = NULL;
    c->owners = c->lent = NULL;
    c->feed = NULL;
    for (struct list *pos = w->parcels.next, *next; pos != &w->parcels; pos = next) {
        struct parcel *p = container_of(pos, struct parcel, link);
        next = pos->next;
        if (p->to == node) {
            parcel_end(p, -EPIPE, false);
            parcel_free(p);
        }
    }
    party_free(c);
}

static struct world *world_create_of(enum map_volume_kind kind, uint64_t seed)
{
    struct world *w = mem_zalloc(sizeof(*w));
    struct sim_config config = {.seed = seed};

    world_current = w;
    w->kind = kind;
    w->level = META_LEVEL_LAST;
    w->sim = sim_create(&config);
    w->epoch = 1;
    w->gateway_starts = 1;
    w->owner = 1;
    hash_init(&w->blocks, 0);
    list_init(&w->parcels);
    for (uint32_t i = 0; i < PARTIES; i++) {
        struct client *c = &w->parties[i];
        c->world = w;
        c->node = i;
        c->host = sim_host_create(w->sim, i + 1);
        c->meta.feed_add = world_feed_add;
        c->meta.submit = world_submit;
        party_start(w, i);
    }
    return w;
}

static inline struct world *world_create(uint64_t seed)
{
    return world_create_of(MAP_VOLUME_FILES, seed);
}

static void world_free(struct world *w)
{
    for (uint32_t node = 1; node < PARTIES; node++) {
        if (w->parties[node].owners != NULL)
            node_kill(w, node);
    }
    sim_host_crash(w->parties[GATEWAY].host, false);
    volumes_close(w->volumes);
    volumes_close(w->others);
    party_free(&w->parties[GATEWAY]);
    assert_true(list_empty(&w->parcels));
    sim_destroy(w->sim);
    for (uint64_t i = 0; i <= w->blocks.mask; i++) {
        for (struct hash_link *l = w->blocks.buckets[i], *next; l != NULL; l = next) {
            next = l->next;
            free(container_of(l, struct block, by_place));
        }
    }
    hash_deinit(&w->blocks);
    free(w);
}

/* ---- Questions ---- */

struct question {
    struct volume_call call;
    bool is_done;
    struct fs_reply reply; /* of files, if call.result is 0 */
    uint8_t request[FS_REQUEST_MAX];
    uint8_t answer[FS_REPLY_MAX];
};

static void question_on_done(struct volume_call *call)
{
    struct question *q = container_of(call, struct question, call);

    assert_false(q->is_done);
    q->is_done = true;
    if (call->result == 0 && world_current->kind == MAP_VOLUME_FILES)
        assert_int_equal(fs_reply_decode((struct slice){q->answer, call->reply_len}, &q->reply), 0);
}

/* The request has `len` bytes. */
static void question_prepare(struct world *w, struct question *q, size_t len, bool changes)
{
    assert_true(len > 0);
    q->is_done = false;
    q->call = (struct volume_call){
        .volume = VOLUME,
        .request = {q->request, len},
        .changes = changes,
        .reply = q->answer,
        .reply_size = sizeof(q->answer),
        .deadline_ns = loop_now(w->parties[GATEWAY].loop) + 60 * NS_PER_S,
        .done = question_on_done,
    };
}

static void question_send(struct world *w, struct question *q, size_t len, bool changes)
{
    question_prepare(w, q, len, changes);
    volume_call_start(w->volumes, &q->call);
}

static void question_start(struct world *w, struct question *q, const struct fs_request *request,
                           bool changes)
{
    question_send(w, q, fs_request_encode(request, q->request, sizeof(q->request)), changes);
}

static bool question_is_done(void *q)
{
    return ((struct question *)q)->is_done;
}

static void world_pass(struct world *w, uint64_t ms)
{
    sim_run_until(w->sim, sim_now(w->sim) + ms * NS_PER_MS);
}

/* Until it is answered. */
static void question_wait(struct world *w, struct question *q)
{
    assert_true(sim_run_until_true(w->sim, question_is_done, q, sim_now(w->sim) + 70 * NS_PER_S));
}

#endif /* TESTS_VOLUME_WORLD_H */
