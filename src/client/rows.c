#include "client/internal.h"

#include <errno.h>

#include "base/crc32c.h"
#include "base/mark.h"
#include "base/mutant.h"

/*
 * Reads an erasure-coded object directly from its shards, so that data crosses the network once
 * (E17 in docs/design/DESIGN.md). A *row* is a stripe of one block on each shard. The client asks
 * the primary, and each OSD that has some of the range, in parallel.
 *
 * Only the primary's reply is authoritative, as for any read (R7). Each reply has a *name*, a
 * digest of the layers and versions that it was read from, and the rows of other OSDs are accepted
 * only if their name equals the primary's. This is a shortcut, tried once: after any failure, the
 * range is read through the primary, which can wait, reconstruct and repair.
 *
 * If one shard has the whole range, the holder of the image's write lease need not ask the primary
 * (C17, near.c).
 */

enum {
    SHARD_ANSWER_MS = 500,
    PAUSE_MS = 10000, /* after a shard was silent: the primary may reach it although we do not */
    BLOCKS_MAX = META_OBJECT_SIZE_MAX / WIRE_BLOCK,
};

/* Rows of a shard arrive in one piece, in the part's own memory: first those of its first block's shard. */
struct plan {
    uint32_t first, count;                                 /* blocks */
    uint32_t rows[META_MEMBERS_MAX], at[META_MEMBERS_MAX]; /* by position: how many, and where */
};

static void plan_make(const struct client_part *p, struct plan *plan)
{
    *plan = (struct plan){.first = p->offset / WIRE_BLOCK, .count = p->len / WIRE_BLOCK};
    for (uint32_t i = 0; i < plan->count; i++)
        plan->rows[code_position_of(&p->code, plan->first + i)]++;
    for (uint32_t i = 0, at = 0; i < p->code.k; i++) {
        const uint32_t position = (code_position_of(&p->code, plan->first) + i) % p->code.k;
        plan->at[position] = at;
        at += plan->rows[position];
    }
}

static uint8_t *block_at(const struct client_part *p, uint32_t i)
{
    return p->data + (size_t)i * WIRE_BLOCK;
}

/* ---- Asking ---- */

struct pool *client_legs(struct client *c)
{
    if (c->legs.count == 0) /* most clients never need them */
        pool_init(&c->legs, 2 * c->config.parts_max, sizeof(struct client_leg), 64);
    return &c->legs;
}

static void leg_on_answer(struct rpc_call *call)
{
    struct client_part *p = container_of(call, struct client_leg, call)->part;

    p->legs_left--;
    p->has_failed_leg = p->has_failed_leg || call->status != 0;
    if (p->legs_left == 0 || call->status != 0)
        loop_wake(p->client->loop, &p->task);
}

/* The checksums cover the blocks of all shards in their final places, so the client verifies them. */
static const struct relay_work no_work = {0};

static void leg_send(struct client_part *p, const struct plan *plan, uint32_t position,
                     const struct map_osd *osd)
{
    struct client *c = p->client;
    struct client_leg *leg = pool_get(&c->legs);
    const bool leads = osd->id == p->route.primary;
    struct wire_osd_io io;

    wire_osd_io_get(p->body, &io);
    io.flags |= (leads ? WIRE_OSD_LEADS : 0) | (p->near != 0 ? WIRE_OSD_NEAR : 0);
    if (leads && c->config.home != 0)
        io.flags |= client_fresh_flag(p->op->handle, osd->id);
    wire_osd_io_put(leg->body, &io);
    put_u32(leg->body + WIRE_OSD_IO_SIZE, position);
    leg->part = p;
    leg->position = position;
    leg->leads = leads;
    leg->next = p->legs;
    p->legs = leg;
    p->legs_left++;

    struct rpc_call *call = &leg->call;
    rpc_call_clear(call);
    call->to = net_endpoint_make(NET_OSD, osd->id);
    call->kind = WIRE_OSD_ROWS;
    call->pg = p->route.pg;
    call->epoch = p->route.epoch;
    call->to_incarnation = osd->incarnation;
    call->revision = client_near_revision(p);
    call->body = (struct slice){leg->body, sizeof(leg->body)};
    call->data_buf = plan->rows[position] > 0 ? block_at(p, plan->at[position]) : NULL;
    call->data_buf_size = plan->rows[position] * WIRE_BLOCK;
    call->deadline_ns =
        loop_turn_ns(c->loop) + (leads ? CLIENT_TRY_MS : SHARD_ANSWER_MS) * NS_PER_MS;
    call->done = leg_on_answer;
    if (!client_offer(p, call, &no_work))
        rpc_call_start(c->config.net, call);
}

/* By position, who is to be asked; how many. 0: one of them is away. */
static uint32_t find_holders(const struct client_part *p, const struct plan *plan,
                             const struct map_osd *osds[META_MEMBERS_MAX])
{
    const struct map *map = p->client->map;
    const struct map_pg *pg = map_pg(map, p->route.pg);
    uint32_t count = 0;
    bool has_primary = false;

    for (uint32_t position = 0; position < pg->holders_count; position++) {
        const uint32_t id = pg->holders[position];
        if (plan->rows[position] == 0 && id != p->route.primary)
            continue;
        osds[position] = map_osd(map, id);
        if (osds[position] == NULL || !osds[position]->up || !map_pg_has(pg, id))
            return 0;
        has_primary = has_primary || id == p->route.primary;
        count++;
    }
    return has_primary ? count : 0;
}

