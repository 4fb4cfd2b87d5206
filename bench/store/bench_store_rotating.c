/*
 * The store on a simulated rotating disk (src/io/sim/arm.c), beside that disk alone.
 *
 *   bench_store_rotating new|aged|full|large [log|self] [rested|scrub]
 *
 * A store of 4 GiB is half filled. For `aged`, three times as many blocks are then overwritten, at
 * random. `full` is the same with four fifths. `large` is a new store whose pool has objects of
 * 4 MiB: it gets each as four of 1 MiB. With `log` it has a log device, which takes 20 to 300 us for
 * a write; with `self` the disk is its own. `rested`: before it is measured, it is left alone until it has
 * joined what is scattered. `scrub`: an unthrottled round of scrub is measured instead.
 *
 * Each kind of work writes three times what the log device holds, or for 20 s of simulated time. No
 * object is written in sequence twice, which would find its free space joined. A full log device
 * takes writes in bursts, so they are counted from the end of the second pause, when rounds have
 * their size, to that of the last. The figures are the same on every machine. A write comes up to
 * 300 us after the answer to the one before, as over a network. Prints a table, and fails if a new store with
 * a log device misses an aim.
 */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/crc32c.h"
#include "base/place.h"
#include "base/pool.h"
#include "bench/store/failed.h"
#include "bench/store/pinned.h"
#include "io/sim/sim.h"
#include "store/store.h"

enum {
    OBJECT_BLOCKS = 32,
    LARGE_BLOCKS = STORE_BLOCKS_MAX,
    DEPTH_MAX = 128,
    THINK_NS = 300000,
    SECONDS = 20,
    RUN_BLOCKS = 3 * STORE_LOGDEV_BLOCKS,
    PAUSE_NS = 20000000,
    AGES = 3,
    DEFRAG_PERCENT = 10,
    PGS = 16,
    SCRUB_PERIOD_S = 10,    /* less than a round takes */
    SCRUB_MEMORY = 1 << 20, /* so that the index is on the disk */
};

#define SIZE ((uint64_t)4 << 30)

static const struct work {
    const char *name;
    uint32_t blocks, depth;
    bool has_reader; /* of one whole object after the other, at random */
    double aim;      /* times the disk alone, for a new store with a log device */
} works[] = {
    {"128 KiB in sequence, depth 4", OBJECT_BLOCKS, 4, false, 0.9},
    {"128 KiB in sequence, depth 32", OBJECT_BLOCKS, 32, false, 0.9},
    {"128 KiB in sequence, depth 128", OBJECT_BLOCKS, 128, false, 0.9},
    {"the same beside a reader", OBJECT_BLOCKS, 128, true, 0},
    {"4 KiB at random, depth 1", 1, 1, false, 0},
    {"4 KiB at random, depth 8", 1, 8, false, 0},
    {"4 KiB at random, depth 32", 1, 32, false, 10},
    {"4 KiB at random, depth 128", 1, 128, false, 0},
};

static const struct work large_works[] = {
    {"1 MiB in sequence, depth 4", LARGE_BLOCKS, 4, false, 0.9},
    {"1 MiB in sequence, depth 16", LARGE_BLOCKS, 16, false, 0.9},
};

struct writer {
    struct loop_timer think;
    struct loop_op raw;
    struct pinned pinned;
    struct store_write write;
    uint64_t begun_ns;
    uint32_t crcs[LARGE_BLOCKS];
};

struct moment {
    uint64_t ns, answers;
};

static struct {
    struct moment answer, counted_from, counted_to; /* of the store, in this run */
    struct sim *sim;
    struct loop *loop;
    struct store *store;
    struct loop_file *raw; /* NULL: the store is written */
    struct writer writers[DEPTH_MAX];
    uint8_t *data;
    uint32_t object_blocks, blocks, running, pauses;
    uint64_t objects, version, begun, most, end_ns, longest_ns;
    uint64_t in_sequence[2]; /* writes so far: to the store, and to the disk alone */
    struct pinned read_pinned;
    struct store_read read;
    uint64_t reads;
    bool wants_reads;
} bench;

