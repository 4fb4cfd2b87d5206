#include "client/internal.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "base/text.h"
#include "meta/map/map_writer.h"

/*
 * Takes and keeps an image's write lease, which the code calls the *pen* (R15 in
 * docs/design/DESIGN.md). Only the client that holds the lease may write. Taking it begins a new
 * image epoch, and fences the writes of earlier epochs. All of a client's handles of the image
 * share one lease.
 *
 *   LOOKING --we have a map and a client ID--> TAKING --the fence is done--> HELD
 *      ^----------refused, or too late-----------+                            |
 *      +--------the map names another holder, or a newly arrived user asks----+
 *
 *   LOOKING --the image has many writers--> SHARING --nobody relies on a lease--> LOOKING
 *
 * A handle that asks for the lease waits in `takes` until the lease is held, or until the handle is
 * refused. It is refused if its epoch ended before we took the lease: then the data that it wants
 * to write may be older than what another client has written since. All of our writing handles
 * continue in each epoch that we begin, unless they were cancelled: then the fence ends their
 * writes (C26 in README.md).
 *
 * The lease of a closed image, which only its attached hosts may use, is taken for one attachment
 * at a time (R16), and only that host's handles continue. A handle is then outdated only by its own
 * host, so the target of a live migration keeps the handle that it opened while the source was
 * writing.
 *
 * An open image's lease is taken for one host at a time too, so that the cluster sees a takeover
 * between two hosts of one gateway (W2).
 *
 * If the image has many writers, nobody gets the lease. But a client may have held it until just
 * now, and may still rely on a primary's promise that the lease will not move (osd/pen.c). Handles
 * wait until that promise has expired.
 */

enum { PEN_FENCE_MS = 10000, PEN_AGAIN_MS = 5 };

enum pen_state { PEN_LOOKING, PEN_SHARING, PEN_TAKING, PEN_HELD };

struct client_pen {
    struct client *client;
    struct list link; /* in client.pens */
    struct hash_link by_image;
    uint64_t image;
    enum pen_state state;
    /* Epochs: we took the pen when `ended` ended. When `first` did, we took it from another client,
     * or from nobody. */
    uint32_t first, ended;
    uint32_t fenced;     /* the last epoch whose fence we have completed; 0: none */
    uint32_t oldest;     /* handles from before this epoch are refused */
    uint32_t attachment; /* for which we took it */
    bool was_ours;       /* in the epoch `ended` too */
    uint32_t begun;      /* how often we have begun to take it */
    struct task task;
    struct loop_timer timer;
    struct client_fence fence;
    bool fence_is_done;
    struct list takes;
    struct client_stay stay;
    bool has_host; /* we took it for `host`, which would reconnect by `name` */
    struct map_host host;
    char name[META_NAME_MAX];
};

static struct client_pen *pen_find(struct client *c, uint64_t image)
{
    struct hash_link *l = hash_find(&c->pens_by_image, image);

    return l != NULL ? container_of(l, struct client_pen, by_image) : NULL;
}

static const struct map_image *pen_row(const struct client_pen *p)
{
    return p->client->map != NULL ? map_image(p->client->map, p->image) : NULL;
}

static bool pen_is_ours_in(const struct client_pen *p, const struct map_image *row, uint32_t epoch)
{
    const struct client *c = p->client;

    return row != NULL && row->pen == c->id && c->id_state == CLIENT_ID_VALID &&
           row->epoch == epoch && row->pen_attachment == p->attachment;
}

/* By the map; the fence may not be done yet. */
static bool pen_is_ours(const struct client_pen *p, const struct map_image *row)
{
    return pen_is_ours_in(p, row, p->ended + 1);
}

/* Did we take it for the handle's host? */
static bool pen_is_for(const struct client_pen *p, const struct client_handle *h)
{
    const struct writer_key ours = {p->host, p->attachment}, its = {h->host, h->attachment};

    return h->attachment == p->attachment &&
           (!h->has_host || !p->has_host || writer_is_same(&ours, &its) || !RULE(pen_of_one_host));
}

/* Also if our request for a further epoch has had no effect. */
static bool pen_has_not_moved(const struct client_pen *p, const struct map_image *row,
                              const struct client_handle *h)
{
    return pen_is_for(p, h) &&
           (pen_is_ours(p, row) || (p->was_ours && pen_is_ours_in(p, row, p->ended)));
}

