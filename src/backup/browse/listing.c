#include "backup/browse/listing.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "admin/api/backup/backup.h"
#include "admin/body.h"
#include "admin/json.h"
#include "backup/browse/escape.h"
#include "backup/browse/object.h"
#include "backup/browse/tree.h"
#include "base/text.h"
#include "io/wait.h"

enum { SUGGESTION_MS = 30000 };

/* ---- Entries ---- */

static json_t *json_time_ns(int64_t ns)
{
    return admin_json_time(ns > 0 ? (uint64_t)ns / NS_PER_S : 0);
}

static json_t *json_size(uint64_t size)
{
    return size <= INT64_MAX ? json_integer((json_int_t)size) : json_null();
}

static json_t *entry_new(struct slice name, const char *kind, json_t *size, json_t *modified)
{
    return json_pack("{s:o, s:s, s:o?, s:o?}", "name", escape_name(name), "kind", kind,
                     "size_bytes", size, "modified", modified);
}

/* An image or a volume. Its time is that of the snapshot from which it was read. */
static json_t *entry_of_object(const struct backup_object *o)
{
    const json_t *snapshot = json_object_get(o->description.info, "snapshot");
    const char *kind = point_object_has_buckets(o) ? "buckets" : "volume";

    return entry_new(text_slice(o->name), o->description.is_image ? "image" : kind,
                     o->description.is_image ? json_size(o->description.size) : NULL,
                     admin_json_time(body_number(snapshot, "time_ms", 0) / 1000));
}

static json_t *entry_of_bucket(struct slice bucket, const struct bucket_object *stored)
{
    char name[sizeof(BACKUP_BUCKET_PREFIX) + BUCKET_NAME_MAX];

    snprintf(name, sizeof(name), BACKUP_BUCKET_PREFIX "%.*s", (int)bucket.len,
             (const char *)bucket.base);
    return entry_new(text_slice(name), "bucket", json_size(stored->size),
                     json_time_ns(stored->modified_ns));
}

static json_t *entry_of_key(struct slice name, const struct bucket_object *stored)
{
    return entry_new(name, "object", json_size(stored->size), json_time_ns(stored->modified_ns));
}

/* Returns NULL with `p` set. */
static json_t *entry_of_node(struct point_volume *v, const char *name, const struct fs_attr *a,
                             struct problem *p)
{
    static const char *const kinds[] = {
        [FS_FILE] = "file",   [FS_FOLDER] = "directory", [FS_BLOCK] = "device",
        [FS_CHAR] = "device", [FS_LINK] = "symlink",     [FS_SOCKET] = "socket",
        [FS_FIFO] = "fifo"};
    char mode[16], text[FS_LINK_MAX + 1];

    if (a->type < FS_FILE || a->type > FS_FIFO) {
        point_volume_damaged(v, p);
        return NULL;
    }
    if (a->type == FS_LINK && tree_read_link(v, a->file, text, p) < 0)
        return NULL;
    snprintf(mode, sizeof(mode), "%04o", a->mode);
    json_t *entry =
        entry_new(text_slice(name), kinds[a->type], a->type == FS_FILE ? json_size(a->size) : NULL,
                  json_time_ns(a->mtime_ns));
    json_object_update_new(entry,
                           json_pack("{s:s, s:I, s:I, s:o*}", "mode", mode, "uid",
                                     (json_int_t)a->uid, "gid", (json_int_t)a->gid, "target",
                                     a->type == FS_LINK ? escape_name(text_slice(text)) : NULL));
    return entry;
}

/* Returns NULL with `p` set. */
static json_t *entry_of_place(const struct place *place, struct problem *p)
{
    const struct slice path = text_slice(place->path);

    if (path.len == 0)
        return place->kind == PLACE_PREFIX
                   ? entry_of_bucket(text_slice(place->bucket), &place->stored)
                   : entry_of_object(place->object);
    if (place->kind == PLACE_NODE)
        return entry_of_node(place->volume, place->path, &place->attr, p);
    return place->kind == PLACE_OBJECT ? entry_of_key(path, &place->stored)
                                       : entry_new(path, "prefix", NULL, NULL);
}

/* ---- Listings ---- */

struct page {
    const char *after;
    uint32_t limit;
    json_t *entries, *next;
};

static int invalid_cursor(struct problem *p)
{
    problem_set(p, PROBLEM_USAGE, "invalid_value", "the position in the listing is not valid");
    problem_action(p, "give the \"next\" of the previous page as \"after\"");
    return -1;
}

