/* Thousands of random lives of a small store, against a model (test_store_lives.h). */

#include "test_store_lives.h"

#include <time.h>

#ifdef __SANITIZE_ADDRESS__
enum { SEEDS = 50 };
#else
enum { SEEDS = 600 };
#endif

/* SEED=n: that one. BOOTS=n, and perhaps FIRST=seed: from there on until there were so many boots
 * (tests/store_campaign.sh). */
static void whatever_happens_each_object_is_in_one_state_at_or_after_the_last_acked(void **state)
{
    bool only = getenv("SEED") != NULL;
    uint64_t first = env_number("SEED", env_number("FIRST", 1)), seed = first;
    uint64_t boots_wanted = only ? 0 : env_number("BOOTS", 0);
    uint64_t writes = 0, cleaned = 0, laps = 0, boots = 0, discarded = 0;
    unsigned long long checkpoints = 0, resumed = 0, misses = 0, throttled = 0, migrations = 0,
                       splits = 0, adoptions = 0, shared_starts = 0;
    time_t begin = time(NULL);
    (void)state;

    do {
        struct life l;
        const uint64_t drawn = only ? seed : lives_of_any_kind(seed);
        lives(&l, drawn);
        if (l.error[0] != 0)
            fail_msg("SEED=%llu: %s", (unsigned long long)drawn, l.error);
        writes += l.total.writes;
        cleaned += l.total.cleaned;
        laps += l.total.laps;
        discarded += l.total.discarded;
        checkpoints += l.total.checkpoints;
        resumed += l.total.resumed;
        misses += l.total.misses;
        throttled += l.total.throttled;
        migrations += l.total.migrations;
        splits += l.total.splits;
        adoptions += l.total.adoptions;
        shared_starts += l.total.shared_starts;
        boots += l.boots;
        seed++;
    } while (boots_wanted > 0 ? boots < boots_wanted : !only && seed < first + SEEDS);
    printf("{\"first_seed\": %llu, \"seeds\": %llu, \"boots\": %llu, \"writes_acked\": %llu, "
           "\"copies_by_cleaning\": %llu, \"laps_of_the_ring\": %llu, \"slots_discarded\": %llu, "
           "\"checkpoints\": %llu, \"resumed\": %llu, \"misses\": %llu, \"throttled\": %llu, "
           "\"migrations\": %llu, \"splits\": %llu, \"adoptions\": %llu, "
           "\"starts_with_shared_slots\": %llu, \"seconds\": %lld}\n",
           (unsigned long long)first, (unsigned long long)(seed - first), (unsigned long long)boots,
           (unsigned long long)writes, (unsigned long long)cleaned, (unsigned long long)laps,
           (unsigned long long)discarded / STORE_BLOCK, checkpoints, resumed, misses, throttled,
           migrations, splits, adoptions, shared_starts, (long long)(time(NULL) - begin));
    fflush(stdout);
    assert_true(boots < 3000 || (cleaned > 1000 && laps > SEEDS / 4 && discarded > 0));
    assert_true(boots < 250 || (checkpoints > boots / 2 && misses > boots && resumed > boots / 50 &&
                                throttled > 0 && migrations > 0 && splits > 0));
    assert_true(boots < 250 || (adoptions > boots / 4 && shared_starts > boots / 100));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(whatever_happens_each_object_is_in_one_state_at_or_after_the_last_acked),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
