/*
 * The real store on a simulated full, aged disk (docs/benchmarks/store.md).
 *
 *   bench_store_large FILE compute GB                     makes a disk whose leaves and data are computed
 *   bench_store_large FILE age GB MB                      makes the same by writing and overwriting it all
 *   bench_store_large FILE run MB [CHECKPOINTS [DEPTH]]   measures either, with this budget
 *   bench_store_large FILE write MB [CHECKPOINTS [DEPTH]] measures only its writes
 *   bench_store_large FILE walk|count MB                  times a walk of the index, or the count of its sums, on an HDD
 *
 * GB and MB are decimal. Each phase of a run is a process of its own, which ends in a crash. With 0
 * checkpoints it skips the two long ones: writing, and the start after it. The CPU time of a write
 * is that in user space, since the kernel's goes to the file behind the simulated disk.
 */

#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/prng.h"
#include "base/text.h"
#include "bench/store/large/load.h"
#include "io/allocator.h"
#include "store/index/lookup.h"
#include "store/index/walk.h"
#include "store/paged/lane_count.h"

enum {
    MB = 1000 * 1000,
    GB_MIN = 2, /* a smaller disk mixes pages and data */
    CHANGES = 1000,
    COLD_READS = 50000,
    WARM_OBJECTS = 1000,
    WARM_WRITES = 200000,
    LIST_BATCH = 64,
    SCRUB_RATE = 200 * MB,
    HDD_RATE = 200 * MB,
    HDD_SEEKS = 200 /* a second */
};

static struct {
    struct loop *loop;
    struct store *store;
    struct prng prng;
    uint64_t memory, checkpoints;
    uint32_t depth, incarnation;
} b = {.depth = 32};

static void report(const char *name, double value, const char *unit)
{
    printf("%-52s %12.2f %s\n", name, value, unit);
    fflush(stdout);
}

static double ratio(uint64_t a, uint64_t per)
{
    return (double)a / (double)per;
}

static double seconds(struct timeval t)
{
    return (double)t.tv_sec + (double)t.tv_usec / 1e6;
}

static double user_cpu_us(void)
{
    struct rusage usage;

    getrusage(RUSAGE_SELF, &usage);
    return seconds(usage.ru_utime) * 1e6;
}

static void report_peak_memory(const char *name)
{
    struct rusage usage;

    getrusage(RUSAGE_SELF, &usage);
    report(name, (double)usage.ru_maxrss * 1024 / MB, "MB");
}

static struct store_status status(void)
{
    struct store_status s;

    store_status(b.store, &s);
    return s;
}

/* Since the last call. */
static struct traffic take_traffic(void)
{
    static struct traffic before;
    struct traffic t = *disk_traffic();

    for (uint32_t i = 0; i < AREAS; i++) {
        t.read[i] -= before.read[i];
        t.written[i] -= before.written[i];
    }
    t.read_transfers -= before.read_transfers;
    before = *disk_traffic();
    return t;
}

static uint64_t total(const uint64_t blocks[AREAS])
{
    return blocks[AREA_LOG] + blocks[AREA_PAGES] + blocks[AREA_DATA];
}

static struct traffic start(void)
{
    b.store = load_open(b.loop, b.memory, b.depth, &b.incarnation);
    prng_init(&b.prng, b.incarnation);
    return take_traffic();
}

static struct request block_request(enum store_write_kind kind, uint64_t block)
{
    return (struct request){aged_id(disk_shape(), block / AGED_BLOCKS), kind, block % AGED_BLOCKS,
                            1};
}

static struct request any_request(enum store_write_kind kind)
{
    return block_request(kind, prng_below(&b.prng, disk_shape()->objects * AGED_BLOCKS));
}

static void write_for_a_turn(void)
{
    while (!load_is_full())
        load_submit(any_request(STORE_WRITE));
    disk_turn();
}

/* ---- Phases ---- */

