/*
 * What lib/skerry.h promises, on an image with a snapshot `before` of when it was empty.
 *
 *     library all DIR IMAGE        everything, one after the other
 *     library write DIR IMAGE N    N writes, 16 at a time, or fewer after SIGUSR1: then the longest one, in ms
 *     library last DIR IMAGE       writes 200 blocks of 'l', and closes the image without a flush
 *     library leave DIR IMAGE      writes a block, and closes the library without closing the image
 *     library try DIR IMAGE        opens it and writes a block: exits with the number of the error
 *     library beyond DIR IMAGE     says "open", and reads the block after the end that it sees: exits with the number of the error
 *     library crowd DIR IMAGE      threads open it together, and close it; then it stays until it is killed
 *     library stall DIR IMAGE      with write-back and the caller's loop: stops running the loop, and continues
 *     library overtaken DIR IMAGE  likewise, but another client writes meanwhile
 *
 * If LIBRARY_LOOP is set to "caller", it opens the cluster with SKERRY_CALLER_LOOP.
 */

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "lib/skerry.h"

#define MUST(what)                                                     \
    do {                                                               \
        if (!(what)) {                                                 \
            fprintf(stderr, "line %d: not so: %s\n", __LINE__, #what); \
            exit(1);                                                   \
        }                                                              \
    } while (0)

#define MIB ((uint64_t)1 << 20)
enum { BLOCK = 4096, DEPTH = 16 };

static const int running = 1 << 30;
static unsigned open_flags;

static void wait_ready(struct skerry *s)
{
    struct pollfd fd = {.fd = skerry_fd(s), .events = POLLIN};
    int ready;

    while ((ready = poll(&fd, 1, 60000)) < 0 && errno == EINTR)
        continue;
    MUST(ready == 1);
    const int count = skerry_run(s);
    MUST(count > 0 || (count == 0 && open_flags == SKERRY_CALLER_LOOP));
}

static void on_done(void *arg, int result)
{
    int *out = arg;

    MUST(*out == running);
    *out = result;
}

/* The result of an operation that was begun with `on_done, &result`. */
#define WAIT(s, begin)            \
    ({                            \
        int result = running;     \
        MUST((begin) == 0);       \
        while (result == running) \
            wait_ready(s);        \
        result;                   \
    })

static int write_at(struct skerry *s, struct skerry_image *i, uint64_t offset, size_t len,
                    int letter)
{
    struct iovec iov = {.iov_base = malloc(len), .iov_len = len};

    memset(iov.iov_base, letter, len);
    int outcome = WAIT(s, skerry_writev(i, &iov, 1, offset, on_done, &result));
    free(iov.iov_base);
    return outcome;
}

static void must_read(struct skerry *s, struct skerry_image *i, uint64_t offset, size_t len,
                      int letter)
{
    struct iovec iov = {.iov_base = malloc(len), .iov_len = len};
    const uint8_t *bytes = iov.iov_base;

    MUST(WAIT(s, skerry_readv(i, &iov, 1, offset, on_done, &result)) == 0);
    for (size_t k = 0; k < len; k++)
        MUST(bytes[k] == letter);
    free(iov.iov_base);
}

static void check_buffers(struct skerry *s, struct skerry_image *i)
{
    char out[3000], in[3000];
    struct iovec three[] = {{out, 1000}, {out + 1000, 1}, {out + 1001, 1999}};
    struct iovec two[] = {{in, 2000}, {in + 2000, 1000}};

    for (size_t k = 0; k < sizeof(out); k++)
        out[k] = (char)(k * 7);
    MUST(WAIT(s, skerry_writev(i, three, 3, 12345, on_done, &result)) == 0);
    MUST(WAIT(s, skerry_readv(i, two, 2, 12345, on_done, &result)) == 0);
    MUST(memcmp(in, out, sizeof(in)) == 0);
    must_read(s, i, 12344, 1, 0);
    must_read(s, i, 15345, 1, 0);
}

static void check_ranges(struct skerry *s, struct skerry_image *i)
{
    const uint64_t size = skerry_image_size(i);
    struct iovec huge = {.iov_base = &huge, .iov_len = (size_t)SKERRY_IO_MAX + 1};

    MUST(write_at(s, i, size - 10, 10, 'e') == 0);
    MUST(write_at(s, i, size - 9, 10, 'e') == -EINVAL);
    MUST(write_at(s, i, UINT64_MAX, 2, 'e') == -EINVAL);
    MUST(WAIT(s, skerry_discard(i, 1, UINT64_MAX, on_done, &result)) == -EINVAL);
    MUST(WAIT(s, skerry_readv(i, NULL, 0, 0, on_done, &result)) == 0);
    MUST(skerry_readv(i, &huge, 1, 0, on_done, NULL) == -EINVAL);
}

static void check_extents(struct skerry *s, struct skerry_image *i)
{
    const uint64_t size = skerry_image_size(i);
    struct skerry_extent e[4];

    MUST(WAIT(s, skerry_write_zeroes(i, 0, size, on_done, &result)) == 0);
    MUST(write_at(s, i, 2 * MIB, MIB, 'x') == 0);
    MUST(WAIT(s, skerry_extents(i, 0, size, "before", e, 4, on_done, &result)) == 3);
    MUST(e[0].offset == 0 && e[0].len == 2 * MIB && (e[0].flags & SKERRY_DATA) == 0);
    MUST(e[1].offset == 2 * MIB && e[1].len == MIB && e[1].flags == (SKERRY_DATA | SKERRY_CHANGED));
    MUST(e[2].offset == 3 * MIB && e[2].len == size - 3 * MIB);
    MUST(WAIT(s, skerry_extents(i, 0, size, NULL, e, 1, on_done, &result)) == 1);
    MUST(WAIT(s, skerry_extents(i, 0, size, "never", e, 4, on_done, &result)) == -ENOENT);
    MUST(WAIT(s, skerry_discard(i, 2 * MIB, MIB, on_done, &result)) == 0);
}

static void check_snapshots(struct skerry *s, struct skerry_image *i, const char *image)
{
    char names[64], name[64];
    struct skerry_image *old;

    MUST(write_at(s, i, 0, BLOCK, 'a') == 0);
    MUST(WAIT(s, skerry_snapshot_create(s, &image, 1, "then", on_done, &result)) == 0);
    MUST(WAIT(s, skerry_snapshot_create(s, &image, 1, "then", on_done, &result)) == -EEXIST);
    MUST(skerry_snapshot_create(s, &image, 1, "pool-convert.1", on_done, NULL) == -EINVAL);
    MUST(write_at(s, i, 0, BLOCK, 'b') == 0);
    MUST(WAIT(s, skerry_snapshot_list(s, image, names, sizeof(names), on_done, &result)) == 12);
    MUST(strcmp(names, "before\nthen\n") == 0);
    MUST(WAIT(s, skerry_snapshot_list(s, image, names, 10, on_done, &result)) == 12);
    MUST(strcmp(names, "before\n") == 0);

    snprintf(name, sizeof(name), "%s@then", image);
    MUST(skerry_image_open(s, name, &old) == 0);
    must_read(s, old, 0, BLOCK, 'a');
    must_read(s, i, 0, BLOCK, 'b');
    MUST(write_at(s, old, 0, BLOCK, 'c') == -EROFS);
    MUST(skerry_image_close(old) == 0);
    MUST(WAIT(s, skerry_snapshot_delete(s, name, on_done, &result)) == 0);
    MUST(WAIT(s, skerry_snapshot_delete(s, name, on_done, &result)) == -ENOENT);
    MUST(skerry_image_open(s, name, &old) == -ENOENT);
}

/* Two programs that write to one image: the first one learns it, and must open it again. */
static void check_writers(const char *dir, struct skerry *s, struct skerry_image *i,
                          const char *image)
{
    struct skerry_image *theirs, *again;
    struct skerry *other;

    MUST(skerry_open_with(dir, 10000, open_flags, &other) == 0);
    MUST(skerry_image_open(other, image, &theirs) == 0);
    MUST(write_at(other, theirs, 0, BLOCK, 't') == 0);
    MUST(write_at(s, i, 0, BLOCK, 'm') == -ESTALE);
    MUST(write_at(s, i, 0, BLOCK, 'm') == -ESTALE);
    must_read(other, theirs, 0, BLOCK, 't');
    MUST(skerry_image_open(s, image, &again) == 0);
    must_read(s, again, 0, BLOCK, 't');
    MUST(write_at(s, again, 0, BLOCK, 'n') == 0);
    must_read(other, theirs, 0, BLOCK, 'n');
    skerry_close(other);
}

/* Also the first writes, which wait until this client is the writer. */
static void check_flush(struct skerry *s, struct skerry_image *i)
{
    static char data[MIB];
    static int results[DEPTH];
    struct iovec iov = {.iov_base = data, .iov_len = sizeof(data)};
    int flushed = running, count = 0;

    for (int k = 0; k < DEPTH; k++) {
        results[k] = running;
        MUST(skerry_writev(i, &iov, 1, (uint64_t)k * MIB, on_done, &results[k]) == 0);
    }
    MUST(skerry_flush(i, on_done, &flushed) == 0);
    MUST(skerry_image_close(i) == -EBUSY);
    while (flushed == running)
        wait_ready(s);
    for (int k = 0; k < DEPTH; k++)
        count += results[k] == 0;
    MUST(count == DEPTH);
}

struct closer {
    struct skerry_image *image;
    int left;
};

static void on_done_close(void *arg, int result)
{
    struct closer *c = arg;

    MUST(result == 0);
    MUST(skerry_image_close(c->image) == (--c->left > 0 ? -EBUSY : 0));
}

/* An image is busy until its last done function is called, also if all are ready at once. */
static void check_close(struct skerry *s, const char *image)
{
    static char data[BLOCK];
    const struct iovec iov = {.iov_base = data, .iov_len = sizeof(data)};
    struct closer c = {.left = 3};

    MUST(skerry_image_open(s, image, &c.image) == 0);
    for (int k = 0; k < c.left; k++)
        MUST(skerry_readv(c.image, &iov, 1, 0, on_done_close, &c) == 0);
    poll(NULL, 0, 300);
    while (c.left > 0)
        wait_ready(s);
}

/* A request that finishes while another call waits stays signalled, and its callback waits for skerry_run(). */
static void check_waiting_call(struct skerry *s, struct skerry_image *i, const char *image)
{
    struct pollfd fd = {.fd = skerry_fd(s), .events = POLLIN};
    struct skerry_image *second;
    int result = running;

    MUST(skerry_readv(i, NULL, 0, 0, on_done, &result) == 0);
    MUST(skerry_image_open(s, image, &second) == 0 && skerry_image_close(second) == 0);
    MUST(result == running && poll(&fd, 1, 0) == 1);
    MUST(skerry_run(s) == 1 && result == 0);
}

struct nested_wait {
    struct skerry *s;
    struct skerry_image *image;
    int result;
};

static void on_done_wait(void *arg, int result)
{
    struct nested_wait *n = arg;
    struct pollfd fd = {.fd = skerry_fd(n->s), .events = POLLIN};

    MUST(result == 0 && skerry_readv(n->image, NULL, 0, 0, on_done, &n->result) == 0);
    MUST(open_flags != SKERRY_CALLER_LOOP || poll(&fd, 1, 0) == 1);
    while (n->result == running)
        wait_ready(n->s);
}

/* A callback may run the program's event loop again, to wait for a request that it has started. */
static void check_nested_wait(struct skerry *s, struct skerry_image *i)
{
    struct nested_wait n = {s, i, running};

    MUST(skerry_readv(i, NULL, 0, 0, on_done_wait, &n) == 0);
    while (n.result == running)
        wait_ready(s);
    MUST(n.result == 0);
}

static void check_end(struct skerry_image *i)
{
    static char data[MIB];
    static int result = running;
    struct iovec iov = {.iov_base = data, .iov_len = sizeof(data)};

    MUST(skerry_readv(i, &iov, 1, 0, on_done, &result) == 0); /* never comes back */
}

static void check_all(const char *dir, struct skerry *s, struct skerry_image *i, const char *image)
{
    struct skerry_image *none;
    struct skerry *nobody;

    MUST(skerry_open("/nowhere", 1000, &nobody) < 0 && strstr(skerry_error(), "/nowhere") != NULL);
    MUST(skerry_open_with("/nowhere", 1000, SKERRY_CALLER_LOOP, &nobody) < 0);
    MUST(skerry_open_with(dir, 1000, 2, &nobody) == -EINVAL);
    MUST(skerry_image_open(s, "no-such", &none) == -ENOENT);
    MUST(skerry_run(s) == 0);
    check_flush(s, i);
    MUST(WAIT(s, skerry_write_zeroes(i, 0, skerry_image_size(i), on_done, &result)) == 0);
    check_buffers(s, i);
    check_ranges(s, i);
    check_extents(s, i);
    check_snapshots(s, i, image);
    check_writers(dir, s, i, image);
    check_close(s, image);
    check_waiting_call(s, i, image);
    check_nested_wait(s, i);
    check_end(i);
}

/* ---- Under load ---- */

static double now_ms(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec * 1e3 + (double)t.tv_nsec / 1e6;
}

static struct write {
    struct iovec iov;
    double begun;
    int is_busy;
} writes[DEPTH];

static double longest;

static void on_written(void *arg, int result)
{
    struct write *w = arg;
    double took = now_ms() - w->begun;

    MUST(result == 0);
    longest = took > longest ? took : longest;
    w->is_busy = 0;
}

static volatile sig_atomic_t is_enough;

static void on_enough(int number)
{
    is_enough = number;
}

static void write_many(struct skerry *s, struct skerry_image *i, int count)
{
    const uint64_t blocks = skerry_image_size(i) / BLOCK;
    const double begun = now_ms();
    int done = 0;

    signal(SIGUSR1, on_enough);
    for (; done < count && !is_enough; done++) {
        struct write *w = &writes[done % DEPTH];
        while (w->is_busy)
            wait_ready(s);
        if (w->iov.iov_base == NULL)
            w->iov = (struct iovec){calloc(1, BLOCK), BLOCK};
        *w = (struct write){w->iov, now_ms(), 1};
        MUST(skerry_writev(i, &w->iov, 1, (uint64_t)done * 7 % blocks * BLOCK, on_written, w) == 0);
    }
    for (int k = 0; k < DEPTH; k++) {
        while (writes[k].is_busy)
            wait_ready(s);
        free(writes[k].iov.iov_base);
    }
    printf("%d writes in %.0f ms, the longest took %.0f ms\n", done, now_ms() - begun, longest);
}

/* ---- Many handles of an image ---- */

enum { CROWD = 8 };

static struct opener {
    pthread_t thread;
    struct skerry *s;
    const char *name;
    struct skerry_image *image;
} crowd[CROWD];

static void *open_with_others(void *arg)
{
    struct opener *o = arg;

    MUST(skerry_image_open(o->s, o->name, &o->image) == 0);
    MUST(skerry_run(o->s) == 0);
    return NULL;
}

static void open_together(struct skerry *s, const char *name)
{
    for (int k = 0; k < CROWD; k++) {
        crowd[k] = (struct opener){.s = s, .name = name};
        MUST(pthread_create(&crowd[k].thread, NULL, open_with_others, &crowd[k]) == 0);
    }
    for (int k = 0; k < CROWD; k++)
        MUST(pthread_join(crowd[k].thread, NULL) == 0);
    for (int k = CROWD - 1; k >= 0; k--)
        MUST(skerry_image_close(crowd[k].image) == 0);
}

/* ---- A caller that stops running the loop ---- */

/* Runs nothing until a line arrives on the standard input. */
static void stall(void)
{
    printf("stalled\n");
    fflush(stdout);
    MUST(getchar() == '\n');
}

static void check_long_stall(struct skerry *s, struct skerry_image *i)
{
    static char data[4 * MIB];
    const struct iovec iov = {.iov_base = data, .iov_len = sizeof(data)};
    int written = running, was_read = running;

    MUST(write_at(s, i, 0, BLOCK, 'a') == 0);
    memset(data, 'b', sizeof(data));
    MUST(skerry_writev(i, &iov, 1, MIB, on_done, &written) == 0);
    const struct iovec into = {.iov_base = malloc(MIB), .iov_len = MIB};
    MUST(skerry_readv(i, &into, 1, 8 * MIB, on_done, &was_read) == 0);
    skerry_run(s);
    stall();
    while (written == running || was_read == running)
        wait_ready(s);
    free(into.iov_base);
    MUST(written == 0 && was_read == 0);
    MUST(WAIT(s, skerry_flush(i, on_done, &result)) == 0);
    must_read(s, i, 0, BLOCK, 'a');
    must_read(s, i, MIB, sizeof(data), 'b');
}

/* Cached writes to one block are sent one after the other. So the last is still in
 * the cache when the loop stops, and is lost when another client takes the image. */
static void check_takeover_in_stall(const char *dir, struct skerry *s, struct skerry_image *i,
                                    const char *image)
{
    static char data[BLOCK] = "lost";
    const struct iovec iov = {.iov_base = data, .iov_len = sizeof(data)};
    struct skerry_image *theirs;
    struct skerry *other;
    int results[DEPTH];

    MUST(write_at(s, i, 0, BLOCK, 'm') == 0);
    for (int k = 0; k < DEPTH; k++) {
        results[k] = running;
        MUST(skerry_writev(i, &iov, 1, 0, on_done, &results[k]) == 0);
    }
    while (results[DEPTH - 1] == running)
        wait_ready(s);
    MUST(results[DEPTH - 1] == 0);
    MUST(skerry_open_with(dir, 10000, open_flags, &other) == 0);
    MUST(skerry_image_open(other, image, &theirs) == 0);
    MUST(write_at(other, theirs, 0, BLOCK, 't') == 0);
    MUST(WAIT(other, skerry_flush(theirs, on_done, &result)) == 0);
    MUST(WAIT(s, skerry_flush(i, on_done, &result)) == -EIO);
    MUST(write_at(s, i, 0, BLOCK, 'm') == -ESTALE);
    must_read(other, theirs, 0, BLOCK, 't');
    skerry_close(other);
}

static void write_last(struct skerry *s, struct skerry_image *i)
{
    for (uint64_t k = 0; k < 200; k++)
        MUST(write_at(s, i, k * BLOCK, BLOCK, 'l') == 0);
    MUST(skerry_image_close(i) == 0);
}

static int read_beyond_end(struct skerry *s, struct skerry_image *i)
{
    char block[BLOCK];
    const struct iovec iov = {.iov_base = block, .iov_len = sizeof(block)};
    const uint64_t size = skerry_image_size(i);

    printf("open\n");
    fflush(stdout);
    return WAIT(s, skerry_readv(i, &iov, 1, size, on_done, &result));
}

/* Another host takes the image over before a line comes on stdin. Returns the result of reopening. */
static int lose_image(struct skerry *s, struct skerry_image *i, const char *image)
{
    MUST(write_at(s, i, 0, BLOCK, 'a') == 0);
    printf("written\n");
    fflush(stdout);
    MUST(getchar() == '\n');
    MUST(write_at(s, i, 0, BLOCK, '!') == -ESTALE);
    MUST(skerry_image_close(i) == 0);
    return skerry_image_open(s, image, &i);
}

int main(int argc, char **argv)
{
    struct skerry_image *i;
    struct skerry *s;

    MUST(argc >= 4);
    const int is_try = strcmp(argv[1], "try") == 0;
    const char *loop = getenv("LIBRARY_LOOP");
    open_flags = loop != NULL && strcmp(loop, "caller") == 0 ? SKERRY_CALLER_LOOP : 0;
    if (skerry_open_with(argv[2], 10000, open_flags, &s) < 0) {
        fprintf(stderr, "%s\n", skerry_error());
        return 1;
    }
    MUST(getenv("UV_THREADPOOL_SIZE") == NULL); /* the environment is the program's */
    if (strcmp(argv[1], "crowd") == 0) {
        open_together(s, argv[3]);
        printf("closed\n");
        fflush(stdout);
        pause();
    }
    int error = skerry_image_open(s, argv[3], &i);
    if (is_try) {
        error = error == 0 ? write_at(s, i, 0, BLOCK, 't') : error;
        MUST(error != 0 || skerry_image_close(i) == 0);
        skerry_close(s);
        return -error;
    }
    MUST(error == 0);
    if (strcmp(argv[1], "leave") == 0) /* with two handles open */
        MUST(write_at(s, i, 0, BLOCK, 't') == 0 && skerry_image_open(s, argv[3], &i) == 0);
    else if (strcmp(argv[1], "last") == 0)
        write_last(s, i);
    else if (strcmp(argv[1], "beyond") == 0)
        error = read_beyond_end(s, i);
    else if (strcmp(argv[1], "lose") == 0)
        error = lose_image(s, i, argv[3]);
    else if (strcmp(argv[1], "stall") == 0)
        check_long_stall(s, i);
    else if (strcmp(argv[1], "overtaken") == 0)
        check_takeover_in_stall(argv[2], s, i, argv[3]);
    else if (argc == 5)
        write_many(s, i, atoi(argv[4]));
    else
        check_all(argv[2], s, i, argv[3]);
    skerry_close(s);
    return -error;
}
