#include "client/internal.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "meta/level.h"

/*
 * Ending an image epoch (R11).
 *
 *   BUMPING --the state has the next epoch--> ASKING --all PGs are done, or time is up--> LEAVING
 *      +----------refused, or time is up---------------------------------------------------^
 *
 * An attempt at a snapshot (snapshot.c) asks the same of all writes, in the epoch that is: it begins
 * with ASKING. So does a fence that only drains an epoch which a command has ended.
 *
 * A PG is done when the OSD that serves it says so (osd/fence.c); or when a map that knows the new
 * epoch shows that it was activated since, or that it is inactive. In the last case, a deposed
 * primary that does not know it yet may still complete an older write, until its members have made
 * their next promise. But nobody has read anything from the PG since then, and whoever does will
 * find the write settled.
 *
 * Whoever takes the pen needs the word of one OSD, whatever the map shows: of the one that serves the
 * image's first object. It may have promised that the pen stays where it is (osd/pen.c). The first
 * writers of an image that has many of them since a moment ago need this word too, and nothing else
 * (`shares`). It only counts from an OSD that knows of the change, and so promises nothing new.
 * Other fences ask for it if somebody serves that object: then whoever had the pen reads no more (C17).
 */

enum {
    FENCE_ROUND_MS = 10,
    FENCE_ROUND_MAX_MS = 200, /* of a flatten: OSDs remember for longer what they have done */
    FENCE_SOON_MS = 20,
    FENCE_TRY_MS = 500
};

enum fence_state { FENCE_BUMPING, FENCE_ASKING, FENCE_LEAVING };

struct fence_ask {
    struct client_fence *fence;
    uint32_t osd;
    bool in_flight;
    uint64_t next_ns;
    uint32_t first, count; /* PGs it is about */
    struct rpc_call call;
    uint8_t body[WIRE_FENCE_SIZE];
};

static void fence_leave(struct client_fence *f, int result)
{
    struct client *c = f->client;

    if (f->state == FENCE_LEAVING)
        return;
    f->state = FENCE_LEAVING;
    f->result = result;
    loop_timer_stop(c->loop, &f->timer);
    for (uint32_t i = 0; i < f->asks_count; i++) {
        if (f->asks[i].in_flight)
            rpc_call_cancel(c->config.net, &f->asks[i].call);
    }
    loop_wake(c->loop, &f->task);
}

void client_fence_free(struct client_fence *f)
{
    list_remove(&f->link);
    free(f->pgs);
    free(f->asks);
}

/* The fence belongs to its owner again; `f` must not be used after this. */
static void fence_finish(struct client_fence *f)
{
    struct fence_pg *pgs = f->pgs;
    struct fence_ask *asks = f->asks;

    task_cancel(&f->task);
    list_remove(&f->link);
    f->done(f);
    free(pgs);
    free(asks);
}

static void fence_on_timer(struct loop_timer *t)
{
    struct client_fence *f = container_of(t, struct client_fence, timer);

    loop_wake(f->client->loop, &f->task);
}

static void fence_on_bumped(struct meta_call *call)
{
    struct client_fence *f = container_of(call, struct client_fence, call);

    f->call_is_done = true;
    loop_wake(f->client->loop, &f->task);
}

/*
 * Nodes learn that an entry is committed from the next entry, or from a heartbeat of the leader. So
 * we add an entry that changes nothing, and nobody has to wait for the heartbeat.
 *
 * client_look_start() adds the same entry, but it also waits until the map shows it, however long
 * that takes. A fence has to end at its deadline, and fence_step_asking() looks at each map anyway.
 */
static void fence_on_looked(struct meta_call *call)
{
    struct client_fence *f = container_of(call, struct client_fence, look);

    f->is_looking = false;
    loop_wake(f->client->loop, &f->task);
}

static void fence_look(struct client_fence *f)
{
    struct client *c = f->client;

    f->look = (struct meta_call){.loop = c->loop,
                                 .command = {.kind = META_LOOK},
                                 .deadline_ns = f->deadline_ns,
                                 .done = fence_on_looked};
    f->is_looking = true;
    c->config.meta->submit(c->config.meta, &f->look);
}

