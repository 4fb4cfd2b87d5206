/*
 * Advances the merges of snapshot layers in batches (L9 in docs/design/DESIGN.md).
 *
 *   RESTING --> ASKING --> COMMITTING --> ANNOUNCING --> RESTING
 *                  '--nothing to commit--------------------^
 *
 * A *round* asks each primary of one pool about a batch of merges (osd/layers/fold_report.c). Every
 * PG of the pool is in exactly one question, so a layer is empty if all replies say so. One entry
 * then commits what the round has found. Nothing is kept from round to round, and the cluster state
 * skips outdated findings. So it is harmless if two nodes ask, or if one stops at any point.
 *
 * While the pool's merges wait for an absent disk (L10), a round can only drop empty lower layers.
 *
 * A *cycle* has rounds for all merges in the pools of this node: those in which it has the first
 * primary. The pause between two cycles grows for as long as they find nothing.
 */

#include "client/internal.h"

#include <stdlib.h>
#include <string.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "base/state.h"
#include "meta/level.h"
#include "meta/map/map_absent.h"

enum {
    ASK_MS = 1000,
    COMMIT_S = 3,
    PAUSE_MS_MIN = 5,
    PAUSE_MS_MAX = 200,
    PAUSE_PART = 32, /* of the time since the last finding */
};

static_assert((int)WIRE_MERGES_MAX <= (int)META_MERGE_STEPS_MAX, "one entry commits a round");

enum batch_state { BATCH_RESTING, BATCH_ASKING, BATCH_COMMITTING, BATCH_ANNOUNCING };

static const uint32_t batch_moves[] = {
    [BATCH_RESTING] = TO(BATCH_ASKING),
    [BATCH_ASKING] = TO(BATCH_COMMITTING) | TO(BATCH_RESTING),
    [BATCH_COMMITTING] = TO(BATCH_ANNOUNCING) | TO(BATCH_RESTING),
    [BATCH_ANNOUNCING] = TO(BATCH_RESTING),
};

struct batch_ask {
    struct merge_batch *batch;
    uint32_t pgs_count;
    uint8_t *body; /* NULL: the OSD leads no PG of the pool */
    struct rpc_call call;
};

struct merge_batch {
    struct client *client;
    struct task task;
    struct loop_timer pause;
    enum batch_state state;
    uint32_t waits;    /* calls in flight */
    uint64_t revision; /* the next round needs a map that shows the last entry */
    uint64_t found_ns; /* the last finding, or the first round; 0: there is no merge */
    /* The cycle has come to this pool, and to this layer in it; 0: it is at its beginning. */
    uint32_t pool, layer;

    /* The round. */
    uint32_t merges_count, asks_count;
    uint64_t departures; /* the pool's, when it began */
    struct wire_merge merges[WIRE_MERGES_MAX];
    uint8_t reports[WIRE_MERGES_MAX]; /* a bit for each kind of report that some PG has made */
    struct batch_ask *asks;           /* for each OSD of the map */
    struct meta_merge_step steps[WIRE_MERGES_MAX];
    struct meta_call call;
};

static void batch_move(struct merge_batch *b, enum batch_state next)
{
    check(state_may_move(batch_moves, b->state, next));
    b->state = next;
    loop_wake(b->client->loop, &b->task);
}

bool client_layers_wait(const struct client *c, uint32_t pool)
{
    return map_pool_awaited(c->map, pool) != 0 && RULE(commit_waits_for_absent);
}

/* ---- Choosing ---- */

static const struct map_osd *primary_of(const struct map *m, uint32_t pool, uint32_t number)
{
    const struct map_pg *pg = map_pg(m, (uint64_t)pool << 32 | number);

    return pg != NULL ? map_osd(m, pg->primary) : NULL;
}

/* Fills in the merges of the next round, and returns their pool. NULL: the cycle is over. */
static const struct map_pool *batch_choose(struct merge_batch *b)
{
    const struct map *m = b->client->map;

    b->merges_count = 0;
    if (map_config(m, SETTING_PAUSE_MERGE) != 0)
        return NULL;
    for (const struct map_pool *pool = m->pools; pool < m->pools + m->pools_count; pool++) {
        if (pool->id < b->pool || !map_pool_is_led_by(m, pool->id, b->client->config.node))
            continue;
        const uint32_t after = pool->id == b->pool ? b->layer : 0;
        for (uint32_t i = 0; i < m->layers_count && b->merges_count < WIRE_MERGES_MAX; i++) {
            const struct map_layer *l = &m->layers[i];
            if (l->folds && l->pool == pool->id && l->id > after)
                b->merges[b->merges_count++] = (struct wire_merge){l->id, l->parent};
        }
        if (b->merges_count > 0)
            return pool;
    }
    return NULL;
}

