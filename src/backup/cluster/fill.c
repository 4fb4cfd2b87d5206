/*
 * Downloads an object of a restore point into its *copy*: a hidden image, which becomes visible
 * only when it is complete (publish.c). meta/apply/apply_restore.c has the rules for copies.
 *
 * The items of a *batch* are aimed at the point together, fenced together, and then filled one after
 * another. Those that are complete are reported together, whenever progress is saved.
 */

#include "backup/cluster/plan.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/pool.h"

enum { INDEX_MASK = (1 << BACKUP_FILE_SHIFT) - 1 };

struct batch {
    struct worker *w;
    const struct fill_order *orders;
    struct fill_losses *losses;
    uint32_t count;
    struct image_step claims[IMAGE_STEPS_MAX], reports[IMAGE_STEPS_MAX];
    struct backup_early_read *early[IMAGE_STEPS_MAX];
    uint64_t early_chunks;
    /* So many orders have come that far. */
    uint32_t prefetched, started, filled, reported;
};

struct filling {
    struct worker *w;
    struct batch *batch;
    const struct plan_item *item;
    struct fill_losses *losses;
    struct backup_comparison *comparison;
    uint64_t image, size; /* of the copy, which is larger than the item if that has shrunk */
    bool is_empty;        /* so zeros need not be written */

    /* Neighbouring chunks are written together. */
    struct image_piece *piece;
    uint64_t first_key, count;
};

static uint64_t file_of(const struct filling *f, uint64_t key)
{
    return f->item->volume_kind != 0 ? key >> BACKUP_FILE_SHIFT : 0;
}

static uint64_t offset_of(const struct filling *f, uint64_t key)
{
    return (f->item->volume_kind != 0 ? key & INDEX_MASK : key) * BACKUP_CHUNK;
}

/* The chunks from `key` on, as far as they lie within the copy. */
static uint64_t len_of(const struct filling *f, uint64_t key, uint64_t count)
{
    const uint64_t end =
        f->item->volume_kind != 0 ? (INDEX_MASK + UINT64_C(1)) * BACKUP_CHUNK : f->size;

    if (f->item->volume_kind == 0 && key > (end - 1) / BACKUP_CHUNK)
        return 0;
    const uint64_t left = end - offset_of(f, key);
    return count <= left / BACKUP_CHUNK ? count * BACKUP_CHUNK : left;
}

static struct meta_command copied_command(const struct worker *w, const struct plan_item *item,
                                          uint64_t done)
{
    return (struct meta_command){.kind = META_BACKUP_COPIED,
                                 .backup_copied = {WORKER_TURN(w), item->key, done, item->size}};
}

static int report_filled(struct batch *b, struct problem *p)
{
    uint32_t count = 0;

    for (; b->reported < b->filled; b->reported++)
        b->reports[count++] = (struct image_step){
            .kind = IMAGE_STEP_COMMAND,
            .command = copied_command(b->w, b->orders[b->reported].item, MAP_BACKUP_COPY_DONE)};
    int result = worker_together(b->w, b->reports, count, p);
    for (uint32_t i = 0; i < count && result == 0; i++)
        result = image_step_check(&b->reports[i], p);
    return result;
}

static void flush(struct filling *f)
{
    if (f->piece == NULL)
        return;
    f->w->to.file = file_of(f, f->first_key);
    image_ring_start(&f->w->to, f->piece, CLIENT_WRITE, offset_of(f, f->first_key),
                     len_of(f, f->first_key, f->count));
    f->piece = NULL;
}

/* Without the zeros that it has. */
static int write_sparse(struct filling *f, const struct backup_change *c, struct problem *p)
{
    const struct image_piece chunk = {.op = {.kind = CLIENT_READ,
                                             .file = file_of(f, c->key),
                                             .offset = offset_of(f, c->key),
                                             .len = len_of(f, c->key, 1)},
                                      .buf = (uint8_t *)(uintptr_t)c->data};

    return image_copy_piece(&f->w->to, &chunk, f->is_empty, p);
}

