#include "cli/bench/bench.h"

static uint32_t histogram_place(uint64_t ns)
{
    uint32_t shift = ns < 128 ? 0 : 57 - (uint32_t)__builtin_clzll(ns);

    return shift * 64 + (uint32_t)(ns >> shift);
}

/* The middle of what has this place. */
static uint64_t histogram_value(uint32_t place)
{
    uint32_t shift = place < 128 ? 0 : place / 64 - 1;
    uint64_t low = (uint64_t)(place - shift * 64) << shift;

    return low + ((1ull << shift) >> 1);
}

void bench_figures_add(struct bench_figures *f, uint64_t ns, uint64_t bytes)
{
    f->count++;
    f->bytes += bytes;
    f->sum_ns += ns;
    f->max_ns = ns > f->max_ns ? ns : f->max_ns;
    f->histogram[histogram_place(ns)]++;
}

void bench_figures_merge(struct bench_figures *f, const struct bench_figures *other)
{
    f->count += other->count;
    f->bytes += other->bytes;
    f->sum_ns += other->sum_ns;
    f->max_ns = other->max_ns > f->max_ns ? other->max_ns : f->max_ns;
    for (uint32_t i = 0; i < BENCH_HISTOGRAM; i++)
        f->histogram[i] += other->histogram[i];
}

uint64_t bench_figures_percentile(const struct bench_figures *f, uint64_t per_mille)
{
    uint64_t seen = 0;

    for (uint32_t i = 0; i < BENCH_HISTOGRAM; i++) {
        seen += f->histogram[i];
        if (seen > 0 && seen * 1000 >= f->count * per_mille) {
            uint64_t value = histogram_value(i);
            return value < f->max_ns ? value : f->max_ns;
        }
    }
    return 0;
}
