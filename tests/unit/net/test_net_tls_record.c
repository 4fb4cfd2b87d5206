/* The record layer against RFC 8448's trace and a peer that breaks the rules. test_net_tls_stage.c has GnuTLS as the peer. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "io/socket.h"
#include "tests/unit/net/forge.h"

enum { WIRE_MAX = 64 << 10 };

static uint8_t wire[WIRE_MAX], opened[WIRE_MAX];
static const uint8_t zeros[WIRE_MAX];

static size_t unhex(const char *text, uint8_t *out, size_t size)
{
    assert_int_equal(gnutls_hex2bin(text, strlen(text), out, &size), 0);
    return size;
}

static void assert_hex(const uint8_t *bytes, size_t len, const char *text)
{
    uint8_t expected[256];

    assert_int_equal(unhex(text, expected, sizeof(expected)), len);
    assert_memory_equal(bytes, expected, len);
}

static size_t open_wire(struct tls_records *r, size_t len, size_t room)
{
    memset(opened, 0, room);
    return tls_records_open(r, &(struct iovec){wire, len}, opened, room);
}

static size_t seal(struct tls_records *r, void *data, size_t len)
{
    const struct iovec iov = {data, len};
    struct tls_source source = tls_source_make(&iov, 1);

    return tls_records_seal(r, &source, wire);
}

static void assert_broken(const struct tls_records *r, gnutls_alert_description_t alert)
{
    assert_int_equal(tls_records_outcome(r).state, TLS_BROKEN);
    assert_int_equal(tls_records_outcome(r).alert, alert);
}

/* ---- RFC 8448, section 3 ---- */

#define CLIENT_SECRET "9e40646ce79a7f9dc05af8889bce6552875afa0b06df0087f792ebb7c17504a5"
#define SERVER_SECRET "a11af9f05531f856ad47116b45a950328204b4f44bfb6b3a4b4f1f3fcb631643"
#define CLIENT_DATA                                                            \
    "1703030043a23f7054b62c94d0affafe8228ba55cbefacea42f914aa66bcab3f2b9819a8" \
    "a5b46b395bd54a9a20441e2b62974e1f5a6292a2977014bd1e3deae63aeebb21694915e4"
#define CLIENT_CLOSE "1703030013c9872760655666b74d7ff1153efd6db6d0b0e3"
#define SERVER_TICKET                                                                            \
    "17030300de3a6b8f90414a97d6959c3487680de5134a2b240e6cffac116e95d41d6af8f6b580dcf3d11d63c758" \
    "db289a015940252f55713e061dc13e078891a38efbcf5753ad8ef170ad3c7353d16d9da773b9ca7f2b9fa1b6c0" \
    "d4a3d03f75e09c30ba1e62972ac46f75f7b981be63439b2999ce13064615139891d5e4c5b406f16e3fc181a77c" \
    "a475840025db2f0a77f81b5ab05b94c01346755f69232c86519d86cbeeac87aac347d143f9605d64f650db4d02" \
    "3e70e952ca49fe5137121c74bc2697687e248746d6df353005f3bce18696129c8153556b3b6c6779b37bf15985" \
    "684f"
#define SERVER_DATA                                                            \
    "17030300432e937e11ef4ac740e538ad36005fc4a46932fc3225d05f82aa1b36e30efaf9" \
    "7d90e6dffc602dcb501a59a8fcc49c4bf2e5f0a21c0047c2abf332540dd032e167c2955d"
#define SERVER_CLOSE "1703030013b58fd67166ebf599d24720cfbe7efa7a8864a9"

/* The server has sent its ticket. */
static struct tls_records *trace_side(bool is_server)
{
    struct tls_records_config config = {.cipher = GNUTLS_CIPHER_AES_128_GCM,
                                        .is_server = is_server,
                                        .send.sequence = is_server,
                                        .key_bytes_max = TLS_KEY_BYTES_MAX};

    unhex(is_server ? SERVER_SECRET : CLIENT_SECRET, config.send.secret, TLS_SECRET_MAX);
    unhex(is_server ? CLIENT_SECRET : SERVER_SECRET, config.receive.secret, TLS_SECRET_MAX);
    return tls_records_create(&config);
}

