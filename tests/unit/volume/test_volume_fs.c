/* The metadata of a file system by hand. tests/unit/volume/test_volume_fs_random.c plays thousands of
 * requests against a model. */

#include "tests/unit/volume/volume_fs_world.h"

#include "base/check.h"

enum { ANN = 100, BOB = 200, STAFF = 50 };

static struct slice name(const char *s)
{
    return (struct slice){s, strlen(s)};
}

static struct fs_request by(uint32_t uid, enum fs_op op, uint64_t file, const char *called)
{
    return (struct fs_request){
        .op = op, .cred = {.uid = uid, .gid = uid}, .file = file, .name = name(called)};
}

/* By root; returns the number of what was made. */
static uint64_t make(struct world *w, enum fs_op op, uint64_t folder, const char *called,
                     uint32_t mode)
{
    struct fs_request req = by(0, op, folder, called);

    w->now += 10;
    req.set_mask = FS_SET_MODE;
    req.set.mode = mode;
    assert_int_equal(ask(w, &req), 0);
    assert_true(w->r.has_attr);
    return w->r.attr.file;
}

static uint64_t make_by(struct world *w, uint32_t uid, enum fs_op op, uint64_t folder,
                        const char *called, uint32_t mode)
{
    struct fs_request req = by(uid, op, folder, called);

    req.set_mask = FS_SET_MODE;
    req.set.mode = mode;
    assert_int_equal(ask(w, &req), 0);
    return w->r.attr.file;
}

static int simply(struct world *w, uint32_t uid, enum fs_op op, uint64_t file, const char *called)
{
    struct fs_request req = by(uid, op, file, called);

    w->now += 10;
    return ask(w, &req);
}

static const struct fs_attr *look(struct world *w, uint64_t file)
{
    assert_int_equal(simply(w, 0, FS_GETATTR, file, ""), 0);
    return &w->r.attr;
}

static int rename_by(struct world *w, uint32_t uid, uint64_t from, const char *old, uint64_t to,
                     const char *new)
{
    struct fs_request req = by(uid, FS_RENAME, from, old);

    w->now += 10;
    req.to_folder = to;
    req.to_name = name(new);
    return ask(w, &req);
}

static int link_to(struct world *w, uint64_t file, uint64_t to, const char *new)
{
    struct fs_request req = by(0, FS_LINK_TO, file, "");

    w->now += 10;
    req.to_folder = to;
    req.to_name = name(new);
    return ask(w, &req);
}

static int set_size(struct world *w, uint32_t uid, uint64_t file, uint64_t size)
{
    struct fs_request req = by(uid, FS_SETATTR, file, "");

    w->now += 10;
    req.set_mask = FS_SET_SIZE;
    req.set.size = size;
    return ask(w, &req);
}

static int written(struct world *w, uint32_t uid, uint64_t file, uint64_t offset, uint64_t len,
                   uint64_t cuts)
{
    struct fs_request req = by(uid, FS_WRITTEN, file, "");

    w->now += 10;
    req.offset = offset;
    req.len = len;
    req.cuts = cuts;
    return ask(w, &req);
}

/* ---- making and finding ---- */

static void what_is_made_is_found_by_its_name(void **state)
{
    struct world *w = world_open();
    (void)state;

    uint64_t folder = make(w, FS_MKDIR, FS_ROOT, "folder", 0755);
    uint64_t file = make(w, FS_CREATE, folder, "file", 0644);
    assert_int_equal(simply(w, 0, FS_LOOKUP, folder, "file"), 0);
    assert_int_equal(w->r.attr.file, file);
    assert_int_equal(w->r.attr.type, FS_FILE);
    assert_int_equal(w->r.attr.mode, 0644);
    assert_int_equal(w->r.wcc[0].after.file, folder);
    assert_int_equal(simply(w, 0, FS_LOOKUP, folder, "."), 0);
    assert_int_equal(w->r.attr.file, folder);
    assert_int_equal(simply(w, 0, FS_LOOKUP, folder, ".."), 0);
    assert_int_equal(w->r.attr.file, FS_ROOT);
    assert_int_equal(simply(w, 0, FS_LOOKUP, FS_ROOT, ".."), 0);
    assert_int_equal(w->r.attr.file, FS_ROOT);
    assert_int_equal(simply(w, 0, FS_LOOKUP, folder, "other"), -ENOENT);
    assert_int_equal(simply(w, 0, FS_LOOKUP, file, "file"), -ENOTDIR);
    assert_int_equal(simply(w, 0, FS_LOOKUP, 999, "file"), -ESTALE);
    world_close(w);
}

static void a_name_has_1_to_255_bytes_and_no_slash(void **state)
{
    struct world *w = world_open();
    char longest[257];
    (void)state;

    memset(longest, 'n', sizeof(longest));
    longest[255] = 0;
    make(w, FS_CREATE, FS_ROOT, longest, 0644);
    longest[255] = 'n';
    longest[256] = 0;
    assert_int_equal(simply(w, 0, FS_CREATE, FS_ROOT, longest), -ENAMETOOLONG);
    assert_int_equal(simply(w, 0, FS_CREATE, FS_ROOT, ""), -EINVAL);
    assert_int_equal(simply(w, 0, FS_CREATE, FS_ROOT, "a/b"), -EINVAL);
    struct fs_request req = by(0, FS_CREATE, FS_ROOT, "");
    req.name = (struct slice){"a\0b", 3};
    assert_int_equal(ask(w, &req), -EINVAL);
    assert_int_equal(simply(w, 0, FS_MKDIR, FS_ROOT, ".."), -EEXIST);
    world_close(w);
}

static void a_symbolic_link_keeps_its_text(void **state)
{
    struct world *w = world_open();
    struct fs_request req = by(ANN, FS_SYMLINK, FS_ROOT, "link");
    (void)state;

    assert_int_equal(ask(w, &req), -EINVAL);
    req.text = name("../some/where");
    assert_int_equal(ask(w, &req), 0);
    assert_int_equal(w->r.attr.size, 13);
    assert_int_equal(simply(w, BOB, FS_READLINK, w->r.attr.file, ""), 0);
    assert_int_equal(w->r.text.len, 13);
    assert_memory_equal(w->r.text.base, "../some/where", 13);
    assert_int_equal(simply(w, BOB, FS_READLINK, FS_ROOT, ""), -EINVAL);
    world_close(w);
}

