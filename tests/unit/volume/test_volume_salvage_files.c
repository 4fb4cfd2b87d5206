/* Salvaging a file system: each page is damaged in turn, and the result compared with a model. */

#include "tests/unit/volume/volume_salvage_world.h"

enum { FOLDERS = 4, FILES = 150, PATH_BYTES = 300, DATA_BYTES = 10000 };

static struct model {
    uint64_t file, size;
    char path[PATH_BYTES];
    bool is_inline, is_removed;
} model[FOLDERS + FILES];

static struct fs_reply ask(struct world *w, struct fs_request request)
{
    struct fs_reply reply;

    request.now_ns = request.stamp_ns = NOW;
    assert_int_equal(fs_execute(w->tables.files, &request, &reply, w->memory), 0);
    return reply;
}

static uint64_t make(struct world *w, enum fs_op op, uint64_t folder, const char *name)
{
    const struct fs_reply reply = ask(w, (struct fs_request){.op = op,
                                                             .file = folder,
                                                             .name = text_slice(name),
                                                             .set_mask = FS_SET_MODE,
                                                             .set.mode = 0755});

    assert_int_equal(reply.status, 0);
    return reply.attr.file;
}

static void file_write(struct world *w, struct model *m, uint64_t size, bool is_inline)
{
    static const char bytes[FS_INLINE_MAX] = "inline";
    const struct fs_request written = {
        .op = FS_WRITTEN, .file = m->file, .len = size, .text = {bytes, is_inline ? size : 0}};

    assert_int_equal(ask(w, written).status, 0);
    m->size = size;
    m->is_inline = is_inline;
    w->data[m->file] = is_inline ? 0 : size;
}

static void file_remove(struct world *w, size_t i)
{
    const struct fs_request request = {.op = FS_REMOVE,
                                       .file = model[i % FOLDERS].file,
                                       .name = text_slice(strrchr(model[i].path, '/') + 1)};

    assert_int_equal(ask(w, request).status, 0);
    model[i].is_removed = true;
}

/* The first half of the files is removed, which leaves free pages. Half of those are freed too. */
static void fill(struct world *w, bool has_inline)
{
    memset(model, 0, sizeof(model));
    sql(w, "BEGIN");
    for (size_t i = 0; i < COUNT_OF(model); i++) {
        struct model *m = &model[i], *folder = &model[i % FOLDERS];
        char name[128];
        snprintf(name, sizeof(name), "%0*zu", i < FOLDERS ? 1 : 100, i);
        snprintf(m->path, sizeof(m->path), "%.2s/%s", i < FOLDERS ? "" : folder->path, name);
        m->file =
            i < FOLDERS ? make(w, FS_MKDIR, FS_ROOT, name) : make(w, FS_CREATE, folder->file, name);
        if (i >= FOLDERS && i % 3 == 1)
            file_write(w, m, DATA_BYTES + i, false);
        else if (i >= FOLDERS && i % 3 == 2 && has_inline)
            file_write(w, m, i % 30 == 2 ? FS_INLINE_MAX : 400, true);
    }
    sql(w, "COMMIT; BEGIN");
    for (size_t i = FOLDERS; i < FILES / 2; i++) {
        file_remove(w, i);
        if (i % 2 == 0)
            assert_int_equal(fs_garbage_done(w->tables.files, model[i].file), 0);
        if (i % 2 == 0)
            w->data[model[i].file] = 0;
    }
    sql(w, "COMMIT");
}

static struct world *world_filled(void)
{
    struct world *w = world_create(MAP_VOLUME_FILES);

    world_upgrade(w);
    fill(w, true);
    world_checkpoint(w);
    return w;
}

static struct fs_reply look_up(struct world *w, const char *path)
{
    struct fs_reply reply = {.attr.file = FS_ROOT};

    for (const char *at = path; *at == '/' && reply.status == 0;) {
        const struct slice name = {at + 1, strcspn(at + 1, "/")};
        reply = ask(w, (struct fs_request){.op = FS_LOOKUP, .file = reply.attr.file, .name = name});
        at += 1 + name.len;
    }
    return reply;
}

