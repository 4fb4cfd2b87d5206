/* The directory target and its trial, URLs, the rate limit, and the files of keys and credentials. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <fcntl.h>
#include <fcntl.h>
#include <ftw.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "backup/repo/trial.h"
#include "tests/unit/backup/rig.h"

static char scratch[64];

static int make_scratch(void **state)
{
    (void)state;
    str_copy(scratch, sizeof(scratch), "/tmp/skerry-backup-XXXXXX");
    return mkdtemp(scratch) != NULL ? 0 : -1;
}

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *at)
{
    (void)st, (void)type, (void)at;
    return remove(path);
}

static int remove_scratch(void **state)
{
    (void)state;
    return nftw(scratch, remove_entry, 8, FTW_DEPTH | FTW_PHYS);
}

static const char *path_of(const char *name)
{
    static char path[256];

    snprintf(path, sizeof(path), "%s/%s", scratch, name);
    return path;
}

static void write_text(const char *name, const char *text)
{
    FILE *file = fopen(path_of(name), "we");

    assert_non_null(file);
    fputs(text, file);
    assert_int_equal(fclose(file), 0);
}

static struct backup_target *open_directory(const char *name, uint64_t rate)
{
    struct backup_target *t;

    must(backup_target_open(&(struct backup_target_config){.url = path_of(name), .rate = rate}, &t,
                            &p));
    return t;
}

static void a_directory_holds_a_repository_and_keeps_foreign_files(void **state)
{
    static const char *const foreign[] = {"repo/packs/notes.txt", "repo/packs/1-2",
                                          "repo/runs/README"};
    static const char partial[] = "repo/packs/0000000000000001-00000000000000aa.partial";
    struct backup_target *t = open_directory("repo", 0);
    const struct backup_repo_config config = {.target = t};
    struct model model = {{1, 2, 3}};
    struct backup_repo *r;
    struct problem problem;

    (void)state;
    assert_int_equal(backup_repo_open(&config, &r, &problem), -1);
    assert_true(backup_error_is(&problem, BACKUP_NO_REPOSITORY));
    assert_int_equal(access(path_of("repo"), F_OK), -1);
    must(backup_repo_create(&config, "owner", &r, &p));
    must(run_plan(r, &(struct plan){.number = 1, .model = &model}, &p));
    write_text(partial, "x");
    for (size_t i = 0; i < COUNT_OF(foreign); i++)
        write_text(foreign[i], "x");

    struct plan plan = {.number = 2, .model = &(struct model){{4}}, .keeps = 1};
    must(run_plan(r, &plan, &p));
    check_point(r, 2);
    assert_int_equal(plan.stats.packs_removed, 3);
    assert_int_equal(access(path_of(partial), F_OK), -1);
    for (size_t i = 0; i < COUNT_OF(foreign); i++)
        assert_int_equal(access(path_of(foreign[i]), F_OK), 0);

    struct backup_run *run;
    const struct backup_run_config locking = {.number = 3, .owner = "owner", .lock_s = 60};
    assert_int_equal(backup_run_begin(r, &locking, &run, &problem), -1);
    assert_true(backup_error_is(&problem, BACKUP_REFUSED));
    backup_repo_close(r);
    backup_target_close(t);
}

static void a_put_that_fails_leaves_nothing(void **state)
{
    struct backup_target *t = open_directory("small", 0);
    struct rlimit before;
    struct problem problem;

    (void)state;
    must(backup_target_prepare(t, &p));
    signal(SIGXFSZ, SIG_IGN);
    getrlimit(RLIMIT_FSIZE, &before);
    setrlimit(RLIMIT_FSIZE, &(struct rlimit){4, before.rlim_max});
    const int result = backup_target_put(t, "packs/a", (struct slice){"too long", 8}, 0, &problem);
    setrlimit(RLIMIT_FSIZE, &before);
    assert_int_equal(result, -1);
    assert_int_equal(rmdir(path_of("small/packs")), 0);
    backup_target_close(t);
}

static mode_t mode_of(const char *name)
{
    struct stat st;

    assert_int_equal(stat(path_of(name), &st), 0);
    return st.st_mode & 07777;
}

static void files_and_folders_take_their_modes_from_the_directory(void **state)
{
    static const struct {
        mode_t parent, folder, file;
    } cases[] = {{02770, 02770, 0640}, {0700, 0700, 0600}, {01777, 0755, 0644}};
    const mode_t umask_before = umask(077);

    (void)state;
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        assert_true(mkdir(path_of("mount"), 0) == 0 &&
                    chmod(path_of("mount"), cases[i].parent) == 0);
        struct backup_target *t = open_directory("mount/repo", 0);
        must(backup_target_prepare(t, &p));
        must(backup_target_put(t, "packs/a", (struct slice){"a", 1}, 0, &p));
        backup_target_close(t);
        assert_int_equal(mode_of("mount/repo"), cases[i].folder);
        assert_int_equal(mode_of("mount/repo/packs"), cases[i].folder);
        assert_int_equal(mode_of("mount/repo/packs/a"), cases[i].file);
        assert_int_equal(nftw(path_of("mount"), remove_entry, 8, FTW_DEPTH | FTW_PHYS), 0);
    }
    umask(umask_before);
}

static void a_trial_of_a_directory_removes_only_old_scratch_files(void **state)
{
    static struct backup_trial trial = {.caller = "1", .writes = true, .locks = true};
    const struct backup_repo_config config = {.target = open_directory("tried", 0)};
    const struct timespec long_ago[2] = {{.tv_sec = 1}, {.tv_sec = 1}};
    struct backup_repo *r;

    (void)state;
    must(backup_trial_run(&config, &trial, &p));
    assert_int_equal(trial.flaws, 1u << BACKUP_FLAW_NO_REPOSITORY);
    must(backup_repo_create(&config, "owner", &r, &p));
    write_text("tried/skerry-trial-1", "of a trial that was killed");
    write_text("tried/skerry-trial-2", "of a trial that is running");
    write_text("tried/skerry-trial-3", "of a node that was removed");
    assert_int_equal(utimensat(AT_FDCWD, path_of("tried/skerry-trial-3"), long_ago, 0), 0);
    assert_int_equal(utimensat(AT_FDCWD, path_of("tried/skerry-backup"), long_ago, 0), 0);
    must(backup_trial_run(&config, &trial, &p));
    assert_int_equal(trial.flaws, 1u << BACKUP_FLAW_LOCK);
    assert_int_equal(access(path_of("tried/skerry-trial-1"), F_OK), -1);
    assert_int_equal(access(path_of("tried/skerry-trial-2"), F_OK), 0);
    assert_int_equal(access(path_of("tried/skerry-trial-3"), F_OK), -1);
    assert_int_equal(access(path_of("tried/skerry-backup"), F_OK), 0);
    backup_repo_close(r);
    backup_target_close(config.target);
}

static void the_scratch_files_of_many_other_nodes_fail_no_trial(void **state)
{
    static struct backup_trial trial = {.caller = "new", .writes = true};
    struct memory memory = {0};
    char name[BACKUP_FILE_SIZE];
    struct rig rig;

    (void)state;
    rig_open(&rig, &memory);
    for (int node = 1; node <= 100; node++) {
        snprintf(name, sizeof(name), "skerry-trial-%d", node);
        memory_write(&memory, name, (struct slice){"x", 1});
    }
    const struct backup_repo_config config = rig_config(&rig);
    must(backup_trial_run(&config, &trial, &p));
    assert_int_equal(trial.flaws, 0);
    backup_repo_close(rig.repo);
    memory_free(&memory);
}

static uint64_t now_ms(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

static void both_directions_count_against_the_rate(void **state)
{
    static uint8_t data[200 << 10];
    struct backup_target *t = open_directory("slow", 1000 << 10);
    struct backup_range range = {.name = "a", .offset = 1, .len = sizeof(data), .buf = data};
    const uint64_t begun_ms = now_ms();

    (void)state;
    must(backup_target_prepare(t, &p));
    must(backup_target_put(t, "a", (struct slice){data, sizeof(data)}, 0, &p));
    must(backup_target_get(t, &range, &p));
    assert_true(now_ms() - begun_ms >= 2 * 200 - 100 - 1); /* less the burst */
    const struct backup_counters expected = {2, sizeof(data), sizeof(data) - 1};
    const struct backup_counters counted = backup_target_counters(t);
    assert_memory_equal(&counted, &expected, sizeof(counted));
    assert_int_equal(range.received, sizeof(data) - 1);
    backup_target_close(t);
}

