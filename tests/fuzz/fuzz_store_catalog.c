/* A catalog of any rows is refused, or can be queried and stored again. */

#include <stdlib.h>

#include "store/index/lookup.h"
#include "store/paged/space_internal.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { ROWS_MAX = 16 };

/* Each row is two lengths, and that much of its key and value. Rows out of order are skipped, as no tree has them. */
static bool load(struct store *s, const uint8_t *data, size_t size)
{
    struct tree_key last = {0};

    for (uint32_t i = 0; i < ROWS_MAX && size >= 2; i++) {
        const size_t key_len = data[0] % (TREE_KEY + 1), value_len = data[1] + (data[0] >> 7) * 16u;
        const size_t len = 2 + key_len + value_len;
        if (len > size)
            break;
        struct tree_item item = {.value = {data + 2 + key_len, value_len}};
        memcpy(item.key.bytes, data + 2, key_len);
        data += len;
        size -= len;
        if (!tree_key_less(&last, &item.key))
            continue;
        last = item.key;
        if (catalog_load_row(s, &item) != 0)
            return false;
    }
    return catalog_loaded(s) == 0;
}

static void query(struct store *s)
{
    struct store_range range;
    uint64_t pg;

    for (uint32_t place = 0; store_next_pg(s, &place, &pg);) {
        check(store_count(s, pg) > 0 || store_unknown(s, pg) != 0);
        check((store_unknown(s, pg) != 0) == (store_unknown_ranges(s, pg, &range, 1) > 0));
        unknown_hides(s, &(struct store_id){1, pg}, KEY_PREFIX_OBJECT);
    }
    usage_published(s);
    unknown_published(s);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct space space = {.charge_max =
                              size % 2 == 0 ? UINT32_MAX : 0}; /* room for sums, or none */
    struct store s = {.space = &space};
    struct tree_key last = {0};
    struct tree_change change;
    struct catalog_row row;

    lookup_init(&s);
    if (load(&s, data, size)) {
        query(&s);
        catalog_seal(&s);
        for (; catalog_next_change(&s, &change) == 1; last = change.item.key) {
            check(tree_key_less(&last, &change.item.key));
            check(change.kind == TREE_REMOVE || catalog_row_decode(&change.item, &row) == 0);
        }
        catalog_seal(&s);
        check(catalog_next_change(&s, &change) == 0);
    }
    lookup_deinit(&s);
    free(s.drops);
    return 0;
}
