/* Erasing the directory of a removed node, with a crash before each file that it removes. */

#include <ftw.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/check.h"
#include "host/erase.h"

enum { CRASHED = 3 };

static const char *const folders[] = {"raft", "raft/log", "raft.before-01", "osd"};
static const char *const secrets[] = {
    "authority",           "authority.new",        "host-key", "raft/term", "raft/log/1",
    "raft.before-01/term", "state-that-differs.db"};
static const char *const kept[] = {"node.conf", "disk", "a.logdev"};
static const struct identity node = {
    .cluster = {7}, .secret = {8}, .node = 4, .name = "n4", .listen.port = 1};

static char dir[NODEDIR_PATH_MAX / 2];
static int unlinks_left = -1;

/* In place of the C library's. */
int unlinkat(int folder, const char *name, int flags)
{
    if (unlinks_left >= 0 && unlinks_left-- == 0)
        _exit(CRASHED);
    return (int)syscall(SYS_unlinkat, folder, name, flags);
}

static const char *path_of(const char *name)
{
    static char path[NODEDIR_PATH_MAX];

    assert_true(nodedir_path(dir, name, path, sizeof(path)));
    return path;
}

static bool exists(const char *name)
{
    return access(path_of(name), F_OK) == 0;
}

static void dir_fill(void)
{
    const char *tmp = getenv("TMPDIR");
    struct problem p;

    snprintf(dir, sizeof(dir), "%s/erase-XXXXXX", tmp != NULL ? tmp : "/tmp");
    assert_non_null(mkdtemp(dir));
    for (size_t i = 0; i < COUNT_OF(folders); i++)
        assert_int_equal(mkdir(path_of(folders[i]), 0700), 0);
    for (size_t i = 0; i < COUNT_OF(secrets); i++)
        assert_int_equal(nodedir_write_file(dir, secrets[i], "secret", &p), 0);
    for (size_t i = 0; i < COUNT_OF(kept); i++)
        assert_int_equal(nodedir_write_file(dir, kept[i], "kept", &p), 0);
    assert_int_equal(symlink(dir, path_of("raft/link")), 0);
    assert_int_equal(nodedir_write_identity(dir, &node, &p), 0);
}

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *walk)
{
    (void)st, (void)type, (void)walk;
    return remove(path);
}

static void dir_remove(void)
{
    assert_int_equal(nftw(dir, remove_entry, 4, FTW_DEPTH | FTW_PHYS), 0);
}

/* Returns whether the erasure had ended. */
static bool crash_at(int step)
{
    struct identity id;
    struct problem p;
    int status;

    dir_fill();
    assert_false(erase_has_begun(dir));
    const pid_t child = fork();
    if (child == 0) {
        unlinks_left = step;
        _exit(erase_node(dir, &node, &p) == 0 ? 0 : 1);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status) && (WEXITSTATUS(status) == 0 || WEXITSTATUS(status) == CRASHED));
    for (size_t i = 0; i < COUNT_OF(secrets); i++) /* without it, the service would not start */
        assert_true(exists("identity") || !exists(secrets[i]));

    assert_true(erase_has_begun(dir));
    assert_int_equal(erase_finish(dir, &p), 0);
    for (size_t i = 0; i < COUNT_OF(secrets); i++)
        assert_false(exists(secrets[i]));
    for (size_t i = 0; i < COUNT_OF(kept); i++)
        assert_true(exists(kept[i]));
    assert_false(exists("raft"));
    assert_int_equal(nodedir_read_identity(dir, &id, &p), -1);
    assert_string_equal(p.code, "no_node");
    assert_int_equal(nodedir_create(dir, &p), -1);
    assert_string_equal(p.code, "node_exists");
    dir_remove();
    return WEXITSTATUS(status) == 0;
}

static void the_next_start_finishes_an_interrupted_erasure(void **state)
{
    int step = 0;

    (void)state;
    while (!crash_at(step))
        step++;
    assert_true(step > (int)COUNT_OF(secrets));
}

static void a_secret_is_overwritten(void **state)
{
    struct problem p;

    (void)state;
    dir_fill();
    FILE *file = fopen(path_of("identity"), "re");
    assert_non_null(file);
    assert_int_equal(erase_node(dir, &node, &p), 0);
    for (int byte; (byte = fgetc(file)) != EOF;)
        assert_int_equal(byte, 0);
    assert_true(ftell(file) > 0);
    fclose(file);
    dir_remove();
}

static void the_mark_of_one_node_does_not_erase_another(void **state)
{
    struct identity other = node;
    struct problem p;

    (void)state;
    dir_fill();
    assert_int_equal(erase_node(dir, &node, &p), 0);
    other.node++;
    assert_int_equal(nodedir_write_identity(dir, &other, &p), 0);
    assert_false(erase_has_begun(dir));
    dir_remove();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_next_start_finishes_an_interrupted_erasure),
        cmocka_unit_test(a_secret_is_overwritten),
        cmocka_unit_test(the_mark_of_one_node_does_not_erase_another),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