/* It is as it was, or the report says otherwise and nobody but root can read what is left. */
static bool file_is_intact(struct world *w, const struct model *m)
{
    const struct fs_reply found = look_up(w, m->path);
    char kept[64];

    snprintf(kept, sizeof(kept), "/lost+found/#%llu", (unsigned long long)m->file);
    if (found.status == 0 && found.attr.mode == 0755) {
        assert_int_equal(found.attr.file, m->file);
        assert_true(found.attr.type == FS_FOLDER || found.attr.size == m->size);
        assert_int_equal(sql_number(w, "SELECT count(*) FROM inline WHERE file = %lld", m->file),
                         m->is_inline);
        return true;
    }
    if (found.status == 0) {
        assert_true(is_reported(w, "attributes", NULL, m->path));
        assert_int_equal(found.attr.mode & 077, 0);
        assert_true(found.attr.type == FS_FOLDER || found.attr.size == m->size);
    } else if (look_up(w, kept).status == 0) {
        assert_true(is_reported(w, "found", NULL, kept) && is_reported(w, "names", NULL, NULL));
        assert_int_equal(look_up(w, "/lost+found").attr.mode, 0700);
    } else {
        assert_true(is_reported(w, "file", NULL, m->path) || is_reported(w, "names", NULL, NULL));
        assert_int_equal(w->data[m->file], 0);
    }
    return false;
}

/* Returns how many files are not as they were. Closes the volume. */
static uint32_t compare_with_model(struct world *w)
{
    struct fs_faults faults;
    uint32_t affected = 0;

    assert_int_equal(fs_check(w->tables.files, &faults), 0);
    assert_int_equal(faults.count, 0);
    for (const struct model *m = model; m < model + COUNT_OF(model); m++) {
        if (m->is_removed)
            assert_int_not_equal(look_up(w, m->path).status, 0);
        else
            affected += !file_is_intact(w, m);
        if (w->data[m->file] > 0)
            assert_int_equal(sql_number(w,
                                        "SELECT (%lld IN (SELECT file FROM node))"
                                        " + (%d AND %lld IN (SELECT file FROM garbage))",
                                        m->file, m->is_removed, m->file),
                             1);
    }
    assert_true(make(w, FS_CREATE, FS_ROOT, "new") > model[COUNT_OF(model) - 1].file);
    world_close(w);
    return affected;
}

/* Names are in an index too, and tables with rowids have rows only in their leaves. */
static uint32_t rows_at_stake(const struct page_use *page)
{
    const bool matters = strcmp(page->tree, "node") == 0 || strcmp(page->tree, "inline") == 0;

    return matters && strcmp(page->type, "internal") != 0 ? page->rows : 0;
}

static void damage_each_page(struct world *w, enum damage how, bool is_thorough)
{
    uint32_t affected = 0;

    world_keep(w);
    for (uint32_t page = 1; page <= w->pages_count; page++) {
        const struct page_use *use = &w->pages[page];
        if (!is_thorough && !page_is_sample(w, page))
            continue;
        world_reset(w);
        world_damage(w, DB_BLOCK + page - 1, 1, how);
        world_recover(w);
        const bool is_unused = use->tree[0] == '\0' || strcmp(use->tree, "caller") == 0;
        assert_true(w->findings.is_damaged || (how == GARBAGE && is_unused));
        const uint32_t count = compare_with_model(w);
        if (count > rows_at_stake(use))
            fail_msg("%s page %u of %s costs %u files", use->type, page, use->tree, count);
        affected += count;
    }
    assert_true(affected >= (is_thorough ? FILES / 2 : 1));
    world_destroy(w);
}

static void a_lost_page_costs_only_its_own_rows(void **state)
{
    struct world *w = world_filled();

    (void)state;
    assert_true(sql_number(w, "PRAGMA freelist_count") > 1);
    damage_each_page(w, LOST, true);
}

static void so_does_a_malformed_one(void **state)
{
    (void)state;
    damage_each_page(world_filled(), GARBAGE, false);
}

static void so_does_one_of_the_first_release(void **state)
{
    struct world *w = world_create(MAP_VOLUME_FILES);

    (void)state;
    assert_int_equal(tables_open(world_db(w), w->kind, &w->tables), 0);
    fill(w, false);
    sql(w, "DROP TABLE inline; DROP TABLE hole; ALTER TABLE node DROP COLUMN holes;"
           "DROP TABLE lock_holder; DROP TABLE lock_range; DROP TABLE lock_client;"
           "DROP TABLE lock_total; DROP TABLE lock_fence");
    world_checkpoint(w);
    damage_each_page(w, LOST, false);
}