static void writer_go_on(struct writer *w)
{
    const uint64_t now = loop_now(bench.loop);

    if (bench.begun == bench.most || now >= bench.end_ns) {
        bench.running--;
        return;
    }
    bench.begun++;
    loop_timer_start(bench.loop, &w->think, now + prng_below(sim_prng(bench.sim), THINK_NS));
}

static void writer_on_raw(struct loop_op *op)
{
    check(op->result > 0);
    writer_go_on(container_of(op, struct writer, raw));
}

static void writer_on_store(struct store_write *sw)
{
    struct writer *w = container_of(sw, struct writer, write);
    const struct moment now = {loop_now(bench.loop), bench.answer.answers + 1};
    const uint64_t took_ns = now.ns - w->begun_ns;

    check(sw->result == 0);
    bench.longest_ns = took_ns > bench.longest_ns ? took_ns : bench.longest_ns;
    if (now.ns - bench.answer.ns >= PAUSE_NS) {
        bench.counted_from = ++bench.pauses <= 2 ? now : bench.counted_from;
        bench.counted_to = now;
    }
    bench.answer = now;
    writer_go_on(w);
}

static void writer_write(struct loop_timer *t)
{
    struct writer *w = container_of(t, struct writer, think);
    const uint64_t all =
        bench.raw != NULL ? SIZE / STORE_BLOCK : bench.objects * bench.object_blocks;
    const uint64_t block = bench.blocks == 1
                               ? prng_below(sim_prng(bench.sim), all)
                               : bench.in_sequence[bench.raw != NULL]++ * bench.object_blocks % all;
    const uint64_t object = block / bench.object_blocks;
    const uint32_t first = (uint32_t)(block % bench.object_blocks),
                   len = bench.blocks * STORE_BLOCK;

    bench.version++;
    w->begun_ns = loop_now(bench.loop);
    if (bench.raw != NULL) {
        loop_op_init(&w->raw, writer_on_raw);
        loop_write(bench.loop, &w->raw, bench.raw, bench.data, len, block * STORE_BLOCK);
        return;
    }
    for (uint32_t i = 0; i < bench.blocks; i++)
        w->crcs[i] = crc32c_block(1, object, first + i, bench.data, STORE_BLOCK);
    w->write = (struct store_write){.kind = STORE_WRITE,
                                    .id = {1, object},
                                    .pg = place_pg(place_of(1, false, 0, object), 0, PGS, PGS),
                                    .version = bench.version,
                                    .offset = first * STORE_BLOCK,
                                    .len = len,
                                    .data = bench.data,
                                    .crcs = w->crcs,
                                    .done = writer_on_store};
    pinned_start(&w->pinned, bench.store, &w->write, NULL);
}

static void reader_go_on(struct store_read *r)
{
    check(r->result == 0);
    r->id = (struct store_id){1, prng_below(sim_prng(bench.sim), bench.objects)};
    bench.reads += bench.wants_reads;
    if (bench.wants_reads)
        pinned_start(&bench.read_pinned, bench.store, NULL, r);
}

static bool is_over(void *arg)
{
    (void)arg;
    return bench.running == 0;
}

/* So many writes, within `seconds` unless that is 0. Returns how many there were a second. */
static double run(uint32_t blocks, uint32_t depth, uint64_t writes, uint64_t seconds)
{
    const uint64_t begin = loop_now(bench.loop);

    bench.blocks = blocks;
    bench.running = depth;
    bench.begun = 0;
    bench.answer = (struct moment){begin, 0};
    bench.pauses = 0;
    bench.most = writes;
    bench.end_ns = seconds == 0 ? UINT64_MAX : begin + seconds * NS_PER_S;
    for (uint32_t i = 0; i < depth; i++) {
        loop_timer_init(&bench.writers[i].think, writer_write);
        writer_go_on(&bench.writers[i]);
    }
    const bool has_ended = sim_run_until_true(bench.sim, is_over, NULL, UINT64_MAX / 2);
    check(has_ended);
    if (bench.pauses > 2)
        return (double)(bench.counted_to.answers - bench.counted_from.answers) * 1e9 /
               (double)(bench.counted_to.ns - bench.counted_from.ns);
    return (double)bench.begun * 1e9 / (double)(loop_now(bench.loop) - begin);
}

