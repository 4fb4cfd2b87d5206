/*
 * The index keeps the layers of one object in one bucket, where they are found together. But an
 * object may have thousands, of snapshots or clones, and every look-up would pass them. So a bucket
 * takes only a few, and the others form the object's *crowd*, which is sorted by layer.
 *
 * The members of a crowd are chained by object.by_id in that order, like those of a bucket.
 */

#ifndef STORE_INDEX_CROWD_H
#define STORE_INDEX_CROWD_H

#include "store/internal.h"

enum { CROWD_BUCKET_LAYERS = 4 }; /* of one object in a bucket, besides layer 0 */

struct crowd_member {
    uint32_t layer, handle;
};

struct crowd {
    struct hash_link by_id; /* in store.crowds */
    struct store_id id;     /* of layer 0 */
    struct crowd_member *members;
    uint32_t count, capacity;
};

void crowd_add(struct store *s, struct object *o);
bool crowd_remove(struct store *s, struct object *o); /* false: it is in no crowd */
struct object *crowd_find(struct store *s, const struct store_id *id);
struct object *crowd_first(struct store *s, const struct store_id *id); /* of any layer */

/* each() may remove its object. */
void crowds_visit(struct store *s, void (*each)(void *arg, struct object *o), void *arg);
void crowds_free(struct store *s);

#endif /* STORE_INDEX_CROWD_H */
