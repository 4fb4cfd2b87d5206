/*
 * Surveys each pool's *garbage*: the data of removed or truncated files and of deleted or replaced
 * S3 objects, which will be freed automatically. The OSDs cannot tell garbage from live data, so
 * the survey queries the owner of every volume (the node that runs its database).
 *
 * The figures err on the high side: holes count, and an abandoned upload counts as complete.
 *
 * Threading: the loop of the volumes.
 */

#ifndef VOLUME_GARBAGE_H
#define VOLUME_GARBAGE_H

#include "volume/room.h"
#include "volume/volume.h"

struct garbage_survey {
    struct volumes_config config; /* set by the caller; the rest begins as zeros */

    bool has_gaps; /* of the last survey: an owner gave no answer */

    struct volumes *volumes;
    struct garbage_ask *asks;
    uint32_t asks_count, asks_left;
};

void garbage_survey_start(struct garbage_survey *g, const struct map *map);
bool garbage_survey_is_done(const struct garbage_survey *g);
/* Whether the last survey found garbage in this pool. */
bool garbage_survey_has_found(const struct garbage_survey *g, uint32_t pool);
/* Counts what the last survey found as being freed, like a deleted image. */
void garbage_survey_apply(const struct garbage_survey *g, const struct map *map,
                          struct room_table *t);
void garbage_survey_close(struct garbage_survey *g); /* its loop is dead */

#endif /* VOLUME_GARBAGE_H */
