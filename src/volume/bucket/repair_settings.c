/*
 * Repairs the settings of buckets during the salvage of a damaged database (../salvage/README.md).
 * A lost row looks like a setting that was never made, and a lost policy may have denied access. So
 * a bucket that may have lost a setting, or any recent change, is put in quarantine (quarantine.c).
 * Nodes below feature level 6 know no quarantine, so there it gets a policy that admits only its owner.
 */

#include "volume/repair.h"

#include <stdlib.h>

#include "base/check.h"
#include "volume/bucket/bucket.h"
#include "volume/bucket/policy.h"

static_assert(BUCKET_VERSIONING == 2 && BUCKET_LOCK == 3 && BUCKET_POLICY == 4 &&
                  BUCKET_LIFECYCLE == 5 && BUCKET_SETTING_COUNT == 12 && BUCKET_QUARANTINE == 253 &&
                  BUCKET_PURGE_STATE == 254 && BUCKET_ACCESS_BITS == 255 &&
                  (BUCKET_BLOCK | BUCKET_OWNER_ENFORCED) == 0xfe,
              "the statements say so");

/* clang-format off */

#define POLICY    "(SELECT value FROM setting WHERE bucket = number AND kind = 4)"
#define HAS_RULES "(SELECT bucket FROM setting WHERE kind = 5 AND length(value) > 0)"

static const char *const statements[] = {
    "CREATE TEMP TABLE doubt AS"
    " WITH kinds (kind) AS (VALUES (1), (2), (3), (4), (5), (6), (7), (8), (9), (10), (11),"
    "  (253), (255))"
    " SELECT DISTINCT number AS bucket, kinds.kind FROM gap"
    " LEFT JOIN setting AS next ON (next.bucket, next.kind) = (SELECT bucket, kind FROM setting"
    "  WHERE (bucket, kind) > (ifnull(a, 0), ifnull(b, 0)) ORDER BY bucket, kind LIMIT 1)"
    " CROSS JOIN bucket CROSS JOIN kinds WHERE tree = 'setting'"
    " AND (number, kinds.kind) > (ifnull(a, 0), ifnull(b, 0))"
    " AND (number, kinds.kind) < (ifnull(next.bucket, " NUMBER_MAX "), ifnull(next.kind, 0));"
    "DELETE FROM setting WHERE bucket NOT IN (SELECT number FROM bucket);",

    /* Versions and their locks prove that these two were enabled. Default retention is lost. */
    "INSERT OR IGNORE INTO setting SELECT bucket, 3, 0, zeroblob(4) FROM"
    " (SELECT bucket FROM object WHERE " IS_LOCKED " UNION SELECT bucket FROM version WHERE " IS_LOCKED ");"
    "INSERT OR IGNORE INTO setting SELECT bucket, 2, 0, CAST('Enabled' AS BLOB) FROM"
    " (SELECT bucket FROM object WHERE versioned UNION SELECT bucket FROM version"
    "  UNION SELECT bucket FROM setting WHERE kind = 3);"
    "INSERT INTO loss (kind, bucket) SELECT 'public_block', name FROM bucket"
    " WHERE number IN (SELECT bucket FROM doubt WHERE kind = 255);"
    "INSERT OR IGNORE INTO setting SELECT bucket, 255, 0, x'fe' FROM doubt WHERE kind = 255;",

    "CREATE TEMP TABLE closed AS SELECT number, name, user, " POLICY " AS old,"
    " close_policy(" POLICY ", user) AS new FROM bucket WHERE " FACT(has_lost_changes)
    " OR number IN (SELECT bucket FROM doubt UNION SELECT number FROM reborn);"
    "REPLACE INTO setting SELECT number, 253, 0, x'010000000000000000' FROM closed, fact"
    " WHERE has_quarantine;"
    "REPLACE INTO setting SELECT number, 4, 0, ifnull(new, close_policy(NULL, user))"
    " FROM closed, fact WHERE NOT has_quarantine;"
    "INSERT INTO loss (kind, bucket, user, policy) SELECT 'settings', name, user,"
    " iif(new IS NULL AND NOT has_quarantine, old, NULL) FROM closed, fact;"
    "INSERT INTO loss (kind, bucket)"
    " SELECT iif(has_quarantine, 'quarantine', 'closing_policy'), name FROM closed, fact;",

    /* Lifecycle rules that were withdrawn in lost changes must not start deleting again. */
    "INSERT OR IGNORE INTO sweep SELECT bucket, 0, 0, 0, 0, 0, 0, x'' FROM " HAS_RULES
    " WHERE " HAS_GAP("sweep") ";"
    "INSERT INTO loss (kind, bucket) SELECT 'lifecycle', name FROM bucket"
    " WHERE " FACT(has_lost_changes) " AND number IN " HAS_RULES ";"
    "DELETE FROM sweep WHERE " FACT(has_lost_changes) " OR bucket NOT IN " HAS_RULES ";",

    /* Nor must a purge that was cancelled there. */
    "DELETE FROM setting WHERE kind = 254 AND " FACT(has_lost_changes) ";",
};

/* clang-format on */

static json_t *closing_statements(const char *owner)
{
    return json_pack("[{s:s, s:s, s:{s:s}, s:s, s:s}, {s:s, s:s, s:s, s:s, s:s}]", "Sid",
                     "SalvageOnlyOwner", "Effect", "Deny", "NotPrincipal", "AWS", owner, "Action",
                     "s3:*", "Resource", "*", "Sid", "SalvageKeepVersions", "Effect", "Deny",
                     "Principal", "*", "Action", "s3:DeleteObjectVersion", "Resource", "*");
}

/* The policy with closing statements before its own. NULL if it is malformed, or would be too long. */
static char *policy_close(struct slice old, const char *owner)
{
    const char *why;
    json_t *policy =
        old.len > 0 ? policy_parse(old, &why) : json_pack("{s:s}", "Version", "2012-10-17");
    json_t *all = closing_statements(owner), *statement;

    if (policy == NULL) {
        json_decref(all);
        return NULL;
    }
    for (size_t i = 0; (statement = document_item(json_object_get(policy, "Statement"), i)) != NULL;
         i++)
        json_array_append(all, statement);
    json_object_set_new(policy, "Statement", all);
    char *text = json_dumps(policy, JSON_COMPACT);
    json_decref(policy);
    if (text == NULL || strlen(text) <= BUCKET_DOCUMENT_MAX)
        return text;
    free(text);
    return NULL;
}

static void sql_close_policy(sqlite3_context *context, int count, sqlite3_value **values)
{
    const void *old = sqlite3_value_blob(values[0]);
    char *text = policy_close((struct slice){old, (size_t)sqlite3_value_bytes(values[0])},
                              (const char *)sqlite3_value_text(values[1]));

    (void)count;
    if (text != NULL)
        sqlite3_result_blob(context, text, (int)strlen(text), free);
}

int buckets_repair_settings(sqlite3 *db)
{
    const int rc = sqlite3_create_function(db, "close_policy", 2, SQLITE_UTF8, NULL,
                                           sql_close_policy, NULL, NULL);

    return rc != 0 ? rc : repair_run(db, statements, COUNT_OF(statements));
}
