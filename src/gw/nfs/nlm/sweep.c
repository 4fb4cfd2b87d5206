/*
 * Scans all volumes periodically for NFSv3 clients that hold locks, and checks each client for a
 * reboot once a round (monitor.c). It runs only where the host's own statd gets the reboot notices.
 * The gateway that granted a lock also polls its client, but remembers that only in memory, and
 * locks outlive their gateway.
 *
 * Each tick starts the scans of a few volumes, which bounds the load. Scans are independent, so a
 * stalled volume delays no other.
 */

#include <stdlib.h>

#include "gw/nfs/nlm/nlm.h"
#include "gw/nfs/rpcbind.h"

enum {
    SWEEP_PAUSE_S = 15, /* between two rounds */
    SWEEP_VOLUMES_PER_TICK = 4,
    SCAN_PAGE_SIZE = 8 << 10,
    SCAN_OVERHEAD = 1024, /* space for the encoded request, and for the reply's other fields */
};

/* Reads one volume's clients, a page at a time. */
struct scan {
    struct list link; /* in server.lock_scans */
    struct nfs_meta meta;
    size_t taken; /* bytes of the page whose clients have been probed */
    uint64_t client_last;
    bool is_asking;
    uint8_t memory[SCAN_PAGE_SIZE + SCAN_OVERHEAD];
};

static void scan_on_reply(struct nfs_meta *meta)
{
    container_of(meta, struct scan, meta)->is_asking = false;
}

static void scan_ask(struct nfs_server *s, struct scan *scan)
{
    scan->is_asking = true;
    scan->taken = 0;
    scan->meta.request = (struct fs_request){
        .op = FS_LOCK_CLIENTS, .cookie = scan->client_last, .count = SCAN_PAGE_SIZE};
    s->backend->ask(s->backend, &scan->meta);
}

/* False: the scan is over. One that has failed is repeated in the next round. */
static bool scan_continue(struct nfs_server *s, struct scan *scan)
{
    const struct fs_reply *reply = &scan->meta.reply;
    struct fs_lock holder;

    if (scan->meta.result != 0 || reply->status != 0)
        return false;
    for (size_t at = scan->taken; fs_lock_next(reply->entries, &at, &holder); scan->taken = at) {
        /* `boot` rises when the client reboots; 0: unknown. A probe is refused while too many are
         * running, and the next tick tries this holder again. */
        if (holder.boot != 0 && !nlm_monitor_probe(s, scan->meta.volume, &holder))
            return true;
        scan->client_last = holder.client;
    }
    if (reply->end)
        return false;
    scan_ask(s, scan);
    return true;
}

static void scan_start(struct nfs_server *s, uint64_t volume)
{
    list_for_each (pos, &s->lock_scans) {
        if (container_of(pos, struct scan, link)->meta.volume == volume)
            return;
    }
    struct scan *scan = mem_zalloc(sizeof(*scan));
    scan->meta = (struct nfs_meta){.volume = volume,
                                   .memory = scan->memory,
                                   .memory_size = sizeof(scan->memory),
                                   .done = scan_on_reply};
    list_init(&scan->link);
    list_push(&s->lock_scans, &scan->link);
    scan_ask(s, scan);
}

static void sweep_start_scans(struct nfs_server *s)
{
    char name[META_NAME_MAX];

    for (uint32_t i = 0; i < SWEEP_VOLUMES_PER_TICK; i++) {
        if (!s->backend->next(s->backend, &s->sweep_volume, name)) {
            s->sweep_volume = 0;
            s->sweep_at_ns = loop_now(s->loop) + SWEEP_PAUSE_S * NS_PER_S;
            return;
        }
        scan_start(s, s->sweep_volume);
    }
}

void nlm_sweep_tick(struct nfs_server *s)
{
    if (!rpcbind_has_seen_statd(s->rpcbind))
        return;
    for (struct list *pos = s->lock_scans.next, *next; pos != &s->lock_scans; pos = next) {
        struct scan *scan = container_of(pos, struct scan, link);
        next = pos->next;
        if (scan->is_asking || scan_continue(s, scan))
            continue;
        list_remove(&scan->link);
        free(scan);
    }
    if (loop_now(s->loop) >= s->sweep_at_ns)
        sweep_start_scans(s);
}

void nlm_sweep_free(struct nfs_server *s)
{
    for (struct list *link; (link = list_pop(&s->lock_scans)) != NULL;)
        free(container_of(link, struct scan, link));
}
