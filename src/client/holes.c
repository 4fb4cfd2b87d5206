#include "client/internal.h"

#include <errno.h>
#include <stdlib.h>

#include "base/crc32c.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "meta/level.h"

/*
 * Skips holes when a range of many objects is zeroed, as when a new disk is formatted or a file is
 * truncated. Most of those objects may be *holes*, which have no data. So the client asks all of
 * the pool's primaries at once which of the next objects are holes, and sends zeros only to the
 * others.
 *
 * No data is missed. Only an object's primary reports it as a hole, under the rules for a read, so
 * it knows of every write that was acknowledged before the query. It does not report an object that
 * is being written. Such objects, and those of an OSD that does not reply or is not asked, are
 * zeroed by ordinary writes, which wait until their PG serves them.
 *
 * A reply has a bit for each of up to WIRE_HOLES_MAX objects. For a longer range, each primary also
 * tells its *gap*: how far all of its PGs are empty. If every PG's primary does so, by the same map
 * as ours, the shortest gap is passed at once.
 *
 * Operations take turns, so that one with much to zero does not delay one with nothing to do. A
 * turn ends at the last object that the replies cover, or after TURN_PARTS requests. The replies
 * are also valid for other operations that began before the query: users split long ranges, and
 * send several pieces at once.
 *
 * Other users send each piece only when the previous one is done: 32,768 pieces for a terabyte. So
 * if the first two pieces are consecutive, the query covers as many of the next objects as it can,
 * and its replies are reused for a short time. C10 in README.md says why that is safe.
 */

enum {
    WIDE_OBJECTS = 32, /* with more it is worth asking, … */
    WORTH_OBJECTS = 4, /* … if there are so many for each OSD */
    TURN_PARTS = 256,
    TURN_WORK = 32, /* of client_op.work_max: a question costs as much as so many objects */
};

struct holes_ask {
    struct client_lane *lane;
    bool is_due, in_flight;
    uint8_t *answer;
    struct rpc_call call;
    uint8_t body[WIRE_HOLES_SIZE];
};

static uint64_t object_last(const struct client_op *op)
{
    return op->file << META_FILE_SHIFT | (op->offset + op->len - 1) / op->handle->object_size;
}

static uint64_t object_next(const struct client_op *op)
{
    return op->file << META_FILE_SHIFT | (op->offset + op->cut) / op->handle->object_size;
}

bool client_op_is_wide(const struct client_op *op)
{
    return op->kind == CLIENT_ZERO && op->len / op->handle->object_size > WIDE_OBJECTS;
}

/* ---- What stays true for a moment ---- */

/* Only the pen's holder writes to the image, and no snapshot's data can come back to it. */
static bool pen_is_alone(const struct client *c, const struct client_handle *h)
{
    const struct map_image *row = map_image(c->map, h->id);

    return h->has_pen && c->id_state == CLIENT_ID_VALID && row != NULL && row->pen == c->id &&
           row->epoch == h->epoch && !row->many_writers && row->head == 0;
}

static bool holes_stay(const struct client_lane *l, const struct client_op *op)
{
    const struct client_holes *h = &l->holes;

    return loop_now(l->client->loop) < h->stay_ns && op->handle->epoch == h->epoch &&
           pen_is_alone(l->client, op->handle);
}

/* Both when it starts and when it ends: an answer that came in between may not know of it. */
void client_holes_see_write(struct client_lane *l, const struct client_op *op)
{
    struct client_holes *h = &l->holes;

    if (h->count == 0 || op->handle->id != h->image || op->len == 0 || !RULE(own_writes_in_holes))
        return;
    const uint64_t last = object_last(op), end = h->first + h->count;
    uint64_t i = op->file << META_FILE_SHIFT | op->offset / op->handle->object_size;
    i = i < h->first ? h->first : i;
    if (i <= last && i - h->first < h->gap && RULE(own_writes_end_gap))
        h->gap = (uint32_t)(i - h->first);
    for (; i <= last && i < end; i++)
        h->written[(i - h->first) / 8] |= (uint8_t)(1u << ((i - h->first) % 8));
}

