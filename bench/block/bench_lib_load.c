/*
 * A program that uses libskerry as any other would (lib/skerry.h): what its thread, and the way to it and
 * back, add to the client that `skerry bench` has in its own loop.
 *
 *   bench_lib_load --dir NODE_DIRECTORY --image NAME [--loop thread|caller] [options: bench/block/load.h]
 *
 * With `--loop caller`, the library has no thread and runs in this program's loop (SKERRY_CALLER_LOOP).
 * It writes what it likes over the image.
 */

#include <dlfcn.h>
#include <errno.h>
#include <poll.h>

#include "bench/block/load.h"
#include "lib/skerry.h"

enum { DEPTH_MAX = 1024, OPEN_MS = 10000, IDLE_MS = 1000 };
enum { OBJECT_BYTES = 128 << 10, OBJECTS_TO_CONNECT = 64, BLOCK_BYTES = 4096 };

struct operation {
    struct load *load;
    uint64_t started_ns;
    struct iovec data;
};

struct load {
    struct load_plan plan;
    struct skerry *cluster;
    struct skerry_image *image;
    struct operation operations[DEPTH_MAX];
    uint64_t busy;
};

static void fail(const char *what, int error)
{
    fprintf(stderr, "bench_lib_load: %s: %s\n", what, strerror(-error));
    exit(1);
}

static void done(void *arg, int result);

static void start(struct operation *o, uint64_t now)
{
    struct load *l = o->load;
    const uint64_t offset = load_next(&l->plan);

    o->started_ns = now;
    const int result = l->plan.is_write ? skerry_writev(l->image, &o->data, 1, offset, done, o)
                                        : skerry_readv(l->image, &o->data, 1, offset, done, o);
    if (result < 0)
        fail("an operation cannot begin", result);
    l->busy++;
}

static void done(void *arg, int result)
{
    struct operation *o = arg;
    const uint64_t now = load_now(CLOCK_MONOTONIC);

    if (result < 0)
        fail("an operation", result);
    o->load->busy--;
    load_done(&o->load->plan, o->started_ns, now);
    if (now < o->load->plan.end_ns)
        start(o, now);
}

static void wait_for_all(struct load *l)
{
    struct pollfd ready = {.fd = skerry_fd(l->cluster), .events = POLLIN};

    while (l->busy > 0) {
        if (poll(&ready, 1, IDLE_MS) > 0)
            skerry_run(l->cluster);
    }
}

static void first_done(void *arg, int result)
{
    if (result < 0)
        fail("a first operation", result);
    ((struct load *)arg)->busy--;
}

static void run_untimed(struct load *l, uint8_t *memory, uint64_t offset, bool is_write)
{
    const struct iovec data = {memory, offset == 0 || l->plan.size < BLOCK_BYTES ? l->plan.size
                                                                                 : BLOCK_BYTES};
    const int result = is_write ? skerry_writev(l->image, &data, 1, offset, first_done, l)
                                : skerry_readv(l->image, &data, 1, offset, first_done, l);

    if (result < 0)
        fail("a first operation cannot begin", result);
    l->busy++;
    wait_for_all(l);
}

/* Takes the write lease, and connects to the OSDs that the load will use. */
static void prepare(struct load *l, uint8_t *memory)
{
    const uint64_t end = skerry_image_size(l->image);

    run_untimed(l, memory, 0, true);
    for (uint64_t i = 1; i < OBJECTS_TO_CONNECT && i * OBJECT_BYTES + l->plan.size <= end; i++)
        run_untimed(l, memory, i * OBJECT_BYTES, l->plan.is_write);
}

static void run(struct load *l, uint8_t *memory)
{
    for (uint64_t i = 0; i < l->plan.depth; i++) {
        l->operations[i].load = l;
        l->operations[i].data = (struct iovec){memory + i * l->plan.size, l->plan.size};
        start(&l->operations[i], l->plan.begin_ns);
    }
    wait_for_all(l);
}

/* Looks skerry_open_with() up at run time, so that this program also starts with an older release's library. */
static int open_cluster(struct load *l, const char *dir, const char *loop)
{
    if (strcmp(loop, "thread") == 0)
        return skerry_open(dir, OPEN_MS, &l->cluster);
    __typeof__(skerry_open_with) *open_with = dlsym(RTLD_DEFAULT, "skerry_open_with");
    if (open_with == NULL)
        fail("--loop caller needs the shared library of 0.5 or later", -ENOTSUP);
    return open_with(dir, OPEN_MS, SKERRY_CALLER_LOOP, &l->cluster);
}

int main(int argc, char **argv)
{
    static struct load l = {.plan = LOAD_PLAN(SKERRY_IO_MAX, DEPTH_MAX)};
    const char *dir = NULL, *image = NULL, *loop = "thread";
    bool is_good = argc % 2 == 1;

    for (int i = 1; i + 1 < argc && is_good; i += 2) {
        if (strcmp(argv[i], "--dir") == 0)
            dir = argv[i + 1];
        else if (strcmp(argv[i], "--image") == 0)
            image = argv[i + 1];
        else if (strcmp(argv[i], "--loop") == 0)
            loop = argv[i + 1];
        else
            is_good = load_option(&l.plan, argv[i], argv[i + 1]);
    }
    if (!is_good || image == NULL || (strcmp(loop, "thread") != 0 && strcmp(loop, "caller") != 0)) {
        fprintf(stderr, "usage: see the top of bench/block/bench_lib_load.c\n");
        return 2;
    }
    int result = open_cluster(&l, dir, loop);
    if (result < 0) {
        fprintf(stderr, "bench_lib_load: %s\n", skerry_error());
        return 1;
    }
    result = skerry_image_open(l.cluster, image, &l.image);
    if (result < 0)
        fail(image, result);
    uint8_t *memory = mem_alloc_aligned(l.plan.depth * l.plan.size, 4096);
    memset(memory, 0x5a, l.plan.depth * l.plan.size);
    prepare(&l, memory);
    if (!load_begin(&l.plan, skerry_image_size(l.image)))
        fail("the image is smaller than an operation", -EINVAL);
    run(&l, memory);
    const bool has_figures = load_end(&l.plan);
    skerry_image_close(l.image);
    skerry_close(l.cluster);
    free(memory);
    return has_figures ? 0 : 1;
}
