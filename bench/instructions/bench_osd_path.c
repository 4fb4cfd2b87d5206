/*
 * What an operation costs, in instructions: three nodes and a client in the simulator, from a fixed
 * seed, so that the same code takes the same number every time. bench/gate.sh runs it under
 * callgrind, which counts what happens inside path_measured() and writes a file for each call of
 * it.
 *
 *   bench_osd_path [OPTION]... [KIND]...     names of the kinds it measures; without any: all of
 * them
 *
 * Options are for bench/instructions/scaling.sh: does an operation cost more where there is more of something?
 * With any of them the data are objects of which one block of 4 KiB is written, over all images,
 * the pool is the only one, and only the kinds of 4 KiB are of use.
 *
 *   --pgs N       of the pool, each of which all nodes have (16)
 *   --osds N      a node (1); where several operations are under way, N times as many are
 *   --images N    (1)
 *   --objects N   of all images together (1000)
 *   --room N      objects for which each device has room at full size (N of --objects)
 *   --times N     as many operations are measured: processor time is less steady than instructions
 *   --aged N      writes at random, one after the other, come before what is measured: until the
 *                 log has gone round, cleaning has not found its pace (0)
 *
 * The nodes are production code as in tests/sim. The client is a process of its own on a host of
 * its own, as skerry bench is. The image is written before; what connections, maps and first writes
 * cost is paid before. Disks and network are fast and always alike, so that little virtual time
 * passes, in which nodes would do other things.
 *
 * Prints a line for each kind: its name, the number of operations, the virtual microseconds of
 * one, what the process took of CPU for one, simulator and all, and how many records a store wrote
 * again for one (cleaning). With an option, then a line
 * "index BYTES OBJECTS": what all stores together have in memory, for how many objects.
 */

#include <getopt.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/pool.h"
#include "client/net.h"
#include "tests/sim/cluster/cluster.c"

/* Then callgrind can be started with --instr-atstart=no: it does not slow down what comes before.
 */
#if __has_include(<valgrind/callgrind.h>)
#include <valgrind/callgrind.h>
#else
#define CALLGRIND_START_INSTRUMENTATION
#define CALLGRIND_STOP_INSTRUMENTATION
#endif

enum {
    SEED = 20240501,
    CLIENT_HOST = 9,
    PGS = 16,
    IMAGE_BYTES = 16 << 20,
    BIGGEST = 128 << 10,
    DEPTH_MAX = 32,
    LIMIT_S = 300,
    OBJECTS = 1000,
};

struct path_kind {
    const char *name;
    bool is_write;
    uint32_t size, depth, count;
    bool is_coded; /* in a pool with the code 2+1; these come last */
};

static const struct path_kind kinds[] = {
    {"write-4k-1", true, 4096, 1, 300, false},       {"write-4k-32", true, 4096, 32, 1200, false},
    {"read-4k-1", false, 4096, 1, 500, false},       {"read-4k-32", false, 4096, 32, 2000, false},
    {"write-128k-4", true, BIGGEST, 4, 80, false},   {"read-128k-4", false, BIGGEST, 4, 120, false},
    {"ec-write-4k-32", true, 4096, 32, 1200, true},  {"ec-read-4k-32", false, 4096, 32, 2000, true},
    {"ec-write-128k-4", true, BIGGEST, 4, 80, true},
};

struct path;

/* What there is of what an operation could come to depend on. */
struct path_scale {
    bool wanted;
    uint32_t pgs, osds, images, objects, room, times, aged;
};

/* A further OSD of a node. */
struct path_osd {
    struct cluster_node *node;
    uint32_t id;
    char file[16];
    struct loop *loop;
    struct net *net;
    struct osd *osd;
};

struct path_slot {
    struct client_op op;
    struct path *path;
    uint8_t *buf;
};

