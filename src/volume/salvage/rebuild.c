/* From the damaged database to a checked one in the scratch file: format, copy, repair, check. */

#include "volume/salvage/salvage.h"

#include <errno.h>

#include "base/log.h"
#include "meta/level.h"
#include "volume/damage.h"
#include "volume/db.h"
#include "volume/query.h"
#include "volume/repair.h"
#include "volume/salvage/copy.h"
#include "volume/salvage/report.h"
#include "volume/ticket.h"

enum { TICK_INSTRUCTIONS = 1 << 17 };

/* Pages must be as in vfs.c. Everything that grows with the volume spills to files. */
static const char pragmas[] =
    "PRAGMA page_size = 4096; PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF;"
    "PRAGMA secure_delete = ON; PRAGMA cache_size = -16384; PRAGMA locking_mode = EXCLUSIVE;"
    "PRAGMA temp_store = FILE; PRAGMA temp.journal_mode = OFF; PRAGMA temp.cache_size = -16384;";

static const char repair_tables[] =
    "CREATE TEMP TABLE span (file INTEGER, start INTEGER, stop INTEGER, PRIMARY KEY (file, start))"
    " WITHOUT ROWID;"
    "CREATE TEMP TABLE fact AS SELECT %lld AS now, %Q AS tag,"
    " CAST(ifnull(%Q, 'salvage-' || %Q) AS BLOB) AS owner, %lld AS ticket, %d AS has_lost_changes,"
    " %d AS has_quarantine;"
    "INSERT INTO loss (kind) SELECT 'recent_changes' FROM fact WHERE has_lost_changes;";

static int run(struct salvage *s, const char *sql)
{
    return repair_run(s->scratch, &sql, 1);
}

/* ---- What statements ask of the disk ---- */

static int on_progress(void *arg)
{
    struct salvage *s = arg;

    if (s->error == 0)
        s->error = s->disk.tick(s->disk.arg);
    return s->error;
}

static void sql_data_end(sqlite3_context *context, int count, sqlite3_value **values)
{
    struct salvage *s = sqlite3_user_data(context);
    const struct salvage_span span = {(uint64_t)sqlite3_value_int64(values[0]),
                                      (uint64_t)sqlite3_value_int64(values[1]),
                                      (uint64_t)sqlite3_value_int64(values[2])};
    uint64_t end = 0;

    (void)count;
    if (s->error == 0)
        s->error = s->disk.data_end(s->disk.arg, &span, &end);
    if (s->error == 0)
        sqlite3_result_int64(context, (int64_t)end);
    else
        sqlite3_result_error_code(context, SQLITE_INTERRUPT);
}

static int on_span(void *insert, const struct salvage_span *span)
{
    const int64_t values[] = {(int64_t)span->file, (int64_t)span->from, (int64_t)span->end};

    return span->file == 0 ? 0 : query_run(query_bind(insert, 3, values));
}

static int spans_list(struct salvage *s)
{
    sqlite3_stmt *insert;
    int rc =
        sqlite3_prepare_v2(s->scratch, "REPLACE INTO span VALUES (?1, ?2, ?3)", -1, &insert, NULL);

    if (rc == 0)
        rc = s->disk.list(s->disk.arg, on_span, insert);
    sqlite3_finalize(insert);
    return rc;
}

/* ---- The steps ---- */

static int scratch_format(struct salvage *s)
{
    struct tables tables = {0};
    int rc = run(s, pragmas);

    if (rc == 0)
        rc = db_create_tables(s->scratch, s->kind, s->now_ns);
    if (rc == 0)
        rc = tables_open(s->scratch, s->kind, &tables);
    if (rc == 0)
        rc = tables_upgrade(&tables, META_LEVEL_LAST);
    tables_close(&tables);
    return rc != 0 ? rc : run(s, salvage_report_schema);
}

/* The rows have the counts that triggers would add. */
static int scratch_fill(struct salvage *s, const struct source *source)
{
    sqlite3_db_config(s->scratch, SQLITE_DBCONFIG_ENABLE_TRIGGER, 0, NULL);
    const int rc = salvage_copy_rows(source, s->scratch, &s->findings.is_damaged);

    sqlite3_db_config(s->scratch, SQLITE_DBCONFIG_ENABLE_TRIGGER, 1, NULL);
    return rc;
}

