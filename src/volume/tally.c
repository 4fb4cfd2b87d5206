#include "volume/tally.h"

#include "base/prng.h"

static void tally_add_row(struct tally *t, sqlite3_stmt *st)
{
    for (int i = 0; i < sqlite3_column_count(st); i += 3) {
        const uint64_t number = query_column(st, i);
        const uint64_t hash = mix64(mix64(number) + query_column(st, i + 1)) | 1;
        t->sums[number / TALLY_SPAN % TALLY_SUMS] += hash * query_column(st, i + 2);
    }
}

int tally_add(struct tally *t, sqlite3 *db, const char *query, struct page_walk *pages)
{
    sqlite3_stmt *st = NULL;
    bool found = false;
    int rc = sqlite3_prepare_v2(db, query, -1, &st, NULL);

    for (uint64_t rows = 1; rc == 0 && (rc = query_row(st, &found)) == 0 && found; rows++) {
        tally_add_row(t, st);
        rc = pages != NULL ? page_walk_advance(pages, rows) : 0;
    }
    sqlite3_finalize(st);
    return rc;
}

int tally_take(struct tally *t, sqlite3 *db, const char *query)
{
    memset(t, 0, sizeof(*t));
    return tally_add(t, db, query, NULL);
}

bool tally_is_balanced(const struct tally *t, uint64_t first, uint64_t last)
{
    const uint64_t from = first / TALLY_SPAN;

    for (uint64_t i = from; i <= last / TALLY_SPAN && i < from + TALLY_SUMS; i++) {
        if (t->sums[i % TALLY_SUMS] != 0)
            return false;
    }
    return true;
}
