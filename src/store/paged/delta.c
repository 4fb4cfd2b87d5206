#include "store/paged/delta.h"

#include <stdlib.h>

#include "store/internal.h"

enum {
    ITEM_RUN = 0x8000, /* the other bits say how many slots follow that of the previous item */
    ITEMS_MIN = 8,
    ITEMS_DENSE = ROW_SLOTS / 16,
};

static_assert((int)ROW_SLOTS < ITEM_RUN, "an offset fits into an item");

/* `items` are offsets in the row, in the order of arrival. With a capacity of ITEMS_DENSE they are a bitmap. */
struct delta_row {
    uint16_t count, capacity;
    uint16_t next; /* the offset that would continue the last item */
    struct group_sum sums[ROW_GROUPS];
    uint16_t items[];
};

static size_t delta_row_bytes(uint32_t capacity)
{
    return sizeof(struct delta_row) + capacity * sizeof(uint16_t);
}

static void delta_row_apply(const struct delta_row *r, uint64_t words[ROW_WORDS])
{
    if (r->capacity == ITEMS_DENSE) {
        for (uint32_t i = 0; i < ITEMS_DENSE; i++)
            words[i / 4] ^= (uint64_t)r->items[i] << (i % 4 * 16);
        return;
    }
    for (uint32_t i = 0, at = 0; i < r->count; i++) {
        const bool is_run = r->items[i] >= ITEM_RUN;
        at = is_run ? at : r->items[i];
        for (const uint32_t end = at + (is_run ? r->items[i] % ITEM_RUN : 1); at < end; at++)
            words[at / 64] ^= (uint64_t)1 << (at % 64);
    }
}

static struct delta_row *delta_row_make(struct delta *d, uint64_t number)
{
    if (number >= d->end) {
        const uint64_t end = number + number / 8 + 1;
        d->rows = array_extend(d->rows, d->end * sizeof(struct delta_row *),
                               end * sizeof(struct delta_row *));
        d->end = end;
    }
    struct delta_row *r = mem_zalloc(delta_row_bytes(ITEMS_MIN));
    r->capacity = ITEMS_MIN;
    r->next = ROW_SLOTS;
    d->count++;
    d->bytes += delta_row_bytes(ITEMS_MIN);
    d->rows[number] = r;
    return r;
}

static struct delta_row *delta_row_get(struct delta *d, uint64_t number)
{
    return delta_has(d, number) ? d->rows[number] : delta_row_make(d, number);
}

static void delta_row_make_dense(struct delta_row *r)
{
    uint64_t words[ROW_WORDS] = {0};

    delta_row_apply(r, words);
    for (uint32_t i = 0; i < ITEMS_DENSE; i++)
        r->items[i] = (uint16_t)(words[i / 4] >> (i % 4 * 16));
    r->count = 0;
}

static struct delta_row *delta_row_grow(struct delta *d, uint64_t number)
{
    const uint32_t old = d->rows[number]->capacity;
    const uint32_t capacity = (uint32_t)least_of(old + old / 2 + 32, ITEMS_DENSE);
    struct delta_row *r = mem_realloc(d->rows[number], delta_row_bytes(capacity));

    if (capacity == ITEMS_DENSE)
        delta_row_make_dense(r);
    r->capacity = (uint16_t)capacity;
    d->bytes += delta_row_bytes(capacity) - delta_row_bytes(old);
    d->rows[number] = r;
    return r;
}

static inline struct delta_row *delta_flip(struct delta *d, uint64_t number, uint32_t offset)
{
    struct delta_row *r = delta_row_get(d, number);

    if (r->count == r->capacity)
        r = delta_row_grow(d, number);
    if (r->capacity == ITEMS_DENSE)
        r->items[offset / 16] ^= (uint16_t)(1u << (offset % 16));
    else if (offset != r->next)
        r->items[r->count++] = (uint16_t)offset;
    else if (r->items[r->count - 1] < ITEM_RUN)
        r->items[r->count++] = ITEM_RUN + 1;
    else
        r->items[r->count - 1]++;
    r->next = (uint16_t)(offset + 1);
    return r;
}

void delta_add(struct delta *d, int sign, uint64_t slot, uint32_t crc, uint32_t crc2)
{
    const uint32_t offset = (uint32_t)(slot % ROW_SLOTS);

    group_sum_add(&delta_flip(d, slot / ROW_SLOTS, offset)->sums[offset / SLOTS_GROUP], sign, slot,
                  crc, crc2);
}

void delta_add_layout(struct delta *d, int sign, const struct store_id *id, const struct layout *l)
{
    const uint32_t seed = sums_object_seed(id);

    for (uint32_t b = 0; b < l->count; b++) { /* an aged object has a row for each block */
        const uint64_t number = l->slots[b] / ROW_SLOTS;
        if (delta_has(d, number)) {
            __builtin_prefetch(d->rows[number]);
            __builtin_prefetch(&d->rows[number]->sums[l->slots[b] % ROW_SLOTS / SLOTS_GROUP]);
        }
    }
    for (uint32_t b = 0; b < l->count; b++) {
        const uint64_t number = l->slots[b] / ROW_SLOTS;
        if (delta_has(d, number))
            __builtin_prefetch(&d->rows[number]->items[d->rows[number]->count]);
    }
    for (uint32_t b = 0; b < l->count; b++) {
        if (slot_is_real(l->slots[b]))
            delta_add(d, sign, l->slots[b], l->crcs[b] ^ seed ^ sums_block_seed(b), l->crcs2[b]);
    }
}

void delta_merge(struct delta *d, int sign, const struct delta *other)
{
    struct row row;

    for (uint64_t number = 0; delta_find(other, &number); number++) {
        delta_read(other, number, &row);
        for (uint32_t g = 0; g < ROW_GROUPS; g++)
            group_sum_merge(&delta_row_get(d, number)->sums[g], sign, &row.sums[g]);
        for (uint32_t i = 0; i < ROW_WORDS; i++) {
            for (uint64_t word = row.words[i]; word != 0; word &= word - 1)
                delta_flip(d, number, 64 * i + (uint32_t)__builtin_ctzll(word));
        }
    }
}

bool delta_find(const struct delta *d, uint64_t *number)
{
    while (*number < d->end && d->rows[*number] == NULL)
        ++*number;
    return *number < d->end;
}

void delta_apply(const struct delta *d, uint64_t number, struct row *row)
{
    if (!delta_has(d, number))
        return;
    delta_row_apply(d->rows[number], row->words);
    for (uint32_t g = 0; g < ROW_GROUPS; g++)
        group_sum_merge(&row->sums[g], 1, &d->rows[number]->sums[g]);
}

void delta_read(const struct delta *d, uint64_t number, struct row *out)
{
    memset(out, 0, sizeof(*out));
    delta_apply(d, number, out);
}

void delta_drop(struct delta *d, uint64_t number)
{
    if (!delta_has(d, number))
        return;
    d->count--;
    d->bytes -= delta_row_bytes(d->rows[number]->capacity);
    free(d->rows[number]);
    d->rows[number] = NULL;
}

void delta_clear(struct delta *d)
{
    for (uint64_t number = 0; delta_find(d, &number); number++)
        delta_drop(d, number);
    check(d->count == 0 && d->bytes == 0);
    free(d->rows);
    *d = (struct delta){0};
}