void client_holes_forget(struct client_lane *l, const struct client_handle *handle)
{
    struct client_holes *h = &l->holes;

    if (h->handle == handle)
        h->handle = NULL;
    if (h->last == handle)
        h->last = NULL;
}

/* ---- Asking ---- */

/* Returns the gap that it tells. */
static uint32_t ask_take_answer(struct client_holes *h, const struct holes_ask *a)
{
    const struct slice body = a->call.reply_body;
    const bool has_gap = body.len == WIRE_HOLES_FAR_ANSWER;
    const bool is_whole = a->call.status == 0 && (has_gap || body.len == WIRE_HOLES_ANSWER);
    const uint32_t looked = is_whole ? get_u32(body.base) : 0;
    const uint32_t stay_ms = is_whole ? get_u32((const uint8_t *)body.base + 4) : 0;

    if (looked == 0 || looked > h->count || a->call.reply_data_len != (looked + 7) / 8)
        return 0;
    if (get_u32((const uint8_t *)body.base + 8) != crc32c(0, a->answer, (looked + 7) / 8))
        return 0;
    for (uint32_t i = 0; i < (looked + 7) / 8; i++)
        h->holes[i] |= a->answer[i];
    if (looked < h->known)
        h->known = looked;
    if (stay_ms != 0 && stay_ms <= WIRE_PEN_STAY_MS)
        h->stay_ns = h->asked_ns + stay_ms * NS_PER_MS;
    return has_gap ? get_u32((const uint8_t *)body.base + 12) : 0;
}

static void ask_on_answer(struct rpc_call *call)
{
    struct holes_ask *a = container_of(call, struct holes_ask, call);
    struct client_holes *h = &a->lane->holes;

    a->in_flight = false;
    const uint32_t gap = ask_take_answer(h, a);
    if (gap < h->gap && (gap > 0 || RULE(all_answers_for_gap)))
        h->gap = gap;
    if (--h->asks_left == 0)
        client_lane_wake(a->lane);
}

static void ask_start(struct client_lane *l, struct holes_ask *a, const struct map_osd *osd)
{
    const struct client_holes *h = &l->holes;
    const uint32_t flag = RULE(fresh_local_holes) ? client_fresh_flag(h->op->handle, osd->id) : 0;
    const struct wire_osd_holes body = {h->op->handle->id, h->first, h->op->handle->epoch,
                                        h->count | flag | (h->gap > 0 ? WIRE_HOLES_FAR : 0)};

    a->lane = l;
    if (a->answer == NULL)
        a->answer = mem_alloc_aligned(WIRE_HOLES_MAX / 8, WIRE_BLOCK);
    wire_osd_holes_put(a->body, &body);
    rpc_call_clear(&a->call);
    a->call.to = net_endpoint_make(NET_OSD, osd->id);
    a->call.kind = WIRE_OSD_HOLES;
    a->call.to_incarnation = osd->incarnation;
    a->call.revision = l->client->map->revision;
    a->call.body = (struct slice){a->body, sizeof(a->body)};
    a->call.data_buf = a->answer;
    a->call.data_buf_size = WIRE_HOLES_MAX / 8;
    a->call.deadline_ns = loop_now(l->client->loop) + CLIENT_TRY_MS * NS_PER_MS;
    a->call.done = ask_on_answer;
    a->in_flight = true;
    rpc_call_start(l->client->config.net, &a->call);
}

/* One for each OSD of the map. Nobody has been asked since the last answer came. */
static void holes_make_asks(struct client_lane *l)
{
    struct client_holes *h = &l->holes;
    const uint32_t count = l->client->map->osds_count;

    if (count > h->asks_count) {
        h->asks = mem_realloc(h->asks, count * sizeof(*h->asks));
        memset(h->asks + h->asks_count, 0, (count - h->asks_count) * sizeof(*h->asks));
        h->asks_count = count;
    }
    for (uint32_t i = 0; i < h->asks_count; i++)
        h->asks[i].is_due = false;
}

