/*
 * Merges an object's changed chunks into its index, a copy-on-write B+ tree.
 *
 * A cursor walks the old index while a builder makes the new one. A subtree without changes is
 * passed to the builder as one entry, unread. A page that was entered is *opened* only at its first
 * change: then its bytes are released, and its entries go to the builder one by one. A page that is
 * left unopened is shared by both indexes, so a full pass over unchanged data writes nothing.
 *
 * Each blob (a stored chunk or page) that leaves the index is subtracted from `work`, the count of
 * its pack's bytes in use (table.h). The blobs under a lost page cannot be subtracted, so a full
 * pass that has met damage counts the new index from scratch.
 */

#include "backup/repo/writer.h"

#include <stdlib.h>

#include "backup/repo/builder.h"
#include "backup/repo/cursor.h"
#include "backup/repo/read.h"
#include "backup/repo/run_internal.h"
#include "base/check.h"
#include "base/pool.h"
#include "base/text.h"

enum {
    WASTE_SHARE = 16,      /* compact once half-dead packs amount to 1/16 of the object */
    SMALL_SHARE = 16,      /* a pack is small below 1/16 of the full size */
    SMALL_PACKS_MAX = 256, /* … and so many small ones are compacted too */
};

enum passing {
    PASS_KEEP,
    PASS_COMPACT, /* keep, and look for blobs in stale packs */
    PASS_DROP,
};

struct backup_writer {
    struct backup_run *run;
    struct pack_table *table;
    struct backup_writer_config config;
    struct backup_object draft;
    struct index_cursor cursor;
    struct index_builder builder;
    uint32_t opened;   /* so many of the cursor's frames, from the root on */
    uint64_t next_key; /* all below it is merged */
    bool is_compacting;
    uint8_t chunk[BACKUP_CHUNK]; /* for fetch */
};

static bool is_full_pass(const struct backup_writer *w)
{
    return w->config.full_from != BACKUP_KEY_END;
}

/* ---- The object's packs ---- */

static struct pack_row *next_row(const struct backup_writer *w, const struct pack_row *row)
{
    return table_next_of(w->table, w->draft.number, row);
}

static struct pack_row *row_of(const struct backup_writer *w, const struct blob_place *place)
{
    struct pack_row *row = table_find(w->table, place->pack);

    return row != NULL && row->object == w->draft.number ? row : NULL;
}

static bool is_stale(const struct backup_writer *w, const struct blob_place *place)
{
    const struct pack_row *row = row_of(w, place);

    return row == NULL || row->is_damaged || row->is_sparse;
}

/* Compaction walks the whole index, so it waits until there is enough to gain. */
static void plan_compaction(struct backup_writer *w)
{
    const uint32_t small_size = w->run->repo->pack_size / SMALL_SHARE;
    uint64_t used = 0, wasteful = 0, small_count = 0;
    struct pack_row *row = NULL;

    while ((row = next_row(w, row)) != NULL) {
        used += row->work;
        wasteful += row->work > 0 && row->work < row->size / 2 ? row->size : 0;
        small_count += row->work > 0 && row->size < small_size;
    }
    const bool merges_small = small_count > SMALL_PACKS_MAX;
    w->is_compacting = (w->config.fetch != NULL || w->config.full_from == 0) &&
                       (wasteful > used / WASTE_SHARE || merges_small);
    while ((row = next_row(w, row)) != NULL)
        row->is_sparse = w->is_compacting &&
                         (row->work < row->size / 2 || (merges_small && row->size < small_size));
}

/* The table is what pruning believes. If it contradicts the index, the object is uploaded again. */
static int distrust(struct backup_writer *w, struct problem *p)
{
    for (struct pack_row *row = NULL; (row = next_row(w, row)) != NULL;)
        row->is_damaged = true;
    return backup_fail(p, BACKUP_DAMAGED, "the index of %s does not match the table of packs",
                       w->draft.name);
}

static bool uses_damaged_pack(const struct backup_writer *w)
{
    for (const struct pack_row *row = NULL; (row = next_row(w, row)) != NULL;) {
        if (row->is_damaged && (row->work > 0 || row->live > 0 || row->draft > 0))
            return true;
    }
    return false;
}

static int release(struct backup_writer *w, const struct blob_place *place, struct problem *p)
{
    struct pack_row *row = row_of(w, place);

    if (row != NULL && row->work >= place->len) {
        row->work -= place->len;
        return 0;
    }
    return is_full_pass(w) && uses_damaged_pack(w) ? 0 : distrust(w, p); /* it will recount */
}