/* ---- Asking ---- */

static void batch_note_silence(struct merge_batch *b)
{
    for (uint32_t i = 0; i < b->merges_count && RULE(report_of_every_pg); i++)
        b->reports[i] |= 1u << WIRE_MERGE_PENDING;
}

static void batch_on_reply(struct rpc_call *call)
{
    struct merge_batch *b = container_of(call, struct batch_ask, call)->batch;
    const uint8_t *reports = call->reply_body.base;

    if (call->status == 0 && call->reply_body.len == b->merges_count) {
        for (uint32_t i = 0; i < b->merges_count; i++)
            b->reports[i] |=
                1u << (reports[i] <= WIRE_MERGE_LAST ? reports[i] : WIRE_MERGE_PENDING);
    } else {
        batch_note_silence(b);
    }
    b->waits--;
    loop_wake(b->client->loop, &b->task);
}

static void ask_add_pg(struct batch_ask *a, uint32_t number)
{
    const size_t len = wire_osd_merges_size(a->batch->merges_count, a->pgs_count++);

    a->body = mem_realloc(a->body, len + WIRE_MERGES_PG_SIZE);
    put_u32(a->body + len, number);
}

static void ask_start(struct batch_ask *a, uint32_t osd, const struct map_pool *pool)
{
    struct merge_batch *b = a->batch;
    struct client *c = b->client;

    wire_osd_merges_put(a->body, pool->id, pool->pg_count, b->merges, b->merges_count);
    rpc_call_clear(&a->call);
    a->call.to = net_endpoint_make(NET_OSD, osd);
    a->call.kind = WIRE_OSD_MERGES;
    a->call.revision = c->map->revision;
    a->call.body = (struct slice){a->body, wire_osd_merges_size(b->merges_count, a->pgs_count)};
    a->call.deadline_ns = loop_now(c->loop) + ASK_MS * NS_PER_MS;
    a->call.done = batch_on_reply;
    b->waits++;
    rpc_call_start(c->config.net, &a->call);
}

static void batch_ask(struct merge_batch *b, const struct map_pool *pool)
{
    const struct map *m = b->client->map;

    b->pool = pool->id;
    b->departures = pool->departures;
    b->layer = b->merges[b->merges_count - 1].upper;
    memset(b->reports, 0, sizeof(b->reports));
    b->asks_count = m->osds_count;
    b->asks = mem_zalloc(b->asks_count * sizeof(*b->asks));
    for (uint32_t i = 0; i < b->asks_count; i++)
        b->asks[i].batch = b;
    for (uint32_t i = 0; i < pool->pg_count; i++) {
        const struct map_osd *primary = primary_of(m, pool->id, i);
        if (primary != NULL)
            ask_add_pg(&b->asks[primary - m->osds], i);
        else
            batch_note_silence(b);
    }
    for (uint32_t i = 0; i < b->asks_count; i++) {
        if (b->asks[i].body != NULL)
            ask_start(&b->asks[i], m->osds[i].id, pool);
    }
    batch_move(b, BATCH_ASKING);
}

static void batch_free_asks(struct merge_batch *b)
{
    for (uint32_t i = 0; i < b->asks_count; i++)
        free(b->asks[i].body);
    free(b->asks);
    b->asks = NULL;
    b->asks_count = 0;
}

/* ---- Committing ---- */

static void batch_on_result(struct meta_call *call)
{
    struct merge_batch *b = container_of(call, struct merge_batch, call);

    b->waits--;
    loop_wake(b->client->loop, &b->task);
}

static void batch_submit(struct merge_batch *b, enum batch_state next, struct meta_command command)
{
    struct client *c = b->client;

    b->call = (struct meta_call){.loop = c->loop,
                                 .command = command,
                                 .deadline_ns = loop_now(c->loop) + COMMIT_S * NS_PER_S,
                                 .done = batch_on_result};
    b->waits++;
    batch_move(b, next);
    c->config.meta->submit(c->config.meta, &b->call);
}