/* As `volume check` does. -EUCLEAN: it finds a fault. */
static int scratch_check(struct salvage *s, const char **fault)
{
    struct tables tables = {0};
    struct fs_faults files = {0};
    struct bucket_faults buckets = {0};
    int rc = tables_open(s->scratch, s->kind, &tables);

    if (rc == 0)
        rc = tables.files != NULL ? fs_check(tables.files, &files)
                                  : buckets_check(tables.buckets, &buckets);
    tables_close(&tables);
    *fault = files.count > 0     ? files.first[0].what
             : buckets.count > 0 ? buckets.first[0].what
                                 : "a row that is missing or out of range";
    return rc == SQLITE_CORRUPT || rc == SQLITE_ERROR || files.count + buckets.count > 0 ? -EUCLEAN
                                                                                         : rc;
}

/* Only SQLite can tell whether the text of the old schema is usable. -EUCLEAN: it is not. */
static int old_try_open(struct salvage *s)
{
    const struct volume_disk disk = {.read = s->disk.read, .arg = s->disk.arg};
    struct db *db;
    const int result = db_open(&disk, s->kind, (struct db_time){0}, &db);

    if (result == 0)
        db_close(db);
    return damage_explains(result) ? -EUCLEAN : result;
}

static int old_note_origin(struct salvage *s)
{
    sqlite3_stmt *st;
    int rc = sqlite3_prepare_v2(s->scratch, "SELECT 1 FROM old_schema WHERE name = 'salvage_loss'",
                                -1, &st, NULL);

    if (rc == 0)
        rc = query_row(st, &s->old.is_salvaged);
    sqlite3_finalize(st);
    return rc;
}

static int scratch_repair(struct salvage *s, const struct source *source)
{
    const char *fault;
    char *sql = sqlite3_mprintf(repair_tables, (long long)s->now_ns, s->tag, s->owner, s->tag,
                                (long long)ticket_of_epoch(s->epoch), source->has_lost_changes,
                                s->level >= META_LEVEL_REVIVAL);
    int rc = sql != NULL ? run(s, sql) : SQLITE_NOMEM;

    sqlite3_free(sql);
    if (rc == 0)
        rc = sqlite3_create_function(s->scratch, "data_end", 3, SQLITE_UTF8, s, sql_data_end, NULL,
                                     NULL);
    if (rc == 0)
        rc = spans_list(s);
    if (rc == 0)
        rc = s->kind == MAP_VOLUME_BUCKETS ? buckets_repair(s->scratch, s->retained_ms)
                                           : fs_repair(s->scratch);
    if (rc == 0 && s->findings.is_staged)
        rc = run(s, "INSERT INTO loss SELECT * FROM salvage_loss");
    if (rc == 0)
        rc = run(s, salvage_report_store);
    if (rc == 0 && (rc = scratch_check(s, &fault)) == -EUCLEAN)
        log_error("salvage", "the result has %s", fault);
    return rc;
}

static int rebuild_from(struct salvage *s, const struct source *source)
{
    const char *fault;

    s->old = (struct salvage_place){.generation = source->header.generation,
                                    .watermark = source->header.watermark,
                                    .staged_at = source->header.staged_at,
                                    .pages = source->pages};
    s->findings = (struct salvage_findings){
        .is_damaged = source->unreadable_blocks > 0 || source->has_bad_header ||
                      source->has_bad_preamble || source->has_lost_changes,
        .is_staged = source->header.staged_at != 0,
        .unreadable_blocks = source->unreadable_blocks};
    if (source->pages == 0)
        return 0;
    int rc = scratch_fill(s, source);
    if (rc == 0)
        rc = old_note_origin(s);
    if (rc == 0 && !s->findings.is_damaged)
        rc = scratch_check(s, &fault);
    if (rc == 0 && !s->findings.is_damaged && !s->findings.is_staged)
        rc = old_try_open(s);
    s->findings.is_damaged = s->findings.is_damaged || rc == -EUCLEAN;
    if ((rc == 0 || rc == -EUCLEAN) && s->findings.is_damaged)
        rc = scratch_repair(s, source);
    s->findings.is_damaged = s->findings.is_damaged || s->findings.is_staged;
    return rc;
}

int salvage_rebuild(struct salvage *s)
{
    struct source source;
    int rc = salvage_source_open(&source, &s->disk);

    s->error = 0;
    if (rc == 0)
        rc = scratch_format(s);
    sqlite3_progress_handler(s->scratch, TICK_INSTRUCTIONS, on_progress, s);
    if (rc == 0)
        rc = run(s, "BEGIN");
    if (rc == 0)
        rc = rebuild_from(s, &source);
    if (rc == 0)
        rc = run(s, "COMMIT");
    sqlite3_progress_handler(s->scratch, 0, NULL, NULL);
    salvage_source_close(&source);
    return s->error != 0 ? s->error : rc;
}
