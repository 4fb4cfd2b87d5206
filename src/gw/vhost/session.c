#include <errno.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "gw/vhost/internal.h"

/*
 * A *session* is the connection of one virtual machine. This file handles its vhost-user messages,
 * and decides when its virtqueues are served.
 *
 *   OPENING --image is open--> SERVING --disconnect or protocol error--> ENDING --drained--> freed
 *      |                                                                   ^
 *      +--the image cannot be opened---------------------------------------+
 *
 * Messages are handled in order, one at a time. GET_VRING_BASE stops a queue, and gets its reply
 * once the queue's requests have completed. Later messages wait until then.
 */

enum {
    TURNS_MAX = 8
}; /* looks at a queue that a guest keeps filling, before others have their turn */

/* ---- Bells ---- */

static void bell_on_done(struct loop_op *op)
{
    struct vhost_bell *b = container_of(op, struct vhost_bell, watch);

    b->is_watched = false;
    b->has_rung = true;
    loop_wake(b->session->server->loop, &b->session->task);
}

static struct vhost_bell *bell_new(struct vhost_session *s, struct vhost_queue *q, int fd)
{
    struct vhost_bell *b = mem_zalloc(sizeof(*b));

    b->session = s;
    b->queue = q;
    b->fd = fd;
    b->has_rung = true; /* before we came */
    list_init(&b->link);
    list_push(&s->bells, &b->link);
    loop_op_init(&b->watch, bell_on_done);
    return b;
}

static void bell_drop(struct vhost_bell **bell)
{
    struct vhost_bell *b = *bell;

    *bell = NULL;
    if (b == NULL)
        return;
    b->is_dropped = true;
    if (b->is_watched)
        loop_watch_end(b->session->server->loop, &b->watch);
    loop_wake(b->session->server->loop, &b->session->task);
}

/* True, once for each time. It is watched again from now on. */
static bool bell_has_rung(struct vhost_bell *b)
{
    const bool has_rung = b->has_rung;

    if (!b->is_watched) {
        b->is_watched = true;
        b->has_rung = false;
        if (b->queue != NULL)
            shared_bell_silence(b->fd);
        loop_watch(b->session->server->loop, &b->watch, b->fd);
    }
    return has_rung;
}

static void bell_free(struct vhost_bell *b)
{
    list_remove(&b->link);
    shared_close(b->fd);
    free(b);
}

static void bells_sweep(struct vhost_session *s)
{
    for (struct list *pos = s->bells.next, *next; pos != &s->bells; pos = next) {
        struct vhost_bell *b = container_of(pos, struct vhost_bell, link);
        next = pos->next;
        if (b->is_dropped && !b->is_watched)
            bell_free(b);
    }
}

/* ---- Queues ---- */

static void queue_wake(struct vhost_queue *q)
{
    if (list_empty(&q->link))
        list_push(&q->session->awake, &q->link);
    loop_wake(q->session->server->loop, &q->session->task);
}

static bool is_aligned(const void *at, uintptr_t to)
{
    return at != NULL && (uintptr_t)at % to == 0;
}

/* Where the ring is in our memory. False: it is not all in what the guest shares now; where it was, it stays. */
static bool queue_find_ring(struct vhost_queue *q)
{
    struct vhost_table *t = q->session->table;
    const struct vhost_memory *m = &t->memory;
    struct vring_desc *desc = vhost_memory_of_user(m, q->desc, q->size * sizeof(*desc));
    struct vring_avail *avail =
        vhost_memory_of_user(m, q->avail, sizeof(*avail) + 2ull * q->size + 2);
    struct vring_used *used = vhost_memory_of_user(
        m, q->used, sizeof(*used) + q->size * sizeof(struct vring_used_elem) + 2);

    if (!is_aligned(desc, VRING_DESC_ALIGN_SIZE) || !is_aligned(avail, VRING_AVAIL_ALIGN_SIZE) ||
        !is_aligned(used, VRING_USED_ALIGN_SIZE))
        return false;
    q->ring.desc = desc;
    q->ring.avail = avail;
    q->ring.used = used;
    t->refs++;
    vhost_table_put(q->table);
    q->table = t;
    return true;
}

