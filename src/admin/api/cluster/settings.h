/* Formats the cluster's settings (meta/settings.h) as JSON, and reports unknown names. Pure. */

#ifndef ADMIN_API_SETTINGS_H
#define ADMIN_API_SETTINGS_H

#include <stdio.h>

#include "meta/problem.h"
#include "meta/map/map.h"

/* There is none of this name. Returns -1. */
int setting_unknown(const char *name, struct problem *p);

/* {"name", "value", "set", "default", "takes", "help"}. `m` may be NULL: then it is not set. */
json_t *setting_to_json(const struct setting *s, const struct map *m);

#endif /* ADMIN_API_SETTINGS_H */
