/*
 * Rebuilds a consistent file system from the rows that a salvage has recovered from a damaged
 * database (../salvage/README.md). Files and directories that it has to recreate are accessible
 * only to root.
 */

#include "volume/repair.h"

#include "base/check.h"
#include "volume/fs/fs.h"

static_assert(FS_FILE == 1 && FS_FOLDER == 2 && FS_FIFO == 7 && FS_ROOT == 1 &&
                  FS_XATTRS_MAX == 128 && FS_XATTR_VALUE_MAX == 4096 && FS_INLINE_MAX == 4096 &&
                  FS_SIZE_MAX == UINT64_C(1) << 44,
              "the statements say so");

/* clang-format off */

#define NODES   "(SELECT file FROM node)"
#define FOLDERS "(SELECT file FROM node WHERE type = 2)"
#define NAMELESS "FROM node WHERE file <> 1 AND file NOT IN (SELECT file FROM named)"

#define LIST_NAMES "DELETE FROM named; INSERT INTO named SELECT file, folder, name FROM entry;"

#define NODES_ADD(rows)                                                                      \
    "INSERT INTO node SELECT file, type, iif(type = 2, 448, 384), 1, 0, 0, size, now, now,"  \
    " now, 0, 1, 0, 0, 0, 0, NULL, x'', 0 FROM (" rows "), fact;" /* modes 0700 and 0600 */