struct path {
    struct cluster cluster;
    struct loop *loop;
    struct client_net way; /* to the cluster */
    struct path_scale scale;
    struct client_handle **images;
    uint32_t images_count;
    struct path_osd guests[CLUSTER_FOUNDERS * CLUSTER_GUESTS_MAX];
    uint32_t guests_count;
    struct prng prng;
    struct path_kind kind;
    uint64_t blocks_written;
    bool in_order, is_coded;
    uint32_t started, done;
    struct path_slot slots[DEPTH_MAX * (CLUSTER_GUESTS_MAX + 1)];
};

/* ---- The client's process ---- */

static void client_begin(struct path *p, struct sim *sim)
{
    struct loop_addr contact;
    struct net_config net = {
        .identity = p->cluster.identity,
        .self = net_endpoint_make(NET_CLIENT, 1ull << 40),
    };

    p->loop = sim_loop_create(sim_host_create(sim, CLIENT_HOST));
    net.loop = p->loop;
    sim_host_addr(p->cluster.nodes[0].host, CLUSTER_PORT, &contact);
    check(client_net_open_remote(&p->way, &net, &contact, 1, 0) == 0);
}

static void client_end(struct path *p)
{
    loop_halt(p->loop);
    client_net_close(&p->way);
    loop_destroy(p->loop);
}

/* ---- Further OSDs ---- */

static int guest_resolve(void *arg, net_endpoint e, struct loop_addr *out)
{
    return osd_resolve(((struct path_osd *)arg)->osd, e, out);
}

static void guest_handle(void *arg, struct rpc_request *req)
{
    osd_handle(((struct path_osd *)arg)->osd, req);
}

static void guest_peer_lost(void *arg, net_endpoint e, uint32_t incarnation, int why)
{
    osd_peer_lost(((struct path_osd *)arg)->osd, e, incarnation, why);
}

static void guest_serving(void *arg, uint32_t osd, uint32_t incarnation)
{
    meta_serve_osd(((struct path_osd *)arg)->node->meta, osd, incarnation, true);
}

static void guest_failed(void *arg, uint32_t osd, int error, const char *why)
{
    (void)arg;
    fprintf(stderr, "osd.%u: %s (%d)\n", osd, why, error);
    check(false);
}

static void guest_format(const struct path_osd *g, const uint8_t uuid[16])
{
    const struct cluster *c = g->node->cluster;
    struct store_format format = {
        .osd = g->id, .size = c->options.osd_bytes, .object_size = CLUSTER_OBJECT};

    memcpy(format.cluster, c->identity.cluster, sizeof(format.cluster));
    memcpy(format.uuid, uuid, sizeof(format.uuid));
    check(store_format(g->loop, g->file, &format, false) == 0);
    check(loop_dir_sync(g->loop, "/") == 0);
}

static void guest_open(struct path_osd *g)
{
    struct cluster_node *n = g->node;
    struct net_config net = {
        .loop = g->loop,
        .identity = n->cluster->identity,
        .self = net_endpoint_make(NET_OSD, g->id),
        .resolve = guest_resolve,
        .handle = guest_handle,
        .peer_lost = guest_peer_lost,
        .arg = g,
    };

    net.identity.node = n->id;
    sim_host_addr(n->host, CLUSTER_PORT, &net.identity.advertise);
    check(net_create(&net, &g->net) == 0);
    n->guests[n->guests_count++] = (struct cluster_guest){g->id, g->net};

    struct osd_config osd = {
        .loop = g->loop,
        .net = g->net,
        .meta = meta_access(n->meta),
        .id = g->id,
        .node = n->id,
        .path = g->file,
        .discard = STORE_DISCARD_OFF,
        .serving = guest_serving,
        .failed = guest_failed,
        .arg = g,
    };
    memcpy(osd.cluster, n->cluster->identity.cluster, sizeof(osd.cluster));
    check(osd_open(&osd, &g->osd) == 0);
}

static void guest_add(struct path *p, uint32_t node, uint32_t number)
{
    struct path_osd *g = &p->guests[p->guests_count++];
    struct meta_result result;

    g->node = &p->cluster.nodes[node];
    struct meta_command add = {.kind = META_OSD_ADD,
                               .osd_add = {.node = g->node->id,
                                           .store_uuid = {8, (uint8_t)node, (uint8_t)number},
                                           .size = p->cluster.options.osd_bytes}};
    check(cluster_command(&p->cluster, 0, &add, &result));
    g->id = (uint32_t)result.id;
    snprintf(g->file, sizeof(g->file), "/osd%u", number);
    g->loop = sim_loop_create(g->node->host);
    guest_format(g, add.osd_add.store_uuid);
    guest_open(g);
}

