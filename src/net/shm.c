/*
 * The stage of shared memory: its negotiation, and its end. `under` is the original connection.
 *
 *     SETUP --confirmed--> OPEN
 *       +------no--------> DECLINED
 *
 * SETUP needs no deadline: the owner hears nothing meanwhile, and gives up as with any silent peer.
 */

#include "net/shm_internal.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mutant.h"
#include "base/pool.h"
#include "io/socket.h"

/* ---- Bytes on `under` ---- */

static void under_on_done(struct loop_op *op)
{
    struct shm_conn *c = container_of(op, struct shm_conn, op);

    c->op_busy = false;
    c->op_came = true;
    loop_wake(c->under.loop, &c->task);
}

/* Appends the setup's message to what `message` holds, and sends both. */
static void under_send(struct shm_conn *c)
{
    shm_message_encode(&c->setup.last, c->message + c->message_len);
    c->op_iov = (struct iovec){c->message, c->message_len + SHM_MESSAGE_SIZE};
    c->message_len = 0;
    c->op_busy = c->op_sends = true;
    stage_send(&c->under, &c->op, &c->op_iov, 1);
}

static void under_receive(struct shm_conn *c)
{
    c->op_busy = true;
    c->op_sends = false;
    stage_recv(&c->under, &c->op, c->message + c->message_len, SHM_MESSAGE_SIZE - c->message_len);
}

static void under_take(struct shm_conn *c)
{
    const int64_t result = c->op.result;

    c->op_came = false;
    if (result < 0)
        c->error = (int)result;
    else if (result == 0)
        c->is_over = true;
    else if (c->state == SHM_OPEN)
        c->error = -EPROTO;
    else if (!c->op_sends)
        c->message_len += (uint32_t)result;
}

/* ---- Steps ---- */

static void shm_open_pipe(struct shm_conn *c)
{
    c->state = SHM_OPEN;
    shm_pipe_open(c);
    under_receive(c);
}

static void shm_decline(struct shm_conn *c)
{
    c->state = SHM_DECLINED;
    shm_setup_deinit(&c->setup);
    if (c->receive.op != NULL)
        stage_recv(&c->under, c->receive.op, c->receive.buf, c->receive.len);
    if (c->send.op != NULL)
        stage_send(&c->under, c->send.op, c->send.iov, c->send.iov_count);
}

static void shm_step_setup(struct shm_conn *c)
{
    int answers = 0;

    if (c->message_len == SHM_MESSAGE_SIZE) {
        c->message_len = 0;
        answers = shm_setup_input(&c->setup, c->message);
    }
    if (answers < 0)
        c->error = answers;
    else if (answers > 0)
        under_send(c);
    else if (!shm_setup_is_over(&c->setup))
        under_receive(c);
    else if (c->setup.last.is_yes)
        shm_open_pipe(c);
    else
        shm_decline(c);
}

static void shm_free(struct shm_conn *c)
{
    shm_setup_deinit(&c->setup);
    list_remove(&c->link);
    c->home->conns_count--;
    free(c);
}

static void shm_step_closed(struct shm_conn *c)
{
    if (c->op_busy || c->is_watching)
        return;
    stage_wanted_end(&c->receive, -ECANCELED);
    stage_wanted_end(&c->send, -ECANCELED);
    shm_free(c);
}

/* After the peer's end, an open pipe ends the receive itself, once its ring is empty. */
static void shm_end_ops(struct shm_conn *c)
{
    loop_lookout_stop(&c->lookout);
    if (c->error != 0 || c->state != SHM_OPEN)
        stage_wanted_end(&c->receive, c->error);
    stage_wanted_end(&c->send, c->error != 0 ? c->error : -EPIPE);
}

static void shm_step(struct task *task)
{
    struct shm_conn *c = container_of(task, struct shm_conn, task);

    if (c->is_closed) {
        shm_step_closed(c);
        return;
    }
    if (c->op_came)
        under_take(c);
    if (c->state == SHM_SETUP && !c->op_busy && c->error == 0 && !c->is_over)
        shm_step_setup(c);
    if (c->state == SHM_OPEN && c->error == 0)
        shm_pipe_step(c);
    if (c->is_closed) /* by an op's done() */
        return;
    if (c->error != 0 || c->is_over)
        shm_end_ops(c);
    else if (c->state == SHM_OPEN)
        shm_pipe_await(c);
}