/* Enters the cursor's entry, and remembers it if that is lost. */
static int enter(struct backup_writer *w, struct index_cursor *c, struct problem *p)
{
    if (cursor_enter(c, p) == 0)
        return 0;
    struct pack_row *row = row_of(w, &cursor_entry(c)->place);
    if (backup_error_is_loss(p) && row == NULL)
        return distrust(w, p);
    if (backup_error_is_loss(p))
        row->is_damaged = true;
    return -1;
}

static int recount(struct backup_writer *w, struct problem *p)
{
    struct index_cursor c;
    const struct page_entry *e;
    int result = cursor_init(&c, w->run->repo, &w->draft.index, 0, BACKUP_KEY_END, p);

    for (struct pack_row *row = NULL; (row = next_row(w, row)) != NULL;)
        row->work = 0;
    while (result == 0 && (e = cursor_peek(&c)) != NULL) {
        struct pack_row *row = row_of(w, &e->place);
        if (row == NULL || e->place.len > row->size - row->work) {
            result = distrust(w, p);
            break;
        }
        row->work += e->place.len;
        if (cursor_level(&c) > 0)
            result = enter(w, &c, p);
        else
            cursor_skip(&c);
    }
    cursor_deinit(&c);
    return result;
}

/* ---- The cursor's entry ---- */

/* Every page on the cursor's path is going to be replaced. */
static int open_path(struct backup_writer *w, struct problem *p)
{
    for (; w->opened < w->cursor.depth; w->opened++) {
        const struct cursor_frame *f = &w->cursor.frames[w->opened], *above = f - 1;
        if (release(w, &above->page.entries[above->at].place, p) < 0)
            return -1;
        for (uint32_t i = 0; i < f->at; i++) {
            if (index_builder_add(&w->builder, f->page.level, &f->page.entries[i], p) < 0)
                return -1;
        }
    }
    return 0;
}

static int keep_entry(struct backup_writer *w, struct problem *p)
{
    struct index_cursor *c = &w->cursor;

    if (w->opened == c->depth &&
        index_builder_add(&w->builder, cursor_level(c), cursor_entry(c), p) < 0)
        return -1;
    cursor_skip(c);
    return 0;
}

static int drop_chunk(struct backup_writer *w, struct problem *p)
{
    if (open_path(w, p) < 0 || release(w, &cursor_entry(&w->cursor)->place, p) < 0)
        return -1;
    cursor_skip(&w->cursor);
    return 0;
}

/* The cursor is at `key`, or at the entry that follows it. */
static int merge_chunk(struct backup_writer *w, uint64_t key, struct slice data, struct problem *p)
{
    const struct page_entry *old = cursor_entry(&w->cursor);
    struct backup_run_stats *stats = &w->run->stats;
    struct page_entry entry = {.key = key, .last = key, .chunks = 1};

    if (old != NULL && old->key != key)
        old = NULL;
    check(old == NULL || cursor_level(&w->cursor) == 0);
    if (data.len == 0)
        return old != NULL ? drop_chunk(w, p) : 0;
    entry.hash = codec_hash(&w->run->repo->codec, data);
    const bool is_same = old != NULL && hash_equals(old->hash, entry.hash);
    if (is_same && !is_stale(w, &old->place)) {
        stats->chunks_unchanged++;
        return keep_entry(w, p);
    }
    if ((old != NULL ? drop_chunk(w, p) : open_path(w, p)) < 0 ||
        packer_add(&w->run->packer, BLOB_CHUNK, w->draft.number, data, entry.hash, &entry.place,
                   p) < 0)
        return -1;
    stats->chunks_stored++;
    stats->chunks_moved += is_same;
    stats->bytes_stored += entry.place.len;
    return index_builder_add(&w->builder, 0, &entry, p);
}

static int pass_chunk(struct backup_writer *w, enum passing how, struct problem *p)
{
    const struct page_entry *e = cursor_entry(&w->cursor);

    if (how == PASS_DROP)
        return drop_chunk(w, p);
    if (how == PASS_KEEP || w->config.fetch == NULL || !is_stale(w, &e->place))
        return keep_entry(w, p);
    memset(w->chunk, 0, sizeof(w->chunk));
    if (w->config.fetch(w->config.arg, e->key, w->chunk, p) < 0)
        return -1;
    return merge_chunk(w, e->key, codec_trim(w->chunk, sizeof(w->chunk)), p);
}

static int pass_subtree(struct backup_writer *w, uint64_t until, enum passing how,
                        struct problem *p)
{
    struct index_cursor *c = &w->cursor;
    const struct page_entry *e = cursor_entry(c);
    /* Entries that wait in the builder are this subtree's neighbours only if its parent is open. */
    const bool must_join =
        w->opened == c->depth && index_builder_is_short(&w->builder, cursor_level(c));
    const bool may_look = how == PASS_DROP || (how == PASS_COMPACT && e->last >= w->next_key);

