#include "meta/s3_user.h"

#include <stdio.h>
#include <string.h>

#include "base/text.h"

const struct map_s3_user *map_s3_user_by_name(const struct map *m, const char *name)
{
    for (uint32_t i = 0; i < m->s3_users_count; i++) {
        if (strcmp(m->s3_users[i].name, name) == 0)
            return &m->s3_users[i];
    }
    return NULL;
}

bool s3_user_parse(struct slice text, struct s3_user_ref *out)
{
    uint64_t generation = 0;

    if (text.len == 0 || text.len >= sizeof(out->name) || memchr(text.base, '\0', text.len) != NULL)
        return false;
    memcpy(out->name, text.base, text.len);
    out->name[text.len] = '\0';
    char *mark = strchr(out->name, S3_GENERATION_MARK);
    if (mark != NULL) {
        *mark = '\0';
        if (mark[1] < '1' || mark[1] > '9' || !str_to_u64(mark + 1, &generation) ||
            generation > S3_GENERATION_MAX)
            return false;
    }
    out->generation = (uint32_t)generation;
    return name_is_valid(out->name);
}

static bool qualify(const char *name, uint32_t generation, char dst[META_NAME_MAX])
{
    return snprintf(dst, META_NAME_MAX, "%s%c%u", name, S3_GENERATION_MARK, generation) <
           META_NAME_MAX;
}

bool s3_user_id(const char *name, uint32_t generation, char dst[META_NAME_MAX])
{
    return generation <= 1 ? str_copy(dst, META_NAME_MAX, name)
                           : generation <= S3_GENERATION_MAX && qualify(name, generation, dst);
}

void s3_user_title(const struct s3_user_ref *id, const struct map_s3_user *row,
                   char dst[META_NAME_MAX])
{
    const uint32_t generation = id->generation != 0 ? id->generation : 1;
    const bool has_name =
        row != NULL ? !row->is_deleted && row->generation == generation : generation == 1;

    /* A name that is too long for a generation can have no successor, and so stays unambiguous. */
    if (has_name || !qualify(id->name, generation, dst))
        str_copy(dst, META_NAME_MAX, id->name);
}

void map_s3_user_title(const struct map *m, struct slice id, char dst[META_NAME_MAX])
{
    struct s3_user_ref user;

    if (s3_user_parse(id, &user))
        s3_user_title(&user, map_s3_user_by_name(m, user.name), dst);
    else
        snprintf(dst, META_NAME_MAX, "%.*s", (int)id.len, id.len > 0 ? (const char *)id.base : "");
}
