/* For LD_PRELOAD: while the file $WORN_FLAG exists, a new volume has only three of its IDs left.
 * One of buckets has 128, which it takes together. */

#include <dlfcn.h>
#include <sqlite3.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int sqlite3_exec(sqlite3 *db, const char *sql, int (*row)(void *, int, char **, char **), void *arg,
                 char **error)
{
    __typeof__(sqlite3_exec) *real = (__typeof__(sqlite3_exec) *)dlsym(RTLD_NEXT, "sqlite3_exec");
    const char *flag = getenv("WORN_FLAG");
    const int result = real(db, sql, row, arg, error);

    if (strstr(sql, "INSERT INTO total") != NULL && flag != NULL && access(flag, F_OK) == 0 &&
        real(db, "UPDATE total SET file_last = (1 << 36) - 4", NULL, NULL, NULL) != SQLITE_OK)
        real(db, "UPDATE total SET content_last = (1 << 36) - 129", NULL, NULL, NULL);
    return result;
}
