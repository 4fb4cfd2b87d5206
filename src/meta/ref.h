/*
 * A *ref*, such as "id:7", names an existing image, snapshot or volume by its number, and is
 * accepted wherever its name is. Numbers are never reused, and no name has a colon. A pool
 * conversion gives an image and its snapshots new rows, but their refs keep the numbers that they
 * were created with.
 */

#ifndef META_REF_H
#define META_REF_H

#include <string.h>

#include "base/text.h"
#include "meta/map/map.h"

#define REF_PREFIX "id:"

enum { REF_MAX = 64 }; /* enough for "volume:id:N@id:N" */

static inline bool ref_parse(const char *text, uint32_t *id)
{
    uint64_t number;

    if (strncmp(text, REF_PREFIX, strlen(REF_PREFIX)) != 0 || text[strlen(REF_PREFIX)] == '0' ||
        !str_to_u64(text + strlen(REF_PREFIX), &number) || number > UINT32_MAX)
        return false;
    *id = (uint32_t)number;
    return true;
}

static inline bool ref_is_valid(const char *text)
{
    uint32_t id;

    return ref_parse(text, &id);
}

static inline bool ref_or_name_is_valid(const char *text)
{
    return name_is_valid(text) || ref_is_valid(text);
}

/* These find any row, also one of a deleted image that is still kept. NULL: there is none. */
const struct map_image *map_image_by_ref(const struct map *m, uint32_t id);
const struct map_snapshot *map_snapshot_by_ref(const struct map *m, uint32_t id);

/* The numbers in their refs. */
uint32_t map_image_number(const struct map *m, uint64_t image);
static inline uint32_t map_snapshot_number(const struct map_snapshot *t)
{
    return t->first_id != 0 ? t->first_id : t->id;
}

/* "id:7", or "volume:id:3" for a volume's data. */
void map_image_ref(const struct map *m, uint64_t image, char dst[REF_MAX]);
/* "id:7@id:9" */
void map_snapshot_ref(const struct map *m, const struct map_snapshot *t, char dst[REF_MAX]);

/* Of the snapshot or live image that it was cloned from; empty: none is recorded. */
void map_source_ref(const struct map_image *i, char dst[REF_MAX]);

#endif /* META_REF_H */
