#include "client/internal.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mark.h"
#include "base/text.h"

/*
 * Taking a snapshot (osd/layers/layers.c).
 *
 *   begun in the state --> every OSD has ended what was under way --> taken in the state
 *
 * From the first entry on, no write gets a version, so the last one finds them all ended. If anything
 * goes wrong between, the attempt is given up, and its writes go on.
 */

enum { SNAPSHOT_END_S = 2 }; /* an attempt has to be ended whatever the time is */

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

static void snapshot_submit(struct client_snapshot *s, const struct meta_command *command,
                            void (*done)(struct meta_call *call))
{
    struct client *c = s->client;
    uint64_t soon = loop_now(c->loop) + SNAPSHOT_END_S * NS_PER_S;

    s->call = (struct meta_call){.loop = c->loop,
                                 .command = *command,
                                 .deadline_ns = soon > s->deadline_ns ? soon : s->deadline_ns,
                                 .done = done};
    c->config.meta->submit(c->config.meta, &s->call);
}

static void snapshot_end(struct client_snapshot *s);

static void snapshot_on_ended(struct meta_call *call)
{
    struct client_snapshot *s = container_of(call, struct client_snapshot, call);

    if (call->result.code != 0 && s->clone == NULL)
        snapshot_fail(s, call->result.code, call->result.message);
    if (call->result.code == -EINVAL && !call->command.lost) { /* writes still wait for it */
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
    snapshot_submit(s,
                    &(struct meta_command){.kind = META_SNAPSHOT_END,
                                           .name = s->name,
                                           .image = s->attempt,
                                           .by = s->is_scheduled ? "schedule" : "",
                                           .lost = s->result != 0 || s->clone != NULL},
                    snapshot_on_ended);
}

/* Writes still wait if the clone was refused, or if this is the recorded result of an earlier attempt. */
static void snapshot_on_cloned(struct meta_call *call)
{
    struct client_snapshot *s = container_of(call, struct client_snapshot, call);

    s->cloned = call->result;
    if (call->result.code != 0)
        snapshot_fail(s, call->result.code, call->result.message);
    snapshot_end(s);
}

static void snapshot_clone(struct client_snapshot *s)
{
    struct meta_command command = *s->clone;

    command.life = s->attempt;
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

/* Every image that the attempt is about: the map shows them. */
static void snapshot_on_map(struct client_look *l)
{
    struct client_snapshot *s = container_of(l, struct client_snapshot, look);
    const struct map *map = s->client->map;
    uint32_t count = 0;

    for (uint32_t i = 0; map != NULL && i < map->images_count; i++)
        count += map->images[i].pending == s->attempt;
    if (count == 0) {
        snapshot_fail(s, -EAGAIN, "the snapshot was given up: try again");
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

static void snapshot_on_begun(struct meta_call *call)
{
    struct client_snapshot *s = container_of(call, struct client_snapshot, call);

    if (call->result.code != 0) {
        snapshot_fail(s, call->result.code, call->result.message);
        snapshot_finish(s);
        return;
    }
    s->attempt = (uint32_t)call->result.id;
    s->look.done = snapshot_on_map;
    client_look_start(s->client, &s->look, s->deadline_ns);
}

void client_snapshot_start(struct client *c, struct client_snapshot *s)
{
    check(s->done != NULL && s->deadline_ns != 0);

    s->client = c;
    s->result = 0;
    s->message[0] = '\0';
    s->fences = NULL;
    s->fences_left = 0;
    list_init(&s->link);
    list_push(&c->snapshots, &s->link);
    snapshot_submit(
        s, &(struct meta_command){.kind = META_SNAPSHOT_BEGIN, .name = s->name, .value = s->images},
        snapshot_on_begun);
}

/* The loop is dead, and the fences are off the client's list. */
void client_snapshots_free(struct client *c)
{
    list_for_each (pos, &c->snapshots)
        free(container_of(pos, struct client_snapshot, link)->fences);
}
