/* Fails a test whose state has a setting of no kind. Include it after cmocka.h. */

#ifndef TESTS_META_KNOWN_RECORDS_H
#define TESTS_META_KNOWN_RECORDS_H

#include "meta/level_replay.h"
#include "meta/record_kind.h"
#include "meta/state/state.h"

static inline void expect_known_record(void *arg, int columns, char **values, char **names)
{
    (void)arg;
    (void)columns;
    (void)names;
    if (!meta_record_is_known(values[0]))
        fail_msg("meta/record_kind.c has no kind for the setting %s", values[0]);
}

static inline void expect_known_records(struct meta_state *s)
{
    char error[200];

    if (meta_state_level(s) < META_LEVEL_SETTINGS)
        return;
    const int result = meta_state_query(s, "SELECT name FROM setting", expect_known_record, NULL,
                                        error, sizeof(error));
    assert_int_equal(result, 0);
}

#endif /* TESTS_META_KNOWN_RECORDS_H */