static void on_opened(struct store_open *o)
{
    check(o->result == 0);
    bench.store = o->store;
    store_set_pool(bench.store, 0, PGS, PGS, 0);
    bench.running = 0;
}

static struct loop_file *make_file(const char *path, uint64_t size)
{
    struct loop_file *file;
    const bool is_made =
        loop_file_open(bench.loop, path, LOOP_FILE_CREATE | LOOP_FILE_WRITE, &file) == 0 &&
        loop_file_resize(file, size, false) == 0;

    check(is_made);
    return file;
}

static void open_store(struct loop_file *log, bool is_own_log)
{
    static struct store_open opening = {.config = {.path = "store", .failed = on_failed},
                                        .done = on_opened};
    struct store_format format = {.size = SIZE,
                                  .object_size = bench.object_blocks * STORE_BLOCK,
                                  .self_blocks = is_own_log ? STORE_LOGDEV_BLOCKS : 0};
    int result =
        log != NULL ? store_format_logdev(bench.loop, log, "log", STORE_LOGDEV_BLOCKS, &format) : 0;

    if (result == 0)
        result = store_format(bench.loop, opening.config.path, &format, true);
    check(result == 0);
    opening.config.loop = bench.loop;
    bench.running = 1;
    store_open_start(&opening);
    sim_run_until_true(bench.sim, is_over, NULL, UINT64_MAX / 2);
}

/* True: it has reached its aim. */
static bool compare(const struct work *work, struct loop_file *raw)
{
    const uint64_t writes = RUN_BLOCKS / work->blocks;

    bench.longest_ns = 0;
    bench.wants_reads = work->has_reader;
    reader_go_on(&bench.read);
    const double stored = run(work->blocks, work->depth, writes, SECONDS);

    bench.wants_reads = false;
    sim_run_until(bench.sim, sim_now(bench.sim) + SECONDS * NS_PER_S); /* the disk comes to rest */
    bench.raw = raw;
    const double alone = run(work->blocks, work->depth, writes, SECONDS);
    bench.raw = NULL;
    printf("| %s | %.0f | %.0f | %.2f | %.0f |\n", work->name, alone, stored, stored / alone,
           (double)bench.longest_ns / NS_PER_MS);
    return stored >= work->aim * alone;
}

static bool is_joined(void *arg)
{
    struct store_status *status = arg;

    store_status(bench.store, status);
    return !status->is_defragmenting;
}

static void tell_reads(const char *when)
{
    const uint64_t before = bench.reads;

    bench.wants_reads = true;
    reader_go_on(&bench.read);
    sim_run_until(bench.sim, sim_now(bench.sim) + SECONDS * NS_PER_S);
    bench.wants_reads = false;
    sim_run_until(bench.sim, sim_now(bench.sim) + NS_PER_S);
    printf("%s: one reader gets %.1f objects a second\n", when,
           (double)(bench.reads - before) / SECONDS);
}

static void leave_alone(void)
{
    struct store_status status;

    tell_reads("before");
    const uint64_t begin = sim_now(bench.sim);
    store_defrag_set(bench.store, 0);
    store_defrag_set(bench.store, DEFRAG_PERCENT);
    sim_run_until(bench.sim, begin + NS_PER_S);
    sim_run_until_true(bench.sim, is_joined, &status, UINT64_MAX / 2);
    printf("%llu MiB were moved in %llu minutes\n",
           (unsigned long long)(status.defrag_bytes_total >> 20),
           (unsigned long long)((sim_now(bench.sim) - begin) / NS_PER_S / 60));
    tell_reads("after");
}

/* False: an aim is missed. */
static bool compare_all(struct loop_file *raw, bool is_large, bool has_aims)
{
    printf("| writes a second | the disk alone | the store | times | its longest write, ms "
           "|\n|---|---|---|---|---|\n");
    bool has_missed = false;
    for (uint32_t i = 0; i < (is_large ? COUNT_OF(large_works) : COUNT_OF(works)); i++) {
        const struct work *work = is_large ? &large_works[i] : &works[i];
        if (compare(work, raw) || !has_aims)
            continue;
        fprintf(stderr, "FAILED: %s: less than %.1f times the disk alone\n", work->name, work->aim);
        has_missed = true;
    }
    return !has_missed;
}

