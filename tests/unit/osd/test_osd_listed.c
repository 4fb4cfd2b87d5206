/* Lists of an activation: no difference is passed over, and little else is looked at. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
/* cmocka wants the four above first */
#include <cmocka.h>

#include <string.h>

#include "base/prng.h"
#include "osd/listed.h"
#include "osd/wire.h"

enum { OBJECTS = 1000, STABLE = 100, IMAGE = 7, ITEM = WIRE_LIST_ITEM + WIRE_DEDUP_SIZE };
enum change { SAME, OLDER, STABLE_ONE, DELETED, OTHER_REQUEST, MISSING, CHANGES };

/* Each member has an order of its own. */
static struct slice make_list(uint8_t *list, uint32_t first, uint32_t odd, enum change change)
{
    uint8_t *p = list;

    for (uint32_t i = 0; i < OBJECTS; i++) {
        const uint32_t object = (first + i) % OBJECTS;
        const enum change c = object == odd ? change : SAME;
        const uint64_t version = STABLE + 2 + object;
        if (c == MISSING)
            continue;
        memset(p, 0, ITEM);
        put_u64(p, IMAGE);
        put_u64(p + 8, object);
        put_u64(p + 16, c == STABLE_ONE ? STABLE : version - (c == OLDER));
        p[24] = c == DELETED ? WIRE_ITEM_DELETED : 0;
        put_u32(p + 28, 1);
        put_u64(p + WIRE_LIST_ITEM, 5);
        put_u64(p + WIRE_LIST_ITEM + 8, object + (c == OTHER_REQUEST));
        put_u64(p + WIRE_LIST_ITEM + 16, version);
        p += ITEM;
    }
    return (struct slice){list, (size_t)(p - list)};
}

static void what_any_member_has_otherwise_is_found(void **state)
{
    static uint8_t list[OBJECTS * ITEM];
    struct prng p;

    (void)state;
    prng_init(&p, 1);
    for (uint32_t round = 0; round < 20 * 3 * CHANGES; round++) {
        const enum change change = (enum change)(round % CHANGES);
        const uint32_t odd = (uint32_t)prng_below(&p, OBJECTS), who = round / CHANGES % 3;
        struct osd_agreement a;
        uint32_t looked_at = 0;

        osd_agreement_init(&a, sizeof(list));
        for (uint32_t i = 0; i < 3; i++) {
            const uint32_t first = (uint32_t)prng_below(&p, OBJECTS);
            osd_agreement_add(&a, make_list(list, first, odd, i == who ? change : SAME), STABLE);
        }
        for (uint64_t object = 0; object < OBJECTS; object++)
            looked_at += !osd_agreement_holds(&a, &(struct store_id){IMAGE, object});
        assert_int_equal(osd_agreement_holds(&a, &(struct store_id){IMAGE, odd}), change == SAME);
        assert_in_range(looked_at, 0, change == SAME ? 0 : 8);
        osd_agreement_deinit(&a);
    }
}

static void a_list_that_is_cut_off_ends_before_its_last_item(void **state)
{
    static uint8_t list[OBJECTS * ITEM];
    struct osd_listed l;

    (void)state;
    make_list(list, 0, 0, SAME);
    for (size_t len = 0; len <= (size_t)2 * ITEM; len++) {
        size_t at = 0;
        while (osd_listed_next((struct slice){list, len}, &at, &l))
            assert_int_equal(osd_listed_dedup(&l, 0).version, l.version);
        assert_int_equal(at, len / ITEM * ITEM);
    }
}

static void a_chunk_has_as_many_items_as_it_says(void **state)
{
    static uint8_t answer[WIRE_LIST_HEAD + OBJECTS * ITEM] = {[0] = 2, [8] = 77};
    struct osd_list_chunk chunk;

    (void)state;
    make_list(answer + WIRE_LIST_HEAD, 0, 0, SAME);
    for (size_t len = 0; len <= WIRE_LIST_HEAD + (size_t)3 * ITEM; len++) {
        const bool is_sound = len == WIRE_LIST_HEAD + (size_t)2 * ITEM;
        struct store_cursor cursor = {0};
        assert_int_equal(osd_list_chunk_decode((struct slice){answer, len}, &cursor, &chunk),
                         is_sound);
        assert_int_equal(cursor.position[0], is_sound ? 77 : 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_any_member_has_otherwise_is_found),
        cmocka_unit_test(a_chunk_has_as_many_items_as_it_says),
        cmocka_unit_test(a_list_that_is_cut_off_ends_before_its_last_item)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