static int list_buckets(struct point_volume *v, json_t *entries, struct problem *p)
{
    uint8_t after[BUCKET_KEY_MAX];
    struct bucket_request all = {.op = BUCKET_ALL, .after = {after, 0}};
    struct buckets_answer answer = {.reply.more = true};
    struct bucket_entry e;
    int result = 0;

    while (result == 0 && answer.reply.more) {
        result = object_list(v, &all, &answer, p);
        for (size_t at = 0; result == 0 && bucket_entry_next(answer.reply.entries, &at, &e);) {
            memcpy(after, e.name.base, all.after.len = e.name.len);
            json_array_append_new(entries, entry_of_bucket(e.name, &e.object));
        }
    }
    free(answer.memory);
    return result;
}

/* A damaged volume of buckets gets an "error", and hides only its own buckets. */
static int list_point(const struct place *place, json_t *entries, struct problem *p)
{
    for (size_t i = 0; i < place->point->objects_count; i++) {
        const struct backup_object *o = &place->point->objects[i];
        json_t *entry = entry_of_object(o);
        struct point_volume *v;

        json_array_append_new(entries, entry);
        if (!point_object_has_buckets(o))
            continue;
        const int result =
            point_volume_open(place->repo, o, &v, p) < 0 ? -1 : list_buckets(v, entries, p);
        point_volume_close(v);
        if (result < 0 && !backup_error_is_loss(p))
            return -1;
        if (result < 0)
            json_object_set_new(entry, "error", problem_text(p->message));
    }
    return 0;
}

static int list_directory(const struct place *place, struct page *page, struct problem *p)
{
    struct tree_node *nodes;
    uint64_t cookie = 0;
    size_t count;
    bool is_end;

    if (page->after[0] != '\0' && !str_to_u64(page->after, &cookie))
        return invalid_cursor(p);
    int result =
        tree_list(place->volume, place->attr.file, cookie, page->limit, &nodes, &count, &is_end, p);
    for (size_t i = 0; result == 0 && i < count; i++)
        result = json_array_append_new(
            page->entries, entry_of_node(place->volume, nodes[i].name, &nodes[i].attr, p));
    if (result == 0 && !is_end)
        page->next = json_sprintf("%" PRIu64, nodes[count - 1].cookie);
    free(nodes);
    return result;
}

/* The cursor is the last name with a dot before it, since a name may be empty: that of the object
 * whose key is the prefix itself. */
static int list_keys(const struct place *place, struct page *page, struct problem *p)
{
    const size_t prefix_len = strlen(place->path);
    char after[BUCKET_KEY_MAX + 1] = "";
    struct bucket_request list = {.op = BUCKET_LIST,
                                  .action = ACTION_LIST,
                                  .bucket = text_slice(place->bucket),
                                  .prefix = {place->path, prefix_len},
                                  .delimiter = {"/", 1},
                                  .count = page->limit};
    struct buckets_answer answer = {0};
    struct bucket_entry e;
    json_t *entry = NULL;

    if (page->after[0] != '\0') {
        memcpy(after, place->path, prefix_len);
        if (page->after[0] != '.' ||
            !unescape_name(page->after + 1, after + prefix_len, sizeof(after) - prefix_len))
            return invalid_cursor(p);
        list.after = text_slice(after);
    }
    const int result = object_list(place->volume, &list, &answer, p);
    for (size_t at = 0; result == 0 && bucket_entry_next(answer.reply.entries, &at, &e);) {
        const struct slice name = {(const char *)e.name.base + prefix_len, e.name.len - prefix_len};
        entry = e.is_prefix ? entry_new(name, "prefix", NULL, NULL) : entry_of_key(name, &e.object);
        json_array_append_new(page->entries, entry);
    }
    if (result == 0 && answer.reply.more)
        page->next = json_sprintf(".%s", body_text(entry, "name"));
    free(answer.memory);
    return result;
}

static int list(const struct place *place, struct page *page, struct problem *p)
{
    if (place->kind == PLACE_POINT)
        return list_point(place, page->entries, p);
    if (place->kind == PLACE_SHARD)
        return list_buckets(place->volume, page->entries, p);
    if (place->kind == PLACE_PREFIX)
        return list_keys(place, page, p);
    if (place->kind == PLACE_NODE && place->attr.type == FS_FOLDER)
        return list_directory(place, page, p);
    return json_array_append_new(page->entries, entry_of_place(place, p));
}

static json_t *json_time_ms(int64_t ms)
{
    return admin_json_time(ms > 0 ? (uint64_t)ms / 1000 : 0);
}

int listing_of_place(const struct place *place, const char *after, uint32_t limit, json_t **out,
                     struct problem *p)
{
    struct page page = {.after = after, .limit = limit, .entries = json_array()};

    if (list(place, &page, p) < 0) {
        json_decref(page.entries);
        return -1;
    }
    *out =
        json_pack("{s:I, s:o, s:o, s:o?}", "point", (json_int_t)place->point->run, "time",
                  json_time_ms(place->point->time_ms), "entries", page.entries, "next", page.next);
    return 0;
}