/* The memory of another server before us, or of ours for the next one. */
static struct vhost_inflight *queue_inflight(const struct vhost_queue *q)
{
    const struct vhost_session *s = q->session;
    const uint32_t index = (uint32_t)(q - s->queues);
    const size_t size = vhost_inflight_size(VHOST_QUEUE_SIZE_MAX);

    if (s->inflight.base == NULL || index >= s->inflight_queues)
        return NULL;
    return (struct vhost_inflight *)(s->inflight.base + index * size);
}

/* All that it needs has been said. 0; -EPROTO: but not what makes sense. */
static int queue_start(struct vhost_queue *q)
{
    const struct vhost_session *s = q->session;

    if (q->is_running || !q->is_enabled || q->kick == NULL || q->size == 0 || !q->has_addresses ||
        s->table == NULL)
        return 0;
    if (!q->is_open && !queue_find_ring(q))
        return -EPROTO;
    q->is_running = true;
    queue_wake(q);
    if (q->is_open)
        return 0;
    q->is_open = true;
    q->ring.size = q->size;
    q->ring.has_events = (s->features & 1ull << VIRTIO_RING_F_EVENT_IDX) != 0;
    q->ring.has_indirect = (s->features & 1ull << VIRTIO_RING_F_INDIRECT_DESC) != 0;
    q->ring.inflight = RULE(inflight) ? queue_inflight(q) : NULL;
    vhost_ring_open(&q->ring, q->base);
    MARK_IF(q->ring.again_count > 0, requests_of_a_machine_are_done_again);
    if (q->call >= 0) /* the last server may have ended between an answer and its bell */
        shared_bell_ring(q->call);
    return 0;
}

static int queues_start(struct vhost_session *s)
{
    for (uint32_t i = 0; i < s->queues_count; i++) {
        if (queue_start(&s->queues[i]) < 0)
            return -EPROTO;
    }
    return 0;
}

/* The memory is mapped anew, and what the guest has no more is let go. A ring whose region is replaced just now stays
 * in the old mapping. */
static void queues_move(struct vhost_session *s)
{
    for (uint32_t i = 0; i < s->queues_count; i++) {
        if (s->queues[i].is_open)
            queue_find_ring(&s->queues[i]);
    }
}

static void queue_show(struct vhost_queue *q)
{
    if (vhost_ring_show(&q->ring) && q->call >= 0)
        shared_bell_ring(q->call);
}

/* A queue that is awake is looked at anyway, when there is room for its requests. */
static void queue_look(struct loop_lookout *o, bool is_last)
{
    struct vhost_queue *q = container_of(o, struct vhost_queue, lookout);

    if (!list_empty(&q->link) || !q->is_running || q->session->state != VHOST_SERVING)
        return;
    if (is_last ? vhost_ring_wait(&q->ring) || !RULE(last_look) : vhost_ring_is_empty(&q->ring))
        return;
    MARK_IF(!is_last, request_is_found_without_a_bell);
    MARK_IF(is_last, request_is_found_by_the_last_look);
    queue_wake(q);
}

/* To ring costs a guest an exit from its virtual machine, so it is asked to only when the loop sleeps.
 * False: there are requests. */
static bool queue_wait(struct vhost_queue *q)
{
    if (loop_lookout_start(q->session->server->loop, &q->lookout))
        return vhost_ring_is_empty(&q->ring);
    return vhost_ring_wait(&q->ring);
}

/* Begins what there is, and then waits for more. False: there is more, but no
 * room for it, or others have their turn. */
static bool queue_serve(struct vhost_queue *q)
{
    for (int turn = 0; turn < TURNS_MAX; turn++) {
        vhost_requests_begin(q);
        if (!q->is_running || q->session->state != VHOST_SERVING || queue_wait(q))
            return true;
        if (!list_empty(&q->session->uncut) || q->session->requests == VHOST_REQUESTS_MAX ||
            q->session->is_stopping || q->session->image.throttle.is_waiting)
            return false;
    }
    loop_wake(q->session->server->loop, &q->session->task);
    return false;
}

