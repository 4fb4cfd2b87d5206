#include "volume/repair.h"

#include "base/log.h"

int repair_run(sqlite3 *db, const char *const *statements, size_t count)
{
    int rc = 0;

    for (size_t i = 0; i < count && rc == 0; i++)
        rc = sqlite3_exec(db, statements[i], NULL, NULL, NULL);
    if (rc == SQLITE_ERROR || rc == SQLITE_CONSTRAINT)
        log_error("salvage", "SQLite: %s", sqlite3_errmsg(db));
    return rc;
}