/* ---- Asking ---- */

static void fence_pg_done(struct client_fence *f, uint32_t number)
{
    f->pgs_left -= !f->pgs[number].done;
    f->pgs[number].done = true;
}

static void fence_begin_asking(struct client_fence *f, const struct map *map, uint64_t pool)
{
    const struct map_pool *p = map_pool(map, (uint32_t)pool);

    check(p != NULL);
    f->pgs_count = f->pgs_left = p->pg_count;
    f->pgs = mem_zalloc(f->pgs_count * sizeof(*f->pgs));
    f->pg_first = (uint32_t)map_pg_of(p, map_image(map, f->image), 0);
    for (uint32_t i = 0; i < f->pgs_count; i++) {
        const struct map_pg *pg = map_pg(map, pool << 32 | i);
        if (pg != NULL)
            f->pgs[i].activated = pg->activated;
        if (f->shares && i != f->pg_first)
            fence_pg_done(f, i);
    }
    /* An OSD that is added later serves no PG that was not activated later. */
    f->asks_count = map->osds_count;
    f->asks = mem_zalloc((f->asks_count + 1) * sizeof(*f->asks));
    for (uint32_t i = 0; i < f->asks_count; i++) {
        f->asks[i].fence = f;
        f->asks[i].osd = map->osds[i].id;
    }
}

/* A PG that is split off may have writes on their way too. It is done when it is active. */
static void fence_see_splits(struct client_fence *f, const struct map *map, uint32_t pool)
{
    const uint32_t count = map_pool(map, pool)->pg_count;

    if (f->attempt == 0 || f->flattens || count <= f->pgs_count)
        return;
    f->pgs = mem_realloc(f->pgs, count * sizeof(*f->pgs));
    memset(f->pgs + f->pgs_count, 0, (count - f->pgs_count) * sizeof(*f->pgs));
    f->pgs_left += count - f->pgs_count;
    f->pgs_count = count;
}

static struct fence_ask *fence_ask_of(struct client_fence *f, uint32_t osd)
{
    uint32_t low = 0, high = f->asks_count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (f->asks[middle].osd == osd)
            return &f->asks[middle];
        if (f->asks[middle].osd < osd)
            low = middle + 1;
        else
            high = middle;
    }
    return NULL;
}

/* Whom we ask first may be only a moment behind us. But a flatten may take hours. */
static uint64_t fence_round_ns(const struct client_fence *f)
{
    const uint64_t asked_ms = (loop_now(f->client->loop) - f->bumped_ns) / NS_PER_MS;
    uint64_t ms = asked_ms < FENCE_SOON_MS ? 1 : FENCE_ROUND_MS;

    if (f->flattens && asked_ms / 4 > ms)
        ms = asked_ms / 4 < FENCE_ROUND_MAX_MS ? asked_ms / 4 : FENCE_ROUND_MAX_MS;
    return ms * NS_PER_MS;
}

static void fence_on_answer(struct rpc_call *call)
{
    struct fence_ask *a = container_of(call, struct fence_ask, call);
    struct client_fence *f = a->fence;
    struct loop *l = f->client->loop;
    const uint8_t *bits = call->reply_body.base;
    uint32_t left = f->pgs_left;
    bool is_new = !f->shares || call->reply_revision >= f->revision;

    a->in_flight = false;
    if (RULE(revision_of_fence))
        client_near_hear(f->client, call);
    if (f->state == FENCE_ASKING && call->status == 0 && is_new &&
        call->reply_body.len == (a->count + 7) / 8) {
        for (uint32_t i = 0; i < a->count; i++) {
            if ((bits[i / 8] >> (i % 8) & 1) != 0)
                fence_pg_done(f, a->first + i);
        }
    }
    a->next_ns = f->pgs_left < left ? 0 : loop_now(l) + fence_round_ns(f);
    loop_wake(l, &f->task);
}