static void devices_are_made_by_root_only(void **state)
{
    struct world *w = world_open();
    struct fs_request req = by(ANN, FS_MKNOD, FS_ROOT, "null");
    (void)state;

    req.set.type = FS_CHAR;
    req.set.major = 1;
    req.set.minor = 3;
    assert_int_equal(ask(w, &req), -EPERM);
    req.cred.uid = 0;
    assert_int_equal(ask(w, &req), 0);
    const struct fs_attr *a = look(w, w->r.attr.file);
    assert_int_equal(a->major, 1);
    assert_int_equal(a->minor, 3);
    req = by(ANN, FS_MKNOD, FS_ROOT, "pipe");
    req.set.type = FS_FOLDER;
    assert_int_equal(ask(w, &req), -EINVAL);
    req.set.type = FS_FIFO;
    assert_int_equal(ask(w, &req), 0);
    world_close(w);
}

static void an_exclusive_create_knows_its_retry(void **state)
{
    struct world *w = world_open();
    struct fs_request req = by(ANN, FS_CREATE, FS_ROOT, "lock");
    (void)state;

    req.how = FS_EXCLUSIVE;
    memcpy(req.verifier, "12345678", 8);
    assert_int_equal(ask(w, &req), 0);
    uint64_t file = w->r.attr.file;
    assert_int_equal(ask(w, &req), 0);
    assert_int_equal(w->r.attr.file, file);
    req.verifier[0] = 'x';
    assert_int_equal(ask(w, &req), -EEXIST);
    req.verifier[0] = '1'; /* who made it goes on with SETATTR: from then on it is another's */
    assert_int_equal(set_size(w, ANN, file, 0), 0);
    assert_int_equal(ask(w, &req), -EEXIST);

    make(w, FS_CREATE, FS_ROOT, "plain", 0644);
    req.name = name("plain");
    memset(req.verifier, 0, 8);
    assert_int_equal(ask(w, &req), -EEXIST);
    world_close(w);
}

static void an_unchecked_create_may_empty_what_is_there(void **state)
{
    struct world *w = world_open();
    struct fs_request req = by(ANN, FS_CREATE, FS_ROOT, "file");
    (void)state;

    uint64_t file = make_by(w, ANN, FS_CREATE, FS_ROOT, "file", 0600);
    assert_int_equal(written(w, ANN, file, 0, 5000, 0), 0);
    req.set_mask = FS_SET_MODE;
    req.set.mode = 0777;
    assert_int_equal(ask(w, &req), 0);
    assert_int_equal(w->r.attr.size, 5000);
    assert_int_equal(w->r.attr.mode, 0600);
    req.set_mask = FS_SET_SIZE;
    req.cred.uid = req.cred.gid = BOB;
    assert_int_equal(ask(w, &req), -EACCES);
    req.cred.uid = ANN;
    assert_int_equal(ask(w, &req), 0);
    assert_int_equal(w->r.attr.file, file);
    assert_int_equal(w->r.attr.size, 0);
    assert_int_equal(w->r.trim_end, 5000);
    req.how = FS_GUARDED;
    assert_int_equal(ask(w, &req), -EEXIST);
    world_close(w);
}

/* ---- links and removal ---- */

static void a_file_ends_with_its_last_name_and_its_number_is_garbage(void **state)
{
    struct world *w = world_open();
    uint64_t garbage, size;
    (void)state;

    uint64_t file = make(w, FS_CREATE, FS_ROOT, "one", 0644);
    assert_int_equal(link_to(w, file, FS_ROOT, "one"), -EEXIST);
    assert_int_equal(link_to(w, file, FS_ROOT, "two"), 0);
    assert_int_equal(w->r.attr.links, 2);
    assert_int_equal(link_to(w, FS_ROOT, FS_ROOT, "three"), -EISDIR);
    assert_int_equal(simply(w, 0, FS_REMOVE, FS_ROOT, "one"), 0);
    assert_int_equal(look(w, file)->links, 1);
    assert_int_equal(first_garbage(w, much_later, &garbage, &size), 0);
    assert_int_equal(garbage, 0);

    assert_int_equal(simply(w, 0, FS_REMOVE, FS_ROOT, "two"), 0);
    struct ages ages = {.now_ns = w->now + FS_GARBAGE_S * 1000000000ll};
    assert_int_equal(simply(w, 0, FS_GETATTR, file, ""), -ESTALE);
    assert_int_equal(first_garbage(w, ages, &garbage, &size), 0);
    assert_int_equal(garbage, 0);
    ages.now_ns++;
    assert_int_equal(first_garbage(w, ages, &garbage, &size), 0);
    assert_int_equal(garbage, file);
    assert_int_equal(size, 0);
    assert_int_equal(fs_garbage_done(w->fs, file), 0);
    assert_int_equal(first_garbage(w, much_later, &garbage, &size), 0);
    assert_int_equal(garbage, 0);
    assert_true(make(w, FS_CREATE, FS_ROOT, "one", 0644) > file);
    world_close(w);
}

static void a_folder_is_removed_when_it_is_empty(void **state)
{
    struct world *w = world_open();
    (void)state;

    uint64_t folder = make(w, FS_MKDIR, FS_ROOT, "folder", 0755);
    assert_int_equal(look(w, FS_ROOT)->links, 3);
    make(w, FS_CREATE, folder, "file", 0644);
    assert_int_equal(simply(w, 0, FS_RMDIR, FS_ROOT, "folder"), -ENOTEMPTY);
    assert_int_equal(simply(w, 0, FS_REMOVE, FS_ROOT, "folder"), -EISDIR);
    assert_int_equal(simply(w, 0, FS_RMDIR, folder, "file"), -ENOTDIR);
    assert_int_equal(simply(w, 0, FS_RMDIR, folder, "."), -EINVAL);
    assert_int_equal(simply(w, 0, FS_RMDIR, folder, ".."), -ENOTEMPTY);
    assert_int_equal(simply(w, 0, FS_REMOVE, folder, "file"), 0);
    assert_int_equal(simply(w, 0, FS_RMDIR, FS_ROOT, "folder"), 0);
    assert_int_equal(look(w, FS_ROOT)->links, 2);
    assert_int_equal(simply(w, 0, FS_CREATE, folder, "late"), -ESTALE);
    world_close(w);
}

static void links_have_a_limit(void **state)
{
    struct world *w = world_open();
    (void)state;

    uint64_t file = make(w, FS_CREATE, FS_ROOT, "file", 0644);
    uint64_t folder = make(w, FS_MKDIR, FS_ROOT, "folder", 0755);
    make(w, FS_MKDIR, FS_ROOT, "other", 0755);
    sql(w, "SAVEPOINT full; UPDATE node SET links = 65000 WHERE file > 1");
    assert_int_equal(link_to(w, file, FS_ROOT, "more"), -EMLINK);
    assert_int_equal(simply(w, 0, FS_MKDIR, folder, "more"), 0); /* a folder has room for more */
    assert_int_equal(look(w, folder)->links, 65001);
    assert_int_equal(rename_by(w, 0, FS_ROOT, "other", folder, "other"), 0);
    sql(w, "ROLLBACK TO full; UPDATE node SET links = 4294967295 WHERE file > 1");
    assert_int_equal(simply(w, 0, FS_MKDIR, folder, "more"), -EMLINK);
    assert_int_equal(rename_by(w, 0, FS_ROOT, "other", folder, "other"), -EMLINK);
    sql(w, "ROLLBACK TO full");
    world_close(w);
}

