/*
 * Serves the NFSv3 lock and status protocols (NLM and NSM) over UDP. Each datagram runs as an
 * *exchange*: a connection without a socket that carries one call. Where a real connection would
 * wait or close, the datagram is dropped, and the client retransmits it.
 *
 *   free --a datagram--> posted to the loop --> running --answered or dropped--> free
 *
 * A free exchange belongs to the thread that receives datagrams. Any other belongs to the loop that
 * serves its client's host.
 */

#include <stdatomic.h>
#include <stdlib.h>

#include "gw/nfs/nlm/nlm.h"
#include "io/datagrams.h"

enum { EXCHANGES_MAX = 128, HOST_EXCHANGES_MAX = 32, RECORD_MARK = 4 };
static_assert((int)DATAGRAM_MAX <= (int)NFS_CALL_MAX, "a call's buffer takes all of it");

struct exchange {
    struct nlm_udp *udp;
    struct nfs_server *server; /* while it runs, conn.link is in its `exchanges` */
    struct loop_addr client;
    atomic_bool is_taken;
    bool is_running;
    struct loop_msg msg;
    struct datagram_path path;
    size_t len;
    uint8_t bytes[DATAGRAM_MAX];
    struct nfs_call *call;
    struct nfs_conn conn;
};

struct nlm_udp {
    struct nfs_loops *loops;
    struct datagrams *datagrams;
    struct exchange exchanges[EXCHANGES_MAX];
};

/* ---- On the loop ---- */

static void exchange_end(struct exchange *x)
{
    if (x->call != NULL)
        nfs_call_free(x->call);
    nfs_accounts_close(&x->conn);
    task_cancel(&x->conn.task);
    list_remove(&x->conn.link);
    x->is_running = false;
    atomic_store(&x->is_taken, false);
}

static void exchange_step(struct task *task)
{
    struct exchange *x = container_of(task, struct exchange, conn.task);
    struct nfs_call *call = x->call;

    if (list_pop(&x->conn.finished) != NULL) {
        x->conn.ops_count--;
        nfs_call_take_result(call);
    }
    if (x->conn.ops_count > 0)
        return;
    if (!x->conn.must_end) {
        struct iovec iov[] = {{call->reply.base + RECORD_MARK, call->reply.len - RECORD_MARK},
                              {(void *)call->tail.base, call->tail.len}};
        check(call->state == NFS_CALL_ANSWERED);
        datagrams_send(x->udp->datagrams, &x->path, iov, COUNT_OF(iov));
    }
    exchange_end(x);
}

/* The xid does not count: macOS and sm-notify repeat a call under a new one. */
static bool call_repeats(const struct nfs_call *a, const struct nfs_call *b)
{
    return a->caller == b->caller && loop_addr_equal(&a->conn->local, &b->conn->local) &&
           a->rpc.program == b->rpc.program && a->rpc.procedure == b->rpc.procedure &&
           a->filled == b->filled && memcmp(a->buf, b->buf, a->filled) == 0;
}

/* A copy that ran beside its original could take effect after the client's next call. */
static bool exchange_may_run(const struct exchange *x)
{
    uint32_t of_host = 0;

    list_for_each (pos, &x->server->exchanges) {
        const struct exchange *other = container_of(pos, struct exchange, conn.link);
        if (call_repeats(x->call, other->call))
            return false;
        of_host += other->conn.host_id == x->conn.host_id;
    }
    return of_host < HOST_EXCHANGES_MAX;
}

static void exchange_on_posted(struct loop_msg *msg)
{
    struct exchange *x = container_of(msg, struct exchange, msg);
    struct nfs_server *s = x->server;
    /* If we have stood still, its client may have gone on at another gateway. */
    const bool is_late = loop_now(s->loop) - s->tock_ns > NFS_MOVE_MS * NS_PER_MS;

    memset(&x->conn, 0, offsetof(struct nfs_conn, iov));
    x->conn.address = x->client;
    x->conn.local = x->path.local;
    x->conn.came_ns = s->tock_ns;
    nfs_conn_init(&x->conn, s, exchange_step);
    x->call = is_late || s->base.is_stopping
                  ? NULL
                  : nfs_call_start(&x->conn, (struct slice){x->bytes, x->len});
    if (x->call == NULL || !exchange_may_run(x)) {
        exchange_end(x);
        return;
    }
    list_push(&x->server->exchanges, &x->conn.link);
    x->is_running = true;
    nfs_call_run(x->call);
    loop_wake(s->loop, &x->conn.task);
}

/* ---- On the thread of the datagrams ---- */

static void udp_post(struct nlm_udp *u, const struct datagram_path *path, struct slice bytes)
{
    for (struct exchange *x = u->exchanges; x < u->exchanges + EXCHANGES_MAX; x++) {
        if (atomic_exchange(&x->is_taken, true))
            continue;
        x->udp = u;
        x->path = *path;
        x->client = path->peer;
        x->server = nfs_loops_route(u->loops, &x->client, &path->local);
        x->len = bytes.len;
        memcpy(x->bytes, bytes.base, bytes.len);
        x->msg.run = exchange_on_posted;
        loop_post(x->server->loop, &x->msg);
        return;
    }
}

static size_t udp_on_datagram(void *arg, const struct datagram_path *path, struct slice bytes,
                              uint8_t *reply, size_t size)
{
    struct xdr_out out = xdr_out(reply, size);
    struct onc_call call;

    if (onc_call_parse(bytes, &call, &out) == ONC_FINE) {
        if (call.program == ONC_NLM || call.program == ONC_NSM)
            udp_post(arg, path, bytes);
        else
            onc_reply_unavailable(&out, call.xid);
    }
    if (out.len == 0)
        return 0;
    memmove(reply, reply + RECORD_MARK, out.len - RECORD_MARK);
    return out.len - RECORD_MARK;
}

/* ---- Open and close ---- */

int nlm_udp_open(struct nfs_server *s, const struct loop_addr *at, struct nlm_udp **out)
{
    struct nlm_udp *u = mem_zalloc(sizeof(*u));

    u->loops = s->loops;
    const int result = datagrams_open(at, udp_on_datagram, u, &u->datagrams);
    if (result < 0)
        free(u);
    else
        *out = u;
    return result;
}

int nlm_udp_move(struct nlm_udp *u, const struct loop_addr *at)
{
    return datagrams_move(u->datagrams, at);
}

/* An exchange that runs is in its server's list, which those of another port share. */
void nlm_udp_close(struct nlm_udp *u)
{
    datagrams_close(u->datagrams);
    for (struct exchange *x = u->exchanges; x < u->exchanges + EXCHANGES_MAX; x++) {
        if (!x->is_running)
            continue;
        nfs_accounts_free(&x->conn);
        list_remove(&x->conn.link);
    }
    free(u);
}
