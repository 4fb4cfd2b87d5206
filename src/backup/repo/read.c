/*
 * Finds the chunks that differ between an object's index and a *base*, which is another index or
 * local data, and has them downloaded and delivered (delivery.h).
 */

#include "backup/repo/read.h"

#include <stdlib.h>

#include "backup/repo/delivery.h"
#include "base/check.h"
#include "base/pool.h"

/* ---- Two indexes ---- */

static bool is_same(const struct page_entry *a, const struct page_entry *b, uint32_t level)
{
    if (level == 0)
        return hash_equals(a->hash, b->hash);
    return file_id_compare(a->place.pack, b->place.pack) == 0 && a->place.offset == b->place.offset;
}

/* Delivers the cursor's chunk, or enters its subtree. */
static int take_entry(struct delivery *d, struct index_cursor *c, struct problem *p)
{
    const struct page_entry *e = cursor_entry(c);

    if (cursor_level(c) > 0)
        return delivery_enter(d, c, p);
    cursor_skip(c);
    return delivery_add_chunk(d, e, p);
}

static int take_base_entry(struct delivery *d, struct index_cursor *base, struct problem *p)
{
    const uint64_t key = cursor_entry(base)->key;

    if (cursor_level(base) > 0)
        return cursor_enter(base, p);
    cursor_skip(base);
    return delivery_add_zeros(d, key, p);
}

/*
 * A shared subtree has the same first key and level in both indexes. So the entry with the lower key
 * cannot be one, and neither can the higher level of two with the same key. That one goes first.
 */
static int diff(struct delivery *d, struct index_cursor *c, struct index_cursor *base,
                struct problem *p)
{
    for (int result = 0; result == 0;) {
        /* A salvaging read raises c->from to skip an unreadable subtree. The base skips it too. */
        base->from = c->from;
        const struct page_entry *a = cursor_peek(c), *b = cursor_peek(base);
        const uint32_t level = cursor_level(c);
        if (a == NULL && b == NULL)
            return delivery_finish(d, p);
        const bool is_same_position =
            a != NULL && b != NULL && a->key == b->key && level == cursor_level(base);
        if (is_same_position && is_same(a, b, level)) {
            cursor_skip(c);
            cursor_skip(base);
            delivery_add_same(d);
        } else if (a == NULL || (b != NULL && (a->key != b->key ? b->key < a->key
                                                                : cursor_level(base) > level))) {
            result = take_base_entry(d, base, p);
        } else {
            if (is_same_position && level == 0)
                cursor_skip(base);
            result = take_entry(d, c, p);
        }
    }
    return -1;
}

int backup_read(struct backup_repo *r, const struct backup_index *index,
                const struct backup_index *base, uint64_t key, uint64_t end,
                const struct backup_sink *sink, struct problem *p)
{
    struct index_cursor cursor = {0}, base_cursor = {0};
    struct delivery *d = delivery_open(r, sink);
    int result = -1;

    if (cursor_init(&cursor, r, index, key, end, p) == 0 &&
        cursor_init(&base_cursor, r, base, key, end, p) == 0)
        result = diff(d, &cursor, &base_cursor, p);
    delivery_close(d);
    cursor_deinit(&cursor);
    cursor_deinit(&base_cursor);
    return result;
}

int backup_read_ranges(struct backup_repo *r, const struct backup_index *index,
                       const struct backup_key_range *ranges, size_t count,
                       const struct backup_sink *sink, struct problem *p)
{
    struct index_cursor cursor;
    struct delivery *d = delivery_open(r, sink);
    int result = cursor_init(&cursor, r, index, 0, 0, p);

    for (size_t i = 0; i < count && result == 0; i++) {
        check(ranges[i].key >= cursor.end);
        cursor.from = ranges[i].key;
        cursor.end = ranges[i].end;
        while (result == 0 && cursor_peek(&cursor) != NULL)
            result = take_entry(d, &cursor, p);
    }
    if (result == 0)
        result = delivery_finish(d, p);
    delivery_close(d);
    cursor_deinit(&cursor);
    return result;
}

