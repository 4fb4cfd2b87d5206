/*
 * Makes the rows that a salvage has copied consistent, in SQL. Besides the tables of salvage/copy.h,
 * statements can use:
 *
 *   fact                          one row: now, tag, owner, ticket, has_lost_changes, has_quarantine
 *   span (file, start, stop)      where the volume may have data
 *   data_end(file, start, stop)   as in struct salvage_disk
 *   loss                          the report (salvage/report.h)
 *
 * Functions return 0 or an error of SQLite.
 */

#ifndef VOLUME_REPAIR_H
#define VOLUME_REPAIR_H

#include <sqlite3.h>
#include <stddef.h>
#include <stdint.h>

#define FACT(name)    "(SELECT " #name " FROM fact)"
#define HAS_GAP(tree) "EXISTS (SELECT 1 FROM gap WHERE tree = '" tree "')"
#define STORED(of) \
    "(SELECT ifnull(max(data_end(span.file, start, stop)), 0) FROM span WHERE span.file = " of ")"

/* Of an object or version: it has retention, or a hold. */
#define IS_LOCKED "length(attrs) > 0 AND substr(attrs, 2, 2) <> x'0000'"

#define NUMBER_MAX "0x7fffffffffffffff"
#define FILE_MAX   "0xfffffffff" /* VOLUME_FILES_MAX */

/* If a counter is lost or outdated, numbers may have been issued that left no trace. */
#define COUNTER_MARGIN "iif(" HAS_GAP("total") " OR " FACT(has_lost_changes) ", 1 << 24, 0)"

int repair_run(sqlite3 *db, const char *const *statements, size_t count);

int fs_repair(sqlite3 *db);
int buckets_repair(sqlite3 *db, int64_t retained_ms); /* as s3_guarded_ms() */

/* A part of buckets_repair(). It also closes the buckets in temp.reborn. */
int buckets_repair_settings(sqlite3 *db);

#endif /* VOLUME_REPAIR_H */