static const struct map_osd *leader_of(const struct map *map, const struct map_pg *pg)
{
    const struct map_osd *osd = pg->active ? map_osd(map, pg->primary) : NULL;

    return osd != NULL && osd->up ? osd : NULL;
}

/* Who leads none of the pool's PGs has nothing to say, and may not be reached: nobody waits for it. */
static uint32_t holes_find_leaders(struct client_lane *l)
{
    const struct map *map = l->client->map;
    const uint32_t pool = l->pool;
    const struct map_pg *pg = map_pg(map, (uint64_t)pool << 32);
    uint32_t count = 0;

    for (; pg != NULL && pg < map->pgs + map->pgs_count && pg->id >> 32 == pool; pg++) {
        const struct map_osd *osd = leader_of(map, pg);
        if (osd == NULL || l->holes.asks[osd - map->osds].is_due)
            continue;
        l->holes.asks[osd - map->osds].is_due = true;
        count++;
    }
    return count;
}

/* No PG is left out, and the nodes know the question. */
static bool gap_can_be_told(const struct client_lane *l)
{
    const struct map *map = l->client->map;
    const struct map_pg *pg = map_pg(map, (uint64_t)l->pool << 32);

    if (pg == NULL || (map->level < META_LEVEL_FAR_HOLES && RULE(level_of_gap)))
        return false;
    for (; pg < map->pgs + map->pgs_count && pg->id >> 32 == l->pool; pg++) {
        if (leader_of(map, pg) == NULL && RULE(all_leaders_for_gap))
            return false;
    }
    return true;
}

static void holes_ask(struct client_lane *l)
{
    struct client_holes *h = &l->holes;

    holes_make_asks(l);
    uint32_t leaders = holes_find_leaders(l);
    if (h->count < leaders * WORTH_OBJECTS)
        return;
    /* Where much is there, the turn ends early, and the rest of the answer is of no use. */
    const uint32_t enough = 4 * h->op->passed + leaders * WORTH_OBJECTS;
    if (h->op->passed != 0 && h->count > enough)
        h->count = h->known = enough;
    if (h->count == WIRE_HOLES_MAX && gap_can_be_told(l))
        h->gap = UINT32_MAX; /* each answer lowers it */
    h->asks_left = leaders;
    h->asked_ns = loop_now(l->client->loop);
    for (uint32_t i = 0; i < l->client->map->osds_count; i++) {
        if (h->asks[i].is_due)
            ask_start(l, &h->asks[i], &l->client->map->osds[i]);
    }
}

/* ---- Turns ---- */

/* The last object of `op`, or of those next in the queue that continue its range. */
static uint64_t object_last_queued(const struct client_op *op)
{
    const struct list *queue = &client_backlog_of(op)->ops;
    uint64_t last = object_last(op);

    for (const struct list *pos = op->link.next; pos != queue; pos = pos->next) {
        const struct client_op *o = container_of(pos, const struct client_op, link);
        if (o->handle != op->handle || o->cut != 0 || object_next(o) > last + 1 ||
            last - object_next(op) >= WIRE_HOLES_MAX)
            break;
        last = object_last(o) > last ? object_last(o) : last;
    }
    return last;
}

static bool turn_is_known(const struct client_lane *l, const struct client_op *op)
{
    const struct client_holes *h = &l->holes;
    const uint32_t known = h->gap > h->known ? h->gap : h->known;

    return op->handle == h->handle && object_next(op) >= h->first &&
           object_next(op) - h->first < known && (op->order <= h->order || holes_stay(l, op));
}

/* It goes on where the last one ended, and more may follow. */
static bool op_is_next(const struct client_lane *l, const struct client_op *op)
{
    return l->holes.last == op->handle && l->holes.last_end == op->offset + op->cut &&
           pen_is_alone(l->client, op->handle);
}

static uint32_t turn_count(const struct client_lane *l, const struct client_op *op)
{
    const struct client_handle *h = op->handle;
    const uint64_t last =
        op_is_next(l, op) ? (h->size - 1) / h->object_size : object_last_queued(op);
    const uint64_t count = last - object_next(op) + 1;

    return count < WIRE_HOLES_MAX ? (uint32_t)count : WIRE_HOLES_MAX;
}

