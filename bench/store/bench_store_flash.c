/*
 * What defragmentation achieves on aged flash, and what it writes for that. The disk is simulated,
 * so the figures are the same on every machine.
 *
 *   bench_store_flash FULL [READ]
 *
 * FULL per cent of a paged store of 1 GiB are filled with objects of 128 KiB, and as many blocks are
 * overwritten at random. A client reads the first READ per cent of the objects (default: all), and the
 * store is left alone until it rests. Prints one row of a table, and fails if a store that is at most
 * 80 % full misses the aim.
 */

#include <stdio.h>
#include <stdlib.h>

#include "base/crc32c.h"
#include "base/place.h"
#include "bench/store/failed.h"
#include "io/sim/sim.h"
#include "store/internal.h"

enum {
    OBJECT_BLOCKS = 32,
    DEPTH = 32,
    PGS = 16,
    MEMORY = 4 << 20,
    DEFRAG_PERCENT = 10,
    WEAR_PERCENT = 5,
    LARGE_WRITES = 100,
    AIM_FULL = 80,
    AIM_TRANSFERS = 4,
};

#define SIZE ((uint64_t)1 << 30)

struct writer {
    struct store_write write;
    uint32_t crcs[OBJECT_BLOCKS];
};

static struct {
    struct sim *sim;
    struct store *store;
    struct writer writers[DEPTH];
    uint8_t *data, *buf;
    uint32_t blocks, running;
    uint64_t objects, version, left;
} bench;

static bool is_over(void *arg)
{
    (void)arg;
    return bench.running == 0;
}

static void await_all(void)
{
    const bool has_ended = sim_run_until_true(bench.sim, is_over, NULL, UINT64_MAX / 2);

    check(has_ended);
}

static struct store_status status(void)
{
    struct store_status out;

    store_status(bench.store, &out);
    return out;
}

/* Single blocks at random, or whole objects from the last one down. */
static void write_next(struct store_write *done)
{
    struct writer *w = container_of(done, struct writer, write);

    check(done->result == 0);
    if (bench.left == 0) {
        bench.running--;
        return;
    }
    bench.left--;
    const uint64_t block = bench.blocks == 1
                               ? prng_below(sim_prng(bench.sim), bench.objects * OBJECT_BLOCKS)
                               : (bench.objects - 1 - bench.left) * OBJECT_BLOCKS;
    const uint64_t object = block / OBJECT_BLOCKS;
    const uint32_t first = block % OBJECT_BLOCKS;

    for (uint32_t i = 0; i < bench.blocks; i++)
        w->crcs[i] = crc32c_block(1, object, first + i, bench.data, STORE_BLOCK);
    w->write = (struct store_write){.kind = STORE_WRITE,
                                    .id = {1, object},
                                    .pg = place_pg(place_of(1, false, 0, object), 0, PGS, PGS),
                                    .version = ++bench.version,
                                    .offset = first * STORE_BLOCK,
                                    .len = bench.blocks * STORE_BLOCK,
                                    .data = bench.data,
                                    .crcs = w->crcs,
                                    .done = write_next};
    store_write_start(bench.store, &w->write);
}

/* Returns the transfers of an average write. */
static double write_many(uint32_t blocks, uint64_t count, uint32_t depth)
{
    const uint64_t before = status().data_transfers_total;

    bench.blocks = blocks;
    bench.left = count;
    bench.running = depth;
    for (uint32_t i = 0; i < depth; i++)
        write_next(&bench.writers[i].write);
    await_all();
    return (double)(status().data_transfers_total - before) / (double)count;
}

static void on_read(struct store_read *r)
{
    check(r->result == 0);
    bench.running--;
}

/* Returns the transfers of an average read. */
static double read_many(uint64_t count, bool is_client)
{
    static struct store_read read;
    const uint64_t before = status().read_transfers_total;

    for (uint64_t object = 0; object < count; object++) {
        read = (struct store_read){.id = {1, object},
                                   .len = OBJECT_BLOCKS * STORE_BLOCK,
                                   .buf = bench.buf,
                                   .prompts_defrag = is_client,
                                   .done = on_read};
        bench.running = 1;
        store_read_start(bench.store, &read);
        await_all();
    }
    return (double)(status().read_transfers_total - before) / (double)count;
}