/* The log is longest just before a publication. */
static void write_until_publication_is_due(void)
{
    while (b.store->checkpoint.state == CHECKPOINT_FLUSHING)
        write_for_a_turn();
    while (b.store->checkpoint.state != CHECKPOINT_FLUSHING)
        write_for_a_turn();
}

/* The first half brings the objects into memory. */
static void measure_warm_writes(void)
{
    double begin_us = 0;

    for (uint32_t half = 0; half < 2; half++) {
        begin_us = user_cpu_us();
        for (uint32_t i = 0; i < WARM_WRITES; i++)
            load_submit(block_request(STORE_WRITE,
                                      prng_below(&b.prng, (uint64_t)WARM_OBJECTS * AGED_BLOCKS)));
        load_drain();
    }
    report("warm write: CPU", (user_cpu_us() - begin_us) / WARM_WRITES, "us");
}

static void phase_write(void)
{
    start();
    report("objects", ratio(status().objects, 1000), "thousand");
    report("data", ratio(status().used_bytes, MB) / 1000, "GB");
    report("index pages", ratio(status().page_bytes, MB), "MB");
    measure_warm_writes();
    load_checkpoint();
    take_traffic();
    check(b.store != NULL);
    while (b.store->checkpoint.cut == 0)
        write_for_a_turn();
    struct traffic t = take_traffic();
    report("cold write: page reads that it waits for",
           ratio(t.read[AREA_PAGES], t.written[AREA_DATA]), "");

    write_until_publication_is_due();
    take_traffic();
    const double begin_us = user_cpu_us();
    for (uint64_t i = 0; i < b.checkpoints; i++)
        write_until_publication_is_due();
    t = take_traffic();
    const uint64_t writes = t.written[AREA_DATA];
    report("cold write: CPU with its checkpoint", (user_cpu_us() - begin_us) / (double)writes,
           "us");
    report("cold write: page reads with its checkpoint", ratio(t.read[AREA_PAGES], writes), "");
    report("cold write: amplification", ratio(total(t.written), writes), "");
    report("  of it in the log", ratio(t.written[AREA_LOG], writes), "");
    report("  of it in pages", ratio(t.written[AREA_PAGES], writes), "");
    report("writes for each checkpoint", ratio(writes, b.checkpoints), "");
    report("memory by the store's own account", ratio(status().memory_bytes, MB), "MB");
    report("  of it fixed costs", ratio(status().memory_min_bytes, MB), "MB");
    report_peak_memory("peak memory while writing");
}

/* As recovery does, one PG after the other. */
static uint32_t list_for_a_turn(struct store_cursor *cursor, uint32_t *pg)
{
    struct store_object objects[LIST_BATCH];
    const uint32_t count = store_list(b.store, load_pg(*pg), 0, cursor, objects, LIST_BATCH);

    if (cursor->ended) {
        *cursor = (struct store_cursor){0};
        *pg = (*pg + 1) % AGED_PGS;
    }
    return count;
}

static void phase_restart(void)
{
    const struct traffic t = start();
    struct store_cursor cursor = {0};
    struct rusage usage;
    uint64_t listed = 0;

    getrusage(RUSAGE_SELF, &usage);
    report("start: CPU", seconds(usage.ru_utime) + seconds(usage.ru_stime), "s");
    report("  of it in the kernel", seconds(usage.ru_stime), "s");
    report("start: read", ratio(total(t.read) * STORE_BLOCK, MB), "MB");
    report("  of it from the log", ratio(t.read[AREA_LOG] * STORE_BLOCK, MB), "MB");
    report_peak_memory("peak memory of the start");

    store_scrub_set(b.store, 1, SCRUB_RATE);
    for (uint32_t pg = 0;
         b.store->counters.checkpoints_total == 0 || b.store->counters.scrub_blocks_total == 0;
         write_for_a_turn())
        listed += list_for_a_turn(&cursor, &pg);
    load_checkpoint();
    report_peak_memory("peak memory while writing, scrubbing and listing");
    report("  scrubbed", ratio(status().scrub_blocks_total * STORE_BLOCK, MB), "MB");
    report("  listed", ratio(listed, 1000), "thousand");
}

