/*
 * Placement groups that have lost a part of their index on every member. The objects there give I/O
 * errors until a disk that knows them returns, or an operator accepts the loss.
 *
 * The primary reports that in a struct map_index_loss, which names the damage, and quotes the pool's
 * latest acceptance. So no acceptance covers later damage.
 *
 * Pure. Threading: any.
 */

#ifndef META_INDEX_LOSS_H
#define META_INDEX_LOSS_H

#include "meta/map/map_loss.h"

enum index_loss_state { INDEX_LOSS_UNREPORTED, INDEX_LOSS_REPORTED, INDEX_LOSS_ACCEPTED };

/* `serial` is store_unknown() at the PG's primary. */
struct map_index_loss index_loss_report(const struct map *m, const struct map_pg *pg,
                                        uint64_t serial);
enum index_loss_state index_loss_state(const struct map *m, const struct map_pg *pg,
                                       uint64_t serial);
/* Iterates over the reported PGs. Start with *cursor = 0; returns NULL at the end. */
const struct map_pg *index_loss_next(const struct map *m, uint32_t *cursor);

#endif /* META_INDEX_LOSS_H */