/* ---- Who may write ---- */

static void take_answer(struct client_pen_take *t, int result, bool is_shared)
{
    list_remove(&t->link);
    t->result = result;
    t->is_shared = is_shared;
    t->done(t);
}

/* `p` may be NULL. */
static uint32_t pen_oldest_epoch(const struct client_pen *p, const struct map_image *row,
                                 const struct client_handle *h)
{
    if (p != NULL && pen_has_not_moved(p, row, h))
        return p->oldest;
    const struct map_attachment *a = map_attachment(h->client->map, row->id, h->attachment);
    return a != NULL ? a->pen_epoch : row->epoch;
}

void client_handle_set_writer(struct client_handle *h, struct map_host host)
{
    h->host = host;
    h->has_host = true;
}

bool client_handle_is_locked_out(const struct client_handle *h)
{
    const struct writer_key key = {h->host, h->attachment};

    return h->has_host && map_lockout(h->client->map, h->id, &key) != NULL &&
           RULE(lease_needs_admission);
}

static bool path_is_lost(const struct client_handle *h)
{
    const struct map_attachment *a = map_attachment(h->client->map, h->id, h->attachment);

    return a != NULL && a->path != h->path && !MUTANT(all_paths_active);
}

/* 0, or why a handle will not write by this pen. */
static int pen_judge(const struct client_pen *p, const struct map_image *row,
                     const struct client_handle *h)
{
    if (client_handle_is_fenced(h))
        return -EKEYREVOKED;
    if (!map_attachment_may_write(p->client->map, row, h->attachment) || path_is_lost(h) ||
        client_handle_is_locked_out(h))
        return -EREMCHG;
    if (h->epoch >= pen_oldest_epoch(p, row, h) || row->many_writers ||
        MUTANT(old_handle_takes_pen))
        return 0;
    MARK(old_handle_is_refused_the_pen);
    return -EREMCHG;
}

static void pen_refuse_some(struct client_pen *p, const struct map_image *row)
{
    for (struct list *pos = p->takes.next, *next; pos != &p->takes; pos = next) {
        struct client_pen_take *t = container_of(pos, struct client_pen_take, link);
        next = pos->next;
        int result = row == NULL ? -ENOENT : pen_judge(p, row, t->handle);
        if (result != 0)
            take_answer(t, result, false);
    }
}

/* Each handle writes on in `epoch`. */
static void pen_share(struct client_pen *p, uint32_t epoch)
{
    for (struct list *pos = p->takes.next, *next; pos != &p->takes; pos = next) {
        struct client_pen_take *t = container_of(pos, struct client_pen_take, link);
        next = pos->next;
        client_handle_set_epoch(t->handle, epoch);
        t->handle->shares_pen = true;
        take_answer(t, 0, true);
    }
}

/* Handles that have written here all the time. */
static bool pen_is_kept_by(const struct client_pen *p, const struct client_handle *h)
{
    return h->id == p->image && h->has_pen && h->epoch >= p->first && pen_is_for(p, h) &&
           !h->is_cancelled;
}

bool client_pen_has_fenced(const struct client_handle *h)
{
    const struct client_pen *p = h->is_cancelled ? pen_find(h->client, h->id) : NULL;

    return p != NULL && (h->epoch <= p->fenced || !RULE(fence_before_cancel));
}

bool client_pen_goes_on(const struct client_handle *h)
{
    const struct client_pen *p = pen_find(h->client, h->id);

    return p != NULL && pen_is_ours(p, pen_row(p)) && pen_is_kept_by(p, h);
}

bool client_pen_is_beyond(const struct client_handle *h, const struct map_image *row)
{
    const struct client_pen *p = pen_find(h->client, h->id);

    if (h->has_pen || h->shares_pen)
        return client_handle_lost_pen(h) && !client_pen_goes_on(h);
    return !row->many_writers && h->epoch < pen_oldest_epoch(p, row, h);
}

struct client_stay *client_pen_stay(struct client *c, const struct map_image *row)
{
    struct client_pen *p = row->pen == c->id ? pen_find(c, row->id) : NULL;

    if (p == NULL || p->state != PEN_HELD || !pen_is_ours(p, row))
        return NULL;
    return &p->stay;
}