/* ---- Finding ---- */

struct finding {
    struct backup_repo *repo;
    const struct listing_search *search;

    /* The last point that could be read, and the entry that it has for the place, or NULL. */
    struct backup_point *last;
    json_t *last_entry;
};

static bool may_hold(const struct backup_object *o, const char *name)
{
    return place_bucket_of(name) != NULL ? point_object_has_buckets(o) : strcmp(o->name, name) == 0;
}

/* Whether each object of `a` that may hold the name has the same contents in `b`. */
static bool is_contained(const struct backup_point *a, const struct backup_point *b,
                         const char *name)
{
    for (const struct backup_object *o = a->objects; o < a->objects + a->objects_count; o++) {
        const struct backup_object *other = may_hold(o, name) ? backup_point_find(b, o->name) : o;
        if (other == NULL || memcmp(&o->index, &other->index, sizeof(o->index)) != 0)
            return false;
    }
    return true;
}

/* Sets f->last_entry. A volume is opened only for a path in it, and only if it has changed. */
static int look_up(struct finding *f, const struct backup_point *point, struct problem *p)
{
    const char *name = f->search->name, *path = f->search->path;
    const bool is_whole_object = path[0] == '\0' && place_bucket_of(name) == NULL;
    const struct backup_object *object = backup_point_find(point, name);
    struct place place;

    if (!is_whole_object && f->last != NULL && is_contained(point, f->last, name) &&
        is_contained(f->last, point, name))
        return 0;
    json_t *entry = NULL;
    if (is_whole_object) {
        entry = object != NULL ? entry_of_object(object) : NULL;
    } else {
        if (place_open(&place, f->repo, point, name, path, p) == 0)
            entry = entry_of_place(&place, p);
        place_close(&place);
        if (entry == NULL && !place_is_absent(p))
            return -1;
    }
    json_decref(f->last_entry);
    f->last_entry = entry;
    return 0;
}

static int search_point(struct finding *f, const struct backup_retained *retained, json_t *rows,
                        struct problem *p)
{
    struct backup_point *point = NULL;
    const bool is_read =
        backup_point_load(f->repo, retained->run, &point, p) == 0 && look_up(f, point, p) == 0;

    backup_point_free(is_read ? f->last : point);
    f->last = is_read ? point : f->last;
    if (!is_read && !backup_error_is_loss(p))
        return -1;
    if (!is_read || f->last_entry != NULL)
        json_array_append_new(rows, json_pack("{s:I, s:o, s:O*, s:o*}", "point",
                                              (json_int_t)retained->run, "time",
                                              json_time_ms(retained->time_ms), "entry",
                                              is_read ? f->last_entry : NULL, "error",
                                              is_read ? NULL : problem_text(p->message)));
    return 0;
}

int listing_find(struct backup_repo *repo, const struct listing_search *search, json_t **out,
                 struct problem *p)
{
    const uint64_t end_ms =
        search->timeout_ms != 0 ? monotonic_ms() + search->timeout_ms : UINT64_MAX;
    struct finding f = {.repo = repo, .search = search};
    struct backup_points list;
    uint64_t next = 0;
    int result = 0;

    if (backup_points_list(repo, &list, p) < 0)
        return -1;
    json_t *rows = json_array();
    for (size_t i = list.count; result == 0 && next == 0 && i-- > 0;) {
        if (search->before != 0 && list.points[i].run >= search->before)
            continue;
        result = search_point(&f, &list.points[i], rows, p);
        if (i > 0 && (json_array_size(rows) == search->limit || monotonic_ms() >= end_ms))
            next = list.points[i].run;
    }
    if (result == 0)
        *out = json_pack("{s:O, s:o?}", "points", rows, "next",
                         next != 0 ? json_integer((json_int_t)next) : NULL);
    json_decref(rows);
    json_decref(f.last_entry);
    backup_point_free(f.last);
    backup_points_deinit(&list);
    return result;
}

void listing_suggest_point(struct backup_repo *repo, const char *name, const char *path,
                           struct problem *p)
{
    const struct listing_search search = {name, path, .limit = 1, .timeout_ms = SUGGESTION_MS};
    struct problem ignored;
    json_t *found;

    if (listing_find(repo, &search, &found, &ignored) < 0)
        return;
    const json_t *row = json_array_get(json_object_get(found, "points"), 0);
    const uint64_t run = body_number(row, "point", 0);
    if (json_object_get(row, "entry") != NULL && body_text(row, "time") != NULL)
        problem_action(p, "the last point that has it is %" PRIu64 ", of %s: use --point %" PRIu64,
                       run, body_text(row, "time"), run);
    else if (row != NULL || body_number(found, "next", 0) != 0)
        problem_action(p, "see which points have it with skerry backup find");
    json_decref(found);
}