enum { WRITERS = 8, WRITER_BYTES = 50 << 10 };

static void *put_own_file(void *t)
{
    static const uint8_t data[WRITER_BYTES];
    char name[BACKUP_FILE_SIZE];

    snprintf(name, sizeof(name), "packs/%d", gettid());
    must(backup_target_put(t, name, (struct slice){data, sizeof(data)}, 0, &p));
    return NULL;
}

static void concurrent_calls_share_the_rate_and_the_counters(void **state)
{
    struct backup_target *t = open_directory("shared", 1000 << 10);
    const uint64_t begun_ms = now_ms();
    pthread_t threads[WRITERS];

    (void)state;
    must(backup_target_prepare(t, &p));
    for (size_t i = 0; i < WRITERS; i++)
        must(backup_target_start_thread(&threads[i], put_own_file, t, &p));
    for (size_t i = 0; i < WRITERS; i++)
        pthread_join(threads[i], NULL);
    assert_true(now_ms() - begun_ms >= WRITERS * 50 - 100 - 1); /* less the burst */
    assert_int_equal(backup_target_counters(t).requests, WRITERS);
    assert_int_equal(backup_target_counters(t).bytes_sent, WRITERS * WRITER_BYTES);
    backup_target_close(t);
}

static void *cancel_first_request(void *t)
{
    while (backup_target_counters(t).requests == 0)
        usleep(1000);
    backup_target_cancel(t, true);
    return NULL;
}

