/*
 * Moves the owner's bytes through the rings, waits for the peer, and frees pages that are not needed.
 *
 * While its loop is awake, a connection polls its rings (loop_lookout_start()), and the peer makes no
 * system call. It asks for its bell before the loop sleeps, or at once if the loop does not poll.
 */

#include "net/shm_internal.h"

#include <errno.h>
#include <sys/param.h>

#include "base/log.h"
#include "base/mutant.h"

enum {
    /* A busy loop never sleeps, and would keep polling for all of its idle clients. */
    LOOKS_MAX = 1024,
    TOUCHED_IDLE = 4096, /* pings keep the first page in use */
};

static struct loop *pipe_loop(const struct shm_conn *c)
{
    return c->under.loop;
}

/* ---- Memory ---- */

static uint32_t pipe_reach(const struct shm_conn *c)
{
    const uint64_t spare = SHM_BUDGET - MIN(c->home->touched, SHM_BUDGET);
    const uint64_t reach = MAX(c->touched + spare, SHM_REACH_MIN);

    return RULE(shm_budget) ? (uint32_t)MIN(reach, SHM_RING_SIZE) : SHM_RING_SIZE;
}

static void pipe_set_touched(struct shm_conn *c, uint32_t touched)
{
    c->home->touched = c->home->touched - c->touched + touched;
    c->touched = touched;
    if (touched > TOUCHED_IDLE && !loop_timer_is_running(&c->trim))
        loop_timer_start(pipe_loop(c), &c->trim, loop_now(pipe_loop(c)) + SHM_TRIM_MS * NS_PER_MS);
}

static void pipe_trim(struct shm_conn *c)
{
    uint32_t needed = c->touched;

    c->is_trim_due = false;
    if (shm_ring_rewind(&c->out)) {
        needed = c->out.peak;
        c->out.peak = 0;
    }
    if (needed < c->touched && RULE(shm_trimming))
        shared_pair_discard(&c->setup.pair, c->out.bytes + needed, SHM_RING_SIZE - needed);
    pipe_set_touched(c, needed);
}

static void pipe_on_trim(struct loop_timer *t)
{
    struct shm_conn *c = container_of(t, struct shm_conn, trim);

    c->is_trim_due = true;
    loop_wake(pipe_loop(c), &c->task);
}

/* ---- Transfers ---- */

/* True: bytes have moved. */
static bool pipe_accept(struct shm_conn *c, struct shm_ring *r, int64_t result)
{
    if (result == -EPROTO)
        log_info("net", "a peer has corrupted the memory that it shares with us");
    if (result < 0)
        c->error = (int)result;
    if (result <= 0)
        return false;
    shm_ring_withdraw_wish(r);
    if (shm_ring_grant_wish(r))
        shared_pair_ring(&c->setup.pair);
    return true;
}

static void pipe_send(struct shm_conn *c)
{
    const int64_t written = shm_ring_write(&c->out, &c->source, pipe_reach(c));

    if (pipe_accept(c, &c->out, written))
        c->sent += written;
    if (c->out.peak > c->touched)
        pipe_set_touched(c, c->out.peak);
    if (c->source.iov_count == 0)
        stage_wanted_end(&c->send, c->sent);
}

/* As with a socket, what the peer has sent before its end is still received. */
static void pipe_receive(struct shm_conn *c)
{
    const int64_t count = !c->is_over || RULE(shm_is_drained)
                              ? shm_ring_read(&c->in, c->receive.buf, c->receive.len)
                              : 0;

    if (pipe_accept(c, &c->in, count) || (count == 0 && c->is_over))
        stage_wanted_end(&c->receive, count);
}

void shm_pipe_step(struct shm_conn *c)
{
    if (c->is_trim_due)
        pipe_trim(c);
    if (c->send.op != NULL && !c->is_over)
        pipe_send(c);
    if (c->receive.op != NULL && c->error == 0 && !c->is_closed)
        pipe_receive(c);
}

