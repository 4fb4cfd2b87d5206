/* How large a volume's database is, and how many of its IDs are used. Threading: the database's worker. */

#ifndef VOLUME_MEASURE_H
#define VOLUME_MEASURE_H

#include <stdbool.h>
#include <stdint.h>

struct sqlite3;

struct measure {
    uint64_t bytes;  /* of the pages in use; 0: it has not been measured yet */
    uint64_t ids;    /* of files or contents that were ever issued, up to VOLUME_FILES_MAX */
    bool needs_ids;  /* false for a volume of buckets that has none */
    int64_t changes; /* SQLite's count when it was measured */
};

/* Outside a transaction. If nothing has changed, or a query fails, `m` stays as it is. */
void measure_update(struct measure *m, struct sqlite3 *db, bool has_buckets);

#endif /* VOLUME_MEASURE_H */
