#include "backup/repo/head.h"

#include <stdlib.h>

#include "backup/repo/page.h"
#include "base/check.h"
#include "base/pool.h"
#include "base/text.h"

/* An encoded head is a header with these fields, a JSON document, and the rows of the packs. */
enum { AT_FORMAT = 0, AT_STEP = 4, AT_RUN = 8, AT_JSON_LEN = 16, AT_ROWS_COUNT = 20 };

struct repo_head *head_new(void)
{
    struct repo_head *h = mem_zalloc(sizeof(*h));

    h->point.config = h->drafts.config = json_null();
    return h;
}

static void list_deinit(struct backup_point *list)
{
    for (size_t i = 0; i < list->objects_count; i++)
        json_decref(list->objects[i].description.info);
    free(list->objects);
    json_decref(list->config);
}

void head_free(struct repo_head *h)
{
    if (h == NULL)
        return;
    list_deinit(&h->point);
    list_deinit(&h->drafts);
    backup_points_deinit(&h->retained);
    table_deinit(&h->packs);
    free(h);
}

/* ---- Objects ---- */

/* Where that name is, or would be. */
static size_t position(const struct backup_point *list, const char *name)
{
    size_t low = 0, high = list->objects_count;

    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        if (strcmp(list->objects[middle].name, name) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct backup_object *head_find(const struct backup_point *list, const char *name)
{
    const size_t at = position(list, name);

    return at < list->objects_count && strcmp(list->objects[at].name, name) == 0
               ? &list->objects[at]
               : NULL;
}

void head_put(struct backup_point *list, const struct backup_object *object)
{
    const size_t at = position(list, object->name), count = list->objects_count;

    json_incref(object->description.info);
    if (head_find(list, object->name) != NULL) {
        json_decref(list->objects[at].description.info);
    } else {
        list->objects = mem_realloc(list->objects, (count + 1) * sizeof(*object));
        memmove(list->objects + at + 1, list->objects + at, (count - at) * sizeof(*object));
        list->objects_count++;
    }
    list->objects[at] = *object;
}

void head_remove(struct backup_point *list, const char *name)
{
    struct backup_object *object = head_find(list, name);

    if (object == NULL)
        return;
    json_decref(object->description.info);
    list->objects_count--;
    memmove(object, object + 1,
            (size_t)(list->objects + list->objects_count - object) * sizeof(*object));
}

/* ---- Encoding ---- */

static json_t *objects_to_json(const struct backup_point *list)
{
    json_t *array = json_array();
    char root[2 * BACKUP_ROOT_SIZE + 1];

    for (size_t i = 0; i < list->objects_count; i++) {
        const struct backup_object *o = &list->objects[i];
        hex_encode(o->index.root, BACKUP_ROOT_SIZE, root, sizeof(root));
        json_t *object = json_pack(
            "{s:s, s:I, s:b, s:I, s:O, s:s, s:I}", "name", o->name, "number", (json_int_t)o->number,
            "is_image", o->description.is_image, "size", (json_int_t)o->description.size, "info",
            o->description.info, "root", root, "next_key", (json_int_t)o->next_key);
        check(json_array_append_new(array, object) == 0);
    }
    return array;
}

static json_t *retained_to_json(const struct backup_points *list)
{
    json_t *array = json_array();

    for (size_t i = 0; i < list->count; i++) {
        const struct backup_retained *point = &list->points[i];
        json_t *object = json_pack("{s:I, s:I, s:O, s:b}", "run", (json_int_t)point->run, "time_ms",
                                   (json_int_t)point->time_ms, "summary", point->summary, "is_lost",
                                   point->is_lost);
        /* For a point that a run could not read, all packs from this run to the point are kept. */
        if (point->unread_from != 0)
            json_object_set_new(object, "unread_from",
                                json_integer((json_int_t)point->unread_from));
        check(json_array_append_new(array, object) == 0);
    }
    return array;
}

static char *document_encode(const struct repo_head *h)
{
    json_t *document =
        json_pack("{s:I, s:O, s:o, s:o, s:o, s:I, s:I}", "time_ms", (json_int_t)h->point.time_ms,
                  "config", h->point.config, "objects", objects_to_json(&h->point), "drafts",
                  objects_to_json(&h->drafts), "retained", retained_to_json(&h->retained),
                  "objects_numbered", (json_int_t)h->objects_numbered, "marker_locked_until_s",
                  (json_int_t)h->marker_locked_until_s);
    char *text = json_dumps(document, JSON_COMPACT);

    check(text != NULL);
    json_decref(document);
    return text;
}

uint8_t *head_encode(const struct repo_head *h, size_t *len, struct problem *p)
{
    char *text = document_encode(h);
    const size_t text_len = strlen(text);
    uint32_t rows = 0;

    if (text_len > HEAD_JSON_MAX || h->point.objects_count > HEAD_OBJECTS_MAX ||
        h->drafts.objects_count > HEAD_OBJECTS_MAX || h->retained.count > HEAD_RETAINED_MAX) {
        free(text);
        backup_fail(p, BACKUP_LIMIT, "the restore point is too large");
        problem_why(p, "it may list %d objects and %d retained points, in %d MiB", HEAD_OBJECTS_MAX,
                    HEAD_RETAINED_MAX, HEAD_JSON_MAX >> 20);
        return NULL;
    }
    uint8_t *bytes = mem_realloc(NULL, HEAD_HEADER + text_len + h->packs.count * TABLE_ROW_SIZE);
    memcpy(bytes + HEAD_HEADER, text, text_len);
    free(text);
    *len = HEAD_HEADER + text_len;
    for (size_t i = 0; i < h->packs.count; i++) {
        if (!h->packs.rows[i].is_saved)
            continue;
        table_row_encode(&h->packs.rows[i], bytes + *len);
        *len += TABLE_ROW_SIZE;
        rows++;
    }
    put_u32(bytes + AT_FORMAT, REPO_FORMAT);
    put_u32(bytes + AT_STEP, h->rank.step);
    put_u64(bytes + AT_RUN, h->rank.run);
    put_u32(bytes + AT_JSON_LEN, (uint32_t)text_len);
    put_u32(bytes + AT_ROWS_COUNT, rows);
    return bytes;
}

/* ---- Decoding ---- */

static bool table_decode(struct repo_head *h, const uint8_t *bytes, uint32_t count)
{
    struct pack_row row;

    for (uint32_t i = 0; i < count; i++, bytes += TABLE_ROW_SIZE) {
        if (!table_row_decode(bytes, &row) || row.id.run > h->rank.run ||
            row.last_run > h->rank.run || row.object > h->objects_numbered ||
            (i > 0 && file_id_compare(h->packs.rows[i - 1].id, row.id) >= 0))
            return false;
        table_append(&h->packs, &row);
    }
    return true;
}

/* The root of the object's index must lie in one of the object's packs, and that pack must have
 * bytes in use: by the draft (`draft`), or by the object itself (`live`). */
static bool root_is_valid(const struct repo_head *h, const struct backup_object *o, bool is_draft)
{
    struct index_page root;

    if (!index_page_of_root(&o->index, &root))
        return false;
    if (root.count == 0)
        return true;
    const struct pack_row *row = table_find(&h->packs, root.entries[0].place.pack);
    return row != NULL && row->object == o->number && (is_draft ? row->draft : row->live) > 0;
}

/* `info` is borrowed. */
static bool object_decode(const struct repo_head *h, json_t *json, struct backup_object *o)
{
    const char *name, *root;
    size_t name_len;
    json_int_t number, size, next_key;
    int is_image;

    if (json_unpack(json, "{s:s%, s:I, s:b, s:I, s:o, s:s, s:I}", "name", &name, &name_len,
                    "number", &number, "is_image", &is_image, "size", &size, "info",
                    &o->description.info, "root", &root, "next_key", &next_key) != 0)
        return false;
    o->number = (uint32_t)number;
    o->description.is_image = is_image;
    o->description.size = (uint64_t)size;
    o->next_key = (uint64_t)next_key;
    return name_len > 0 && strlen(name) == name_len && str_copy(o->name, sizeof(o->name), name) &&
           number > 0 && number <= h->objects_numbered && size >= 0 &&
           hex_decode(root, o->index.root, BACKUP_ROOT_SIZE);
}

static bool objects_decode(struct repo_head *h, json_t *array, struct backup_point *list)
{
    const bool is_draft = list == &h->drafts;

    if (!json_is_array(array) || json_array_size(array) > HEAD_OBJECTS_MAX)
        return false;
    list->objects = mem_zalloc(json_array_size(array) * sizeof(*list->objects));
    for (size_t i = 0; i < json_array_size(array); i++) {
        struct backup_object *o = &list->objects[i];
        if (!object_decode(h, json_array_get(array, i), o) || !root_is_valid(h, o, is_draft) ||
            (i > 0 && strcmp(o[-1].name, o->name) >= 0))
            return false;
        /* A draft has its object's number. Only a draft may be unfinished, with a `next_key` at
         * which the upload continues. */
        const struct backup_object *object = is_draft ? head_find(&h->point, o->name) : o;
        if (object != NULL && (object->number != o->number || object->next_key != BACKUP_KEY_END))
            return false;
        json_incref(o->description.info);
        list->objects_count++;
    }
    return true;
}

static bool retained_decode(struct repo_head *h, json_t *array)
{
    struct backup_points *list = &h->retained;
    json_int_t run, time_ms, run_before = 0;
    json_t *summary;
    int is_lost;

    if (!json_is_array(array) || json_array_size(array) > HEAD_RETAINED_MAX)
        return false;
    list->points = mem_zalloc(json_array_size(array) * sizeof(*list->points));
    for (; list->count < json_array_size(array); run_before = run) {
        json_int_t unread_from = 0;
        if (json_unpack(json_array_get(array, list->count), "{s:I, s:I, s:o, s:b, s?I}", "run",
                        &run, "time_ms", &time_ms, "summary", &summary, "is_lost", &is_lost,
                        "unread_from", &unread_from) != 0 ||
            run <= run_before || (uint64_t)run > h->rank.run || unread_from < 0)
            return false;
        list->points[list->count++] =
            (struct backup_retained){.run = (uint64_t)run,
                                     .time_ms = time_ms,
                                     .summary = json_incref(summary),
                                     .is_lost = is_lost,
                                     .unread_from = (uint64_t)unread_from};
    }
    return true;
}

static bool document_decode(struct repo_head *h, json_t *document, const uint8_t *rows,
                            uint32_t rows_count)
{
    json_t *config, *objects, *drafts, *retained;
    json_int_t time_ms, numbered, locked_until_s;

    if (document == NULL ||
        json_unpack(document, "{s:I, s:o, s:o, s:o, s:o, s:I, s:I}", "time_ms", &time_ms, "config",
                    &config, "objects", &objects, "drafts", &drafts, "retained", &retained,
                    "objects_numbered", &numbered, "marker_locked_until_s", &locked_until_s) != 0 ||
        numbered < 0 || numbered > UINT32_MAX)
        return false;
    h->point.run = h->rank.run;
    h->point.time_ms = time_ms;
    h->point.config = json_incref(config);
    h->objects_numbered = (uint32_t)numbered;
    h->marker_locked_until_s = locked_until_s;
    return table_decode(h, rows, rows_count) && objects_decode(h, objects, &h->point) &&
           objects_decode(h, drafts, &h->drafts) && retained_decode(h, retained);
}

enum head_verdict head_decode(struct slice bytes, struct repo_head **out)
{
    const uint8_t *at = bytes.base;

    *out = NULL;
    if (bytes.len >= 4 && get_u32(at + AT_FORMAT) > REPO_FORMAT)
        return HEAD_NEWER;
    if (bytes.len < HEAD_HEADER || get_u32(at + AT_FORMAT) != REPO_FORMAT)
        return HEAD_INVALID;
    const uint32_t text_len = get_u32(at + AT_JSON_LEN), rows = get_u32(at + AT_ROWS_COUNT);
    if (text_len > HEAD_JSON_MAX || rows > TABLE_ROWS_MAX ||
        bytes.len != HEAD_HEADER + text_len + (size_t)rows * TABLE_ROW_SIZE)
        return HEAD_INVALID;
    struct repo_head *h = head_new();
    json_t *document = json_loadb((const char *)at + HEAD_HEADER, text_len, JSON_ALLOW_NUL, NULL);
    h->rank = (struct rank){get_u64(at + AT_RUN), get_u32(at + AT_STEP)};
    if (document_decode(h, document, at + HEAD_HEADER + text_len, rows))
        *out = h;
    else
        head_free(h);
    json_decref(document);
    return *out != NULL ? HEAD_VALID : HEAD_INVALID;
}

void head_summarize(struct repo_head *h)
{
    struct backup_points *list = &h->retained;

    list->stored_bytes = 0;
    for (size_t i = 0; i < list->count; i++)
        list->points[i].is_damaged = list->points[i].is_lost;
    for (size_t i = 0; i < h->packs.count; i++) {
        const struct pack_row *row = &h->packs.rows[i];
        if (table_row_is_needed(row, list))
            list->stored_bytes += row->size;
        for (size_t k = retained_from(list, row->first_run);
             row->is_damaged && k < list->count && list->points[k].run <= row->last_run; k++)
            list->points[k].is_damaged = true;
    }
}