/* ---- Waiting ---- */

static bool pipe_is_ready(const struct shm_conn *c)
{
    return (c->receive.op != NULL && shm_ring_is_ready(&c->in)) ||
           (c->send.op != NULL && shm_ring_is_ready(&c->out));
}

static void pipe_ask_for_bell(struct shm_conn *c)
{
    if ((c->receive.op != NULL && !shm_ring_wish(&c->in)) ||
        (c->send.op != NULL && RULE(shm_writer_is_woken) && !shm_ring_wish(&c->out)))
        loop_wake(pipe_loop(c), &c->task);
}

static void pipe_look(struct loop_lookout *o, bool is_last)
{
    struct shm_conn *c = container_of(o, struct shm_conn, lookout);

    /* A lookout may not stop itself, so the task does that. */
    if (pipe_is_ready(c) || ++c->looks >= LOOKS_MAX)
        loop_wake(pipe_loop(c), &c->task);
    else if (is_last)
        pipe_ask_for_bell(c);
}

static void pipe_on_bell(struct loop_op *op)
{
    struct shm_conn *c = container_of(op, struct shm_conn, watch);

    c->is_watching = false;
    if (op->result < 0 && c->error == 0)
        c->error = (int)op->result;
    loop_wake(pipe_loop(c), &c->task);
}

static void pipe_watch(struct shm_conn *c)
{
    c->is_watching = true;
    loop_watch(pipe_loop(c), &c->watch, c->setup.pair.own_bell);
}

void shm_pipe_await(struct shm_conn *c)
{
    const bool is_quiet = c->looks >= LOOKS_MAX;

    c->looks = 0;
    if (c->receive.op == NULL && c->send.op == NULL && !is_quiet)
        return;
    if (pipe_is_ready(c)) {
        loop_wake(pipe_loop(c), &c->task);
        return;
    }
    if (!c->is_watching) { /* before the wish, whose answer must not be silenced */
        shared_pair_silence(&c->setup.pair);
        pipe_watch(c);
    }
    if (is_quiet || !loop_lookout_start(pipe_loop(c), &c->lookout)) {
        loop_lookout_stop(&c->lookout);
        pipe_ask_for_bell(c);
    } else {
        shm_ring_withdraw_wish(&c->in);
        shm_ring_withdraw_wish(&c->out);
    }
}

/* ---- Life ---- */

void shm_pipe_init(struct shm_conn *c)
{
    loop_timer_init(&c->trim, pipe_on_trim);
    loop_lookout_init(&c->lookout, pipe_look);
    loop_op_init(&c->watch, pipe_on_bell);
}

static struct shm_ring pipe_ring(const struct shm_conn *c, bool is_writer)
{
    const size_t index = is_writer == c->is_server;
    uint8_t *base = c->setup.pair.base;

    return (struct shm_ring){.words = (struct shm_ring_words *)(void *)base + index,
                             .bytes = base + SHM_RINGS_AT + index * SHM_RING_SIZE,
                             .size = SHM_RING_SIZE,
                             .is_writer = is_writer};
}

void shm_pipe_open(struct shm_conn *c)
{
    c->in = pipe_ring(c, false);
    c->out = pipe_ring(c, true);
    pipe_watch(c);
}

void shm_pipe_close(struct shm_conn *c)
{
    loop_timer_stop(pipe_loop(c), &c->trim);
    loop_lookout_stop(&c->lookout);
    if (c->is_watching)
        loop_watch_end(pipe_loop(c), &c->watch);
    pipe_set_touched(c, 0);
    /* A frozen client keeps its mapping, and the pages would stay charged to the node. */
    if (c->is_server && c->state == SHM_OPEN) {
        shm_ring_void(&c->out);
        if (RULE(shm_discard_at_close))
            shared_pair_discard(&c->setup.pair, c->in.bytes, 2ul * SHM_RING_SIZE);
    }
}
