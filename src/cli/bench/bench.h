/*
 * skerry bench: a client in the tool's own process puts load on images, and reports how fast they
 * were.
 *
 *   bench.c         the command: its options, and its output
 *   bench_run.c     the load
 *   bench_check.c   --verify: what a block must contain
 *   bench_figures.c latencies
 *
 * All memory is allocated, and all data made, before the first operation.
 */

#ifndef CLI_BENCH_BENCH_H
#define CLI_BENCH_BENCH_H

#include "base/prng.h"
#include "cli/cli.h"
#include "host/cluster.h"

enum {
    BENCH_BLOCK = 4096,
    BENCH_DEPTH_MAX = 1024,
    BENCH_IMAGES_MAX = 4096,
    BENCH_PIDS_MAX = 64,
    BENCH_HISTOGRAM = 59 * 64,
};

enum bench_pattern { BENCH_READ, BENCH_WRITE, BENCH_RANDREAD, BENCH_RANDWRITE, BENCH_RANDRW };

struct bench_config {
    enum bench_pattern pattern;
    uint64_t size;          /* bytes of an operation */
    uint64_t stride;        /* from the beginning of one to that of the next: size or more */
    uint64_t depth;         /* operations in flight, on all images together */
    uint64_t reads_percent; /* of BENCH_RANDRW */
    uint64_t time_ns;       /* 0: no end by time */
    uint64_t ops;           /* 0: no end by number */
    bool fill;              /* every image once from its beginning to its end, and no further */
    bool verify;
    bool takes_pens;
    const char *const *names; /* of images, or patterns of names */
    int names_count;
    pid_t pids[BENCH_PIDS_MAX]; /* whose CPU time is counted besides our own */
    int pids_count;
};

/* ---- Latencies ---- */

/* 64 steps for each power of two: a value is told to a percent. */
struct bench_figures {
    uint64_t count, bytes;
    uint64_t sum_ns, max_ns;
    uint64_t histogram[BENCH_HISTOGRAM];
};

void bench_figures_add(struct bench_figures *f, uint64_t ns, uint64_t bytes);
void bench_figures_merge(struct bench_figures *f, const struct bench_figures *other);
/* The time in ns within which `per_mille` of the operations were done; 0 if there were none. */
uint64_t bench_figures_percentile(const struct bench_figures *f, uint64_t per_mille);

/* ---- What blocks say ---- */

struct bench_image {
    char name[META_NAME_MAX];
    struct client_handle *handle;
    uint64_t id, size;
    uint64_t blocks; /* operations that it takes to cover it */
    uint64_t next;   /* of them, for what goes in order */
    uint32_t *marks; /* --verify of what writes: of each of these blocks, what we know of it */
};

struct bench_check {
    uint64_t run; /* a random number: who wrote it */
    uint64_t checked, unstamped, bad;
};

/*
 * A stamp makes a block of 4 KiB tell whose it is, and whether it is whole; all little-endian:
 *
 *   0 u64 magic   8 u64 run   16 u64 image   24 u64 offset   32 u32 version   36 u32 crc32c of the
 *   rest of the block
 *
 * What this run wrote must be there to the version; what an earlier one left must be whole and in
 * its place; what has no stamp is counted, and is no fault.
 */
void bench_check_write(struct bench_check *k, struct bench_image *i, uint64_t block, uint8_t *buf,
                       uint64_t offset, uint64_t len);
void bench_check_written(struct bench_image *i, uint64_t block, bool is_done);
void bench_check_reading(struct bench_image *i, uint64_t block);
void bench_check_read(struct bench_check *k, struct bench_image *i, uint64_t block,
                      const uint8_t *buf, uint64_t offset, uint64_t len, bool is_done);
/* An operation of ours is on it: with --verify no other one is started there. */
bool bench_check_is_busy(const struct bench_image *i, uint64_t block);
bool bench_check_was_written(const struct bench_image *i, uint64_t block);

/* ---- The load ---- */

struct bench_result {
    struct bench_figures reads, writes;
    struct bench_check check;
    uint64_t took_ns;
    uint64_t cpu_ns;      /* our own */
    uint64_t cpu_pids_ns; /* of config.pids together */
    uint64_t errors, retries, unanswered;
    uint64_t near_reads;
    int error; /* the first */
    uint32_t images_count;
    bool interrupted;
};

/* 0: there was a load, and *out says how it went. -1 with the problem: there was none. */
int bench_run(const struct bench_config *config, const char *dir, struct bench_result *out,
              struct problem *p);

static inline bool bench_writes(const struct bench_config *c)
{
    return c->fill || c->pattern == BENCH_WRITE || c->pattern == BENCH_RANDWRITE ||
           c->pattern == BENCH_RANDRW;
}

#endif /* CLI_BENCH_BENCH_H */
