#include "tests/sim/clients/movers.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mark.h"
#include "base/pool.h"
#include "client/net.h"
#include "meta/map/map_writer.h"
#include "tests/sim/checks/checks.h"
#include "tests/sim/clients/nbd.h"
#include "tests/sim/cluster/services.h"

enum {
    MOVERS = 6,
    HOSTS = 2,        /* of clients: one may take over from another */
    HOST_FIRST = 100, /* its number */
    BLOCK = 4096,
    SECTOR = 512,
    IMAGE_BYTES = 1 << 20,
    SWEPT_BYTES = 128 * CLUSTER_OBJECT,
    SWEPT_OBJECT = 100, /* the last block is there, if zeros come in sweeps */
    PATIENCE_MS = 300,  /* for an answer, then it may go elsewhere */
    TAKEOVER_MS = 500,  /* before another host goes on for one that vanished */
    AGAIN_MS = 50,      /* after a connection that came to nothing */
    ZOMBIE_MS = 4000,   /* between the attempts of a host that has lost the image */
};

/* Two sectors of one block, a block, and one of another object. */
static const struct {
    uint64_t offset;
    uint32_t len;
} places[] = {
    {0, SECTOR}, {SECTOR, SECTOR}, {3ull * BLOCK, BLOCK}, {CLUSTER_OBJECT + BLOCK, BLOCK}};

#define BLOCKS COUNT_OF(places)
static_assert(BLOCKS <= NBD_CLIENT_DEPTH, "a request for each");

/* Zeros over many objects, one piece after the other. Then the gateway asks what the next ones hold,
 * which changes before their turn comes (client/holes.c). */
enum sweep { SWEEP_NONE, SWEEP_FIRST, SWEEP_SECOND, SWEEP_WRITE, SWEEP_LAST };

static const struct {
    uint32_t first, count; /* objects */
} sweeps[] = {[SWEEP_FIRST] = {2, 40}, [SWEEP_SECOND] = {42, 40}, [SWEEP_LAST] = {82, 40}};

/* What a client wants of one block. */
struct mover_block {
    enum nbd_command_type kind;
    enum sweep sweep; /* that is under way */
    bool wants;       /* an answer */
    bool asked;       /* for it, by this connection */
    uint64_t value;   /* to be written; 0: zeros */
    uint64_t holds;   /* by the last answered write */
    uint64_t call_ns, asked_ns, next_ns;
    bool looked; /* behind movers_stop() */
};

struct mover {
    struct movers *movers;
    char name[16];
    uint32_t node, host;     /* where it is connected to, and from */
    struct nbd_link *link;   /* NULL: it is about to connect */
    struct nbd_link *silent; /* one that was left, and its gateway was not told; or NULL */
    uint64_t next_ns;        /* not before then */
    struct mover_block blocks[BLOCKS];

    /* Since `host` took over: */
    bool has_written;        /* it was answered a write */
    bool may_be_unnamed;     /* a gateway may have taken the lease for it below level 6 */
    bool predecessor_wrote;  /* the other host had been, so it has a writer row */
    bool predecessor_is_out; /* and it has been fenced or overwritten since */
    struct nbd_link *zombie; /* by which that host comes back for the image; or NULL */
    bool zombie_has_asked;
    uint64_t zombie_ns; /* it does not connect again before then */
    bool has_changed_hosts;
    bool is_calling; /* the operator fences or admits, and the hosts wait */
    struct meta_call call;
    uint64_t admitted_revision;
};

struct movers {
    struct run *run;
    struct prng prng;
    bool stopping;
    bool vanish; /* hosts may lose power */
    bool sweeps;
    uint64_t value_last;
    struct sim_host *hosts[HOSTS];
    struct loop *loops[HOSTS];
    struct list links;
    struct client_net operator; /* opened for its first command */
    struct mover all[MOVERS];
};

/* ---- The operator ---- */

