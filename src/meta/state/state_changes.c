/*
 * The change log: which rows each revision touched, so that a new map can be built from the changed
 * rows alone. The newest entries are kept in memory, and are written to the table `change` only
 * before the database is read as a whole or queried.
 */

#include "meta/state/state_db.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/pool.h"

static struct state_change *change_at(struct meta_state *s, uint64_t n)
{
    return &s->changes[n % META_CHANGES_KEPT];
}

void state_change_put(struct meta_state *s, enum meta_table table, uint64_t key)
{
    if (!s->touched) {
        s->touched = true;
        s->cluster.revision++;
    }
    struct state_change *c = change_at(s, ++s->cluster.change_last);
    if (s->cluster.change_last > META_CHANGES_KEPT) /* its place was that of the oldest */
        s->cluster.change_floor = c->revision;
    *c = (struct state_change){s->cluster.revision, key, table};
}

static uint64_t changes_first(const struct meta_state *s)
{
    uint64_t last = s->cluster.change_last;

    return last > META_CHANGES_KEPT ? last - META_CHANGES_KEPT + 1 : 1;
}

void state_write_changes(struct meta_state *s)
{
    uint64_t first = changes_first(s);

    state_begin(s);
    sqlite3_stmt *st = db_query(s, Q_CHANGE_PRUNE);
    db_bind_u64(st, 1, first - 1);
    db_run(st);
    st = db_query(s, Q_CHANGE_PUT);
    for (uint64_t n = s->changes_written + 1; n <= s->cluster.change_last; n++) {
        const struct state_change *c = change_at(s, n);
        if (n < first)
            continue;
        db_bind_u64(st, 1, n);
        db_bind_u64(st, 2, c->revision);
        db_bind_u64(st, 3, (uint64_t)c->table);
        db_bind_u64(st, 4, c->key);
        db_run(st);
    }
    s->changes_written = s->cluster.change_last;
    state_commit(s);
}

void state_read_changes(struct meta_state *s)
{
    sqlite3_stmt *st = db_query(s, Q_CHANGE_ALL);

    memset(s->changes, 0, META_CHANGES_KEPT * sizeof(*s->changes));
    while (db_step(st))
        *change_at(s, db_u64(st, 0)) =
            (struct state_change){db_u64(st, 1), db_u64(st, 3), (enum meta_table)db_u32(st, 2)};
    db_finish(st);
    s->changes_written = s->cluster.change_last;
}

void state_cluster_changed(struct meta_state *s)
{
    if (s->cluster_changed)
        return;
    s->cluster_changed = true;
    state_change_put(s, META_TABLE_CLUSTER, 0);
}

static int compare_changes(const void *a, const void *b)
{
    const struct state_change *x = a, *y = b;

    if (x->table != y->table)
        return x->table < y->table ? -1 : 1;
    return x->key < y->key ? -1 : x->key > y->key;
}

void state_keys_since(struct meta_state *s, uint64_t since, state_visit *each, void *arg)
{
    uint64_t n = s->cluster.change_last, first = changes_first(s), count = 0;

    while (n >= first && change_at(s, n)->revision > since)
        n--;
    struct state_change *found = mem_realloc(NULL, (s->cluster.change_last - n) * sizeof(*found));
    while (n < s->cluster.change_last)
        found[count++] = *change_at(s, ++n);
    qsort(found, count, sizeof(*found), compare_changes);
    for (uint64_t i = 0; i < count; i++) {
        if (i == 0 || compare_changes(&found[i - 1], &found[i]) != 0)
            each(s, found[i].table, found[i].key, arg);
    }
    free(found);
}

void state_keys_all(struct meta_state *s, state_visit *each, void *arg)
{
    sqlite3_stmt *st = db_query(s, Q_KEYS_ALL);

    while (db_step(st))
        each(s, (enum meta_table)db_u32(st, 0), db_u64(st, 1), arg);
    db_finish(st);
}