/* ---- RENAME ---- */

static void a_rename_replaces_what_had_the_name(void **state)
{
    struct world *w = world_open();
    (void)state;

    uint64_t folder = make(w, FS_MKDIR, FS_ROOT, "folder", 0755);
    uint64_t old = make(w, FS_CREATE, folder, "file", 0644);
    uint64_t new = make(w, FS_CREATE, FS_ROOT, "new", 0644);
    assert_int_equal(rename_by(w, 0, FS_ROOT, "new", folder, "file"), 0);
    assert_int_equal(w->r.wcc[0].after.file, FS_ROOT);
    assert_int_equal(w->r.wcc[1].after.file, folder);
    assert_int_equal(simply(w, 0, FS_LOOKUP, folder, "file"), 0);
    assert_int_equal(w->r.attr.file, new);
    assert_int_equal(simply(w, 0, FS_LOOKUP, FS_ROOT, "new"), -ENOENT);
    assert_int_equal(simply(w, 0, FS_GETATTR, old, ""), -ESTALE);
    assert_int_equal(rename_by(w, 0, folder, "file", FS_ROOT, "folder"), -EISDIR);
    assert_int_equal(rename_by(w, 0, FS_ROOT, "folder", folder, "file"), -EINVAL);
    make(w, FS_MKDIR, FS_ROOT, "empty", 0755);
    make(w, FS_CREATE, FS_ROOT, "plain", 0755);
    assert_int_equal(rename_by(w, 0, FS_ROOT, "empty", FS_ROOT, "folder"), -ENOTEMPTY);
    assert_int_equal(rename_by(w, 0, FS_ROOT, "empty", FS_ROOT, "plain"), -ENOTDIR);
    assert_int_equal(rename_by(w, 0, FS_ROOT, "folder", FS_ROOT, "empty"), 0);
    assert_int_equal(look(w, FS_ROOT)->links, 3);
    world_close(w);
}

static void a_folder_cannot_go_below_itself(void **state)
{
    struct world *w = world_open();
    (void)state;

    uint64_t a = make(w, FS_MKDIR, FS_ROOT, "a", 0755);
    uint64_t b = make(w, FS_MKDIR, a, "b", 0755);
    uint64_t c = make(w, FS_MKDIR, b, "c", 0755);
    assert_int_equal(rename_by(w, 0, FS_ROOT, "a", c, "a"), -EINVAL);
    assert_int_equal(rename_by(w, 0, FS_ROOT, "a", a, "a"), -EINVAL);
    assert_int_equal(rename_by(w, 0, b, "c", FS_ROOT, "a"), -ENOTEMPTY);
    assert_int_equal(rename_by(w, 0, b, "c", FS_ROOT, "c"), 0);
    assert_int_equal(simply(w, 0, FS_LOOKUP, c, ".."), 0);
    assert_int_equal(w->r.attr.file, FS_ROOT);
    assert_int_equal(rename_by(w, 0, FS_ROOT, "a", c, "a"), 0);
    assert_int_equal(rename_by(w, 0, c, ".", FS_ROOT, "x"), -EINVAL);
    world_close(w);
}

static void renaming_a_file_to_another_of_its_names_does_nothing(void **state)
{
    struct world *w = world_open();
    (void)state;

    uint64_t file = make(w, FS_CREATE, FS_ROOT, "one", 0644);
    assert_int_equal(link_to(w, file, FS_ROOT, "two"), 0);
    sqlite3_int64 changes = sqlite3_total_changes64(w->db);
    assert_int_equal(rename_by(w, 0, FS_ROOT, "one", FS_ROOT, "two"), 0);
    assert_int_equal(rename_by(w, 0, FS_ROOT, "one", FS_ROOT, "one"), 0);
    assert_int_equal(sqlite3_total_changes64(w->db), changes);
    assert_int_equal(look(w, file)->links, 2);
    world_close(w);
}

/* ---- rights ---- */

static void rights_are_of_the_owner_the_group_or_others(void **state)
{
    struct world *w = world_open();
    struct fs_request req = by(BOB, FS_ACCESS, 0, "");
    (void)state;

    req.access = 63;
    req.file = make_by(w, ANN, FS_CREATE, FS_ROOT, "file", 0640);
    assert_int_equal(ask(w, &req), 0);
    assert_int_equal(w->r.access, 0);
    req.cred.groups_count = 2;
    req.cred.groups[1] = ANN;
    assert_int_equal(ask(w, &req), 0);
    assert_int_equal(w->r.access, 1);
    req.cred.uid = ANN;
    assert_int_equal(ask(w, &req), 0);
    assert_int_equal(w->r.access, 1 | 4 | 8);
    req.cred.uid = 0; /* may all but execute what nobody may */
    assert_int_equal(ask(w, &req), 0);
    assert_int_equal(w->r.access, 1 | 4 | 8);
    req.file = make_by(w, ANN, FS_MKDIR, FS_ROOT, "folder", 0700);
    assert_int_equal(ask(w, &req), 0);
    assert_int_equal(w->r.access, 1 | 2 | 4 | 8 | 16);
    assert_int_equal(simply(w, BOB, FS_LOOKUP, req.file, "x"), -EACCES);
    assert_int_equal(simply(w, BOB, FS_CREATE, req.file, "x"), -EACCES);
    assert_int_equal(simply(w, BOB, FS_READDIR, req.file, ""), -EACCES);
    world_close(w);
}

static void an_owner_goes_on_with_an_open_file_whatever_its_mode(void **state)
{
    struct world *w = world_open();
    (void)state;

    uint64_t file = make_by(w, ANN, FS_CREATE, FS_ROOT, "file", 0);
    assert_int_equal(simply(w, ANN, FS_WRITE_CHECK, file, ""), 0);
    assert_int_equal(simply(w, ANN, FS_READ_CHECK, file, ""), 0);
    assert_int_equal(simply(w, BOB, FS_WRITE_CHECK, file, ""), -EACCES);
    assert_int_equal(simply(w, BOB, FS_READ_CHECK, file, ""), -EACCES);
    file = make_by(w, ANN, FS_CREATE, FS_ROOT, "program", 0711);
    assert_int_equal(simply(w, BOB, FS_READ_CHECK, file, ""), 0);
    assert_int_equal(simply(w, BOB, FS_READ_CHECK, FS_ROOT, ""), -EINVAL);
    world_close(w);
}