static void operator_on_answer(struct meta_call *call)
{
    struct mover *m = container_of(call, struct mover, call);

    m->is_calling = false;
    if (call->command.kind == META_IMAGE_ADMIT)
        m->admitted_revision = call->result.revision;
    else
        m->predecessor_is_out = call->result.code == 0;
}

static void operator_submit(struct mover *m, struct meta_command command)
{
    struct movers *ms = m->movers;

    if (ms->operator.remote == NULL)
        cluster_open_client(&ms->run->cluster, ms->loops[0], 0, &ms->operator);
    struct meta_access *meta = meta_remote_access(ms->operator.remote);
    m->is_calling = true;
    m->call =
        (struct meta_call){.loop = ms->loops[0], .command = command, .done = operator_on_answer};
    meta->submit(meta, &m->call);
}

static const struct map_image *image_of(const struct mover *m, const struct map **map)
{
    *map = cluster_newest_map(&m->movers->run->cluster);
    return *map != NULL ? map_image_by_name(*map, m->name) : NULL;
}

static void operator_fence(struct mover *m)
{
    const struct map *map;
    const struct map_image *i = image_of(m, &map);

    if (i != NULL)
        operator_submit(m,
                        (struct meta_command){.kind = META_IMAGE_FENCE,
                                              .image_fence = {.image = i->id, .epoch = i->epoch}});
}

/* Only a host that takes over needs the operator. One that changes gateways does not. */
static void operator_admit(struct mover *m)
{
    const struct map *map;
    const struct map_image *i = image_of(m, &map);
    struct meta_command admit = {.kind = META_IMAGE_ADMIT};
    struct writer_key key = {0};
    struct loop_addr addr;

    sim_host_addr(m->movers->hosts[m->host], 0, &addr);
    memcpy(key.host.ip, addr.ip, sizeof(addr.ip));
    if (i == NULL || map->revision < m->admitted_revision || map_lockout(map, i->id, &key) == NULL)
        return;
    if (m->has_written)
        run_fail(m->movers->run, "%s: its host is locked out, though it was the last to write",
                 m->name);
    admit.image_admit.image = i->id;
    memcpy(admit.image_admit.host_ip, addr.ip, sizeof(addr.ip));
    operator_submit(m, admit);
}

/* ---- The host that has lost the image ---- */

static void zombie_end(void *arg)
{
    struct mover *m = arg;

    if (m->zombie != NULL)
        nbd_close(m->zombie);
    m->zombie = NULL;
    m->zombie_ns =
        sim_now(m->movers->run->sim) + prng_below(&m->movers->prng, ZOMBIE_MS) * NS_PER_MS;
}

static void zombie_on_answer(void *arg, uint64_t cookie, uint32_t error, const uint8_t *data)
{
    struct mover *m = arg;

    (void)cookie, (void)data;
    if (error == 0)
        run_fail(m->movers->run, "%s: a host that had lost it has written again", m->name);
    zombie_end(m);
}

/* A gateway with an old map may let it connect. No write of its may land, answered or not. */
static void zombie_step(struct mover *m, uint64_t now)
{
    struct movers *ms = m->movers;
    uint8_t stale[BLOCK];

    if (m->zombie == NULL && m->predecessor_is_out && now >= m->zombie_ns && !ms->stopping) {
        struct nbd_link_config config = {.loop = ms->loops[(m->host + 1) % HOSTS],
                                         .links = &ms->links,
                                         .export = m->name,
                                         .answered = zombie_on_answer,
                                         .lost = zombie_end,
                                         .arg = m};
        MARK(locked_out_host_reconnects);
        sim_host_addr(ms->run->cluster.nodes[prng_below(&ms->prng, CLUSTER_FOUNDERS)].host,
                      SERVICES_NBD_PORT, &config.addr);
        m->zombie = nbd_open(&config);
        m->zombie_has_asked = false;
    }
    if (m->zombie == NULL || !nbd_is_ready(m->zombie) || m->zombie_has_asked)
        return;
    memset(stale, 0xff, sizeof(stale));
    m->zombie_has_asked = true;
    nbd_ask(m->zombie, NBD_WRITE, 0, 0, BLOCK, stale);
}

