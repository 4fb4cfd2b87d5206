/*
 * Loads an image of Vitastor through its client library, as bench_lib_load does with libskerry. The
 * library is opened at run time, so this program builds without Vitastor.
 *
 *   bench_base_vitastor_load --library FILE --conf FILE --pool ID --inode ID --bytes IMAGE_SIZE
 *                            [--fill 1] [options: bench/block/load.h]
 *
 * The client runs in this thread, on io_uring, and connects to all OSDs before the clock starts. With
 * --fill, the load ends after one pass over the image.
 */

#include <dlfcn.h>
#include <sys/uio.h>

#include "bench/block/load.h"

enum { DEPTH_MAX = 1024, SIZE_MAX_BYTES = 32 << 20, FILLER = 0x5a };
enum { POOL_SHIFT = 48, OBJECT_BYTES = 128 << 10, OBJECTS_TO_CONNECT = 128, BLOCK_BYTES = 4096 };

/* The functions of Vitastor's C interface, version 5, that the load needs. */
struct library {
    void *(*create)(const char **options, int count);
    void (*wait_ready)(void *client);
    void (*handle_events)(void *client);
    void (*wait_events)(void *client);
    void (*read)(void *client, uint64_t inode, uint64_t offset, uint64_t len, struct iovec *iov,
                 int count, void (*done)(void *arg, long result, uint64_t version), void *arg);
    void (*write)(void *client, uint64_t inode, uint64_t offset, uint64_t len, uint64_t version,
                  struct iovec *iov, int count, void (*done)(void *arg, long result), void *arg);
};

struct operation {
    struct load *load;
    uint64_t started_ns;
    struct iovec data;
};

struct load {
    struct load_plan plan;
    struct library library;
    void *client;
    uint64_t inode, image_bytes, busy;
    bool is_fill, is_measuring;
    struct operation operations[DEPTH_MAX];
};

static _Noreturn void fail(const char *message)
{
    fprintf(stderr, "bench_base_vitastor_load: %s\n", message);
    exit(1);
}

static void find_function(void *handle, const char *name, void *function)
{
    void *address = dlsym(handle, name);

    if (address == NULL)
        fail(dlerror());
    memcpy(function, &address, sizeof(address));
}

static void open_library(struct library *library, const char *path)
{
    void *handle = dlopen(path, RTLD_NOW);

    if (handle == NULL)
        fail(dlerror());
    find_function(handle, "vitastor_c_create_uring_json", &library->create);
    find_function(handle, "vitastor_c_uring_wait_ready", &library->wait_ready);
    find_function(handle, "vitastor_c_uring_handle_events", &library->handle_events);
    find_function(handle, "vitastor_c_uring_wait_events", &library->wait_events);
    find_function(handle, "vitastor_c_read", &library->read);
    find_function(handle, "vitastor_c_write", &library->write);
}

static void start(struct operation *o, uint64_t now);

static void on_done(void *arg, long result)
{
    struct operation *o = arg;
    struct load *l = o->load;
    const uint64_t now = load_now(CLOCK_MONOTONIC);

    if (result != (long)o->data.iov_len)
        fail(result < 0 ? strerror((int)-result) : "an operation was short");
    l->busy--;
    if (!l->is_measuring)
        return;
    load_done(&l->plan, o->started_ns, now);
    if (l->is_fill ? l->plan.next_block < l->plan.blocks : now < l->plan.end_ns)
        start(o, now);
}

/* A read of a hole would cost the OSDs nothing, so it ends the run. */
static void on_read(void *arg, long result, uint64_t version)
{
    const struct operation *o = arg;

    (void)version;
    if (result > 0 && ((const uint8_t *)o->data.iov_base)[o->data.iov_len - 1] != FILLER)
        fail("the image is not filled");
    on_done(arg, result);
}

static void start(struct operation *o, uint64_t now)
{
    struct load *l = o->load;
    const uint64_t offset = load_next(&l->plan);

    o->started_ns = now;
    l->busy++;
    if (l->plan.is_write)
        l->library.write(l->client, l->inode, offset, l->plan.size, 0, &o->data, 1, on_done, o);
    else
        l->library.read(l->client, l->inode, offset, l->plan.size, &o->data, 1, on_read, o);
}

static void wait_for_all(struct load *l)
{
    l->library.handle_events(l->client);
    while (l->busy > 0) {
        l->library.wait_events(l->client);
        l->library.handle_events(l->client);
    }
}

/* Reads a block of each of the first objects, which reaches every OSD that serves clients. */
static void connect_to_osds(struct load *l)
{
    static _Alignas(BLOCK_BYTES) uint8_t block[BLOCK_BYTES];
    struct operation o = {.load = l, .data = {block, sizeof(block)}};

    for (uint64_t i = 0; i < OBJECTS_TO_CONNECT && i * OBJECT_BYTES < l->image_bytes; i++) {
        l->busy++;
        l->library.read(l->client, l->inode, i * OBJECT_BYTES, BLOCK_BYTES, &o.data, 1, on_read,
                        &o);
    }
    wait_for_all(l);
}

static bool run(struct load *l)
{
    uint8_t *memory = mem_alloc_aligned(l->plan.depth * l->plan.size, BLOCK_BYTES);

    memset(memory, FILLER, l->plan.depth * l->plan.size);
    if (!l->is_fill)
        connect_to_osds(l);
    if (!load_begin(&l->plan, l->image_bytes))
        fail("the image is smaller than an operation");
    l->is_measuring = true;
    for (uint64_t i = 0; i < l->plan.depth; i++) {
        l->operations[i].load = l;
        l->operations[i].data = (struct iovec){memory + i * l->plan.size, l->plan.size};
        start(&l->operations[i], l->plan.begin_ns);
    }
    wait_for_all(l);
    const bool has_figures = load_end(&l->plan);
    free(memory);
    return has_figures;
}

int main(int argc, char **argv)
{
    static struct load l = {.plan = LOAD_PLAN(SIZE_MAX_BYTES, DEPTH_MAX)};
    const char *library = NULL, *conf = NULL;
    uint64_t pool = 0;
    bool is_good = argc % 2 == 1;

    for (int i = 1; i + 1 < argc && is_good; i += 2) {
        if (strcmp(argv[i], "--library") == 0)
            library = argv[i + 1];
        else if (strcmp(argv[i], "--conf") == 0)
            conf = argv[i + 1];
        else if (strcmp(argv[i], "--pool") == 0)
            is_good = str_to_u64(argv[i + 1], &pool);
        else if (strcmp(argv[i], "--inode") == 0)
            is_good = str_to_u64(argv[i + 1], &l.inode) && l.inode >> POOL_SHIFT == 0;
        else if (strcmp(argv[i], "--bytes") == 0)
            is_good = str_to_size(argv[i + 1], &l.image_bytes);
        else if (strcmp(argv[i], "--fill") == 0)
            l.is_fill = strcmp(argv[i + 1], "0") != 0;
        else
            is_good = load_option(&l.plan, argv[i], argv[i + 1]);
    }
    if (!is_good || library == NULL || conf == NULL || pool == 0 || pool > UINT16_MAX ||
        l.inode == 0) {
        fprintf(stderr, "usage: see the top of bench/block/bench_base_vitastor_load.c\n");
        return 2;
    }
    const char *options[] = {"config_path", conf, "client_writeback_allowed", "0"};
    open_library(&l.library, library);
    l.inode |= pool << POOL_SHIFT;
    l.client = l.library.create(options, COUNT_OF(options));
    if (l.client == NULL)
        fail("the library cannot create a client");
    l.library.wait_ready(l.client);
    return run(&l) ? 0 : 1;
}