/* The first half warms the upper levels of the tree. The changes go to the layer of a new snapshot. */
static void phase_read_and_change(void)
{
    start();
    for (uint32_t half = 0; half < 2; half++) {
        take_traffic();
        for (uint32_t i = 0; i < COLD_READS; i++)
            load_submit(any_request(0));
        load_drain();
    }
    report("cold read: page reads", ratio(take_traffic().read[AREA_PAGES], COLD_READS), "");

    const uint64_t share = disk_shape()->objects / CHANGES;
    for (uint64_t i = 0; i < CHANGES; i++) {
        struct request r =
            block_request(STORE_WRITE, (i * share + prng_below(&b.prng, share)) * AGED_BLOCKS);
        r.id.image = store_layer(AGED_IMAGE, b.incarnation);
        load_submit(r);
    }
    load_checkpoint();
}

static void list_changes(uint64_t above, uint64_t image, void (*each)(struct store_id id))
{
    struct store_object object;
    uint32_t found = 0;

    for (uint32_t pg = 0; pg < AGED_PGS; pg++) {
        for (struct store_cursor cursor = {.image = image}; !cursor.ended;) {
            const uint32_t count = store_list(b.store, load_pg(pg), above, &cursor, &object, 1);
            found += count;
            if (count > 0 && each != NULL)
                each(object.id);
            if (cursor.is_waiting)
                disk_turn();
        }
    }
    check(found == CHANGES);
}

static void phase_peer(void)
{
    start();
    list_changes((uint64_t)(b.incarnation - 1) << 32, 0, NULL);
    report("peering: page reads for each change", ratio(take_traffic().read[AREA_PAGES], CHANGES),
           "");
}

static void merge_down(struct store_id id)
{
    const struct request steps[] = {{id, .count = 1},
                                    {{AGED_IMAGE, id.object}, STORE_WRITE, .count = 1},
                                    {id, .kind = STORE_DELETE}};

    for (size_t i = 0; i < COUNT_OF(steps); i++) {
        load_submit(steps[i]);
        load_drain();
    }
}

static void phase_delete_snapshot(void)
{
    start();
    list_changes(0, store_layer(AGED_IMAGE, b.incarnation - 2), merge_down);
    const uint64_t reads = take_traffic().read[AREA_PAGES];
    report("snapshot deletion: page reads for each change", ratio(reads, CHANGES), "");
    load_checkpoint();
    report("  with a checkpoint of its own",
           ratio(reads + take_traffic().read[AREA_PAGES], CHANGES), "");
}

/* Each transfer pays for a seek, even if it continues the last one. */
static void report_hdd_time(const char *name)
{
    const struct traffic t = take_traffic();
    const uint64_t bytes = total(t.read) * STORE_BLOCK;

    report(name, (ratio(t.read_transfers, HDD_SEEKS) + ratio(bytes, HDD_RATE)) / 60, "minutes");
    report("  transfers", ratio(t.read_transfers, 1000), "thousand");
    report("  read", ratio(bytes, MB), "MB");
}

static void on_walked(struct object_walk *w)
{
    (void)w;
}

static void phase_walk(void)
{
    struct object_walk walk;
    uint64_t objects = 0;

    start();
    store_set_rotating(b.store, true);
    for (object_walk_init(&walk, b.store, on_walked); !walk.has_ended;) {
        objects += object_walk_next(&walk) != NULL;
        while (walk.is_waiting)
            disk_turn();
    }
    check(objects >= status().objects);
    report("objects", ratio(objects, 1000), "thousand");
    report_hdd_time("walk: time of an HDD");
}