static void pen_renew(struct client_pen *p)
{
    list_for_each (pos, &p->client->handles) {
        struct client_handle *h = container_of(pos, struct client_handle, link);
        if (pen_is_kept_by(p, h))
            client_handle_set_epoch(h, p->ended + 1);
    }
}

/* A client that has come is only answered for an epoch that we asked for after its arrival. */
static void pen_grant(struct client_pen *p)
{
    for (struct list *pos = p->takes.next, *next; pos != &p->takes; pos = next) {
        struct client_pen_take *t = container_of(pos, struct client_pen_take, link);
        next = pos->next;
        if (!pen_is_for(p, t->handle))
            continue;
        if (t->has_come && t->after == p->begun && RULE(epoch_after_arrival))
            continue;
        client_handle_set_epoch(t->handle, p->ended + 1);
        t->handle->has_pen = true;
        take_answer(t, 0, false);
    }
}

/* ---- The machine ---- */

static void pen_look_again(struct client_pen *p)
{
    struct loop *l = p->client->loop;

    p->state = PEN_LOOKING;
    loop_timer_start(l, &p->timer, loop_now(l) + PEN_AGAIN_MS * NS_PER_MS);
}

static void pen_on_timer(struct loop_timer *t)
{
    struct client_pen *p = container_of(t, struct client_pen, timer);

    loop_wake(p->client->loop, &p->task);
}

static void pen_on_fence(struct client_fence *f)
{
    struct client_pen *p = container_of(f, struct client_pen, fence);

    p->fence_is_done = true;
    loop_wake(p->client->loop, &p->task);
}

static void pen_begin_taking(struct client_pen *p, const struct map_image *row)
{
    struct client *c = p->client;
    const struct client_pen_take *take = container_of(p->takes.next, struct client_pen_take, link);
    const struct client_handle *first = take->handle;
    const uint32_t attachment = first->attachment;

    p->oldest = pen_oldest_epoch(p, row, first);
    p->was_ours = pen_has_not_moved(p, row, first);
    if (!p->was_ours)
        p->first = row->epoch;
    p->attachment = attachment;
    p->has_host = first->has_host;
    p->host = first->host;
    str_copy(p->name, sizeof(p->name), take->name != NULL ? take->name : "");
    p->ended = row->epoch;
    p->begun++;
    client_cache_see_taking(c, row);
    p->fence_is_done = false;
    p->fence = (struct client_fence){
        .image = p->image,
        .epoch = row->epoch,
        .takes_pen = true,
        .attachment = attachment,
        .path = first->path,
        .host = p->has_host ? &p->host : NULL,
        .name = p->name,
        .deadline_ns = loop_now(c->loop) + PEN_FENCE_MS * NS_PER_MS,
        .done = pen_on_fence,
    };
    p->state = PEN_TAKING;
    client_fence_start(c, &p->fence);
}

static void pen_begin_sharing(struct client_pen *p, const struct map_image *row)
{
    struct client *c = p->client;

    p->fence_is_done = false;
    p->fence = (struct client_fence){
        .image = p->image,
        .epoch = row->epoch,
        .shares = true,
        .deadline_ns = loop_now(c->loop) + PEN_FENCE_MS * NS_PER_MS,
        .done = pen_on_fence,
    };
    p->state = PEN_SHARING;
    client_fence_start(c, &p->fence);
}

static void pen_step_looking(struct client_pen *p)
{
    struct client *c = p->client;
    const struct map_image *row = pen_row(p);

    if (pen_is_ours(p, row)) /* its fence came to no end */
        pen_renew(p);
    if (row != NULL || (c->map != NULL && p->image <= c->map->image_last))
        pen_refuse_some(p, row);
    if (list_empty(&p->takes))
        return;
    if (row == NULL || c->id_state != CLIENT_ID_VALID)
        pen_look_again(p);
    else if (row->many_writers)
        pen_begin_sharing(p, row);
    else
        pen_begin_taking(p, row);
}

/* It may have had one writer again meanwhile, in another epoch. */
static void pen_step_sharing(struct client_pen *p)
{
    const struct map_image *row = pen_row(p);

    if (!p->fence_is_done)
        return;
    p->state = PEN_LOOKING;
    if (row != NULL)
        pen_refuse_some(p, row);
    if (p->fence.result == 0 && row != NULL && row->many_writers && row->epoch == p->fence.epoch)
        pen_share(p, row->epoch);
    else
        pen_look_again(p);
}

