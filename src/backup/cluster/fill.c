/*
 * Downloads an object of a restore point into its *copy*: a hidden image, which becomes visible
 * only when it is complete (publish.c). meta/apply/apply_restore.c has the rules for copies.
 */

#include "backup/cluster/plan.h"

#include <inttypes.h>
#include <stdio.h>

enum { INDEX_MASK = (1 << BACKUP_FILE_SHIFT) - 1 };

struct filling {
    struct worker *w;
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

static int report_copied(struct worker *w, const struct plan_item *item, uint64_t done,
                         struct problem *p)
{
    if (image_ring_drain(&w->to, p) < 0)
        return -1;
    return worker_command(
        w,
        (struct meta_command){.kind = META_BACKUP_COPIED,
                              .backup_copied = {WORKER_TURN(w), item->key, done, item->size}},
        p);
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
        if (report_copied(w, f->item, c->key, p) < 0)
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

/* ---- One copy ---- */

int fill_aim(struct worker *w, const struct plan_item *item, uint32_t point, uint64_t *image,
             struct problem *p)
{
    const struct meta_command aim = {.kind = META_BACKUP_AIM,
                                     .backup_aim = {WORKER_TURN(w), item->key, point, item->pool,
                                                    item->volume_kind != 0,
                                                    point != 0 ? item->size : 0}};

    if (worker_command(w, aim, p) < 0)
        return -1;
    const uint64_t ticket = w->io.call.result.id;
    *image = ticket >> 32;
    if (ticket == 0 || image_io_fence(&w->io, *image, (uint32_t)ticket, p) < 0)
        return ticket == 0 ? 0 : -1;
    if (point == 0)
        return 0;
    /* A handle of a later worker's epoch must not be used. */
    if (client_moment_open(w->io.way.net.client, *image, 0, &w->to.handle) != 0 ||
        client_handle_epoch(w->to.handle) != w->io.fence.epoch_next)
        return problem_set(p, PROBLEM_FAILED, "changed", "the restored data was changed meanwhile");
    return 0;
}

int fill_done(struct worker *w, const struct plan_item *item, struct problem *p)
{
    if (report_copied(w, item, MAP_BACKUP_COPY_DONE, p) < 0)
        return -1;
    client_handle_close(w->to.handle);
    w->to.handle = NULL;
    return 0;
}

int fill_item(struct worker *w, const struct plan_item *item, const struct backup_index *base,
              struct fill_losses *losses, struct problem *p)
{
    struct filling f = {.w = w, .item = item, .losses = losses};
    const struct backup_sink sink = {on_change, &f, .salvages = losses != NULL};
    int result = 0;

    if (fill_aim(w, item, w->job.aim, &f.image, p) < 0)
        return -1;
    const struct map_note *note = map_note(worker_map(w), f.image);
    const uint32_t snapshot = fill_base(worker_map(w), f.image);
    const uint64_t from =
        note != NULL && losses == NULL ? note->copy_done : 0; /* losses are counted anew */
    const bool knows_base =
        snapshot == 0 || (base != NULL && note != NULL && note->copy_since == 0);
    f.size = client_handle_size(w->to.handle);
    f.is_empty = snapshot == 0;
    if (from == MAP_BACKUP_COPY_DONE)
        return fill_done(w, item, p);
    if (knows_base)
        result = backup_read(w->repo, &item->index, f.is_empty ? NULL : base, from, BACKUP_KEY_END,
                             &sink, p);
    flush(&f);
    if (!knows_base ||
        (result < 0 && !f.is_empty && backup_error_is_loss(p))) /* the base was pruned */
        result = compare(&f, snapshot, from, &sink, p);
    flush(&f);
    return result < 0 ? -1 : fill_done(w, item, p);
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
