/*
 * The progress of a CA rotation, which replaces the cluster's certificates (net/keys.h). It is
 * stored in the cluster's state as the setting `authority`: "STEP FINGERPRINT SECONDS". The routes
 * in authority.c request a rotation, and the leader carries it out (node/security/rotate.c).
 */

#ifndef ADMIN_API_AUTHORITY_H
#define ADMIN_API_AUTHORITY_H

#include "meta/map/map.h"
#include "meta/record_kind.h"
#include "net/keys.h"

enum authority_step {
    AUTHORITY_WANTED,
    AUTHORITY_SPREAD,
    AUTHORITY_USE,
    AUTHORITY_ONLY,
    AUTHORITY_SETTLED, /* all nodes have done it */
    AUTHORITY_STEPS
};

struct authority_state {
    enum authority_step step;
    char print[KEYS_PRINT];
    /* How long HTTPS clients see the old one; from USE on: until when, since 1970. */
    uint64_t seconds;
    const char *text; /* the setting's, in the map */
};

/* False: they have never been replaced. `map` may be NULL. */
bool authority_get(const struct map *map, struct authority_state *out);
void authority_put(enum authority_step step, const char *print, uint64_t seconds,
                   char dst[META_NAME_MAX]);

/* A cancelled rotation is stored as settled, with "-" for its fingerprint. */
static inline bool authority_is_cancelled(const struct authority_state *s)
{
    return s->step == AUTHORITY_SETTLED && s->print[0] == '-';
}

static inline enum keys_step authority_keys_step(enum authority_step step)
{
    return step < AUTHORITY_ONLY ? (enum keys_step)step : KEYS_ONLY;
}

#endif /* ADMIN_API_AUTHORITY_H */
