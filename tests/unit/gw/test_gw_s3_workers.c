/* Which loop carries an S3 request (gw/s3/README.md, S10). */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>

#include "gw/s3/internal.h"

enum { LOOPS = 4 };

static struct s3_server server = {.config.loops_count = LOOPS};
static const struct s3_worker one = {.server = &server, .carrier = &server.carriers[1]};
static const struct s3_worker two = {.server = &server, .carrier = &server.carriers[2]};

static void changes_of_a_key_meet_on_one_loop_and_keys_use_all(void **state)
{
    enum { KEYS = 400 };
    uint32_t keys[LOOPS] = {0};
    char path[32], completion[64];
    (void)state;

    for (int i = 0; i < KEYS; i++) {
        snprintf(path, sizeof(path), "/bucket/%d", i);
        snprintf(completion, sizeof(completion), "%s?uploadId=7", path);
        const struct s3_carrier *c = s3_carrier_for(&one, "PUT", path);
        assert_ptr_equal(s3_carrier_for(&two, "DELETE", path), c);
        assert_ptr_equal(s3_carrier_for(&two, "POST", completion), c);
        keys[c - server.carriers]++;
    }
    for (int i = 0; i < LOOPS; i++)
        assert_in_range(keys[i], KEYS * 15 / 100, KEYS * 35 / 100);
}

static void reads_and_parts_stay_with_their_worker(void **state)
{
    static const char *const requests[][2] = {{"GET", "/bucket/key"},
                                              {"HEAD", "/bucket/key"},
                                              {"PUT", "/bucket/key?uploadId=7&partNumber=2"}};
    (void)state;

    for (size_t i = 0; i < COUNT_OF(requests); i++) {
        assert_ptr_equal(s3_carrier_for(&one, requests[i][0], requests[i][1]), one.carrier);
        assert_ptr_equal(s3_carrier_for(&two, requests[i][0], requests[i][1]), two.carrier);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(changes_of_a_key_meet_on_one_loop_and_keys_use_all),
        cmocka_unit_test(reads_and_parts_stay_with_their_worker),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
