/*
 * Where the host's own statd gets the reboot notices, a gateway polls the statd of each client that has
 * locked through it. There is one monitor for each boot of a client in a volume:
 *
 *   PAUSING --> CONNECTING --> PROBING --> ASKING --it has no locks left--> gone
 *      ^                                     |
 *      +-------------------------------------+
 */

#include <errno.h>
#include <stdlib.h>

#include "gw/nfs/nlm/callback.h"
#include "gw/nfs/nlm/nlm.h"
#include "gw/nfs/rpcbind.h"

enum {
    MONITORS_MAX = 1024,
    HOST_MONITORS_MAX = 64,
    MONITOR_PAUSE_S = 5,
    MONITOR_KEPT_S = 60, /* after a LOCK; a blocked client repeats it sooner */
    MONITOR_MEMORY = 1024,
};

enum monitor_state { MONITOR_PAUSING, MONITOR_CONNECTING, MONITOR_PROBING, MONITOR_ASKING };

struct monitor {
    struct nfs_server *server;
    struct list link; /* in server.lock_monitors */
    enum monitor_state state;
    struct task task;
    struct loop_timer pause;
    struct loop_addr local, address;
    uint64_t host, client, boot, kept_until_ns;
    bool is_confirmed; /* the statd has shown `boot`, so it is not that of a NAT router */
    bool is_asking;
    struct nfs_meta meta;
    struct nlm_callback callback;
    uint8_t memory[MONITOR_MEMORY];
};

static void monitor_on_pause(struct loop_timer *timer)
{
    struct monitor *m = container_of(timer, struct monitor, pause);

    loop_wake(m->server->loop, &m->task);
}

static void monitor_on_reply(struct nfs_meta *meta)
{
    struct monitor *m = container_of(meta, struct monitor, meta);

    m->is_asking = false;
    loop_wake(m->server->loop, &m->task);
}

/* Revokes the locks of a rebooted client, and counts those of any other. `boot` 0: unknown. */
static void monitor_ask(struct monitor *m, uint64_t boot)
{
    const bool has_rebooted = m->is_confirmed && boot > m->boot;

    m->is_confirmed |= boot == m->boot;
    m->state = MONITOR_ASKING;
    m->is_asking = true;
    m->meta.repeats = has_rebooted;
    m->meta.request = (struct fs_request){.op = has_rebooted ? FS_LOCK_REVOKE : FS_LOCK_RENEW,
                                          .lock = {.client = m->client, .boot = boot}};
    if (has_rebooted)
        nlm_waiters_cancel_rebooted(m->server, m->client, boot);
    m->server->backend->ask(m->server->backend, &m->meta);
}

static void monitor_step_pausing(struct monitor *m)
{
    if (loop_timer_is_running(&m->pause) || m->server->base.is_stopping)
        return;
    if (!rpcbind_has_seen_statd(atomic_load(&m->server->loops->rpcbind))) {
        monitor_ask(m, 0);
        return;
    }
    m->state = MONITOR_CONNECTING;
    nlm_callback_init(&m->callback, m->server->loop, &m->task, ONC_NSM, &m->local, &m->address);
    nlm_callback_open(&m->callback);
}

static void monitor_step_calling(struct monitor *m)
{
    const int result = nlm_callback_poll(&m->callback);

    if (result == 0 && m->state == MONITOR_CONNECTING) {
        static const char any_host[] = "localhost";
        uint8_t bytes[16];
        struct xdr_out args = xdr_out(bytes, sizeof(bytes));
        xdr_put_opaque(&args, any_host, strlen(any_host));
        m->state = MONITOR_PROBING;
        nlm_callback_send(&m->callback, NSM_STAT, (struct slice){bytes, args.len});
    } else if (result != -EINPROGRESS) {
        nlm_callback_close(&m->callback);
        monitor_ask(m, result == 0 ? nsm_state_parse(m->callback.result) : 0);
    }
}

static bool monitor_is_done(const struct monitor *m)
{
    if (m->meta.result != 0 || m->meta.reply.status != 0)
        return m->meta.result == -ENOENT;
    return m->meta.request.op == FS_LOCK_REVOKE ||
           (m->meta.reply.files_total == 0 && loop_now(m->server->loop) >= m->kept_until_ns);
}

static void monitor_step(struct task *task)
{
    struct monitor *m = container_of(task, struct monitor, task);
    struct loop *l = m->server->loop;

    if (m->is_asking)
        return;
    if (m->state == MONITOR_PAUSING) {
        monitor_step_pausing(m);
    } else if (m->state != MONITOR_ASKING) {
        monitor_step_calling(m);
    } else if (monitor_is_done(m)) {
        list_remove(&m->link);
        atomic_fetch_sub(&m->server->loops->lock_monitors_count, 1);
        free(m);
    } else {
        m->state = MONITOR_PAUSING;
        loop_timer_start(l, &m->pause, loop_now(l) + MONITOR_PAUSE_S * NS_PER_S);
    }
}

static struct monitor *monitor_new(const struct nfs_call *call)
{
    const struct nfs_conn *c = call->conn;
    struct monitor *m = mem_zalloc(sizeof(*m));

    m->server = c->server;
    m->address = c->address;
    m->host = c->host_id;
    m->client = call->meta.request.lock.client;
    m->boot = call->meta.request.lock.boot;
    m->meta = (struct nfs_meta){.volume = call->volume,
                                .memory = m->memory,
                                .memory_size = sizeof(m->memory),
                                .done = monitor_on_reply};
    task_init(&m->task, monitor_step);
    loop_timer_init(&m->pause, monitor_on_pause);
    list_init(&m->link);
    list_push(&c->server->lock_monitors, &m->link);
    loop_wake(c->server->loop, &m->task);
    return m;
}

/* NULL: there are too many. */
static struct monitor *monitor_get(const struct nfs_call *call)
{
    const struct fs_lock *lock = &call->meta.request.lock;
    _Atomic uint32_t *all = &call->conn->server->loops->lock_monitors_count;
    uint32_t of_host = 0;

    list_for_each (pos, &call->conn->server->lock_monitors) {
        struct monitor *m = container_of(pos, struct monitor, link);
        if (m->client == lock->client && m->boot == lock->boot && m->meta.volume == call->volume)
            return m;
        of_host += m->host == call->conn->host_id;
    }
    if (of_host >= HOST_MONITORS_MAX || !nfs_loops_count_up(all, MONITORS_MAX))
        return NULL;
    return monitor_new(call);
}

void nlm_monitor_add(const struct nfs_call *call)
{
    const struct nfs_server *s = call->conn->server;

    if (atomic_load(&s->loops->rpcbind) == NULL || call->meta.request.lock.boot == 0)
        return;
    struct monitor *m = monitor_get(call);
    if (m == NULL)
        return;
    m->local = call->conn->local;
    m->kept_until_ns = loop_now(s->loop) + MONITOR_KEPT_S * NS_PER_S;
}

void nlm_monitors_free(struct nfs_server *s)
{
    struct list *link;

    while ((link = list_pop(&s->lock_monitors)) != NULL)
        free(container_of(link, struct monitor, link));
}
