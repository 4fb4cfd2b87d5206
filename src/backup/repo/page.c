#include "backup/repo/page.h"

#include "backup/repo/read.h"
#include "base/check.h"
#include "base/pool.h"

/*
 * Index pages are downloaded and cached in *windows*, which are ranges of a pack. A window also
 * holds the whole of the last page that begins in it.
 */
enum { WINDOW_STEP = 512 << 10, WINDOW_SIZE = WINDOW_STEP + BLOB_MAX };

static_assert(BACKUP_ROOT_SIZE == 1 + PAGE_ENTRY_SIZE, "a root is a page with one entry");
static_assert((int)PAGE_BYTES_MAX <= (int)BACKUP_CHUNK, "a page is no larger than a chunk");

/* ---- Bytes ---- */

size_t index_page_encode(uint32_t level, const struct page_entry *entries, uint32_t count,
                         uint8_t *out)
{
    uint8_t *at = out + 1;

    out[0] = (uint8_t)level;
    for (const struct page_entry *e = entries; e < entries + count; e++, at += PAGE_ENTRY_SIZE) {
        check(e == entries || e->key > e[-1].last);
        put_u64(at, e->key);
        put_u64(at + 8, e->place.pack.run);
        put_u64(at + 16, e->place.pack.serial);
        put_u32(at + 24, e->place.offset);
        put_u32(at + 28, e->place.len);
        if (level == 0) {
            memcpy(at + 32, e->hash.bytes, HASH_SIZE);
        } else {
            put_u64(at + 32, e->last);
            put_u64(at + 40, e->chunks);
        }
    }
    return (size_t)(at - out);
}

static bool entry_decode(const uint8_t *at, uint32_t level, struct page_entry *e)
{
    *e = (struct page_entry){
        .key = get_u64(at),
        .last = get_u64(level == 0 ? at : at + 32),
        .chunks = level == 0 ? 1 : get_u64(at + 40),
        .place = {{get_u64(at + 8), get_u64(at + 16)}, get_u32(at + 24), get_u32(at + 28)},
    };
    if (level == 0)
        memcpy(e->hash.bytes, at + 32, HASH_SIZE);
    return e->key <= e->last && e->last < BACKUP_KEY_END && e->chunks > 0 &&
           e->chunks - 1 <= e->last - e->key && e->place.pack.run != 0 &&
           e->place.offset < PACK_SIZE && e->place.len > TAG_SIZE && e->place.len <= BLOB_MAX;
}

bool index_page_decode(struct slice bytes, struct index_page *out)
{
    const uint8_t *at = bytes.base;

    if (bytes.len <= 1 || bytes.len > PAGE_BYTES_MAX || (bytes.len - 1) % PAGE_ENTRY_SIZE != 0 ||
        at[0] >= PAGE_LEVELS)
        return false;
    out->level = *at++;
    out->count = (uint32_t)(bytes.len / PAGE_ENTRY_SIZE);
    for (uint32_t i = 0; i < out->count; i++, at += PAGE_ENTRY_SIZE) {
        if (!entry_decode(at, out->level, &out->entries[i]) ||
            (i > 0 && out->entries[i].key <= out->entries[i - 1].last))
            return false;
    }
    return true;
}

struct page_entry index_page_summary(const struct page_entry *entries, uint32_t count)
{
    struct page_entry summary = {.key = entries[0].key, .last = entries[count - 1].last};

    for (uint32_t i = 0; i < count; i++)
        summary.chunks += entries[i].chunks;
    return summary;
}

bool index_page_of_root(const struct backup_index *index, struct index_page *out)
{
    out->level = out->count = 0;
    if (index->root[0] == 0)
        return codec_trim(index->root, BACKUP_ROOT_SIZE).len == 0;
    return index_page_decode((struct slice){index->root, BACKUP_ROOT_SIZE}, out);
}

uint64_t backup_index_chunks(const struct backup_index *index)
{
    struct index_page root;

    return index_page_of_root(index, &root) && root.count > 0 ? root.entries[0].chunks : 0;
}

/* ---- Loading ---- */

struct loading {
    struct backup_repo *repo;
    const struct page_entry *entry;
    uint32_t level;
    struct index_page *page;
};

