/*
 * Reads and writes through NBD, of few blocks, so that they overlap in time; in the end what was
 * seen of each block must be linearizable (tests/sim/checks/history.h, as in the simulator).
 *
 *   nbd_load SOCKET EXPORT [--seconds N] [--drain N] [--threads N] [--blocks N] [--stride BYTES]
 *            [--first BYTE] [--until FILE] [--pause MS]
 *
 * SOCKET is a unix socket. It does not reconnect: between it and the cluster stands whoever does
 * (qemu-storage-daemon), whose repeating of what had no answer is thus checked as well. So every
 * operation must be answered, and without an error; only "no space" is one (a full disk), and such
 * a write may have been done or not.
 *
 * It ends after --seconds, or when the FILE is there. Each thread has a connection and one
 * operation in flight. The blocks must never have been written. One line of JSON at the end. Exit
 * 0: as promised; 1: not; 2: usage.
 */

#include <endian.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include "base/pool.h"
#include "base/text.h"
#include "tests/chaos/stamp.h"
#include "tests/sim/checks/history.h"

enum { THREADS_MAX = 64, OPTION_EXPORT_NAME = 1, READ = 0, WRITE = 1, NO_SPACE = 28 };
#define NS_PER_MS 1000000ull

static const char *path, *export_name, *until_path;
static uint64_t seconds = 10, drain_seconds = 120, threads_count = 8;
static uint64_t blocks = 256, stride = 65536, first, pause_ms;
static uint64_t run, begin_ns, end_ns;

/* All that follows is under this lock. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct history *histories;
static uint64_t *versions; /* the last that was started, of each block */
static uint64_t answers, errors, no_space, bad_blocks, violations, busy;
static uint64_t last_answer_ns, gap_ns, gap_at_ns;

struct worker {
    pthread_t thread;
    struct prng prng;
    int fd;
    bool is_busy;
    uint64_t block;
    struct history_op op; /* in flight */
};
static struct worker workers[THREADS_MAX];

static uint64_t now_ns(void)
{
    struct timespec ts;

    clock_gettime(CLOCK_MONOTONIC, &ts);
    return (uint64_t)ts.tv_sec * 1000000000 + (uint64_t)ts.tv_nsec;
}

/* ---- The protocol: src/gw/nbd/proto.h has it in prose ---- */

static void give_up(const char *what)
{
    fprintf(stderr, "%s: %s\n", what, strerror(errno));
    exit(1);
}

static void put_all(int fd, const void *data, size_t len)
{
    for (size_t done = 0; done < len;) {
        ssize_t n = send(fd, (const uint8_t *)data + done, len - done, MSG_NOSIGNAL);
        if (n <= 0)
            give_up("the connection ended");
        done += (size_t)n;
    }
}

static void get_all(int fd, void *data, size_t len)
{
    for (size_t done = 0; done < len;) {
        ssize_t n = recv(fd, (uint8_t *)data + done, len - done, 0);
        if (n <= 0)
            give_up("the connection ended");
        done += (size_t)n;
    }
}

static int connect_export(void)
{
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    struct {
        uint64_t magic, option_magic;
        uint16_t flags;
    } __attribute__((packed)) greeting;
    struct {
        uint32_t flags;
        uint64_t magic;
        uint32_t option, len;
    } __attribute__((packed))
    ask = {htobe32(3), htobe64(0x49484156454f5054), htobe32(OPTION_EXPORT_NAME),
           htobe32((uint32_t)strlen(export_name))};
    uint8_t answer[10]; /* size and flags; no zeros, as both have agreed */
    int fd = socket(AF_UNIX, SOCK_STREAM, 0);

    str_copy(to.sun_path, sizeof(to.sun_path), path);
    if (fd < 0 || connect(fd, (struct sockaddr *)&to, sizeof(to)) != 0)
        give_up(path);
    get_all(fd, &greeting, sizeof(greeting));
    if (be64toh(greeting.magic) != 0x4e42444d41474943 || (be16toh(greeting.flags) & 3) != 3) {
        fprintf(stderr, "%s: not a server that we know\n", path);
        exit(1);
    }
    put_all(fd, &ask, sizeof(ask));
    put_all(fd, export_name, strlen(export_name));
    get_all(fd, answer, sizeof(answer));
    return fd;
}