/* Opening a FIFO blocks, like a hard mount without its server. */
static void a_hung_directory_call_is_cancelled_or_times_out_and_writes_nothing_later(void **state)
{
    (void)state;
    assert_int_equal(mkdir(path_of("hung"), 0700), 0);
    for (int cancels = 0; cancels < 2; cancels++) {
        const struct backup_target_config config = {.url = path_of("hung"),
                                                    .timeout_s = cancels ? 3600 : 1};
        char *data = mem_strdup("data");
        struct backup_target *t;
        struct problem problem;
        pthread_t canceller;
        must(backup_target_open(&config, &t, &p));
        const char *fifo = path_of(cancels ? "hung/b.partial" : "hung/a.partial");
        assert_int_equal(mkfifo(fifo, 0600), 0);
        if (cancels)
            must(backup_target_start_thread(&canceller, cancel_first_request, t, &p));
        assert_int_equal(
            backup_target_put(t, cancels ? "b" : "a", (struct slice){data, 4}, 0, &problem), -1);
        assert_string_equal(problem.code, cancels ? "interrupted" : "backup_unreachable");
        if (cancels)
            pthread_join(canceller, NULL);
        assert_int_equal(backup_target_remove(t, "c", NULL, &problem), -1);
        free(data);
        backup_target_close(t);

        const int reader = open(fifo, O_RDONLY | O_CLOEXEC);
        assert_int_equal(read(reader, &(char){0}, 1), 0);
        close(reader);
        while (access(fifo, F_OK) == 0) /* The abandoned call cleans up. */
            usleep(1000);
    }
}

