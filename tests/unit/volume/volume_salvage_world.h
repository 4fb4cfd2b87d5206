/* A volume in memory that can be damaged, salvaged and put back as it was. SQLite itself says what
 * each page of the intact database holds. */

#ifndef TESTS_VOLUME_SALVAGE_WORLD_H
#define TESTS_VOLUME_SALVAGE_WORLD_H

#include "tests/unit/volume/volume_lossy.h"

#include <stdio.h>

#include "meta/level.h"
#include "volume/db.h"
#include "volume/layout.h"
#include "volume/salvage/salvage.h"

enum {
    WAL_BLOCK = LAYOUT_WAL_BEGIN / VFS_BLOCK,
    DB_BLOCK = LAYOUT_DB_BEGIN / VFS_BLOCK,
    PAGES_MAX = 400,
    FILES_MAX = 600,
    LINES_MAX = 400,
    NAME_BYTES = 1100,
};

#define NOW (INT64_C(1700000000) * 1000000000)

enum damage { LOST, GARBAGE, DAMAGES };

struct world {
    enum map_volume_kind kind;
    struct prng prng;
    struct lossy disk, intact;
    uint64_t lost_from, lost_end; /* blocks; each until it is written */
    uint64_t writes_left;         /* then the salvage dies in the middle of one */
    int read_error;
    bool is_full;             /* but for one block and the reserve */
    uint64_t data[FILES_MAX]; /* bytes that each file has on the disks */

    struct vfs *vfs;
    struct tables tables;
    uint8_t memory[TABLES_REPLY_MAX];

    uint32_t pages_count;
    struct page_use {
        char tree[40], type[12]; /* empty: it is free */
        uint32_t rows;
    } pages[PAGES_MAX];

    bool is_mixed; /* the cluster is below feature level 6 */
    struct salvage_findings findings;
    uint32_t lines_count;
    struct line {
        const char *kind;
        char name[NAME_BYTES], bucket[64], after[NAME_BYTES], before[NAME_BYTES], command[256];
    } lines[LINES_MAX];
};

/* ---- The volume ---- */

static sqlite3 *world_db(struct world *w)
{
    return vfs_db(w->vfs);
}

static void sql(struct world *w, const char *text)
{
    if (sqlite3_exec(world_db(w), text, NULL, NULL, NULL) != SQLITE_OK)
        fail_msg("%s: %s", text, sqlite3_errmsg(world_db(w)));
}

static int64_t sql_number(struct world *w, const char *format, ...)
{
    sqlite3_stmt *st;
    va_list args;

    va_start(args, format);
    char *text = sqlite3_vmprintf(format, args);
    va_end(args);
    assert_int_equal(sqlite3_prepare_v2(world_db(w), text, -1, &st, NULL), SQLITE_OK);
    const int64_t number = sqlite3_step(st) == SQLITE_ROW ? sqlite3_column_int64(st, 0) : 0;
    assert_int_equal(sqlite3_finalize(st), SQLITE_OK);
    sqlite3_free(text);
    return number;
}

static int world_open_vfs(struct world *w)
{
    const struct volume_disk disk = {
        .read = lossy_read, .write = lossy_write, .arg = &w->disk, .object_size = 128 << 10};

    return vfs_open(&disk, &w->vfs);
}

static void world_open(struct world *w)
{
    assert_int_equal(world_open_vfs(w), 0);
    assert_int_equal(tables_open(world_db(w), w->kind, &w->tables), 0);
}

static void world_close(struct world *w)
{
    tables_close(&w->tables);
    w->tables = (struct tables){0};
    vfs_close(w->vfs);
}

/* It is open, and has the tables of the first release. */
static struct world *world_create(enum map_volume_kind kind)
{
    struct world *w = mem_zalloc(sizeof(*w));

    w->kind = kind;
    w->writes_left = UINT64_MAX;
    prng_init(&w->prng, 1);
    w->disk = (struct lossy){.p = &w->prng, .calls_left = UINT64_MAX};
    hash_init(&w->disk.blocks, 0);
    hash_init(&w->intact.blocks, 0);
    assert_int_equal(world_open_vfs(w), 0);
    sql(w, "BEGIN");
    assert_int_equal(db_create_tables(world_db(w), kind, NOW), 0);
    sql(w, "COMMIT");
    return w;
}

static void world_upgrade(struct world *w)
{
    assert_int_equal(tables_open(world_db(w), w->kind, &w->tables), 0);
    assert_int_equal(tables_upgrade(&w->tables, META_LEVEL_LAST), 0);
}

static void world_destroy(struct world *w)
{
    lossy_free(&w->disk);
    lossy_free(&w->intact);
    free(w);
}

