/*
 * Compares two cluster maps, and logs each image that was taken over from an expired program: a
 * client that has stopped contacting the cluster. That program may never be able to report the loss
 * itself.
 */

#ifndef ADMIN_HEALTH_TAKEOVER_H
#define ADMIN_HEALTH_TAKEOVER_H

#include "meta/map/map.h"

void takeover_log(const struct map *before, const struct map *now);

#endif /* ADMIN_HEALTH_TAKEOVER_H */
