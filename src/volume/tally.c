#include "volume/tally.h"

#include "base/prng.h"

int tally_take(struct tally *t, sqlite3 *db, const char *query)
{
    sqlite3_stmt *st = NULL;
    int rc = sqlite3_prepare_v2(db, query, -1, &st, NULL);

    memset(t, 0, sizeof(*t));
    if (rc != SQLITE_OK)
        return rc;
    while ((rc = sqlite3_step(st)) == SQLITE_ROW) {
        const uint64_t number = query_column(st, 0);
        const uint64_t hash = mix64(mix64(number) + query_column(st, 1)) | 1;
        t->sums[number / TALLY_SPAN % TALLY_SUMS] += hash * query_column(st, 2);
    }
    sqlite3_finalize(st);
    return rc == SQLITE_DONE ? 0 : rc;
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