/* About as many PGs as one message may be about, from this one on. */
static void fence_ask_for(struct client_fence *f, struct fence_ask *a, uint32_t first)
{
    struct client *c = f->client;
    uint32_t left = f->pgs_count - first;

    a->first = first;
    a->count = left < WIRE_FENCE_PGS_MAX ? left : WIRE_FENCE_PGS_MAX;
    struct wire_osd_fence body = {f->image, f->epoch_next, a->first, a->count, f->attempt};
    if (f->flattens)
        body.image_epoch = f->pgs_count | WIRE_FENCE_FLATTENS;
    wire_osd_fence_put(a->body, &body);
    rpc_call_clear(&a->call);
    a->call.to = net_endpoint_make(NET_OSD, a->osd);
    a->call.kind = WIRE_OSD_FENCE;
    a->call.revision = c->map->revision;
    a->call.body = (struct slice){a->body, sizeof(a->body)};
    a->call.deadline_ns = loop_now(c->loop) + FENCE_TRY_MS * NS_PER_MS;
    a->call.done = fence_on_answer;
    a->in_flight = true;
    rpc_call_start(c->config.net, &a->call);
}

/* Of its primary, who may have promised that the pen stays. */
static bool fence_needs_word(struct client_fence *f, const struct map_pg *pg)
{
    if ((uint32_t)pg->id != f->pg_first || !RULE(word_of_the_first))
        return false;
    if (map_image(f->client->map, f->image)->volume != 0)
        return false;
    return f->takes_pen || f->shares ||
           (f->attempt == 0 && pg->active && fence_ask_of(f, pg->primary) != NULL);
}

static void fence_look_at_pgs(struct client_fence *f, const struct map *map, uint64_t pool)
{
    uint64_t now = loop_now(f->client->loop);

    for (uint32_t i = 0; i < f->pgs_count; i++) {
        const struct map_pg *pg = f->pgs[i].done ? NULL : map_pg(map, pool << 32 | i);
        if (pg == NULL)
            continue;
        /* Whoever led it may have writes on their way. */
        if (f->attempt != 0 && !pg->active && RULE(snapshot_waits_for_pgs))
            continue;
        if (!f->flattens && !fence_needs_word(f, pg) &&
            (!pg->active || pg->activated != f->pgs[i].activated)) {
            MARK_IF(!pg->active, fence_of_an_inactive_pg);
            f->pgs[i].inactive = !pg->active;
            MARK_IF(pg->active, fence_of_a_pg_activated_since);
            fence_pg_done(f, i);
            continue;
        }
        struct fence_ask *a = fence_ask_of(f, pg->primary);
        if (a != NULL && !a->in_flight && now >= a->next_ns)
            fence_ask_for(f, a, i);
    }
}

static void fence_step_asking(struct client_fence *f)
{
    struct client *c = f->client;
    const struct map *map = c->map;
    const struct map_image *image = map != NULL ? map_image(map, f->image) : NULL;

    if (map != NULL && image == NULL && f->image <= map->image_last) {
        fence_leave(f, -ENOENT);
        return;
    }
    bool known = image != NULL && image->epoch + MUTANT(fence_before_the_map) >= f->epoch_next &&
                 (f->flattens || image->pending == f->attempt);
    if (known || (image != NULL && MUTANT(fence_by_old_map))) {
        if (f->pgs == NULL)
            fence_begin_asking(f, map, image->pool);
        fence_see_splits(f, map, image->pool);
        fence_look_at_pgs(f, map, image->pool);
        if (f->pgs_left == 0) {
            fence_leave(f, 0);
            return;
        }
    }
    uint64_t now = loop_now(c->loop), next_ns = now + fence_round_ns(f);
    if (now >= f->deadline_ns)
        fence_leave(f, -ETIMEDOUT);
    else
        loop_timer_start(c->loop, &f->timer, next_ns < f->deadline_ns ? next_ns : f->deadline_ns);
}

/* ---- The machine ---- */

