/*
 * Describes the tables of the replicated state, column by column.
 *
 * The database's schema and statements (state_db.c), and the encoding of the rows that are sent to
 * other processes (rows.c), are derived from these descriptions. A new column needs a member of its
 * struct in map.h or state_internal.h, and a line at the end of its table in tables.c, with the
 * feature level that adds it. Below that level no replica has the column, and rows for programs of
 * an earlier level are encoded without it. A new table goes last, and names its level.
 */

#ifndef META_STATE_TABLES_H
#define META_STATE_TABLES_H

#include "meta/level_replay.h"
#include "meta/map/rows.h"

enum column_type {
    COLUMN_INTEGER, /* an unsigned member of 1, 2, 4 or 8 bytes */
    COLUMN_BOOL,
    COLUMN_TEXT,   /* char[size], with its terminator */
    COLUMN_BYTES,  /* uint8_t[size]; 16 if it is newer than its table */
    COLUMN_IDS,    /* uint32_t[], up to META_MEMBERS_MAX; how many is at `count` */
    COLUMN_STALE,  /* struct map_stale[], up to META_STALE_MAX; how many is at `count` */
    COLUMN_CLAIMS, /* struct map_claim[META_CLAIMS_MAX]; the same way */
};

enum { COLUMN_BYTES_MAX = 32 };

struct column {
    const char *name;
    enum column_type type;
    uint16_t offset, size; /* of the member */
    uint16_t count;        /* where a list says how many it has: a uint8_t */
    uint8_t level;         /* that brings it; 0 is 1 */
    bool is_unique;
    bool is_inner;        /* the database's alone: no row that travels has it */
    bool is_detail;       /* in `note`: it only qualifies another column, and keeps no row */
    bool is_for_volumes;  /* in `note`: volumes have this property too */
    bool is_internal;     /* in `note`: a property that the API neither shows nor sets */
    const char *property; /* in `note`: the key by which users set it (meta/property.h), or NULL */
    uint64_t min, max;    /* of an integer that travels; 0 as max: whatever fits */
};

struct table {
    const char *name;
    const struct column *columns; /* the first one is the key: `id` */
    const char *constraint;       /* of the definition, behind the columns of level 1; or NULL */
    uint32_t count;
    uint8_t level; /* that brings it, with the columns that name none; 0 is 1 */
};

/* Not META_TABLE_CLUSTER, which has one row, and a form of its own. */
extern const struct table meta_tables[META_TABLE_LAST + 1];

/* Keys are of 4 bytes, or of 8. */
static inline bool table_has_wide_key(const struct table *t)
{
    return t->columns != NULL && t->columns[0].size == 8;
}

static inline uint8_t column_level(const struct column *c)
{
    return c->level == 0 ? META_LEVEL_FIRST : c->level;
}

static inline uint8_t table_level(const struct table *t)
{
    return t->level == 0 ? META_LEVEL_FIRST : t->level;
}

/* Columns that a database of this level has. They are the first ones. 0: it does not have the
 * table. */
uint32_t table_columns(const struct table *t, uint32_t level);

/* Whether all columns of this level have their default, the key and details aside. */
bool table_row_is_empty(const struct table *t, const void *row, uint32_t level);

uint64_t column_integer(const struct column *c, const void *row);
void column_set_integer(const struct column *c, void *row, uint64_t value);
/* The highest that it may hold. */
uint64_t column_max(const struct column *c);

#endif /* META_STATE_TABLES_H */
