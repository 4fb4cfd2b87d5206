/* BLOCK_STATUS: what is there of an image, and what has changed since a snapshot. */

#include "gw/nbd/internal.h"
#include "tests/unit/gw/nbd_world.h"

enum { LIST_CONTEXTS = 9, SET_CONTEXTS = 10, REQ_ONE = NBD_REQ_ONE };

/* Of the export "disk"; NULL: no query. */
static void say_contexts(struct peer *p, uint32_t option, const char *query, const char *second)
{
    const char *const queries[] = {query, second};
    uint32_t len = 12, count = 0;

    for (; count < 2 && queries[count] != NULL; count++)
        len += 4 + (uint32_t)strlen(queries[count]);
    say(p, "IHAVEOPT", 8);
    say_be(p, option, 4);
    say_be(p, len, 4);
    say_be(p, 4, 4);
    say(p, "disk", 4);
    say_be(p, count, 4);
    for (uint32_t i = 0; i < count; i++) {
        say_be(p, strlen(queries[i]), 4);
        say(p, queries[i], strlen(queries[i]));
    }
}

/* Take an answer; NULL: that was not its type or its text. */
static const uint8_t *hear_answer(struct peer *p, uint32_t type, const char *text)
{
    const uint8_t *bytes = p->heard + p->heard_start;

    assert_true(heard(p) >= 20);
    const uint32_t len = (uint32_t)be_at(bytes + 16, 4);
    assert_true(heard(p) >= 20 + len);
    assert_int_equal(be_at(bytes + 12, 4), type);
    if (text != NULL)
        assert_non_null(memmem(bytes + 20, len, text, strlen(text)));
    p->heard_start += 20 + len;
    return bytes + 20;
}

static struct peer *peer_negotiating(struct rig *r)
{
    struct peer *p = peer_connect(r, 0);

    say_be(p, 3, 4);
    say_option(p, 8);
    run(r, 50);
    assert_int_equal(heard(p), 18 + 20);
    p->heard_start = p->heard_end;
    return p;
}

static void peer_go(struct rig *r, struct peer *p)
{
    say_go(p, "disk");
    run(r, 50);
    hear_answer(p, 3, NULL);
    hear_answer(p, 1, NULL);
}

/* "len:status len:status" */
static void hear_status(struct peer *p, uint64_t cookie, enum nbd_context context, bool is_last,
                        const char *expected)
{
    uint32_t len;
    const uint8_t *at = hear_chunk(p, STATUS, cookie, is_last, &len);
    char said[1000] = "";

    assert_int_equal(be_at(at, 4), context);
    for (uint32_t i = 4; i < len; i += 8)
        snprintf(said + strlen(said), sizeof(said) - strlen(said), "%s%u:%u", i == 4 ? "" : " ",
                 (uint32_t)be_at(at + i, 4), (uint32_t)be_at(at + i + 4, 4));
    assert_string_equal(said, expected);
}

static void contexts_are_listed_and_chosen(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    struct peer *p = peer_negotiating(&r);
    say_contexts(p, LIST_CONTEXTS, NULL, NULL);
    run(&r, 100);
    hear_answer(p, 4, "base:allocation");
    for (uint32_t i = 1; i <= 50; i++)
        hear_answer(p, 4,
                    i == 50 ? "qemu:dirty-bitmap:snapshot-50" : "qemu:dirty-bitmap:snapshot-");
    hear_answer(p, 1, NULL);
    say_contexts(p, LIST_CONTEXTS, "base:", "x-other:all");
    say_contexts(p, SET_CONTEXTS, "base:", "qemu:dirty-bitmap:");
    say_contexts(p, SET_CONTEXTS, "qemu:dirty-bitmap:sunday", "qemu:allocation-depth");
    say_contexts(p, SET_CONTEXTS, "qemu:dirty-bitmap:monday", "base:allocation");
    say_contexts(p, SET_CONTEXTS, "qemu:dirty-bitmap:monday", "qemu:dirty-bitmap:sunday");
    run(&r, 100);
    hear_answer(p, 4, "base:allocation");
    hear_answer(p, 1, NULL);
    hear_answer(p, 1, NULL);
    hear_answer(p, 1, NULL);
    assert_int_equal(be_at(hear_answer(p, 4, "base:allocation"), 4), NBD_ALLOCATION);
    assert_int_equal(be_at(hear_answer(p, 4, "qemu:dirty-bitmap:monday"), 4), NBD_CHANGES);
    hear_answer(p, 1, NULL);
    hear_answer(p, 0x80000009u, "one snapshot at a time");
    assert_int_equal(heard(p), 0);
    rig_deinit(&r);
}