static void queues_serve(struct vhost_session *s)
{
    for (uint32_t i = 0; i < s->queues_count; i++) {
        struct vhost_queue *q = &s->queues[i];
        if (q->kick != NULL && !q->kick->is_watched && bell_has_rung(q->kick) && q->is_running)
            queue_wake(q);
    }
    list_for_each (pos, &s->awake)
        queue_show(container_of(pos, struct vhost_queue, link));
    struct vhost_queue *had_its_turn = NULL;
    for (struct list *pos = s->awake.next, *next; pos != &s->awake; pos = next) {
        struct vhost_queue *q = container_of(pos, struct vhost_queue, link);
        const uint16_t taken = q->ring.avail_next;
        next = pos->next;
        const bool is_served = queue_serve(q);
        if (s->state != VHOST_SERVING)
            return;
        queue_show(q); /* what needed nobody else */
        if (is_served)
            list_remove(&q->link);
        else if (q->ring.avail_next != taken)
            had_its_turn = q;
    }
    if (had_its_turn != NULL) { /* the next room is for another one */
        list_remove(&had_its_turn->link);
        list_push(&s->awake, &had_its_turn->link);
    }
}

/* ---- Messages ---- */

static int reply(struct vhost_session *s, const void *payload, uint32_t size, int fd)
{
    uint8_t text[VHOST_HEAD_SIZE + VHOST_PAYLOAD_MAX];

    vhost_head_put(text, s->message.request, true, size);
    memcpy(text + VHOST_HEAD_SIZE, payload, size);
    return shared_send(s->socket->fd, text, VHOST_HEAD_SIZE + size, fd);
}

static int reply_number(struct vhost_session *s, uint64_t number)
{
    return reply(s, &number, sizeof(number), -1);
}

/* The descriptor that came with the message is kept. -1: there was none. */
static int take_fd(struct vhost_session *s)
{
    int fd = s->fds_count > 0 ? s->fds[0] : -1;

    s->fds[0] = -1;
    return fd;
}

static uint64_t features_of(const struct vhost_session *s)
{
    return vhost_block_features(&s->terms) | 1ull << VIRTIO_F_VERSION_1 |
           1ull << VIRTIO_RING_F_INDIRECT_DESC | 1ull << VIRTIO_RING_F_EVENT_IDX |
           VHOST_FEATURE_PROTOCOL;
}

static int set_features(struct vhost_session *s)
{
    s->features = s->message.number;
    if ((s->features & VHOST_FEATURE_PROTOCOL) == 0) {
        for (uint32_t i = 0; i < VHOST_QUEUES_MAX; i++)
            s->queues[i].is_enabled = true;
    }
    return queues_start(s);
}

static void use_table(struct vhost_session *s, struct vhost_table *t)
{
    vhost_table_put(s->table);
    s->table = t;
}

static int set_table(struct vhost_session *s)
{
    struct vhost_table *t = vhost_table_new(&s->tables);
    int error = 0;

    for (uint32_t i = 0; i < s->message.table.count && error == 0; i++)
        error = vhost_table_add(t, &s->message.table.entries[i], s->fds[i]);
    use_table(s, t);
    queues_move(s);
    return error == 0 ? queues_start(s) : error;
}

static int change_table(struct vhost_session *s)
{
    const struct vhost_entry *e = &s->message.region.entry;
    const bool is_new = s->message.request == VHOST_ADD_MEM_REG;
    struct vhost_table *t = vhost_table_new(&s->tables);

    if (s->table != NULL)
        vhost_table_copy(t, s->table, is_new ? NULL : e);
    int error = is_new ? vhost_table_add(t, e, s->fds[0]) : 0;
    use_table(s, t);
    queues_move(s);
    return error == 0 && is_new ? queues_start(s) : error;
}

static int get_config(struct vhost_session *s)
{
    struct virtio_blk_config config;
    const uint32_t offset = s->message.config.offset, size = s->message.config.size;

    vhost_block_config(&s->terms, &config);
    s->size_given = s->terms.size;
    memset(s->message.config.bytes, 0, sizeof(s->message.config.bytes));
    if (offset < sizeof(config))
        memcpy(s->message.config.bytes, (uint8_t *)&config + offset,
               size < sizeof(config) - offset ? size : sizeof(config) - offset);
    return reply(s, s->message.payload, s->message.size, -1);
}