static const char *const statements[] = {
    /* A note names a file, or a name in a directory. It gets its path in the end. */
    "CREATE TEMP TABLE note (kind, file, name, name_after, name_before, bytes);"
    "CREATE TEMP TABLE named (file INTEGER, folder INTEGER, name BLOB,"
    " PRIMARY KEY (file, folder, name)) WITHOUT ROWID;"
    "CREATE TEMP TABLE made (file INTEGER PRIMARY KEY, type, size);"
    "CREATE TEMP TABLE suspect (file INTEGER PRIMARY KEY, stored, is_in_gap);"
    "CREATE TEMP TABLE home (file, name, is_new);",

    /* Names are lost only if their index is damaged too. */
    "INSERT INTO note SELECT DISTINCT 'names', node.file, NULL, iif(node.file = a, b, NULL),"
    "  iif(node.file = next.folder, next.name, NULL), NULL"
    " FROM gap LEFT JOIN entry AS next ON (next.folder, next.name) = (SELECT folder, name FROM entry"
    "  WHERE (folder, name) > (ifnull(a, 0), ifnull(b, x'')) ORDER BY folder, name LIMIT 1)"
    " CROSS JOIN node ON node.file BETWEEN ifnull(a, 0) AND ifnull(next.folder, " NUMBER_MAX ")"
    " WHERE tree = 'entry' AND type = 2 AND " HAS_GAP("entry_cookie") ";"
    "INSERT OR IGNORE INTO entry (folder, cookie, file, name)"
    " SELECT * FROM spare_entry WHERE " HAS_GAP("entry") ";",

    /* A file that only its opens have kept is freed. It must not get a name again. */
    "INSERT OR IGNORE INTO garbage (file, size, since) SELECT file, max(size, trim_end), 0 FROM node"
    " WHERE type = 1 AND links = 0 AND file NOT IN (SELECT file FROM entry);"
    "DELETE FROM inline WHERE file IN (SELECT file FROM node WHERE type = 1 AND links = 0)"
    " AND file NOT IN (SELECT file FROM entry);"
    "DELETE FROM node WHERE type = 1 AND links = 0 AND file NOT IN (SELECT file FROM entry);",

    /* Impossible rows are lost rows. */
    "DELETE FROM node WHERE type NOT BETWEEN 1 AND 7 OR size NOT BETWEEN 0 AND 1 << 44"
    " OR file NOT BETWEEN 1 AND " FILE_MAX " OR (file = 1 AND type <> 2);"
    "DELETE FROM entry WHERE file NOT BETWEEN 2 AND " FILE_MAX
    " OR folder NOT BETWEEN 1 AND " FILE_MAX " OR length(name) NOT BETWEEN 1 AND 255;"
    "DELETE FROM inline WHERE file NOT BETWEEN 2 AND " FILE_MAX
    " OR length(bytes) NOT BETWEEN 1 AND 4096;"
    "DELETE FROM garbage WHERE file NOT BETWEEN 2 AND " FILE_MAX " OR file IN " NODES
    " OR file IN (SELECT file FROM entry);"
    "DELETE FROM hole WHERE hole_from NOT BETWEEN 0 AND hole_end"
    " OR hole_end > ifnull((SELECT size + 4095 FROM node WHERE node.file = hole.file), 0);",

    /* A lost node comes back if it still has names in it, or data. */
    "INSERT INTO made SELECT folder, 2, 4096 FROM (SELECT folder FROM entry UNION SELECT 1)"
    " WHERE folder NOT IN " NODES ";"
    "INSERT OR IGNORE INTO made SELECT file, 1, length(bytes) FROM inline WHERE file NOT IN " NODES ";"
    "INSERT OR IGNORE INTO made SELECT file, 1, max(data_end(file, start, stop)) FROM span"
    " WHERE file NOT IN " NODES " AND file NOT IN (SELECT file FROM garbage) GROUP BY file;"
    "DELETE FROM made WHERE size = 0;"
    NODES_ADD("SELECT * FROM made"),

    "INSERT OR IGNORE INTO total VALUES (1, 0, 0, 1, 2);"
    "UPDATE total SET file_last = min(" FILE_MAX " - 1, " COUNTER_MARGIN " + (SELECT max(file) FROM"
    "  (SELECT max(file) AS file FROM node UNION ALL SELECT max(file) FROM entry UNION ALL"
    "   SELECT max(file) FROM garbage UNION ALL SELECT max(file) FROM span UNION ALL"
    "   SELECT file_last FROM total))),"
    " cookie_last = " COUNTER_MARGIN " + max(cookie_last, (SELECT ifnull(max(cookie), 2) FROM entry));",

    /* A file whose inline data is lost must not read as zeros. After lost changes, one without data may
     * have been removed, but it may as well be sparse or all zeros, so it stays. */
    "INSERT OR IGNORE INTO suspect SELECT file, 0, 1 FROM gap CROSS JOIN node"
    " WHERE tree = 'inline' AND type = 1 AND size BETWEEN 1 AND 4096 AND file > ifnull(a, 0)"
    " AND file < ifnull((SELECT min(file) FROM inline WHERE file > ifnull(a, 0)), " NUMBER_MAX ");"
    "INSERT OR IGNORE INTO suspect SELECT file, 0, 0 FROM node"
    " WHERE type = 1 AND " FACT(has_lost_changes) ";"
    "UPDATE suspect SET stored = " STORED("suspect.file") ";"
    "DELETE FROM node WHERE file IN (SELECT file FROM suspect WHERE stored = 0 AND is_in_gap)"
    " AND holes = 0 AND file NOT IN (SELECT file FROM inline);"
    "INSERT INTO note (kind, file, bytes) SELECT 'zeros', file, size FROM suspect JOIN node USING (file)"
    " WHERE stored = 0 AND size > holes AND file NOT IN (SELECT file FROM inline);",

    /* What was appended in lost changes would be zeroed when the file grows. */
    "DELETE FROM suspect WHERE NOT " FACT(has_lost_changes) " OR NOT EXISTS (SELECT 1 FROM node"
    " WHERE node.file = suspect.file AND trim_end = 0"
    " AND stored > iif(node.file IN (SELECT file FROM inline), 4096, size));"
    "DELETE FROM inline WHERE file IN (SELECT file FROM suspect)"
    " OR file NOT IN (SELECT file FROM node WHERE type = 1);"
    "UPDATE node SET size = stored FROM suspect WHERE suspect.file = node.file;"
    "UPDATE node SET size = length(bytes) FROM inline"
    " WHERE inline.file = node.file AND size <> length(bytes);"
    "INSERT INTO note (kind, file, bytes) SELECT 'size', file, stored FROM suspect;",

    "DELETE FROM entry WHERE folder NOT IN " FOLDERS ";"
    "INSERT INTO note (kind, file, name) SELECT 'file', folder, name FROM entry"
    " WHERE file NOT IN " NODES ";"
    "DELETE FROM entry WHERE file NOT IN " NODES ";",

    /* A directory has one name, and is not below itself. */
    LIST_NAMES
    "DELETE FROM entry WHERE file IN " FOLDERS " AND EXISTS (SELECT 1 FROM named"
    " WHERE named.file = entry.file AND (named.folder, named.name) < (entry.folder, entry.name));"
    "WITH RECURSIVE reached (file) AS ("
    "  SELECT file FROM node WHERE type = 2 AND file NOT IN (SELECT file FROM named) UNION ALL"
    "  SELECT entry.file FROM reached CROSS JOIN entry ON folder = reached.file"
    "  CROSS JOIN node ON node.file = entry.file WHERE type = 2)"
    " DELETE FROM entry WHERE file IN " FOLDERS " AND file NOT IN reached;"
    LIST_NAMES,

    /* An existing lost+found is used only if nobody but root can enter it. */
    "INSERT INTO home SELECT file, name, 0 FROM entry JOIN node USING (file) WHERE folder = 1"
    " AND name = CAST('lost+found' AS BLOB) AND type = 2 AND uid = 0 AND mode & 63 = 0;"
    "INSERT INTO home SELECT file_last + 1, CAST('lost+found' || iif(EXISTS (SELECT 1 FROM entry"
    "  WHERE folder = 1 AND name = CAST('lost+found' AS BLOB)), '.' || tag, '') AS BLOB), 1"
    " FROM total, fact WHERE NOT EXISTS (SELECT 1 FROM home) AND EXISTS (SELECT 1 " NAMELESS ");"
    "INSERT INTO note (kind, file, bytes) SELECT 'found', file, iif(type = 1, size, NULL) " NAMELESS ";"
    "INSERT INTO note (kind, file, bytes) SELECT 'attributes', file, iif(type = 1, size, NULL)"
    " FROM made WHERE file = 1 OR file IN (SELECT file FROM named);"
    "INSERT INTO entry SELECT (SELECT file FROM home), CAST('#' || file AS BLOB), file, 0 " NAMELESS ";"
    NODES_ADD("SELECT file, 2 AS type, 4096 AS size FROM home WHERE is_new")
    "INSERT INTO entry SELECT 1, name, file, 0 FROM home WHERE is_new;"
    "UPDATE entry SET cookie = (SELECT cookie_last FROM total) + file WHERE cookie < 3;"
    LIST_NAMES,

    /* Nothing says which files had the lost extended attributes. */
    "DELETE FROM xattr WHERE length(name) NOT BETWEEN 1 AND 255 OR instr(name, x'00')"
    " OR length(value) > 4096;"
    "INSERT INTO loss (kind) SELECT 'extended_attributes' WHERE changes() > 0 OR " HAS_GAP("xattr") ";"
    "DELETE FROM xattr WHERE number / 128 NOT IN (SELECT file FROM node WHERE type <= 2);",

    /* SEEK must not hide what lost changes have written into a hole. */
    "UPDATE hole SET hole_from = max(hole_from, (SELECT ifnull(max("
    "  data_end(span.file, max(start, hole_from), min(stop, hole_end))), 0) + 4095 FROM span"
    "  WHERE span.file = hole.file AND start < hole_end AND stop > hole_from) / 4096 * 4096)"
    " WHERE " FACT(has_lost_changes) ";"
    "DELETE FROM hole WHERE hole_from >= hole_end;",

    /* Counts. Clients that have cached a directory see by its times that it may have changed. */
    "DELETE FROM hole WHERE file NOT IN " NODES ";"
    "UPDATE node SET links = (SELECT count(*) FROM named WHERE named.file = node.file),"
    " holes = (SELECT ifnull(sum(hole_end - hole_from), 0) FROM hole WHERE hole.file = node.file);"
    "UPDATE node SET trim_from = 0, trim_end = 0"
    " WHERE trim_from NOT BETWEEN 0 AND trim_end OR (trim_end > 0 AND type <> 1);"
    "UPDATE node SET parent = ifnull((SELECT folder FROM named WHERE named.file = node.file), 1),"
    " links = 2 + (SELECT count(*) FROM entry CROSS JOIN node AS sub ON sub.file = entry.file"
    "  WHERE folder = node.file AND sub.type = 2),"
    " ctime = max(ctime + 1, " FACT(now) ") WHERE type = 2;"
    "UPDATE total SET files = (SELECT count(*) FROM node),"
    " bytes = (SELECT sum((size + 4095) / 4096 * 4096 - holes) FROM node)"
    "  + (SELECT ifnull(sum(length(name) + length(value)), 0) FROM xattr),"
    " file_last = max(file_last, (SELECT max(file) FROM node)),"
    " cookie_last = max(cookie_last, (SELECT ifnull(max(cookie), 2) FROM entry));",

    /* A lost change may have taken a permission away, and nothing says from which file. */
    "INSERT INTO loss (kind, path, user, bytes) SELECT 'root', '/', uid, mode & 4095 FROM node"
    " WHERE file = 1 AND " FACT(has_lost_changes) " AND (uid <> 0 OR mode & 63 <> 0);"
    "UPDATE node SET uid = 0, mode = 448 WHERE file = 1 AND 'root' IN (SELECT kind FROM loss);",

    /* Locks are kept either all or not at all. */
    "INSERT INTO loss (kind) SELECT 'locks' WHERE"
    " EXISTS (SELECT 1 FROM gap WHERE tree IN ('lock_client', 'lock_holder', 'lock_range'))"
    " OR (SELECT count(*), total(holders), total(ranges), total(ranges) FROM lock_total) <>"
    "  (1, (SELECT count(*) FROM lock_holder), (SELECT count(*) FROM lock_range),"
    "   (SELECT total(ranges) FROM lock_client));"
    "DELETE FROM lock_holder WHERE file NOT IN " NODES " OR 'locks' IN (SELECT kind FROM loss);"
    "DELETE FROM lock_range WHERE 'locks' IN (SELECT kind FROM loss);"
    "DELETE FROM lock_client WHERE 'locks' IN (SELECT kind FROM loss);"
    "DELETE FROM lock_total WHERE 'locks' IN (SELECT kind FROM loss);"
    "INSERT INTO lock_total SELECT 0, 0, 0 WHERE NOT EXISTS (SELECT 1 FROM lock_total);",

    "INSERT INTO loss (kind, path, after, before, bytes) SELECT kind,"
    " (WITH RECURSIVE up (at, path) AS (SELECT note.file, ifnull('/' || note.name, '') UNION ALL"
    "   SELECT folder, '/' || named.name || path FROM up JOIN named ON named.file = at)"
    "  SELECT iif(path = '', '/', path) FROM up WHERE at = 1),"
    " name_after, name_before, bytes FROM note;",
};

/* clang-format on */

int fs_repair(sqlite3 *db)
{
    return repair_run(db, statements, COUNT_OF(statements));
}