static void nothing_is_told_that_was_not_chosen(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    struct peer *p = peer_negotiating(&r);
    say_contexts(p, SET_CONTEXTS, "base:allocation", NULL);
    say_contexts(p, SET_CONTEXTS, NULL, NULL);
    run(&r, 50);
    p->heard_start = p->heard_end;
    peer_go(&r, p);
    say_command(p, NBD_BLOCK_STATUS, 1, 0, 4096);
    run(&r, 50);
    uint32_t len;
    assert_int_equal(be_at(hear_chunk(p, ERROR, 1, true, &len), 4), NBD_EINVAL);
    rig_deinit(&r);
}

static void status_is_what_the_blocks_are(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    r.is_automatic = true;
    r.disk[4096] = 1;
    r.disk[8192] = 2;
    r.disk[SIZE - 4096] = 2;
    struct peer *p = peer_negotiating(&r);
    say_contexts(p, SET_CONTEXTS, "base:allocation", "qemu:dirty-bitmap:monday");
    run(&r, 50);
    p->heard_start = p->heard_end;
    peer_go(&r, p);
    say_command(p, NBD_BLOCK_STATUS, 1, 1000, 20000);
    run(&r, 50);
    hear_status(p, 1, NBD_ALLOCATION, false, "3096:3 8192:0 8712:3");
    hear_status(p, 1, NBD_CHANGES, true, "7192:0 4096:1 8712:0");
    say_command(p, NBD_BLOCK_STATUS, 2, 0, SIZE);
    run(&r, 50);
    hear_status(p, 2, NBD_ALLOCATION, false, "4096:3 8192:0 50315264:3 4096:0");
    hear_status(p, 2, NBD_CHANGES, true, "8192:0 4096:1 50315264:0 4096:1");
    say_command_with(p, NBD_BLOCK_STATUS, REQ_ONE, 3, 4096, SIZE - 4096);
    run(&r, 50);
    hear_status(p, 3, NBD_ALLOCATION, false, "8192:0");
    hear_status(p, 3, NBD_CHANGES, true, "4096:0");
    say_command(p, NBD_BLOCK_STATUS, 4, SIZE, 1);
    run(&r, 50);
    uint32_t len;
    assert_int_equal(be_at(hear_chunk(p, ERROR, 4, true, &len), 4), NBD_EINVAL);
    assert_int_equal(rig_status(&r).memory_bytes, 0);
    rig_deinit(&r);
}

/* Each block differs from the next one: what does not fit is left out, from its end. */
static void answer_is_bounded(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    r.is_automatic = true;
    for (uint32_t i = 0; i < SIZE; i += 8192)
        r.disk[i] = 2;
    struct peer *p = peer_negotiating(&r);
    say_contexts(p, SET_CONTEXTS, "base:allocation", "qemu:dirty-bitmap:monday");
    run(&r, 50);
    p->heard_start = p->heard_end;
    peer_go(&r, p);
    say_command(p, NBD_BLOCK_STATUS, 1, 0, SIZE);
    run(&r, 50);
    uint32_t len;
    for (uint32_t context = NBD_ALLOCATION; context <= NBD_CHANGES; context++) {
        const uint8_t *at = hear_chunk(p, STATUS, 1, context == NBD_CHANGES, &len);
        assert_int_equal(len, 4 + 8 * 2044);
        for (uint32_t i = 4; i < len; i += 8)
            assert_int_equal(be_at(at + i, 4), 4096);
    }
    rig_deinit(&r);
}