/* Each queue has room for the largest, since a guest may take a larger one than is named here (virtio-mmio). Nobody else can cut it short. */
static int get_inflight(struct vhost_session *s)
{
    struct shared_memory m;
    int fd;
    const size_t size = s->message.inflight.queues * vhost_inflight_size(VHOST_QUEUE_SIZE_MAX);

    if (size == 0 || s->message.inflight.queues > VHOST_QUEUES_MAX ||
        s->message.inflight.queue_size > VHOST_QUEUE_SIZE_MAX)
        return -EPROTO;
    int error = shared_memory_create(&m, size, &fd);
    if (error != 0)
        return error;
    shared_memory_unmap(&m); /* it comes back with SET_INFLIGHT_FD */
    s->message.inflight.size = size;
    s->message.inflight.offset = 0;
    error = reply(s, s->message.payload, s->message.size, fd);
    shared_close(fd);
    return error;
}

static int set_inflight(struct vhost_session *s)
{
    const uint16_t queues = s->message.inflight.queues, size = s->message.inflight.queue_size;

    if (s->requests > 0 || queues > VHOST_QUEUES_MAX || size > VHOST_QUEUE_SIZE_MAX ||
        s->message.inflight.offset % 8 != 0 ||
        s->message.inflight.size < queues * vhost_inflight_size(VHOST_QUEUE_SIZE_MAX))
        return -EPROTO;
    for (uint32_t i = 0; i < s->queues_count; i++)
        s->queues[i].ring.inflight = NULL;
    shared_memory_unmap(&s->inflight);
    s->inflight_queues = queues;
    const int error = shared_memory_map(&s->inflight, s->fds[0], s->message.inflight.offset,
                                        s->message.inflight.size);
    struct vhost_inflight *first = error == 0 ? queue_inflight(&s->queues[0]) : NULL;
    if (first == NULL || vhost_inflight_bind(first, s->identity))
        return error;
    log_warn("vhost",
             "a virtual machine is refused: another image has got the name since it began image=%s",
             s->server->image);
    return -ESTALE;
}

static int set_kick(struct vhost_session *s, struct vhost_queue *q)
{
    int fd = take_fd(s);

    bell_drop(&q->kick);
    if (fd < 0)
        return -EPROTO; /* we would have to look at the queue all the time */
    q->kick = bell_new(s, q, fd);
    int error = shared_bell_prepare(fd);
    return error == 0 ? queue_start(q) : error;
}

static int set_call(struct vhost_session *s, struct vhost_queue *q)
{
    shared_close(q->call);
    q->call = take_fd(s);
    if (q->call < 0)
        return 0;
    int error = shared_bell_prepare(q->call);
    if (error == 0 && q->is_running)
        shared_bell_ring(q->call); /* it may have been told by the old one */
    return error;
}

static int set_ring(struct vhost_session *s, struct vhost_queue *q)
{
    const uint32_t value = s->message.ring.value;

    if (s->message.request == VHOST_SET_VRING_BASE) {
        if (q->is_open || value > UINT16_MAX)
            return -EPROTO;
        q->base = q->ring.avail_next = (uint16_t)value;
        return 0;
    }
    if (s->message.request == VHOST_SET_VRING_ENABLE) {
        q->is_enabled = value != 0;
        if (!q->is_enabled)
            q->is_running = false;
        return queue_start(q);
    }
    if (q->is_open || value == 0 || value > VHOST_QUEUE_SIZE_MAX || (value & (value - 1)) != 0)
        return -EPROTO;
    q->size = (uint16_t)value;
    return 0;
}

static int set_addresses(struct vhost_session *s, struct vhost_queue *q)
{
    q->desc = s->message.address.desc;
    q->used = s->message.address.used;
    q->avail = s->message.address.avail;
    q->has_addresses = true;
    if (!q->is_open)
        return queue_start(q);
    return queue_find_ring(q) ? 0 : -EPROTO;
}

/* The queue that a message is about. */
static struct vhost_queue *named_queue(struct vhost_session *s, uint64_t index)
{
    if (index >= VHOST_QUEUES_MAX)
        return NULL;
    if (index >= s->queues_count)
        s->queues_count = (uint32_t)index + 1;
    return &s->queues[index];
}

