/* Creates, renames and deletes the destination image of a transfer, through the admin API. The
 * image has a temporary name until it is complete. image_io.h declares these functions. */

#include "host/api.h"
#include "transfer/image_io.h"

#include <stdio.h>
#include <string.h>

#include "meta/copy.h"
#include "meta/level.h"
#include "meta/ref.h"

static const char suffix[] = ".unready";

/* Looks up an image's ID. Returns false with the problem, which is PROBLEM_NOT_FOUND if there is no
 * such image. */
static bool find_id(const struct transfer *t, const char *name, char id[24], struct problem *p)
{
    char path[600];
    json_t *reply = NULL;

    api_path(path, sizeof(path), "images", name);
    if (api_request(&t->target, "GET", path, NULL, &reply, p) < 0)
        return false;
    snprintf(id, 24, "%s", api_text_of(reply, "id"));
    json_decref(reply);
    return true;
}

/* Returns true if somebody has deleted our image, and created another under its temporary name. */
static bool was_replaced(const struct image_new *n, const struct transfer *t)
{
    struct problem ignored = {0};
    char id[24];

    return n->id[0] != '\0' && find_id(t, n->temp_name, id, &ignored) && strcmp(id, n->id) != 0;
}

static int image_patch(const struct transfer *t, const char *name, json_t *change,
                       struct problem *p)
{
    char path[600];
    json_t *reply = NULL;

    api_path(path, sizeof(path), "images", name);
    int result = api_request(&t->target, "PATCH", path, change, &reply, p);
    json_decref(reply);
    return result;
}

void image_new_set_source(struct image_new *n, const struct map *m, uint64_t source)
{
    const struct map_image *row = map_image(m, source);

    if (m->level < META_LEVEL_GRANTS)
        return;
    n->source = source;
    n->has_many_writers = row != NULL && row->many_writers;
}

int image_new_create_named(struct image_new *n, const struct transfer *t, uint64_t size,
                           struct problem *p)
{
    const char *pool = t->pool;
    json_t *reply = NULL;
    char id[24];

    if (find_id(t, n->name, id, p)) {
        problem_set(p, PROBLEM_EXISTS, "exists", "image %.80s already exists", n->name);
        problem_reason(p, REASON_NAME_TAKEN);
        problem_action(p, "choose another name, or delete the image first");
        return -1;
    }
    if (p->kind != PROBLEM_NOT_FOUND)
        return -1;
    *p = (struct problem){0};
    json_t *body = json_pack("{s:s, s:I}", "name", n->temp_name, "size_bytes", (json_int_t)size);
    if (pool != NULL)
        json_object_set_new(body, "pool", json_string(pool));
    if (n->source != 0)
        json_object_set_new(body, "access_from",
                            json_sprintf(REF_PREFIX "%llu", (unsigned long long)n->source));
    int result = api_request(&t->target, "POST", "images", body, &reply, p);
    if (result == 0)
        snprintf(n->id, sizeof(n->id), "%s", api_text_of(reply, "id"));
    json_decref(reply);
    if (result < 0 && p->kind == PROBLEM_EXISTS) {
        problem_why(p, "an image has this name until its data is complete: another command is "
                       "creating it, or was interrupted");
        problem_action(p, "if none is running: skerry image delete %s --yes", n->temp_name);
    }
    return result;
}

int image_new_check_no_job(const struct image_io *io, const char *name, struct problem *p)
{
    const struct map *m = client_map(io->way.net.client);
    struct copy_order order;

    if (!copy_order_find(m, name, &order) || copy_unready_image(m, &order) == NULL)
        return 0;
    problem_set(p, PROBLEM_EXISTS, "exists", "a copy named %.110s is already being made", name);
    problem_reason(p, REASON_NAME_TAKEN);
    problem_action(p, "see skerry jobs; to cancel it: skerry jobs cancel %.110s", name);
    return -1;
}

int image_new_create(struct image_new *n, const struct image_io *io, const char *name,
                     uint64_t size, struct problem *p)
{
    if (image_new_check_no_job(io, name, p) < 0)
        return -1;
    if (strlen(name) + sizeof(suffix) > sizeof(n->temp_name))
        return problem_set(p, PROBLEM_USAGE, "invalid_name",
                           "\"%.80s\" is too long: at most %d characters", name,
                           (int)(sizeof(n->temp_name) - sizeof(suffix)));
    snprintf(n->name, sizeof(n->name), "%s", name);
    snprintf(n->temp_name, sizeof(n->temp_name), "%s%s", name, suffix);
    return image_new_create_named(n, io->transfer, size, p);
}

