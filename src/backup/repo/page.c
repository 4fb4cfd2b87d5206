#include "backup/repo/page.h"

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

static bool window_is(const struct page_window *w, struct file_id pack, uint32_t offset)
{
    return file_id_compare(w->pack, pack) == 0 && w->offset == offset;
}

/* That window, or else the least recently used. */
static struct page_window *window_choose(struct backup_repo *r, struct file_id pack,
                                         uint32_t offset)
{
    struct page_window *chosen = r->windows;

    for (struct page_window *w = r->windows; w < r->windows + WINDOWS; w++) {
        if (window_is(w, pack, offset))
            return w;
        if (w->used_at < chosen->used_at)
            chosen = w;
    }
    if (chosen->bytes == NULL)
        chosen->bytes = mem_realloc(NULL, WINDOW_SIZE);
    return chosen;
}

int index_page_load(struct backup_repo *r, const struct page_entry *entry, uint32_t level,
                    struct index_page *out, struct problem *p)
{
    const struct file_id pack = entry->place.pack;
    const uint32_t offset = entry->place.offset / WINDOW_STEP * WINDOW_STEP;
    struct page_window *w = window_choose(r, pack, offset);
    struct loading loading = {r, entry, level, out};
    char name[BACKUP_FILE_SIZE];
    struct backup_range range = {
        .name = name, .offset = offset, .len = WINDOW_SIZE, .buf = w->bytes, .received = w->len};

    storage_name_pack(pack, name);
    w->used_at = ++r->pages_read;
    if (window_is(w, pack, offset) && judge_page(&loading, &range, p) == 0)
        return 0;
    w->pack = (struct file_id){0};
    if (storage_get_judged(&r->storage, &range, judge_page, &loading, p) < 0)
        return -1;
    w->pack = pack;
    w->offset = offset;
    w->len = range.received;
    return 0;
}