static int handle_of_queue(struct vhost_session *s, struct vhost_queue *q)
{
    if (q == NULL)
        return -EPROTO;
    switch ((int)s->message.request) {
    case VHOST_SET_VRING_KICK:
        return set_kick(s, q);
    case VHOST_SET_VRING_CALL:
        return set_call(s, q);
    case VHOST_SET_VRING_ADDR:
        return set_addresses(s, q);
    case VHOST_GET_VRING_BASE:
        s->draining = q;
        return 0;
    default:
        return set_ring(s, q);
    }
}

/* 0, or -errno: the machine is disconnected. */
static int handle(struct vhost_session *s)
{
    const struct vhost_message *m = &s->message;

    switch ((int)m->request) {
    case VHOST_GET_FEATURES:
        return reply_number(s, features_of(s));
    case VHOST_SET_FEATURES:
        return set_features(s);
    case VHOST_GET_PROTOCOL_FEATURES:
        return reply_number(s, VHOST_PROTOCOL_MQ | VHOST_PROTOCOL_REPLY_ACK |
                                   VHOST_PROTOCOL_BACKEND_REQ | VHOST_PROTOCOL_CONFIG |
                                   VHOST_PROTOCOL_INFLIGHT | VHOST_PROTOCOL_MEM_SLOTS);
    case VHOST_SET_PROTOCOL_FEATURES:
        s->protocol_features = m->number;
        return 0;
    case VHOST_GET_QUEUE_NUM:
        return reply_number(s, VHOST_QUEUES_MAX);
    case VHOST_GET_MAX_MEM_SLOTS:
        return reply_number(s, VHOST_REGIONS_MAX);
    case VHOST_SET_MEM_TABLE:
        return set_table(s);
    case VHOST_ADD_MEM_REG:
    case VHOST_REM_MEM_REG:
        return change_table(s);
    case VHOST_GET_CONFIG:
        return get_config(s);
    case VHOST_GET_INFLIGHT_FD:
        return get_inflight(s);
    case VHOST_SET_INFLIGHT_FD:
        return set_inflight(s);
    case VHOST_SET_BACKEND_REQ_FD:
        shared_close(s->back);
        s->back = take_fd(s);
        return 0;
    case VHOST_SET_VRING_KICK:
    case VHOST_SET_VRING_CALL:
        return handle_of_queue(s, named_queue(s, m->number & VHOST_BELL_QUEUE));
    case VHOST_SET_VRING_NUM:
    case VHOST_SET_VRING_BASE:
    case VHOST_SET_VRING_ENABLE:
    case VHOST_GET_VRING_BASE:
    case VHOST_SET_VRING_ADDR: /* it begins with the queue, too */
        return handle_of_queue(s, named_queue(s, m->ring.queue));
    case VHOST_SET_OWNER:
    case VHOST_RESET_OWNER:
    case VHOST_SET_VRING_ERR:
    case VHOST_SET_CONFIG: /* there is nothing that a guest could change */
        return 0;
    }
    return -EPROTO;
}

static bool has_reply(enum vhost_message_kind request)
{
    switch ((int)request) {
    case VHOST_GET_FEATURES:
    case VHOST_GET_PROTOCOL_FEATURES:
    case VHOST_GET_QUEUE_NUM:
    case VHOST_GET_MAX_MEM_SLOTS:
    case VHOST_GET_CONFIG:
    case VHOST_GET_INFLIGHT_FD:
    case VHOST_GET_VRING_BASE:
        return true;
    default:
        return false;
    }
}

static void forget_message(struct vhost_session *s)
{
    for (uint32_t i = 0; i < s->fds_count; i++)
        shared_close(s->fds[i]);
    s->fds_count = 0;
    s->got = 0;
}

static void end_by_message(struct vhost_session *s, int error)
{
    log_warn("vhost",
             "a virtual machine is disconnected: its message %d is not taken (%s) image=%s",
             (int)s->message.request, strerror(-error), s->server->image);
    vhost_session_end(s);
}

