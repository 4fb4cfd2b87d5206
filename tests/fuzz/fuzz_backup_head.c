/* The plain bytes of points and index pages. Whatever decodes is the same after it was encoded again. */

#include <stdlib.h>

#include "backup/repo/head.h"
#include "backup/repo/page.h"
#include "base/check.h"
#include "base/pool.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static uint8_t *encode(struct repo_head *h, size_t *len)
{
    struct problem p;

    for (size_t i = 0; i < h->packs.count; i++)
        h->packs.rows[i].is_saved = true;
    uint8_t *bytes = head_encode(h, len, &p);
    check(bytes != NULL);
    head_free(h);
    return bytes;
}

static uint8_t *valid_head(size_t *len)
{
    const struct page_entry root = {.key = 1, .last = 9, .chunks = 2, .place = {{1, 5}, 0, 40}};
    struct backup_object object = {
        .name = "a", .description.info = json_null(), .next_key = BACKUP_KEY_END, .number = 1};
    struct repo_head *h = head_new();

    h->rank = (struct rank){2, 1};
    h->objects_numbered = 2;
    index_page_encode(1, &root, 1, object.index.root);
    head_put(&h->point, &object);
    head_put(&h->drafts, &object);
    for (uint64_t serial = 4; serial <= 5; serial++)
        table_append(&h->packs,
                     &(struct pack_row){
                         .id = {1, serial}, .size = 40, .object = 1, .live = 40, .draft = 40});
    h->retained.points = mem_zalloc(sizeof(struct backup_retained));
    h->retained.points[h->retained.count++] =
        (struct backup_retained){.run = 1, .summary = json_null()};
    return encode(h, len);
}

static void head_round_trip(struct slice bytes)
{
    struct repo_head *h;
    size_t len, again_len;

    if (head_decode(bytes, &h) != HEAD_VALID)
        return;
    head_summarize(h);
    uint8_t *encoded = encode(h, &len);
    check(head_decode((struct slice){encoded, len}, &h) == HEAD_VALID);
    uint8_t *again = encode(h, &again_len);
    check(again_len == len && memcmp(again, encoded, len) == 0);
    free(encoded);
    free(again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct index_page page;
    static uint8_t again[PAGE_BYTES_MAX];
    size_t len;

    if (index_page_decode((struct slice){data, size}, &page))
        check(index_page_encode(page.level, page.entries, page.count, again) == size &&
              memcmp(again, data, size) == 0);
    head_round_trip((struct slice){data, size});
    /* Random bytes are hardly ever a head, so they also serve as edits of a valid one. */
    uint8_t *bytes = valid_head(&len);
    for (size_t i = 0; i + 2 < size; i += 3)
        bytes[get_u16(data + i) % len] = data[i + 2];
    head_round_trip((struct slice){bytes, len});
    free(bytes);
    return 0;
}