int image_new_grow(const struct transfer *t, const char *name, uint64_t size, struct problem *p)
{
    return image_patch(t, name, json_pack("{s:I}", "size_bytes", (json_int_t)size), p);
}

int image_new_rename(const struct transfer *t, const char *name, const char *to, struct problem *p)
{
    return image_patch(t, name, json_pack("{s:s}", "name", to), p);
}

int image_new_check(const struct image_new *n, const struct transfer *t, struct problem *p)
{
    return was_replaced(n, t)
               ? problem_set(p, PROBLEM_FAILED, "deleted", "the image was deleted meanwhile")
               : 0;
}

int image_new_open(const struct image_new *n, struct image_io *io, struct client_handle **out,
                   struct problem *p)
{
    return image_io_find(io, n->temp_name, out, p) < 0 || image_new_check(n, io->transfer, p) < 0
               ? -1
               : image_io_take_lease(io, *out, p);
}

int image_new_finish(const struct image_new *n, const struct transfer *t, struct problem *p)
{
    if (image_new_check(n, t, p) < 0 ||
        (n->has_many_writers &&
         image_patch(t, n->temp_name, json_pack("{s:s}", "writers", "many"), p) < 0))
        return -1;
    if (image_new_rename(t, n->temp_name, n->name, p) == 0)
        return 0;
    problem_why(p, "the data is complete, but image %s could not be renamed", n->temp_name);
    problem_action(p, "skerry image rename %s %s", n->temp_name, n->name);
    return -1;
}

int image_new_snapshot(const struct transfer *t, const char *image, const char *name,
                       struct problem *p)
{
    json_t *body = json_pack("{s:s, s:[s]}", "name", name, "images", image), *reply = NULL;

    int result = api_request(&t->target, "POST", "snapshots", body, &reply, p);
    json_decref(reply);
    return result;
}

int image_new_inherit(struct image_io *io, const struct client_handle *h, const char *name,
                      uint64_t lineage, bool has_known_origin, struct problem *p)
{
    struct meta_command inherit = {
        .kind = META_SNAPSHOT_INHERIT,
        .snapshot_inherit = {.lineage = lineage, .has_known_origin = has_known_origin}};

    if (client_map(io->way.net.client)->level < META_LEVEL_LINEAGE)
        return 0;
    if (client_snapshot_find(h, name, &inherit.snapshot_inherit.snapshot) != 0)
        return problem_set(p, PROBLEM_FAILED, "deleted", "snapshot %.80s was deleted meanwhile",
                           name);
    return image_io_command(io, &inherit, p);
}

/* Deletes the image's snapshots, since an image that has snapshots cannot be deleted. */
static void drop_snapshots(const struct image_new *n, const struct transfer *t)
{
    char path[600];
    json_t *all, *row, *reply;
    struct problem ignored;
    size_t i;

    if (api_request(&t->target, "GET", "snapshots", NULL, &all, &ignored) < 0)
        return;
    json_array_foreach(all, i, row)
    {
        if (strcmp(api_text_of(row, "image"), n->temp_name) != 0)
            continue;
        api_path(path, sizeof(path), "snapshots", api_text_of(row, "name"));
        if (api_request(&t->target, "DELETE", path, NULL, &reply, &ignored) == 0)
            json_decref(reply);
    }
    json_decref(all);
}

bool image_new_drop(const struct image_new *n, const struct transfer *t, struct problem *p)
{
    char path[600];
    json_t *reply = NULL;
    struct problem ignored = {0};

    if (was_replaced(n, t))
        return true;
    drop_snapshots(n, t);
    api_path(path, sizeof(path), "images", n->temp_name);
    strncat(path, "/now", sizeof(path) - strlen(path) - 1); /* bypasses the trash */
    const bool is_gone = api_request(&t->target, "DELETE", path, NULL, &reply, &ignored) == 0;
    if (!is_gone) {
        problem_why(p, "the partial data remains as image %s", n->temp_name);
        problem_action(p, "skerry image delete %s --yes", n->temp_name);
    }
    json_decref(reply);
    return is_gone;
}