/* The server's error. */
static uint32_t transfer(int fd, bool write, uint64_t offset, uint8_t *buf)
{
    struct {
        uint32_t magic;
        uint16_t flags, type;
        uint64_t cookie, offset;
        uint32_t len;
    } __attribute__((packed))
    ask = {htobe32(0x25609513), 0, htobe16(write ? WRITE : READ), offset, htobe64(offset),
           htobe32(STAMP_SIZE)};
    struct {
        uint32_t magic, error;
        uint64_t cookie;
    } __attribute__((packed)) answer;

    put_all(fd, &ask, sizeof(ask));
    if (write)
        put_all(fd, buf, STAMP_SIZE);
    get_all(fd, &answer, sizeof(answer));
    if (be32toh(answer.magic) != 0x67446698 || answer.cookie != offset) {
        fprintf(stderr, "an answer to something else\n");
        exit(1);
    }
    if (!write && answer.error == 0)
        get_all(fd, buf, STAMP_SIZE);
    return be32toh(answer.error);
}

/* ---- Load ---- */

static void op_begin(struct worker *w)
{
    pthread_mutex_lock(&lock);
    w->block = prng_below(&w->prng, blocks);
    w->op = (struct history_op){.write = prng_chance(&w->prng, 1, 2), .call_ns = now_ns()};
    if (w->op.write)
        w->op.value = ++versions[w->block];
    w->is_busy = true;
    busy++;
    pthread_mutex_unlock(&lock);
}

static void note_gap(uint64_t now)
{
    if (now - last_answer_ns > gap_ns) {
        gap_ns = now - last_answer_ns;
        gap_at_ns = last_answer_ns - begin_ns;
    }
    last_answer_ns = now;
}

static void op_end(struct worker *w, uint32_t error, const uint8_t *buf)
{
    uint64_t now;
    bool is_good = error != 0 || w->op.write || stamp_get(buf, run, w->block, &w->op.value);

    pthread_mutex_lock(&lock);
    now = now_ns();
    note_gap(now);
    w->is_busy = false;
    busy--;
    answers += error == 0;
    no_space += error == NO_SPACE;
    errors += error != 0 && error != NO_SPACE;
    bad_blocks += !is_good;
    w->op.answer_ns = error == 0 ? now : HISTORY_NEVER;
    if (is_good && (error == 0 || w->op.write))
        history_add(&histories[w->block], &w->op);
    if (!is_good)
        fprintf(stderr, "block %llu is bad\n", (unsigned long long)w->block);
    if (error != 0 && error != NO_SPACE)
        fprintf(stderr, "block %llu: error %u\n", (unsigned long long)w->block, error);
    pthread_mutex_unlock(&lock);
}

static void *work(void *arg)
{
    struct worker *w = arg;
    uint8_t buf[STAMP_SIZE];

    while (now_ns() < end_ns && (until_path == NULL || access(until_path, F_OK) != 0)) {
        op_begin(w);
        if (w->op.write)
            stamp_put(buf, run, w->block, w->op.value);
        uint32_t error = transfer(w->fd, w->op.write, first + w->block * stride, buf);
        op_end(w, error, buf);
        if (pause_ms != 0)
            usleep((useconds_t)pause_ms * 1000);
    }
    return NULL;
}

/* ---- What came of it; locked ---- */

static void check_histories(void)
{
    for (uint64_t i = 0; i < threads_count; i++) {
        struct worker *w = &workers[i];
        if (!w->is_busy || !w->op.write)
            continue;
        w->op.answer_ns = HISTORY_NEVER;
        history_add(&histories[w->block], &w->op);
    }
    for (uint64_t i = 0; i < blocks; i++) {
        uint64_t one = 0, two = 0;
        const char *why = history_check(&histories[i], &one, &two);
        if (why == NULL)
            continue;
        violations++;
        fprintf(stderr, "block %llu: %s (writes %llu, %llu)\n", (unsigned long long)i, why,
                (unsigned long long)one, (unsigned long long)two);
    }
}