/* ---- The stage ---- */

/* True: it is as if this stage had never been. */
static bool shm_step_aside(struct stage *s)
{
    struct shm_conn *c = s->shm;

    if (c->state != SHM_DECLINED)
        return false;
    *s = c->under;
    task_cancel(&c->task);
    shm_free(c);
    return true;
}

/* Bytes are copied in a later step, so the owner's callers see each large reply while it is in the cache. */
static void shm_recv(struct stage *s, struct loop_op *op, void *buf, size_t len)
{
    struct shm_conn *c = s->shm;

    if (shm_step_aside(s)) {
        stage_recv(s, op, buf, len);
        return;
    }
    check(c->receive.op == NULL && len > 0);
    c->receive = (struct stage_wanted){.op = op, .buf = buf, .len = len};
    loop_wake(s->loop, &c->task);
}

static void shm_send(struct stage *s, struct loop_op *op, const struct iovec *iov, int iov_count)
{
    struct shm_conn *c = s->shm;

    if (shm_step_aside(s)) {
        stage_send(s, op, iov, iov_count);
        return;
    }
    check(c->send.op == NULL);
    c->send = (struct stage_wanted){.op = op, .iov = iov, .iov_count = iov_count};
    c->source = (struct shm_source){iov, iov_count, 0};
    c->sent = 0;
    loop_wake(s->loop, &c->task);
}

static void shm_close(struct stage *s)
{
    struct shm_conn *c = s->shm;

    if (shm_step_aside(s)) {
        stage_close(s);
        return;
    }
    c->is_closed = true;
    shm_pipe_close(c);
    stage_close(&c->under);
    s->shm = NULL;
    s->tls = NULL;
    loop_wake(s->loop, &c->task);
}

/* Only connections that are being welcomed move. */
static void shm_move(struct stage *s, struct loop *to)
{
    (void)s, (void)to;
    never("a connection with shared memory moves");
}

static const struct stage_ops stage_shm = {shm_recv, shm_send, shm_close, shm_move};

/* The node decides by what it sees itself, whatever the client has announced. */
static bool shm_is_granted(const struct shm_conn *c)
{
    return (c->home->conns_count <= SHM_CONNS_MAX || !RULE(shm_limit_of_conns)) &&
           (loop_conn_is_local(c->under.conn) || !RULE(shm_needs_one_host)) &&
           (!stage_is_encrypted(&c->under) || !RULE(shm_needs_plaintext));
}

static void shm_offer(struct shm_conn *c, struct hello *hello)
{
    const uint8_t *welcome;

    c->message_len = hello_output(hello, &welcome);
    memcpy(c->message, welcome, c->message_len);
    hello_output_sent(hello);
    shm_setup_offer(&c->setup, shm_is_granted(c));
    under_send(c);
}

void stage_shm_start(struct stage *s, struct shm *home, struct hello *hello)
{
    struct shm_conn *c = mem_zalloc(sizeof(*c));
    struct loop_addr client;

    c->home = home;
    c->under = *s;
    c->is_server = hello->is_server;
    task_init(&c->task, shm_step);
    loop_op_init(&c->op, under_on_done);
    list_init(&c->link);
    list_push(&home->conns, &c->link);
    home->conns_count++;
    if (c->is_server)
        loop_conn_peer(s->conn, &client);
    else
        loop_conn_local(s->conn, &client);
    shm_setup_init(&c->setup, &client, SHM_MEMORY_SIZE);
    shm_pipe_init(c);
    s->ops = &stage_shm;
    s->shm = c;
    if (c->is_server)
        shm_offer(c, hello);
    else
        under_receive(c);
}

bool stage_is_shared(const struct stage *s)
{
    return s->shm != NULL && s->shm->state == SHM_OPEN;
}

/* ---- Of a loop ---- */

/* Nodes do not ask: they share a host only in tests, which should take the usual path. */
bool shm_is_wanted(const struct stage *s, const struct net_identity *identity)
{
    return identity->advertise.port == 0 && loop_conn_is_local(s->conn) &&
           !stage_needs_encryption(s, identity->tls);
}

void shm_init(struct shm *home)
{
    *home = (struct shm){0};
    list_init(&home->conns);
}

void shm_deinit(struct shm *home)
{
    for (struct list *link; (link = list_pop(&home->conns)) != NULL;)
        shm_free(container_of(link, struct shm_conn, link));
}
