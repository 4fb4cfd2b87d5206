/*
 * What the programs have in common that load an image, each in its own way and as cheaply as it can: their
 * options, and the figures that they print as JSON.
 *
 *   --pattern randread|randwrite|read|write   --size BYTES   --depth N   --time SECONDS   --paused 1
 *
 * With --paused, a program prints a line once it is connected, and begins when its input ends. That lets
 * several begin together, and keeps their preparation out of the caller's counters.
 *
 * Each writes one block before it begins, as a guest does that mounts its disk. So it has the image's pen.
 */

#ifndef BENCH_LOAD_H
#define BENCH_LOAD_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/check.h"
#include "base/pool.h"
#include "base/prng.h"
#include "base/text.h"

enum { LOAD_SAMPLES_MAX = 4 << 20 }; /* latencies that are kept: the last ones */

struct load_plan {
    const char *pattern;
    uint64_t size, depth;
    double seconds;
    uint64_t size_max, depth_max;
    bool is_write, is_random, is_paused;

    uint64_t blocks, next_block;
    struct prng prng;
    uint32_t *samples_ns;
    uint64_t operations, begin_ns, end_ns, cpu_ns;
};

#define LOAD_PLAN(most_size, most_depth)                                                        \
    {                                                                                           \
        .pattern = "randread", .size = 4096, .depth = 1, .seconds = 1, .size_max = (most_size), \
        .depth_max = (most_depth)                                                               \
    }

static inline uint64_t load_now(clockid_t clock)
{
    struct timespec ts;

    clock_gettime(clock, &ts);
    return (uint64_t)ts.tv_sec * 1000000000u + (uint64_t)ts.tv_nsec;
}

/* False: this is none of the options above, or its value makes no sense. */
static inline bool load_option(struct load_plan *l, const char *name, const char *value)
{
    static const char *const patterns[] = {"randread", "randwrite", "read", "write"};

    if (strcmp(name, "--size") == 0)
        return str_to_size(value, &l->size) && l->size >= 512 && l->size <= l->size_max;
    if (strcmp(name, "--depth") == 0)
        return str_to_u64(value, &l->depth) && l->depth > 0 && l->depth <= l->depth_max;
    if (strcmp(name, "--paused") == 0) {
        l->is_paused = strcmp(value, "0") != 0;
        return true;
    }
    if (strcmp(name, "--time") == 0) {
        char *end;
        l->seconds = strtod(value, &end);
        return *end == '\0' && l->seconds > 0 && l->seconds <= 3600;
    }
    for (size_t i = 0; strcmp(name, "--pattern") == 0 && i < COUNT_OF(patterns); i++) {
        if (strcmp(value, patterns[i]) != 0)
            continue;
        l->pattern = patterns[i];
        l->is_random = i < 2;
        l->is_write = i % 2 == 1;
        return true;
    }
    return false;
}

/* Of an image with so many bytes. False: it is smaller than an operation. */
static inline bool load_begin(struct load_plan *l, uint64_t image_size)
{
    l->blocks = image_size / l->size;
    l->samples_ns = mem_zalloc(LOAD_SAMPLES_MAX * sizeof(l->samples_ns[0]));
    if (l->is_paused) {
        puts("ready");
        fflush(stdout);
        while (getchar() != EOF)
            continue;
    }
    l->cpu_ns = load_now(CLOCK_PROCESS_CPUTIME_ID);
    l->begin_ns = load_now(CLOCK_MONOTONIC);
    l->end_ns = l->begin_ns + (uint64_t)(l->seconds * 1e9);
    prng_init(&l->prng, l->begin_ns);
    return l->blocks > 0;
}

/* Where the next operation begins. */
static inline uint64_t load_next(struct load_plan *l)
{
    return (l->is_random ? prng_below(&l->prng, l->blocks) : l->next_block++ % l->blocks) * l->size;
}

static inline void load_done(struct load_plan *l, uint64_t started_ns, uint64_t now_ns)
{
    l->samples_ns[l->operations++ % LOAD_SAMPLES_MAX] = (uint32_t)(now_ns - started_ns);
}

static inline int load_compare(const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;

    return (x > y) - (x < y);
}

/* False: nothing was done. */
static inline bool load_end(struct load_plan *l)
{
    double seconds = (double)(load_now(CLOCK_MONOTONIC) - l->begin_ns) / 1e9;
    double cpu_us = (double)(load_now(CLOCK_PROCESS_CPUTIME_ID) - l->cpu_ns) / 1e3;
    size_t count = l->operations < LOAD_SAMPLES_MAX ? l->operations : LOAD_SAMPLES_MAX;

    if (count > 0) {
        const size_t middle = count / 2, late = count - 1 - count / 100;
        qsort(l->samples_ns, count, sizeof(l->samples_ns[0]), load_compare);
        printf("{\"operations\": %llu, \"iops\": %.0f, \"mb_per_s\": %.2f, \"median_us\": %.1f, "
               "\"p99_us\": %.1f, \"client_cpu_us\": %.1f}\n",
               (unsigned long long)l->operations, (double)l->operations / seconds,
               (double)(l->operations * l->size) / seconds / 1e6, l->samples_ns[middle] / 1e3,
               l->samples_ns[late] / 1e3, cpu_us / (double)l->operations);
        fflush(stdout);
    }
    free(l->samples_ns);
    return count > 0;
}

#endif /* BENCH_LOAD_H */
