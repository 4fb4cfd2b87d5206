/* Loss records as release 0.5 stores them: see level5_records.h. */

#include "meta/level5_records.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/pool.h"
#include "meta/record_kind.h"

static const struct form {
    const char *prefix;
    enum meta_table table;
    enum loss_kind accepts;
} forms[] = {
    {DOUBT_SETTING_PREFIX, .table = META_TABLE_DOUBT},
    {INDEX_LOST_SETTING_PREFIX, .table = META_TABLE_INDEX_LOSS},
    {MISSED_SETTING_PREFIX, .table = META_TABLE_MISSED},
    {INDEX_ACCEPTED_SETTING_PREFIX, META_TABLE_ACCEPTANCE, LOSS_OF_INDEX},
    {MISSED_ACCEPTED_SETTING_PREFIX, META_TABLE_ACCEPTANCE, LOSS_OF_MISSED},
};

/* ---- Encoding ---- */

static void encode_name(enum meta_table table, uint64_t key, char dst[META_NAME_MAX])
{
    const uint32_t pool = (uint32_t)(key >> 32), low = (uint32_t)key;
    const struct form *f = forms;

    while (f->table != table || (table == META_TABLE_ACCEPTANCE && f->accepts != low)) {
        f++;
        check(f < forms + COUNT_OF(forms));
    }
    if (table == META_TABLE_ACCEPTANCE)
        snprintf(dst, META_NAME_MAX, "%s%u", f->prefix, pool);
    else if (table == META_TABLE_MISSED)
        snprintf(dst, META_NAME_MAX, "%s%u.%x.%u", f->prefix, pool, (uint32_t)missed_id_pg(key),
                 missed_id_osd(key));
    else
        snprintf(dst, META_NAME_MAX, "%s%u.%x", f->prefix, pool, low);
}

static void encode_missed(const struct missed_record *r, char dst[META_NAME_MAX])
{
    uint32_t i = 0;

    static_assert(4 * 9 + 3 * 17 + sizeof(" ffffffff +") <= META_NAME_MAX, "an image fits");
    size_t len = (size_t)snprintf(
        dst, META_NAME_MAX, "%x %" PRIx64 " %" PRIx64 " %x %" PRIx64 " %x %x", r->epoch, r->above,
        r->acceptance, r->objects, r->hold.above, r->hold.epoch, r->hold.witnesses);
    for (; i < r->images_count && len + sizeof(" ffffffff +") <= META_NAME_MAX; i++)
        len += (size_t)snprintf(dst + len, META_NAME_MAX - len, " %x", r->images[i]);
    if (r->has_more_images || i < r->images_count)
        snprintf(dst + len, META_NAME_MAX - len, " +");
}

struct map_setting level5_encode(const struct meta_row *row)
{
    struct map_setting t = {.id = 0};

    encode_name(row->table, row->key, t.name);
    if (!row->present)
        return t;
    if (row->table == META_TABLE_DOUBT)
        snprintf(t.value, sizeof(t.value), "%u %x", row->doubt.epoch, row->doubt.awaited);
    else if (row->table == META_TABLE_INDEX_LOSS)
        snprintf(t.value, sizeof(t.value), "%u.%" PRIx64 " %" PRIx64, row->index_loss.primary,
                 row->index_loss.serial, row->index_loss.acceptance);
    else if (row->table == META_TABLE_MISSED)
        encode_missed(&row->missed, t.value);
    else
        snprintf(t.value, sizeof(t.value), "%" PRIx64, row->acceptance.stamp);
    return t;
}

/* ---- Decoding ---- */

struct scan {
    const char *at;
    bool has_failed;
};

/* Reads a number, and skips the dot that may follow it. */
static uint64_t scan_number(struct scan *s, int base)
{
    char *end;
    const uint64_t number = strtoull(s->at, &end, base);

    s->has_failed = s->has_failed || end == s->at;
    s->at = *end == '.' ? end + 1 : end;
    return number;
}

static const struct form *form_of(const char *name)
{
    for (const struct form *f = forms; f < forms + COUNT_OF(forms); f++) {
        if (strncmp(name, f->prefix, strlen(f->prefix)) == 0)
            return f;
    }
    return NULL;
}

bool level5_is_record(const char *name)
{
    return form_of(name) != NULL;
}

static uint64_t decode_key(const struct form *f, struct scan *s)
{
    const uint32_t pool = (uint32_t)scan_number(s, 10);

    if (f->table == META_TABLE_ACCEPTANCE)
        return acceptance_id(pool, f->accepts);
    const uint64_t pg = (uint64_t)pool << 32 | (uint32_t)scan_number(s, 16);
    if (f->table != META_TABLE_MISSED)
        return pg;
    const uint64_t osd = scan_number(s, 10);
    s->has_failed = s->has_failed || !missed_id_fits(pg, osd);
    return missed_id(pg, (uint32_t)osd);
}

static void decode_missed(uint64_t id, struct scan *s, struct missed_record *r)
{
    *r = (struct missed_record){.id = id, .pg = missed_id_pg(id), .osd = missed_id_osd(id)};
    r->epoch = (uint32_t)scan_number(s, 16);
    r->above = scan_number(s, 16);
    r->acceptance = scan_number(s, 16);
    r->objects = (uint32_t)scan_number(s, 16);
    r->hold.above = scan_number(s, 16);
    r->hold.epoch = (uint32_t)scan_number(s, 16);
    r->hold.witnesses = (uint32_t)scan_number(s, 16);
    for (struct scan rest = *s; r->images_count < MISSED_IMAGES_MAX; r->images_count++) {
        r->images[r->images_count] = (uint32_t)scan_number(&rest, 16);
        if (rest.has_failed)
            break;
    }
    r->has_more_images = strchr(s->at, '+') != NULL;
}

