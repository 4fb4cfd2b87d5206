/*
 * Records in the cluster state that a volume's database is damaged or being salvaged. Both marks
 * are settings that expire.
 *
 * The node that runs the database sets DAMAGE_FOUND when it meets damage, for `skerry status`. A
 * salvage, or a check that finds nothing, removes that mark. A running salvage renews
 * DAMAGE_SALVAGING, and no node takes the volume over meanwhile.
 */

#ifndef VOLUME_DAMAGE_H
#define VOLUME_DAMAGE_H

#include "meta/meta.h"

enum damage_mark { DAMAGE_FOUND, DAMAGE_SALVAGING };

void damage_mark_name(enum damage_mark mark, uint32_t volume, char name[META_NAME_MAX]);
bool damage_is_marked(const struct map *m, enum damage_mark mark, uint32_t volume, uint64_t now_ms);

/* Whether opening or checking a database failed with this -errno because of its contents. */
bool damage_explains(int error);

/* Tells the cluster what an owner has found, for one volume at a time. Zeroed at first. */
struct damage_teller {
    struct meta_call call;
    char name[META_NAME_MAX];
    bool is_busy;
};

/* False: try again later. */
bool damage_tell(struct damage_teller *t, struct loop *loop, struct meta_access *meta,
                 const struct map *m, uint32_t volume, bool is_damaged);

#endif /* VOLUME_DAMAGE_H */