static void in_a_sticky_folder_names_belong_to_their_owners(void **state)
{
    struct world *w = world_open();
    (void)state;

    uint64_t tmp = make(w, FS_MKDIR, FS_ROOT, "tmp", 01777);
    make_by(w, ANN, FS_CREATE, tmp, "ann", 0666);
    make_by(w, BOB, FS_CREATE, tmp, "bob", 0666);
    assert_int_equal(simply(w, BOB, FS_REMOVE, tmp, "ann"), -EPERM);
    assert_int_equal(rename_by(w, BOB, tmp, "ann", tmp, "mine"), -EPERM);
    assert_int_equal(rename_by(w, BOB, tmp, "bob", tmp, "ann"), -EPERM);
    assert_int_equal(simply(w, ANN, FS_REMOVE, tmp, "ann"), 0);
    assert_int_equal(simply(w, 0, FS_REMOVE, tmp, "bob"), 0);
    world_close(w);
}

static void a_setgid_folder_hands_its_group_down(void **state)
{
    struct world *w = world_open();
    struct fs_request req = by(0, FS_SETATTR, 0, "");
    (void)state;

    req.file = make(w, FS_MKDIR, FS_ROOT, "shared", 02777);
    req.set_mask = FS_SET_GID;
    req.set.gid = STAFF;
    assert_int_equal(ask(w, &req), 0);
    assert_int_equal(w->r.attr.mode, 02777);
    uint64_t below = make_by(w, ANN, FS_MKDIR, req.file, "below", 0755);
    assert_int_equal(w->r.attr.gid, STAFF);
    assert_int_equal(w->r.attr.mode, 02755);
    make_by(w, ANN, FS_CREATE, below, "file", 02755);
    assert_int_equal(w->r.attr.gid, STAFF);
    assert_int_equal(w->r.attr.mode, 0755); /* Ann is not of the staff */
    world_close(w);
}

static void setuid_goes_when_others_write_or_the_owner_changes(void **state)
{
    struct world *w = world_open();
    struct fs_request req = by(0, FS_SETATTR, 0, "");
    (void)state;

    uint64_t file = req.file = make(w, FS_CREATE, FS_ROOT, "program", 06777);
    assert_int_equal(written(w, 0, file, 0, 10, 0), 0);
    assert_int_equal(w->r.attr.mode, 06777);
    assert_int_equal(written(w, ANN, file, 0, 10, 0), 0);
    assert_int_equal(w->r.attr.mode, 0777);
    req.set_mask = FS_SET_MODE;
    req.set.mode = 06777;
    assert_int_equal(ask(w, &req), 0);
    assert_int_equal(set_size(w, ANN, file, 5), 0);
    assert_int_equal(w->r.attr.mode, 0777);
    assert_int_equal(ask(w, &req), 0);
    req.set_mask = FS_SET_UID;
    req.set.uid = ANN;
    assert_int_equal(ask(w, &req), 0);
    assert_int_equal(w->r.attr.mode, 0777);
    world_close(w);
}

static void only_root_gives_a_file_away(void **state)
{
    struct world *w = world_open();
    struct fs_request req = by(ANN, FS_SETATTR, 0, "");
    (void)state;

    req.file = make_by(w, ANN, FS_CREATE, FS_ROOT, "file", 0644);
    req.set_mask = FS_SET_UID;
    req.set.uid = BOB;
    assert_int_equal(ask(w, &req), -EPERM);
    req.set_mask = FS_SET_GID;
    req.set.gid = STAFF;
    assert_int_equal(ask(w, &req), -EPERM);
    req.cred.groups_count = 1;
    req.cred.groups[0] = STAFF;
    assert_int_equal(ask(w, &req), 0);
    assert_int_equal(w->r.attr.gid, STAFF);
    req.cred = (struct fs_cred){.uid = BOB, .gid = STAFF};
    assert_int_equal(ask(w, &req), -EPERM);
    req.set_mask = FS_SET_MODE;
    assert_int_equal(ask(w, &req), -EPERM);
    req.set_mask = FS_SET_MTIME;
    assert_int_equal(ask(w, &req), -EPERM);
    req.set_mask = FS_SET_MTIME_NOW;
    assert_int_equal(ask(w, &req), -EACCES);
    world_close(w);
}

/* ---- times ---- */

static void a_guard_sees_every_change(void **state)
{
    struct world *w = world_open();
    struct fs_request req = by(0, FS_SETATTR, 0, "");
    (void)state;

    req.file = make(w, FS_CREATE, FS_ROOT, "file", 0644);
    req.set_mask = FS_SET_MODE;
    req.has_guard = true;
    req.guard_ctime_ns = w->r.attr.ctime_ns;
    assert_int_equal(ask(w, &req), 0); /* in the same nanosecond */
    assert_true(w->r.attr.ctime_ns > req.guard_ctime_ns);
    assert_int_equal(ask(w, &req), FS_NOT_SYNC);
    req.guard_ctime_ns = w->r.attr.ctime_ns;
    w->now -= 100000; /* an owner whose clock is behind */
    assert_int_equal(ask(w, &req), 0);
    assert_true(w->r.attr.ctime_ns > req.guard_ctime_ns);
    world_close(w);
}

static void before_and_after_belong_to_the_one_change(void **state)
{
    struct world *w = world_open();
    (void)state;

    make(w, FS_CREATE, FS_ROOT, "one", 0644);
    int64_t mtime = w->r.wcc[0].after.mtime_ns;
    assert_int_equal(simply(w, 0, FS_CREATE, FS_ROOT, "two"), 0);
    assert_true(w->r.wcc[0].has_before && w->r.wcc[0].has_after);
    assert_int_equal(w->r.wcc[0].mtime_ns, mtime);
    assert_int_equal(w->r.wcc[0].after.mtime_ns, w->now);
    assert_int_equal(simply(w, 0, FS_MKDIR, FS_ROOT, "two"), -EEXIST);
    assert_int_equal(w->r.wcc[0].mtime_ns, w->r.wcc[0].after.mtime_ns);

    const int64_t year_ns = 365ll * 86400 * 1000000000;
    w->now += year_ns;
    assert_int_equal(simply(w, 0, FS_CREATE, FS_ROOT, "by a wrong clock"), 0);
    w->now -= year_ns;
    assert_int_equal(simply(w, 0, FS_CREATE, FS_ROOT, "by the right one"), 0);
    assert_int_equal(w->r.wcc[0].after.mtime_ns, w->now);
    assert_true(w->r.wcc[0].after.ctime_ns > w->r.wcc[0].ctime_ns);
    world_close(w);
}

/* ---- bytes ---- */