static void turn_begin(struct client_lane *l, const struct client_op *op)
{
    struct client_holes *h = &l->holes;

    h->op = op;
    h->cut = 0;
    if (turn_is_known(l, op)) {
        MARK_IF(op->order > h->order, holes_are_known_from_before);
        return;
    }
    h->handle = op->handle;
    h->image = op->handle->id;
    h->epoch = op->handle->epoch;
    h->order = l->client->order_last;
    h->first = object_next(op);
    h->count = h->known = turn_count(l, op);
    h->gap = 0;
    h->stay_ns = 0;
    memset(h->holes, 0, sizeof(h->holes));
    memset(h->written, 0, sizeof(h->written));
    holes_ask(l);
}

/* The next object from `i` on that may hold something, or the end of what is known, gap included. */
static uint64_t holes_end(const struct client_holes *h, uint64_t i)
{
    uint32_t bits;

    check(h->asks_left == 0);
    i = i < h->gap ? h->gap : i;
    if (i >= h->known)
        return i;
    while (i < h->known && ((bits = h->holes[i / 8] & ~h->written[i / 8]) >> (i % 8) & 1) != 0)
        i += i % 8 == 0 && bits == UINT8_MAX ? 8 : 1;
    return i < h->known ? i : h->known;
}

static void turn_pass_holes(const struct client_holes *h, struct client_op *op)
{
    const uint64_t i = object_next(op) - h->first, next = holes_end(h, i);

    if (next == i)
        return;
    const uint64_t index = h->first + next - (op->file << META_FILE_SHIFT);
    op->cut = index * op->handle->object_size - op->offset;
    if (op->cut > op->len)
        op->cut = op->len;
}

/* It has done as much as it may, and ends here. */
static bool op_has_enough(struct client_op *op, uint32_t work)
{
    op->work += work;
    if (op->work_max == 0 || op->work <= op->work_max)
        return false;
    op->len = op->cut;
    return true;
}

enum client_turn client_holes_pass(struct client_lane *l, struct client_op *op)
{
    struct client_holes *h = &l->holes;

    if (h->asks_left == 0 && h->op != op)
        turn_begin(l, op);
    if (h->asks_left > 0)
        return CLIENT_TURN_WAIT;
    turn_pass_holes(h, op);
    if (op->cut == op->len)
        return CLIENT_TURN_CUT;
    if (h->cut == TURN_PARTS || object_next(op) - h->first >= h->known) {
        op->passed = h->cut == TURN_PARTS ? (uint32_t)(object_next(op) - h->first) : 0;
        h->op = NULL;
        h->handle = NULL; /* somebody may say more by now */
        return op_has_enough(op, TURN_WORK) ? CLIENT_TURN_CUT : CLIENT_TURN_OVER;
    }
    h->cut++;
    op_has_enough(op, 1);
    return CLIENT_TURN_CUT;
}

void client_holes_leave(struct client_lane *l, const struct client_op *op)
{
    l->holes.last = op->handle;
    l->holes.last_end = op->offset + op->cut;
    if (l->holes.op == op)
        l->holes.op = NULL;
}

/* A silent host would hold everybody up until the deadline. */
void client_holes_see_map(struct client_lane *l)
{
    struct client_holes *h = &l->holes;

    for (uint32_t i = 0; i < h->asks_count && h->asks_left > 0; i++) {
        struct holes_ask *a = &h->asks[i];
        const struct map_osd *osd = map_osd(l->client->map, (uint32_t)net_endpoint_id(a->call.to));
        bool is_gone = osd == NULL || !osd->up || osd->incarnation != a->call.to_incarnation;
        if (a->in_flight && is_gone)
            rpc_call_cancel(l->client->config.net, &a->call);
    }
}

void client_holes_free(struct client_lane *l)
{
    for (uint32_t i = 0; i < l->holes.asks_count; i++)
        free(l->holes.asks[i].answer);
    free(l->holes.asks);
}