/* ---- Answers ---- */

static void block_check(struct mover *m, uint32_t i, const uint8_t *data)
{
    const struct mover_block *b = &m->blocks[i];

    for (uint32_t at = 0; at < places[i].len; at += 8) {
        uint64_t found = get_u64(data + at);
        if (found == b->holds)
            continue;
        run_fail(m->movers->run, "%s: block %u was %llu by the last answer, and reads %llu",
                 m->name, i, (unsigned long long)b->holds, (unsigned long long)found);
        return;
    }
}

/* These do not reach the block itself. */
static bool block_is_passed_by(const struct mover_block *b)
{
    return b->sweep == SWEEP_FIRST || b->sweep == SWEEP_SECOND;
}

static void mover_on_lost(void *arg);

static void mover_on_answer(void *arg, uint64_t cookie, uint32_t error, const uint8_t *data)
{
    struct mover *m = arg;
    struct run *r = m->movers->run;
    uint32_t i = (uint32_t)cookie;
    struct mover_block *b = &m->blocks[i];

    check(i < BLOCKS && b->asked);
    b->asked = false;
    if (error == EPERM && m->has_changed_hosts) { /* its gateway has not seen the operator's work */
        mover_on_lost(m);
        return;
    }
    if (error != 0) { /* no room: again */
        checks_see_answer(r, -(int)error, b->asked_ns, "an NBD client");
        b->next_ns = sim_now(r->sim) + 100 * NS_PER_MS;
        return;
    }
    if (b->kind == NBD_READ) {
        block_check(m, i, data);
    } else if (!block_is_passed_by(b)) {
        b->holds = b->value;
        m->has_written |= b->kind == NBD_WRITE;
        m->predecessor_is_out |= m->has_written && m->predecessor_wrote;
    }
    b->wants = false;
    b->looked = m->movers->stopping;
    b->next_ns =
        sim_now(r->sim) + prng_below(&m->movers->prng, r->bursting ? 20 : 1000) * NS_PER_MS;
    b->sweep = b->sweep == SWEEP_NONE || b->sweep == SWEEP_LAST ? SWEEP_NONE : b->sweep + 1;
    if (b->sweep != SWEEP_NONE)
        b->next_ns = 0;
    r->result->moved_ops++;
}

/* ---- Connections ---- */

static void mover_change_host(struct mover *m)
{
    struct movers *ms = m->movers;

    zombie_end(m);
    m->host = (m->host + 1) % HOSTS;
    m->predecessor_wrote = m->has_written && !m->may_be_unnamed;
    m->may_be_unnamed = !upgrade_has_reached_gateways(ms->run);
    m->has_written = m->predecessor_is_out = false;
    m->has_changed_hosts = true;
    if (m->predecessor_wrote && prng_chance(&ms->prng, 1, 3))
        operator_fence(m);
}

/* What was asked stays under way, and is asked again by another one. */
static void mover_leave(struct mover *m, uint32_t node)
{
    struct movers *ms = m->movers;

    for (uint32_t i = 0; i < BLOCKS; i++)
        m->blocks[i].asked = false;
    if (m->silent != NULL)
        nbd_close(m->silent);
    m->silent = NULL;
    if (prng_chance(&ms->prng, 1, 4) && !m->is_calling) { /* another host takes over */
        mover_change_host(m);
        m->silent = ms->vanish && prng_chance(&ms->prng, 1, 2) ? m->link : NULL;
    }
    if (m->silent != NULL) { /* that takes a moment */
        m->next_ns =
            sim_now(ms->run->sim) + (TAKEOVER_MS + prng_below(&ms->prng, 2000)) * NS_PER_MS;
        nbd_leave(m->silent);
    } else {
        nbd_close(m->link);
    }
    m->link = NULL;
    m->node = node;
    ms->run->result->moves++;
    run_note(ms->run, "a client goes on at node, from host", node + 1, m->host);
}

