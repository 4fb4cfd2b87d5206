/*
 * Finds the images and volumes that a backup job's spec (its JSON options) selects, and sorts them
 * into groups. A group's members are snapshotted at the same point in time. Pure: it does no I/O.
 */

#ifndef BACKUP_CLUSTER_SELECTION_H
#define BACKUP_CLUSTER_SELECTION_H

#include <jansson.h>

#include "meta/ref.h"

struct selected {
    char name[MAP_SUBJECT_MAX];
    char ref[REF_MAX];
    char group[META_NAME_MAX]; /* empty: it is alone */
    uint64_t image;
    bool is_catalog;  /* of the buckets: it stands for its shards, too */
    bool is_deferred; /* by selection_defer() */

    /* What the run has found out before the group's turn. */
    bool was_tried;           /* to snapshot it */
    uint32_t snapshot;        /* that was taken, and is not used yet; or 0 */
    uint32_t unchanged_since; /* an older snapshot that equals that one; or 0 */
};

struct selection {
    struct selected *items; /* by group */
    uint32_t count;
};

/* Without "names" or "label", the spec means everything. */
void selection_make(const struct map *m, const json_t *spec, struct selection *out);
void selection_free(struct selection *s);

/* The same as a new JSON object, in which each one's name and its ref both lead to its name. */
json_t *selection_index(const struct map *m, const json_t *spec);

/* Takes a name or a ref. A pool conversion gives an image another id, but the same ref. */
bool selected_exists(const struct map *m, const char *subject);

/* Are the PGs that hold this group's members all served? If not, its snapshot would wait. */
bool selection_is_served(const struct map *m, const struct selected *group, uint32_t size);

/* Moves a group that is not served to the end, once. Returns whether it did. */
bool selection_defer(const struct map *m, struct selection *s, uint32_t place, uint32_t size);

/* How many, from this place on, are one group. */
uint32_t selection_group_size(const struct selection *s, uint32_t place);

#endif /* BACKUP_CLUSTER_SELECTION_H */
