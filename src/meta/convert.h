/*
 * Names and constants of a pool conversion, which the state machine and `skerry pool convert`
 * share. apply/apply_convert.c has the rules of a conversion, and transfer/pool_convert.c moves the
 * data.
 */

#ifndef META_CONVERT_H
#define META_CONVERT_H

#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "meta/map/map.h"
#include "meta/record_kind.h"

/* Behind the name of a pool: that of the new one, until it takes the old one's. */
#define CONVERT_POOL_SUFFIX ".new"
/* Before the number of an image: the name of its copy, which nobody can ask for. */
#define CONVERT_COPY_PREFIX "@copy/"
/* Snapshots that a conversion takes for itself: this, and a number. They go with it. */
#define CONVERT_SNAPSHOT_PREFIX "pool-convert."

enum { CONVERT_HOLD_S = 15 }; /* a volume that is frozen for so long is thawed */

/* map_note.frozen: the image is read-only for its switch, and what it was before. */
enum { CONVERT_WAS_WRITABLE = 1, CONVERT_WAS_READ_ONLY };

static inline bool convert_owns_snapshot(const char *name)
{
    const size_t len = strlen(CONVERT_SNAPSHOT_PREFIX);
    uint64_t number;

    return strncmp(name, CONVERT_SNAPSHOT_PREFIX, len) == 0 && str_to_u64(name + len, &number);
}

static inline bool convert_is_copy(const struct map_image *i)
{
    return strncmp(i->name, CONVERT_COPY_PREFIX, strlen(CONVERT_COPY_PREFIX)) == 0;
}

/* What a conversion moves: block devices, and the data of volumes. */
static inline bool convert_moves(const struct map_image *i)
{
    return map_image_is_device(i) ||
           (i->volume != 0 && !convert_is_copy(i) && !map_image_is_deleted(i));
}

/* Returns the oldest other image with which `i` shares data, or NULL. */
const struct map_image *convert_shares_with(const struct map *m, const struct map_image *i);

/* A copy in one of its epochs. Only the holder of the newest ticket may say what the copy has. */
static inline uint64_t convert_ticket(uint64_t copy, uint32_t epoch)
{
    return copy << 32 | epoch;
}

/* `to` is the pool that a conversion has made. False: that was given up, and images move back. */
static inline bool convert_goes_forward(const struct map_pool *from, const struct map_pool *to)
{
    return strlen(to->name) > strlen(from->name);
}

/* A setting of this name leaves a conversion to the cluster (node/jobs.c), in one direction. */
static inline void convert_background_name(const struct map_pool *from, char dst[META_NAME_MAX])
{
    snprintf(dst, META_NAME_MAX, CONVERT_SETTING_PREFIX "%u.%u", from->id, from->converts_to);
}

/* Its value is one of these letters, and then what has held up the last run. */
enum { CONVERT_BACKGROUND_PLAIN = '-', CONVERT_BACKGROUND_FLATTEN = 'f' };

/* It stands before an error message there, as opposed to the name of an image that is in use. */
#define CONVERT_ERROR_PREFIX "this: "

/* NULL: nothing has held it up. */
static inline const char *convert_background_obstacle(const struct map_setting *order)
{
    const size_t len = strlen(CONVERT_ERROR_PREFIX);
    const char *text = order->value + 1;

    if (text[0] == '\0')
        return NULL;
    return strncmp(text, CONVERT_ERROR_PREFIX, len) == 0 ? text + len : text;
}

/* NULL: nothing leaves this pool, or only while a command runs. */
static inline const struct map_setting *convert_background_of(const struct map *m,
                                                              const struct map_pool *from)
{
    char name[META_NAME_MAX];

    if (from->converts_to == 0)
        return NULL;
    convert_background_name(from, name);
    return map_setting(m, name);
}

#endif /* META_CONVERT_H */