static void on_opened(struct store_open *o)
{
    check(o->result == 0);
    bench.store = o->store;
    bench.running = 0;
}

static void open_store(void)
{
    static struct store_open opening = {
        .config = {.path = "store", .failed = on_failed, .memory = MEMORY}, .done = on_opened};
    const struct store_format format = {.size = SIZE, .object_size = OBJECT_BLOCKS * STORE_BLOCK};

    bench.sim = sim_create(&(struct sim_config){.seed = 1});
    struct sim_host *host = sim_host_create(bench.sim, 1);
    opening.config.loop = sim_loop_create(host);
    sim_disk_set_info(host, &(struct loop_file_info){
                                .is_device = true, .is_volatile = true, .io_align = STORE_BLOCK});
    const int result = store_format(opening.config.loop, opening.config.path, &format, true);
    check(result == 0);
    bench.running = 1;
    store_open_start(&opening);
    await_all();
    store_set_pool(bench.store, 0, PGS, PGS, 0);
    store_set_blocking(bench.store, true);
    store_defrag_set_wear(bench.store, WEAR_PERCENT);
    store_defrag_set(bench.store, DEFRAG_PERCENT);
}

/* Data that was moved, the log, and the index. */
static uint64_t written_blocks(void)
{
    const struct store_status now = status();

    return now.defrag_bytes_total / STORE_BLOCK + bench.store->head + now.page_writes_total;
}

/* Returns the seconds that it took. */
static uint64_t leave_alone(void)
{
    uint64_t seconds = 0;

    store_set_blocking(bench.store, false);
    for (; seconds == 0 || status().is_defragmenting; seconds++)
        sim_run_until(bench.sim, sim_now(bench.sim) + NS_PER_S);
    store_set_blocking(bench.store, true);
    return seconds;
}

int main(int argc, char **argv)
{
    const uint64_t full = argc == 2 || argc == 3 ? strtoull(argv[1], NULL, 10) : 0;
    const uint64_t share = argc == 3 ? strtoull(argv[2], NULL, 10) : 100;

    if (full < 10 || full > 99 || share < 1 || share > 100) {
        fprintf(stderr,
                "usage: bench_store_flash FULL [READ]    (10 to 99, and 1 to 100 per cent)\n");
        return 2;
    }
    bench.data = mem_alloc_aligned((size_t)OBJECT_BLOCKS * STORE_BLOCK, STORE_BLOCK);
    bench.buf = mem_alloc_aligned((size_t)OBJECT_BLOCKS * STORE_BLOCK, STORE_BLOCK);
    memset(bench.data, 1, (size_t)OBJECT_BLOCKS * STORE_BLOCK);
    open_store();
    bench.objects = status().data_bytes / STORE_BLOCK * full / 100 / OBJECT_BLOCKS;
    write_many(OBJECT_BLOCKS, bench.objects, DEPTH);
    write_many(1, bench.objects * OBJECT_BLOCKS, DEPTH);
    leave_alone();

    const uint64_t count = bench.objects * share / 100, written_before = written_blocks();
    const uint64_t allowance = status().defrag_allowance_bytes;
    const double before = read_many(count, false);
    read_many(count, true);
    const uint64_t seconds = leave_alone();
    const double blocks = (double)count * OBJECT_BLOCKS;
    const double written = (double)(written_blocks() - written_before) / blocks;
    const double charged =
        (double)(allowance - status().defrag_allowance_bytes) / STORE_BLOCK / blocks;
    const bool is_blocked = status().defrag_obstacle != STORE_DEFRAG_UNHINDERED;
    const double after = read_many(count, false);

    printf(
        "| full | read | transfers for a read: before | after | blocks written for each one read "
        "| charged | seconds | transfers for a later write |\n|---|---|---|---|---|---|---|---|\n");
    printf("| %u %% | %u %% | %.1f | %.1f%s | %.2f | %.2f | %u | %.1f |\n", (unsigned)full,
           (unsigned)share, before, after, is_blocked ? ", blocked" : "", written, charged,
           (unsigned)seconds, write_many(OBJECT_BLOCKS, LARGE_WRITES, 1));
    return full <= AIM_FULL && after > AIM_TRANSFERS;
}