/* The pen was not taken: another client was faster, or not everybody uses the new epoch yet. */
static void pen_step_taking(struct client_pen *p)
{
    if (!p->fence_is_done)
        return;
    MARK_IF(p->fence.result == -ESTALE, pen_was_taken_by_another);
    MARK_IF(p->fence.result == -ETIMEDOUT, pen_is_not_taken_in_time);
    if (p->fence.result != 0) {
        pen_look_again(p);
        return;
    }
    p->state = PEN_HELD;
    p->fenced = p->ended;
    pen_renew(p);
    loop_wake(p->client->loop, &p->client->cancel_task);
    loop_wake(p->client->loop, &p->task);
}

static void pen_step_held(struct client_pen *p)
{
    const struct map_image *row = pen_row(p);

    if (!pen_is_ours(p, row)) {
        p->state = PEN_LOOKING;
        pen_step_looking(p);
        return;
    }
    pen_refuse_some(p, row);
    pen_grant(p);
    if (!list_empty(&p->takes))
        pen_begin_taking(p, row);
}

static void pen_check(const struct client_pen *p)
{
    switch (p->state) {
    case PEN_LOOKING:
        check(p->begun == 0 || p->fence_is_done);
        break;
    case PEN_SHARING:
        check(p->fence.shares);
        break;
    case PEN_TAKING:
        check(p->begun > 0 && p->first <= p->ended);
        break;
    case PEN_HELD:
        check(p->fence_is_done && p->fence.result == 0 && p->first <= p->ended);
        break;
    }
}

static void pen_step(struct task *task)
{
    struct client_pen *p = container_of(task, struct client_pen, task);

    pen_check(p);
    switch (p->state) {
    case PEN_LOOKING:
        pen_step_looking(p);
        return;
    case PEN_SHARING:
        pen_step_sharing(p);
        return;
    case PEN_TAKING:
        pen_step_taking(p);
        return;
    case PEN_HELD:
        pen_step_held(p);
        return;
    }
}

static struct client_pen *pen_create(struct client *c, uint64_t image)
{
    struct client_pen *p = mem_zalloc(sizeof(*p));

    p->client = c;
    p->image = image;
    p->stay.client = c;
    task_init(&p->task, pen_step);
    loop_timer_init(&p->timer, pen_on_timer);
    list_init(&p->takes);
    list_init(&p->link);
    list_push(&c->pens, &p->link);
    hash_insert(&c->pens_by_image, &p->by_image, image);
    return p;
}

void client_pen_take(struct client *c, struct client_pen_take *t)
{
    check(t->done != NULL && t->handle->volume == 0 && list_empty(&t->handle->writes));

    if (MUTANT(pen_not_taken)) {
        t->result = 0;
        t->is_shared = false;
        t->done(t);
        return;
    }
    struct client_pen *p = pen_find(c, t->handle->id);
    if (p == NULL)
        p = pen_create(c, t->handle->id);
    t->after = p->begun;
    list_init(&t->link);
    list_push(&p->takes, &t->link);
    loop_wake(c->loop, &p->task);
}

void client_pen_leave(struct client_pen_take *t)
{
    list_remove(&t->link);
}

static void pen_free(struct client_pen *p)
{
    loop_timer_stop(p->client->loop, &p->timer);
    task_cancel(&p->task);
    list_remove(&p->link);
    hash_remove(&p->client->pens_by_image, &p->by_image);
    free(p);
}

/* One that is neither ours nor wanted is forgotten. */
void client_pens_see_map(struct client *c)
{
    for (struct list *pos = c->pens.next, *next; pos != &c->pens; pos = next) {
        struct client_pen *p = container_of(pos, struct client_pen, link);
        next = pos->next;
        const bool is_ours = pen_is_ours(p, pen_row(p));
        if (!list_empty(&p->takes) || (is_ours && p->state == PEN_LOOKING))
            loop_wake(c->loop, &p->task);
        else if (p->state != PEN_TAKING && p->state != PEN_SHARING && !p->stay.is_asking &&
                 !is_ours)
            pen_free(p);
    }
}

void client_pens_close(struct client *c)
{
    struct list *link;

    while ((link = list_pop(&c->pens)) != NULL)
        free(container_of(link, struct client_pen, link));
    hash_deinit(&c->pens_by_image);
}