static void guests_end(struct path *p)
{
    for (uint32_t i = 0; i < p->guests_count; i++) {
        osd_close(p->guests[i].osd);
        net_destroy(p->guests[i].net);
        loop_destroy(p->guests[i].loop);
    }
}

static bool osds_are_up(void *arg)
{
    struct path *p = arg;
    const struct map *map = meta_map(p->cluster.nodes[0].meta);
    uint32_t up = 0;

    for (uint32_t i = 0; map != NULL && i < map->osds_count; i++)
        up += map->osds[i].up;
    return up == CLUSTER_FOUNDERS * p->scale.osds;
}

/* ---- The load ---- */

static void slot_start(struct path_slot *s);

/* In the simulator a completion may start the next operation: nothing is awaited in between. */
static void slot_on_done(struct client_op *op)
{
    struct path_slot *s = container_of(op, struct path_slot, op);

    check(op->result == 0);
    s->path->done++;
    if (s->path->started < s->path->kind.count)
        slot_start(s);
}

static void slot_start(struct path_slot *s)
{
    struct path *p = s->path;
    uint64_t places = p->scale.wanted ? p->scale.objects : IMAGE_BYTES / p->kind.size;
    uint64_t step = p->scale.wanted ? CLUSTER_OBJECT : p->kind.size;
    uint64_t place = (p->in_order ? p->started : prng_below(&p->prng, places)) % places;

    p->started++;
    /* Equal blocks would give a parity of zeros, which the store handles in another way. */
    for (uint32_t at = 0; at < p->kind.size && p->kind.is_write; at += STORE_BLOCK)
        put_u64(s->buf + at, ++p->blocks_written);
    s->op = (struct client_op){
        .kind = p->kind.is_write ? CLIENT_WRITE : CLIENT_READ,
        .handle = p->images[place % p->images_count],
        .offset = place / p->images_count * step,
        .len = p->kind.size,
        .buf = s->buf,
        .done = slot_on_done,
    };
    client_op_start(p->way.client, &s->op);
}

static bool load_is_done(void *arg)
{
    struct path *p = arg;

    return p->done == p->kind.count;
}

static void load_run(struct path *p, const struct path_kind *kind, uint32_t count)
{
    struct sim *sim = p->cluster.sim;

    p->kind = *kind;
    p->kind.count = count;
    p->started = p->done = 0;
    for (uint32_t i = 0; i < kind->depth; i++)
        slot_start(&p->slots[i]);
    check(sim_run_until_true(sim, load_is_done, p, sim_now(sim) + LIMIT_S * NS_PER_S));
}

/* callgrind counts while this runs. */
void path_measured(struct path *p, const struct path_kind *kind);
__attribute__((noinline)) void path_measured(struct path *p, const struct path_kind *kind)
{
    load_run(p, kind, kind->count);
}

static uint32_t pool_make(struct path *p)
{
    struct meta_result result;
    struct meta_command pool = {
        .kind = META_POOL_CREATE,
        .pool_create = {.name = p->is_coded ? "coded" : "path",
                        .replicas = CLUSTER_FOUNDERS,
                        .data_shards = p->is_coded ? 2 : 0,
                        .min_size = 2,
                        .pg_count = p->scale.pgs,
                        .object_size = p->is_coded ? 2 * CLUSTER_OBJECT : CLUSTER_OBJECT}};

    check(cluster_command(&p->cluster, 0, &pool, &result));
    return (uint32_t)result.id;
}

