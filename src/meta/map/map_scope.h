/*
 * Scopes, which limit an API token or a client host to the images of one pool, to those with a name
 * prefix, or both.
 */

#ifndef META_MAP_MAP_SCOPE_H
#define META_MAP_MAP_SCOPE_H

#include "meta/map/map.h"

enum {
    SCOPE_TEXT_MAX = HOST_SCOPE_MAX - 1
}; /* of a user's two texts together, to fit its setting */

/* Takes the place of a deleted pool in a scope (apply_pool_scope.c). No pool can have this name. */
#define SCOPE_POOL_DELETED "(deleted)"

/* An empty text limits nothing. */
struct scope {
    char pool[SCOPE_TEXT_MAX + 1], prefix[SCOPE_TEXT_MAX + 1];
    uint32_t host; /* the client host whose scope it is, and then it has no volumes; or 0 */
};

static inline bool scope_is_limited(const struct scope *s)
{
    return s->pool[0] != '\0' || s->prefix[0] != '\0' || s->host != 0;
}

struct scope scope_of_host(const struct map_host_key *host);

bool scope_has_name(const struct scope *s, const char *name);
/* Also for a volume's image, and for deleted ones. `i` may be NULL. */
bool scope_has_image(const struct scope *s, const struct map *m, const struct map_image *i);

/* The name by which users know an image, a volume's image, or one in the trash. */
const char *map_image_title(const struct map *m, const struct map_image *i);

/* During a conversion, both pools count as the named one. An empty name matches any pool. */
bool map_pool_matches(const struct map *m, uint32_t pool, const char *name);

static inline bool map_pool_stands_for(const struct map_pool *named, uint32_t pool)
{
    return pool == named->id || pool == named->converts_to || pool == named->converts_from;
}

#endif /* META_MAP_MAP_SCOPE_H */
