/* Compares the IDs of objects, and keeps hash tables by them. */

#ifndef OSD_OBJECT_ID_H
#define OSD_OBJECT_ID_H

#include "base/check.h"
#include "base/hash.h"
#include "base/prng.h"
#include "store/store.h"

/* An entry of such a table. */
struct osd_by_id {
    struct hash_link link;
    struct store_id id;
};

static inline bool osd_same_id(const struct store_id *a, const struct store_id *b)
{
    return a->image == b->image && a->object == b->object;
}

/* The IDs are equal, or name layers of one object. */
static inline bool osd_same_object(const struct store_id *a, const struct store_id *b)
{
    return store_layer_root(a->image) == store_layer_root(b->image) && a->object == b->object;
}

static inline uint64_t osd_id_key(const struct store_id *id)
{
    return mix64(id->image) ^ id->object;
}

static inline struct osd_by_id *osd_by_id_find(const struct hash *table, const struct store_id *id)
{
    for (struct hash_link *l = hash_find(table, osd_id_key(id)); l != NULL; l = hash_next(l)) {
        struct osd_by_id *entry = container_of(l, struct osd_by_id, link);
        if (osd_same_id(&entry->id, id))
            return entry;
    }
    return NULL;
}

static inline void osd_by_id_add(struct hash *table, struct osd_by_id *entry,
                                 const struct store_id *id)
{
    entry->id = *id;
    hash_insert(table, &entry->link, osd_id_key(id));
}

#endif /* OSD_OBJECT_ID_H */
