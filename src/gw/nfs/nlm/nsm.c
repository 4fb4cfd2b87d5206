/*
 * Handles an NFSv3 client's reboot notice (NSM): the locks of its earlier boots are revoked in
 * every volume that is exported to it.
 *
 * The client repeats its notice until it gets a reply. So we reply only once the work is durable,
 * and nothing is lost if the gateway dies meanwhile.
 *
 * A *revocation* removes one client's locks from one volume. The notice starts them one after the
 * other, and waits briefly for each. The revocation for a stalled volume continues in the
 * background until the volume is back, since the client gives up after some minutes.
 */

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "gw/nfs/nlm/nlm.h"

enum {
    REVOCATIONS_MAX = 4096, /* of a loop */
    REVOCATION_PATIENCE_MS = 500,
    REVOCATION_PAUSE_MS = 1000,
    REVOCATION_MEMORY = 1024,
};

struct revocation {
    struct nfs_server *server;
    struct list link;      /* in server.lock_revocations */
    struct nfs_call *call; /* that waits for it, or NULL */
    struct task task;
    struct loop_timer timer; /* the call's patience; then the pause between attempts */
    uint64_t client, boot;
    bool is_asking, is_pausing;
    struct nfs_meta meta;
    uint8_t memory[REVOCATION_MEMORY];
};

/* ---- One client in one volume ---- */

static void revocation_on_timer(struct loop_timer *timer)
{
    struct revocation *r = container_of(timer, struct revocation, timer);

    loop_wake(r->server->loop, &r->task);
}

static void revocation_on_reply(struct nfs_meta *meta)
{
    struct revocation *r = container_of(meta, struct revocation, meta);

    r->is_asking = false;
    loop_wake(r->server->loop, &r->task);
}

static void revocation_ask(struct revocation *r)
{
    r->is_asking = true;
    r->is_pausing = false;
    r->meta.request = (struct fs_request){
        .op = FS_LOCK_REVOKE, .plus = true, .lock = {.client = r->client, .boot = r->boot}};
    r->server->backend->ask(r->server->backend, &r->meta);
}

static bool revocation_has_succeeded(const struct revocation *r)
{
    const struct nfs_meta *m = &r->meta;

    if (r->is_asking || m->request.lock.boot != r->boot)
        return false;
    return m->result == 0 ? m->reply.status == 0 : m->result == -ENOENT || m->result == -EPROTO;
}

/* The client may have rebooted again by the next attempt, so the volume must spare the locks of later boots. */
static bool revocation_is_repeated(const struct revocation *r)
{
    const bool was_refused = r->meta.result == 0 && r->meta.reply.status != 0;

    return !revocation_has_succeeded(r) && !was_refused && r->boot != 0 &&
           !r->server->base.is_stopping;
}

static void revocation_step(struct task *task)
{
    struct revocation *r = container_of(task, struct revocation, task);
    struct loop *l = r->server->loop;

    check(!r->is_pausing || (!r->is_asking && r->call == NULL));
    if (r->call != NULL) {
        if (!revocation_has_succeeded(r))
            r->call->failure = NFS_IO;
        loop_timer_stop(l, &r->timer);
        nfs_call_finished(r->call);
        r->call = NULL;
    }
    if (r->is_asking)
        return;
    if (r->is_pausing) {
        revocation_ask(r);
    } else if (revocation_is_repeated(r)) {
        r->is_pausing = true;
        loop_timer_start(l, &r->timer, loop_now(l) + REVOCATION_PAUSE_MS * NS_PER_MS);
    } else {
        task_cancel(&r->task);
        list_remove(&r->link);
        free(r);
    }
}

/* False: an earlier notice has left one that is still under way, or there are too many. */
static bool revocation_start(struct nfs_call *call)
{
    struct nfs_server *s = call->conn->server;
    const struct fs_lock *lock = &call->meta.request.lock;
    uint32_t count = 0;

    list_for_each (pos, &s->lock_revocations) {
        struct revocation *r = container_of(pos, struct revocation, link);
        if (r->client == lock->client && r->meta.volume == call->meta.volume) {
            r->boot = MAX(r->boot, lock->boot);
            return false;
        }
        count++;
    }
    if (count == REVOCATIONS_MAX)
        return false;
    struct revocation *r = mem_zalloc(sizeof(*r));
    *r = (struct revocation){.server = s, .call = call, .client = lock->client, .boot = lock->boot};
    r->meta = (struct nfs_meta){.volume = call->meta.volume,
                                .repeats = true,
                                .memory = r->memory,
                                .memory_size = sizeof(r->memory),
                                .done = revocation_on_reply};
    task_init(&r->task, revocation_step);
    loop_timer_init(&r->timer, revocation_on_timer);
    loop_timer_start(s->loop, &r->timer, loop_now(s->loop) + REVOCATION_PATIENCE_MS * NS_PER_MS);
    list_init(&r->link);
    list_push(&s->lock_revocations, &r->link);
    nfs_call_await(call, NFS_CALL_ASKING);
    revocation_ask(r);
    return true;
}

void nsm_revocations_free(struct nfs_server *s)
{
    for (struct list *link; (link = list_pop(&s->lock_revocations)) != NULL;)
        free(container_of(link, struct revocation, link));
}

/* ---- The notice ---- */

void nsm_call_continue(struct nfs_call *call)
{
    struct nfs_server *s = call->conn->server;
    const struct fs_lock *lock = &call->meta.request.lock;
    char name[META_NAME_MAX];

    while (s->backend->next(s->backend, &call->meta.volume, name)) {
        if (nfs_export_find(call->conn, call->meta.volume, &call->export) != 0)
            continue;
        nlm_waiters_cancel_rebooted(s, lock->client, lock->boot);
        if (revocation_start(call))
            return;
        call->failure = NFS_IO;
    }
    const bool has_map = nfs_export_find(call->conn, 0, &call->export) != -EAGAIN;
    if (has_map && call->failure == NFS_OK)
        nfs_call_answer(call);
    else
        call->conn->must_end = true;
}

void nsm_call_run(struct nfs_call *call)
{
    const struct loop_addr *from = &call->conn->address;
    struct nsm_notice notice;

    if (!nsm_call_parse(call->rpc, loop_addr_is_loopback(from), &call->reply, &notice)) {
        nfs_call_answer(call);
        return;
    }
    call->meta.request.lock =
        (struct fs_lock){.client = nlm_client_id(from, notice.name), .boot = notice.boot};
    nsm_call_continue(call);
}
