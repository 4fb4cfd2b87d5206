/*
 * The record of a background copy of a snapshot, which the cluster carries out by itself
 * (`image copy --background`). The setting "copy/NAME" is the job's *order*: what is to be copied,
 * and how far the copy has come. transfer/image_copy_job.c has the rules.
 */

#ifndef META_COPY_H
#define META_COPY_H

#include "meta/map/map.h"

#define COPY_SETTING_PREFIX "copy/"

enum { COPY_NAME_MAX = META_NAME_MAX - sizeof(".unready.4294967295") }; /* without the terminator */
enum { COPY_SETTING_MAX = sizeof(COPY_SETTING_PREFIX) + META_NAME_MAX };

struct copy_order {
    char name[COPY_NAME_MAX + 1]; /* that the copy gets in the end */
    uint32_t number;              /* no other order for this name has had it */
    uint32_t last;                /* the snapshot to copy */
    bool with_snapshots;          /* … after those before it, and the copy gets them, too */
    bool has_lost_data; /* some of what it has written may be gone: it can only be cancelled */
    uint32_t since;     /* the snapshot that was copied last; 0: none */
    uint32_t moment;    /* the one that is copied now; 0: all of them are there */
    uint64_t done;      /* all of that is there up to this byte */
    uint32_t turn;      /* how many runs have begun */
    char trouble[META_NAME_MAX]; /* what has ended the last one; may be empty */
};

static inline bool copy_is_complete(const struct copy_order *o)
{
    return o->moment == 0;
}

void copy_setting_name(const char *name, char dst[COPY_SETTING_MAX]);
/* False: it is another kind of setting. */
bool copy_order_read(const struct map_setting *t, struct copy_order *out);
/* The trouble is cut to fit. */
void copy_order_write(const struct copy_order *o, struct map_setting *out);
bool copy_order_find(const struct map *m, const char *name, struct copy_order *out);

/* What the copy is called until it is complete. */
void copy_unready_name(const struct copy_order *o, char dst[META_NAME_MAX]);
/* … and while it is deleted, if it was given up. */
void copy_dropped_name(const struct copy_order *o, char dst[META_NAME_MAX]);
/* Under which name the order for this image would be. False: it is not named as an unready copy. */
bool copy_final_name(const char *image, char dst[META_NAME_MAX]);
bool copy_order_names(const struct copy_order *o, const char *image);
/* False: the image is no unready copy. */
bool copy_order_of(const struct map *m, const char *image, struct copy_order *out);
/* NULL: the job is over, since its image has got its name, or was deleted. */
const struct map_image *copy_unready_image(const struct map *m, const struct copy_order *o);

/* The image's oldest snapshot behind `since`, up to `last`, that a copy gets. NULL: there is none. */
const struct map_snapshot *copy_next_snapshot(const struct map *m, uint64_t image, uint32_t since,
                                              uint32_t last);

#endif /* META_COPY_H */
