/* The handshake, driven by hand: both machines in one process, the test carries the bytes. */

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/check.h"
#include "base/crc32c.h"
#include "base/prng.h"
#include "net/hello.h"

enum { TAMPER_NONE = -1 };

struct world {
    struct hello client, server;
    struct hello_config client_config, server_config;
    struct prng prng;
    enum hello_verdict route; /* what the server's owner decides */
    int64_t tamper_at;        /* which byte of all that is carried gets a bit flipped */
    uint8_t tamper_mask;
    int64_t carried;
    uint32_t piece_max;
};

static void world_init(struct world *w)
{
    struct net_identity identity = {.node = 7, .advertise = {.ip = {1, 2, 3}, .port = 7400}};

    memset(identity.cluster, 0xc1, sizeof(identity.cluster));
    memset(identity.secret, 0x5e, sizeof(identity.secret));
    *w = (struct world){.tamper_at = TAMPER_NONE, .piece_max = HELLO_SIZE};
    prng_init(&w->prng, 1);
    w->client_config = (struct hello_config){
        .identity = identity,
        .self = net_endpoint_make(NET_CLIENT, 42),
        .target = net_endpoint_make(NET_OSD, 3),
        .incarnation = 9,
        .version_min = NET_VERSION,
        .version_max = NET_VERSION,
    };
    w->server_config = w->client_config;
    w->server_config.identity.node = 8;
    w->client_config.identity.life = 0x0123456789abcdef;
    w->server_config.identity.life = 0xfedcba9876543210;
    memset(w->client_config.nonce, 0x11, HELLO_NONCE);
    memset(w->server_config.nonce, 0x22, HELLO_NONCE);
}

static void world_start(struct world *w)
{
    hello_client_init(&w->client, &w->client_config);
    hello_server_init(&w->server, &w->server_config);
}

/* In pieces of any size, as a socket would. */
static void carry(struct world *w, struct hello *from, struct hello *to)
{
    const uint8_t *out;
    uint8_t bytes[HELLO_SIZE], *room;
    uint32_t len = hello_output(from, &out);

    memcpy(bytes, out, len);
    hello_output_sent(from);
    for (uint32_t i = 0; i < len; i++, w->carried++) {
        if (w->carried == w->tamper_at)
            bytes[i] ^= w->tamper_mask;
    }
    for (uint32_t at = 0; at < len;) {
        uint32_t n = 1 + (uint32_t)prng_below(&w->prng, w->piece_max);
        uint32_t wanted = hello_room(to, &room);
        if (wanted == 0)
            return;
        n = n > wanted ? wanted : n;
        n = n > len - at ? len - at : n;
        memcpy(room, bytes + at, n);
        hello_input(to, n);
        at += n;
    }
}

/* Until neither has anything to say. */
static void world_run(struct world *w)
{
    const uint8_t *out;

    for (int turn = 0; turn < 8; turn++) {
        if (hello_output(&w->client, &out) > 0)
            carry(w, &w->client, &w->server);
        if (w->server.state == HELLO_AWAIT_ROUTE)
            hello_decide(&w->server, w->route, 8, 77);
        if (hello_output(&w->server, &out) > 0)
            carry(w, &w->server, &w->client);
    }
}

static void assert_refused(const struct hello *h, enum hello_verdict v, bool by_peer)
{
    assert_int_equal(h->state, HELLO_REFUSED);
    assert_int_equal(h->verdict, v);
    assert_int_equal(h->refused_by_peer, by_peer);
}

static void two_of_one_cluster_welcome_each_other(void **state)
{
    struct world w;

    (void)state;
    world_init(&w);
    world_start(&w);
    world_run(&w);
    assert_int_equal(w.client.state, HELLO_WELCOMED);
    assert_int_equal(w.server.state, HELLO_WELCOMED);
    assert_int_equal(w.client.incarnation, 77);
    assert_int_equal(w.client.life, 0xfedcba9876543210);
    assert_int_equal(w.client.node, 8);
    assert_int_equal(w.server.from, net_endpoint_make(NET_CLIENT, 42));
    assert_int_equal(w.server.target, net_endpoint_make(NET_OSD, 3));
    assert_int_equal(w.server.incarnation, 9);
    assert_int_equal(w.server.life, 0x0123456789abcdef);
    assert_int_equal(w.server.node, 7);
    assert_int_equal(w.server.advertise.port, 7400);
    assert_int_equal(w.client.version, NET_VERSION);
    assert_int_equal(w.server.version, NET_VERSION);
}

static void bytes_may_come_one_by_one(void **state)
{
    struct world w;

    (void)state;
    world_init(&w);
    w.piece_max = 1;
    world_start(&w);
    world_run(&w);
    assert_int_equal(w.client.state, HELLO_WELCOMED);
    assert_int_equal(w.server.state, HELLO_WELCOMED);
}