/* Volumes zero their free pages. This one does not. */
static void free_pages_do_not_bring_removed_files_back(void **state)
{
    struct world *w = world_create(MAP_VOLUME_FILES);

    (void)state;
    world_upgrade(w);
    sql(w, "PRAGMA secure_delete = OFF");
    fill(w, true);
    world_checkpoint(w);
    world_keep(w);
    world_damage(w, DB_BLOCK + page_find(w, "entry", "internal") - 1, 1, LOST);
    world_damage(w, DB_BLOCK + page_find(w, "inline", "internal") - 1, 1, GARBAGE);
    world_recover(w);
    assert_int_equal(w->lines_count, 0);
    assert_int_equal(compare_with_model(w), 0);
    world_destroy(w);
}

static void an_intact_volume_is_not_changed(void **state)
{
    struct world *w = world_filled();

    (void)state;
    world_keep(w);
    world_recover(w);
    assert_false(w->findings.is_damaged);
    for (uint64_t block = DB_BLOCK; block < DB_BLOCK + w->pages_count; block++)
        assert_memory_equal(lossy_at(&w->disk, block), lossy_at(&w->intact, block), VFS_BLOCK);
    assert_int_equal(compare_with_model(w), 0);
    world_destroy(w);
}

static void lost_headers_cost_nothing(void **state)
{
    struct world *w = world_filled();

    (void)state;
    file_remove(w, FILES);
    world_keep(w);
    for (uint32_t i = 0; i < 3 * DAMAGES; i++) {
        world_reset(w);
        world_damage(w, i % 3 == 1, 1 + (i % 3 == 2), i / 3);
        world_recover(w);
        assert_true(w->findings.is_damaged);
        assert_int_equal(w->lines_count, 0);
        assert_int_equal(compare_with_model(w), 0);
    }
    world_destroy(w);
}

static void files_whose_names_are_lost_twice_go_to_lost_and_found(void **state)
{
    struct world *w = world_filled();

    (void)state;
    world_keep(w);
    for (uint32_t page = 1; page <= w->pages_count; page++) {
        if (strncmp(w->pages[page].tree, "entry", 5) == 0)
            world_damage(w, DB_BLOCK + page - 1, 1, GARBAGE);
    }
    world_recover(w);
    assert_int_equal(sql_number(w, "SELECT count(*) FROM node"), 2 + 2 * FOLDERS + FILES / 2);
    assert_int_equal(compare_with_model(w), FOLDERS + FOLDERS + FILES / 2);
    world_destroy(w);
}

/* As when an object is lost: the schema and every root. */
static void leaves_are_recognised_without_any_root(void **state)
{
    struct world *w = world_filled();
    uint32_t at_stake = 0;

    (void)state;
    const uint32_t count = (uint32_t)sql_number(w, "SELECT max(rootpage) FROM sqlite_schema");
    world_keep(w);
    for (uint32_t page = 1; page <= count; page++)
        at_stake += rows_at_stake(&w->pages[page]);
    world_damage(w, DB_BLOCK, count, LOST);
    world_recover(w);
    assert_true(compare_with_model(w) <=
                at_stake + w->pages[page_find(w, "entry", "internal")].rows);
    world_destroy(w);
}

/* It does not matter whether a flip is found, but a salvage must leave a consistent volume. */
static void any_flipped_bit_leaves_a_consistent_volume(void **state)
{
    struct world *w = world_filled();
    uint32_t damaged = 0;

    (void)state;
    world_keep(w);
    for (uint64_t i = 0; i < number_from("FLIPS", 30); i++) {
        struct fs_faults faults;
        const uint64_t at = prng_below(&w->prng, 200), page = prng_below(&w->prng, w->pages_count);
        world_reset(w);
        lossy_at(&w->disk, DB_BLOCK + page)[i % 4 == 0 ? at / 10 : VFS_BLOCK - 1 - at] ^=
            (uint8_t)(1 << i % 7);
        world_recover(w);
        assert_int_equal(fs_check(w->tables.files, &faults), 0);
        assert_int_equal(faults.count, 0);
        damaged += w->findings.is_damaged;
        world_close(w);
    }
    assert_true(damaged > 5);
    world_destroy(w);
}

static void contradicting_rows_are_repaired(void **state)
{
    struct world *w = world_filled();
    struct fs_faults faults;

    (void)state;
    make(w, FS_MKDIR, FS_ROOT, "lost+found"); /* which everybody may read */
    sql(w, "UPDATE entry SET folder = 3 WHERE file = 2; UPDATE entry SET folder = 2 WHERE file = 3;"
           "INSERT INTO entry VALUES (5, x'41', 4, 1); UPDATE total SET files = 1, file_last = 7");
    world_close(w);
    world_recover(w);
    assert_int_equal(fs_check(w->tables.files, &faults), 0);
    assert_int_equal(faults.count, 0);
    assert_true(is_reported(w, "found", NULL, "/lost+found.0a0b0c0d/#2"));
    assert_int_equal(look_up(w, "/lost+found.0a0b0c0d/#3").attr.file, 3);
    world_close(w);
    world_destroy(w);
}

