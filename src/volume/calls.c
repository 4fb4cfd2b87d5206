#include "volume/volume.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mutant.h"
#include "base/pool.h"
#include "meta/level.h"
#include "volume/account.h"
#include "volume/snapdir.h"
#include "volume/wire.h"

/*
 * A call: WAITING --its time has come, and the volume has an owner--> SENT --answered--> done
 *            ^                                                          |
 *            +----------not now, not here, lost, or owned by another----+
 *
 * Calls beyond a volume's share of CALLS_MAX queue. A call that changes something and has no id
 * gets one when it begins. These ids rise; the floor is the id of the oldest call that is not done.
 */

enum {
    CALLS_MAX = 1536,
    CALLS_AGAIN_MS = 5,
    CALLS_AGAIN_MS_MAX = 100,
    CALLS_TRY_MS = 5000,
    CALLS_LOOK_MS = 100,           /* so often, whether the map names another owner */
    CALLS_REQUEST_ROOM = 28 << 10, /* the rare longer request is allocated */
    IO_MAP_AGAIN_MS = 1,
    IO_HELD_AGAIN_MS = 10,
    IO_MAP_MS = 5000, /* the owner knows of its epoch by a map, and ours is not far behind */
};

enum call_state { CALL_WAITING, CALL_SENT };

struct call {
    struct volumes *volumes;
    struct volume_call *pub;
    struct list link; /* in volumes.changing, if it has an id of ours */
    enum call_state state;
    bool answered; /* the rpc came back */
    bool was_sent, is_cancelled;
    struct account *account;
    uint64_t id; /* ours; 0: it has its own, or needs none */
    uint32_t tries;
    struct task task;
    struct loop_timer timer;
    struct rpc_call rpc;
    struct list long_link; /* in volumes.long_calls, unless `body` is `room` */
    uint8_t *body, room[VOLUMES_HEAD + CALLS_REQUEST_ROOM];
};

/* The image of a volume in one epoch. */
struct handle {
    struct list link;
    uint32_t volume, epoch, ops;
    uint32_t snapshot; /* 0: the live volume */
    struct client_handle *image;
};

/* WAITING, for a map that shows its epoch and does not hold the volume --> MOVING --> ENDED */
enum io_state { IO_ENDED, IO_WAITING, IO_MOVING };

/* What is in volume_io.priv. */
struct io {
    struct volumes *volumes;
    struct volume_io *pub;
    struct handle *handle;
    enum io_state state;
    struct task task;
    struct loop_timer timer;
    uint64_t deadline_ns; /* for the map that shows its epoch */
    struct client_op op;
};
static_assert(sizeof(struct io) <= sizeof(((struct volume_io *)0)->priv), "it fits");

struct call_link { /* what is in volume_call.priv */
    struct ledger_waiter waiter;
    struct call *call; /* NULL: it queues, or is done */
    struct task cancelled;
    struct loop *loop;
    struct volume_call *pub;
};
static_assert(sizeof(struct call_link) <= sizeof(((struct volume_call *)0)->priv), "it fits");

struct volumes {
    struct list long_calls;
    struct volumes_config config;
    struct loop *loop;
    uint64_t client, id_last;
    struct pool calls;
    struct list changing; /* struct call, by id */
    struct ledger ledger; /* of `calls` */
    struct list handles;
};

/* ---- Calls ---- */

static void call_begin(struct volumes *v, struct volume_call *pub, struct account *account);

static struct call_link *link_of(struct volume_call *pub)
{
    return (struct call_link *)pub->priv;
}

static void calls_begin_queued(struct volumes *v)
{
    for (struct ledger_waiter *w; (w = ledger_next(&v->ledger)) != NULL;) {
        call_begin(v, container_of(w, struct call_link, waiter)->pub, w->account);
        ledger_stop_waiting(w);
    }
}