static void only_allocation_alone_may_be_coarse(void **state)
{
    const char *const changes[] = {NULL, "qemu:dirty-bitmap:monday"};
    struct rig r;

    (void)state;
    for (size_t i = 0; i < COUNT_OF(changes); i++) {
        rig_init(&r, 1, 0);
        struct peer *p = peer_negotiating(&r);
        say_contexts(p, SET_CONTEXTS, "base:allocation", changes[i]);
        run(&r, 50);
        p->heard_start = p->heard_end;
        peer_go(&r, p);
        say_command(p, NBD_BLOCK_STATUS, 1, 0, SIZE);
        run(&r, 50);
        assert_int_equal(r.pending_count, 1);
        assert_int_equal(r.pending[0]->may_be_coarse, changes[i] == NULL);
        rig_answer(&r, 0, 0);
        run(&r, 50);
        rig_deinit(&r);
    }
}

enum { SECRET = 5 };

static uint64_t image_of(struct nbd_backend *b, const char *name)
{
    (void)b;
    return strncmp(name, "secret@", 7) == 0 ? SECRET : 0;
}

static enum access_right all_but_secret(struct nbd_backend *b, uint64_t image,
                                        const struct access_visitor *v)
{
    (void)b;
    (void)v;
    return image == SECRET ? ACCESS_NONE : ACCESS_WRITE;
}

static int find_all(const struct client_handle *image, const char *name, uint32_t *out)
{
    (void)image;
    (void)name;
    *out = 7;
    return 0;
}

/* Neither by opening one, nor by asking what has changed since. */
static void who_may_not_open_an_image_learns_nothing_of_its_snapshots(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    r.backend.image_of = image_of;
    r.backend.right = all_but_secret;
    r.backend.find_snapshot = find_all;
    struct peer *p = peer_negotiating(&r);
    say_go(p, "secret@never"); /* there is none */
    run(&r, 50);
    hear_answer(p, 0x80000002u, "may not open");
    say_contexts(p, SET_CONTEXTS, "qemu:dirty-bitmap:secret@monday", NULL);
    say_contexts(p, SET_CONTEXTS, "qemu:dirty-bitmap:other@monday", NULL);
    run(&r, 50);
    hear_answer(p, 1, NULL);
    hear_answer(p, 4, "qemu:dirty-bitmap:other@monday");
    hear_answer(p, 1, NULL);
    rig_deinit(&r);
}

static size_t size_with_small_objects(const struct client_handle *image, uint64_t offset,
                                      uint64_t len)
{
    (void)image, (void)offset;
    return len / 8192;
}

static void an_answer_that_is_cut_short_ends_with_a_block(void **state)
{
    static struct nbd_backend backend = {.extents_size = size_with_small_objects};
    static struct nbd_server server = {.backend = &backend};
    static struct nbd_conn conn = {.server = &server};

    (void)state;
    assert_int_equal(nbd_status_len(&conn, &(struct nbd_command){.len = 1000000000}), 499998720);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(contexts_are_listed_and_chosen),
        cmocka_unit_test(nothing_is_told_that_was_not_chosen),
        cmocka_unit_test(status_is_what_the_blocks_are),
        cmocka_unit_test(answer_is_bounded),
        cmocka_unit_test(only_allocation_alone_may_be_coarse),
        cmocka_unit_test(who_may_not_open_an_image_learns_nothing_of_its_snapshots),
        cmocka_unit_test(an_answer_that_is_cut_short_ends_with_a_block),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