/* One PG shows that a layer is used. That it is empty takes all of them. Returns 0 if neither is known. */
static enum meta_merge_finding finding_of(uint8_t reports)
{
    if (reports == 1u << WIRE_MERGE_UPPER_EMPTY)
        return META_MERGE_UPPER_EMPTY;
    if (reports == 1u << WIRE_MERGE_LOWER_EMPTY)
        return META_MERGE_LOWER_EMPTY;
    return (reports & 1u << WIRE_MERGE_LOWER_USED) != 0 ? META_MERGE_LOWER_USED : 0;
}

/* ---- The machine ---- */

static void batch_step_resting(struct merge_batch *b)
{
    struct loop *loop = b->client->loop;
    const uint64_t now = loop_now(loop);

    if (loop_timer_is_running(&b->pause) || b->client->map->revision < b->revision)
        return;
    const struct map_pool *pool = batch_choose(b);
    if (pool != NULL) {
        b->found_ns = b->found_ns != 0 ? b->found_ns : now;
        batch_ask(b, pool);
    } else if (b->layer != 0) {
        const uint64_t ms = PAUSE_MS_MIN + (now - b->found_ns) / NS_PER_MS / PAUSE_PART;
        b->pool = b->layer = 0;
        loop_timer_start(loop, &b->pause,
                         now + (ms < PAUSE_MS_MAX ? ms : PAUSE_MS_MAX) * NS_PER_MS);
    } else {
        b->found_ns = 0;
    }
}

static struct meta_command batch_command(const struct merge_batch *b, uint32_t count)
{
    if (b->client->map->level < META_LEVEL_ABSENT)
        return (struct meta_command){.kind = META_MERGES_ADVANCE,
                                     .merges_advance = {b->steps, count}};
    return (struct meta_command){.kind = META_LAYERS_ADVANCE,
                                 .layers_advance = {b->steps, count, b->pool, b->departures}};
}

static void batch_step_asking(struct merge_batch *b)
{
    const bool waits = client_layers_wait(b->client, b->pool);
    uint32_t count = 0;

    batch_free_asks(b);
    for (uint32_t i = 0; i < b->merges_count; i++) {
        const enum meta_merge_finding finding = finding_of(b->reports[i]);
        if (finding != 0 && (!waits || finding == META_MERGE_LOWER_EMPTY))
            b->steps[count++] =
                (struct meta_merge_step){b->merges[i].upper, b->merges[i].lower, finding};
    }
    MARK_IF(count > 1, merges_advance_together);
    if (count == 0)
        batch_move(b, BATCH_RESTING);
    else
        batch_submit(b, BATCH_COMMITTING, batch_command(b, count));
}

/* Other nodes learn of a commit from the next entry, so one follows that changes nothing. */
static void batch_step_committing(struct merge_batch *b)
{
    if (b->call.result.code != 0) {
        batch_move(b, BATCH_RESTING);
        return;
    }
    b->revision = b->call.result.revision;
    b->found_ns = loop_now(b->client->loop);
    batch_submit(b, BATCH_ANNOUNCING, (struct meta_command){.kind = META_LOOK});
}

static void batch_check(const struct merge_batch *b)
{
    check((b->asks != NULL) == (b->state == BATCH_ASKING));
    if (b->state == BATCH_RESTING)
        check(b->waits == 0);
    else
        check(b->merges_count > 0 && b->layer != 0 && !loop_timer_is_running(&b->pause));
}

static void batch_step(struct task *task)
{
    struct merge_batch *b = container_of(task, struct merge_batch, task);

    batch_check(b);
    if (b->waits > 0)
        return;
    switch (b->state) {
    case BATCH_RESTING:
        batch_step_resting(b);
        return;
    case BATCH_ASKING:
        batch_step_asking(b);
        return;
    case BATCH_COMMITTING:
        batch_step_committing(b);
        return;
    case BATCH_ANNOUNCING:
        batch_move(b, BATCH_RESTING);
        return;
    }
}

static void batch_on_pause(struct loop_timer *t)
{
    struct merge_batch *b = container_of(t, struct merge_batch, pause);

    loop_wake(b->client->loop, &b->task);
}

void client_merges_see_map(struct client *c)
{
    if (c->config.node == 0 || c->map->layers_count == 0)
        return;
    if (c->merges == NULL) {
        c->merges = mem_zalloc(sizeof(*c->merges));
        c->merges->client = c;
        task_init(&c->merges->task, batch_step);
        loop_timer_init(&c->merges->pause, batch_on_pause);
    }
    loop_wake(c->loop, &c->merges->task);
}

void client_merges_free(struct client *c)
{
    if (c->merges != NULL)
        batch_free_asks(c->merges);
    free(c->merges);
}