static void fence_step_bumping(struct client_fence *f)
{
    if (!f->call_is_done)
        return;
    if (f->call.result.code != 0) {
        fence_leave(f, f->call.result.code);
        return;
    }
    f->epoch_next = (uint32_t)f->call.result.id;
    f->bumped_ns = loop_now(f->client->loop);
    f->state = FENCE_ASKING;
    fence_look(f);
    fence_step_asking(f);
}

static void fence_check(const struct client_fence *f)
{
    switch ((enum fence_state)f->state) {
    case FENCE_BUMPING:
        check(f->pgs == NULL && !f->is_looking);
        break;
    case FENCE_ASKING:
        check(f->call_is_done && f->result == 0 && f->pgs_left <= f->pgs_count);
        break;
    case FENCE_LEAVING:
        check(f->call_is_done && (f->result != 0 || f->pgs_left == 0));
        check(!loop_timer_is_running(&f->timer));
        break;
    }
}

static void fence_step(struct task *task)
{
    struct client_fence *f = container_of(task, struct client_fence, task);

    fence_check(f);
    switch ((enum fence_state)f->state) {
    case FENCE_BUMPING:
        fence_step_bumping(f);
        return;
    case FENCE_ASKING:
        fence_step_asking(f);
        return;
    case FENCE_LEAVING:
        for (uint32_t i = 0; i < f->asks_count; i++) {
            if (f->asks[i].in_flight)
                return;
        }
        if (!f->is_looking)
            fence_finish(f);
        return;
    }
}

static struct meta_command fence_command(const struct client_fence *f)
{
    const struct client *c = f->client;

    if (!f->takes_pen)
        return (struct meta_command){.kind = META_IMAGE_FENCE,
                                     .image_fence = {.image = f->image, .epoch = f->epoch}};
    if (f->host == NULL || c->map->level < META_LEVEL_LOCKOUT)
        return (struct meta_command){.kind = META_IMAGE_PEN,
                                     .image_pen = {.image = f->image,
                                                   .epoch = f->epoch,
                                                   .attachment = f->attachment,
                                                   .path = f->path,
                                                   .client = c->id}};
    struct meta_image_lease lease = {.image = f->image,
                                     .client = c->id,
                                     .path = f->path,
                                     .epoch = f->epoch,
                                     .attachment = f->attachment,
                                     .host_node = f->host->node,
                                     .name = f->name};
    memcpy(lease.host_ip, f->host->ip, sizeof(lease.host_ip));
    return (struct meta_command){.kind = META_IMAGE_LEASE, .image_lease = lease};
}

void client_fence_start(struct client *c, struct client_fence *f)
{
    check(f->done != NULL && f->deadline_ns != 0 && (f->host == NULL || f->takes_pen));

    f->client = c;
    f->result = 0;
    f->epoch_next = 0;
    f->state = FENCE_BUMPING;
    f->pgs = NULL;
    f->asks = NULL;
    f->pgs_count = f->pgs_left = f->asks_count = 0;
    f->call_is_done = f->is_looking = false;
    task_init(&f->task, fence_step);
    loop_timer_init(&f->timer, fence_on_timer);
    list_init(&f->link);
    list_push(&c->fences, &f->link);
    f->revision = c->map != NULL ? c->map->revision : 0;
    if (f->attempt != 0 || f->shares || f->drains) {
        f->epoch_next = f->attempt != 0 ? 0 : f->epoch + f->drains;
        f->bumped_ns = loop_now(c->loop);
        f->call_is_done = true;
        f->state = FENCE_ASKING;
        loop_wake(c->loop, &f->task);
        return;
    }
    f->call = (struct meta_call){
        .loop = c->loop,
        .command = fence_command(f),
        .deadline_ns = f->deadline_ns,
        .done = fence_on_bumped,
    };
    memcpy(f->call.command.request_id, f->request_id, sizeof(f->request_id));
    c->config.meta->submit(c->config.meta, &f->call);
}

void client_fence_see_map(struct client *c)
{
    list_for_each (pos, &c->fences) {
        struct client_fence *f = container_of(pos, struct client_fence, link);
        if (f->state == FENCE_ASKING)
            loop_wake(c->loop, &f->task);
    }
}
