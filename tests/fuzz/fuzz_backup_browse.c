/*
 * The database of a volume in a restore point, which is authentic but may have been damaged before
 * the backup. The input edits a database of files or of buckets. Whatever comes of it is listed and
 * copied, and must give either valid names or an error. The input is also escaped as a name.
 */

#include <sqlite3.h>
#include <sys/param.h>

#include "backup/browse/escape.h"
#include "backup/browse/listing.h"
#include "backup/browse/object_tree.h"
#include "base/log.h"
#include "meta/level.h"
#include "tests/unit/backup/rig.h"
#include "volume/db.h"
#include "volume/layout.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static uint8_t reply_memory[TABLES_REPLY_MAX];

/* ---- Sound databases ---- */

static uint64_t change_files(struct fs *fs, struct fs_request request)
{
    struct fs_reply reply;

    check(fs_execute(fs, &request, &reply, reply_memory) == 0 && reply.status == 0);
    return reply.attr.file;
}

static void add_files(struct fs *fs)
{
    uint64_t directory = FS_ROOT;

    for (int depth = 0; depth < 3; depth++) {
        struct fs_request make = {.op = FS_CREATE, .file = directory, .name = text_slice("inline")};
        const uint64_t file = change_files(fs, make);
        change_files(fs, (struct fs_request){
                             .op = FS_WRITTEN, .file = file, .len = 4, .text = text_slice("data")});
        change_files(fs, (struct fs_request){.op = FS_LINK_TO,
                                             .file = file,
                                             .to_folder = directory,
                                             .to_name = text_slice("xx")});
        make.name = text_slice("large");
        make.set_mask = FS_SET_SIZE;
        make.set.size = 100000;
        change_files(fs, make);
        make = (struct fs_request){
            .op = FS_SYMLINK, .file = directory, .name = text_slice("l"), .text = text_slice("..")};
        change_files(fs, make);
        directory = change_files(
            fs, (struct fs_request){.op = FS_MKDIR, .file = directory, .name = text_slice("d")});
    }
}

static uint64_t change_buckets(struct buckets *b, struct bucket_request request)
{
    struct bucket_reply reply;

    request.bucket = text_slice("bucket");
    request.user = text_slice("ann");
    check(buckets_execute(b, &request, &reply, reply_memory) == 0 && reply.status == 0);
    return reply.number;
}

static void add_objects(struct buckets *b)
{
    static const char *const keys[] = {"../a", "a", "a/b", "a/c/", "a/c/d", "e"};

    buckets_set_room(b, UINT64_MAX, false);
    change_buckets(b, (struct bucket_request){.op = BUCKET_MAKE});
    for (size_t i = 0; i < COUNT_OF(keys); i++) {
        struct bucket_request put = {
            .op = BUCKET_BEGIN, .key = text_slice(keys[i]), .object.size = 4};
        const struct bucket_content content = {change_buckets(b, put), 4};
        put.op = BUCKET_PUT;
        put.contents = &content;
        put.contents_count = i % 2;
        put.bytes = text_slice(i % 2 == 0 ? "data" : "");
        change_buckets(b, put);
    }
}

static struct slice make_database(enum map_volume_kind kind)
{
    struct tables tables = {0};
    sqlite3_int64 len;
    sqlite3 *db;

    check(sqlite3_open(":memory:", &db) == SQLITE_OK && db_create_tables(db, kind, 0) == 0);
    check(tables_open(db, kind, &tables) == 0 && tables_upgrade(&tables, META_LEVEL_LAST) == 0);
    if (kind == MAP_VOLUME_FILES)
        add_files(tables.files);
    else
        add_objects(tables.buckets);
    tables_close(&tables);
    uint8_t *bytes = sqlite3_serialize(db, "main", &len, 0);
    check(bytes != NULL && sqlite3_close(db) == SQLITE_OK);
    bytes[18] = bytes[19] = 2; /* SQLite's mark of a database with a WAL */
    return (struct slice){bytes, (size_t)len};
}

/* ---- The point ---- */

/* An edit is a page, a distance from its end, where its rows are, and a byte. */
static void edit(uint8_t *bytes, size_t len, struct slice edits)
{
    const uint8_t *at = edits.base;

    for (size_t i = 0; i + 3 < edits.len; i += 4) {
        const size_t distance = get_u16(at + i + 1) % (size_t)(at[i] < 128 ? 256 : VFS_BLOCK);
        bytes[(at[i] % (len / VFS_BLOCK) + 1) * VFS_BLOCK - 1 - distance] = at[i + 3];
    }
}