static void removed_files_that_were_open_get_no_name_again(void **state)
{
    struct world *w = world_filled();

    (void)state;
    for (size_t i = FILES; i < FILES + 3; i++) {
        ask(w, (struct fs_request){.op = FS_OPEN, .file = model[i].file, .lock.client = 1});
        file_remove(w, i);
    }
    assert_int_equal(sql_number(w, "SELECT count(*) FROM node WHERE links = 0"), 3);
    world_checkpoint(w);
    world_keep(w);
    world_damage(w, DB_BLOCK + page_find(w, "open", "leaf") - 1, 1, LOST);
    world_recover(w);
    assert_int_equal(w->lines_count, 0);
    assert_int_equal(compare_with_model(w), 0);
    world_destroy(w);
}

static void extended_attributes_are_kept_or_reported(void **state)
{
    static const char value[FS_XATTR_VALUE_MAX] = "value";
    struct world *w = world_filled();

    (void)state;
    for (size_t i = FILES / 2; i < FILES; i++)
        assert_int_equal(ask(w, (struct fs_request){.op = FS_XATTR_SET,
                                                    .file = model[i].file,
                                                    .name = {"name", 4},
                                                    .text = {value, i % 20 ? 200 : sizeof(value)}})
                             .status,
                         0);
    world_checkpoint(w);
    world_keep(w);
    for (int is_leaf = 0; is_leaf < 2; is_leaf++) {
        const uint32_t page = page_find(w, "xattr", is_leaf ? "leaf" : "internal");
        world_reset(w);
        world_damage(w, DB_BLOCK + page - 1, 1, LOST);
        world_recover(w);
        assert_true(is_reported(w, "extended_attributes", NULL, NULL));
        assert_int_equal(sql_number(w, "SELECT count(*) FROM xattr"),
                         FILES / 2 - (is_leaf ? w->pages[page].rows : 0));
        assert_int_equal(compare_with_model(w), 0);
    }
    world_destroy(w);
}

/* ---- The WAL ---- */

enum { COMMITS = 40 };

/* Each commit adds a file with data. Returns the first one's number. */
static uint64_t add_commits(struct world *w, bool is_packed)
{
    uint64_t first = 0;

    if (is_packed)
        vfs_pack_wal(w->vfs);
    world_checkpoint(w);
    for (int i = 0; i < COMMITS; i++) {
        struct model m;
        snprintf(m.path, sizeof(m.path), "late%d", i);
        sql(w, "BEGIN");
        m.file = make(w, FS_CREATE, FS_ROOT, m.path);
        file_write(w, &m, DATA_BYTES, false);
        sql(w, "COMMIT");
        first = i == 0 ? m.file : first;
    }
    return first;
}

/* Returns how many of those files have their name. The others are in lost+found. */
static int64_t recover_commits(struct world *w, uint64_t first)
{
    world_recover(w);
    assert_true(is_reported(w, "recent_changes", NULL, NULL));
    assert_int_equal(sql_number(w, "SELECT count(*) FROM node WHERE file >= %lld AND size = %d",
                                first, DATA_BYTES),
                     COMMITS);
    const int64_t named =
        sql_number(w, "SELECT count(*) FROM entry WHERE CAST(name AS TEXT) LIKE 'late%%'");
    assert_true(make(w, FS_CREATE, FS_ROOT, "newer") >= first + COMMITS);
    assert_int_equal(compare_with_model(w), 0);
    return named;
}

static void a_damaged_wal_closes_the_root_directory(void **state)
{
    const struct fs_request by_owner = {
        .op = FS_LOOKUP, .cred.uid = 1000, .file = FS_ROOT, .name = text_slice("absent")};
    struct world *w = world_filled();

    (void)state;
    sql(w, "UPDATE node SET uid = 1000, mode = 1533 WHERE file = 1"); /* 02775 */
    add_commits(w, true);
    assert_int_equal(ask(w, by_owner).status, -ENOENT);
    world_keep(w);
    world_damage(w, WAL_BLOCK, 1, LOST);
    world_recover(w);
    assert_int_equal(ask(w, by_owner).status, -EACCES);
    assert_string_equal(reported_command(w, "root"),
                        "skerry volume set home --uid 1000 --mode 2775");
    world_close(w);
    world_destroy(w);
}