/* The call is its owner's again. */
static void call_end(struct call *c, int result)
{
    struct volumes *v = c->volumes;
    struct volume_call *pub = c->pub;

    loop_timer_stop(v->loop, &c->timer);
    task_cancel(&c->task);
    list_remove(&c->link);
    if (c->body != c->room) {
        list_remove(&c->long_link);
        free(c->body);
    }
    account_refund(c->account, 1);
    pool_put(&v->calls, c);
    link_of(pub)->call = NULL;
    calls_begin_queued(v);
    pub->result = result;
    pub->done(pub);
}

static void call_on_timer(struct loop_timer *t)
{
    struct call *c = container_of(t, struct call, timer);
    loop_wake(c->volumes->loop, &c->task);
}

static void call_on_answer(struct rpc_call *rpc)
{
    struct call *c = container_of(rpc, struct call, rpc);

    c->answered = true;
    loop_wake(c->volumes->loop, &c->task);
}

static void call_wait(struct call *c)
{
    struct loop *l = c->volumes->loop;
    uint64_t ms = (uint64_t)CALLS_AGAIN_MS << (c->tries < 5 ? c->tries : 5);

    if (ms > CALLS_AGAIN_MS_MAX)
        ms = CALLS_AGAIN_MS_MAX;
    c->tries++;
    c->state = CALL_WAITING;
    loop_timer_start(l, &c->timer, loop_now(l) + ms * NS_PER_MS);
}

static uint64_t call_floor(const struct volumes *v)
{
    if (MUTANT(floor_above_open_calls))
        return v->id_last;
    return list_empty(&v->changing) ? v->id_last + 1
                                    : container_of(v->changing.next, struct call, link)->id;
}

static uint32_t conn_age_ms(const struct volumes *v, uint64_t conn_ns)
{
    uint64_t ms = (loop_now(v->loop) - conn_ns) / NS_PER_MS;

    return ms < UINT32_MAX ? (uint32_t)ms : UINT32_MAX;
}

static void call_look_later(struct call *c)
{
    struct loop *l = c->volumes->loop;

    loop_timer_start(l, &c->timer, loop_now(l) + CALLS_LOOK_MS * NS_PER_MS);
}

static void call_send(struct call *c, uint32_t owner)
{
    struct volumes *v = c->volumes;
    struct volume_call *pub = c->pub;
    uint64_t end = loop_now(v->loop) + CALLS_TRY_MS * NS_PER_MS;
    bool is_ours = c->id != 0 || pub->write != 0;
    struct volumes_head head = {.volume = (uint32_t)pub->volume,
                                .write = pub->write,
                                .client = is_ours ? v->client : pub->client,
                                .id = c->id != 0 ? c->id : pub->id,
                                .floor = c->id != 0 ? call_floor(v) : 0,
                                .ticket = pub->ticket,
                                .level = (uint16_t)client_map(v->config.client)->level,
                                .changes = pub->changes};

    if (pub->write != 0)
        head.age_ms = conn_age_ms(v, pub->conn_ns);
    head.needs_proof = head.level >= META_LEVEL_FRESH_READS &&
                       meta_map_is_in_doubt(v->config.meta, loop_turn_ns(v->loop)) &&
                       RULE(proof_in_doubt);
    volumes_head_put(c->body, &head);
    rpc_call_clear(&c->rpc);
    c->rpc.to = net_endpoint_make(NET_VOLUMES, owner);
    c->rpc.kind = VOLUMES_REQUEST;
    c->rpc.body = (struct slice){c->body, VOLUMES_HEAD + pub->request.len};
    c->rpc.data_buf = pub->reply;
    c->rpc.data_buf_size = pub->reply_size;
    c->rpc.deadline_ns = end < pub->deadline_ns && !pub->slow ? end : pub->deadline_ns;
    c->rpc.done = call_on_answer;
    c->answered = false;
    c->was_sent = true;
    c->state = CALL_SENT;
    call_look_later(c);
    rpc_call_start(v->config.net, &c->rpc);
}

