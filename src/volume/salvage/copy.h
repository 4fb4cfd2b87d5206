/* Copies every readable row of a damaged database into the scratch database. */

#ifndef VOLUME_SALVAGE_COPY_H
#define VOLUME_SALVAGE_COPY_H

#include "volume/salvage/source.h"

/*
 * Each place where rows may be missing becomes a row of temp.gap: the tree's name, and the first three
 * columns of the row before it, or NULLs at the start. The gap ends at the next row that was copied.
 * temp.old_schema gets the rows of sqlite_schema.
 *
 * Sets *is_damaged if it meets any damage, and never clears it. Returns 0, -errno, or an error of SQLite.
 */
int salvage_copy_rows(const struct source *source, sqlite3 *scratch, bool *is_damaged);

#endif /* VOLUME_SALVAGE_COPY_H */
