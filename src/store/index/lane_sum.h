/*
 * The size and the digest of each *lane*, a slice of a pool's placement hash (paged/key.h). Replicas
 * compare these *sums* instead of listing their objects. See rule T17 in src/store/paged/README.md.
 *
 * Like the counters of usage.h, sums are kept only for the entries of the tree. store_lane_sums()
 * adds the resident objects, so a write to one of those costs nothing here.
 *
 * A digest is the sum, modulo 2^64, of the hashes of the lane's live objects. The hash is stored
 * and sent, so it is a part of the format. With mix64() of base/prng.h:
 *
 *     c = 0; for each present block b, in order:  c = (c ^ ((b + 1) << 32 | crc)) * K;  c ^= c >> 32
 *     hash = mix64(mix64(mix64(mix64(image) ^ object) ^ version) ^ c) * (2 * shard + 1)
 *
 * K is 0x9e3779b97f4a7c15. The crc of a shard's block counts as 0, so the shards of one object
 * differ only by the last factor. Slots do not count, so neither does defragmentation.
 */

#ifndef STORE_INDEX_LANE_SUM_H
#define STORE_INDEX_LANE_SUM_H

#include "store/index/usage.h"
#include "store/paged/entry.h"

/* What one object adds to its lane. */
struct lane_sum lane_sum_of_entry(const struct store_id *id, const struct entry *e,
                                  const struct layout *l);
struct lane_sum lane_sum_of_object(const struct object *o); /* without a prepared version */

static inline void lane_sum_add(struct lane_sum *sum, struct lane_sum other, int sign)
{
    sum->slots += (uint64_t)sign * other.slots;
    sum->digest += (uint64_t)sign * other.digest;
}

/* A recount begins: both tallies of each lane lose what this one has. */
void lane_sums_forget(struct store *s, enum tally_kind which);
/* Adds an entry to both tallies. Returns false if the counters know nothing of its lane. */
bool lane_sums_add_entry(struct store *s, const struct tree_item *entry);
/* Entries in this range may be lost. They stay in the sums, which are void until a rebuild (T13). */
void lane_sums_taint(struct store *s, const struct unknown_range *range);

#endif /* STORE_INDEX_LANE_SUM_H */
