#include "tests/sim/cluster/tools_api.h"

#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "host/api.h"

static json_t *list_snapshots(const struct map *m)
{
    json_t *all = json_array();

    for (const struct map_snapshot *s = m->snapshots; s < m->snapshots + m->snapshots_count; s++) {
        const char *image = map_image(m, s->image)->name;
        json_array_append_new(all, json_pack("{s:s, s:o}", "image", image, "name",
                                             json_sprintf("%s@%s", image, s->name)));
    }
    return all;
}

int tools_api_images(struct image_io *io, uint32_t pool, const char *method, const char *path,
                     const json_t *body, json_t **reply, struct problem *p)
{
    const uint64_t size = (uint64_t)json_integer_value(json_object_get(body, "size_bytes"));
    struct meta_command command = {
        .kind = META_IMAGE_CREATE,
        .image_create = {.name = api_text_of(body, "name"), .size = size, .pool = pool}};
    char name[META_NAME_MAX];

    if (strcmp(path, "images") == 0 && strcmp(method, "POST") == 0)
        return image_io_command(io, &command, p);
    if (strcmp(path, "images") == 0) { /* listed for their use of room, which is not known here */
        *reply = json_array();
        return 0;
    }
    if (image_io_look(io, p) < 0)
        return -1;
    const struct map *m = client_map(io->way.net.client);
    if (strcmp(path, "snapshots") == 0) {
        *reply = list_snapshots(m);
        return 0;
    }
    const char *subject = strchr(path, '/') + 1, *at = strstr(subject, "%40");
    snprintf(name, sizeof(name), "%.*s", (int)strcspn(subject, "/%"), subject);
    const struct map_image *i = map_image_by_name(m, name);
    const struct map_snapshot *s =
        i != NULL && at != NULL ? map_snapshot_by_name(m, i->id, at + strlen("%40")) : NULL;
    if (i == NULL || (at != NULL && s == NULL))
        return problem_set(p, PROBLEM_NOT_FOUND, "not_found", "there is no %.100s", subject);
    if (strcmp(method, "GET") == 0)
        return 0;
    if (strcmp(method, "PATCH") == 0)
        command = (struct meta_command){.kind = META_IMAGE_CHANGE,
                                        .image_change = {.image = i->id,
                                                         .old_name = name,
                                                         .new_name = api_text_of(body, "name"),
                                                         .size = size}};
    else if (strcmp(method, "DELETE") != 0)
        never("a method that no tool uses");
    else if (s != NULL)
        command = (struct meta_command){.kind = META_SNAPSHOT_DELETE,
                                        .snapshot_delete = {.snapshot = s->id}};
    else
        command = (struct meta_command){.kind = META_IMAGE_DELETE,
                                        .image_delete = {.name = name, .image = i->id}};
    return image_io_command(io, &command, p);
}