static void both_sides_follow_the_trace_of_rfc_8448(void **state)
{
    uint8_t data[50];

    (void)state;
    for (size_t i = 0; i < sizeof(data); i++)
        data[i] = (uint8_t)i;
    for (int is_server = 0; is_server <= 1; is_server++) {
        struct tls_records *r = trace_side(is_server);
        const char *incoming =
            is_server ? CLIENT_DATA CLIENT_CLOSE : SERVER_TICKET SERVER_DATA SERVER_CLOSE;
        assert_int_equal(open_wire(r, unhex(incoming, wire, WIRE_MAX), WIRE_MAX), sizeof(data));
        assert_memory_equal(opened, data, sizeof(data));
        assert_memory_equal(opened + sizeof(data), zeros, WIRE_MAX - sizeof(data));
        assert_int_equal(tls_records_outcome(r).state, TLS_CLOSED);
        assert_hex(wire, seal(r, data, sizeof(data)), is_server ? SERVER_DATA : CLIENT_DATA);
        tls_records_destroy(r);
    }
}

static void the_kernel_gets_the_keys_and_sequence_numbers(void **state)
{
    struct tls_records *r = trace_side(false);
    struct loop_tls_key send, receive;

    (void)state;
    assert_int_equal(open_wire(r, unhex(SERVER_TICKET SERVER_DATA, wire, WIRE_MAX), WIRE_MAX), 50);
    seal(r, opened, 1);
    assert_true(tls_records_export(r, &send, &receive));
    assert_hex(send.key, 16, "17422dda596ed5d9acd890e3c63f5051");
    assert_hex(send.iv, 12, "5b78923dee08579033e523d9");
    assert_hex(send.sequence, 8, "0000000000000001");
    assert_hex(receive.key, 16, "9f02283b6c9c07efc26bb9f2ac92e356");
    assert_hex(receive.iv, 12, "cf782b88dd83549aadf1e984");
    assert_hex(receive.sequence, 8, "0000000000000002");
    tls_records_destroy(r);
}

/* ---- Damage ---- */

/* With space for the record it is opened into the caller's buffer, and otherwise where it lies. */
static void any_changed_bit_is_refused_and_leaves_no_plaintext(void **state)
{
    (void)state;
    for (size_t room = 10; room <= 100; room += 90) {
        for (size_t bit = 0; bit < (size_t)72 * 8; bit++) {
            struct tls_records *r = trace_side(true);
            memset(wire, 0, WIRE_MAX);
            unhex(CLIENT_DATA, wire, WIRE_MAX);
            wire[bit / 8] ^= (uint8_t)(1 << bit % 8);
            assert_int_equal(open_wire(r, WIRE_MAX, room), 0);
            assert_memory_equal(opened, zeros, room);
            assert_null(memmem(wire, 72, "\1\2\3\4", 4));
            assert_broken(r, bit < 8         ? GNUTLS_A_UNEXPECTED_MESSAGE
                             : wire[3] >= 64 ? GNUTLS_A_RECORD_OVERFLOW
                                             : GNUTLS_A_BAD_RECORD_MAC);
            assert_int_equal(open_wire(r, unhex(CLIENT_DATA, wire, WIRE_MAX), room), 0);
            tls_records_destroy(r);
        }
    }
}

static void a_repeated_or_missing_record_is_refused(void **state)
{
    struct tls_records *server = trace_side(true), *client = trace_side(false);

    (void)state;
    assert_int_equal(open_wire(server, unhex(CLIENT_DATA CLIENT_DATA, wire, WIRE_MAX), WIRE_MAX),
                     50);
    assert_broken(server, GNUTLS_A_BAD_RECORD_MAC);
    assert_int_equal(open_wire(client, unhex(SERVER_DATA, wire, WIRE_MAX), WIRE_MAX), 0);
    assert_broken(client, GNUTLS_A_BAD_RECORD_MAC);
    tls_records_destroy(server);
    tls_records_destroy(client);
}

/* ---- Authentic records, valid or not ---- */

