/*
 * How the tables of a volume change from release to release.
 *
 * A *step* adds empty tables, or columns with a default. Missing steps are applied whenever a
 * database is opened, so one set of statements serves new volumes, old snapshots and rollbacks alike.
 * A step takes constant time, and older programs keep working with the database as long as nothing
 * is stored in what it added.
 *
 * The *level* of a database says what may be stored in it. It follows the cluster's feature level,
 * and is kept in PRAGMA user_version, so programs that do not know it refuse the database. Level 2
 * is stored as 1. A database is raised to the cluster's level before a request that is marked as a
 * change. So the levels below 5 remain in old snapshots, and while a volume has no space for that
 * commit. Cleaning and unmarked requests run there too, and must not assume the later tables.
 *
 * Functions return 0, an -errno where they say so, or an error of SQLite (> 0).
 */

#ifndef VOLUME_SCHEMA_H
#define VOLUME_SCHEMA_H

#include <sqlite3.h>
#include <stddef.h>
#include <stdint.h>

enum {
    SCHEMA_LEVEL_FIRST = 1,
    SCHEMA_LEVEL_SECOND = 3,
    SCHEMA_LEVEL_PINS = 4,  /* buckets have the column `pins_since` */
    SCHEMA_LEVEL_OPENS = 5, /* file systems have tables of opens, statds and extended attributes */
};

struct schema_step {
    const char *table, *column; /* the step was applied if this column exists */
    const char *sql;
};

/* Reads the level, and applies all missing steps or none. -ENOENT: the database is not formatted.
 * -EPROTONOSUPPORT: a newer program wrote it. */
int schema_open(sqlite3 *db, const struct schema_step *steps, size_t count, uint32_t *level);

/* Raises *level to the cluster's, if that is higher. Call it outside a transaction. */
int schema_upgrade(sqlite3 *db, uint32_t cluster_level, uint32_t *level);

#endif /* VOLUME_SCHEMA_H */