static bool print_result(void)
{
    bool is_ok = errors == 0 && bad_blocks == 0 && violations == 0 && busy == 0 && answers > 0;

    printf("{\"mode\": \"nbd\", \"seconds\": %.3f, \"answers\": %llu, \"errors\": %llu, "
           "\"no_space\": %llu, \"bad_blocks\": %llu, \"violations\": %llu, \"unanswered\": %llu, "
           "\"gap_max_ms\": %.3f, \"gap_max_at_ms\": %llu, \"ok\": %s}\n",
           (double)(now_ns() - begin_ns) / 1e9, (unsigned long long)answers,
           (unsigned long long)errors, (unsigned long long)no_space, (unsigned long long)bad_blocks,
           (unsigned long long)violations, (unsigned long long)busy, (double)gap_ns / 1e6,
           (unsigned long long)(gap_at_ns / NS_PER_MS), is_ok ? "true" : "false");
    return is_ok;
}

/* ---- Start and end ---- */

static bool take_option(const char *name, const char *value)
{
    static const struct {
        const char *name;
        uint64_t *value;
    } options[] = {
        {"--seconds", &seconds}, {"--drain", &drain_seconds}, {"--threads", &threads_count},
        {"--blocks", &blocks},   {"--stride", &stride},       {"--first", &first},
        {"--pause", &pause_ms},
    };

    if (strcmp(name, "--until") == 0) {
        until_path = value;
        return true;
    }
    for (size_t i = 0; i < sizeof(options) / sizeof(options[0]); i++) {
        if (strcmp(name, options[i].name) == 0)
            return str_to_u64(value, options[i].value);
    }
    return false;
}

static bool parse_options(int argc, char **argv)
{
    if (argc < 3 || argc % 2 == 0)
        return false;
    path = argv[1];
    export_name = argv[2];
    for (int i = 3; i < argc; i += 2) {
        if (!take_option(argv[i], argv[i + 1]))
            return false;
    }
    return threads_count > 0 && threads_count <= THREADS_MAX && blocks > 0 &&
           stride >= STAMP_SIZE && stride % STAMP_SIZE == 0 && first % STAMP_SIZE == 0;
}

static void start(void)
{
    histories = mem_zalloc(blocks * sizeof(*histories));
    versions = mem_zalloc(blocks * sizeof(*versions));
    for (uint64_t i = 0; i < blocks; i++)
        history_init(&histories[i]);
    if (getrandom(&run, sizeof(run), 0) != sizeof(run))
        give_up("getrandom");
    for (uint64_t i = 0; i < threads_count; i++) {
        workers[i].fd = connect_export();
        prng_init(&workers[i].prng, run + i);
    }
    begin_ns = last_answer_ns = now_ns();
    end_ns = begin_ns + seconds * 1000 * NS_PER_MS;
    for (uint64_t i = 0; i < threads_count; i++) {
        if (pthread_create(&workers[i].thread, NULL, work, &workers[i]) != 0)
            give_up("pthread_create");
    }
}

int main(int argc, char **argv)
{
    if (!parse_options(argc, argv)) {
        fprintf(stderr,
                "usage: %s SOCKET EXPORT [--seconds N] [--drain N] [--threads 1..%d] [--blocks N] "
                "[--stride BYTES] [--first BYTE] [--until FILE] [--pause MS]\n",
                argv[0], THREADS_MAX);
        return 2;
    }
    start();
    struct timespec until;
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += (time_t)(seconds + drain_seconds);
    for (uint64_t i = 0; i < threads_count; i++)
        (void)pthread_timedjoin_np(workers[i].thread, NULL, &until); /* who hangs is counted */
    pthread_mutex_lock(&lock);
    check_histories();
    bool is_ok = print_result();
    fflush(stdout);
    _exit(is_ok ? 0 : 1); /* threads may still wait for an answer */
}
