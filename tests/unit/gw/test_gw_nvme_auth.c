/* What a host can do before it has authenticated, and what DH-HMAC-CHAP makes of bad input. */

#include <dlfcn.h>
#include <nettle/base64.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/nvme_auth_host.h"

/* Every secret in these tests is decoded by the rule of Nettle 4, where *len begins as the size of the buffer. */
int base64_decode_update(struct base64_decode_ctx *ctx, size_t *len, uint8_t *out, size_t text_len,
                         const char *text)
{
    __typeof__(base64_decode_update) *decode = dlsym(RTLD_NEXT, "nettle_base64_decode_update");
    const size_t size = *len;

    return decode(ctx, len, out, text_len, text) && *len <= size;
}

static int setup(void **arg)
{
    (void)arg;
    world_disk[0] = 0;
    world_open();
    world_require_secret();
    return 0;
}

static int teardown(void **arg)
{
    (void)arg;
    world_close();
    return 0;
}

static uint16_t write_block(struct host_queue *io)
{
    host_put_io(io, NVME_WRITE, 1, 4096, (const uint8_t[4096]){1});
    return world_await(io).status;
}

static void the_path_is_claimed_only_after_authentication(void **arg)
{
    struct host_queue *admin = auth_dial(&(uint32_t){0});
    uint8_t reply[AUTH_REPLY_SIZE];

    (void)arg;
    auth_prepare(admin, reply);
    host_put_admin(admin, NVME_FABRICS, 0, NVME_CC, NVME_CC_ENABLE);
    assert_int_equal(world_await(admin).status, NVME_AUTH_REQUIRED);
    world_run(1000);
    assert_int_equal(world.attachment.path, 0);
    assert_true(auth_finish(admin, reply));
    assert_int_not_equal(world.attachment.path, 0);
}

static void an_unproven_io_queue_neither_writes_nor_disturbs_the_controller(void **arg)
{
    uint32_t id = auth_open_controller();
    struct host_queue *stranger = auth_dial(&id), *late = auth_dial(&id), *io = auth_dial(&id);

    (void)arg;
    assert_int_equal(write_block(stranger), NVME_AUTH_REQUIRED);
    assert_true(auth_run(io));
    assert_false(auth_run(late));
    world_run(11 * 1000);
    assert_true(stranger->is_closed && late->is_closed);
    assert_int_equal(world_disk[0], 0);
    assert_int_equal(write_block(io), NVME_OK);
}

static void unproven_hosts_hold_no_controller_id_and_make_way(void **arg)
{
    (void)arg;
    for (uint32_t i = 0; i < NVME_UNPROVEN_MAX; i++)
        auth_dial(&(uint32_t){0});
    auth_open_controller();
    assert_true(world.queues[0].is_closed);
    assert_false(world.queues[1].is_closed);
}

static void two_hosts_that_were_offered_one_id_do_not_both_get_it(void **arg)
{
    uint32_t id = 0, other;
    struct host_queue *first = auth_dial(&id), *second;

    (void)arg;
    do {
        other = 0;
        second = auth_dial(&other);
    } while (other != id);
    assert_true(auth_run(second));
    assert_false(auth_run(first));
    auth_put(first, NULL, 4096);
    assert_int_equal(world_await(first).status, NVME_CONNECT_BUSY);
}

static void a_replayed_response_fails_and_there_is_no_second_attempt(void **arg)
{
    struct host_queue *first = auth_dial(&(uint32_t){0}), *second = auth_dial(&(uint32_t){0});
    uint8_t reply[AUTH_REPLY_SIZE];

    (void)arg;
    auth_prepare(second, reply);
    auth_prepare(first, reply);
    assert_false(auth_finish(second, reply));
    auth_put(second, auth_negotiate, sizeof(auth_negotiate));
    assert_int_equal(world_await(second).type, NVME_PDU_C2H_TERMINATE);
    assert_int_equal(world.attachment.path, 0);
}

static void a_host_that_is_detached_meanwhile_is_refused(void **arg)
{
    struct host_queue *admin = auth_dial(&(uint32_t){0});

    (void)arg;
    world.map.attachments_count = 0;
    world_publish();
    assert_false(auth_run(admin));
}

static void io_goes_on_during_and_after_a_reauthentication(void **arg)
{
    struct host_queue *io = auth_dial(&(uint32_t){auth_open_controller()});
    uint8_t reply[AUTH_REPLY_SIZE];

    (void)arg;
    assert_true(auth_run(io));
    for (uint8_t damage = 0; damage < 2; damage++) {
        auth_prepare(io, reply);
        assert_int_equal(write_block(io), NVME_OK);
        reply[DHCHAP_HEADER + 31] ^= damage;
        assert_int_equal(auth_finish(io, reply), damage == 0);
        assert_int_equal(write_block(io), NVME_OK);
    }
}