static void call_step_waiting(struct call *c)
{
    struct volumes *v = c->volumes;
    const struct map *map = client_map(v->config.client);

    if (c->is_cancelled || loop_now(v->loop) >= c->pub->deadline_ns) {
        call_end(c, c->is_cancelled ? -EINTR : -ETIMEDOUT);
        return;
    }
    if (loop_timer_is_running(&c->timer))
        return;
    const struct map_volume *row = map != NULL ? map_volume(map, (uint32_t)c->pub->volume) : NULL;
    if (map != NULL && row == NULL)
        call_end(c, -ENOENT);
    else if (row == NULL || row->owner == 0)
        call_wait(c);
    else
        call_send(c, row->owner);
}

/* If the owner's host has lost its power, the map may say so long before the net does. */
static void call_look(struct call *c)
{
    struct volumes *v = c->volumes;
    const struct map_volume *row =
        map_volume(client_map(v->config.client), (uint32_t)c->pub->volume);

    if (row != NULL && row->owner == net_endpoint_id(c->rpc.to))
        call_look_later(c);
    else
        rpc_call_cancel(v->config.net, &c->rpc);
}

static void call_step_sent(struct call *c)
{
    const struct rpc_call *rpc = &c->rpc;

    if (!c->answered) {
        if (!loop_timer_is_running(&c->timer))
            call_look(c);
        return;
    }
    loop_timer_stop(c->volumes->loop, &c->timer);
    if (rpc->answered && rpc->status == 0 && rpc->reply_body.len >= 4) {
        const uint8_t *body = rpc->reply_body.base;
        c->pub->reply_len = rpc->reply_data_len;
        c->pub->owner_epoch = get_u32(body);
        c->pub->owner_node = (uint32_t)net_endpoint_id(rpc->to);
        bool is_of_write = rpc->reply_body.len >= 12;
        c->pub->copy_ms = is_of_write ? get_u32(body + 4) : UINT32_MAX;
        c->pub->known_ms = is_of_write ? get_u32(body + 8) : UINT32_MAX;
        call_end(c, 0);
    } else if (rpc->answered && rpc->status != -EAGAIN) {
        call_end(c, rpc->status < 0 ? rpc->status : -EPROTO);
    } else {
        call_wait(c);
    }
}

static void call_step(struct task *task)
{
    struct call *c = container_of(task, struct call, task);

    check((c->id != 0) == !list_empty(&c->link));
    if (c->state == CALL_WAITING)
        call_step_waiting(c);
    else
        call_step_sent(c);
}

static void call_begin(struct volumes *v, struct volume_call *pub, struct account *account)
{
    struct call *c = pool_get(&v->calls);

    check(c != NULL);
    account_charge(account, 1);
    link_of(pub)->call = c;
    c->account = account;
    c->was_sent = c->is_cancelled = false;
    c->volumes = v;
    c->pub = pub;
    c->state = CALL_WAITING;
    c->tries = 0;
    c->id = 0;
    list_init(&c->link);
    task_init(&c->task, call_step);
    loop_timer_init(&c->timer, call_on_timer);
    c->body = c->room;
    if (pub->request.len > CALLS_REQUEST_ROOM) {
        c->body = mem_zalloc(VOLUMES_HEAD + pub->request.len);
        list_init(&c->long_link);
        list_push(&v->long_calls, &c->long_link);
    }
    if (pub->request.len > 0)
        memcpy(c->body + VOLUMES_HEAD, pub->request.base, pub->request.len);
    if (pub->repeats || (pub->changes && pub->client == 0 && pub->id == 0)) {
        c->id = ++v->id_last;
        list_push(&v->changing, &c->link);
    }
    loop_wake(v->loop, &c->task);
}