static void mover_on_lost(void *arg)
{
    struct mover *m = arg;
    struct movers *ms = m->movers;

    MARK(client_loses_its_gateway);
    m->next_ns = sim_now(ms->run->sim) + prng_below(&ms->prng, AGAIN_MS) * NS_PER_MS;
    mover_leave(m, (uint32_t)prng_below(&ms->prng, CLUSTER_FOUNDERS));
}

static void mover_connect(struct mover *m)
{
    const struct run *r = m->movers->run;
    const struct cluster_node *n = &r->cluster.nodes[m->node];
    struct nbd_link_config config = {
        .loop = m->movers->loops[m->host],
        .links = &m->movers->links,
        .export = m->name,
        .answered = mover_on_answer,
        .lost = mover_on_lost,
        .arg = m,
    };

    sim_host_addr(n->host, SERVICES_NBD_PORT, &config.addr);
    m->link = nbd_open(&config);
}

/* ---- Requests ---- */

static void block_choose(struct movers *ms, struct mover_block *b, bool may_sweep)
{
    static const enum nbd_command_type kinds[] = {NBD_WRITE, NBD_WRITE,        NBD_WRITE,
                                                  NBD_READ,  NBD_WRITE_ZEROES, NBD_READ};

    b->kind = ms->stopping ? NBD_READ : kinds[prng_below(&ms->prng, COUNT_OF(kinds))];
    if (ms->stopping)
        b->sweep = SWEEP_NONE;
    else if (b->sweep != SWEEP_NONE)
        b->kind = b->sweep == SWEEP_WRITE ? NBD_WRITE : NBD_WRITE_ZEROES;
    else if (may_sweep && b->kind == NBD_WRITE_ZEROES)
        b->sweep = SWEEP_FIRST;
    b->value = b->kind == NBD_WRITE ? ++ms->value_last : 0;
    b->call_ns = sim_now(ms->run->sim);
    b->wants = true;
}

static uint64_t block_offset(const struct movers *ms, uint32_t i)
{
    const uint64_t swept = (uint64_t)SWEPT_OBJECT * CLUSTER_OBJECT;

    return places[i].offset + (ms->sweeps && i == BLOCKS - 1 ? swept : 0);
}

static void block_ask(struct mover *m, uint32_t i)
{
    struct mover_block *b = &m->blocks[i];
    uint8_t data[BLOCK];

    for (uint32_t at = 0; at < places[i].len; at += 8)
        put_u64(data + at, b->value);
    b->asked = true;
    b->asked_ns = sim_now(m->movers->run->sim);
    if (b->kind == NBD_WRITE_ZEROES && b->sweep != SWEEP_NONE)
        nbd_ask(m->link, b->kind, i, (uint64_t)sweeps[b->sweep].first * CLUSTER_OBJECT,
                sweeps[b->sweep].count * CLUSTER_OBJECT, NULL);
    else
        nbd_ask(m->link, b->kind, i, block_offset(m->movers, i), places[i].len, data);
}

/* ---- Time ---- */

/* It has waited for so long, or somebody moves it. */
static bool mover_has_reason(struct mover *m, uint64_t now)
{
    struct prng *p = &m->movers->prng;
    bool late = false;

    for (uint32_t i = 0; i < BLOCKS; i++)
        late = late || (m->blocks[i].asked && now > m->blocks[i].call_ns + PATIENCE_MS * NS_PER_MS);
    return late ? prng_chance(p, 1, 20) : !m->movers->stopping && prng_chance(p, 1, 1500);
}

