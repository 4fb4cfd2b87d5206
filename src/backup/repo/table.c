#include "backup/repo/table.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/pool.h"

enum { CHAINS = 1 << 14, FLAG_DAMAGED = 1 };

void table_deinit(struct pack_table *t)
{
    free(t->rows);
    free(t->chains);
    *t = (struct pack_table){0};
}

void table_append(struct pack_table *t, const struct pack_row *row)
{
    check(t->count == 0 || file_id_compare(t->rows[t->count - 1].id, row->id) < 0);
    if (t->chains == NULL)
        t->chains = mem_zalloc(CHAINS * sizeof(*t->chains));
    if (t->count == t->capacity) {
        t->capacity = 2 * t->capacity + 64;
        t->rows = mem_realloc(t->rows, t->capacity * sizeof(*t->rows));
    }
    t->rows[t->count] = *row;
    t->rows[t->count].next = t->chains[row->object % CHAINS];
    t->chains[row->object % CHAINS] = (uint32_t)++t->count;
}

static int compare_row(const void *id, const void *row)
{
    return file_id_compare(*(const struct file_id *)id, ((const struct pack_row *)row)->id);
}

struct pack_row *table_find(const struct pack_table *t, struct file_id id)
{
    return t->count > 0 ? bsearch(&id, t->rows, t->count, sizeof(*t->rows), compare_row) : NULL;
}

struct pack_row *table_next_of(const struct pack_table *t, uint32_t object,
                               const struct pack_row *row)
{
    if (t->count == 0)
        return NULL;
    uint32_t next = row != NULL ? row->next : t->chains[object % CHAINS];
    while (next != 0 && t->rows[next - 1].object != object)
        next = t->rows[next - 1].next;
    return next != 0 ? &t->rows[next - 1] : NULL;
}

size_t retained_from(const struct backup_points *list, uint64_t run)
{
    size_t low = 0, high = list->count;

    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        if (list->points[middle].run < run)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

bool table_row_is_needed(const struct pack_row *row, const struct backup_points *retained)
{
    const size_t first = retained_from(retained, row->first_run);

    return row->live > 0 || row->draft > 0 ||
           (first < retained->count && retained->points[first].run <= row->last_run);
}

void table_row_use(struct pack_row *row, uint64_t point)
{
    row->first_run = row->first_run != 0 ? lesser(row->first_run, point) : point;
    row->last_run = greater(row->last_run, point);
}

bool table_object_is_damaged(const struct pack_table *t, uint32_t object)
{
    for (const struct pack_row *row = NULL; (row = table_next_of(t, object, row)) != NULL;) {
        if (row->is_damaged && row->live > 0)
            return true;
    }
    return false;
}

void table_row_encode(const struct pack_row *row, uint8_t *out)
{
    put_u64(out, row->id.run);
    put_u64(out + 8, row->id.serial);
    memcpy(out + 16, row->hash.bytes, HASH_SIZE);
    put_u64(out + 32, row->first_run);
    put_u64(out + 40, row->last_run);
    put_u64(out + 48, (uint64_t)row->locked_until_s);
    put_u32(out + 56, row->size);
    put_u32(out + 60, row->object);
    put_u32(out + 64, row->live);
    put_u32(out + 68, row->draft);
    put_u32(out + 72, row->is_damaged ? FLAG_DAMAGED : 0);
}

bool table_row_decode(const uint8_t *bytes, struct pack_row *out)
{
    *out = (struct pack_row){
        .id = {get_u64(bytes), get_u64(bytes + 8)},
        .first_run = get_u64(bytes + 32),
        .last_run = get_u64(bytes + 40),
        .locked_until_s = (int64_t)get_u64(bytes + 48),
        .size = get_u32(bytes + 56),
        .object = get_u32(bytes + 60),
        .live = get_u32(bytes + 64),
        .draft = get_u32(bytes + 68),
        .is_damaged = get_u32(bytes + 72) == FLAG_DAMAGED,
    };
    memcpy(out->hash.bytes, bytes + 16, HASH_SIZE);
    return out->id.run != 0 && out->first_run <= out->last_run && out->size > 0 &&
           out->size <= PACK_MAX && out->live <= out->size && out->draft <= out->size &&
           get_u32(bytes + 72) <= FLAG_DAMAGED;
}