static int write_chunk(struct filling *f, const struct backup_change *c, struct problem *p)
{
    const size_t len = (size_t)len_of(f, c->key, 1);
    bool is_zero;

    if (f->item->volume_kind == 0 && c->key > (f->item->size - 1) / BACKUP_CHUNK)
        return backup_fail(p, BACKUP_DAMAGED, "%.140s has data beyond its end", f->item->source);
    const bool is_dense = image_run(c->data, len, &is_zero) == len;
    if (!is_dense || c->key != f->first_key + f->count || f->count == IMAGE_PIECE / BACKUP_CHUNK ||
        file_of(f, c->key) != file_of(f, f->first_key))
        flush(f);
    f->w->chunks++;
    if (!is_dense)
        return write_sparse(f, c, p);
    if (f->piece == NULL) {
        if ((f->piece = image_ring_take(&f->w->to, p)) == NULL)
            return -1;
        f->first_key = c->key;
        f->count = 0;
    }
    memcpy(f->piece->buf + f->count++ * BACKUP_CHUNK, c->data, len);
    return 0;
}

static int write_zeros(struct filling *f, const struct backup_change *c, struct problem *p)
{
    const struct image_piece zeros = {.op = {.file = file_of(f, c->key),
                                             .offset = offset_of(f, c->key),
                                             .len = len_of(f, c->key, c->end - c->key)}};

    flush(f);
    return zeros.op.len > 0 ? image_copy_piece(&f->w->to, &zeros, f->is_empty, p) : 0;
}

static void note_loss(struct filling *f, const struct backup_change *c)
{
    char file[40] = "";

    if (f->item->volume_kind != 0)
        snprintf(file, sizeof(file), "file %" PRIu64 ", ", file_of(f, c->key));
    if (f->losses->ranges++ == 0)
        snprintf(f->losses->first, sizeof(f->losses->first), "%.100s, %sfrom byte %" PRIu64,
                 f->item->source, file, offset_of(f, c->key));
}

static int on_change(void *arg, const struct backup_change *c, struct problem *p)
{
    struct filling *f = arg;
    struct worker *w = f->w;

    if (f->size != 0)
        w->step_part = (double)c->key * BACKUP_CHUNK / (double)f->size;
    if (image_io_note_is_due(&w->io)) {
        flush(f);
        if (report_filled(f->batch, p) < 0 || image_ring_drain(&w->to, p) < 0 ||
            worker_command(w, copied_command(w, f->item, c->key), p) < 0)
            return -1;
    }
    if (c->kind == BACKUP_LOST) {
        note_loss(f, c);
        return 0;
    }
    return (c->kind == BACKUP_DATA ? write_chunk(f, c, p) : write_zeros(f, c, p)) < 0
               ? -1
               : worker_tick(w, p);
}

/* ---- Without a base in the repository, the copy's own data is the base ---- */

static int on_local_chunk(void *arg, uint64_t key, const void *data, size_t len, struct problem *p)
{
    return backup_comparison_put(((struct filling *)arg)->comparison, key, data, len, p);
}

uint32_t fill_base(const struct map *m, uint64_t image)
{
    for (uint32_t i = m->snapshots_count; i > 0; i--) {
        if (m->snapshots[i - 1].image == image &&
            strcmp(m->snapshots[i - 1].name, MAP_STANDBY_SNAPSHOT) == 0)
            return m->snapshots[i - 1].id;
    }
    return 0;
}

static int compare(struct filling *f, uint32_t snapshot, uint64_t from,
                   const struct backup_sink *sink, struct problem *p)
{
    const struct chunk_source local = {f->image, snapshot, .from_key = from, .put = on_local_chunk,
                                       .arg = f};

    f->comparison = backup_comparison_open(f->w->repo, &f->item->index, from, sink);
    const int result =
        chunks_read(f->w, &local, p) < 0 ? -1 : backup_comparison_finish(f->comparison, p);
    backup_comparison_close(f->comparison);
    return result;
}

/* ---- Claiming copies ---- */