static void phase_count(void)
{
    start();
    lane_count_start(b.store);
    while (status().is_uncounted)
        disk_turn();
    report_hdd_time("counting the sums: time of an HDD");
    load_checkpoint();
}

static bool run_phase(void (*phase)(void))
{
    const pid_t child = fork();
    int result = 1;

    if (child == 0) {
        phase();
        const struct store_status s = status();
        check(s.bad_pages_total + s.bad_rows_total + s.rebuilds_total + s.doubtful_bytes == 0);
        check(s.scrub_mismatches_total == 0);
        _exit(0);
    }
    return child > 0 && waitpid(child, &result, 0) == child && result == 0;
}

/* ---- A store that is really written: filled in the image's order, then every block again in random order ---- */

static void age(void)
{
    const struct aged *a = disk_shape();
    const uint64_t count = a->objects * AGED_BLOCKS;
    uint64_t *blocks = mem_zalloc(count * sizeof(*blocks));

    start();
    for (uint64_t first = 0; first < a->lane_objects; first++) {
        for (uint64_t place = 0; place < LANES_MIN; place++) {
            const uint64_t index = lanes_lane(&a->lanes, place) * a->lane_objects + first;
            if (index < a->objects)
                load_submit((struct request){aged_id(a, index), STORE_WRITE, 0, AGED_BLOCKS});
        }
    }
    for (uint64_t i = 0; i < count; i++) {
        const uint64_t other = prng_below(&b.prng, i + 1);
        blocks[i] = blocks[other];
        blocks[other] = i;
    }
    for (uint64_t i = 0; i < count; i++)
        load_submit(block_request(STORE_WRITE, blocks[i]));
    load_checkpoint();
    free(blocks);
}

/* ---- Arguments ---- */

static _Noreturn void usage(void)
{
    fprintf(stderr, "usage: bench_store_large FILE compute GB | age GB MB | "
                    "run|write MB [CHECKPOINTS [DEPTH]] | walk|count MB\n");
    exit(2);
}

static uint64_t number(const char *text, uint64_t min, uint64_t max)
{
    uint64_t value;

    if (!str_to_u64(text, &value) || value < min || value > max)
        usage();
    return value;
}

int main(int argc, char **argv)
{
    const bool computes = argc == 4 && strcmp(argv[2], "compute") == 0;
    const bool ages = argc == 5 && strcmp(argv[2], "age") == 0;
    const bool only_writes = argc >= 4 && strcmp(argv[2], "write") == 0;
    const bool walks = argc == 4 && strcmp(argv[2], "walk") == 0;
    const bool counts = argc == 4 && strcmp(argv[2], "count") == 0;
    const bool runs =
        argc >= 4 && argc <= 6 && (only_writes || walks || counts || strcmp(argv[2], "run") == 0);

    if (!computes && !ages && !runs)
        usage();
    b.memory = computes ? 0 : number(argv[ages ? 4 : 3], 1, 1000000) * MB;
    b.checkpoints = runs && argc > 4 ? number(argv[4], only_writes ? 1 : 0, 1000) : 2;
    if (argc > 5)
        b.depth = (uint32_t)number(argv[5], 1, LOAD_DEPTH_MAX);
    allocator_configure();
    b.loop = disk_open(argv[1], runs ? 0 : number(argv[3], GB_MIN, 100000) * 1000 * MB);
    if (b.loop == NULL) {
        perror(argv[1]);
        return 1;
    }
    if (computes) {
        aged_write(disk_shape(), disk_put);
        return 0;
    }
    if (ages)
        return !run_phase(age);
    if (walks || counts)
        return !run_phase(walks ? phase_walk : phase_count);
    if (only_writes)
        return !run_phase(phase_write);
    if (b.checkpoints > 0 && !(run_phase(phase_write) && run_phase(phase_restart)))
        return 1;
    return !(run_phase(phase_read_and_change) && run_phase(phase_peer) &&
             run_phase(phase_delete_snapshot));
}