static void what_was_cut_off_is_to_be_zeroed_before_it_can_be_seen(void **state)
{
    struct world *w = world_open();
    struct fs_trim trim, wider;
    (void)state;

    uint64_t file = make(w, FS_CREATE, FS_ROOT, "file", 0644);
    assert_int_equal(written(w, 0, file, 0, 9000, 0), 0);
    assert_int_equal(w->r.trim_file, 0);
    assert_int_equal(set_size(w, 0, file, 5000), 0);
    assert_int_equal(w->r.trim_file, file);
    assert_int_equal(w->r.trim_from, 5000);
    assert_int_equal(w->r.trim_end, 9000);
    assert_int_equal(fs_trim_next(w->fs, &trim), 0);
    assert_int_equal(trim.file, file);

    assert_int_equal(link_to(w, file, FS_ROOT, "other"), 0); /* names do not wait for it */
    assert_int_equal(w->r.trim_file, 0);
    assert_int_equal(rename_by(w, 0, FS_ROOT, "other", FS_ROOT, "third"), 0);
    assert_int_equal(w->r.trim_file, 0);

    assert_int_equal(set_size(w, 0, file, 8000), 0); /* grows over it */
    assert_int_equal(w->r.trim_file, file);
    assert_int_equal(set_size(w, 0, file, 100), 0);
    assert_int_equal(fs_trim_done(w->fs, &trim), 0); /* what it was at first */
    assert_int_equal(fs_trim_next(w->fs, &wider), 0);
    assert_int_equal(wider.from, 100);
    assert_int_equal(wider.end, 9000);
    assert_int_equal(fs_trim_done(w->fs, &wider), 0);
    assert_int_equal(fs_trim_next(w->fs, &trim), 0);
    assert_int_equal(trim.file, 0);
    assert_int_equal(simply(w, 0, FS_READ_CHECK, file, ""), 0);
    assert_int_equal(w->r.trim_file, 0);

    assert_int_equal(set_size(w, 0, file, 0), 0);
    assert_int_equal(fs_trim_next(w->fs, &trim), 0);
    assert_int_equal(simply(w, 0, FS_REMOVE, FS_ROOT, "file"), 0);
    assert_int_equal(fs_trim_done(w->fs, &trim), 0);
    world_close(w);
}

static void a_write_that_a_cut_has_overtaken_is_done_again(void **state)
{
    struct world *w = world_open();
    (void)state;

    uint64_t file = make(w, FS_CREATE, FS_ROOT, "file", 0644);
    assert_int_equal(written(w, 0, file, 0, 9000, 0), 0);
    assert_int_equal(simply(w, 0, FS_WRITE_CHECK, file, ""), 0);
    uint64_t cuts = w->r.cuts;
    assert_int_not_equal(cuts, 0);
    assert_int_equal(set_size(w, 0, file, 0), 0);
    assert_int_equal(written(w, 0, file, 0, 100, cuts), -EAGAIN);
    assert_int_equal(simply(w, 0, FS_WRITE_CHECK, file, ""), 0);
    assert_int_equal(written(w, 0, file, 0, 100, w->r.cuts), 0);
    assert_int_equal(w->r.attr.size, 100);
    world_close(w);
}

static void not_written(struct world *w, uint64_t file, uint64_t offset, uint64_t len)
{
    struct fs_request req = by(0, FS_NOT_WRITTEN, file, "");

    req.offset = offset;
    req.len = len;
    assert_int_equal(ask(w, &req), 0);
}

static struct fs_trim trims_begin(struct world *w, uint64_t from, uint64_t end)
{
    struct fs_trim trim;

    assert_int_equal(fs_trim_next(w->fs, &trim), 0);
    assert_int_equal(trim.from, from);
    assert_int_equal(trim.end, end);
    return trim;
}

static void trims_are(struct world *w, uint64_t from, uint64_t end)
{
    struct fs_trim trim = trims_begin(w, from, end);

    if (end > 0)
        assert_int_equal(fs_trim_done(w->fs, &trim), 0);
}

static void what_a_failed_write_left_goes_with_the_next_cut(void **state)
{
    struct world *w = world_open();
    (void)state;

    uint64_t file = make(w, FS_CREATE, FS_ROOT, "file", 0644);
    assert_int_equal(written(w, 0, file, 0, 5000, 0), 0);
    not_written(w, file, 0, 5000);
    not_written(w, file, 8000, 1000);
    assert_int_equal(w->r.trim_file, 0); /* nobody waits */
    not_written(w, file, 7000, 1000);
    trims_are(w, 0, 0);
    assert_int_equal(set_size(w, 0, file, 100), 0);
    trims_are(w, 100, 9000);
    trims_are(w, 0, 0);

    not_written(w, file, 8000, 1000);
    assert_int_equal(written(w, 0, file, 0, 20000, 0), 0); /* what is there now stays */
    assert_int_equal(set_size(w, 0, file, 15000), 0);
    trims_are(w, 15000, 20000);
    world_close(w);
}

static void what_a_failed_write_left_is_not_seen_when_the_file_grows(void **state)
{
    struct world *w = world_open();
    (void)state;

    uint64_t file = make(w, FS_CREATE, FS_ROOT, "file", 0644);
    not_written(w, file, 8000, 1000);
    assert_int_equal(written(w, 0, file, 0, 100, 0), 0); /* no hole */
    trims_are(w, 0, 0);
    assert_int_equal(set_size(w, 0, file, 5000), 0);
    assert_int_equal(w->r.trim_file, file);
    trims_are(w, 100, 9000);

    not_written(w, file, 8000, 1000);
    assert_int_equal(simply(w, 0, FS_WRITE_CHECK, file, ""), 0);
    uint64_t cuts = w->r.cuts;
    assert_int_equal(written(w, 0, file, 6000, 100, cuts), -EAGAIN);
    trims_are(w, 5000, 9000);
    assert_int_equal(written(w, 0, file, 6000, 100, cuts), -EAGAIN); /* it may have been zeroed */
    assert_int_equal(written(w, 0, file, 6000, 100, cuts + 1), 0);
    trims_are(w, 0, 0);
    world_close(w);
}

static void what_a_failed_write_left_goes_with_the_file(void **state)
{
    struct world *w = world_open();
    uint64_t garbage, size;
    (void)state;

    uint64_t file = make(w, FS_CREATE, FS_ROOT, "file", 0644);
    not_written(w, file, 8000, 1000);
    assert_int_equal(simply(w, 0, FS_REMOVE, FS_ROOT, "file"), 0);
    assert_int_equal(first_garbage(w, much_later, &garbage, &size), 0);
    assert_int_equal(size, 9000);
    not_written(w, file, 10000, 1000); /* it was still under way */
    not_written(w, file, 0, 1000);
    assert_int_equal(first_garbage(w, much_later, &garbage, &size), 0);
    assert_int_equal(size, 11000);
    assert_int_equal(fs_garbage_done(w->fs, file), 0);
    not_written(w, file, 0, 1000);
    assert_int_equal(first_garbage(w, much_later, &garbage, &size), 0);
    assert_int_equal(garbage, file);
    assert_int_equal(size, 1000);
    world_close(w);
}