    if (cursor_limit(c) <= until && !may_look && !must_join)
        return keep_entry(w, p);
    if (enter(w, c, p) == 0)
        return must_join || is_stale(w, &e->place) ? open_path(w, p) : 0;
    /* A full pass brings again whatever was under a lost page. */
    if (!backup_error_is_loss(p) || e->key < greater(w->config.full_from, w->next_key) ||
        open_path(w, p) < 0)
        return -1;
    cursor_skip(c);
    return 0;
}

static int leave_page(struct backup_writer *w, struct problem *p)
{
    const bool was_opened = w->opened == w->cursor.depth;

    cursor_leave(&w->cursor);
    if (!was_opened)
        return keep_entry(w, p);
    w->opened--;
    cursor_skip(&w->cursor);
    return 0;
}

/*
 * Passes all of the old index below `until`, and stops in the leaf where that key belongs. A key between
 * two leaves belongs to the first, so appending fills the last leaf instead of starting a new one.
 */
static int pass(struct backup_writer *w, uint64_t until, enum passing how, struct problem *p)
{
    struct index_cursor *c = &w->cursor;

    for (int result = 0; result == 0;) {
        const struct page_entry *e = cursor_entry(c);
        if (e == NULL ? c->depth == 1 || cursor_frame(c)->limit > until
                      : cursor_level(c) == 0 && e->key >= until)
            return 0;
        if (e == NULL)
            result = leave_page(w, p);
        else if (cursor_level(c) == 0)
            result = pass_chunk(w, how, p);
        else
            result = pass_subtree(w, until, how, p);
    }
    return -1;
}

/* Passes the keys that the caller has left out, up to this one. */
static int skip_to(struct backup_writer *w, uint64_t key, struct problem *p)
{
    const uint64_t kept_until = lesser(key, greater(w->config.full_from, w->next_key));

    check(key >= w->next_key && w->cursor.frames != NULL);
    if (pass(w, kept_until, w->is_compacting ? PASS_COMPACT : PASS_KEEP, p) < 0 ||
        (kept_until < key && pass(w, key, PASS_DROP, p) < 0))
        return -1;
    w->next_key = key;
    return 0;
}

/* ---- Opening ---- */

static int start_cursor(struct backup_writer *w, struct problem *p)
{
    w->opened = 1; /* the root's frame is not a stored page */
    return cursor_init(&w->cursor, w->run->repo, &w->draft.index, 0, BACKUP_KEY_END, p);
}

/* The draft if there is one, or else the object, or NULL. */
static const struct backup_object *base_of(const struct backup_run *run, const char *name)
{
    const struct backup_object *draft = head_find(&run->head->drafts, name);

    return draft != NULL ? draft : head_find(&run->head->point, name);
}

bool backup_run_needs_full_pass(const struct backup_run *run, const char *name)
{
    const struct backup_object *base = base_of(run, name);
    const struct pack_row *row = NULL;

    while (base != NULL && (row = table_next_of(&run->head->packs, base->number, row)) != NULL) {
        if (row->is_damaged && (row->live > 0 || row->draft > 0))
            return true;
    }
    return false;
}

static int check_config(const struct backup_run *run, const struct backup_writer_config *config,
                        struct problem *p)
{
    json_t *text = json_string(config->name);
    const bool is_valid =
        text != NULL && config->name[0] != '\0' && strlen(config->name) < BACKUP_NAME_SIZE;

    json_decref(text);
    check(config->description.size <= INT64_MAX);
    if (!is_valid)
        return problem_set(p, PROBLEM_USAGE, "usage",
                           "an object's name must be UTF-8 of 1 to %d bytes", BACKUP_NAME_SIZE - 1);
    if (base_of(run, config->name) == NULL && (run->head->point.objects_count >= HEAD_OBJECTS_MAX ||
                                               run->head->objects_numbered == UINT32_MAX))
        return backup_fail(p, BACKUP_LIMIT, "the repository cannot take another object");
    return 0;
}

/* An earlier writer of the same object may still be uploading the pages that this one reads. */
static int await_base(struct backup_run *run, const char *name, struct problem *p)
{
    const struct backup_object *base = base_of(run, name);

    return base != NULL && packer_is_uploading(&run->packer, base->number)
               ? packer_flush(&run->packer, p)
               : 0;
}

void backup_writer_prefetch(struct backup_run *run, const char *name)
{
    const struct backup_object *base = base_of(run, name);

    if (base != NULL && !packer_is_uploading(&run->packer, base->number))
        backup_index_prefetch(run->repo, &base->index);
}

int backup_run_flush(struct backup_run *run, struct problem *p)
{
    check(!run->has_writer);
    return packer_flush(&run->packer, p);
}

