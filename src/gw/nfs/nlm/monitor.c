/*
 * Detects reboots of NFSv3 clients by polling, and revokes their locks. This is needed where the
 * host runs its own statd (status monitor), which gets the reboot notices instead of us.
 *
 * A *monitor* polls the statd of a client that has locked through this gateway. There is one for
 * each volume, client and *boot* (the client's NSM state number):
 *
 *   PAUSING --> CONNECTING --> PROBING --> ASKING --it has no locks left--> gone
 *      ^                                     |
 *      +-------------------------------------+
 *
 * A *probe* is a monitor that polls only once, for a client that sweep.c has found in a volume's
 * lock table.
 */

#include <errno.h>
#include <stdlib.h>

#include "gw/nfs/nlm/callback.h"
#include "gw/nfs/nlm/nlm.h"
#include "gw/nfs/rpcbind.h"

enum {
    MONITORS_MAX = 1024,
    HOST_MONITORS_MAX = 64,
    PROBES_MAX = 256,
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
    bool is_asking, is_probe;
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

static void monitor_free(struct monitor *m)
{
    if (m->is_probe)
        m->server->lock_probes_count--;
    else
        atomic_fetch_sub(&m->server->loops->lock_monitors_count, 1);
    list_remove(&m->link);
    free(m);
}

/* Revokes the locks of a rebooted client. Of any other, it tells the volume what the statd shows, and counts the
 * locks. `boot` 0: unknown. */
static void monitor_ask(struct monitor *m, uint64_t boot)
{
    const bool has_rebooted = m->is_confirmed && boot > m->boot;
    /* Another node's loopback client is not this host, even if both statds have the same number. */
    const bool confirms = boot == m->boot && !(m->is_probe && loop_addr_is_loopback(&m->address));
    enum fs_op op = boot != 0 ? FS_LOCK_OBSERVE : FS_LOCK_RENEW;

    if (has_rebooted)
        op = FS_LOCK_REVOKE;
    m->is_confirmed |= confirms;
    m->state = MONITOR_ASKING;
    m->is_asking = true;
    m->meta.repeats = has_rebooted;
    m->meta.request = (struct fs_request){.op = op,
                                          .plus = has_rebooted || confirms,
                                          .cookie = m->server->node,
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
    nlm_callback_init(&m->callback, m->server->loop, &m->task, ONC_NSM,
                      m->is_probe ? NULL : &m->local, &m->address);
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
    if (m->is_probe)
        return true;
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
        monitor_free(m);
    } else {
        m->state = MONITOR_PAUSING;
        loop_timer_start(l, &m->pause, loop_now(l) + MONITOR_PAUSE_S * NS_PER_S);
    }
}

static struct monitor *monitor_new(struct nfs_server *s, uint64_t volume,
                                   const struct fs_lock *lock)
{
    struct monitor *m = mem_zalloc(sizeof(*m));

    m->server = s;
    memcpy(m->address.ip, lock->address, sizeof(m->address.ip));
    m->client = lock->client;
    m->boot = lock->boot;
    m->meta = (struct nfs_meta){.volume = volume,
                                .memory = m->memory,
                                .memory_size = sizeof(m->memory),
                                .done = monitor_on_reply};
    task_init(&m->task, monitor_step);
    loop_timer_init(&m->pause, monitor_on_pause);
    list_init(&m->link);
    list_push(&s->lock_monitors, &m->link);
    loop_wake(s->loop, &m->task);
    return m;
}

static bool monitor_is_for(const struct monitor *m, uint64_t volume, const struct fs_lock *lock)
{
    return m->client == lock->client && m->boot == lock->boot && m->meta.volume == volume;
}

/* NULL: there are too many. */
static struct monitor *monitor_get(const struct nfs_call *call)
{
    const struct fs_lock *lock = &call->meta.request.lock;
    struct nfs_server *s = call->conn->server;
    uint32_t of_host = 0;

    list_for_each (pos, &s->lock_monitors) {
        struct monitor *m = container_of(pos, struct monitor, link);
        if (!m->is_probe && monitor_is_for(m, call->volume, lock))
            return m;
        of_host += m->host == call->conn->host_id;
    }
    if (of_host >= HOST_MONITORS_MAX ||
        !nfs_loops_count_up(&s->loops->lock_monitors_count, MONITORS_MAX))
        return NULL;
    struct monitor *m = monitor_new(s, call->volume, lock);
    m->host = call->conn->host_id;
    return m;
}

bool nlm_monitor_probe(struct nfs_server *s, uint64_t volume, const struct fs_lock *holder)
{
    list_for_each (pos, &s->lock_monitors) {
        if (monitor_is_for(container_of(pos, struct monitor, link), volume, holder))
            return true;
    }
    if (s->lock_probes_count == PROBES_MAX)
        return false;
    s->lock_probes_count++;
    monitor_new(s, volume, holder)->is_probe = true;
    return true;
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
