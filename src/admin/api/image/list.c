/*
 * Lists of images, snapshots and volumes, filtered and in pages. A page begins after the last row of
 * the one before, which need not exist any more: so a row that exists throughout is listed exactly once.
 */

#include "admin/internal.h"

#include <stdlib.h>
#include <string.h>

#include "admin/api/fields.h"
#include "admin/json.h"
#include "base/pool.h"
#include "meta/convert.h"
#include "meta/ref.h"

static bool starts_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

static bool is_wanted(const struct admin_op *op, const struct map_image *i)
{
    const struct map *m = op->admin->map;
    const struct query *q = &op->query;

    if (!scope_has_image(&op->scope, m, i))
        return false;
    const json_t *scheduled = json_object_get(q->values, "scheduled");
    const bool needs_note = scheduled != NULL || q->label[0] != '\0' || q->search[0] != '\0';
    const struct map_note *note = needs_note ? map_note(m, i->id) : NULL;
    if (scheduled != NULL && json_is_true(scheduled) != (note != NULL && note->every_s != 0))
        return false;
    const char *name = map_image_title(m, i), *labels = note != NULL ? note->labels : "";
    return starts_with(name, q->prefix) && map_pool_matches(m, i->pool, q->pool) &&
           map_labels_match(labels, q->label) &&
           (strcasestr(name, q->search) != NULL || strcasestr(labels, q->search) != NULL);
}

/* ---- Images ---- */

static const char *later_of(const char *a, const char *b)
{
    return strcmp(a, b) > 0 ? a : b;
}

/* Without a query, they are in the order of their creation. */
static void admin_images(struct admin_op *op)
{
    const struct map *m = op->admin->map;
    const struct query *q = &op->query;
    const char *prefix = q->is_given ? later_of(q->prefix, op->scope.prefix) : "";
    struct admin_origins origins = {.map = m};

    if (!admin_has_usage(op))
        return;
    json_t *list = json_array();
    for (uint32_t at = map_name_place(m, later_of(prefix, q->after));
         at < m->images_count && json_array_size(list) < q->limit; at++) {
        const struct map_image *i =
            q->is_given ? map_image(m, m->images_by_name[at]) : &m->images[at];
        if (!starts_with(i->name, prefix))
            break;
        if (!map_image_is_device(i) || strcmp(i->name, q->after) == 0 || !is_wanted(op, i))
            continue;
        json_t *image = admin_json_listed_image(&origins, i, op->admin->endpoints.nbd);
        admin_put_image_usage(op, i, image);
        json_array_append_new(list, image);
    }
    admin_origins_deinit(&origins);
    admin_answer(op, 200, list);
}

/* ---- Volumes ---- */

static int by_name(const void *a, const void *b)
{
    const struct map_volume *const *x = a, *const *y = b;

    return strcmp((*x)->name, (*y)->name);
}

static void admin_volumes(struct admin_op *op)
{
    const struct map *m = op->admin->map;
    const struct map_volume **rows = mem_zalloc((m->volumes_count + 1) * sizeof(void *));
    json_t *list = json_array();
    uint32_t count = 0;

    for (uint32_t n = 0; n < m->volumes_count; n++) {
        const struct map_volume *v = &m->volumes[n];
        if (strcmp(v->name, op->query.after) > 0 && is_wanted(op, map_image(m, v->image)))
            rows[count++] = v;
    }
    if (op->query.is_given)
        qsort(rows, count, sizeof(void *), by_name);
    for (uint32_t n = 0; n < count && n < op->query.limit; n++)
        json_array_append_new(list, admin_json_volume(m, rows[n]));
    free(rows);
    admin_answer(op, 200, list);
}

/* ---- Snapshots ---- */

static uint32_t ref_of(const struct map_snapshot *t)
{
    return t->first_id != 0 ? t->first_id : t->id;
}

static int by_ref(const void *a, const void *b)
{
    const struct map_snapshot *const *x = a, *const *y = b;

    return ref_of(*x) < ref_of(*y) ? -1 : 1;
}

/* A conversion gives rows new numbers, so their order is not always that of their references. */
static uint32_t find_snapshots(const struct admin_op *op, uint32_t after,
                               const struct map_snapshot **rows)
{
    const struct map *m = op->admin->map;
    const struct query *q = &op->query;
    const struct map_image *only = admin_image_of_subject(m, q->image);
    uint32_t count = 0;

    for (uint32_t n = 0; n < m->snapshots_count; n++) {
        const struct map_snapshot *t = &m->snapshots[n];
        if (map_snapshot_is_internal(t) || ref_of(t) <= after ||
            (count >= q->limit && t->first_id == 0))
            continue;
        if (q->snapshot[0] != '\0' && strcmp(t->name, q->snapshot) != 0)
            continue;
        const struct map_image *i = map_image(m, t->image);
        if ((q->image[0] == '\0' || i == only) && is_wanted(op, i) &&
            (convert_moves(i) || map_hidden(m, i->id) != NULL))
            rows[count++] = t;
    }
    if (q->is_given)
        qsort(rows, count, sizeof(void *), by_ref);
    return count < q->limit ? count : q->limit;
}