static void mover_step(struct mover *m, uint64_t now)
{
    struct movers *ms = m->movers;

    if (!m->is_calling)
        operator_admit(m);
    if (m->is_calling)
        return;
    zombie_step(m, now);
    if (m->link != NULL && mover_has_reason(m, now)) {
        MARK(client_leaves_a_gateway_that_lives);
        mover_leave(m, (uint32_t)prng_below(&ms->prng, CLUSTER_FOUNDERS));
    }
    if (m->link == NULL && now >= m->next_ns)
        mover_connect(m);
    if (m->link == NULL || !nbd_is_ready(m->link))
        return;
    for (uint32_t i = 0; i < BLOCKS; i++) {
        struct mover_block *b = &m->blocks[i];
        if (b->asked || (now < b->next_ns && !ms->stopping) || (!b->wants && b->looked))
            continue;
        if (!b->wants)
            block_choose(ms, b, ms->sweeps && i == BLOCKS - 1);
        block_ask(m, i);
    }
}

void movers_step(struct movers *ms)
{
    for (uint32_t i = 0; ms != NULL && i < MOVERS; i++)
        mover_step(&ms->all[i], sim_now(ms->run->sim));
}

void movers_stop(struct movers *ms)
{
    if (ms != NULL)
        ms->stopping = true;
}

bool movers_idle(const struct movers *ms)
{
    for (uint32_t i = 0; ms != NULL && i < MOVERS; i++) {
        for (uint32_t k = 0; k < BLOCKS; k++) {
            if (!ms->all[i].blocks[k].looked)
                return false;
        }
    }
    return true;
}

/* ---- All of them ---- */

struct movers *movers_create(struct run *r)
{
    struct movers *ms = mem_zalloc(sizeof(*ms));

    ms->run = r;
    prng_init(&ms->prng, mix64(r->result->seed ^ 0x6d6f766572ull));
    ms->vanish = run_knob(r, KNOB_SILENT, 1) != 0;
    ms->sweeps = run_knob(r, KNOB_SWEEPS, mix64(r->result->seed ^ 0x7377656570ull) % 8 == 0) != 0;
    list_init(&ms->links);
    for (uint32_t i = 0; i < HOSTS; i++) {
        ms->hosts[i] = sim_host_create(r->sim, HOST_FIRST + i);
        ms->loops[i] = sim_loop_create(ms->hosts[i]);
    }
    for (uint32_t i = 0; i < MOVERS; i++) {
        struct mover *m = &ms->all[i];
        m->movers = ms;
        m->node = i % CLUSTER_FOUNDERS;
        m->host = i % HOSTS;
        snprintf(m->name, sizeof(m->name), "mover.%u", i);
    }
    return ms;
}

bool movers_setup(struct movers *ms)
{
    const struct meta_command allow = {.kind = META_SETTING_SET,
                                       .setting_set = {.name = "config.nbd.allow", .value = "all"}};
    struct meta_result result;

    for (uint32_t i = 0; ms != NULL && i < MOVERS; i++) {
        ms->all[i].may_be_unnamed = !upgrade_has_reached_gateways(ms->run);
        struct meta_command image = {
            .kind = META_IMAGE_CREATE,
            .image_create = {.name = ms->all[i].name,
                             .size = ms->sweeps ? SWEPT_BYTES : IMAGE_BYTES,
                             .pool = ms->run->pool}};
        if (!cluster_command(&ms->run->cluster, 0, &image, &result))
            return false;
    }
    return ms == NULL || cluster_command(&ms->run->cluster, 0, &allow, &result);
}

void movers_free(struct movers *ms)
{
    if (ms == NULL)
        return;
    for (uint32_t i = 0; i < HOSTS; i++) {
        sim_host_crash(ms->hosts[i], false);
        if (i == 0 && ms->operator.remote != NULL)
            client_net_close(&ms->operator);
        loop_destroy(ms->loops[i]);
    }
    nbd_free_all(&ms->links);
    free(ms);
}
