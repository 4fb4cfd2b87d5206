#include "client/path.h"

#include "base/mark.h"
#include "base/mutant.h"
#include "client/internal.h"

enum { DRAIN_MS = 10000 }; /* for one attempt */

static void path_wake(struct client_path *p)
{
    loop_wake(p->handle->client->loop, &p->task);
}

static void path_on_answer(struct meta_call *call)
{
    struct client_path *p = container_of(call, struct client_path, call);

    p->is_calling = false;
    path_wake(p);
}

static void path_on_drained(struct client_fence *drain)
{
    struct client_path *p = container_of(drain, struct client_path, drain);

    p->is_draining = false;
    path_wake(p);
}

/* Without a deadline: a claim with an unknown outcome could block the host's other paths. */
static void path_submit(struct client_path *p, uint64_t client, uint64_t predecessor)
{
    const struct client_handle *h = p->handle;
    struct meta_access *meta = h->client->config.meta;

    p->call = (struct meta_call){.loop = h->client->loop,
                                 .command = {.kind = META_IMAGE_PATH,
                                             .image_path = {.image = h->id,
                                                            .attachment = h->attachment,
                                                            .path = h->path,
                                                            .was_path = predecessor,
                                                            .client = client}},
                                 .done = path_on_answer};
    p->is_calling = true;
    p->needs_release = client != 0;
    meta->submit(meta, &p->call);
}

static void path_claim_if_vacant(struct client_path *p, const struct map_attachment *a)
{
    const struct client *c = p->handle->client;

    p->state = CLIENT_PATH_STANDBY;
    if (c->id_state != CLIENT_ID_VALID ||
        (a->path_client != 0 && !map_client_is_fenced(c->map, a->path_client)))
        return;
    p->state = CLIENT_PATH_CLAIMING;
    path_submit(p, c->id, a->path);
}

static void path_activate(struct client_path *p)
{
    client_handle_begin_anew(p->handle);
    p->state = CLIENT_PATH_ACTIVE;
}

static void path_drain(struct client_path *p)
{
    struct client *c = p->handle->client;

    p->drain = (struct client_fence){.image = p->handle->id,
                                     .epoch = map_image(c->map, p->handle->id)->epoch - 1,
                                     .drains = true,
                                     .deadline_ns = loop_now(c->loop) + DRAIN_MS * NS_PER_MS,
                                     .done = path_on_drained};
    p->state = CLIENT_PATH_DRAINING;
    p->is_draining = true;
    client_fence_start(c, &p->drain);
}

static void path_step_claiming(struct client_path *p, const struct map_attachment *a)
{
    if (p->is_calling || p->handle->client->map->revision < p->call.result.revision)
        return;
    p->needs_release = a->path == p->handle->path;
    MARK_IF(!p->needs_release, path_went_to_another_standby);
    if (!p->needs_release)
        path_claim_if_vacant(p, a);
    else if (a->read_only || !RULE(drain_before_promotion))
        path_activate(p);
    else
        path_drain(p);
}

static void path_step_closing(struct client_path *p)
{
    if (!p->is_calling && p->needs_release && RULE(path_release))
        path_submit(p, 0, 0);
    if (p->is_calling || p->is_draining)
        return;
    list_remove(&p->link);
    task_cancel(&p->task);
}

static void path_step(struct task *task)
{
    struct client_path *p = container_of(task, struct client_path, task);
    const struct client_handle *h = p->handle;
    const struct map_attachment *a = map_attachment(h->client->map, h->id, h->attachment);
    const bool has_drained = p->state == CLIENT_PATH_DRAINING && !p->is_draining;

    if (p->is_closing)
        path_step_closing(p);
    else if (MUTANT(all_paths_active))
        p->state = CLIENT_PATH_ACTIVE;
    else if (a == NULL || (p->state >= CLIENT_PATH_DRAINING && a->path != h->path))
        p->state = CLIENT_PATH_LOST;
    else if (p->state == CLIENT_PATH_STANDBY)
        path_claim_if_vacant(p, a);
    else if (p->state == CLIENT_PATH_CLAIMING)
        path_step_claiming(p, a);
    else if (has_drained && p->drain.result != 0)
        path_drain(p);
    else if (has_drained)
        path_activate(p);
    loop_wake(h->client->loop, p->watcher);
}

void client_path_open(struct client_path *p, struct client_handle *handle, uint32_t attachment,
                      struct task *watcher)
{
    *p = (struct client_path){.handle = handle, .watcher = watcher};
    handle->attachment = attachment;
    handle->path = loop_random_u64(handle->client->loop) >> 1 | 1;
    task_init(&p->task, path_step);
    list_init(&p->link);
    list_push(&handle->client->paths, &p->link);
    path_step(&p->task);
}

void client_path_close(struct client_path *p)
{
    check(!p->is_closing);

    p->is_closing = true;
    p->state = CLIENT_PATH_LOST;
    path_wake(p);
}

bool client_path_is_closed(const struct client_path *p)
{
    return list_empty(&p->link);
}

void client_path_deinit(struct client_path *p)
{
    if (p->is_draining)
        client_fence_free(&p->drain);
}

void client_paths_wake(struct client *c)
{
    list_for_each (pos, &c->paths)
        path_wake(container_of(pos, struct client_path, link));
}