static void take_message(struct vhost_session *s)
{
    int error = vhost_message_is_good(&s->message, s->fds_count) ? handle(s) : -EPROTO;

    if (error == 0 && s->message.wants_reply && !has_reply(s->message.request))
        error = reply_number(s, 0);
    if (error != 0)
        end_by_message(s, error);
    forget_message(s);
}

/* Bytes of the head, then of the payload: descriptors come with the first of them. False: no more now. */
static bool receive(struct vhost_session *s)
{
    const bool is_head = s->got < VHOST_HEAD_SIZE;
    uint8_t *to = is_head ? s->head + s->got : s->message.payload + (s->got - VHOST_HEAD_SIZE);
    const uint32_t end = VHOST_HEAD_SIZE + (is_head ? 0 : s->message.size);
    int fds[SHARED_FDS_MAX];
    uint32_t count;

    int64_t got = shared_receive(s->socket->fd, to, end - s->got, fds, &count);
    for (uint32_t i = 0; i < count; i++) {
        if (s->fds_count < SHARED_FDS_MAX)
            s->fds[s->fds_count++] = fds[i];
        else
            shared_close(fds[i]);
    }
    if (got == -EAGAIN)
        return false;
    if (got <= 0) {
        vhost_image_see_hangup(s);
        vhost_session_end(s);
        return false;
    }
    s->got += (uint32_t)got;
    if (s->got == VHOST_HEAD_SIZE && is_head && vhost_message_begin(&s->message, s->head) < 0) {
        memcpy(&s->message.request, s->head, sizeof(uint32_t));
        end_by_message(s, -EPROTO);
        return false;
    }
    if (s->got >= VHOST_HEAD_SIZE && s->got == VHOST_HEAD_SIZE + s->message.size)
        take_message(s);
    return s->state == VHOST_SERVING;
}

/* True: nothing of the queue is under way any more, and the machine knows where it ended. */
static bool drain(struct vhost_session *s)
{
    struct vhost_queue *q = s->draining;

    q->is_running = false;
    MARK_IF(q->requests > 0, queue_stops_after_its_requests);
    if (q->requests > 0)
        return false;
    if (q->is_open) {
        queue_show(q);
        vhost_ring_wait(&q->ring); /* whoever serves it next may count on the guest's bell */
    }
    q->is_open = false;
    list_remove(&q->link);
    bell_drop(&q->kick);
    const uint32_t answer[2] = {(uint32_t)(q - s->queues), q->ring.avail_next};
    s->draining = NULL;
    s->message.request = VHOST_GET_VRING_BASE;
    if (reply(s, answer, sizeof(answer), -1) != 0)
        vhost_session_end(s);
    return true;
}

static void listen_to_it(struct vhost_session *s)
{
    if (s->draining != NULL && !drain(s))
        return;
    while (s->state == VHOST_SERVING && s->draining == NULL && receive(s)) {
        if (s->draining != NULL && !drain(s))
            return;
    }
    if (s->state == VHOST_SERVING)
        bell_has_rung(s->socket);
}

/* ---- The machine ---- */

static void step_serving(struct vhost_session *s)
{
    vhost_requests_finish(s);
    if (!list_empty(&s->waiting) && vhost_image_may_change(s))
        vhost_pieces_submit(s);
    if (vhost_image_must_reopen(s, s->image.take.result)) {
        log_warn(
            "vhost",
            "another client writes to an image: a virtual machine has to connect again image=%s",
            s->server->image);
        vhost_session_end(s);
    }
    if (s->state == VHOST_SERVING)
        vhost_requests_go_on(s);
    if (s->state == VHOST_SERVING)
        queues_serve(s);
    if (s->state == VHOST_SERVING && (!s->socket->is_watched || s->draining != NULL))
        listen_to_it(s);
    if (s->is_stopping && s->requests == 0)
        vhost_session_end(s);
}

/* What is lent out comes back first. True: the session is gone. */
static bool step_ending(struct vhost_session *s)
{
    for (uint32_t i = 0; i < s->queues_count; i++)
        bell_drop(&s->queues[i].kick);
    vhost_requests_finish(s);
    vhost_pieces_drop(s);
    if (s->ops > 0)
        return false;
    /* From now on a reset waits for nobody, and the guest may use its memory anew. */
    bell_drop(&s->socket);
    if (!client_session_close(&s->image) || !list_empty(&s->bells))
        return false;
    struct vhost_server *server = s->server;
    gw_share_close(&s->share);
    vhost_session_free(s);
    vhost_server_session_gone(server);
    return true;
}