static void images_make(struct path *p, uint32_t pool)
{
    uint64_t objects = (p->scale.objects + p->scale.images - 1) / p->scale.images;
    struct meta_result result;
    char name[32];
    struct meta_command image = {
        .kind = META_IMAGE_CREATE,
        .image_create = {.name = name,
                         .pool = pool,
                         .size = p->scale.wanted ? objects * CLUSTER_OBJECT : IMAGE_BYTES}};

    for (uint32_t i = 0; i < p->scale.images; i++) {
        snprintf(name, sizeof(name), p->is_coded ? "coded%u" : "path%u", i);
        check(cluster_command(&p->cluster, 0, &image, &result));
    }
}

static bool images_are_open(void *arg)
{
    struct path *p = arg;
    char name[32];

    while (p->images_count < p->scale.images) {
        snprintf(name, sizeof(name), p->is_coded ? "coded%u" : "path%u", p->images_count);
        if (client_image_open(p->way.client, name, &p->images[p->images_count]) != 0)
            return false;
        p->images_count++;
    }
    return true;
}

/* All that is read later is written once. */
static void images_fill(struct path *p)
{
    const struct path_kind full = {"fill", true, BIGGEST, 4, 0, false};
    const struct path_kind sparse = {"fill", true, 4096, DEPTH_MAX, 0, false};
    const struct path_kind one_by_one = {"age", true, 4096, 1, 0, false};

    p->in_order = true;
    if (p->scale.wanted)
        load_run(p, &sparse, p->scale.objects);
    else
        load_run(p, &full, IMAGE_BYTES / BIGGEST);
    p->in_order = false;
    if (p->scale.aged > 0)
        load_run(p, &one_by_one, p->scale.aged);
}

/* In place of the first ones. */
static void images_make_coded(struct path *p)
{
    struct sim *sim = p->cluster.sim;
    const uint64_t limit = sim_now(sim) + LIMIT_S * NS_PER_S;

    p->is_coded = true;
    p->images_count = 0;
    images_make(p, pool_make(p));
    check(sim_run_until_true(sim, images_are_open, p, limit));
    check(sim_run_until_true(sim, whole_now, &p->cluster, limit));
    images_fill(p);
}

static void path_begin(struct path *p, struct sim *sim)
{
    struct cluster_options options = p->cluster.options;
    uint64_t limit = LIMIT_S * NS_PER_S;

    check(cluster_create(&p->cluster, sim, &options));
    for (uint32_t i = 0; i < CLUSTER_FOUNDERS; i++) {
        for (uint32_t k = 1; k < p->scale.osds; k++)
            guest_add(p, i, k);
    }
    check(!p->scale.wanted || sim_run_until_true(sim, osds_are_up, p, sim_now(sim) + limit));
    images_make(p, pool_make(p));
    check(sim_run_until_true(sim, whole_now, &p->cluster, sim_now(sim) + limit));
    client_begin(p, sim);
    p->images = mem_zalloc(p->scale.images * sizeof(struct client_handle *));
    check(sim_run_until_true(sim, images_are_open, p, sim_now(sim) + limit));
    images_fill(p);
}

/* ---- What is wanted ---- */

static bool is_wanted(const char *name, int count, char **names)
{
    for (int i = 0; i < count; i++) {
        if (strcmp(names[i], name) == 0)
            return true;
    }
    return count == 0;
}

static void scale_parse(struct path_scale *scale, int argc, char **argv)
{
    uint32_t *const numbers[] = {&scale->pgs,  &scale->osds,  &scale->images, &scale->objects,
                                 &scale->room, &scale->times, &scale->aged};
    static const struct option options[] = {
        {"pgs", required_argument, NULL, 0},    {"osds", required_argument, NULL, 1},
        {"images", required_argument, NULL, 2}, {"objects", required_argument, NULL, 3},
        {"room", required_argument, NULL, 4},   {"times", required_argument, NULL, 5},
        {"aged", required_argument, NULL, 6},   {0},
    };
    int which;

    *scale =
        (struct path_scale){.pgs = PGS, .osds = 1, .images = 1, .objects = OBJECTS, .times = 1};
    while ((which = getopt_long(argc, argv, "", options, NULL)) != -1) {
        if (which == '?')
            exit(2);
        *numbers[which] = (uint32_t)strtoul(optarg, NULL, 10);
        scale->wanted = true;
        if (*numbers[which] == 0 || scale->osds > CLUSTER_GUESTS_MAX + 1) {
            fprintf(stderr, "--%s: not a number, or too many\n", options[which].name);
            exit(2);
        }
    }
    if (scale->room < scale->objects)
        scale->room = scale->objects;
}

