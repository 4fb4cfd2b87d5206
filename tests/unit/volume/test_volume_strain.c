/* When a volume counts as having outgrown its cache, its owner or its IDs. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "volume/strain.h"
#include "volume/volume.h"

#define MIB (UINT64_C(1) << 20)

enum { PATIENCE_S = 300, VOLUME = 7 };

static const uint64_t host_memory = 4096 * MIB;

static struct {
    struct strain strain;
    struct strain_job job;
    struct cache_budget budget;
    struct cache_share share;
} w;

/* What happens in each second. */
struct load {
    uint32_t requests, misses, waiting, busy_ms, cleaning_misses;
};

static void begin(uint64_t database_bytes)
{
    memset(&w, 0, sizeof(w));
    cache_share_init(&w.share, &w.budget);
    w.job = (struct strain_job){.ended_ns = NS_PER_S,
                                .cache_bytes = host_memory / 100,
                                .measure = {.bytes = database_bytes, .needs_ids = true}};
}

static void run_job(bool is_for_requests, uint32_t ms, uint32_t misses)
{
    strain_begin_job(&w.strain, w.job.misses_total);
    w.job.is_for_requests = is_for_requests;
    w.job.begun_ns = w.job.ended_ns;
    w.job.ended_ns += ms * NS_PER_MS;
    w.job.misses_total += misses;
    strain_end_job(&w.strain, &w.job, PATIENCE_S * NS_PER_S);
}

static struct strained_volumes after(uint32_t seconds, struct load load)
{
    struct strained_volumes all = {0};

    for (uint32_t i = 0; i < seconds; i++) {
        w.job.requests_total += load.requests;
        w.job.waiting = load.waiting;
        run_job(true, load.busy_ms, load.misses);
        w.job.waiting = 0;
        run_job(false, 1000 - load.busy_ms, load.cleaning_misses);
    }
    strained_volumes_consider(&all, VOLUME, &w.strain, &w.share, host_memory);
    return all;
}

static void lasting_misses_strain_the_cache_until_they_end(void **unused)
{
    const struct load load = {.requests = 1000, .misses = 2500, .waiting = 200, .busy_ms = 1000};

    (void)unused;
    begin(400 * MIB);
    assert_int_equal(after(PATIENCE_S - 5, load).of[STRAIN_CACHE].count, 0);
    const struct strained_volumes all = after(10, load);
    assert_int_equal(all.of[STRAIN_CACHE].volume, VOLUME);
    assert_int_equal(all.of[STRAIN_OWNER].count, 0);
    assert_int_equal(after(120, (struct load){.requests = 1000}).of[STRAIN_CACHE].count, 0);
}

static void the_advised_cache_holds_the_database_beside_other_volumes(void **unused)
{
    const struct load load = {.requests = 1000, .misses = 2500};
    struct cache_share others[4];

    (void)unused;
    begin(400 * MIB);
    for (uint32_t i = 0; i < COUNT_OF(others); i++) {
        const uint32_t percent = after(2 * PATIENCE_S, load).of[STRAIN_CACHE].percent;
        w.share.used_ns = 1;
        w.job.cache_bytes = cache_share_update(&w.share, host_memory / 100 * percent, 1);
        assert_in_range(w.job.cache_bytes, 432 * MIB, 520 * MIB);
        assert_int_equal(after(60, load).of[STRAIN_CACHE].count, 0);
        w.job.cache_bytes = host_memory / 100;
        cache_share_init(&others[i], &w.budget);
        others[i].used_ns = i % 2;
        cache_share_update(&others[i], host_memory, 1);
    }
}

static void warming_up_cleaning_and_rare_misses_do_not_strain_the_cache(void **unused)
{
    static const struct load loads[] = {{.requests = 100, .cleaning_misses = 1000},
                                        {.requests = 20000, .misses = 1000},
                                        {.requests = 3, .misses = 9}};

    (void)unused;
    for (uint32_t i = 0; i < COUNT_OF(loads); i++) {
        begin(400 * MIB);
        assert_int_equal(after(10 * PATIENCE_S, loads[i]).of[STRAIN_CACHE].count, 0);
    }
    begin(4000 * MIB);
    w.job.cache_bytes = 3000 * MIB;
    const struct load cold = {.requests = 1000, .misses = 1000};
    assert_int_equal(after(3 * PATIENCE_S, cold).of[STRAIN_CACHE].count, 0);
    assert_int_equal(after(PATIENCE_S, cold).of[STRAIN_CACHE].percent, STRAIN_PERCENT_MAX);
}

static void only_a_lasting_queue_strains_the_owner(void **unused)
{
    const struct load crowd = {.requests = 9000, .waiting = 128, .busy_ms = 950};
    const struct load few = {.requests = 9000, .waiting = 100, .busy_ms = 1000};
    const struct load bursts = {.requests = 9000, .waiting = 500, .busy_ms = 500};

    (void)unused;
    begin(MIB);
    assert_int_equal(after(2 * PATIENCE_S, few).of[STRAIN_OWNER].count, 0);
    assert_int_equal(after(2 * PATIENCE_S, bursts).of[STRAIN_OWNER].count, 0);
    assert_int_equal(after(PATIENCE_S - 5, crowd).of[STRAIN_OWNER].count, 0);
    assert_in_range(after(10, crowd).of[STRAIN_OWNER].percent, 94, 96);
    assert_int_equal(after(60, few).of[STRAIN_OWNER].count, 0);
}

static void ids_are_low_from_three_quarters_on_if_they_are_needed(void **unused)
{
    (void)unused;
    begin(MIB);
    w.job.measure.ids = VOLUME_FILES_MAX / 100 * 74;
    assert_int_equal(after(1, (struct load){0}).of[STRAIN_IDS].count, 0);
    w.job.measure.ids = (VOLUME_FILES_MAX + 1) / 4 * 3;
    assert_int_equal(after(1, (struct load){0}).of[STRAIN_IDS].percent, 75);
    w.job.measure.needs_ids = false;
    assert_int_equal(after(1, (struct load){0}).of[STRAIN_IDS].count, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(lasting_misses_strain_the_cache_until_they_end),
        cmocka_unit_test(the_advised_cache_holds_the_database_beside_other_volumes),
        cmocka_unit_test(warming_up_cleaning_and_rare_misses_do_not_strain_the_cache),
        cmocka_unit_test(only_a_lasting_queue_strains_the_owner),
        cmocka_unit_test(ids_are_low_from_three_quarters_on_if_they_are_needed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
