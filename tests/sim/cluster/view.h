/*
 * What a store holds, seen from outside: its resident objects, and its tree as it lies on the device.
 * The store's own look-ups would fill its caches, use up injected errors, and discover damage.
 *
 * The store is open, and belongs to an OSD of a simulated cluster.
 */

#ifndef TESTS_SIM_VIEW_H
#define TESTS_SIM_VIEW_H

#include "store/index/map.h"
#include "tests/sim/cluster/cluster.h"

void views_reset(void); /* for a new cluster */

/* As store_lookup(), but false for an unknown object. */
bool view_lookup(struct store *s, const struct store_id *id, struct store_object *out);
/* `newest`: with its prepared version. False: there is no such object. */
bool view_layout(struct store *s, const struct store_id *id, bool newest, struct layout *out);
/* It cannot be found, and may have been in a bad page, whether or not the store has noticed. */
bool view_is_unknown(struct store *s, const struct store_id *id);
/* It has an unknown range, or a page of the object tree has no good copy. */
bool view_is_damaged(struct store *s);

/* The objects of `pg`, or with 0 of all PGs, in no order. No time may pass during a walk. */
struct view_walk {
    uint64_t pg, bucket, crowds_bucket;
    const struct hash_link *crowd;
    uint32_t handle, entry;
};
bool view_next(struct store *s, struct view_walk *walk, struct store_object *out);

/* The slot of the leaf with this entry; 0: it has none. */
uint64_t view_leaf_of(struct store *s, const struct store_id *id);
uint64_t view_any_page(struct store *s, struct prng *p); /* of the object tree; 0: it is empty */

/* As it lies on the disk, or in its log device. */
void view_read_slot(const struct cluster_osd *o, uint64_t slot, uint8_t *out);
/* Corrupts it. False: it is still on its way through the log device. */
bool view_flip_slot(const struct cluster_osd *o, uint64_t slot, uint32_t bit);

/* The reflected polynomials of a block's two checksums, and their degrees. */
struct view_crc {
    uint64_t polynomial;
    uint32_t degree;
};
#define VIEW_CRC_32C ((struct view_crc){0x82f63b78, 32})
#define VIEW_CRC_64  ((struct view_crc){0x95ac9329ac4bc9b5, 64})

/* Corrupts the slot near `bit` so that this checksum stays the same. False as view_flip_slot(). */
bool view_flip_past_crc(const struct cluster_osd *o, uint64_t slot, uint32_t bit,
                        struct view_crc crc);

#endif /* TESTS_SIM_VIEW_H */