/* A plaintext is in hex, and ends with its type: 15 alert, 16 handshake, 17 data. At "+", the peer changes its key. */
static const struct script {
    const char *plaintexts[5], *data;
    struct tls_outcome outcome;
    bool to_client;
} scripts[] = {
    {{"6117000000", "17", "170000", "62000017"}, .data = "61620000"},
    {{"6117", "010015", "6217"}, "61", .outcome = {.state = TLS_CLOSED}},
    {{"015a15", "6117", "02001500"}, "61", .outcome = {.state = TLS_CLOSED}},
    {{"6117", "022a15", "6217"}, "61", .outcome = {TLS_ALERTED, GNUTLS_A_BAD_CERTIFICATE}},
    {{"01c815"}, "", .outcome = {TLS_ALERTED, 200}},
    {{"0115", "0015"}, "", .outcome = {TLS_BROKEN, GNUTLS_A_DECODE_ERROR}},
    {{"0100010015"}, "", .outcome = {TLS_BROKEN, GNUTLS_A_DECODE_ERROR}},
    {{"15"}, "", .outcome = {TLS_BROKEN, GNUTLS_A_UNEXPECTED_MESSAGE}},
    {{"1600"}, "", .outcome = {TLS_BROKEN, GNUTLS_A_UNEXPECTED_MESSAGE}},
    {{""}, "", .outcome = {TLS_BROKEN, GNUTLS_A_UNEXPECTED_MESSAGE}},
    {{"000000"}, "", .outcome = {TLS_BROKEN, GNUTLS_A_UNEXPECTED_MESSAGE}},
    {{"0114"}, "", .outcome = {TLS_BROKEN, GNUTLS_A_UNEXPECTED_MESSAGE}},
    {{"6118"}, "", .outcome = {TLS_BROKEN, GNUTLS_A_UNEXPECTED_MESSAGE}},

    /* KeyUpdate */
    {{"18000001001600", "+", "6117"}, .data = "61"},
    {{"180016", "000116", "0116", "+", "6117"}, .data = "61"},
    {{"180000010016", "6117"}, "", .outcome = {TLS_BROKEN, GNUTLS_A_BAD_RECORD_MAC}},
    {{"+", "6117"}, "", .outcome = {TLS_BROKEN, GNUTLS_A_BAD_RECORD_MAC}},
    {{"180000010216"}, "", .outcome = {TLS_BROKEN, GNUTLS_A_ILLEGAL_PARAMETER}},
    {{"18000002000016"}, "", .outcome = {TLS_BROKEN, GNUTLS_A_DECODE_ERROR}},
    {{"1800000016"}, "", .outcome = {TLS_BROKEN, GNUTLS_A_DECODE_ERROR}},
    {{"18000001001816"}, "", .outcome = {TLS_BROKEN, GNUTLS_A_UNEXPECTED_MESSAGE}},
    {{"180016", "6117"}, "", .outcome = {TLS_BROKEN, GNUTLS_A_UNEXPECTED_MESSAGE}},
    {{"1800000116", "010015"}, "", .outcome = {TLS_BROKEN, GNUTLS_A_UNEXPECTED_MESSAGE}},

    /* Tickets, and a request for a certificate. */
    {{"04000002aa16", "bb04000001cc180000010016", "+", "6117"}, "61", .to_client = true},
    {{"04000002aa16", "17"}, "", {TLS_BROKEN, GNUTLS_A_UNEXPECTED_MESSAGE}, true},
    {{"0400000016"}, "", {TLS_BROKEN, GNUTLS_A_DECODE_ERROR}, true},
    {{"0d000001aa16"}, "", {TLS_BROKEN, GNUTLS_A_UNEXPECTED_MESSAGE}, true},
    {{"04000001aa16"}, "", .outcome = {TLS_BROKEN, GNUTLS_A_UNEXPECTED_MESSAGE}},
};

static size_t script_seal(const struct script *s)
{
    struct tls_traffic peer = {0};
    uint8_t plain[64];
    size_t len = 0;

    for (size_t i = 0; i < COUNT_OF(s->plaintexts) && s->plaintexts[i] != NULL; i++) {
        const char *text = s->plaintexts[i];
        if (*text == '+')
            forge_update(&peer);
        else
            len += forge_seal(&peer, plain, unhex(text, plain, sizeof(plain)), wire + len);
    }
    return len;
}

static void each_kind_of_content_has_its_outcome(void **state)
{
    (void)state;
    for (size_t i = 0; i < COUNT_OF(scripts); i++) {
        for (size_t room = 1; room <= 16; room++) {
            struct tls_records *r = forge_receiver(!scripts[i].to_client);
            struct iovec rest = {wire, script_seal(&scripts[i])};
            size_t len = 0, have;
            memset(opened, 0, 64);
            while ((have = tls_records_open(r, &rest, opened + len, room)) > 0)
                len += have;
            const struct tls_outcome outcome = tls_records_outcome(r);
            if (outcome.state != scripts[i].outcome.state ||
                outcome.alert != scripts[i].outcome.alert)
                fail_msg("script %zu ends in state %u with alert %u", i, outcome.state,
                         outcome.alert);
            assert_hex(opened, len, scripts[i].data);
            assert_memory_equal(opened + len, zeros, room);
            tls_records_destroy(r);
        }
    }
}