static void the_highest_common_version_is_used(void **state)
{
    struct world w;

    (void)state;
    world_init(&w);
    w.client_config.version_max = NET_VERSION + 2;
    w.server_config.version_max = NET_VERSION + 1;
    world_start(&w);
    world_run(&w);
    assert_int_equal(w.client.version, NET_VERSION + 1);
    assert_int_equal(w.server.version, NET_VERSION + 1);
}

static void both_sides_learn_that_no_version_is_common(void **state)
{
    struct world w;

    (void)state;
    world_init(&w);
    w.client_config.version_min = w.client_config.version_max = NET_VERSION + 1;
    world_start(&w);
    world_run(&w);
    assert_refused(&w.server, HELLO_BAD_VERSION, false);
    assert_refused(&w.client, HELLO_BAD_VERSION, true);
    assert_int_equal(hello_verdict_error(w.client.verdict), -EPROTONOSUPPORT);
}

static void an_old_server_of_another_cluster_does_not_count_as_older(void **state)
{
    struct world w;

    (void)state;
    world_init(&w);
    w.client_config.version_min = NET_VERSION_OLDEST;
    w.server_config.version_min = w.server_config.version_max = NET_VERSION_OLDEST - 1;
    w.server_config.identity.cluster[0] ^= 1;
    world_start(&w);
    world_run(&w);
    assert_refused(&w.client, HELLO_BAD_CLUSTER, true);
    assert_false(hello_met_older(&w.client));
}

static void a_client_learns_the_version_of_a_server_that_is_too_old(void **state)
{
    struct world w;
    char text[HELLO_REFUSAL_STR];

    (void)state;
    world_init(&w);
    w.server_config.version_min = 1;
    w.server_config.version_max = 3;
    world_start(&w);
    world_run(&w);
    assert_true(hello_met_older(&w.client));
    assert_false(hello_met_older(&w.server));
    assert_int_equal(w.client.peer_version, 3);
    assert_int_equal(w.server.peer_version, NET_VERSION);
    assert_non_null(strstr(hello_refusal_text(&w.client, text), "0.3"));
}

static void both_sides_learn_that_it_is_another_cluster(void **state)
{
    struct world w;

    (void)state;
    world_init(&w);
    w.client_config.identity.cluster[5] ^= 1;
    world_start(&w);
    world_run(&w);
    assert_refused(&w.server, HELLO_BAD_CLUSTER, false);
    assert_refused(&w.client, HELLO_BAD_CLUSTER, true);
}

static void both_sides_learn_that_the_secret_is_another(void **state)
{
    struct world w;

    (void)state;
    world_init(&w);
    w.client_config.identity.secret[31] ^= 1;
    world_start(&w);
    world_run(&w);
    assert_refused(&w.client, HELLO_BAD_SECRET, false);
    assert_refused(&w.server, HELLO_BAD_SECRET, true);
    assert_int_equal(hello_verdict_error(w.client.verdict), -EACCES);
}

/* A client that knows no secret and does not look at the server's proof either. */
static void a_made_up_proof_is_refused(void **state)
{
    struct world w;
    uint8_t *room;

    (void)state;
    world_init(&w);
    world_start(&w);
    carry(&w, &w.client, &w.server);
    hello_output_sent(&w.server);

    uint8_t proof[HELLO_PROOF_SIZE] = {'S', 'K', 'H', 'I', 3};
    memset(proof + 16, 0xaa, 32);
    put_u32(proof + 60, crc32c(0, proof, 60));
    assert_int_equal(hello_room(&w.server, &room), sizeof(proof));
    memcpy(room, proof, sizeof(proof));
    hello_input(&w.server, sizeof(proof));
    assert_refused(&w.server, HELLO_BAD_SECRET, false);
}

static void a_servers_proof_cannot_be_sent_back_to_it(void **state)
{
    struct world w;
    const uint8_t *reply;
    uint8_t *room;

    (void)state;
    world_init(&w);
    world_start(&w);
    carry(&w, &w.client, &w.server);
    assert_int_equal(hello_output(&w.server, &reply), HELLO_SIZE);

    uint8_t proof[HELLO_PROOF_SIZE] = {'S', 'K', 'H', 'I', 3};
    memcpy(proof + 16, reply + 80, 32);
    put_u32(proof + 60, crc32c(0, proof, 60));
    hello_output_sent(&w.server);
    assert_int_equal(hello_room(&w.server, &room), sizeof(proof));
    memcpy(room, proof, sizeof(proof));
    hello_input(&w.server, sizeof(proof));
    assert_refused(&w.server, HELLO_BAD_SECRET, false);
}

static void a_recorded_handshake_does_not_work_again(void **state)
{
    struct world w;
    uint8_t recorded_hello[HELLO_SIZE], recorded_proof[HELLO_PROOF_SIZE], *room;
    const uint8_t *out;

    (void)state;
    world_init(&w);
    world_start(&w);
    hello_output(&w.client, &out);
    memcpy(recorded_hello, out, sizeof(recorded_hello));
    carry(&w, &w.client, &w.server);
    carry(&w, &w.server, &w.client);
    hello_output(&w.client, &out);
    memcpy(recorded_proof, out, sizeof(recorded_proof));

    memset(w.server_config.nonce, 0x33, HELLO_NONCE);
    hello_server_init(&w.server, &w.server_config);
    hello_room(&w.server, &room);
    memcpy(room, recorded_hello, sizeof(recorded_hello));
    hello_input(&w.server, sizeof(recorded_hello));
    hello_output_sent(&w.server);
    hello_room(&w.server, &room);
    memcpy(room, recorded_proof, sizeof(recorded_proof));
    hello_input(&w.server, sizeof(recorded_proof));
    assert_refused(&w.server, HELLO_BAD_SECRET, false);
}