/* Opening sends no request. */
static void urls_and_endpoints_are_checked(void **state)
{
    static const struct {
        const char *url, *endpoint;
        bool is_valid;
    } cases[] = {
        {"/a b", NULL, true},
        {"file:///a", NULL, true},
        {"s3://b", "http://127.0.0.1:1/", true},
        {"s3://b/", "HTTPS://localhost", true},
        {"s3://b/x y/\xc3\xa4?&/", "http://[::1]:1", true},
        {"a/b", NULL, false},
        {"file://host/a", NULL, false},
        {"s3://b", NULL, false},
        {"s3://", "http://localhost", false},
        {"s3://../b", "http://localhost", false},
        {"s3://b/x/../y", "http://localhost", false},
        {"s3://b//x", "http://localhost", false},
        {"s3://b/\n", "http://localhost", false},
        {"s3://b/\xff", "http://localhost", false},
        {"s3://b", "localhost", false},
        {"s3://b", "http://localhost/path", false},
        {"s3://b", "http://user:word@localhost", false},
        {"s3://b", "http://localhost:99999", false},
        {"s3://b", "http://localhost\r\nx: y", false},
    };
    struct backup_target *t;
    struct problem problem;

    (void)state;
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        const struct backup_target_config config = {
            .url = cases[i].url, .endpoint = cases[i].endpoint, .credentials = {"id", "secret"}};
        if (backup_target_open(&config, &t, &problem) != (cases[i].is_valid ? 0 : -1))
            fail_msg("case %zu", i);
        assert_true(cases[i].is_valid || problem.kind == PROBLEM_USAGE);
        backup_target_close(t);
    }
}

static void credentials_are_read_as_people_save_them(void **state)
{
    static const struct {
        const char *text, *refusal;
    } cases[] = {
        {"aws_access_key_id=id\naws_secret_access_key=a/b+c=", NULL},
        {"\xef\xbb\xbf[off]\r\nAWS_ACCESS_KEY_ID = id \r\nAWS_SECRET_ACCESS_KEY=\"a/b+c=\"\r\n",
         NULL},
        {"[a]\naws_access_key_id=x\naws_session_token=t\n[default]\naws_access_key_id=id\n"
         "aws_secret_access_key=a/b+c=\n[z]\naws_secret_access_key=y\n",
         NULL},
        {"[a]\naws_access_key_id=x\n[b]\naws_secret_access_key=y\n", "several profiles"},
        {"aws_access_key_id=id\naws_secret_access_key=s\naws_session_token=t", "session token"},
        {"aws_access_key_id=id\n", "lacks"},
        {"id secret\n", "line 1"},
        {"\xff\xfe"
         "a",
         "UTF-16"},
    };
    struct backup_credentials read;
    struct problem problem;

    (void)state;
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        write_text("credentials", cases[i].text);
        const int result = backup_credentials_read(path_of("credentials"), &read, &problem);
        if (cases[i].refusal != NULL) {
            assert_true(result < 0 && strstr(problem.why, cases[i].refusal) != NULL);
            continue;
        }
        assert_int_equal(result, 0);
        assert_string_equal(read.access_key, "id");
        assert_string_equal(read.secret_key, "a/b+c=");
    }
}

