#include "client/internal.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mark.h"
#include "base/text.h"

/*
 * Takes a snapshot, or clones a live image, with two commands to the cluster state. Every write in
 * the snapshot ends before any write outside it begins (rule L2 in docs/design/DESIGN.md).
 *
 *   wait for our turn --> begin the attempt --> all OSDs drain their writes --> take the snapshot
 *
 * After the first command, primaries give no new write of the image a version. So by the second
 * command, every write that has a version is complete. If anything fails in between, the attempt is
 * cancelled, and the writes that waited continue.
 *
 * The drain is one *fence* for each image: a request that ends when the image's earlier writes have
 * ended on all OSDs.
 */

enum {
    SNAPSHOT_END_S = 2, /* each command gets this long even past the deadline, to end the attempt */
    SNAPSHOT_PATIENCE_S = 15, /* the longest wait for a turn */
    SNAPSHOT_TURN_MS = 20,    /* up to twice that: the gap lets writes and other nodes in */
};

static void snapshot_finish(struct client_snapshot *s)
{
    struct client_fence *fences = s->fences;

    list_remove(&s->link);
    s->done(s);
    free(fences);
}

static void snapshot_fail(struct client_snapshot *s, int result, const char *why)
{
    if (s->result != 0)
        return;
    s->result = result;
    str_copy(s->message, sizeof(s->message), why);
}

static void snapshot_refused(struct client_snapshot *s, const struct meta_result *r)
{
    if (s->result == 0)
        s->reason = r->reason;
    snapshot_fail(s, r->code, r->message);
}

static void snapshot_submit(struct client_snapshot *s, const struct meta_command *command,
                            void (*done)(struct meta_call *call))
{
    struct client *c = s->client;
    uint64_t soon = loop_now(c->loop) + SNAPSHOT_END_S * NS_PER_S;

    s->call = (struct meta_call){.loop = c->loop,
                                 .command = *command,
                                 .deadline_ns = soon > s->deadline_ns ? soon : s->deadline_ns,
                                 .done = done};
    s->call.command.origin = s->origin;
    c->config.meta->submit(c->config.meta, &s->call);
}

static void snapshot_end(struct client_snapshot *s);

static void snapshot_on_ended(struct meta_call *call)
{
    struct client_snapshot *s = container_of(call, struct client_snapshot, call);

    if (call->result.code != 0 && s->clone == NULL)
        snapshot_refused(s, &call->result);
    /* -EINVAL: the snapshot's name is no longer allowed. The attempt still holds up writes, so it
     * is ended again, this time as cancelled. */
    if (call->result.code == -EINVAL && !call->command.snapshot_end.cancel) {
        MARK(snapshot_is_refused_at_its_end);
        snapshot_end(s);
        return;
    }
    MARK_IF(s->result == 0, snapshot_is_taken);
    MARK_IF(s->result != 0, snapshot_is_given_up);
    snapshot_finish(s);
}

static void snapshot_end(struct client_snapshot *s)
{
    snapshot_submit(
        s,
        &(struct meta_command){.kind = META_SNAPSHOT_END,
                               .snapshot_end = {.name = s->name,
                                                .attempt = s->attempt,
                                                .taken_by = s->is_scheduled ? "schedule" : "",
                                                .cancel = s->result != 0 || s->clone != NULL}},
        snapshot_on_ended);
}

/* Writes still wait if the clone was refused, or if this is the recorded result of an earlier attempt. */
static void snapshot_on_cloned(struct meta_call *call)
{
    struct client_snapshot *s = container_of(call, struct client_snapshot, call);

    s->cloned = call->result;
    if (call->result.code != 0)
        snapshot_refused(s, &call->result);
    snapshot_end(s);
}

static void snapshot_clone(struct client_snapshot *s)
{
    struct meta_command command = *s->clone;

    command.image_provision.attempt = s->attempt;
    snapshot_submit(s, &command, snapshot_on_cloned);
}

static void snapshot_on_settled(struct client_fence *f)
{
    struct client_snapshot *s = f->owner;

    if (f->result != 0)
        snapshot_fail(s, f->result == -ETIMEDOUT ? -EAGAIN : f->result,
                      "writes that were under way did not end in time: see `skerry status`");
    if (--s->fences_left > 0)
        return;
    if (s->result == 0 && s->clone != NULL)
        snapshot_clone(s);
    else
        snapshot_end(s);
}

