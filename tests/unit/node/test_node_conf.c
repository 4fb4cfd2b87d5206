/* The node file: what it says, and what the node remembers when it no longer says it. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/check.h"
#include "base/text.h"
#include "node/config/conf.h"

struct place {
    char dir[64], file[96];
};

static void place_open(struct place *p)
{
    snprintf(p->dir, sizeof(p->dir), "/tmp/skerry-conf-XXXXXX");
    assert_non_null(mkdtemp(p->dir));
    snprintf(p->file, sizeof(p->file), "%s/node.conf", p->dir);
}

static void place_write(const struct place *p, const char *name, const char *text)
{
    char path[128];

    snprintf(path, sizeof(path), "%s/%s", p->dir, name);
    FILE *f = fopen(path, "we");
    assert_non_null(f);
    fputs(text, f);
    fclose(f);
}

static void place_close(const struct place *p)
{
    char path[128];

    snprintf(path, sizeof(path), "%s/ports", p->dir);
    unlink(path);
    unlink(p->file);
    assert_int_equal(rmdir(p->dir), 0);
}

static int read_conf(const struct place *p, struct node_conf *conf, struct problem *problem)
{
    const struct node_options c = {.target = {.dir = p->dir, .admin = "/tmp/none"},
                                   .config = p->file};

    return node_conf_read(&c, conf, problem);
}

static void a_long_comment_switches_nothing_off(void **state)
{
    char text[512];
    struct node_conf conf;
    struct problem problem;
    struct place p;
    (void)state;

    place_open(&p);
    memset(text, 'x', sizeof(text));
    memcpy(text, "[nbd]\n#", 7);
    str_copy(text + 6 + 199, 64, "listen = off\n"); /* where a reader with a short buffer goes on */
    place_write(&p, "node.conf", text);
    assert_int_equal(read_conf(&p, &conf, &problem), 0);
    assert_false(conf.nbd_off);
    place_close(&p);
}

static void values_are_taken_as_people_type_them(void **state)
{
    struct node_conf conf;
    struct problem problem;
    struct place p;
    (void)state;

    place_open(&p);
    place_write(
        &p, "node.conf",
        "[Node]\nLocation = \"rack-1\"  # by the door\n[NFS]\nlisten = OFF\n[log]\nlevel = INFO\n"
        "[disk]\nscrub_period = 14 days\nscrub_rate = 64 MB\n[timers]\nsilence = 2.5s\n");
    assert_int_equal(read_conf(&p, &conf, &problem), 0);
    assert_string_equal(conf.location, "rack-1");
    assert_true(conf.nfs_off);
    assert_int_equal(conf.scrub_period_s, 14 * 86400);
    assert_int_equal(conf.busy_poll_ns, LOOP_BUSY_POLL_NS);
    assert_int_equal(conf.scrub_rate, 64 << 20);
    assert_int_equal(conf.silence_ms, 2500);
    place_write(&p, "node.conf", "[timers]\nsilence = 2.5 parsec\n");
    assert_int_equal(read_conf(&p, &conf, &problem), -1);
    assert_non_null(strstr(problem.message, "line 2"));
    assert_non_null(strstr(problem.why, "a time such as"));
    place_close(&p);
}

static void disks_have_a_number_of_loops_or_one_each(void **state)
{
    static const struct {
        const char *file;
        int result;
        uint32_t loops;
    } cases[] = {
        {"[node]\ndisk_loops = auto\n", 0, 0},      {"[node]\ndisk_loops = 3\n", 0, 3},
        {"[node]\ndisk_loops = per-disk\n", 0, 64}, {"[node]\ndisk_loops = 0\n", -1, 0},
        {"[node]\ndisk_loops = 65\n", -1, 0},
    };
    struct node_conf conf;
    struct problem problem;
    struct place p;
    (void)state;

    place_open(&p);
    unsetenv("SKERRY_DISK_LOOPS");
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        place_write(&p, "node.conf", cases[i].file);
        assert_int_equal(read_conf(&p, &conf, &problem), cases[i].result);
        assert_int_equal(conf.disk_loops, cases[i].loops);
    }
    place_write(&p, "node.conf", cases[1].file);
    setenv("SKERRY_DISK_LOOPS", "1", 1);
    assert_int_equal(read_conf(&p, &conf, &problem), 0);
    assert_int_equal(conf.disk_loops, 1);
    unsetenv("SKERRY_DISK_LOOPS");
    place_close(&p);
}

static void thread_counts_have_limits_and_the_environment_wins(void **state)
{
    static const char *const bad[] = {"[node]\nloops = 0\n", "[node]\nloops = 17\n",
                                      "[s3]\nworkers = 65\n", "[s3]\nworkers = many\n"};
    struct node_conf conf;
    struct problem problem;
    struct place p;
    (void)state;

    place_open(&p);
    unsetenv("SKERRY_LOOPS");
    for (size_t i = 0; i < COUNT_OF(bad); i++) {
        place_write(&p, "node.conf", bad[i]);
        assert_int_equal(read_conf(&p, &conf, &problem), -1);
        assert_non_null(strstr(problem.why, "a number from 1 to"));
    }
    place_write(&p, "node.conf", "[node]\nloops = 16\n[s3]\nworkers = 64\n");
    assert_int_equal(read_conf(&p, &conf, &problem), 0);
    assert_int_equal(conf.loops, 16);
    assert_int_equal(conf.s3_workers, 64);
    setenv("SKERRY_LOOPS", "auto", 1);
    assert_int_equal(read_conf(&p, &conf, &problem), 0);
    assert_int_equal(conf.loops, 0);
    setenv("SKERRY_LOOPS", "17", 1);
    assert_int_equal(read_conf(&p, &conf, &problem), -1);
    unsetenv("SKERRY_LOOPS");
    place_close(&p);
}

/* What an option said is remembered, for who starts the node without it; what a file said is not. */
static void a_port_that_the_file_no_longer_names_is_the_usual_one(void **state)
{
    struct identity id = {.name = "n"};
    struct node_conf conf;
    struct problem problem;
    struct place p;
    (void)state;

    place_open(&p);
    assert_true(loop_addr_parse("127.0.0.1:7411", &id.listen));
    place_write(&p, "node.conf", "[nbd]\n");
    place_write(
        &p, "ports",
        "{\"listen\": \"127.0.0.1:7422\", \"nbd\": \"127.0.0.1:7433\", \"nfs\": \"127.0.0.1:7444\","
        " \"from_file\": [\"listen\", \"nfs\"]}");
    assert_int_equal(read_conf(&p, &conf, &problem), 0);
    assert_int_equal(node_conf_complete(&conf, &id, &problem), 0);
    assert_int_equal(conf.listen.port, 7411);
    assert_int_equal(conf.nbd.port, 7433);
    assert_int_equal(conf.nfs.port, 2049);
    assert_false(conf.from_file[CONF_PORT_NBD]);

    place_write(&p, "node.conf", "[nbd]\nlisten = 127.0.0.1:7455\n");
    assert_int_equal(read_conf(&p, &conf, &problem), 0);
    assert_true(conf.from_file[CONF_PORT_NBD]);
    place_close(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_long_comment_switches_nothing_off),
        cmocka_unit_test(values_are_taken_as_people_type_them),
        cmocka_unit_test(disks_have_a_number_of_loops_or_one_each),
        cmocka_unit_test(thread_counts_have_limits_and_the_environment_wins),
        cmocka_unit_test(a_port_that_the_file_no_longer_names_is_the_usual_one),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