static void disk_copy(struct lossy *to, const struct lossy *from)
{
    lossy_free(to);
    hash_init(&to->blocks, 0);
    for (uint64_t i = 0; i <= from->blocks.mask; i++) {
        for (struct hash_link *l = from->blocks.buckets[i]; l != NULL; l = l->next)
            memcpy(lossy_at(to, l->key), container_of(l, struct lossy_block, by_number)->data,
                   VFS_BLOCK);
    }
}

/* Closes it. world_reset() comes back to this. */
static void world_keep(struct world *w)
{
    sqlite3_stmt *st;

    w->pages_count = (uint32_t)sql_number(w, "PRAGMA page_count");
    assert_true(w->pages_count < PAGES_MAX);
    sqlite3_prepare_v2(world_db(w), "SELECT pageno, name, pagetype, ncell FROM dbstat", -1, &st,
                       NULL);
    while (sqlite3_step(st) == SQLITE_ROW) {
        struct page_use *page = &w->pages[sqlite3_column_int(st, 0)];
        snprintf(page->tree, sizeof(page->tree), "%s", sqlite3_column_text(st, 1));
        snprintf(page->type, sizeof(page->type), "%s", sqlite3_column_text(st, 2));
        page->rows = strcmp(page->type, "overflow") == 0 ? 1 : (uint32_t)sqlite3_column_int(st, 3);
    }
    assert_int_equal(sqlite3_finalize(st), SQLITE_OK);
    world_close(w);
    disk_copy(&w->intact, &w->disk);
}

/* The WAL is empty but for a page that nobody needs. */
static void world_checkpoint(struct world *w)
{
    sql(w, "PRAGMA wal_checkpoint(TRUNCATE); REPLACE INTO caller VALUES (1, 1, random())");
}

static void world_reset(struct world *w)
{
    disk_copy(&w->disk, &w->intact);
    w->lost_from = w->lost_end = 0;
}

static void world_damage(struct world *w, uint64_t block, uint64_t count, enum damage how)
{
    for (uint64_t i = 0; i < count * VFS_BLOCK; i += 8)
        put_u64(lossy_at(&w->disk, block + i / VFS_BLOCK) + i % VFS_BLOCK, prng_next(&w->prng));
    if (how == LOST) {
        w->lost_from = block;
        w->lost_end = block + count;
    }
}

static uint32_t page_find(const struct world *w, const char *tree, const char *type)
{
    for (uint32_t page = 1; page <= w->pages_count; page++) {
        if (strcmp(w->pages[page].tree, tree) == 0 && strcmp(w->pages[page].type, type) == 0)
            return page;
    }
    fail_msg("%s has no %s page", tree, type);
    return 0;
}

/* The first page of its tree and type stands for the others. */
static bool page_is_sample(const struct world *w, uint32_t page)
{
    return page_find(w, w->pages[page].tree, w->pages[page].type) == page;
}

/* ---- The salvage's disk ---- */

static int salvage_read(void *arg, void *buf, uint64_t offset, uint32_t len)
{
    struct world *w = arg;

    if (offset / VFS_BLOCK < w->lost_end && (offset + len) / VFS_BLOCK > w->lost_from)
        return w->read_error != 0 ? w->read_error : -ENODATA;
    return lossy_read(&w->disk, buf, offset, len);
}

static void disk_zero(struct world *w, uint64_t first, uint64_t end, bool dies)
{
    for (uint64_t i = 0; i <= w->disk.blocks.mask; i++) {
        for (struct hash_link *l = w->disk.blocks.buckets[i], *next; l != NULL; l = next) {
            next = l->next;
            if (l->key < first || l->key >= end || (dies && prng_chance(&w->prng, 1, 2)))
                continue;
            hash_remove(&w->disk.blocks, l);
            free(container_of(l, struct lossy_block, by_number));
        }
    }
}

static int salvage_write(void *arg, const void *buf, uint64_t offset, uint64_t len)
{
    struct world *w = arg;
    const uint64_t first = offset / VFS_BLOCK, end = (offset + len) / VFS_BLOCK;
    const bool dies = w->writes_left-- == 0;

    if (buf == NULL)
        disk_zero(w, first, end, dies);
    for (uint64_t i = 0; buf != NULL && i < end - first; i++) {
        if (!dies || prng_chance(&w->prng, 1, 2))
            memcpy(lossy_at(&w->disk, first + i), (const uint8_t *)buf + i * VFS_BLOCK, VFS_BLOCK);
    }
    if (!dies && first <= w->lost_from && end > w->lost_from)
        w->lost_from = end < w->lost_end ? end : (w->lost_end = 0);
    if (!dies && first < w->lost_end && end >= w->lost_end)
        w->lost_end = first;
    return dies ? -EINTR : 0;
}

