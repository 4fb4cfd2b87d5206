/*
 * Placement groups that have lost a part of their index on every member. The objects there give I/O
 * errors until a disk that knows them returns, or an operator accepts the loss.
 *
 * The primary reports that in the setting "index-lost.POOL.NUMBER". The report names the damage, and
 * quotes "index-accepted.POOL", which each acceptance changes. So no acceptance covers later damage.
 *
 * Pure. Threading: any.
 */

#ifndef META_INDEX_LOSS_H
#define META_INDEX_LOSS_H

#include "meta/doubt.h"

enum index_loss_state { INDEX_LOSS_UNREPORTED, INDEX_LOSS_REPORTED, INDEX_LOSS_ACCEPTED };

/* `serial` is store_unknown() at the PG's primary. */
struct doubt_report index_loss_report(const struct map *m, const struct map_pg *pg,
                                      uint64_t serial);
enum index_loss_state index_loss_state(const struct map *m, const struct map_pg *pg,
                                       uint64_t serial);
/* The id of the PG that the setting reports on; 0 if it is not such a report. */
uint64_t index_loss_pg(const struct map_setting *setting);
/* Iterates over the reported PGs. Start with *cursor = 0; returns NULL at the end. */
const struct map_pg *index_loss_next(const struct map *m, uint32_t *cursor);

/* The setting that accepts all of the pool's reports. */
struct doubt_report index_loss_acceptance(const struct map *m, uint32_t pool);

#endif /* META_INDEX_LOSS_H */