static void admin_snapshots(struct admin_op *op)
{
    const char *at = strchr(op->query.after, '@');
    uint32_t after = 0;
    struct problem p;

    if (op->query.after[0] != '\0' && (at == NULL || !ref_parse(at + 1, &after))) {
        problem_set(&p, PROBLEM_USAGE, "invalid_query", "after is not a snapshot's reference");
        problem_action(&p, "use the ref of the last row, such as id:7@id:9");
        admin_answer_problem(op, &p);
        return;
    }
    if (!admin_has_usage(op))
        return;
    const struct map_snapshot **rows =
        mem_zalloc((op->admin->map->snapshots_count + 1) * sizeof(void *));
    const uint32_t count = find_snapshots(op, after, rows);
    json_t *list = json_array();
    for (uint32_t n = 0; n < count; n++)
        json_array_append_new(list, admin_json_snapshot(op, rows[n]));
    free(rows);
    admin_answer(op, 200, list);
}

/* ---- Routes ---- */

#define LABEL_FILTER                                                                   \
    "label", FIELD_STRING, .max = META_LABELS_MAX - 1,                                 \
                           .text = "comma-separated KEY or KEY=VALUE; all must match", \
                           .flag = "--label", .value = "LABEL"

#define PREFIX_FILTER                                                                   \
    "prefix", FIELD_STRING, .max = META_NAME_MAX - 1,                                   \
                            .text = "the name of the image or volume starts with this", \
                            .flag = "--prefix", .value = "TEXT"

#define SEARCH_FILTER             \
    "search", FIELD_STRING,       \
        .max = META_NAME_MAX - 1, \
        .text = "the name or labels of the image or volume contain this, in any case"

#define SCHEDULED_FILTER \
    "scheduled", FIELD_BOOLEAN, .text = "only those with, or without, a snapshot schedule"

#define POOL_FILTER                                                                    \
    "pool", FIELD_STRING, .max = META_NAME_MAX - 1, .text = "only those in this pool", \
                          .flag = "--pool", .value = "POOL"

#define LIMIT_FILTER                                                              \
    "limit", FIELD_INTEGER, .min = 1, .max = QUERY_LIMIT_MAX,                     \
                            .text = "rows in a page; a shorter page is the last", \
                            .flag = "--limit", .value = "N",                      \
                            .help = "list one page of at most N, without the space used"

#define AFTER_FILTER                                                               \
    "after", FIELD_STRING,                                                         \
        .max = META_NAME_MAX - 1,                                                  \
        .text = "the last name of the previous page; for snapshots, the last ref", \
        .flag = "--after", .help = "start after this one, the last of the previous page"

static const struct field image_filters[] = {
    {LABEL_FILTER, .form = FLAG_CUSTOM,
     .help = "only images with this label: team=web, or team for any value"},
    {PREFIX_FILTER, .help = "only images whose names start with this"},
    {SEARCH_FILTER},
    {POOL_FILTER},
    {SCHEDULED_FILTER},
    {LIMIT_FILTER},
    {AFTER_FILTER, .value = "NAME"},
    {USAGE_FIELD},
    {0},
};

static const struct field snapshot_filters[] = {
    {LABEL_FILTER, .help = "only those of images with this label"},
    {PREFIX_FILTER, .help = "only those of images whose names start with this"},
    {SEARCH_FILTER},
    {POOL_FILTER},
    {"image", FIELD_STRING, .max = MAP_SUBJECT_MAX - 1,
     .text = "only snapshots of this image, or volume:NAME"},
    {"snapshot", FIELD_STRING, .max = META_NAME_MAX - 1,
     .text = "only snapshots with this name after the @"},
    {LIMIT_FILTER},
    {AFTER_FILTER, .value = "REF"},
    {USAGE_FIELD},
    {0},
};

static const struct field volume_filters[] = {
    {LABEL_FILTER, .help = "only volumes with this label"},
    {PREFIX_FILTER, .help = "only volumes whose names start with this"},
    {SEARCH_FILTER},
    {POOL_FILTER},
    {SCHEDULED_FILTER},
    {LIMIT_FILTER},
    {AFTER_FILTER, .value = "NAME"},
    {"usage", FIELD_BOOLEAN, .text = "accepted as in the other lists, but this one has no usage"},
    {0},
};

const struct route list_routes[] = {
    {ROUTE(GET, "images", ROLE_VIEWER, SCOPE_PAGED_ROWS, NO_EVENT), .id = "listImages",
     .summary = "List images", .query = image_filters, .lists = "Image", .start = admin_catch_up,
     .finish = admin_images},

    {ROUTE(GET, "snapshots", ROLE_VIEWER, SCOPE_PAGED_ROWS, NO_EVENT), .id = "listSnapshots",
     .summary = "List snapshots", .query = snapshot_filters, .lists = "Snapshot",
     .start = admin_catch_up, .finish = admin_snapshots},

    {ROUTE(GET, "volumes", ROLE_VIEWER, SCOPE_PAGED_ROWS, NO_EVENT), .id = "listVolumes",
     .summary = "List volumes", .query = volume_filters, .lists = "Volume", .start = admin_catch_up,
     .finish = admin_volumes},
    {0},
};