/* Called when the map has been refreshed. Drains every image that it shows in this attempt. */
static void snapshot_on_map(struct client_look *l)
{
    struct client_snapshot *s = container_of(l, struct client_snapshot, look);
    const struct map *map = s->client->map;
    uint32_t count = 0;

    for (uint32_t i = 0; map != NULL && i < map->images_count; i++)
        count += map->images[i].pending == s->attempt;
    if (count == 0) {
        snapshot_fail(s, -EAGAIN, "the snapshot was aborted: try again");
        snapshot_end(s);
        return;
    }
    s->fences = mem_zalloc(count * sizeof(*s->fences));
    s->fences_left = count;
    for (uint32_t i = 0, n = 0; n < count; i++) {
        if (map->images[i].pending != s->attempt)
            continue;
        s->fences[n] = (struct client_fence){.image = map->images[i].id,
                                             .attempt = s->attempt,
                                             .deadline_ns = s->deadline_ns,
                                             .owner = s,
                                             .done = snapshot_on_settled};
        client_fence_start(s->client, &s->fences[n++]);
    }
}

static void snapshot_await_turn(struct client_snapshot *s)
{
    struct loop *l = s->client->loop;
    const uint64_t gap_ns = SNAPSHOT_TURN_MS * NS_PER_MS;

    MARK(snapshot_waits_for_its_turn);
    loop_timer_start(l, &s->turn, loop_now(l) + gap_ns + loop_random_u64(l) % gap_ns);
}

static void snapshot_on_begun(struct meta_call *call)
{
    struct client_snapshot *s = container_of(call, struct client_snapshot, call);

    /* With -EBUSY, `id` is another attempt that is in progress, so waiting will help. */
    if (call->result.code == -EBUSY && call->result.id != 0) {
        snapshot_await_turn(s);
        return;
    }
    if (call->result.code != 0) {
        snapshot_refused(s, &call->result);
        snapshot_finish(s);
        return;
    }
    s->attempt = (uint32_t)call->result.id;
    s->look.done = snapshot_on_map;
    client_look_start(s->client, &s->look, s->deadline_ns);
}

/* Only the first in this client's line asks the cluster, which keeps a crowd out of Raft's log. */
static void snapshot_try(struct client_snapshot *s)
{
    const struct client *c = s->client;

    for (const struct list *pos = c->snapshots.next; pos != &s->link; pos = pos->next) {
        if (strcmp(container_of(pos, struct client_snapshot, link)->images, s->images) == 0) {
            snapshot_await_turn(s);
            return;
        }
    }
    s->deadline_ns = loop_now(c->loop) + s->timeout_ns;
    snapshot_submit(
        s,
        &(struct meta_command){.kind = META_SNAPSHOT_BEGIN,
                               .snapshot_begin = {.name = s->name, .images = s->images}},
        snapshot_on_begun);
}

static void snapshot_on_turn(struct loop_timer *timer)
{
    struct client_snapshot *s = container_of(timer, struct client_snapshot, turn);

    if (loop_now(s->client->loop) < s->patience_end_ns) {
        snapshot_try(s);
        return;
    }
    snapshot_fail(s, -EALREADY, "other snapshots of the image are still being taken");
    snapshot_finish(s);
}

void client_snapshot_start(struct client *c, struct client_snapshot *s)
{
    const uint64_t now = loop_now(c->loop);

    check(s->done != NULL && s->deadline_ns != 0);

    s->client = c;
    s->result = 0;
    s->reason = REASON_NONE;
    s->message[0] = '\0';
    s->fences = NULL;
    s->fences_left = 0;
    list_init(&s->link);
    list_push(&c->snapshots, &s->link);
    s->timeout_ns = s->deadline_ns > now ? s->deadline_ns - now : 0;
    s->patience_end_ns = now + SNAPSHOT_PATIENCE_S * NS_PER_S;
    loop_timer_init(&s->turn, snapshot_on_turn);
    snapshot_try(s);
}

/* The loop is dead, and the fences are off the client's list. */
void client_snapshots_free(struct client *c)
{
    list_for_each (pos, &c->snapshots)
        free(container_of(pos, struct client_snapshot, link)->fences);
}