static void a_damaged_wal_ends_early_and_later_data_is_kept(void **state)
{
    (void)state;
    for (int is_packed = 0; is_packed < 2; is_packed++) {
        struct world *w = world_filled();
        const uint64_t first = add_commits(w, is_packed), step = is_packed ? 1 : 20;
        int64_t before = -1;
        world_keep(w);
        for (uint64_t i = 0; i < 6; i++) {
            world_reset(w);
            world_damage(w, WAL_BLOCK + i * step, 1, i % DAMAGES);
            const int64_t named = recover_commits(w, first);
            assert_true(named >= before && named < COMMITS);
            before = named;
        }
        assert_true(before > 0);
        world_destroy(w);
    }
}

static void what_a_damaged_wal_has_written_into_a_hole_is_data(void **state)
{
    struct world *w = world_filled();
    const uint64_t file = make(w, FS_CREATE, FS_ROOT, "sparse");

    (void)state;
    ask(w, (struct fs_request){
               .op = FS_SETATTR, .file = file, .set_mask = FS_SET_SIZE, .set.size = 1 << 20});
    add_commits(w, true);
    w->data[file] = DATA_BYTES;
    world_keep(w);
    world_damage(w, WAL_BLOCK + 1, 1, LOST);
    world_recover(w);
    assert_int_equal(ask(w, (struct fs_request){.op = FS_SEEK, .file = file, .plus = true}).offset,
                     12288);
    assert_int_equal(compare_with_model(w), 0);
    world_destroy(w);
}

static void the_start_of_a_checkpointed_wal_does_not_undo_its_end(void **state)
{
    struct world *w = world_filled();
    const uint64_t first = add_commits(w, true);

    (void)state;
    sql(w, "PRAGMA wal_checkpoint");
    world_keep(w);
    world_damage(w, WAL_BLOCK + 6, 1, LOST);
    assert_int_equal(recover_commits(w, first), COMMITS);
    world_destroy(w);
}

static void a_file_of_zeros_outlasts_a_damaged_wal(void **state)
{
    struct world *w = world_filled();
    const struct model *m = &model[FILES + 1];

    (void)state;
    assert_true(w->data[m->file] > 0);
    w->data[m->file] = 0;
    const uint64_t first = add_commits(w, true);
    world_keep(w);
    world_damage(w, WAL_BLOCK + 2, 1, LOST);
    recover_commits(w, first);
    assert_true(is_reported(w, "zeros", NULL, m->path));
    assert_false(is_reported(w, "zeros", NULL, model[FILES - 2].path));
    world_destroy(w);
}

static void a_torn_commit_is_no_damage(void **state)
{
    (void)state;
    for (int i = 0; i < 8; i++) {
        struct world *w = world_filled();
        add_commits(w, i % 2);
        sql(w, "BEGIN; UPDATE node SET atime = random()");
        prng_init(&w->prng, (uint64_t)i);
        w->disk.calls_left = 0;
        assert_int_not_equal(sqlite3_exec(world_db(w), "COMMIT", NULL, NULL, NULL), SQLITE_OK);
        world_close(w);
        w->disk.failed = false;
        w->disk.calls_left = UINT64_MAX;
        assert_int_equal(world_salvage(w, true), 0);
        assert_false(w->findings.is_damaged);
        world_destroy(w);
    }
}

/* ---- Interruptions ---- */

static bool has_blocks_beyond_database(const struct world *w)
{
    for (uint64_t i = 0; i <= w->disk.blocks.mask; i++) {
        for (struct hash_link *l = w->disk.blocks.buckets[i]; l != NULL; l = l->next) {
            if (l->key >= DB_BLOCK + PAGES_MAX)
                return true;
        }
    }
    return false;
}

static void a_full_pool_leaves_the_volume_as_it_was(void **state)
{
    struct world *w = world_filled();

    (void)state;
    world_keep(w);
    world_damage(w, DB_BLOCK + page_find(w, "node", "leaf") - 1, 1, LOST);
    w->is_full = true;
    assert_int_equal(world_salvage(w, false), -ENOSPC);
    assert_false(has_blocks_beyond_database(w));
    for (uint64_t block = 0; block < 2; block++)
        assert_memory_equal(lossy_at(&w->disk, block), lossy_at(&w->intact, block), VFS_BLOCK);
    world_destroy(w);
}

