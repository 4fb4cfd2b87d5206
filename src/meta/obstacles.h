/*
 * An *obstacle* is the reason why an OSD or a volume's owner cannot do some background work that it
 * has tried. Nodes pass obstacles on in their health reports, so that any node can say why a job
 * waits. They are only shown, and decide nothing. Pure.
 */

#ifndef META_OBSTACLES_H
#define META_OBSTACLES_H

#include "meta/map/map.h"

/* These numbers are sent between nodes. Unknown ones are ignored. */
enum obstacle_cause {
    OBSTACLE_LAYER_NO_SPACE = 1, /* subject: a layer that is merged or flattened */
    OBSTACLE_LAYER_UNREADABLE,   /* likewise */
    OBSTACLE_MOVE_NO_SPACE,      /* subject: an OSD that a PG is to be copied to */
    OBSTACLE_LAYER_STUCK,        /* subject: a layer whose job gets nowhere, for no known cause */
    OBSTACLE_CLEANING_FAILS,     /* subject: a volume of buckets, in which nothing can expire */
};

enum { OBSTACLES_MAX = 8 };

struct obstacles {
    uint32_t count;
    struct obstacle {
        uint32_t subject;
        uint8_t cause;
    } items[OBSTACLES_MAX];
};

bool obstacles_has(const struct obstacles *set, struct obstacle o);
/* Drops those of layers whose job is over. If the set is still full, `o` is left out. */
void obstacles_add(struct obstacles *set, const struct map *m, struct obstacle o);
void obstacles_remove(struct obstacles *set, struct obstacle o);

static inline bool layer_has_job(const struct map_layer *l)
{
    return l != NULL && (l->folds || l->flattens != 0);
}

#endif /* META_OBSTACLES_H */