static void an_unknown_target_is_told_so_after_the_proofs(void **state)
{
    struct world w;

    (void)state;
    world_init(&w);
    w.route = HELLO_BAD_ENDPOINT;
    world_start(&w);
    world_run(&w);
    assert_refused(&w.server, HELLO_BAD_ENDPOINT, false);
    assert_refused(&w.client, HELLO_BAD_ENDPOINT, true);
    assert_int_equal(hello_verdict_error(w.client.verdict), -EPIPE);
}

static void endpoints_that_cannot_be_are_refused(void **state)
{
    const struct {
        net_endpoint self, target;
    } cases[] = {
        {net_endpoint_make(NET_CLIENT, 1), net_endpoint_make(NET_CLIENT, 2)},
        {net_endpoint_make(NET_CLIENT, 1), 0},
        {0, net_endpoint_make(NET_OSD, 1)},
        {UINT64_MAX, net_endpoint_make(NET_OSD, 1)},
    };

    (void)state;
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct world w;
        world_init(&w);
        w.client_config.self = cases[i].self;
        w.client_config.target = cases[i].target;
        world_start(&w);
        world_run(&w);
        assert_refused(&w.server, HELLO_MALFORMED, false);
        assert_int_equal(w.client.state, HELLO_AWAIT_REPLY); /* nobody answers it: it is closed */
    }
}

/* Every bit of the first three messages, the crc beside it put right or not: nobody is welcomed
 * under words that were not said. (WELCOME itself is not signed.) */
static void no_flipped_bit_gets_anybody_welcomed(void **state)
{
    (void)state;
    for (int64_t at = 0; at < 2 * HELLO_SIZE + HELLO_PROOF_SIZE; at++) {
        for (int bit = 0; bit < 8; bit++) {
            struct world w;
            world_init(&w);
            w.tamper_at = at;
            w.tamper_mask = (uint8_t)(1u << bit);
            world_start(&w);
            world_run(&w);
            assert_int_not_equal(w.client.state, HELLO_WELCOMED);
            assert_int_not_equal(w.server.state, HELLO_WELCOMED);
        }
    }
}

/* The same with an adversary who repairs the crc of a HELLO he changed. */
static void a_changed_hello_breaks_the_proof(void **state)
{
    (void)state;
    for (size_t at = 12; at < 124; at++) {
        struct world w;
        const uint8_t *out;
        uint8_t bytes[HELLO_SIZE], *room;

        world_init(&w);
        world_start(&w);
        hello_output(&w.client, &out);
        memcpy(bytes, out, HELLO_SIZE);
        bytes[at] ^= 1;
        put_u32(bytes + 124, crc32c(0, bytes, 124));
        hello_output_sent(&w.client);
        hello_room(&w.server, &room);
        memcpy(room, bytes, HELLO_SIZE);
        hello_input(&w.server, HELLO_SIZE);
        world_run(&w);
        assert_int_not_equal(w.client.state, HELLO_WELCOMED);
        assert_int_not_equal(w.server.state, HELLO_WELCOMED);
    }
}

static void every_verdict_has_words(void **state)
{
    (void)state;
    for (unsigned v = 0; v < HELLO_VERDICTS; v++)
        assert_non_null(hello_verdict_text((enum hello_verdict)v));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(two_of_one_cluster_welcome_each_other),
        cmocka_unit_test(bytes_may_come_one_by_one),
        cmocka_unit_test(the_highest_common_version_is_used),
        cmocka_unit_test(both_sides_learn_that_no_version_is_common),
        cmocka_unit_test(a_client_learns_the_version_of_a_server_that_is_too_old),
        cmocka_unit_test(an_old_server_of_another_cluster_does_not_count_as_older),
        cmocka_unit_test(both_sides_learn_that_it_is_another_cluster),
        cmocka_unit_test(both_sides_learn_that_the_secret_is_another),
        cmocka_unit_test(a_made_up_proof_is_refused),
        cmocka_unit_test(a_servers_proof_cannot_be_sent_back_to_it),
        cmocka_unit_test(a_recorded_handshake_does_not_work_again),
        cmocka_unit_test(an_unknown_target_is_told_so_after_the_proofs),
        cmocka_unit_test(endpoints_that_cannot_be_are_refused),
        cmocka_unit_test(no_flipped_bit_gets_anybody_welcomed),
        cmocka_unit_test(a_changed_hello_breaks_the_proof),
        cmocka_unit_test(every_verdict_has_words),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
