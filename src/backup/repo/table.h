/*
 * The table of a repository's packs (data files), which is stored in every head (head.h). It says
 * how much of each pack is in use and by which restore points, so pruning, locking and verifying
 * never walk an index.
 */

#ifndef BACKUP_REPO_TABLE_H
#define BACKUP_REPO_TABLE_H

#include "backup/repo/internal.h"
#include "backup/repo/point.h"

enum { TABLE_ROWS_MAX = 1 << 22, TABLE_ROW_SIZE = 76 };

struct pack_row {
    struct file_id id;
    struct repo_hash hash;        /* of the whole file */
    uint64_t first_run, last_run; /* the first and the last point that used it; 0: none has */
    int64_t locked_until_s;
    uint32_t size;
    uint32_t object;      /* the number of the one object whose blobs it holds */
    uint32_t live, draft; /* bytes that the object's index uses, and its draft's */
    bool is_damaged;

    /* Not stored. */
    bool is_sparse; /* the open writer moves its blobs out */
    bool is_saved;  /* in the last head that this run wrote */
    bool was_saved; /* in any head of this run that may be stored */
    bool is_seen;   /* in a listing */
    uint32_t work;  /* bytes that the open writer's index uses */
    uint32_t next;  /* in its chain, from 1 */
};

/* Rows are only ever appended. A pointer to one lasts until then. */
struct pack_table {
    struct pack_row *rows; /* by ID */
    size_t count, capacity;
    uint32_t *chains; /* of rows whose objects' numbers have the same low bits */
};

void table_deinit(struct pack_table *t);

/* Its ID is above all others. */
void table_append(struct pack_table *t, const struct pack_row *row);
struct pack_row *table_find(const struct pack_table *t, struct file_id id);

/* An object's rows: the first if `row` is NULL, else the one after it; NULL at the end. */
struct pack_row *table_next_of(const struct pack_table *t, uint32_t object,
                               const struct pack_row *row);

/* The index of the first retained point from this run on; list->count: there is none. */
size_t retained_from(const struct backup_points *list, uint64_t run);

/* The head's own objects use it, or a retained point does. */
bool table_row_is_needed(const struct pack_row *row, const struct backup_points *retained);

/* Widens the row's range of points to include this one. */
void table_row_use(struct pack_row *row, uint64_t point);

/* The object's own index uses a damaged pack. */
bool table_object_is_damaged(const struct pack_table *t, uint32_t object);

void table_row_encode(const struct pack_row *row, uint8_t *out);
bool table_row_decode(const uint8_t *bytes, struct pack_row *out); /* false: it is not valid */

#endif /* BACKUP_REPO_TABLE_H */
