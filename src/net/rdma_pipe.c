#include "net/rdma_pipe.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/pool.h"

enum {
    BUFFERS = 2 * RDMA_SLOTS * RDMA_MESSAGE_MAX + RDMA_SPARE,
    TAG_FETCH = RDMA_SLOTS, /* below: a slot */
    NEWS_LATEST = RDMA_SLOTS / 4,
    RESULTS = 16,
};

static_assert((int)RDMA_SLOTS <= (int)VERBS_RECEIVES_MAX, "all of them can be posted");

static uint8_t *receive_slot(const struct rdma_pipe *p, uint32_t slot)
{
    return p->buffers + (size_t)slot * RDMA_MESSAGE_MAX;
}

/* What was sent from there before has been taken. */
static uint8_t *send_slot(const struct rdma_pipe *p)
{
    return receive_slot(p, RDMA_SLOTS + p->sent % RDMA_SLOTS);
}

static uint8_t *spare(const struct rdma_pipe *p)
{
    return receive_slot(p, 2 * RDMA_SLOTS);
}

static void pipe_end(struct loop_op **slot, int64_t result)
{
    struct loop_op *op = *slot;

    check(op != NULL);
    *slot = NULL;
    op->result = result;
    op->done(op);
}

static void slot_post(struct rdma_pipe *p, uint32_t slot)
{
    struct iovec to = {receive_slot(p, slot), RDMA_MESSAGE_MAX};

    if (verbs_receive(p->pair, slot, to, p->key.local) != 0)
        p->is_broken = true;
}

/* ---- Sending ---- */

static void send_advance(struct rdma_pipe *p, size_t len)
{
    p->send_at += len;
    p->send_bytes += (int64_t)len;
    while (p->send_count > 0 && p->send_at == p->send_iov->iov_len) {
        p->send_at = 0;
        p->send_iov++;
        p->send_count--;
    }
}

/* The next bytes are a piece? */
static bool send_offer(struct rdma_pipe *p, struct rdma_message *m)
{
    const uint8_t *at = (const uint8_t *)p->send_iov->iov_base + p->send_at;
    size_t rest = p->send_iov->iov_len - p->send_at;
    struct verbs_key key;

    if (rest < RDMA_PIECE_MIN)
        return false;
    size_t len =
        rdma_memory_find(p->memory, at, rest < RDMA_PIECE_MAX ? rest : RDMA_PIECE_MAX, &key);
    if (len < RDMA_PIECE_MIN)
        return false;
    m->piece = (uintptr_t)at;
    m->piece_key = key.remote;
    m->piece_len = (uint32_t)len;
    p->pieces++;
    p->figures->offered += len;
    send_advance(p, len);
    return true;
}

static void send_fill(struct rdma_pipe *p, struct rdma_message *m, uint8_t *bytes)
{
    while (p->send_count > 0 && m->bytes < RDMA_MESSAGE_BYTES && !send_offer(p, m)) {
        size_t rest = p->send_iov->iov_len - p->send_at;
        uint32_t len =
            rest < RDMA_MESSAGE_BYTES - m->bytes ? (uint32_t)rest : RDMA_MESSAGE_BYTES - m->bytes;
        memcpy(bytes + m->bytes, (const uint8_t *)p->send_iov->iov_base + p->send_at, len);
        m->bytes += len;
        send_advance(p, len);
    }
}

static void send_message(struct rdma_pipe *p)
{
    struct rdma_message m = {.taken = p->taken, .fetched = p->fetched};
    uint8_t *slot = send_slot(p);

    if (p->send != NULL)
        send_fill(p, &m, slot + RDMA_MESSAGE_HEADER);
    rdma_message_encode(&m, slot);
    p->taken_told = p->taken;
    p->fetched_told = p->fetched;
    p->sent++;
    p->figures->sent += m.bytes;
    if (verbs_send(p->pair, (struct iovec){slot, RDMA_MESSAGE_HEADER + m.bytes}, p->key.local) != 0)
        p->is_broken = true;
}