void volume_call_start(struct volumes *v, struct volume_call *pub)
{
    struct account *account =
        volume_account(&v->ledger, client_map(v->config.client), (uint32_t)pub->volume);

    check(pub->done != NULL && pub->deadline_ns != 0 &&
          pub->request.len <= NET_BODY_MAX - VOLUMES_HEAD);
    pub->reply_len = 0;
    pub->owner_epoch = 0;
    *link_of(pub) = (struct call_link){.loop = v->loop, .pub = pub};
    if (account_allows(account, 1))
        call_begin(v, pub, account);
    else
        ledger_wait(&link_of(pub)->waiter, account);
}

static void link_on_cancelled(struct task *task)
{
    struct volume_call *pub = container_of(task, struct call_link, cancelled)->pub;

    pub->result = -EINTR;
    pub->done(pub);
}

/* An attempt in flight is left to end by itself, since aborting it can cost the connection. */
void volume_call_cancel(struct volume_call *pub)
{
    struct call_link *l = link_of(pub);

    if (l->waiter.account != NULL) {
        ledger_stop_waiting(&l->waiter);
        task_init(&l->cancelled, link_on_cancelled);
        loop_wake(l->loop, &l->cancelled);
    } else if (l->call != NULL) {
        const bool has_effects = pub->changes || pub->repeats || pub->write != 0;
        l->call->is_cancelled = !has_effects || !l->call->was_sent;
    }
}

/* ---- Bytes ---- */

static void handle_put(struct handle *i)
{
    if (--i->ops > 0)
        return;
    list_remove(&i->link);
    client_handle_close(i->image);
    free(i);
}

/* The handle of the newest epoch: one that is older ends with its last op. What was allowed in
 * `epoch` (0: in any) must not be done in a later one; and waits (-EAGAIN) for its map.
 * -EBUSY: the volume moves to another pool just now. */
static int handle_get(struct volumes *v, const struct volume_io *io, struct handle **out)
{
    const uint32_t volume = (uint32_t)io->volume, epoch = io->epoch;
    const struct map *map = client_map(v->config.client);
    const struct map_volume *row = map != NULL ? map_volume(map, volume) : NULL;
    const struct map_image *now = row != NULL ? map_image(map, row->image) : NULL;

    if (now == NULL)
        return map == NULL ? -EAGAIN : -ENOENT;
    if (epoch != 0 && epoch != now->epoch)
        return epoch < now->epoch ? -EKEYREVOKED : -EAGAIN;
    if (map_is_rolled_back_since(map, now->id, io->named_epoch))
        return -ESTALE;
    if (map_image_is_held(now))
        return -EBUSY;
    const struct map_snapshot *found = NULL;
    int result = snapdir_has(io->file) ? snapdir_snapshot_of(map, now->id, io->file, &found) : 0;
    if (result < 0)
        return result;
    const uint32_t snapshot = found != NULL ? found->id : 0;
    list_for_each (pos, &v->handles) {
        *out = container_of(pos, struct handle, link);
        if ((*out)->volume == volume && (*out)->epoch == now->epoch &&
            (*out)->snapshot == snapshot) {
            (*out)->ops++;
            return 0;
        }
    }
    struct handle *i = mem_zalloc(sizeof(*i));
    result = snapshot != 0 ? client_moment_open(v->config.client, now->id, snapshot, &i->image)
                           : client_volume_open(v->config.client, volume, &i->image);
    if (result < 0) {
        free(i);
        return result;
    }
    i->volume = volume;
    i->epoch = client_handle_epoch(i->image);
    i->snapshot = snapshot;
    i->ops = 1;
    list_init(&i->link);
    list_push_front(&v->handles, &i->link);
    *out = i;
    return 0;
}

static void io_on_op(struct client_op *op)
{
    struct io *io = container_of(op, struct io, op);

    check(io->state == IO_MOVING && io->handle->ops > 0);
    const struct map *map = client_map(io->volumes->config.client);
    const bool has_moved = op->result == -ENOENT && map_volume(map, io->handle->volume) != NULL;
    io->pub->result = has_moved ? -EKEYREVOKED : op->result;
    io->state = IO_ENDED;
    loop_wake(io->volumes->loop, &io->task);
}

