/*
 * Users of the admin API over HTTPS. Each has a role and a secret token, of which the cluster's
 * state keeps only the hash. Requests on the Unix socket need no token.
 *
 * Until the token expires, a user is a setting of the cluster (map.h) named `user/NAME`: "ROLE
 * HASH". For a user that is limited to a pool or a name prefix, it is "R HASH POOL:PREFIX", where R
 * is the role's first letter. Release 0.2 knows no such role, so it refuses the token instead of
 * ignoring its scope.
 */

#ifndef ADMIN_API_USER_H
#define ADMIN_API_USER_H

#include "admin/scope.h"

/* Each may do all that the ones before it may. */
enum user_role {
    ROLE_NONE,
    ROLE_METRICS,  /* what monitoring asks */
    ROLE_VIEWER,   /* looks, and changes nothing */
    ROLE_OPERATOR, /* what belongs to clients, and everyday work with disks and nodes */
    ROLE_ADMIN,
    ROLE_COUNT
};

enum { USER_HASH_TEXT = 65, USER_NAME_MAX = 40 }; /* with their terminators */

struct user {
    const char *name; /* in the map */
    enum user_role role;
    struct scope scope;
    char hash[USER_HASH_TEXT];
    uint64_t until_ms; /* 0: for good */
};

const char *user_role_name(enum user_role role);
enum user_role user_role_of(const char *name); /* ROLE_NONE: there is none */

/* False: it is another kind of setting. */
bool user_of_setting(const struct map_setting *t, struct user *out);
/* The setting's value. The scope's texts have at most SCOPE_TEXT_MAX characters together. */
void user_record(enum user_role role, const char *hash, const struct scope *scope,
                 char dst[META_NAME_MAX]);

/* What is kept of a token: SHA-256, as digits. Tokens are random and long, so it need not be slow. */
void user_hash(const char *token, char dst[USER_HASH_TEXT]);

#endif /* ADMIN_API_USER_H */