static void step(struct task *task)
{
    struct vhost_session *s = container_of(task, struct vhost_session, task);

    bells_sweep(s);
    if (s->state == VHOST_OPENING && !client_session_is_opening(&s->image))
        s->state = vhost_image_take(s) ? VHOST_SERVING : VHOST_ENDING;
    if (s->state == VHOST_SERVING)
        step_serving(s);
    if (s->state == VHOST_ENDING)
        step_ending(s);
}

void vhost_session_end(struct vhost_session *s)
{
    s->state = VHOST_ENDING;
    loop_wake(s->server->loop, &s->task);
}

static bool has_running_queue(const struct vhost_session *s)
{
    for (uint32_t i = 0; i < s->queues_count; i++) {
        if (s->queues[i].is_running)
            return true;
    }
    return false;
}

/* The machine asks for the new size itself. QEMU overhears this while the device is stopped, and does not ask when it connects again. */
static void look_at_size(struct vhost_session *s)
{
    uint8_t head[VHOST_HEAD_SIZE];
    const uint64_t size = client_handle_size(s->image.handle);

    s->ticks_running = has_running_queue(s) ? s->ticks_running + 1 : 0;
    const bool has_started = s->ticks_running == 2; /* not in the middle of it */
    if (size == s->terms.size && (!has_started || size == s->size_given))
        return;
    s->terms.size = size;
    vhost_head_put(head, VHOST_BACKEND_CONFIG_CHANGE, false, 0);
    if (s->back >= 0 && shared_send(s->back, head, sizeof(head), -1) == 0)
        log_info("vhost", "size=%llu: the virtual machine is told image=%s",
                 (unsigned long long)size, s->server->image);
}

void vhost_session_tick(struct vhost_session *s)
{
    /* Its socket is not read meanwhile, and a write that finds no room may never end. */
    if (s->state == VHOST_SERVING && s->draining != NULL && shared_is_over(s->socket->fd))
        vhost_session_end(s);
    if (s->state == VHOST_SERVING) {
        look_at_size(s);
        if (vhost_session_is_torn(s) || (s->table != NULL && vhost_table_is_torn(s->table))) {
            log_error("vhost",
                      "a virtual machine loses its disk: its memory was cut short image=%s",
                      s->server->image);
            vhost_session_end(s);
        }
    }
    loop_wake(s->server->loop, &s->task);
}

/* ---- Begin and end ---- */

struct vhost_session *vhost_session_start(struct vhost_server *server, int socket)
{
    struct vhost_session *s = mem_zalloc(sizeof(*s));

    s->server = server;
    s->started_ns = loop_now(server->loop);
    s->tears = shared_memory_tears();
    s->back = -1;
    task_init(&s->task, step);
    list_init(&s->bells);
    list_init(&s->tables);
    list_init(&s->awake);
    list_init(&s->uncut);
    list_init(&s->finished);
    list_init(&s->waiting);
    gw_share_open(&s->share, &server->buffers, &s->task, 0, 0); /* a server has one image */
    for (uint32_t i = 0; i < VHOST_QUEUES_MAX; i++) {
        s->queues[i].session = s;
        s->queues[i].call = -1;
        list_init(&s->queues[i].link);
        loop_lookout_init(&s->queues[i].lookout, queue_look);
    }
    s->socket = bell_new(s, NULL, socket);
    vhost_image_open(s);
    return s;
}

void vhost_session_free(struct vhost_session *s)
{
    task_cancel(&s->task);
    while (!list_empty(&s->bells))
        bell_free(container_of(s->bells.next, struct vhost_bell, link));
    forget_message(s);
    for (uint32_t i = 0; i < s->queues_count; i++) {
        loop_lookout_stop(&s->queues[i].lookout);
        shared_close(s->queues[i].call);
    }
    shared_close(s->back);
    shared_memory_unmap(&s->inflight);
    vhost_tables_free(&s->tables);
    s->server->session = NULL;
    free(s);
}