static void io_on_timer(struct loop_timer *t)
{
    struct io *io = container_of(t, struct io, timer);

    loop_wake(io->volumes->loop, &io->task);
}

static void io_move(struct io *io)
{
    struct volume_io *pub = io->pub;

    io->state = IO_MOVING;
    io->op = (struct client_op){.kind = pub->kind,
                                .handle = io->handle->image,
                                .file = pub->file & VOLUME_FILES_MAX,
                                .offset = pub->offset,
                                .len = pub->len,
                                .buf = pub->buf,
                                .done = io_on_op};
    client_op_start(io->volumes->config.client, &io->op);
}

static void io_try(struct io *io)
{
    struct volume_io *pub = io->pub;
    struct loop *l = io->volumes->loop;
    int result = handle_get(io->volumes, pub, &io->handle);

    if (result == 0) {
        io_move(io);
        return;
    }
    io->handle = NULL;
    if (result == -EAGAIN && (pub->epoch != 0 || snapdir_has(pub->file)) &&
        loop_now(l) < io->deadline_ns) {
        loop_timer_start(l, &io->timer, loop_now(l) + IO_MAP_AGAIN_MS * NS_PER_MS);
        return;
    }
    if (result == -EBUSY) {
        loop_timer_start(l, &io->timer, loop_now(l) + IO_HELD_AGAIN_MS * NS_PER_MS);
        return;
    }
    pub->result = result;
    io->state = IO_ENDED;
    loop_wake(l, &io->task);
}

static void io_step(struct task *task)
{
    struct io *io = container_of(task, struct io, task);
    struct volume_io *pub = io->pub;

    if (io->state == IO_WAITING) {
        io_try(io);
        return;
    }
    check(io->state == IO_ENDED);
    if (io->handle != NULL)
        handle_put(io->handle);
    pub->done(pub);
}

void volume_io_start(struct volumes *v, struct volume_io *pub)
{
    struct io *io = (struct io *)pub->priv;

    check(pub->done != NULL && pub->file != 0);
    io->volumes = v;
    io->pub = pub;
    io->state = IO_WAITING;
    io->deadline_ns = loop_now(v->loop) + IO_MAP_MS * NS_PER_MS;
    task_init(&io->task, io_step);
    loop_timer_init(&io->timer, io_on_timer);
    io_try(io);
}

void volume_io_cancel(struct volume_io *pub)
{
    struct io *io = (struct io *)pub->priv;

    if (io->state == IO_MOVING) {
        client_op_cancel(&io->op);
    } else if (io->state == IO_WAITING) {
        loop_timer_stop(io->volumes->loop, &io->timer);
        pub->result = -EINTR;
        io->state = IO_ENDED;
        loop_wake(io->volumes->loop, &io->task);
    }
}

/* ---- Open and close ---- */

int volumes_open(const struct volumes_config *config, struct volumes **out)
{
    struct volumes *v = mem_zalloc(sizeof(*v));

    v->config = *config;
    v->loop = config->loop;
    v->client = loop_random_u64(v->loop);
    pool_init(&v->calls, CALLS_MAX, sizeof(struct call), 64);
    list_init(&v->changing);
    list_init(&v->long_calls);
    ledger_init(&v->ledger, CALLS_MAX);
    list_init(&v->handles);
    *out = v;
    return 0;
}

/* The handles are the client's. */
void volumes_close(struct volumes *v)
{
    struct list *link;

    while ((link = list_pop(&v->handles)) != NULL)
        free(container_of(link, struct handle, link));
    list_for_each (pos, &v->long_calls)
        free(container_of(pos, struct call, long_link)->body);
    ledger_deinit(&v->ledger);
    pool_deinit(&v->calls);
    free(v);
}
