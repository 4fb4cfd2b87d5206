/*
 * S3 users. A user is created with its first key, and lasts until it is deleted. The table `s3_user`
 * has one row for each name that a user has ever had, which describes the latest user of that name.
 *
 * The users of one name are numbered from 1 by their *generation*. Buckets, objects, ACLs and
 * policies store a user's *ID*: its name in generation 1, and NAME~GENERATION afterwards. So nothing
 * that was stored for a deleted user fits its successor, even after a rollback or a restore.
 *
 * Clients see a user's *title*: its name while it lives, and NAME~GENERATION once it is deleted
 * (volume/bucket/names.c). Pure.
 */

#ifndef META_S3_USER_H
#define META_S3_USER_H

#include "meta/map/map.h"

enum {
    META_S3_USERS_MAX = 1 << 16, /* names, including those of deleted users */
    S3_GENERATION_MAX = 999999999,
};

#define S3_GENERATION_MARK '~' /* no name contains it */

struct map_s3_user {
    uint32_t id; /* of the row, which is never removed */
    char name[META_NAME_MAX];
    uint32_t generation;
    uint32_t generation_last; /* higher than `generation` only after an earlier user was restored */
    uint64_t made_ms;         /* since 1970 */
    bool is_deleted;
};

/* A user as a text names it. */
struct s3_user_ref {
    char name[META_NAME_MAX];
    uint32_t generation; /* 0: the text is a bare name */
};

/* The row of that name, even if its user is deleted. NULL: there is none. */
const struct map_s3_user *map_s3_user_by_name(const struct map *m, const char *name);

/* Splits NAME or NAME~GENERATION. False: the text is neither. */
bool s3_user_parse(struct slice text, struct s3_user_ref *out);

/* The generation 0 counts as 1. False: the ID would be longer than a name. */
bool s3_user_id(const char *name, uint32_t generation, char dst[META_NAME_MAX]);

/* The title of the user with this parsed ID. `row` is the row of its name, or NULL. */
void s3_user_title(const struct s3_user_ref *id, const struct map_s3_user *row,
                   char dst[META_NAME_MAX]);

/* The same for a stored ID. Any other text is copied. */
void map_s3_user_title(const struct map *m, struct slice id, char dst[META_NAME_MAX]);

#endif /* META_S3_USER_H */
