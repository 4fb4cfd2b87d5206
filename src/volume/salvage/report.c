#include "volume/salvage/report.h"

#include "base/check.h"
#include "volume/query.h"
#include "volume/salvage/salvage.h"

const char salvage_report_schema[] =
    "CREATE TABLE salvage_loss (kind TEXT NOT NULL, path BLOB, bucket BLOB, key BLOB, after BLOB,"
    " before BLOB, user BLOB, policy BLOB, bytes INTEGER);"
    "CREATE TEMP TABLE loss (kind, path, bucket, key, after, before, user, policy, bytes);";

const char salvage_report_store[] =
    "DELETE FROM salvage_loss;"
    "INSERT INTO salvage_loss SELECT kind, CAST(path AS BLOB), CAST(bucket AS BLOB),"
    " CAST(key AS BLOB), CAST(after AS BLOB), CAST(before AS BLOB), CAST(user AS BLOB),"
    " CAST(policy AS BLOB), bytes FROM loss;";

/* A name from a damaged row may be anything, and must not reach a shell. */
#define FOR_BUCKET(command) \
    "iif(CAST(bucket AS TEXT) GLOB '*[^a-z0-9.-]*', NULL, printf('" command "', bucket, bucket))"

/* ?1 is the kind, and ?2 the volume's name. A row of `root` has the old owner in `user`, and the old
 * mode in `bytes`. */
/* clang-format off */
static const char select_losses[] =
    "SELECT kind, path, bucket, key, after, before, iif(kind = 'root', NULL, user) AS user, policy,"
    " iif(kind = 'root', NULL, bytes) AS bytes, CASE kind"
    " WHEN 'root' THEN printf('skerry volume set %s --uid %d --mode %04o', ?2, user, bytes)"
    " WHEN 'quarantine' THEN " FOR_BUCKET("skerry bucket set %s --quarantine off")
    " WHEN 'public_block' THEN " FOR_BUCKET("skerry bucket set %s --block-public off --ownership off")
    " WHEN 'lifecycle' THEN " FOR_BUCKET("skerry bucket set %s --yes --lifecycle"
                                         " \"$(skerry -o json bucket show %s | jq -c .lifecycle)\"")
    " END AS command FROM salvage_loss WHERE kind = ?1";
/* clang-format on */

/* In the order of the report. */
static const struct {
    const char *kind, *meaning;
} kinds[] = {
    {"recent_changes",
     "The WAL is damaged, so the latest changes to the metadata may be undone: new names, "
     "deletions, permissions and locks."},
    {"root", "Changes of owners and modes may be lost, so only root can enter the volume. Repeat "
             "them, and then open it again with this command."},
    {"file", "Lost, with their contents."},
    {"names", "Directories that may have lost names in these ranges."},
    {"attributes",
     "Lost their owner, mode and times, and now belong to root. Files may lack trailing zeros."},
    {"extended_attributes", "Some files and directories may have lost extended attributes."},
    {"size", "Extended to the data that was written to them; they may lack trailing zeros."},
    {"zeros",
     "Kept, but all or part of them reads as zeros. Either they were written so, or their data was "
     "freed in the lost changes."},
    {"locks", "All NFS locks are released."},
    {"buckets", "Names of buckets are lost. Empty ones are gone, and others have a new name."},
    {"owner", "Buckets that lost their owner, and now belong to this user."},
    {"settings",
     "Buckets that may have lost settings, such as their policy, ACL, default retention "
     "or default encryption."},
    {"quarantine", "Buckets that now admit only their owner, and keep every version. Repeat recent "
                   "changes of retention, legal holds and permissions, and then lift that with "
                   "these commands."},
    {"closing_policy", "Buckets whose policy now admits only their owner, who should review all "
                       "settings and then remove its statements named Salvage."},
    {"public_block", "Buckets that now block public access and ignore ACLs, as they may have done "
                     "before. If they did not, lift that with these commands."},
    {"lifecycle", "Buckets whose lifecycle rules are suspended. If the rules still apply, resume "
                  "them with these commands."},
    {"keys", "Objects with keys in these ranges are lost."},
    {"versions", "Older versions and delete markers may be lost in these ranges, ends included."},
    {"uploads", "Unfinished uploads may be lost in these ranges, ends included."},
    {"object", "Objects that are removed, because some of their data is gone."},
    {"version", "Older versions that are removed, because some of their data is gone."},
    {"latest", "Keys that lost their latest version. A new delete marker hides the older ones."},
    {"parts", "Unfinished uploads that may have lost parts."},
    {"found", "Data that lost its name is kept here."},
};

static void loss_read(sqlite3_stmt *st, struct salvage_loss *out)
{
    out->fields_count = 0;
    for (int i = 1; i < sqlite3_column_count(st); i++) {
        const int type = sqlite3_column_type(st, i);
        if (type == SQLITE_NULL)
            continue;
        check(out->fields_count < SALVAGE_FIELDS_MAX);
        struct salvage_field *f = &out->fields[out->fields_count++];
        *f = (struct salvage_field){.name = sqlite3_column_name(st, i)};
        if (type == SQLITE_INTEGER)
            f->number = sqlite3_column_int64(st, i);
        else
            f->text =
                sqlite3_column_bytes(st, i) > 0 ? query_column_bytes(st, i) : (struct slice){"", 0};
    }
}

int salvage_losses(struct salvage *s, void (*visit)(void *arg, const struct salvage_loss *loss),
                   void *arg)
{
    sqlite3_stmt *st;
    int rc = sqlite3_prepare_v2(s->scratch, select_losses, -1, &st, NULL);

    if (rc == 0)
        rc = sqlite3_bind_text(st, 2, s->name, -1, SQLITE_STATIC);
    for (size_t i = 0; i < COUNT_OF(kinds) && rc == 0; i++) {
        struct salvage_loss loss = {.kind = kinds[i].kind, .meaning = kinds[i].meaning};
        bool found;
        rc = sqlite3_bind_text(st, 1, loss.kind, -1, SQLITE_STATIC);
        while (rc == 0 && (rc = query_row(st, &found)) == 0 && found) {
            loss_read(st, &loss);
            visit(arg, &loss);
        }
    }
    sqlite3_finalize(st);
    return rc;
}
