/*
 * For release 0.5 and for old Raft logs only: below META_LEVEL_LOSS_TABLES, the loss records of
 * meta/map/map_loss.h are rows of the table `setting`, at most 1,000 of each kind. This module
 * translates them, so that other code sees typed rows at every level. The format is frozen:
 *
 *     name                    value
 *     doubt.POOL.pg           EPOCH awaited
 *     index-lost.POOL.pg      PRIMARY.serial acceptance
 *     missed.POOL.pg.OSD      epoch above acceptance objects hold.above hold.epoch hold.witnesses,
 *                             then as many images as fit, and "+" if there are more
 *     index-accepted.POOL     stamp
 *     missed-accepted.POOL    stamp
 *
 * Numbers in capitals are decimal, and the others hexadecimal. These settings outlive their pool.
 * OSDs then delete the first three.
 *
 * level5_records.c has the format, and apply/apply_level5_records.c the state machine's part.
 */

#ifndef META_LEVEL5_RECORDS_H
#define META_LEVEL5_RECORDS_H

#include "meta/level.h"
#include "meta/loss_command.h"
#include "meta/map/rows.h"

static inline bool level5_is_in_force(uint32_t level)
{
    return level < META_LEVEL_LOSS_TABLES;
}

/* ---- The format ---- */

/* A row that is not present has an empty value. */
struct map_setting level5_encode(const struct meta_row *row);
/* Whether the name is that of a loss record. */
bool level5_is_record(const char *name);
/* False: it is no valid loss record. An empty value gives a row that is not present. */
bool level5_decode(const char *name, const char *value, struct meta_row *out);
/* Without the images that do not fit. */
struct missed_record level5_missed_as_stored(const struct missed_record *r);

/* ---- Commands, for meta/loss_command.c ---- */

struct meta_command level5_command(const struct meta_row *row, const struct missed_record *was,
                                   struct loss_command_memory *memory);
bool level5_command_for_orphan(const struct map *m, struct loss_command_memory *memory,
                               struct meta_command *out);

/* ---- Maps, for meta/map/map.c ---- */

struct level5_view;

/*
 * Points the map's four tables at rows that are decoded from its settings. They are shared with
 * `same`, the view of a map with the same settings, unless that is NULL. They belong to no table of
 * meta/map/rows.h, so they are neither sent nor stored.
 */
struct level5_view *level5_view_attach(struct map *m, struct level5_view *same);
void level5_view_release(struct level5_view *view); /* which may be NULL */

/* ---- The state machine ---- */

struct meta_state;

/* As state_row_read(). */
void apply_level5_read(struct meta_state *s, enum meta_table table, uint64_t key,
                       struct meta_row *out);
/* The cluster has just reached META_LEVEL_LOSS_TABLES: moves the records to their tables. */
void apply_level5_convert(struct meta_state *s);
/* For a META_SETTING_SET that was on its way when the level rose. False: it is not such a one. */
bool apply_level5_late_setting(struct meta_state *s, const struct meta_command *c,
                               struct meta_result *r);

#endif /* META_LEVEL5_RECORDS_H */