/* A long cut is zeroed in pieces. What a write leaves where that is done already is no zeroes. */
static void what_a_failed_write_left_during_a_cut_is_zeroed_too(void **state)
{
    const uint64_t mib = 1 << 20;
    struct world *w = world_open();
    struct fs_trim trim;
    (void)state;

    uint64_t file = make(w, FS_CREATE, FS_ROOT, "file", 0644);
    assert_int_equal(written(w, 0, file, 0, 300 * mib, 0), 0);
    assert_int_equal(set_size(w, 0, file, 2 * mib), 0);
    assert_int_equal(fs_trim_next(w->fs, &trim), 0);
    trim.end = 32 * mib;
    assert_int_equal(fs_trim_done(w->fs, &trim), 0);
    not_written(w, file, 40 * mib, mib); /* its turn will come */
    trims_begin(w, 32 * mib, 300 * mib);
    not_written(w, file, 0, mib); /* of the file */
    trims_begin(w, 32 * mib, 300 * mib);
    not_written(w, file, 3 * mib, mib);
    trims_begin(w, 3 * mib, 300 * mib);
    not_written(w, file, mib, 400 * mib);
    trims_are(w, 2 * mib, 401 * mib);
    assert_int_equal(set_size(w, 0, file, 10 * mib), 0);
    trims_are(w, 0, 0);
    world_close(w);
}

static void a_file_has_at_most_16_tib(void **state)
{
    struct world *w = world_open();
    (void)state;

    uint64_t file = make(w, FS_CREATE, FS_ROOT, "file", 0644);
    assert_int_equal(set_size(w, 0, file, FS_SIZE_MAX + 1), -EFBIG);
    assert_int_equal(written(w, 0, file, FS_SIZE_MAX, 1, 0), -EFBIG);
    assert_int_equal(written(w, 0, file, UINT64_MAX, 2, 0), -EFBIG);
    assert_int_equal(written(w, 0, file, FS_SIZE_MAX - 1, 1, 0), 0);
    assert_int_equal(set_size(w, 0, FS_ROOT, 0), -EINVAL);
    world_close(w);
}

static void statfs_counts_exactly(void **state)
{
    struct world *w = world_open();
    (void)state;

    fs_set_room(
        w->fs,
        &(struct room_of_pool){.total = 1 << 30, .left = UINT64_MAX, .small_left = UINT64_MAX},
        false);
    assert_int_equal(simply(w, 0, FS_STATFS, FS_ROOT, ""), 0);
    uint64_t files = w->r.files_total - w->r.files_free, bytes_free = w->r.bytes_free;
    assert_int_equal(files, 1);
    uint64_t file = make(w, FS_CREATE, FS_ROOT, "file", 0644);
    assert_int_equal(written(w, 0, file, 0, 4097, 0), 0);
    assert_int_equal(simply(w, 0, FS_STATFS, FS_ROOT, ""), 0);
    assert_int_equal(w->r.files_total - w->r.files_free, files + 1);
    assert_int_equal(w->r.bytes_total, 1 << 30);
    assert_int_equal(w->r.bytes_free, bytes_free - 8192);
    assert_int_equal(written(w, 0, file, 1 << 30, 1, 0), 0); /* holes do not count */
    assert_int_equal(simply(w, 0, FS_STATFS, FS_ROOT, ""), 0);
    assert_int_equal(w->r.bytes_free, bytes_free - 8192 - 4096);
    world_close(w);
}

static void statfs_shows_what_the_disks_have_left(void **state)
{
    struct world *w = world_open();
    (void)state;

    uint64_t file = make(w, FS_CREATE, FS_ROOT, "file", 0644);
    fs_set_room(
        w->fs,
        &(struct room_of_pool){.total = 1 << 30, .left = 300 << 20, .small_left = UINT64_MAX},
        false);
    assert_int_equal(set_size(w, 0, file, UINT64_C(150) << 30), 0); /* holes take no room */
    assert_int_equal(simply(w, 0, FS_STATFS, FS_ROOT, ""), 0);
    assert_int_equal(w->r.bytes_total, 1 << 30);
    assert_int_equal(w->r.bytes_free, 300 << 20);
    assert_true(w->r.files_free > 5000000);
    fs_set_room(w->fs, &(struct room_of_pool){.total = 1 << 30, .left = 300 << 20, .small_left = 7},
                false);
    assert_int_equal(simply(w, 0, FS_STATFS, FS_ROOT, ""), 0);
    assert_int_equal(w->r.files_free, 7);
    fs_set_room(w->fs,
                &(struct room_of_pool){.total = 1 << 30, .left = 1 << 20, .small_left = UINT64_MAX},
                true);
    assert_int_equal(simply(w, 0, FS_STATFS, FS_ROOT, ""), 0);
    assert_int_equal(w->r.bytes_total, 1 << 30); /* a full disk is as large as ever */
    assert_int_equal(w->r.bytes_free, 0);
    world_close(w);
}

static void a_refusal_says_what_removed_files_still_take(void **state)
{
    struct world *w = world_open();
    (void)state;

    uint64_t file = make(w, FS_CREATE, FS_ROOT, "file", 0644);
    assert_int_equal(written(w, 0, file, 0, 8192, 0), 0);
    fs_set_room(w->fs, &(struct room_of_pool){.total = 1, .left = 1, .small_left = UINT64_MAX},
                true);
    assert_int_equal(simply(w, 0, FS_CREATE, FS_ROOT, "new"), -ENOSPC);
    assert_int_equal(w->r.bytes_free, 0);
    assert_int_equal(simply(w, 0, FS_REMOVE, FS_ROOT, "file"), 0);
    assert_int_equal(simply(w, 0, FS_CREATE, FS_ROOT, "new"), -ENOSPC);
    assert_int_equal(w->r.bytes_free, 8192);
    world_close(w);
}

static void a_full_volume_takes_no_new_names(void **state)
{
    struct world *w = world_open();
    (void)state;

    uint64_t file = make(w, FS_CREATE, FS_ROOT, "file", 0644);
    fs_set_room(w->fs, &(struct room_of_pool){.total = 1, .left = 1, .small_left = UINT64_MAX},
                true);
    assert_int_equal(simply(w, 0, FS_CREATE, FS_ROOT, "new"), -ENOSPC);
    struct fs_request link = by(0, FS_LINK_TO, file, "");
    link.to_folder = FS_ROOT;
    link.to_name = (struct slice){"new", 3};
    assert_int_equal(ask(w, &link), -ENOSPC);
    assert_int_equal(simply(w, 0, FS_CREATE, FS_ROOT, "file"), 0); /* it is there: O_CREAT */
    assert_int_equal(simply(w, 0, FS_REMOVE, FS_ROOT, "file"), 0);
    fs_set_room(w->fs, &(struct room_of_pool){.total = 1, .left = 1, .small_left = UINT64_MAX},
                false);
    make(w, FS_CREATE, FS_ROOT, "new", 0644);
    world_close(w);
}