static struct image_step aim_step(const struct worker *w, const struct plan_item *item,
                                  uint32_t point)
{
    return (struct image_step){
        .kind = IMAGE_STEP_COMMAND,
        .command = {.kind = META_BACKUP_AIM,
                    .backup_aim = {WORKER_TURN(w), item->key, point, item->pool,
                                   item->volume_kind != 0, point != 0 ? item->size : 0}}};
}

/* Takes the steps of aim_step(), and fences their copies. Each step then has its copy, and our epoch of it. */
static int claim(struct worker *w, struct image_step *steps, uint32_t count, struct problem *p)
{
    if (worker_together(w, steps, count, p) < 0)
        return -1;
    for (struct image_step *s = steps; s < steps + count; s++) {
        const uint64_t ticket = s->result.code == 0 ? s->result.id : 0;
        s->kind = ticket != 0 ? IMAGE_STEP_FENCE : IMAGE_STEP_NONE;
        s->image = ticket >> 32;
        s->epoch = (uint32_t)ticket;
    }
    return worker_together(w, steps, count, p);
}

static int open_copy(struct worker *w, const struct image_step *claimed, struct problem *p)
{
    if (image_step_check(claimed, p) < 0)
        return -1;
    /* A handle of a later worker's epoch must not be used. */
    if (client_moment_open(w->io.way.net.client, claimed->image, 0, &w->to.handle) != 0 ||
        client_handle_epoch(w->to.handle) != claimed->result.id)
        return problem_set(p, PROBLEM_FAILED, "changed", "the restored data was changed meanwhile");
    return 0;
}

static int close_copy(struct worker *w, struct problem *p)
{
    if (image_ring_drain(&w->to, p) < 0)
        return -1;
    client_handle_close(w->to.handle);
    w->to.handle = NULL;
    return 0;
}

int fill_aim(struct worker *w, const struct plan_item *item, uint32_t point, struct problem *p)
{
    struct image_step step = aim_step(w, item, point);

    if (claim(w, &step, 1, p) < 0)
        return -1;
    return point != 0 ? open_copy(w, &step, p) : image_step_check(&step, p);
}

int fill_done(struct worker *w, const struct plan_item *item, struct problem *p)
{
    return close_copy(w, p) < 0
               ? -1
               : worker_command(w, copied_command(w, item, MAP_BACKUP_COPY_DONE), p);
}

/* ---- Batches ---- */

/* The key from which an order's copy is still to be filled. Losses are counted anew. */
static uint64_t resume_key(const struct batch *b, uint32_t place)
{
    const struct map_note *note = map_note(worker_map(b->w), b->claims[place].image);

    return note != NULL && b->losses == NULL ? note->copy_done : 0;
}

static bool needs_every_chunk(const struct batch *b, uint32_t place)
{
    return b->claims[place].result.code == 0 && resume_key(b, place) == 0 &&
           fill_base(worker_map(b->w), b->claims[place].image) == 0;
}

/*
 * Starts early reads for the next small items, and before that the downloads of their indexes. It does not pass
 * an item that is read in its turn, since that read may need all of a reader's memory.
 */
static int read_ahead(struct batch *b, struct problem *p)
{
    for (; b->started < b->count && b->started < b->filled + BACKUP_PREFETCH_MAX; b->started++) {
        const struct backup_index *index = &b->orders[b->started].item->index;
        const uint64_t chunks = backup_index_chunks(index);
        for (; b->prefetched < b->count && b->prefetched < b->started + BACKUP_PREFETCH_MAX;
             b->prefetched++) {
            if (resume_key(b, b->prefetched) != MAP_BACKUP_COPY_DONE)
                backup_index_prefetch(b->w->repo, &b->orders[b->prefetched].item->index);
        }
        if (chunks > BACKUP_EARLY_CHUNKS_MAX || !needs_every_chunk(b, b->started)) {
            b->started += b->started == b->filled;
            return 0;
        }
        if (b->early_chunks + chunks > BACKUP_EARLY_CHUNKS_TOTAL)
            return 0;
        if (backup_early_read_start(b->w->repo, index, &b->early[b->started], p) == 0)
            b->early_chunks += chunks;
        else if (!backup_error_is_loss(p)) /* a loss is met again in the item's turn */
            return -1;
    }
    return 0;
}