static void back_up(struct backup_repo *repo, const char *kind, struct slice database)
{
    const struct backup_writer_config config = {
        .name = "volume:v", .description.info = json_pack("{s:s}", "kind", kind)};
    const struct layout_header header = {.generation = 2, .db_size = database.len};
    uint8_t headers[2 * VFS_BLOCK] = {0}, block[VFS_BLOCK];
    struct backup_writer *writer;
    struct backup_run *run;

    memcpy(headers + layout_header_put(&header, block), block, sizeof(block));
    must(backup_run_begin(repo, &(struct backup_run_config){.number = 1, .owner = "owner"}, &run,
                          &p));
    must(backup_writer_open(run, &config, &writer, &p));
    must(backup_writer_put(writer, 0, headers, sizeof(headers), &p));
    for (size_t at = 0; at < database.len; at += BACKUP_CHUNK)
        must(backup_writer_put(writer, (LAYOUT_DB_BEGIN + at) / BACKUP_CHUNK,
                               (const uint8_t *)database.base + at,
                               MIN(database.len - at, BACKUP_CHUNK), &p));
    for (uint64_t file = 1; file < 16; file++)
        must(backup_writer_put(writer, file << BACKUP_FILE_SHIFT, "data", 4, &p));
    must(backup_writer_finish(writer, &p));
    backup_writer_close(writer);
    backup_run_take(run, config.name);
    must(backup_run_commit(run, &(struct backup_commit){.time_ms = 1}, &p));
    backup_run_close(run);
    json_decref(config.description.info);
}

/* ---- Reading it ---- */

static int on_link(void *arg, uint64_t directory, const struct tree_node *node, struct problem *p)
{
    const char *name = node->name;

    (void)directory;
    (void)p;
    check(name[0] != '\0' && strchr(name, '/') == NULL);
    check(strcmp(name, ".") != 0 && strcmp(name, "..") != 0);
    check(++*(int *)arg < 1000);
    return 0;
}

static int on_make(void *arg, uint64_t directory, struct tree_node *node, const char *text,
                   struct problem *p)
{
    check(node->attr.type >= FS_FILE && node->attr.type <= FS_FIFO);
    check((node->attr.type == FS_LINK) == (text[0] != '\0'));
    node->copy = 1;
    return on_link(arg, directory, node, p);
}

static int on_write(void *arg, const struct tree_node *node, uint64_t offset, struct slice data,
                    struct problem *p)
{
    (void)arg;
    (void)p;
    check(node->attr.type == FS_FILE && offset + data.len <= node->attr.size);
    return 0;
}

static int on_finish(void *arg, const struct tree_node *node, struct problem *p)
{
    (void)arg;
    (void)p;
    check(node->copy == 1);
    return 0;
}

/* Returns the number of names that it has copied, or -1. */
static int read_all(struct backup_repo *repo, const char *name)
{
    const struct backup_key key = {{1, 2, 3}};
    int count = 0;
    const struct tree_sink sink = {
        on_make, on_link, on_write, on_finish, &count, .top_name = "top", .skipped = json_array()};
    struct backup_point *point;
    struct problem failure = {0};
    json_t *listing = NULL;
    struct place place;

    must(backup_point_load(repo, 1, &point, &p));
    int result = place_open(&place, repo, point, name, "", &failure);
    if (result == 0)
        result = listing_of_place(&place, "", 3, &listing, &failure);
    if (result == 0 && place.kind == PLACE_NODE)
        result = tree_copy(&place, &sink, &failure);
    if (result == 0 && place.kind == PLACE_PREFIX)
        result = object_tree_copy(&place, &sink,
                                  &(struct object_tree_options){.repository_key = &key}, &failure);
    check(result == 0 || failure.kind != PROBLEM_NONE);
    json_decref(listing);
    json_decref(sink.skipped);
    place_close(&place);
    backup_point_free(point);
    return result < 0 ? -1 : count;
}

static void check_escapes(struct slice name)
{
    json_t *escaped = escape_name(name);
    const char *text = json_string_value(escaped);
    char *back = mem_zalloc(name.len + 1);

    for (const char *c = text; *c != '\0'; c++)
        check((uint8_t)*c >= ' ' && *c != 0x7f);
    check(unescape_name(text, back, name.len + 1) == (memchr(name.base, 0, name.len) == NULL));
    check(memcmp(back, name.base, strlen(back)) == 0);
    free(back);
    json_decref(escaped);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct slice databases[2];
    struct memory memory = {0};
    struct rig rig;

    if (size == 0)
        return 0;
    const bool has_files = data[0] % 2 == 0;
    struct slice *sound = &databases[has_files];
    if (sound->len == 0)
        *sound = make_database(has_files ? MAP_VOLUME_FILES : MAP_VOLUME_BUCKETS);
    log_set_level(LOG_ERROR + 1);
    uint8_t *bytes = memcpy(mem_zalloc(sound->len), sound->base, sound->len);
    edit(bytes, sound->len, (struct slice){data + 1, size - 1});
    rig_open(&rig, &memory);
    back_up(rig.repo, has_files ? "files" : "buckets", (struct slice){bytes, sound->len});
    const int count = read_all(rig.repo, has_files ? "volume:v" : "bucket:bucket");
    check(memcmp(bytes, sound->base, sound->len) != 0 || count == (has_files ? 16 : 6));
    backup_repo_close(rig.repo);
    memory_free(&memory);
    free(bytes);
    check_escapes((struct slice){data, size});
    return 0;
}
