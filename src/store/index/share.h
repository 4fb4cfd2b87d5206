/*
 * Slots that several layers of one object name (S15 to S17 in README.md).
 *
 * A STORE_ADOPT gives one layer the slots of another, so both name them until one is overwritten or
 * deleted. Such layers are *linked*. They stay in the index and in the log, so no counter is needed:
 * the index finds all layers of an object together, and their maps are compared.
 */

#ifndef STORE_INDEX_SHARE_H
#define STORE_INDEX_SHARE_H

#include "store/internal.h"

/* Gives the object work, and keeps it resident until share_review() unlinks it. */
void share_link(struct store *s, struct object *o);

/* Unlinks the layers that need no link any more. object_rest() calls it for the idle `o`, and it
 * calls object_rest() for the others. */
void share_review(struct store *s, struct object *o);

/* The next layer other than `o` that is linked. Begin with `after` NULL. */
struct object *share_next(struct store *s, const struct object *o, const struct object *after);

/* Whether another linked layer has this slot at this block. */
bool share_has_slot(struct store *s, const struct object *o, uint32_t block, uint64_t slot);

/* Whether another linked layer has a write that is applied and not composed. */
bool share_has_queued(struct store *s, const struct object *o);
/* Whether another linked layer has a deferred write. */
bool share_has_deferred(struct store *s, const struct object *o);

/*
 * After replay: clears the blocks of `l`, the object's layout, whose slots a layer with a lower number
 * names too. It links both, and counts those slots in store.slots_shared.
 */
void share_recover(struct store *s, struct object *o, struct layout *l);

#endif /* STORE_INDEX_SHARE_H */