/* A page must have exactly the keys that its parent says. So no page is reached twice in a walk. */
static int judge_page(void *arg, const struct backup_range *range, struct problem *p)
{
    const struct loading *l = arg;
    const struct blob_place *place = &l->entry->place;
    const struct storage *s = &l->repo->storage;
    const size_t at = place->offset - range->offset;
    uint8_t bytes[PAGE_BYTES_MAX];

    if (at + place->len > range->received)
        return storage_damaged(s, range->name, "it is too short", p);
    codec_select(&l->repo->codec, FILE_PACK, place->pack);
    const size_t len = codec_open(&l->repo->codec, place->offset,
                                  (struct slice){(const uint8_t *)range->buf + at, place->len},
                                  bytes, sizeof(bytes));
    if (len == 0)
        return storage_damaged(s, range->name, "an index page fails authentication", p);
    if (!index_page_decode((struct slice){bytes, len}, l->page) || l->page->level != l->level)
        return storage_damaged(s, range->name, "an index page is not valid", p);
    const struct page_entry summary = index_page_summary(l->page->entries, l->page->count);
    if (summary.key != l->entry->key || summary.last != l->entry->last ||
        summary.chunks != l->entry->chunks)
        return storage_damaged(s, range->name, "an index page does not match its parent", p);
    return 0;
}

static uint32_t window_offset(const struct blob_place *place)
{
    return place->offset / WINDOW_STEP * WINDOW_STEP;
}

static bool window_has(const struct page_window *w, const struct blob_place *place)
{
    return file_id_compare(w->pack, place->pack) == 0 && w->offset == window_offset(place);
}

/* The window that has this place, or else the least recently used. */
static struct page_window *window_choose(struct backup_repo *r, const struct blob_place *place)
{
    struct page_window *chosen = r->windows;

    for (struct page_window *w = r->windows; w < r->windows + WINDOWS; w++) {
        if (window_has(w, place))
            return w;
        if (w->used_at < chosen->used_at)
            chosen = w;
    }
    return chosen;
}

/* Ends a download that nobody is waiting for. Its failure only empties the window. */
static void window_settle(struct backup_repo *r, struct page_window *w)
{
    struct problem ignored;

    if (!w->read.call.is_pending)
        return;
    storage_withdraw(&r->storage, &w->read.call);
    if (storage_wait(&r->storage, &w->read.call, &ignored) < 0)
        w->pack = (struct file_id){0};
}

static void window_start(struct backup_repo *r, struct page_window *w,
                         const struct blob_place *place, const void *reader)
{
    window_settle(r, w);
    if (w->bytes == NULL)
        w->bytes = mem_realloc(NULL, WINDOW_SIZE);
    w->pack = place->pack;
    w->offset = window_offset(place);
    w->reader = reader;
    storage_read_start(&r->storage, &w->read, w->pack, w->offset, WINDOW_SIZE, w->bytes);
}

void index_page_prefetch(struct backup_repo *r, const struct page_entry *entry, const void *reader)
{
    struct page_window *w = window_choose(r, &entry->place);

    w->used_at = ++r->window_uses;
    if (!window_has(w, &entry->place))
        window_start(r, w, &entry->place, reader);
}

void index_page_settle(struct backup_repo *r, const void *reader)
{
    for (struct page_window *w = r->windows; w < r->windows + WINDOWS; w++) {
        if (w->reader == reader)
            window_settle(r, w);
    }
}

void backup_index_prefetch(struct backup_repo *r, const struct backup_index *index)
{
    struct index_page root;

    if (index_page_of_root(index, &root) && root.count > 0)
        index_page_prefetch(r, &root.entries[0], r);
}

int index_page_load(struct backup_repo *r, const struct page_entry *entry, uint32_t level,
                    struct index_page *out, struct problem *p)
{
    struct page_window *w = window_choose(r, &entry->place);
    struct loading loading = {r, entry, level, out};
    const bool is_there = window_has(w, &entry->place), is_pending = w->read.call.is_pending;

    w->used_at = ++r->window_uses;
    r->pages_read++;
    if (is_there && !is_pending && judge_page(&loading, &w->read.range, p) == 0)
        return 0;
    if (!is_there || !is_pending)
        window_start(r, w, &entry->place, NULL);
    if (storage_read_judged(&r->storage, &w->read, judge_page, &loading, p) == 0)
        return 0;
    w->pack = (struct file_id){0};
    return -1;
}
