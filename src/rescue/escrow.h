/*
 * Key escrow: lets the recovery key unlock encrypted disks.
 *
 * The cluster's master key, which wraps the keys of its disks, is in the cluster's state. But the
 * recovery copies of that state are on the encrypted disks themselves. So each disk whose key the
 * cluster has wrapped also has the master key in its superblocks, encrypted for the recovery key: a
 * box (rescue/box.h) without its padding. It is the key that wraps this disk, and is replaced in the
 * same write as the wrapping.
 */

#ifndef RESCUE_ESCROW_H
#define RESCUE_ESCROW_H

#include "meta/master_key.h"
#include "rescue/box.h"
#include "store/crypt/key_slots.h"

/* Changes nothing if the escrow is for this recovery key already. */
void escrow_update(struct key_slots *slots, const struct master_key *master,
                   const uint8_t public_key[RECOVERY_KEY_SIZE]);

/* False, with `out` unchanged: it is empty, damaged, or for another key. */
bool escrow_open(const struct key_slots *slots, const struct rescue_key *key,
                 struct master_key *out);

#endif /* RESCUE_ESCROW_H */