/* ---- Early reads ---- */

struct backup_early_read {
    struct delivery *delivery;
};

int backup_early_read_start(struct backup_repo *r, const struct backup_index *index,
                            struct backup_early_read **out, struct problem *p)
{
    struct index_cursor cursor;
    struct delivery *d = delivery_open(r, &(struct backup_sink){0});
    int result = cursor_init(&cursor, r, index, 0, BACKUP_KEY_END, p);

    check(backup_index_chunks(index) <= BACKUP_EARLY_CHUNKS_MAX);
    while (result == 0 && cursor_peek(&cursor) != NULL)
        result = take_entry(d, &cursor, p);
    cursor_deinit(&cursor);
    *out = NULL;
    if (result < 0) {
        delivery_close(d);
        return -1;
    }
    delivery_start_early(d);
    *out = mem_zalloc(sizeof(**out));
    (*out)->delivery = d;
    return 0;
}

int backup_early_read_deliver(struct backup_early_read *e, const struct backup_sink *sink,
                              struct problem *p)
{
    return delivery_finish_early(e->delivery, sink, p);
}

void backup_early_read_close(struct backup_early_read *e)
{
    if (e != NULL)
        delivery_close(e->delivery);
    free(e);
}

/* ---- An index and local data ---- */

struct backup_comparison {
    struct backup_repo *repo;
    struct backup_index index;
    struct index_cursor cursor; /* from the first call on */
    struct delivery *delivery;
    uint64_t next_key;
};

struct backup_comparison *backup_comparison_open(struct backup_repo *r,
                                                 const struct backup_index *index, uint64_t key,
                                                 const struct backup_sink *sink)
{
    struct backup_comparison *c = mem_zalloc(sizeof(*c));

    *c = (struct backup_comparison){
        .repo = r, .index = *index, .delivery = delivery_open(r, sink), .next_key = key};
    return c;
}

void backup_comparison_close(struct backup_comparison *c)
{
    if (c == NULL)
        return;
    delivery_close(c->delivery);
    cursor_deinit(&c->cursor);
    free(c);
}

/* Delivers the chunks below `key`, which the local data lacks, and finds that key's if there is one. */
static int catch_up(struct backup_comparison *c, uint64_t key, const struct page_entry **found,
                    struct problem *p)
{
    const struct page_entry *e;

    check(key >= c->next_key);
    if (c->cursor.frames == NULL &&
        cursor_init(&c->cursor, c->repo, &c->index, c->next_key, BACKUP_KEY_END, p) < 0)
        return -1;
    while ((e = cursor_peek(&c->cursor)) != NULL &&
           (e->key < key || (e->key == key && cursor_level(&c->cursor) > 0))) {
        if (take_entry(c->delivery, &c->cursor, p) < 0)
            return -1;
    }
    *found = e != NULL && e->key == key ? e : NULL;
    return 0;
}

int backup_comparison_put(struct backup_comparison *c, uint64_t key, const void *data, size_t len,
                          struct problem *p)
{
    const struct slice local = codec_trim(data, len);
    const struct page_entry *stored;

    check(key < BACKUP_KEY_END && len <= BACKUP_CHUNK);
    if (catch_up(c, key, &stored, p) < 0)
        return -1;
    c->next_key = key + 1;
    if (stored == NULL) {
        const bool is_lost = key < c->cursor.from;
        return local.len > 0 && !is_lost ? delivery_add_zeros(c->delivery, key, p) : 0;
    }
    if (local.len == 0 || !hash_equals(codec_hash(&c->repo->codec, local), stored->hash))
        return take_entry(c->delivery, &c->cursor, p);
    cursor_skip(&c->cursor);
    delivery_add_same(c->delivery);
    return 0;
}

int backup_comparison_finish(struct backup_comparison *c, struct problem *p)
{
    const struct page_entry *none;

    return catch_up(c, BACKUP_KEY_END, &none, p) < 0 ? -1 : delivery_finish(c->delivery, p);
}
