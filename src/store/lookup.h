/*
 * What the index and the checkpoint tell the side of the store that answers questions: look-ups,
 * listings and counters. An object is *resident* if the index has it, in the ring or frozen.
 */

#ifndef STORE_LOOKUP_H
#define STORE_LOOKUP_H

#include "base/prng.h"
#include "store/internal.h"

/* The same for all layers: so a read that goes through them finds them together. */
static inline uint64_t object_key(const struct store_id *id)
{
    return mix64(mix64(store_layer_root(id->image)) ^ id->object);
}

void lookup_init(struct store *s);
void lookup_deinit(struct store *s);

/* index.c */
bool object_exists(struct store *s, const struct store_id *id); /* resident, in any layer */
void object_trim(struct store *s, struct object *o); /* a tombstone at rest in the ring */

const struct object *lookup_object(struct store *s, const struct store_id *id);
uint64_t catalog_charge(const struct store *s);

/* show.c */
void object_show(const struct store *s, const struct object *o, struct store_object *out);

/* pgs.c: resident objects by PG. It owns object.pg and object.pg_place. */
void pgs_add(struct store *s, struct object *o, uint64_t id);
void pgs_remove(struct store *s, struct object *o);

/* usage.c: counters by image */
void usage_size(struct store *s, uint64_t count);           /* for a table of so many objects */
void usage_add(struct store *s, const struct store_id *id); /* it becomes resident */
void usage_remove(struct store *s, const struct store_id *id);
void usage_slots(struct store *s, uint64_t image_id, uint32_t before, uint32_t now);
void usage_objects(struct store *s, uint64_t image, int sign); /* that are no tombstones */

#endif /* STORE_LOOKUP_H */