/* Messages behind a fetch keep their places in the device's queue until that ends, answered or not. */
static uint32_t send_room(const struct rdma_pipe *p)
{
    if (p->is_fetching && p->sent - p->sent_before_fetch >= RDMA_SLOTS)
        return 0;
    return RDMA_SLOTS - (p->sent - p->sent_taken);
}

static void send_step(struct rdma_pipe *p)
{
    while (p->send != NULL && p->send_count > 0 && send_room(p) >= 2 && !p->is_broken)
        send_message(p);
    const uint32_t untold = p->taken - p->taken_told;
    /* While our owner does not read, the other side has a single place for its news, and needs that again and again. */
    const bool has_news = p->fetched != p->fetched_told || untold >= NEWS_LATEST ||
                          (untold > 0 && p->arrived_count + untold >= RDMA_SLOTS);
    if (has_news && send_room(p) >= 1 && !p->is_broken) {
        struct loop_op *send = p->send;
        p->send = NULL; /* nothing but the news */
        send_message(p);
        p->send = send;
    }
    if (p->send != NULL && p->send_count == 0 && p->pieces == p->pieces_fetched)
        pipe_end(&p->send, p->send_bytes);
}

/* ---- Receiving ---- */

static struct rdma_arrival *first_arrival(struct rdma_pipe *p)
{
    return p->arrived_count > 0 ? &p->arrived[p->arrived_first] : NULL;
}

static void slot_taken(struct rdma_pipe *p, uint32_t slot)
{
    p->taken++;
    slot_post(p, slot);
}

/* All of its bytes are, and its piece. */
static void arrival_taken(struct rdma_pipe *p)
{
    slot_taken(p, first_arrival(p)->slot);
    p->arrived_first = (p->arrived_first + 1) % RDMA_SLOTS;
    p->arrived_count--;
}

/* Straight to where the owner wants it, if the device may write there. */
static void fetch_start(struct rdma_pipe *p, const struct rdma_message *m)
{
    size_t len = p->receive_len < m->piece_len ? p->receive_len : m->piece_len;
    struct verbs_key key = p->key;
    size_t direct = rdma_memory_find(p->memory, p->receive_buf, len, &key);
    struct iovec to = {p->receive_buf, direct};

    p->is_spare = direct == 0;
    if (p->is_spare)
        to = (struct iovec){spare(p), len < RDMA_SPARE ? len : RDMA_SPARE};
    p->is_fetching = true;
    p->sent_before_fetch = p->sent;
    p->fetching_len = (uint32_t)to.iov_len;
    if (verbs_read(p->pair, TAG_FETCH, to, p->is_spare ? p->key.local : key.local, m->piece,
                   m->piece_key) != 0)
        p->is_broken = true;
}

static void fetch_end(struct rdma_pipe *p)
{
    struct rdma_message *m = &first_arrival(p)->m;

    p->is_fetching = false;
    p->figures->fetched += p->fetching_len;
    if (p->is_spare) {
        memcpy(p->receive_buf, spare(p), p->fetching_len);
        p->figures->fetched_spare += p->fetching_len;
    }
    m->piece += p->fetching_len;
    m->piece_len -= p->fetching_len;
    if (m->piece_len == 0) {
        p->fetched++;
        arrival_taken(p);
    }
    pipe_end(&p->receive, p->fetching_len);
}

static void receive_step(struct rdma_pipe *p)
{
    struct rdma_arrival *a;
    size_t have = 0;

    while (p->receive != NULL && !p->is_fetching && have < p->receive_len &&
           (a = first_arrival(p)) != NULL) {
        size_t rest = p->receive_len - have;
        uint32_t len = a->m.bytes < rest ? a->m.bytes : (uint32_t)rest;
        memcpy(p->receive_buf + have, receive_slot(p, a->slot) + a->at, len);
        have += len;
        a->at += len;
        a->m.bytes -= len;
        if (a->m.bytes == 0 && a->m.piece_len == 0)
            arrival_taken(p);
        else if (a->m.bytes == 0 && have == 0)
            fetch_start(p, &a->m);
        else
            break;
    }
    if (have > 0) {
        p->figures->received += have;
        pipe_end(&p->receive, (int64_t)have);
    }
}

