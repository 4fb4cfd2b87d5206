#include "backup/cluster/upload.h"

#include <stdlib.h>

#include "backup/cluster/holes.h"
#include "backup/repo/writer.h"
#include "base/pool.h"
#include "base/text.h"

/*
 * Each checkpoint leaves a pack of index pages, which costs the next run a request. So the interval
 * between checkpoints grows.
 */
enum { CHECKPOINT_MS_FIRST = 5000, CHECKPOINT_GROWTH = 4, CHECKPOINT_MS_MAX = 120000 };

/* One pass through a snapshot. */
struct pass {
    struct worker *w;
    struct backup_writer *writer;
    uint64_t saved_ns, interval_ms; /* of checkpoints */
    struct holes holes;
    uint64_t reread_key; /* of the next chunk that had a hole in the base; or BACKUP_KEY_END */
};

/* A number alone might recur in a cluster that was recovered from an old state. */
static json_t *name_snapshot(const struct map *m, uint32_t id)
{
    const struct map_snapshot *t = map_snapshot(m, id);

    return t != NULL
               ? json_pack("{s:I, s:I}", "id", (json_int_t)id, "time_ms", (json_int_t)t->made_ms)
               : json_object();
}

uint32_t run_snapshot_of(const struct worker *w, const json_t *info, const char *key)
{
    const json_t *named = json_object_get(info, key);
    const struct map_snapshot *t =
        map_snapshot(worker_map(w), (uint32_t)body_number(named, "id", 0));

    return t != NULL && map_snapshot_is_internal(t) &&
                   t->made_ms == body_number(named, "time_ms", 0)
               ? t->id
               : 0;
}

static int on_lost(void *arg, uint64_t key, uint32_t blocks, uint8_t *data, struct problem *p)
{
    struct pass *x = arg;

    if (holes_add(&x->holes, key, blocks, data, p) < 0)
        return -1;
    backup_writer_describe(x->writer, x->holes.info);
    return 0;
}

/* Reads the base's holes below `key` again. The diff itself gives the chunks from there to `end`. */
static int reread_holes(struct pass *x, uint64_t key, uint64_t end, struct problem *p)
{
    while (x->reread_key < key) {
        uint8_t *data = mem_zalloc(BACKUP_CHUNK);
        const bool has_failed =
            chunks_fetch(x->w, x->reread_key, data, p) < 0 ||
            backup_writer_put(x->writer, x->reread_key, data, BACKUP_CHUNK, p) < 0;
        free(data);
        if (has_failed)
            return -1;
        x->reread_key = holes_next_reread(&x->holes, x->reread_key + 1);
    }
    if (x->reread_key < end)
        x->reread_key = holes_next_reread(&x->holes, end);
    return 0;
}

static int on_chunk(void *arg, uint64_t key, const void *data, size_t len, struct problem *p)
{
    struct pass *x = arg;
    const uint64_t now_ns = loop_now(x->w->io.loop);

    if (reread_holes(x, key, key + 1, p) < 0)
        return -1;
    if (now_ns - x->saved_ns >= x->interval_ms * NS_PER_MS && image_io_note_is_due(&x->w->io)) {
        const uint64_t longer_ms = x->interval_ms * CHECKPOINT_GROWTH;
        x->saved_ns = now_ns;
        x->interval_ms = longer_ms < CHECKPOINT_MS_MAX ? longer_ms : CHECKPOINT_MS_MAX;
        if (backup_writer_checkpoint(x->writer, key, p) < 0)
            return -1;
    }
    return backup_writer_put(x->writer, key, data, len, p);
}

static int on_zeros(void *arg, uint64_t key, uint64_t end, struct problem *p)
{
    struct pass *x = arg;

    return reread_holes(x, key, end, p) < 0 ? -1 : backup_writer_zero(x->writer, key, end, p);
}

static int on_fetch(void *arg, uint64_t key, uint8_t *data, struct problem *p)
{
    return chunks_fetch(((struct pass *)arg)->w, key, data, p);
}

static int on_end(void *arg, struct problem *p)
{
    struct pass *x = arg;

    if (reread_holes(x, BACKUP_KEY_END, BACKUP_KEY_END, p) < 0)
        return -1;
    holes_end_reread(&x->holes);
    backup_writer_describe(x->writer, x->holes.info);
    return backup_writer_finish(x->writer, p);
}

/* The description names the snapshot to read, and the one since which. */
static int pass(struct worker *w, struct backup_run *run, struct backup_writer_config config,
                uint64_t from_key, uint32_t unchanged_since, struct problem *p)
{
    struct pass x = {.w = w, .saved_ns = loop_now(w->io.loop), .interval_ms = CHECKPOINT_MS_FIRST};
    struct chunk_source source = {.snapshot =
                                      run_snapshot_of(w, config.description.info, "snapshot"),
                                  .since = run_snapshot_of(w, config.description.info, "since"),
                                  .from_key = from_key,
                                  .put = on_chunk,
                                  .zero = on_zeros,
                                  .lost = on_lost,
                                  .arg = &x};

    if (source.snapshot == 0)
        return problem_set(p, PROBLEM_FAILED, "deleted", "its snapshot was dropped meanwhile");
    source.image = map_snapshot(worker_map(w), source.snapshot)->image;
    /* The diff is known to be empty, so only the image's end is left to look at. */
    if (source.since != 0 && source.since == unchanged_since)
        source.from_key = (config.description.size - 1) / BACKUP_CHUNK;
    config.full_from = source.since != 0 ? BACKUP_KEY_END : from_key;
    config.on_draft |= source.since == 0;
    config.overlaps = true;
    config.fetch = on_fetch;
    config.arg = &x;
    if (backup_writer_open(run, &config, &x.writer, p) < 0)
        return -1;
    holes_open(&x.holes, w, source.image, config.description.info,
               backup_point_find(backup_run_point(run), config.name));
    x.reread_key = source.since != 0 ? holes_next_reread(&x.holes, from_key) : BACKUP_KEY_END;
    const int result = chunks_read_then(w, &source, on_end, p);
    holes_close(&x.holes);
    backup_writer_close(x.writer);
    return result;
}