/* ---- READDIR ---- */

enum { STAYING = 50 };

/* How often each of "stay0" … is in the whole list, with `between` called after each page. */
static void list(struct world *w, uint64_t folder, bool plus, uint32_t *seen,
                 void (*between)(struct world *, uint64_t, uint32_t))
{
    struct fs_request req = by(ANN, FS_READDIR, folder, "");
    struct fs_entry e;

    req.count = 800;
    req.plus = plus;
    for (uint32_t page = 0;; page++) {
        size_t at = 0;
        assert_int_equal(ask(w, &req), 0);
        while (fs_entry_next(w->r.entries, &at, &e)) {
            char text[FS_NAME_MAX + 1] = {0};
            unsigned i;
            assert_true(e.cookie > req.cookie);
            assert_int_equal(e.has_attr, plus);
            assert_true(!plus || e.attr.file == e.file);
            req.cookie = e.cookie;
            memcpy(text, e.name.base, e.name.len);
            if (sscanf(text, "stay%u", &i) == 1)
                seen[i]++;
        }
        assert_int_equal(at, w->r.entries.len);
        if (w->r.end)
            return;
        between(w, folder, page);
    }
}

static void disturb(struct world *w, uint64_t folder, uint32_t page)
{
    char old[16], new[16], stay[16];

    snprintf(old, sizeof(old), "go%u", page);
    snprintf(new, sizeof(new), "new%u", page);
    snprintf(stay, sizeof(stay), "stay%u", STAYING - 1 - page);
    assert_int_equal(simply(w, 0, FS_REMOVE, folder, old), 0);
    make(w, FS_CREATE, folder, new, 0644);
    /* The way editors save: the name is there all the time. */
    assert_int_equal(rename_by(w, 0, folder, new, folder, stay), 0);
    snprintf(stay, sizeof(stay), "stay%u", page);
    make(w, FS_CREATE, folder, new, 0644);
    assert_int_equal(rename_by(w, 0, folder, new, folder, stay), 0);
}

static void a_listing_shows_what_stays_once_while_others_create_and_delete(void **state)
{
    struct world *w = world_open();
    (void)state;

    uint64_t folder = make(w, FS_MKDIR, FS_ROOT, "folder", 0755);
    for (uint32_t i = 0; i < STAYING; i++) {
        char text[16];
        snprintf(text, sizeof(text), "go%u", i);
        make(w, FS_CREATE, folder, text, 0644);
        snprintf(text, sizeof(text), "stay%u", i);
        make(w, FS_CREATE, folder, text, 0644);
    }
    for (int plus = 0; plus < 2; plus++) {
        uint32_t seen[STAYING] = {0};
        sql(w, "SAVEPOINT listing");
        list(w, folder, plus, seen, disturb);
        sql(w, "ROLLBACK TO listing");
        for (uint32_t i = 0; i < STAYING; i++)
            assert_int_equal(seen[i], 1);
    }
    world_close(w);
}

static void a_listing_begins_with_the_dots_and_refuses_foreign_cookies(void **state)
{
    struct world *w = world_open();
    struct fs_request req = by(0, FS_READDIR, 0, "");
    struct fs_entry e;
    size_t at = 0;
    (void)state;

    req.file = make(w, FS_MKDIR, FS_ROOT, "folder", 0755);
    req.count = 27;
    assert_int_equal(ask(w, &req), FS_TOO_SMALL);
    req.count = 28;
    assert_int_equal(ask(w, &req), 0);
    assert_true(fs_entry_next(w->r.entries, &at, &e));
    assert_true(e.name.len == 1 && e.file == req.file);
    assert_false(fs_entry_next(w->r.entries, &at, &e));
    assert_false(w->r.end);
    req.cookie = e.cookie;
    at = 0;
    assert_int_equal(ask(w, &req), 0);
    assert_true(fs_entry_next(w->r.entries, &at, &e));
    assert_true(e.name.len == 2 && e.file == FS_ROOT);
    assert_true(w->r.end);
    req.cookie = 1000;
    assert_int_equal(ask(w, &req), FS_BAD_COOKIE);
    world_close(w);
}

/* ---- the whole ---- */

static void check_finds_what_is_wrong(void **state)
{
    static const char *const harm[] = {
        "DELETE FROM entry WHERE file = 2",
        "DELETE FROM node WHERE file = 2",
        "UPDATE node SET links = links + 1 WHERE file = 4",
        "UPDATE node SET links = links + 1 WHERE file = 1",
        "UPDATE node SET links = 0 WHERE file = 4",
        "UPDATE node SET links = 0 WHERE file = 4; DELETE FROM entry WHERE file = 4",
        "UPDATE entry SET folder = 1 WHERE file = 3",
        "INSERT INTO entry VALUES (1, x'78', 5000000, 3)",
        ("UPDATE total SET file_last = 5000000; UPDATE entry SET file = 5000000 WHERE file = 4;"
         " UPDATE node SET file = 5000000, links = 2 WHERE file = 4"),
        "UPDATE total SET files = files + 1",
        "UPDATE total SET bytes = bytes + 1",
        "UPDATE total SET file_last = 3",
        "UPDATE total SET cookie_last = 3",
        "UPDATE node SET parent = 1 WHERE file = 3",
        "INSERT INTO garbage (file, size, since) VALUES (4, 0, 0)",
        ("UPDATE node SET parent = 3 WHERE file = 2; UPDATE entry SET folder = 3 WHERE file = 2;"
         " UPDATE node SET links = 2 WHERE file = 1; UPDATE node SET links = 3 WHERE file = 3"),
    };
    struct world *w = world_open();
    struct fs_faults faults;
    (void)state;

    uint64_t folder = make(w, FS_MKDIR, FS_ROOT, "folder", 0755);
    make(w, FS_MKDIR, folder, "below", 0755);
    make(w, FS_CREATE, folder, "file", 0755);
    for (size_t i = 0; i < COUNT_OF(harm); i++) {
        sql(w, "SAVEPOINT harm");
        sql(w, harm[i]);
        assert_int_equal(fs_check(w->fs, &faults), 0);
        if (faults.count == 0)
            fail_msg("not found: %s", harm[i]);
        assert_int_equal(ask(w, &(struct fs_request){.op = FS_CHECK}), 0);
        assert_true(w->r.text.len > 0);
        sql(w, "ROLLBACK TO harm");
    }
    assert_string_equal(faults.first[0].what, "a folder that is below itself");
    assert_int_equal(ask(w, &(struct fs_request){.op = FS_CHECK}), 0);
    assert_int_equal(w->r.text.len, 0);
    assert_int_equal(w->r.files_total, 4);
    world_close(w);
}

