#include "backup/cluster/s3_users.h"

#include <string.h>

#include "admin/body.h"
#include "base/text.h"
#include "host/api.h"
#include "meta/level.h"
#include "meta/s3_user.h"

json_t *s3_users_describe(const struct map *m)
{
    json_t *all = json_array();

    for (uint32_t i = 0; i < m->s3_users_count; i++) {
        const struct map_s3_user *u = &m->s3_users[i];
        json_array_append_new(all,
                              json_pack("{s:s, s:I, s:I, s:I, s:b}", "name", u->name, "generation",
                                        (json_int_t)u->generation, "generation_last",
                                        (json_int_t)u->generation_last, "made_ms",
                                        (json_int_t)u->made_ms, "deleted", u->is_deleted));
    }
    return all;
}

static bool read_user(const json_t *user, struct meta_s3_user_put *out)
{
    const uint64_t generation = body_number(user, "generation", 0);
    const uint64_t last = body_number(user, "generation_last", 0);
    char id[META_NAME_MAX];

    *out = (struct meta_s3_user_put){.name = api_text_of(user, "name"),
                                     .generation = (uint32_t)generation,
                                     .generation_last = (uint32_t)last,
                                     .made_ms = body_number(user, "made_ms", 0),
                                     .is_deleted = body_flag(user, "deleted"),
                                     .merges = true};
    return name_is_valid(out->name) && generation >= 1 && generation <= last &&
           last <= S3_GENERATION_MAX && out->made_ms <= INT64_MAX &&
           s3_user_id(out->name, out->generation_last, id);
}

bool s3_users_are_valid(const json_t *config)
{
    const json_t *users = json_object_get(config, "s3_users");
    struct meta_s3_user_put put;

    for (size_t i = 0; i < json_array_size(users); i++) {
        if (!read_user(json_array_get(users, i), &put))
            return false;
    }
    return json_array_size(users) <= META_S3_USERS_MAX;
}

int s3_users_install(struct worker *w, const json_t *config, struct problem *p)
{
    const json_t *users = json_object_get(config, "s3_users");
    struct meta_command command = {.kind = META_S3_USER_PUT};

    for (size_t i = 0; i < json_array_size(users); i++) {
        check(read_user(json_array_get(users, i), &command.s3_user_put));
        /* Below that level, a name alone can stand only for its first user. */
        if (worker_map(w)->level < META_LEVEL_RIGHTS && command.s3_user_put.generation_last == 1 &&
            !command.s3_user_put.is_deleted)
            continue;
        if (worker_map(w)->level < META_LEVEL_RIGHTS)
            return problem_before_upgrade(p);
        if (worker_command(w, command, p) < 0)
            return -1;
    }
    return 0;
}

static uint32_t generation_in(const json_t *config, const char *name)
{
    const json_t *users = json_object_get(config, "s3_users");

    for (size_t i = 0; i < json_array_size(users); i++) {
        if (strcmp(api_text_of(json_array_get(users, i), "name"), name) == 0)
            return (uint32_t)body_number(json_array_get(users, i), "generation", 0);
    }
    return 1;
}

bool s3_users_has_same(const struct map *m, const json_t *config, const char *name)
{
    const struct map_s3_user *own = map_s3_user_by_name(m, name);
    const uint32_t generation = generation_in(config, name);

    return own != NULL ? !own->is_deleted && own->generation == generation : generation == 1;
}

int s3_users_revive(struct worker *w, const json_t *config, const char *name, struct problem *p)
{
    const struct map_s3_user *own = map_s3_user_by_name(worker_map(w), name);
    const uint32_t generation = generation_in(config, name);
    const struct meta_command put = {.kind = META_S3_USER_PUT,
                                     .s3_user_put = {name, generation, .merges = true}};
    const struct meta_command restore = {.kind = META_S3_USER_RESTORE,
                                         .s3_user_restore = {name, generation}};

    if (own != NULL ? !own->is_deleted : generation == 1)
        return 0;
    return worker_command(w, own == NULL || generation > own->generation_last ? put : restore, p);
}

int s3_users_check_name(const struct map *m, const json_t *config, const char *name,
                        struct problem *p)
{
    const struct map_s3_user *own = map_s3_user_by_name(m, name);

    if (own == NULL || own->is_deleted || own->generation == generation_in(config, name))
        return 0;
    problem_set(p, PROBLEM_EXISTS, "exists", "another S3 user named %.128s exists", name);
    problem_action(p, "leave that user's key out, or first delete the present user");
    return -1;
}

int s3_users_adopt(struct worker *w, struct slice id, struct problem *p)
{
    struct s3_user_ref user;

    if (worker_map(w)->level < META_LEVEL_RIGHTS || !s3_user_parse(id, &user) ||
        map_s3_user_by_name(worker_map(w), user.name) != NULL)
        return 0;
    const struct meta_s3_user_put put = {.name = user.name,
                                         .generation = user.generation != 0 ? user.generation : 1};
    return worker_command(w, (struct meta_command){.kind = META_S3_USER_PUT, .s3_user_put = put},
                          p);
}