static void a_key_file_is_private_never_replaced_and_checked(void **state)
{
    static const char saved[] =
        "\xef\xbb\xbfskerry-backup-key = 000000000000000000000000000000000000000000000000"
        "0000000000000000AA36918A  \r\n";
    struct backup_key key, read;
    struct problem problem;
    char text[sizeof(saved)];
    struct stat st;

    (void)state;
    backup_key_generate(&key);
    must(backup_key_write(path_of("key"), &key, &p));
    assert_true(stat(path_of("key"), &st) == 0 && (st.st_mode & 0777) == 0600);
    assert_int_equal(backup_key_write(path_of("key"), &(struct backup_key){0}, &problem), -1);
    assert_int_equal(problem.kind, PROBLEM_EXISTS);
    must(backup_key_read(path_of("key"), &read, &p));
    assert_memory_equal(&read, &key, sizeof(key));

    write_text("key", saved);
    must(backup_key_read(path_of("key"), &read, &p));
    assert_memory_equal(&read, &(struct backup_key){0}, sizeof(key));
    memcpy(text, saved, sizeof(saved));
    text[40] = '1';
    write_text("key", text);
    assert_int_equal(backup_key_read(path_of("key"), &read, &problem), -1);
    assert_non_null(strstr(problem.why, "checksum"));
}

#define ZEROS    "00000000000000000000000000000000"
#define ZERO_KEY ZEROS ZEROS "aa36918a"
#define ONES_KEY "ffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff43aba862"

/* Returns the key's first byte, or -1. */
static int parse_key(const char *given, size_t stride)
{
    char text[1024] = "";
    struct backup_key key;
    struct problem problem;

    for (size_t i = 0; given[i] != '\0'; i++)
        text[i * stride] = given[i];
    if (backup_key_parse(text, strlen(given) * stride, "key", &key, &problem) == 0)
        return key.bytes[0];
    assert_string_equal(problem.code, "bad_key_file");
    return -1;
}

static void a_key_is_found_in_any_shape_but_never_guessed(void **state)
{
    static const struct {
        const char *text;
        int first_byte;
    } cases[] = {
        {"# Keep a copy. skerry-backup-key = " ZERO_KEY " # a recovery key", 0},
        {"skerry-backup-key =\r\n> " ZEROS "\r\n> " ZEROS "\r\n> AA36918A\r\n", 0},
        {ONES_KEY, 0xff},
        {"{\"code\": \"" ONES_KEY "\", \"added\": \"" ONES_KEY "\"}", 0xff},
        {ZEROS "\xc2\xa0" ZEROS "-aa36918a", 0},
        {ZERO_KEY "\n" ONES_KEY, -1},
        {"skerry-backup-key = " ZERO_KEY "\nskerry-backup-key = " ONES_KEY, -1},
        {ZEROS ZEROS, -1},
        {ZEROS ZEROS "aa36918b", -1},
        {"", -1},
    };

    (void)state;
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        assert_int_equal(parse_key(cases[i].text, 1), cases[i].first_byte);
        assert_int_equal(parse_key(cases[i].text, 2), cases[i].first_byte); /* UTF-16 */
    }
    assert_int_equal(parse_key("# was " ZERO_KEY "\nskerry-backup-key = " ONES_KEY, 1), 0xff);
    assert_int_equal(
        parse_key("# was " ONES_KEY "\nskerry-backup-key = " ZEROS ZEROS "aa36918b", 1), -1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_directory_holds_a_repository_and_keeps_foreign_files),
        cmocka_unit_test(a_put_that_fails_leaves_nothing),
        cmocka_unit_test(files_and_folders_take_their_modes_from_the_directory),
        cmocka_unit_test(a_trial_of_a_directory_removes_only_old_scratch_files),
        cmocka_unit_test(the_scratch_files_of_many_other_nodes_fail_no_trial),
        cmocka_unit_test(both_directions_count_against_the_rate),
        cmocka_unit_test(concurrent_calls_share_the_rate_and_the_counters),
        cmocka_unit_test(a_hung_directory_call_is_cancelled_or_times_out_and_writes_nothing_later),
        cmocka_unit_test(a_key_is_found_in_any_shape_but_never_guessed),
        cmocka_unit_test(urls_and_endpoints_are_checked),
        cmocka_unit_test(credentials_are_read_as_people_save_them),
        cmocka_unit_test(a_key_file_is_private_never_replaced_and_checked),
    };

    return cmocka_run_group_tests(tests, make_scratch, remove_scratch);
}