static void a_database_of_another_version_is_refused(void **state)
{
    sqlite3 *db;
    struct fs *fs;
    (void)state;

    assert_int_equal(sqlite3_open(":memory:", &db), SQLITE_OK);
    assert_int_equal(fs_open(db, &fs), -ENOENT);
    assert_int_equal(sqlite3_exec(db, "PRAGMA user_version = 2", NULL, NULL, NULL), SQLITE_OK);
    assert_int_equal(fs_open(db, &fs), -EPROTONOSUPPORT);
    sqlite3_close(db);
}

static void half_a_message_is_none(void **state)
{
    struct world *w = world_open();
    struct fs_request req = by(0, FS_READDIR, FS_ROOT, "name"), got;
    struct fs_reply reply;
    (void)state;

    req.count = 1000;
    req.plus = true;
    assert_int_equal(ask(w, &req), 0);
    size_t len = fs_reply_encode(&w->r, w->memory, sizeof(w->memory));
    assert_int_equal(fs_reply_decode((struct slice){w->memory, len}, &reply), 0);
    assert_int_equal(fs_reply_encode(&w->r, w->memory, len - 1), 0);
    for (size_t i = 0; i < len; i++)
        assert_int_equal(fs_reply_decode((struct slice){w->memory, i}, &reply), -EPROTO);
    len = fs_request_encode(&req, w->memory, sizeof(w->memory));
    for (size_t i = 0; i < len; i++)
        assert_int_equal(fs_request_decode((struct slice){w->memory, i}, &got), -EPROTO);
    assert_int_equal(fs_request_encode(&req, w->memory, len - 1), 0);
    world_close(w);
}

static void a_write_that_failed_in_part_shows_as_a_change(void **state)
{
    struct world *w = world_open();
    (void)state;

    const uint64_t file = make(w, FS_CREATE, FS_ROOT, "file", 04777);
    assert_int_equal(written(w, 0, file, 0, 8192, 0), 0);
    const struct fs_attr before = *look(w, file);
    struct fs_request req = by(ANN, FS_NOT_WRITTEN, file, "");
    req.offset = 4096;
    req.len = 8192;
    assert_int_equal(ask(w, &req), 0);
    const struct fs_attr *after = look(w, file);
    assert_true(after->ctime_ns > before.ctime_ns);
    assert_int_equal(after->mode, 0777);
    assert_int_equal(after->size, 8192);
    world_close(w);
}

static void rename_there_and_back(struct world *w, uint64_t folder, uint32_t page)
{
    assert_true(page < STAYING);
    for (uint32_t i = 0; i < STAYING; i++) {
        char text[16];
        snprintf(text, sizeof(text), "stay%u", i);
        assert_int_equal(rename_by(w, 0, folder, text, folder, "other"), 0);
        assert_int_equal(rename_by(w, 0, folder, "other", folder, text), 0);
    }
}

static void a_listing_ends_although_its_reader_renames_everything(void **state)
{
    struct world *w = world_open();
    uint32_t seen[STAYING] = {0};
    (void)state;

    const uint64_t folder = make(w, FS_MKDIR, FS_ROOT, "folder", 0755);
    for (uint32_t i = 0; i < STAYING; i++) {
        char text[16];
        snprintf(text, sizeof(text), "stay%u", i);
        make(w, FS_CREATE, folder, text, 0644);
    }
    list(w, folder, true, seen, rename_there_and_back);
    for (uint32_t i = 0; i < STAYING; i++)
        assert_int_equal(seen[i], 1);
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_is_made_is_found_by_its_name),
        cmocka_unit_test(a_name_has_1_to_255_bytes_and_no_slash),
        cmocka_unit_test(a_symbolic_link_keeps_its_text),
        cmocka_unit_test(devices_are_made_by_root_only),
        cmocka_unit_test(an_exclusive_create_knows_its_retry),
        cmocka_unit_test(an_unchecked_create_may_empty_what_is_there),
        cmocka_unit_test(a_file_ends_with_its_last_name_and_its_number_is_garbage),
        cmocka_unit_test(a_folder_is_removed_when_it_is_empty),
        cmocka_unit_test(links_have_a_limit),
        cmocka_unit_test(a_rename_replaces_what_had_the_name),
        cmocka_unit_test(a_folder_cannot_go_below_itself),
        cmocka_unit_test(renaming_a_file_to_another_of_its_names_does_nothing),
        cmocka_unit_test(rights_are_of_the_owner_the_group_or_others),
        cmocka_unit_test(an_owner_goes_on_with_an_open_file_whatever_its_mode),
        cmocka_unit_test(in_a_sticky_folder_names_belong_to_their_owners),
        cmocka_unit_test(a_setgid_folder_hands_its_group_down),
        cmocka_unit_test(setuid_goes_when_others_write_or_the_owner_changes),
        cmocka_unit_test(only_root_gives_a_file_away),
        cmocka_unit_test(a_guard_sees_every_change),
        cmocka_unit_test(before_and_after_belong_to_the_one_change),
        cmocka_unit_test(what_was_cut_off_is_to_be_zeroed_before_it_can_be_seen),
        cmocka_unit_test(a_write_that_a_cut_has_overtaken_is_done_again),
        cmocka_unit_test(what_a_failed_write_left_goes_with_the_next_cut),
        cmocka_unit_test(what_a_failed_write_left_is_not_seen_when_the_file_grows),
        cmocka_unit_test(what_a_failed_write_left_goes_with_the_file),
        cmocka_unit_test(what_a_failed_write_left_during_a_cut_is_zeroed_too),
        cmocka_unit_test(a_file_has_at_most_16_tib),
        cmocka_unit_test(statfs_counts_exactly),
        cmocka_unit_test(statfs_shows_what_the_disks_have_left),
        cmocka_unit_test(a_refusal_says_what_removed_files_still_take),
        cmocka_unit_test(a_full_volume_takes_no_new_names),
        cmocka_unit_test(a_listing_shows_what_stays_once_while_others_create_and_delete),
        cmocka_unit_test(a_listing_begins_with_the_dots_and_refuses_foreign_cookies),
        cmocka_unit_test(check_finds_what_is_wrong),
        cmocka_unit_test(a_database_of_another_version_is_refused),
        cmocka_unit_test(half_a_message_is_none),
        cmocka_unit_test(a_write_that_failed_in_part_shows_as_a_change),
        cmocka_unit_test(a_listing_ends_although_its_reader_renames_everything),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