/* What is sent together costs less, so each OSD gets as much at once however many there are. */
static struct path_kind kind_scaled(const struct path_kind *kind, const struct path_scale *scale)
{
    struct path_kind k = *kind;

    k.count *= scale->times;
    if (k.depth > 1) {
        k.depth *= scale->osds;
        k.count *= scale->osds;
    }
    return k;
}

/* All stores together. */
static struct store_status stores_status(struct path *p)
{
    struct store_status all = {0};
    struct osd_status status;

    for (uint32_t i = 0; i < CLUSTER_FOUNDERS + p->guests_count; i++) {
        osd_status(i < CLUSTER_FOUNDERS ? p->cluster.osds[i].object
                                        : p->guests[i - CLUSTER_FOUNDERS].osd,
                   &status);
        check(status.store.is_paged && !status.store.is_migrating);
        all.index_bytes += status.store.index_bytes;
        all.objects += status.store.objects;
        all.cleaned_total += status.store.cleaned_total;
    }
    return all;
}

static void kind_measure(struct path *p, const struct path_kind *one)
{
    struct sim *sim = p->cluster.sim;
    const struct path_kind k = kind_scaled(one, &p->scale), *kind = &k;

    if (kind->is_coded && !p->is_coded)
        images_make_coded(p);
    load_run(p, kind, 2 * kind->depth);
    uint64_t begin = sim_now(sim);
    uint64_t cleaned = stores_status(p).cleaned_total;
    clock_t cpu = clock();
    CALLGRIND_START_INSTRUMENTATION;
    path_measured(p, kind);
    CALLGRIND_STOP_INSTRUMENTATION;
    cpu = clock() - cpu;
    printf("%s %u %.1f %.1f %.2f\n", kind->name, kind->count,
           (double)(sim_now(sim) - begin) / 1e3 * kind->depth / kind->count,
           (double)cpu * 1e6 / CLOCKS_PER_SEC / kind->count,
           (double)(stores_status(p).cleaned_total - cleaned) / CLUSTER_FOUNDERS / kind->count);
}

static void index_print(struct path *p)
{
    struct store_status all = stores_status(p);

    printf("index %llu %llu\n", (unsigned long long)all.index_bytes,
           (unsigned long long)all.objects);
}

int main(int argc, char **argv)
{
    static struct path path;
    struct path *p = &path;
    struct sim_config config = {.seed = SEED,
                                .disk_ns_min = 20000,
                                .disk_ns_max = 20001,
                                .net_ns_min = 10000,
                                .net_ns_max = 10001};
    struct sim *sim = sim_create(&config);

    log_set(NULL, LOG_INFO, "path");
    scale_parse(&p->scale, argc, argv);
    if (p->scale.wanted)
        p->cluster.options = (struct cluster_options){
            .bare = true,
            .osd_bytes = (uint64_t)p->scale.room * CLUSTER_OBJECT * 5 / 4 + (64 << 20)};
    prng_init(&p->prng, SEED);
    for (uint32_t i = 0; i < DEPTH_MAX * p->scale.osds; i++) {
        p->slots[i] = (struct path_slot){.path = p, .buf = mem_alloc_aligned(BIGGEST, 4096)};
        memset(p->slots[i].buf, 1, BIGGEST);
    }
    path_begin(p, sim);
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        if (is_wanted(kinds[i].name, argc - optind, argv + optind))
            kind_measure(p, &kinds[i]);
    }
    if (p->scale.wanted)
        index_print(p);
    client_end(p);
    cluster_destroy(&p->cluster);
    guests_end(p);
    sim_destroy(sim);
    for (uint32_t i = 0; i < DEPTH_MAX * p->scale.osds; i++)
        free(p->slots[i].buf);
    free(p->images);
    return 0;
}