/* 0: there is none, or it is another image's that had the same name. */
static uint32_t base_of(const struct worker *w, const struct backup_object *o, uint64_t image)
{
    const uint32_t id = o != NULL ? run_snapshot_of(w, o->description.info, "snapshot") : 0;

    return id != 0 && map_snapshot(worker_map(w), id)->image == image ? id : 0;
}

/* Finishes what an earlier worker has begun, as of that worker's snapshot. */
static int resume(struct worker *w, struct backup_run *run, const char *name, uint64_t image,
                  struct problem *p)
{
    const struct backup_object *draft = backup_point_find(backup_run_drafts(run), name);

    if (base_of(w, draft, image) == 0 || draft->next_key == BACKUP_KEY_END)
        return 0;
    struct backup_writer_config config = {
        .name = name, .description = draft->description, .on_draft = true};
    json_incref(config.description.info);
    const int result = pass(w, run, config, draft->next_key, 0, p);
    json_decref(config.description.info);
    return result;
}

static int upload(struct worker *w, struct backup_run *run, struct backup_writer_config config,
                  uint64_t image, uint32_t unchanged_since, struct problem *p)
{
    if (resume(w, run, config.name, image, p) < 0)
        return -1;
    const struct backup_object *draft = backup_point_find(backup_run_drafts(run), config.name);
    config.on_draft = base_of(w, draft, image) != 0 && draft->next_key == BACKUP_KEY_END;
    const struct backup_object *base =
        config.on_draft ? draft : backup_point_find(backup_run_point(run), config.name);
    uint32_t since = base_of(w, base, image);
    if (since != 0 && (backup_run_needs_full_pass(run, config.name) ||
                       !holes_inherit(config.description.info, base->description.info)))
        since = 0;
    json_object_set_new(config.description.info, "since", name_snapshot(worker_map(w), since));
    return pass(w, run, config, 0, unchanged_since, p);
}

bool upload_has_lost_snapshot(struct worker *w, const uint32_t *ids, uint32_t count,
                              const struct problem *failure)
{
    struct problem ignored;

    if (worker_must_stop(w, failure) || image_io_look(&w->io, &ignored) < 0)
        return false;
    for (uint32_t i = 0; i < count; i++) {
        if (ids[i] != 0 && map_snapshot(worker_map(w), ids[i]) == NULL)
            return true;
    }
    return false;
}

int upload_foresee(struct worker *w, struct backup_run *run, const struct map_snapshot *t,
                   const char *name, uint32_t *unchanged_since, struct problem *p)
{
    const uint32_t base = base_of(w, backup_point_find(backup_run_point(run), name), t->image);
    const bool ends_within_chunk = t->size % BACKUP_CHUNK != 0; /* every pass compares that one */
    bool has_changed = true;
    struct problem ignored;
    int result = 0;

    if (base != 0 && map_image(worker_map(w), t->image)->volume == 0 &&
        client_moment_open(w->io.way.net.client, t->image, t->id, &w->from.handle) == 0) {
        result = image_has_changed(&w->io, w->from.handle, base, &has_changed, p);
        if (image_ring_abandon(&w->from, &ignored) == 0)
            client_handle_close(w->from.handle);
        w->from.handle = NULL;
    }
    *unchanged_since = result == 0 && !has_changed ? base : 0;
    if (result == 0 && (has_changed || ends_within_chunk))
        backup_writer_prefetch(run, name);
    return result;
}

int upload_snapshot(struct worker *w, struct backup_run *run, const struct map_snapshot *t,
                    const char *name, uint32_t unchanged_since, struct problem *p)
{
    const struct map *m = worker_map(w);
    const struct map_image *i = map_image(m, t->image);
    const uint64_t image = i->id;
    const struct backup_writer_config config = {
        .name = name,
        .description = {.is_image = i->volume == 0, .size = t->size, .info = describe_image(m, i)}};
    const uint32_t bases[] = {base_of(w, backup_point_find(backup_run_point(run), name), image),
                              base_of(w, backup_point_find(backup_run_drafts(run), name), image)};

    json_object_set_new(config.description.info, "snapshot", name_snapshot(m, t->id));
    int result = upload(w, run, config, image, unchanged_since, p);
    /* A full pass repairs the object's index, and needs no base. */
    if (result < 0 &&
        (backup_error_is_loss(p) || upload_has_lost_snapshot(w, bases, COUNT_OF(bases), p))) {
        json_object_del(config.description.info, "since");
        result = pass(w, run, config, 0, 0, p);
    }
    json_decref(config.description.info);
    return result;
}