static bool has_scrubbed(void *arg)
{
    struct store_status *status = arg;

    store_status(bench.store, status);
    return status->scrub_rounds_total > 0;
}

/* The model reads as fast as it writes. False: the aim is missed. */
static bool compare_scrub(struct loop_file *raw, bool has_aim)
{
    struct store_status status;

    store_set_memory(bench.store, SCRUB_MEMORY);
    sim_run_until(bench.sim, sim_now(bench.sim) + 600 * NS_PER_S);
    const uint64_t begin = sim_now(bench.sim);
    store_scrub_set(bench.store, SCRUB_PERIOD_S, UINT32_MAX);
    sim_run_until_true(bench.sim, has_scrubbed, &status, UINT64_MAX / 2);
    store_scrub_set(bench.store, 0, 0);
    check(status.scrub_mismatches_total == 0 && status.page_bytes > 0);
    const double seconds = (double)(sim_now(bench.sim) - begin) / 1e9;
    const double checked = (double)status.scrub_blocks_total * STORE_BLOCK / 1e6;

    bench.raw = raw;
    const double alone = run(bench.object_blocks, 4, RUN_BLOCKS / bench.object_blocks, SECONDS) *
                         bench.object_blocks * STORE_BLOCK / 1e6;
    printf("scrub checked %.0f MB in %.1f s: %.0f MB/s, %.2f of the disk's %.0f MB/s\n", checked,
           seconds, checked / seconds, checked / seconds / alone, alone);
    return !has_aim || checked / seconds >= 0.7 * alone;
}

int main(int argc, char **argv)
{
    const bool rests = argc > 2 && strcmp(argv[argc - 1], "rested") == 0;
    const bool scrubs = argc > 2 && strcmp(argv[argc - 1], "scrub") == 0;
    argc -= rests || scrubs;
    const bool has_log = argc == 3 && strcmp(argv[2], "log") == 0;
    const bool is_own_log = argc == 3 && store_logdev_is_self(argv[2]);
    const char *kind = argc == 2 + has_log + is_own_log ? argv[1] : "";
    const bool is_full = strcmp(kind, "full") == 0, is_large = strcmp(kind, "large") == 0;
    const bool is_aged = is_full || strcmp(kind, "aged") == 0;

    if (!is_aged && !is_large && strcmp(kind, "new") != 0) {
        fprintf(stderr,
                "usage: bench_store_rotating new|aged|full|large [log|self] [rested|scrub]\n");
        return 2;
    }
    bench.object_blocks = is_large ? LARGE_BLOCKS : OBJECT_BLOCKS;
    bench.sim = sim_create(&(struct sim_config){.seed = 1});
    struct sim_host *host = sim_host_create(bench.sim, 1);
    bench.loop = sim_loop_create(host);
    bench.data = mem_alloc_aligned((size_t)bench.object_blocks * STORE_BLOCK, STORE_BLOCK);
    memset(bench.data, 1, (size_t)bench.object_blocks * STORE_BLOCK);
    struct loop_file *raw = make_file("raw", SIZE);
    struct loop_file *log =
        has_log ? make_file("log", (uint64_t)STORE_LOGDEV_BLOCKS * STORE_BLOCK) : NULL;
    sim_disk_rotate(host, log);
    sim_disk_set_info(host, &(struct loop_file_info){
                                .is_device = true, .is_volatile = true, .io_align = STORE_BLOCK});
    open_store(log, is_own_log);
    store_set_rotating(bench.store, true);
    bench.read = (struct store_read){
        .len = OBJECT_BLOCKS * STORE_BLOCK,
        .buf = mem_alloc_aligned((size_t)OBJECT_BLOCKS * STORE_BLOCK, STORE_BLOCK),
        .done = reader_go_on};
    bench.objects = SIZE / STORE_BLOCK / bench.object_blocks * (is_full ? 8 : 5) / 10;
    run(bench.object_blocks, 32, bench.objects, 0);
    if (is_aged)
        run(1, DEPTH_MAX, AGES * bench.objects * bench.object_blocks, 0);
    if (rests)
        leave_alone();
    if (scrubs)
        return !compare_scrub(raw, is_full);
    return !compare_all(raw, is_large, has_log && !is_aged);
}