/* ---- What the device says ---- */

/* False: the other side does not keep the rules. */
static bool pipe_hear(struct rdma_pipe *p, const struct rdma_message *m)
{
    if (m->taken - p->sent_taken > p->sent - p->sent_taken ||
        m->fetched - p->pieces_fetched > p->pieces - p->pieces_fetched)
        return false;
    p->sent_taken = m->taken;
    p->pieces_fetched = m->fetched;
    return true;
}

static void message_came(struct rdma_pipe *p, uint32_t slot, uint32_t len)
{
    struct rdma_message m;

    if (rdma_message_decode(receive_slot(p, slot), len, &m) != 0 || !pipe_hear(p, &m)) {
        p->is_broken = true;
        return;
    }
    if (m.bytes == 0 && m.piece_len == 0) {
        slot_taken(p, slot);
        return;
    }
    check(p->arrived_count < RDMA_SLOTS);
    p->arrived[(p->arrived_first + p->arrived_count++) % RDMA_SLOTS] =
        (struct rdma_arrival){slot, RDMA_MESSAGE_HEADER, m};
}

static void pipe_poll(struct rdma_pipe *p)
{
    struct verbs_result results[RESULTS];
    int count;

    while (!p->is_broken && (count = verbs_poll(p->pair, results, RESULTS)) != 0) {
        p->is_broken = count < 0;
        for (int i = 0; i < count && !p->is_broken; i++) {
            if (results[i].tag == TAG_FETCH)
                fetch_end(p);
            else
                message_came(p, (uint32_t)results[i].tag, results[i].len);
        }
    }
}

bool rdma_pipe_step(struct rdma_pipe *p)
{
    pipe_poll(p);
    receive_step(p);
    send_step(p);
    return !p->is_broken;
}

/* ---- Its life ---- */

void rdma_pipe_receive(struct rdma_pipe *p, struct loop_op *op, void *buf, size_t len)
{
    check(p->receive == NULL && len > 0);
    p->receive = op;
    p->receive_buf = buf;
    p->receive_len = len;
}

void rdma_pipe_send(struct rdma_pipe *p, struct loop_op *op, const struct iovec *iov, int iov_count)
{
    check(p->send == NULL);
    p->send = op;
    p->send_iov = iov;
    p->send_count = iov_count;
    p->send_at = 0;
    p->send_bytes = 0;
    send_advance(p, 0); /* past iovecs without bytes */
}

int rdma_pipe_open(struct rdma_pipe *p, struct rdma_memory *memory, struct rdma_figures *figures,
                   struct loop *loop, struct task *task)
{
    *p = (struct rdma_pipe){.memory = memory, .figures = figures};
    p->buffers = mem_alloc_aligned(BUFFERS, 4096);
    int error = verbs_memory_add(memory->device, p->buffers, BUFFERS, VERBS_SLOTS, &p->key);
    if (error == 0)
        error = verbs_pair_open(memory->device, loop, task, &p->pair);
    if (error != 0)
        rdma_pipe_close(p);
    return error;
}

int rdma_pipe_connect(struct rdma_pipe *p, const struct verbs_address *peer)
{
    const int error = verbs_pair_connect(p->pair, peer);

    if (error != 0)
        return error;
    for (uint32_t i = 0; i < RDMA_SLOTS; i++)
        slot_post(p, i);
    return p->is_broken ? -ENODEV : 0;
}

void rdma_pipe_close(struct rdma_pipe *p)
{
    if (p->pair != NULL)
        verbs_pair_close(p->pair);
    if (p->key.memory != NULL)
        verbs_memory_remove(p->memory->device, &p->key);
    free(p->buffers);
    p->pair = NULL;
    p->buffers = NULL;
}