int backup_writer_open(struct backup_run *run, const struct backup_writer_config *config,
                       struct backup_writer **out, struct problem *p)
{
    *out = NULL;
    run_change(run);
    if (check_config(run, config, p) < 0 || await_base(run, config->name, p) < 0)
        return -1;
    struct backup_writer *w = mem_zalloc(sizeof(*w));
    const json_t *info = config->description.info;
    w->run = run;
    w->table = &run->head->packs;
    w->config = *config;
    str_copy(w->draft.name, sizeof(w->draft.name), config->name);
    w->draft.description = config->description;
    w->draft.description.info = info != NULL ? json_deep_copy(info) : json_null();
    if (!config->on_draft)
        run_discard_draft(run, w->draft.name);

    const struct backup_object *base = base_of(run, w->draft.name);
    const bool has_draft = head_find(&run->head->drafts, w->draft.name) != NULL;
    w->draft.number = base != NULL ? base->number : ++run->head->objects_numbered;
    w->draft.index = base != NULL ? base->index : (struct backup_index){0};
    w->builder = (struct index_builder){.packer = &run->packer, .object = w->draft.number};
    for (struct pack_row *row = NULL; (row = next_row(w, row)) != NULL;)
        row->work = has_draft ? row->draft : row->live;
    plan_compaction(w);
    run->has_writer = true;
    if (start_cursor(w, p) < 0) {
        backup_writer_close(w);
        return -1;
    }
    *out = w;
    return 0;
}

void backup_writer_close(struct backup_writer *w)
{
    if (w == NULL)
        return;
    packer_abandon(&w->run->packer);
    w->run->has_writer = false;
    index_builder_deinit(&w->builder);
    cursor_deinit(&w->cursor);
    json_decref(w->draft.description.info);
    free(w);
}

/* ---- Writing ---- */

int backup_writer_put(struct backup_writer *w, uint64_t key, const void *data, size_t len,
                      struct problem *p)
{
    check(key < BACKUP_KEY_END && len <= BACKUP_CHUNK);
    if (skip_to(w, key, p) < 0)
        return -1;
    w->next_key = key + 1;
    return merge_chunk(w, key, codec_trim(data, len), p);
}

int backup_writer_zero(struct backup_writer *w, uint64_t key, uint64_t end, struct problem *p)
{
    const struct index_page *root = &w->cursor.frames->page;

    check(key <= end && key >= w->next_key);
    /* The old index has nothing there, which its root shows without a download. */
    if (root->count == 0 || root->entries[0].last < key)
        return 0;
    if (skip_to(w, key, p) < 0 || pass(w, end, PASS_DROP, p) < 0)
        return -1;
    w->next_key = end;
    return 0;
}

void backup_writer_describe(struct backup_writer *w, const json_t *info)
{
    json_decref(w->draft.description.info);
    w->draft.description.info = json_deep_copy(info);
}

/* Keeps the rest of the old index, and completes the new one. */
static int complete_index(struct backup_writer *w, struct problem *p)
{
    if (pass(w, BACKUP_KEY_END, PASS_KEEP, p) < 0 ||
        index_builder_finish(&w->builder, &w->draft.index, p) < 0)
        return -1;
    cursor_deinit(&w->cursor);
    return 0;
}

static void leave_draft(struct backup_writer *w, uint64_t next_key)
{
    for (struct pack_row *row = NULL; (row = next_row(w, row)) != NULL;)
        row->draft = row->work;
    w->draft.next_key = next_key;
    head_put(&w->run->head->drafts, &w->draft);
}

int backup_writer_checkpoint(struct backup_writer *w, uint64_t next_key, struct problem *p)
{
    check(next_key < BACKUP_KEY_END);
    if (skip_to(w, next_key, p) < 0 || complete_index(w, p) < 0 ||
        packer_flush(&w->run->packer, p) < 0)
        return -1;
    leave_draft(w, next_key);
    const int result = run_checkpoint(w->run, p);
    w->run->may_prune = false; /* the writer goes on to packs that the checkpoint does not know */
    return result < 0 ? -1 : start_cursor(w, p);
}

int backup_writer_finish(struct backup_writer *w, struct problem *p)
{
    struct packer *packer = &w->run->packer;

    if (skip_to(w, BACKUP_KEY_END, p) < 0 || complete_index(w, p) < 0)
        return -1;
    const bool recounts = is_full_pass(w) && uses_damaged_pack(w); /* from the stored pages */
    if ((w->config.overlaps && !recounts ? packer_promise(packer, p) : packer_flush(packer, p)) <
            0 ||
        (recounts && recount(w, p) < 0))
        return -1;
    leave_draft(w, BACKUP_KEY_END);
    return 0;
}
