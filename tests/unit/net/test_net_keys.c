/* The secret of the cluster's authority is replaced while nodes hear of it in any order, stop, lose leaders, and come
 * back later: any two of them accept each other all the time, and the old secret is worth nothing in the end. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "base/prng.h"
#include "base/text.h"
#include "net/keys.h"

enum { NODES = 5 };

struct world {
    struct prng random;
    struct keys nodes[NODES];
    bool is_up[NODES];
    /* The state, and what each node has heard of it. */
    enum keys_step step, heard[NODES];
    char print[KEYS_PRINT], heard_print[NODES][KEYS_PRINT];
    int leader;
    uint8_t number;   /* of the last secret */
    bool told[NODES]; /* who has answered this leader at this step */
};

static bool accepts(const struct keys *a, const uint8_t *shown)
{
    const uint8_t *other = keys_other(a);

    return memcmp(keys_shown(a), shown, 32) == 0 ||
           (other != NULL && memcmp(other, shown, 32) == 0);
}

/* Also those that are down: they may come back at any moment. */
static void check_all_reach_each_other(const struct world *w)
{
    for (int a = 0; a < NODES; a++) {
        for (int b = 0; b < NODES; b++)
            assert_true(accepts(&w->nodes[a], keys_shown(&w->nodes[b])));
    }
}

static void set_step(struct world *w, enum keys_step step)
{
    w->step = step;
    memset(w->told, 0, sizeof(w->told));
}

/* Does the leader have the secret of the state? If not, it makes another one. */
static void lead(struct world *w)
{
    struct keys *k = &w->nodes[w->leader];
    uint8_t secret[32] = {0};

    if (w->step == KEYS_WANTED || keys_done(k, w->print) == KEYS_WANTED) {
        assert_true(w->step <= KEYS_SPREAD);
        secret[0] = ++w->number;
        keys_take(k, secret);
        keys_print(secret, w->print);
        set_step(w, KEYS_SPREAD);
        return;
    }
    bool all = true;
    for (int i = 0; i < NODES; i++)
        all &= w->told[i];
    if (all && w->step < KEYS_ONLY)
        set_step(w, w->step + 1);
}

/* The leader tells one node the secret, and hears what that has done. */
static void tell(struct world *w, int i)
{
    const struct keys *leader = &w->nodes[w->leader];
    const uint8_t *secret = keys_done(leader, w->print) == KEYS_ONLY ? leader->now : leader->next;

    if (w->step == KEYS_WANTED || keys_done(leader, w->print) == KEYS_WANTED || !w->is_up[i] ||
        strcmp(w->heard_print[i], w->print) != 0)
        return;
    keys_take(&w->nodes[i], secret);
    if (keys_done(&w->nodes[i], w->print) >= w->step)
        w->told[i] = true;
}

static void act(struct world *w)
{
    int i = (int)prng_below(&w->random, NODES);

    switch (prng_below(&w->random, 8)) {
    case 0:
        w->is_up[i] = !w->is_up[i] || i == w->leader;
        break;
    case 1:
        if (w->is_up[i] && i != w->leader) {
            w->leader = i;
            memset(w->told, 0, sizeof(w->told));
            w->heard[i] = w->step; /* who leads has the whole state */
            assert_true(str_copy(w->heard_print[i], sizeof(w->heard_print[i]), w->print));
        }
        break;
    case 2:
        lead(w);
        break;
    case 3:
    case 4:
        tell(w, i);
        break;
    case 5:
        if (w->is_up[i]) {
            w->heard[i] = w->step;
            assert_true(str_copy(w->heard_print[i], sizeof(w->heard_print[i]), w->print));
        }
        break;
    default:
        if (w->is_up[i])
            keys_follow(&w->nodes[i], w->heard[i], w->heard_print[i]);
    }
}

static bool is_over(const struct world *w)
{
    for (int i = 0; i < NODES; i++) {
        if (w->step != KEYS_ONLY || keys_done(&w->nodes[i], w->print) != KEYS_ONLY)
            return false;
    }
    return true;
}

static void no_order_parts_two_nodes(void **unused)
{
    (void)unused;
    static const uint8_t first[32] = {0};

    for (uint64_t seed = 1; seed <= 60; seed++) {
        struct world w = {.leader = 0};
        prng_init(&w.random, seed);
        for (int i = 0; i < NODES; i++) {
            keys_init(&w.nodes[i], first);
            w.is_up[i] = true;
        }
        for (int round = 0; round < 3; round++) {
            for (int left = 100000; !is_over(&w); left--) {
                assert_int_not_equal(left, 0);
                act(&w);
                check_all_reach_each_other(&w);
            }
            for (int i = 0; i < NODES; i++)
                assert_false(accepts(&w.nodes[i], first));
            set_step(&w, KEYS_WANTED); /* once more */
            w.print[0] = '\0';
        }
    }
}

static void keys_are_read_as_they_were_written(void **unused)
{
    (void)unused;
    static const uint8_t first[32] = {1, 2, 3}, second[32] = {4, 5, 6};
    struct keys k, back;
    char text[KEYS_TEXT], print[KEYS_PRINT];

    keys_init(&k, first);
    keys_take(&k, second);
    keys_print(second, print);
    assert_true(keys_follow(&k, KEYS_USE, print));
    k.overlap_s = UINT64_MAX;
    keys_put(&k, text);
    assert_true(keys_get(text, &back));
    assert_memory_equal(&k, &back, sizeof(k));
    assert_false(keys_get("", &back));
    assert_false(keys_get("2 0 00 00", &back));
    text[2] = '3';
    assert_false(keys_get(text, &back));
    text[2] = '1';
    *strrchr(text, ' ') = '\0'; /* as it was written before there was an overlap */
    assert_true(keys_get(text, &back));
    assert_int_equal(back.overlap_s, 0);
    text[strlen(text) - 1] = '\0';
    assert_false(keys_get(text, &back));
}

static void clients_see_the_old_certificate_for_a_while_longer(void **unused)
{
    (void)unused;
    const struct keys k = {.now = {2}, .before = {1}, .overlap_s = 100};

    assert_int_equal(keys_for_clients(&k, 99)[0], 1);
    assert_int_equal(keys_for_clients(&k, 100)[0], 2);
    assert_int_equal(keys_shown(&k)[0], 2);
    assert_null(keys_other(&k));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_order_parts_two_nodes),
        cmocka_unit_test(keys_are_read_as_they_were_written),
        cmocka_unit_test(clients_see_the_old_certificate_for_a_while_longer),
    };
    return cmocka_run_group_tests_name("net keys", tests, NULL, NULL);
}
