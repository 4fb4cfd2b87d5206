#include "client/internal.h"

#include <errno.h>
#include <stdio.h>

#include "base/log.h"
#include "base/text.h"
#include "client/journal.h"

/*
 * Opens an image's write-back journal (journal.h) for a handle, and reports lost writes to flushes.
 * The journal is in *kept* memory, which may outlive its process (io/keeper.h).
 *
 * If another process on this machine has the journal, the handle works without a cache. But the
 * handle's user may earlier have written through a process that has died. So the handle watches
 * whether the writes in that journal reach the cluster or are lost.
 */

enum { KEPT_MAX = 256, KEPT_AGAIN_MS = 20 };

static void kept_name(const struct client *c, uint64_t image, char name[KEPT_NAME_MAX])
{
    const uint8_t *cluster = c->map->cluster;

    snprintf(name, KEPT_NAME_MAX, "%016llx%016llx-%llu", (unsigned long long)get_u64(cluster),
             (unsigned long long)get_u64(cluster + 8), (unsigned long long)image);
}

static void kept_remove_if_gone(void *client, const char *name)
{
    const struct client *c = client;
    const char *dash = strchr(name, '-');
    char ours[KEPT_NAME_MAX];
    struct kept memory;
    uint64_t image;

    if (dash == NULL || !str_to_u64(dash + 1, &image) || image > c->map->image_last ||
        map_image(c->map, image) != NULL || map_trashed(c->map, image) != NULL)
        return;
    kept_name(c, image, ours);
    if (strcmp(name, ours) == 0 &&
        c->keeper->open(c->keeper, name, sizeof(struct journal), false, &memory) == 0)
        c->keeper->close(c->keeper, &memory, true);
}

void client_kept_sweep(struct client *c)
{
    if (c->keeper->each != NULL)
        c->keeper->each(c->keeper, kept_remove_if_gone, c);
}

static bool is_none(int error)
{
    return error == -ENOENT || error == -EPERM;
}

bool client_kept_open(struct client_handle *h, bool makes, struct kept *out)
{
    struct client *c = h->client;
    char name[KEPT_NAME_MAX];

    if (makes)
        client_kept_sweep(c);
    kept_name(c, h->id, name);
    h->kept_error = makes && c->caches_by_image.count >= KEPT_MAX
                        ? -EMFILE
                        : c->keeper->open(c->keeper, name, sizeof(struct journal), makes, out);
    if (h->kept_error == -EBUSY || (!makes && h->kept_error != 0 && !is_none(h->kept_error)))
        h->is_beside_cache = true;
    if (h->kept_error != 0 && makes) {
        h->has_no_cache = true;
        log_warn("client", "no memory for a cache, so writes wait for the cluster: %s image=%s",
                 h->kept_error == -EBUSY ? "another process of this host has it"
                                         : strerror(-h->kept_error),
                 map_image(c->map, h->id)->name);
    }
    return h->kept_error == 0;
}

static int kept_peek(const struct client_handle *h, struct journal_head *out)
{
    struct keeper *keeper = h->client->keeper;
    char name[KEPT_NAME_MAX];

    kept_name(h->client, h->id, name);
    return keeper->peek(keeper, name, out, sizeof(*out));
}

/* NULL: too many images are waited for; its turn comes when one of them is over. */
static struct client_awaited *awaited_of(struct client *c, uint64_t image, uint64_t now)
{
    struct client_awaited *room = NULL;

    for (struct client_awaited *a = c->awaited; a < c->awaited + COUNT_OF(c->awaited); a++) {
        if (a->image == 0 || now - a->looked_ns > NS_PER_S)
            room = a;
        else if (a->image == image)
            return a;
    }
    if (room != NULL)
        *room = (struct client_awaited){.image = image, .since_ns = now};
    return room;
}

/* Only for what was there at the first look: that process may go on writing. Handles come and go meanwhile. */
bool client_kept_has_to_wait(struct client_handle *h)
{
    struct client *c = h->client;
    const uint64_t now = loop_now(c->loop);
    struct journal_head head;

    if (h->kept_error == 0 || is_none(h->kept_error))
        return false;
    const bool is_read = h->kept_error == -EBUSY && kept_peek(h, &head) == 0;
    struct client_awaited *a = awaited_of(c, h->id, now);
    if (a == NULL)
        return !is_read || journal_has_before(&head, UINT64_MAX);
    if (a->end == 0 && is_read)
        a->end = journal_end(&head);
    if (a->looked_ns < a->since_ns + NS_PER_S && now >= a->since_ns + NS_PER_S)
        log_warn("client", "an image is not opened yet: %s id=%llu",
                 is_read ? "another process of this host has writes to it in memory"
                         : "its cache cannot be read",
                 (unsigned long long)h->id);
    a->looked_ns = now;
    if (!is_read || journal_has_before(&head, a->end))
        return true;
    a->image = 0;
    return false;
}

/* ---- Losses ---- */

/* An error that was told may not have arrived: it has, if the same caller flushes again. */
bool client_flush_knows_loss(const struct client_op *op, uint32_t losses)
{
    struct client_handle *h = op->handle;

    if (h->loss_told == losses + 1 && op->order > h->loss_told_order &&
        (h->has_pen || h->shares_pen))
        return true;
    if (h->loss_told != losses + 1)
        h->loss_told_order = UINT64_MAX; /* until this one has ended */
    h->loss_told = losses + 1;
    return false;
}

/* Writes under a pen that is gone are as good as lost. */
bool client_kept_fails_flush(const struct client_op *op)
{
    const struct client_handle *h = op->handle;
    struct journal_head head;

    if (op->kind != CLIENT_FLUSH || !op->may_cache || !h->is_beside_cache)
        return false;
    const int error = kept_peek(h, &head);
    if (error != 0)
        return !is_none(error);
    const struct map_image *row = map_image(h->client->map, h->id);
    const bool is_doomed = row != NULL && row->epoch >= head.held.epoch &&
                           journal_has_before(&head, UINT64_MAX) &&
                           !journal_knows_pen(&head, (struct journal_pen){row->pen, row->epoch});
    return (head.has_lost != 0 || is_doomed) && !client_flush_knows_loss(op, 0);
}

/* ---- Who waits ---- */

void client_settling_end(struct client_handle *h)
{
    list_remove(&h->settling_link);
    loop_wake(h->client->loop, h->settling);
}

/* Nothing tells us what other processes do. */
static void settling_on_timer(struct loop_timer *timer)
{
    struct client *c = container_of(timer, struct client, settling_timer);

    while (!list_empty(&c->settling))
        client_settling_end(container_of(c->settling.next, struct client_handle, settling_link));
}

void client_settling_begin(struct client_handle *h, struct task *task)
{
    struct client *c = h->client;

    if (task == NULL)
        return;
    h->settling = task;
    list_remove(&h->settling_link);
    list_push(&c->settling, &h->settling_link);
    if (!h->has_sought_cache && !loop_timer_is_running(&c->settling_timer))
        loop_timer_start(c->loop, &c->settling_timer,
                         loop_now(c->loop) + KEPT_AGAIN_MS * NS_PER_MS);
}

void client_cache_use(struct client *c, struct keeper *keeper)
{
    if (c->keeper == NULL)
        loop_timer_init(&c->settling_timer, settling_on_timer);
    c->keeper = keeper;
}