bool client_rows_ask(struct client_part *p)
{
    struct client *c = p->client;
    const struct map_pool *pool = map_pool(c->map, (uint32_t)(p->route.pg >> 32));
    const struct map_osd *osds[META_MEMBERS_MAX] = {NULL};
    struct plan plan;

    if ((p->offset | p->len) % WIRE_BLOCK != 0 || loop_turn_ns(c->loop) < c->legs_paused_ns)
        return false;
    const struct pool *legs = client_legs(c);
    p->code = (struct code){pool->data_shards, pool->replicas, pool->object_size / WIRE_BLOCK};
    plan_make(p, &plan);
    const uint32_t count = find_holders(p, &plan, osds);
    if (count == 0 || count > legs->count - legs->used)
        return false;
    p->legs_left = 0;
    p->has_failed_leg = false;
    const uint32_t first = code_position_of(&p->code, plan.first);
    if (plan.rows[first] == plan.count && osds[first]->id != p->route.primary &&
        client_near_begin(p, osds[first])) {
        leg_send(p, &plan, first, osds[first]);
        return true;
    }
    for (uint32_t position = 0; position < p->code.n; position++) {
        if (osds[position] != NULL && plan.rows[position] > 0)
            leg_send(p, &plan, position, osds[position]);
    }
    /* A primary without rows waits for no disk, so it is asked last. */
    for (uint32_t position = 0; position < p->code.n; position++) {
        if (osds[position] != NULL && plan.rows[position] == 0)
            leg_send(p, &plan, position, osds[position]);
    }
    return true;
}

void client_rows_cancel(struct client_part *p)
{
    for (struct client_leg *leg = p->legs; leg != NULL; leg = leg->next)
        rpc_call_cancel(p->client->config.net, &leg->call);
}

/* ---- Taking ---- */

static uint64_t leg_name(const struct client_leg *leg)
{
    return get_u64(leg->call.reply_body.base);
}

/* All have answered in full, and with the primary's name. */
static bool legs_agree(const struct client_part *p, uint64_t *name)
{
    for (const struct client_leg *leg = p->legs; leg != NULL; leg = leg->next) {
        if (leg->call.status != 0 || leg->call.reply_body.len != WIRE_ROWS_ANSWER)
            return false;
        *name = leg->leads || p->near != 0 ? leg_name(leg) : *name;
    }
    for (const struct client_leg *leg = p->legs; leg != NULL; leg = leg->next) {
        if (leg_name(leg) != *name && RULE(name_of_primary)) {
            MARK(rows_are_of_another_version);
            return false;
        }
        if (*name != WIRE_ROWS_HOLE && leg->call.reply_data_len != leg->call.data_buf_size)
            return false;
    }
    return true;
}

/* Block i is to be what is at from[i] now. Each is copied once, and one more for each cycle. */
static void blocks_sort(const struct client_part *p, uint32_t *from, uint32_t count)
{
    uint8_t spare[WIRE_BLOCK];

    for (uint32_t begin = 0; begin < count; begin++) {
        if (from[begin] == begin)
            continue;
        memcpy(spare, block_at(p, begin), WIRE_BLOCK);
        for (uint32_t i = begin, next; from[i] != i; i = next) {
            next = from[i];
            memcpy(block_at(p, i), next == begin ? spare : block_at(p, next), WIRE_BLOCK);
            from[i] = i;
        }
    }
}

/* Checksums are looked at where the blocks end up. */
static bool rows_take_blocks(const struct client_part *p)
{
    uint32_t from[BLOCKS_MAX], sums[META_MEMBERS_MAX] = {0};
    struct plan plan;

    plan_make(p, &plan);
    for (uint32_t i = 0; i < plan.count; i++)
        from[i] = plan.at[code_position_of(&p->code, plan.first + i)]++;
    blocks_sort(p, from, plan.count);
    for (uint32_t i = 0; i < plan.count; i++) {
        uint32_t *sum = &sums[code_position_of(&p->code, plan.first + i)];
        *sum = wire_rows_sum(*sum, crc32c_block(p->op->handle->root, p->object,
                                                code_row_of(&p->code, plan.first + i),
                                                block_at(p, i), WIRE_BLOCK));
    }
    for (const struct client_leg *leg = p->legs; leg != NULL; leg = leg->next) {
        if (get_u32((const uint8_t *)leg->call.reply_body.base + 8) != sums[leg->position]) {
            p->client->status.crc_errors_total++;
            return false;
        }
    }
    return true;
}

bool client_rows_take(struct client_part *p)
{
    struct client *c = p->client;
    uint64_t name = WIRE_ROWS_HOLE;
    bool is_read = legs_agree(p, &name);

    check(p->legs_left == 0);
    if (is_read && name == WIRE_ROWS_HOLE)
        memset(p->data, 0, p->len);
    else if (is_read)
        is_read = rows_take_blocks(p);
    if (p->near != 0)
        is_read = client_near_end(p, is_read ? 0 : -EAGAIN);
    while (p->legs != NULL) {
        struct client_leg *leg = p->legs;
        if (leg->call.status == -ETIMEDOUT && !leg->leads)
            c->legs_paused_ns = loop_turn_ns(c->loop) + PAUSE_MS * NS_PER_MS;
        p->legs = leg->next;
        pool_put(&c->legs, leg);
    }
    MARK_IF(is_read, rows_are_read_from_their_shards);
    c->status.shard_reads_total += is_read;
    c->status.shard_reads_in_vain_total += !is_read;
    return is_read;
}