/* It may be the rest of an older database. */
static void what_lies_behind_an_intact_database_is_kept(void **state)
{
    struct world *w = world_filled();

    (void)state;
    world_keep(w);
    world_damage(w, DB_BLOCK + PAGES_MAX, 1, GARBAGE);
    assert_int_equal(world_salvage(w, false), 0);
    assert_false(w->findings.is_damaged);
    assert_true(has_blocks_beyond_database(w));
    world_destroy(w);
}

static void a_salvage_may_die_in_any_write(void **state)
{
    struct world *w = world_filled();
    uint32_t staged = 0;

    (void)state;
    world_keep(w);
    const uint64_t block = DB_BLOCK + page_find(w, "node", "leaf") - 1;
    world_damage(w, block, 1, LOST);
    world_recover(w);
    const uint32_t lines = w->lines_count, affected = compare_with_model(w);
    assert_true(affected > 0);
    for (uint64_t writes = 0; writes < 8; writes++) {
        world_reset(w);
        world_damage(w, block, 1, LOST);
        w->writes_left = writes;
        const bool is_cleanup = writes == 7;
        assert_int_equal(world_salvage(w, false), is_cleanup ? 0 : -EINTR);
        assert_int_equal(w->findings.has_leftover, is_cleanup);
        const int opened = world_open_vfs(w);
        if (opened == 0)
            vfs_close(w->vfs);
        assert_true(opened == 0 || opened == -EUCLEAN);
        staged += opened == -EUCLEAN;
        w->writes_left = writes % 4; /* and once more */
        world_salvage(w, false);
        w->writes_left = UINT64_MAX;
        world_recover(w);
        assert_int_equal(w->lines_count, lines);
        assert_int_equal(compare_with_model(w), affected);
        assert_false(has_blocks_beyond_database(w));
    }
    assert_true(staged >= 3);
    world_destroy(w);
}

static void other_errors_of_the_disk_are_no_damage(void **state)
{
    struct world *w = world_filled();

    (void)state;
    world_keep(w);
    world_damage(w, DB_BLOCK + 5, 1, LOST);
    w->read_error = -ETIMEDOUT;
    w->writes_left = 0;
    assert_int_equal(world_salvage(w, false), -ETIMEDOUT);
    assert_int_equal(w->writes_left, 0);
    world_destroy(w);
}

static void a_newer_database_is_refused(void **state)
{
    struct world *w = world_filled();

    (void)state;
    sql(w, "PRAGMA user_version = 9");
    world_close(w);
    assert_int_equal(world_salvage(w, false), -EPROTONOSUPPORT);
    world_destroy(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_intact_volume_is_not_changed),
        cmocka_unit_test(a_lost_page_costs_only_its_own_rows),
        cmocka_unit_test(so_does_a_malformed_one),
        cmocka_unit_test(so_does_one_of_the_first_release),
        cmocka_unit_test(free_pages_do_not_bring_removed_files_back),
        cmocka_unit_test(lost_headers_cost_nothing),
        cmocka_unit_test(files_whose_names_are_lost_twice_go_to_lost_and_found),
        cmocka_unit_test(leaves_are_recognised_without_any_root),
        cmocka_unit_test(any_flipped_bit_leaves_a_consistent_volume),
        cmocka_unit_test(contradicting_rows_are_repaired),
        cmocka_unit_test(removed_files_that_were_open_get_no_name_again),
        cmocka_unit_test(extended_attributes_are_kept_or_reported),
        cmocka_unit_test(what_a_damaged_wal_has_written_into_a_hole_is_data),
        cmocka_unit_test(a_damaged_wal_closes_the_root_directory),
        cmocka_unit_test(a_damaged_wal_ends_early_and_later_data_is_kept),
        cmocka_unit_test(the_start_of_a_checkpointed_wal_does_not_undo_its_end),
        cmocka_unit_test(a_file_of_zeros_outlasts_a_damaged_wal),
        cmocka_unit_test(a_torn_commit_is_no_damage),
        cmocka_unit_test(a_full_pool_leaves_the_volume_as_it_was),
        cmocka_unit_test(what_lies_behind_an_intact_database_is_kept),
        cmocka_unit_test(a_salvage_may_die_in_any_write),
        cmocka_unit_test(other_errors_of_the_disk_are_no_damage),
        cmocka_unit_test(a_newer_database_is_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
