/* How other commands read and change loss records (meta/map/map_loss.h). */

#ifndef META_APPLY_APPLY_LOSS_RECORD_H
#define META_APPLY_APPLY_LOSS_RECORD_H

#include "meta/state/state_internal.h"

/* At any feature level. Returns out->present. */
bool apply_loss_record_get(struct meta_state *s, enum meta_table table, uint64_t key,
                           struct meta_row *out);

/* Writes the row. Deletes it instead if it is not present, or if its subject is gone. */
void apply_loss_record_store(struct meta_state *s, const struct meta_row *row);
/* The same for a command. `was` is missed_digest() of the record that it replaces, or else 0. */
void apply_loss_record_change(struct meta_state *s, const struct meta_row *row, uint64_t was,
                              struct meta_result *r);

/* Below META_LEVEL_LOSS_TABLES, these do nothing. Call them after the change to the other tables. */
void apply_loss_records_split(struct meta_state *s, const struct map_pg *parent, uint64_t child);
void apply_loss_records_forget_osd(struct meta_state *s, uint32_t osd);
void apply_loss_records_forget_pool(struct meta_state *s, uint32_t pool);

#endif /* META_APPLY_APPLY_LOSS_RECORD_H */