static void decode_value(struct scan *s, struct meta_row *row)
{
    if (row->table == META_TABLE_DOUBT) {
        row->doubt.id = row->key;
        row->doubt.epoch = (uint32_t)scan_number(s, 10);
        row->doubt.awaited = (uint32_t)scan_number(s, 16);
    } else if (row->table == META_TABLE_INDEX_LOSS) {
        row->index_loss.id = row->key;
        row->index_loss.primary = (uint32_t)scan_number(s, 10);
        row->index_loss.serial = scan_number(s, 16);
        row->index_loss.acceptance = scan_number(s, 16);
    } else if (row->table == META_TABLE_MISSED) {
        decode_missed(row->key, s, &row->missed);
    } else {
        row->acceptance = (struct map_acceptance){row->key, scan_number(s, 16)};
    }
}

bool level5_decode(const char *name, const char *value, struct meta_row *out)
{
    const struct form *f = form_of(name);

    if (f == NULL)
        return false;
    struct scan s = {.at = name + strlen(f->prefix)};
    *out =
        (struct meta_row){.table = f->table, .key = decode_key(f, &s), .present = *value != '\0'};
    s.at = value;
    if (out->present)
        decode_value(&s, out);
    return !s.has_failed;
}

struct missed_record level5_missed_as_stored(const struct missed_record *r)
{
    char value[META_NAME_MAX];
    struct missed_record stored;

    encode_missed(r, value);
    decode_missed(r->id, &(struct scan){.at = value}, &stored);
    return stored;
}

/* ---- Commands ---- */

struct meta_command level5_command(const struct meta_row *row, const struct missed_record *was,
                                   struct loss_command_memory *memory)
{
    memory->setting = level5_encode(row);
    memory->was.value[0] = '\0';
    if (was != NULL)
        encode_missed(was, memory->was.value);
    return (struct meta_command){
        .kind = META_SETTING_SET,
        .setting_set = {.name = memory->setting.name,
                        .value = memory->setting.value,
                        .was = memory->was.value,
                        .is_new = row->table == META_TABLE_MISSED && was == NULL}};
}

bool level5_command_for_orphan(const struct map *m, struct loss_command_memory *memory,
                               struct meta_command *out)
{
    struct meta_row row;

    for (const struct map_setting *t = m->settings; t < m->settings + m->settings_count; t++) {
        if (!level5_decode(t->name, t->value, &row) || row.table == META_TABLE_ACCEPTANCE ||
            map_pool(m, (uint32_t)(row.key >> 32)) != NULL)
            continue;
        row.present = false;
        *out = level5_command(&row, row.table == META_TABLE_MISSED ? &row.missed : NULL, memory);
        return true;
    }
    return false;
}

/* ---- Maps ---- */

struct level5_rows {
    void *items; /* each begins with its key */
    size_t item_size;
    uint32_t count;
};

struct level5_view {
    uint32_t refs; /* counted on the control loop, like those of a map's tables */
    struct level5_rows doubts, index_losses, missed, acceptances;
};

static int compare_keys(const void *a, const void *b)
{
    const uint64_t *x = a, *y = b;

    return *x < *y ? -1 : *x > *y;
}

static struct level5_rows *rows_of(struct level5_view *v, enum meta_table table)
{
    return table == META_TABLE_DOUBT        ? &v->doubts
           : table == META_TABLE_INDEX_LOSS ? &v->index_losses
           : table == META_TABLE_MISSED     ? &v->missed
                                            : &v->acceptances;
}

static void rows_sort(struct level5_rows *rows)
{
    if (rows->items != NULL)
        qsort(rows->items, rows->count, rows->item_size, compare_keys);
}

static struct level5_view *view_decode(const struct map *m)
{
    struct level5_view *v = mem_zalloc(sizeof(*v));
    struct meta_row row;

    v->doubts.item_size = sizeof(*m->doubts);
    v->index_losses.item_size = sizeof(*m->index_losses);
    v->missed.item_size = sizeof(*m->missed);
    v->acceptances.item_size = sizeof(*m->acceptances);
    for (uint32_t i = 0; i < m->settings_count; i++) {
        if (!level5_decode(m->settings[i].name, m->settings[i].value, &row) || !row.present)
            continue;
        struct level5_rows *rows = rows_of(v, row.table);
        if (rows->items == NULL)
            rows->items = mem_realloc(NULL, (m->settings_count - i) * rows->item_size);
        /* Each member of the row's union begins at the same address. */
        memcpy((char *)rows->items + rows->count++ * rows->item_size, &row.node, rows->item_size);
    }
    rows_sort(&v->doubts);
    rows_sort(&v->index_losses);
    rows_sort(&v->missed);
    rows_sort(&v->acceptances);
    return v;
}

struct level5_view *level5_view_attach(struct map *m, struct level5_view *same)
{
    struct level5_view *v = same != NULL ? same : view_decode(m);

    v->refs++;
    m->doubts = v->doubts.items;
    m->doubts_count = v->doubts.count;
    m->index_losses = v->index_losses.items;
    m->index_losses_count = v->index_losses.count;
    m->missed = v->missed.items;
    m->missed_count = v->missed.count;
    m->acceptances = v->acceptances.items;
    m->acceptances_count = v->acceptances.count;
    return v;
}

void level5_view_release(struct level5_view *view)
{
    if (view == NULL || --view->refs > 0)
        return;
    free(view->doubts.items);
    free(view->index_losses.items);
    free(view->missed.items);
    free(view->acceptances.items);
    free(view);
}
