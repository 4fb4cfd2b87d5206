/*
 * Describes the B-trees (tables and indexes) of a volume's database, from the schema of the
 * *scratch* database in which a salvage rebuilds it. Checks whether a recovered record fits a tree,
 * and inserts it into the scratch database. Functions return 0 or an error of SQLite.
 */

#ifndef VOLUME_SALVAGE_TREE_H
#define VOLUME_SALVAGE_TREE_H

#include <sqlite3.h>

#include "volume/salvage/page.h"

enum { TREES_MAX = 48, TREE_NAME_MAX = 64 };

struct tree {
    char name[TREE_NAME_MAX];
    bool is_index, has_rowids;
    uint32_t usual_root; /* in a new database */

    /* Columns, in the order of its records. Old records lack those that were added later. */
    uint32_t columns_count, columns_min;
    struct column {
        enum value_type type;
        bool may_be_null, is_rowid;
    } columns[RECORD_VALUES_MAX];

    /* Of the damaged database. */
    uint32_t root; /* 0: not known */
    bool is_guessed, has_gap;
    uint64_t records, digest;

    /* Private. */
    sqlite3_stmt *insert; /* NULL: an index whose records are of no use */
    sqlite3_stmt *select; /* of an index: what its records should be */
};

struct trees {
    struct tree all[TREES_MAX]; /* the first is the schema, whose rows go to temp.old_schema */
    uint32_t count;
};

int salvage_trees_open(struct trees *t, sqlite3 *scratch); /* close them in any case */
void salvage_trees_close(struct trees *t);

bool salvage_tree_fits(const struct tree *t, const struct record *r);

/* Takes a record that fits, and puts its rowid into it. *is_new is false if its key was taken. */
int salvage_tree_add(struct tree *t, struct record *r, int64_t rowid, bool *is_new);

/* Whether an index had the records that the rows of its table call for. */
int salvage_tree_matches_table(struct tree *t, bool *out);

int salvage_tree_bind(sqlite3_stmt *st, int index, const struct value *v);

#endif /* VOLUME_SALVAGE_TREE_H */