static int salvage_stage(void *arg, const void *buf, uint64_t offset, uint64_t len)
{
    const struct world *w = arg;
    const int result = salvage_write(arg, buf, offset, w->is_full ? VFS_BLOCK : len);

    return w->is_full ? -ENOSPC : result;
}

/* As the disks do, it also names files that have nothing. */
static int salvage_list(void *arg, int (*found)(void *context, const struct salvage_span *span),
                        void *context)
{
    const struct world *w = arg;
    int result = 0;

    for (uint64_t file = 0; file < FILES_MAX && result == 0; file++) {
        if (w->data[file] > 0 || file % 7 == 0)
            result = found(context, &(struct salvage_span){file, 0, UINT64_C(4) << 30});
    }
    return result;
}

static int salvage_data_end(void *arg, const struct salvage_span *span, uint64_t *out)
{
    *out = ((const struct world *)arg)->data[span->file];
    return 0;
}

static int salvage_tick(void *arg)
{
    (void)arg;
    return 0;
}

/* ---- Salvaging ---- */

static void line_add(void *arg, const struct salvage_loss *loss)
{
    struct world *w = arg;

    assert_true(w->lines_count < LINES_MAX);
    struct line *line = &w->lines[w->lines_count++];
    *line = (struct line){.kind = loss->kind};
    for (const struct salvage_field *f = loss->fields; f < loss->fields + loss->fields_count; f++) {
        char *to = strcmp(f->name, "path") == 0 || strcmp(f->name, "key") == 0 ? line->name
                   : strcmp(f->name, "bucket") == 0                            ? line->bucket
                   : strcmp(f->name, "command") == 0                           ? line->command
                   : strcmp(f->name, "after") == 0                             ? line->after
                   : strcmp(f->name, "before") == 0                            ? line->before
                                                                               : NULL;
        if (to != NULL)
            memcpy(to, f->text.base, f->text.len);
    }
}

static int world_salvage(struct world *w, bool is_dry)
{
    struct salvage s = {.disk = {.read = salvage_read,
                                 .write = is_dry ? NULL : salvage_write,
                                 .stage = is_dry ? NULL : salvage_stage,
                                 .list = salvage_list,
                                 .data_end = salvage_data_end,
                                 .tick = salvage_tick,
                                 .arg = w,
                                 .size = UINT64_C(1) << 45,
                                 .unit = VFS_BLOCK},
                        .kind = w->kind,
                        .name = "home",
                        .level = w->is_mixed ? META_LEVEL_REVIVAL - 1 : META_LEVEL_LAST,
                        .now_ns = NOW,
                        .epoch = 1,
                        .retained_ms = NOW / 1000000 * 2,
                        .tag = "0a0b0c0d"};

    assert_int_equal(
        sqlite3_open_v2("scratch", &s.scratch, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE, "memdb"),
        SQLITE_OK);
    int result = salvage_rebuild(&s);
    if (result == 0 && !is_dry)
        result = salvage_install(&s);
    w->findings = s.findings;
    w->lines_count = 0;
    if (result == 0)
        assert_int_equal(salvage_losses(&s, line_add, w), 0);
    assert_int_equal(sqlite3_close(s.scratch), SQLITE_OK);
    return result;
}

/* Salvages it, and opens the result, which SQLite finds sound too. */
static void world_recover(struct world *w)
{
    assert_int_equal(world_salvage(w, false), 0);
    assert_true(w->lost_from >= w->lost_end);
    world_open(w);
    assert_true(sql_number(w, "SELECT integrity_check = 'ok' FROM pragma_integrity_check"));
}

/* Of the first line of that kind; "" if there is none. */
static inline const char *reported_command(const struct world *w, const char *kind)
{
    for (const struct line *l = w->lines; l < w->lines + w->lines_count; l++) {
        if (strcmp(l->kind, kind) == 0)
            return l->command;
    }
    return "";
}

/* `name` NULL: any line of that kind. */
static bool is_reported(const struct world *w, const char *kind, const char *bucket,
                        const char *name)
{
    for (const struct line *l = w->lines; l < w->lines + w->lines_count; l++) {
        if (strcmp(l->kind, kind) == 0 && (bucket == NULL || strcmp(l->bucket, bucket) == 0) &&
            (name == NULL || strcmp(l->name, name) == 0))
            return true;
    }
    return false;
}

#endif /* TESTS_VOLUME_SALVAGE_WORLD_H */