static int fill_next(struct batch *b, struct problem *p)
{
    struct worker *w = b->w;
    const uint32_t place = b->filled;
    const struct plan_item *item = b->orders[place].item;
    const struct backup_index *base = b->orders[place].base;
    struct filling f = {
        .w = w, .batch = b, .item = item, .losses = b->losses, .image = b->claims[place].image};
    const struct backup_sink sink = {on_change, &f, .salvages = b->losses != NULL};
    int result = 0;

    if (read_ahead(b, p) < 0 || open_copy(w, &b->claims[place], p) < 0)
        return -1;
    const struct map_note *note = map_note(worker_map(w), f.image);
    const uint32_t snapshot = fill_base(worker_map(w), f.image);
    const uint64_t from = resume_key(b, place);
    const bool knows_base =
        snapshot == 0 || (base != NULL && note != NULL && note->copy_since == 0);
    f.size = client_handle_size(w->to.handle);
    f.is_empty = snapshot == 0;
    if (from == MAP_BACKUP_COPY_DONE)
        return close_copy(w, p);
    if (b->early[place] != NULL && f.is_empty && from == 0)
        result = backup_early_read_deliver(b->early[place], &sink, p);
    else if (knows_base)
        result = backup_read(w->repo, &item->index, f.is_empty ? NULL : base, from, BACKUP_KEY_END,
                             &sink, p);
    flush(&f);
    if (!knows_base ||
        (result < 0 && !f.is_empty && backup_error_is_loss(p))) /* the base was pruned */
        result = compare(&f, snapshot, from, &sink, p);
    flush(&f);
    return result < 0 ? -1 : close_copy(w, p);
}

static void end_early_read(struct batch *b, uint32_t place)
{
    if (b->early[place] != NULL)
        b->early_chunks -= backup_index_chunks(&b->orders[place].item->index);
    backup_early_read_close(b->early[place]);
    b->early[place] = NULL;
}

static int fill_batch(struct batch *b, uint32_t *object, struct problem *p)
{
    struct worker *w = b->w;
    struct problem ignored;

    for (uint32_t i = 0; i < b->count; i++)
        b->claims[i] = aim_step(w, b->orders[i].item, w->job.aim);
    if (claim(w, b->claims, b->count, p) < 0)
        return -1;
    for (; b->filled < b->count; b->filled++, w->steps_done++) {
        const uint64_t lost_before = b->losses != NULL ? b->losses->ranges : 0;
        const int result = fill_next(b, p);
        *object = b->orders[b->filled].item->number;
        if (b->losses != NULL && b->losses->ranges > lost_before)
            worker_record_damage(w, w->job.aim, *object);
        if (result < 0 && !worker_must_stop(w, p))
            report_filled(b, &ignored); /* or the next worker fills them again */
        if (result < 0)
            return -1;
        end_early_read(b, b->filled);
    }
    return report_filled(b, p);
}

int fill_items(struct worker *w, const struct fill_order *orders, uint32_t count,
               struct fill_losses *losses, uint32_t *object, struct problem *p)
{
    int result = 0;

    *object = 0;
    w->steps = count;
    w->steps_done = 0;
    for (uint32_t at = 0; at < count && result == 0; at += IMAGE_STEPS_MAX) {
        struct batch *b = mem_zalloc(sizeof(*b));
        b->w = w;
        b->orders = orders + at;
        b->losses = losses;
        b->count = count - at < IMAGE_STEPS_MAX ? count - at : IMAGE_STEPS_MAX;
        result = fill_batch(b, object, p);
        for (uint32_t i = b->count; i-- > 0;) /* first those whose requests are still queued */
            end_early_read(b, i);
        free(b);
    }
    return result;
}

int fill_settle(struct worker *w, const struct plan *plan, struct problem *p)
{
    const struct meta_command settle = {
        .kind = META_BACKUP_SETTLE, .backup_settle = {WORKER_TURN(w), plan->point, plan->time_ms}};

    if (worker_report(w, p) < 0 || worker_command(w, settle, p) < 0)
        return -1;
    w->job.point = plan->point;
    return 0;
}