static void a_new_secret_closes_unproven_controllers(void **arg)
{
    (void)arg;
    world.attachment.secrets[MAP_SECRET_HOST][0] = '\0';
    const struct host_queue *io = world_connect();
    world_require_secret();
    world_publish();
    world_run(10);
    assert_true(io->is_closed);
}

static void a_secret_that_cannot_be_unsealed_admits_nobody_for_now(void **arg)
{
    struct host_queue *admin = world_dial();

    (void)arg;
    world.attachment.secrets[MAP_SECRET_HOST][1] ^= 1;
    host_put_connect(admin, world.subsystem, WORLD_HOST, 0, 0);
    assert_int_equal(world_await(admin).status, NVME_CONNECT_BUSY);
}

/* ---- The exchange alone ---- */

static struct dhchap negotiated_with(uint8_t offset, uint8_t value)
{
    struct dhchap x = {.host_nqn = "h", .subsystem_nqn = "s", .host_secret = auth_secret};
    uint8_t message[sizeof(auth_negotiate)];

    memcpy(message, auth_negotiate, sizeof(message));
    message[offset] = value;
    dhchap_take(&x, message, sizeof(message));
    x.answer_len = 0;
    return x;
}

static void a_bad_offer_gets_its_reason(void **arg)
{
    static const struct {
        uint8_t offset, value, reason;
    } cases[] = {{8, 2, 2},  {7, 0, 2},  {6, 1, 3}, {12, 0, 4},  {12, 4, 4},
                 {42, 6, 5}, {11, 0, 5}, {7, 2, 6}, {11, 31, 6}, {1, 4, 7}};

    (void)arg;
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        const struct dhchap x = negotiated_with(cases[i].offset, cases[i].value);
        assert_int_equal(x.state, DHCHAP_FAILED);
        assert_int_equal(x.answer[7], cases[i].reason);
    }
}

static void the_reply_cannot_be_skipped(void **arg)
{
    struct dhchap x = negotiated_with(0, 0);

    (void)arg;
    dhchap_take(&x, (const uint8_t[16]){1, 4}, 16);
    assert_string_equal(x.failure, "a message out of order");
}

/* 0, 1, the prime, and the prime less one. */
static void degenerate_public_values_are_refused(void **arg)
{
    const gnutls_datum_t *prime = &gnutls_ffdhe_2048_group_prime;

    (void)arg;
    for (uint8_t i = 0; i < 4; i++) {
        uint8_t reply[AUTH_REPLY_SIZE + 256] = {1, 2, [6] = 32, [11] = 1};
        struct dhchap x = negotiated_with(42, 1);
        if (i >= 2)
            memcpy(reply + AUTH_REPLY_SIZE, prime->data + prime->size - 256, 256);
        reply[sizeof(reply) - 1] ^= i & 1;
        dhchap_take(&x, reply, sizeof(reply));
        assert_string_equal(x.failure, "an invalid Diffie-Hellman value");
    }
}

static void a_truncated_or_mistyped_secret_is_refused(void **arg)
{
    char text[DHCHAP_SECRET_TEXT];
    struct dhchap_secret parsed;

    (void)arg;
    dhchap_secret_format(&auth_secret, text);
    for (char *at = text; *at != '\0'; at++) {
        const char right = *at;
        *at = '\0';
        assert_non_null(dhchap_secret_parse(text, &parsed));
        *at = right == '4' ? '5' : '4';
        assert_non_null(dhchap_secret_parse(text, &parsed));
        *at = right;
    }
    assert_null(dhchap_secret_parse(text, &parsed));
    assert_memory_equal(&parsed, &auth_secret, sizeof(parsed));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_path_is_claimed_only_after_authentication),
        TEST(an_unproven_io_queue_neither_writes_nor_disturbs_the_controller),
        TEST(unproven_hosts_hold_no_controller_id_and_make_way),
        TEST(two_hosts_that_were_offered_one_id_do_not_both_get_it),
        TEST(a_replayed_response_fails_and_there_is_no_second_attempt),
        TEST(a_host_that_is_detached_meanwhile_is_refused),
        TEST(io_goes_on_during_and_after_a_reauthentication),
        TEST(a_new_secret_closes_unproven_controllers),
        TEST(a_secret_that_cannot_be_unsealed_admits_nobody_for_now),
        cmocka_unit_test(a_bad_offer_gets_its_reason),
        cmocka_unit_test(the_reply_cannot_be_skipped),
        cmocka_unit_test(degenerate_public_values_are_refused),
        cmocka_unit_test(a_truncated_or_mistyped_secret_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