static void padding_counts_towards_the_size_limit(void **state)
{
    static uint8_t plain[TLS_CONTENT_MAX + 2] = {'a', 23};
    struct tls_records *r = forge_receiver(true);
    struct tls_traffic peer = {0};

    (void)state;
    assert_int_equal(open_wire(r, forge_seal(&peer, plain, TLS_CONTENT_MAX + 1, wire), WIRE_MAX),
                     1);
    assert_int_equal(open_wire(r, forge_seal(&peer, plain, TLS_CONTENT_MAX + 2, wire), WIRE_MAX),
                     0);
    assert_broken(r, GNUTLS_A_RECORD_OVERFLOW);
    tls_records_destroy(r);
}

/* ---- Keys ---- */

static size_t forge_key_update(struct tls_traffic *peer, bool requests, uint8_t *to)
{
    const size_t len = forge_seal(peer, (uint8_t[]){24, 0, 0, 1, requests, 22}, 6, to);

    forge_update(peer);
    return len;
}

/* The next byte is sealed as the forge would, after a KeyUpdate or without one. */
static void assert_seals(struct tls_records *r, struct tls_traffic *own, bool updates)
{
    uint8_t expected[TLS_SEAL_EXTRA + 1];
    size_t len = updates ? forge_key_update(own, false, expected) : 0;

    len += forge_seal(own, "a\27", 2, expected + len);
    assert_int_equal(seal(r, (char[]){'a'}, 1), len);
    assert_memory_equal(wire, expected, len);
}

static void requests_for_a_new_key_get_one_answer_before_the_next_data(void **state)
{
    struct tls_records *r = forge_receiver(true);
    struct tls_traffic peer = {0}, own = {0};
    struct loop_tls_key send, receive;

    (void)state;
    open_wire(r, forge_key_update(&peer, false, wire), 1);
    assert_seals(r, &own, false);
    open_wire(r, forge_key_update(&peer, true, wire), 1);
    open_wire(r, forge_key_update(&peer, true, wire), 1);
    open_wire(r, forge_key_update(&peer, false, wire), 1);
    assert_false(tls_records_export(r, &send, &receive));
    assert_seals(r, &own, true);
    assert_seals(r, &own, false);
    assert_true(tls_records_export(r, &send, &receive));
    tls_records_destroy(r);
}

static void a_key_is_replaced_when_it_is_used_up(void **state)
{
    struct tls_traffic own = {.sequence = 0x01020304fffffffe}; /* every byte counts in the nonce */
    struct tls_records *r = tls_records_create(
        &(struct tls_records_config){.cipher = GNUTLS_CIPHER_AES_128_GCM,
                                     .send = own,
                                     .key_bytes_max = (uint64_t)3 * (2 + FORGE_EXTRA)});

    (void)state;
    for (int i = 0; i < 10; i++)
        assert_seals(r, &own, i > 0 && i % 3 == 0);
    tls_records_destroy(r);
}

static void new_keys_without_end_are_refused_unless_data_comes_too(void **state)
{
    static uint8_t full[TLS_CONTENT_MAX + 1] = {[TLS_CONTENT_MAX] = 23};
    struct tls_records *r = forge_receiver(true);
    struct tls_traffic peer = {0};

    (void)state;
    for (int i = 0; i < 1024; i++)
        open_wire(r, forge_key_update(&peer, false, wire), 1);
    assert_int_equal(open_wire(r, forge_seal(&peer, full, sizeof(full), wire), WIRE_MAX),
                     TLS_CONTENT_MAX);
    open_wire(r, forge_key_update(&peer, false, wire), 1);
    assert_int_equal(tls_records_outcome(r).state, TLS_FLOWING);
    open_wire(r, forge_key_update(&peer, false, wire), 1);
    assert_broken(r, GNUTLS_A_UNEXPECTED_MESSAGE);
    tls_records_destroy(r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(both_sides_follow_the_trace_of_rfc_8448),
        cmocka_unit_test(the_kernel_gets_the_keys_and_sequence_numbers),
        cmocka_unit_test(any_changed_bit_is_refused_and_leaves_no_plaintext),
        cmocka_unit_test(a_repeated_or_missing_record_is_refused),
        cmocka_unit_test(each_kind_of_content_has_its_outcome),
        cmocka_unit_test(padding_counts_towards_the_size_limit),
        cmocka_unit_test(requests_for_a_new_key_get_one_answer_before_the_next_data),
        cmocka_unit_test(a_key_is_replaced_when_it_is_used_up),
        cmocka_unit_test(new_keys_without_end_are_refused_unless_data_comes_too),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
