/*
 * Makes the commands that write loss records (meta/map/map_loss.h), in the form that the map's
 * feature level needs. The level may rise before a command is applied: it has the same effect then.
 *
 * Pure. Threading: any. Memory: a command points into `memory`, which must outlive its call.
 */

#ifndef META_LOSS_COMMAND_H
#define META_LOSS_COMMAND_H

#include "meta/command.h"
#include "meta/map/map_loss.h"

struct loss_command_memory {
    struct meta_missed_image images[MISSED_IMAGES_MAX];
    struct map_setting setting, was;
};

/* If nobody is awaited, the command deletes the PG's report. */
struct meta_command loss_command_doubt(const struct map *m, const struct map_doubt *report,
                                       struct loss_command_memory *memory);
/* With the serial 0, it deletes the PG's report. */
struct meta_command loss_command_index(const struct map *m, const struct map_index_loss *report,
                                       struct loss_command_memory *memory);

/*
 * Replaces the record `was` (NULL: there is none) by `record` (NULL: deletes it). The command is
 * refused if the record has changed meanwhile, so a late change cannot undo a newer one.
 */
struct meta_command loss_command_missed(const struct map *m, const struct missed_record *was,
                                        const struct missed_record *record,
                                        struct loss_command_memory *memory);
/* False: that command would change nothing. */
bool loss_command_changes_missed(const struct map *m, const struct missed_record *was,
                                 const struct missed_record *record);

/* Gives up all that the pool's records of this kind report. */
struct meta_command loss_command_accept(const struct map *m, uint32_t pool, enum loss_kind kind,
                                        struct loss_command_memory *memory);

/* Deletes a record that has outlived its pool. False: there is none, as always from level 6. */
bool loss_command_for_orphan(const struct map *m, struct loss_command_memory *memory,
                             struct meta_command *out);

#endif /* META_LOSS_COMMAND_H */
