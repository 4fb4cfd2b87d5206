#include "volume/cut.h"

#include "base/log.h"
#include "base/mutant.h"

/*
 * The steps of a job that zeroes the tail of a shrunk image:
 *
 *   the new size is set --> older writes have ended (DESIGN.md, R11) --> the tail is zeroed
 *   --> the cluster state records that
 *
 * Clients may keep writing below the new size. If one of them takes the image's write lease, our
 * zeros are refused, and we continue in that client's epoch: the tail needs no further fence.
 *
 * The shrink itself has ended the image's epoch. This job runs after the command has returned, so
 * it must not end another epoch: that would cut off clients that have connected since. The OSDs
 * refuse late zeros from a node that had the job before (WIRE_OSD_TAIL).
 */

enum {
    CUT_LOOK_MS = 500,
    CUT_FENCE_MS = 20000,
    CUT_SUBMIT_MS = 5000,
    /* Objects that are zeroed at once. All jobs together leave others some of the client's parts. */
    CUT_OBJECTS = 32,
};

/* ---- Which one ---- */

/* The one that has begun with it, else one that is free. NULL: it is being cut, or all are busy. */
static struct cut_job *job_for(struct cut *c, uint64_t image)
{
    struct cut_job *found = NULL;

    for (uint32_t i = 0; i < CUT_JOBS; i++) {
        struct cut_job *j = &c->jobs[i];
        if (j->image == image)
            return j->is_busy ? NULL : j;
        if (!j->is_busy)
            found = j;
    }
    return found;
}

/* If another node has led meanwhile, it may still be at it, in the epoch that is. That must not go on
 * when we are done, as the image may grow then: see job_fence(). */
static void job_see_reign(struct cut_job *j, const struct map *m, uint32_t pool)
{
    const uint32_t reign = map_pg(m, (uint64_t)pool << 32)->activated;

    if (j->reign != reign)
        j->is_fenced = false;
    j->reign = reign;
}

struct cut_job *cut_next(struct cut *c, const struct map *m, const struct map_note **note)
{
    uint32_t first = 0;

    while (first < m->notes_count && m->notes[first].id <= c->last)
        first++;
    for (uint32_t i = 0; i < m->notes_count; i++) {
        const struct map_note *n = &m->notes[(first + i) % m->notes_count];
        const struct map_image *image = n->tail != 0 ? map_image(m, n->id) : NULL;
        if (image == NULL || !map_image_is_device(image) ||
            !map_pool_is_led_by(m, image->pool, c->node) || !map_pool_is_served(m, image->pool))
            continue;
        struct cut_job *j = job_for(c, n->id);
        if (j != NULL) {
            job_see_reign(j, m, image->pool);
            *note = n;
            return j;
        }
    }
    return NULL;
}

/* ---- One image ---- */

static void on_done(struct meta_call *call)
{
    container_of(call, struct cut_job, call)->is_busy = false;
}

static void job_end(struct cut_job *j)
{
    const struct cut *c = j->cut;

    client_handle_close(j->handle);
    j->call = (struct meta_call){
        .loop = c->loop,
        .command = {.kind = META_IMAGE_CUT, .image_cut = {.image = j->image, .epoch = j->epoch}},
        .deadline_ns = loop_now(c->loop) + CUT_SUBMIT_MS * NS_PER_MS,
        .done = on_done,
    };
    c->meta->submit(c->meta, &j->call);
}

static void on_zeros(struct client_op *op);

static void job_zero(struct cut_job *j)
{
    j->op = (struct client_op){.kind = CLIENT_ZERO,
                               .handle = j->handle,
                               .offset = j->offset,
                               .len = j->end - j->offset,
                               .work_max = CUT_OBJECTS,
                               .reserve = true, /* it frees room */
                               .done = on_zeros};
    client_op_start(j->cut->client, &j->op);
}

static void on_zeros(struct client_op *op)
{
    struct cut_job *j = container_of(op, struct cut_job, op);

    if (op->result != 0) {
        client_handle_close(j->handle);
        j->is_busy = false;
        return;
    }
    j->offset += op->len;
    if (j->offset < j->end)
        job_zero(j);
    else
        job_end(j);
}

/* While we waited for the fence, a rollback may have brought back what lay there, or another node has
 * taken the job over. From here on either begins with the end of our handle's epoch. */
static void job_open(struct cut_job *j)
{
    const struct map *m = client_map(j->cut->client);
    const struct map_note *n = map_note(m, j->image);
    const struct map_image *image = map_image(m, j->image);

    if (n == NULL || image == NULL || n->tail == 0 || n->cut_epoch != j->epoch)
        return;
    job_see_reign(j, m, image->pool);
    j->is_busy = j->is_fenced && map_pool_is_led_by(m, image->pool, j->cut->node) &&
                 client_tail_open(j->cut->client, j->image, &j->handle) == 0;
    if (j->is_busy)
        job_zero(j);
}

static void on_fenced(struct client_fence *f)
{
    struct cut_job *j = container_of(f, struct cut_job, fence);

    j->is_busy = false;
    j->is_fenced = f->result == 0;
    if (j->is_fenced)
        job_open(j);
}

/* Drains the epochs before the shrink. A new epoch would cut off the writer that has come since. */
static void job_fence(struct cut_job *j, uint32_t epoch)
{
    const struct cut *c = j->cut;
    const bool drains = !MUTANT(shrink_fences_late);

    j->is_busy = true;
    j->fence = (struct client_fence){.image = j->image,
                                     .epoch = drains ? j->epoch - 1 : epoch,
                                     .takes_pen = !drains,
                                     .drains = drains,
                                     .deadline_ns = loop_now(c->loop) + CUT_FENCE_MS * NS_PER_MS,
                                     .done = on_fenced};
    client_fence_start(c->client, &j->fence);
}

static void job_begin(struct cut_job *j, const struct map_image *image, const struct map_note *n)
{
    if (j->image == n->id && j->epoch == n->cut_epoch && j->is_fenced) {
        job_open(j);
        return;
    }
    j->image = n->id;
    j->epoch = n->cut_epoch;
    j->offset = image->size;
    j->end = n->tail;
    job_fence(j, image->epoch);
}

static void cut_on_timer(struct loop_timer *timer)
{
    struct cut *c = container_of(timer, struct cut, timer);
    const struct map *m = client_map_since_start(c->client);
    const struct map_note *n;
    struct cut_job *j;

    loop_timer_start(c->loop, &c->timer, loop_period_end(c->loop, CUT_LOOK_MS * NS_PER_MS));
    for (uint32_t i = 0; m != NULL && i < CUT_JOBS && (j = cut_next(c, m, &n)) != NULL; i++) {
        c->last = n->id;
        job_begin(j, map_image(m, n->id), n);
    }
}

void cut_open(struct cut *c, struct loop *loop, struct client *client, struct meta_access *meta,
              uint32_t node)
{
    c->loop = loop;
    c->client = client;
    c->meta = meta;
    c->node = node;
    for (uint32_t i = 0; i < CUT_JOBS; i++)
        c->jobs[i].cut = c;
    loop_timer_init(&c->timer, cut_on_timer);
    loop_timer_start(loop, &c->timer, loop_now(loop) + CUT_LOOK_MS * NS_PER_MS);
}
