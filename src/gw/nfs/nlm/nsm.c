/*
 * A client says that it has rebooted: its earlier locks are revoked in every volume exported to it.
 *
 * The client repeats its datagram until it is answered. So it is answered only once the work is durable,
 * and a gateway that dies meanwhile loses nothing.
 *
 *   FREE --a datagram--> BUSY --all volumes have answered--> DONE --the same datagram--> FREE
 *
 * A BUSY reboot belongs to the server's loop, any other to the thread of the datagrams.
 */

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "gw/nfs/nlm/nlm.h"
#include "io/datagrams.h"

enum { REBOOTS_MAX = 64, REBOOT_MEMORY = 1024, RECORD_MARK = 4 };
enum { REBOOT_FREE, REBOOT_BUSY, REBOOT_DONE };

struct reboot {
    atomic_int state;
    struct nfs_server *server;
    struct loop_addr address;
    uint64_t client, boot;
    bool has_failed;
    struct loop_msg msg;
    struct task task;
    struct nfs_meta meta;
    uint8_t memory[REBOOT_MEMORY];
};

struct nsm {
    struct datagrams *datagrams;
    uint32_t next;
    struct reboot reboots[REBOOTS_MAX];
};

/* ---- On the loop ---- */

static void reboot_on_reply(struct nfs_meta *m)
{
    struct reboot *r = container_of(m, struct reboot, meta);

    if (m->result == 0 ? m->reply.status != 0 : m->result != -ENOENT && m->result != -EPROTO)
        r->has_failed = true;
    loop_wake(r->server->loop, &r->task);
}

static void reboot_step(struct task *task)
{
    struct reboot *r = container_of(task, struct reboot, task);
    struct nfs_backend *b = r->server->backend;
    struct nfs_export export;
    char name[META_NAME_MAX];

    while (b->next(b, &r->meta.volume, name)) {
        if (nfs_export_find_for(b, &r->address, r->meta.volume, &export) == 0) {
            nlm_waiters_cancel_rebooted(r->server, r->client, r->boot);
            b->ask(b, &r->meta);
            return;
        }
    }
    if (nfs_export_find_for(b, &r->address, 0, &export) == -EAGAIN) /* there is no map yet */
        r->has_failed = true;
    atomic_store(&r->state, r->has_failed ? REBOOT_FREE : REBOOT_DONE);
}

static void reboot_on_posted(struct loop_msg *msg)
{
    struct reboot *r = container_of(msg, struct reboot, msg);

    r->has_failed = false;
    r->meta = (struct nfs_meta){
        .request = {.op = FS_LOCK_REVOKE, .lock = {.client = r->client, .boot = r->boot}},
        .repeats = true,
        .memory = r->memory,
        .memory_size = sizeof(r->memory),
        .done = reboot_on_reply};
    loop_wake(r->server->loop, &r->task);
}

/* ---- On the thread of the datagrams ---- */

/* True: it is done. */
static bool nsm_take_notice(struct nsm *n, const struct loop_addr *from,
                            const struct nsm_notice *notice)
{
    const uint64_t client = nlm_client_id(from, notice->name);

    for (struct reboot *r = n->reboots; r < n->reboots + REBOOTS_MAX; r++) {
        const int state = atomic_load(&r->state);
        if (state == REBOOT_FREE || r->client != client || r->boot != notice->boot ||
            r->address.port != from->port)
            continue;
        if (state == REBOOT_DONE)
            atomic_store(&r->state, REBOOT_FREE);
        return state == REBOOT_DONE;
    }
    struct reboot *r = &n->reboots[n->next++ % REBOOTS_MAX];
    if (atomic_exchange(&r->state, REBOOT_BUSY) != REBOOT_BUSY) {
        r->address = *from;
        r->client = client;
        r->boot = notice->boot;
        loop_post(r->server->loop, &r->msg);
    }
    return false;
}

static size_t nsm_answer(void *arg, const struct loop_addr *from, struct slice call, uint8_t *reply,
                         size_t size)
{
    struct xdr_out out = xdr_out(reply, size);
    struct nsm_notice notice;
    const bool is_notice = nsm_call_parse(call, loop_addr_is_loopback(from), &out, &notice);

    if (out.len == 0 || (is_notice && !nsm_take_notice(arg, from, &notice)))
        return 0;
    memmove(reply, reply + RECORD_MARK, out.len - RECORD_MARK);
    return out.len - RECORD_MARK;
}

int nsm_open(struct nfs_server *s, const struct loop_addr *at, struct nsm **out)
{
    struct nsm *n = mem_zalloc(sizeof(*n));

    for (struct reboot *r = n->reboots; r < n->reboots + REBOOTS_MAX; r++) {
        r->server = s;
        r->msg.run = reboot_on_posted;
        task_init(&r->task, reboot_step);
    }
    const int result = datagrams_open(at, nsm_answer, n, &n->datagrams);
    if (result < 0)
        free(n);
    else
        *out = n;
    return result;
}

void nsm_close(struct nsm *n)
{
    datagrams_close(n->datagrams);
    free(n);
}
