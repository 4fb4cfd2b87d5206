/*
 * Keeps the rights of a deleted S3 user or bucket from a later one of its name (../README.md, B18
 * and B19).
 *
 * Requests and replies name users by their titles, and the database by their IDs (meta/s3_user.h).
 * Only bucket_request.user is an ID already, since the gateway alone knows whose key has signed.
 * The two differ only for a name whose user was ever deleted, so most clusters translate nothing.
 *
 * Threading: the owner follows the map between batches, and its worker does the rest.
 */

#ifndef VOLUME_BUCKET_NAMES_H
#define VOLUME_BUCKET_NAMES_H

#include "meta/s3_user.h"
#include "volume/bucket/bucket.h"

struct bucket_key_limit {
    char scope[META_NAME_MAX];
    uint64_t made_ms;
};

/* Each translated text stays in its buffer until the next request. */
struct bucket_names {
    struct map_s3_user *users; /* the names that have had a deleted user, sorted */
    struct bucket_key_limit *limits;
    uint32_t users_count, limits_count;
    uint64_t users_hash, limits_hash; /* of the map's rows from which they were copied */

    char expected_owner[META_NAME_MAX], user[META_NAME_MAX], bucket_owner[META_NAME_MAX];
    uint8_t request_acl[BUCKET_ACL_MAX], reply_acl[BUCKET_ACL_MAX];
    uint8_t settings[BUCKET_SETTINGS_MAX];
    char policy[2 * BUCKET_DOCUMENT_MAX]; /* titles can be longer than IDs */
};

void bucket_names_follow(struct bucket_names *n, const struct map *map);
void bucket_names_free(struct bucket_names *n);

/* When the newest key was made whose scope has exactly this name. 0: there is none. */
uint64_t bucket_names_newest_key(const struct bucket_names *n, struct slice bucket);

/* Whether the request may have titles that differ from their IDs. */
static inline bool bucket_names_concern(const struct bucket_names *n,
                                        const struct bucket_request *req)
{
    return n->users_count > 0 &&
           (req->expected_owner.len > 0 || req->attrs.acl.len > 0 || req->settings.len > 0);
}

/* Replaces a request's titles by IDs. False: its ACL or its policy has become too long. */
bool bucket_names_bind(struct bucket_names *n, struct bucket_request *req);

/* These replace IDs by titles. A reply's entries and settings are translated as they are listed. */
void bucket_names_show(struct bucket_names *n, struct bucket_reply *reply);
struct slice bucket_names_show_user(const struct bucket_names *n, struct slice id,
                                    char dst[META_NAME_MAX]);
struct slice bucket_names_show_policy(struct bucket_names *n, struct slice policy);

#endif /* VOLUME_BUCKET_NAMES_H */
