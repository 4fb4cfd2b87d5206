/* The certificate for HTTPS clients, over years: what libmicrohttpd is given at each handshake. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <gnutls/abstract.h>
#include <gnutls/x509.h>
#include <string.h>

#include "gw/certificate.h"

enum { DAY_S = 86400 };

static time_t clock_s = 1700000000;

static time_t read_clock(time_t *out)
{
    (void)out;
    return clock_s;
}

/* When the certificate ends that a client sees now. */
static time_t shake_hands(char issuer[128])
{
    int (*on_handshake)(gnutls_session_t, const gnutls_datum_t *, int,
                        const gnutls_pk_algorithm_t *, int, gnutls_pcert_st **, unsigned *,
                        gnutls_privkey_t *);
    gnutls_pcert_st *chain = NULL;
    gnutls_privkey_t key = NULL;
    gnutls_x509_crt_t seen;
    unsigned count = 0;
    size_t size = 128;

    memcpy(&on_handshake, &certificate_options(true)[0].ptr_value, sizeof(on_handshake));
    assert_int_equal(on_handshake(NULL, NULL, 0, NULL, 0, &chain, &count, &key), 0);
    assert_int_equal(count, 1);
    assert_non_null(key);
    assert_int_equal(gnutls_pcert_export_x509(chain, &seen), 0);
    time_t begin = gnutls_x509_crt_get_activation_time(seen);
    time_t end = gnutls_x509_crt_get_expiration_time(seen);
    assert_int_equal(gnutls_x509_crt_get_issuer_dn(seen, issuer, &size), 0);
    gnutls_x509_crt_deinit(seen);
    assert_true(begin <= clock_s);
    assert_int_equal(certificate_end_s(), end);
    return end;
}

static void open_own(void)
{
    static const uint8_t cluster[16] = {1}, secret[32] = {2};
    const struct certificate_config config = {
        .cluster = cluster, .secret = secret, .hosts = "localhost,127.0.0.1", .time = read_clock};
    char why[200];

    assert_int_equal(certificate_open(&config, why, sizeof(why)), 0);
}

static void it_is_renewed_long_before_it_ends(void **unused)
{
    char issuer[128];
    int renewals = 0;

    (void)unused;
    open_own();
    time_t end = shake_hands(issuer);
    for (int day = 0; day < 3 * 365; day++) {
        clock_s += DAY_S;
        time_t now = shake_hands(issuer);
        assert_true(now - clock_s > (time_t)700 * DAY_S);
        renewals += now != end;
        end = now;
    }
    assert_in_range(renewals, 30, 40);
    certificate_close();
}

static void one_that_ended_while_nobody_came_is_never_shown(void **unused)
{
    char issuer[128];

    (void)unused;
    open_own();
    assert_true(shake_hands(issuer) > clock_s);
    clock_s += (time_t)5 * 365 * DAY_S;
    assert_true(shake_hands(issuer) > clock_s);
    certificate_close();
}

static void another_authority_is_shown_at_once(void **unused)
{
    static const uint8_t next[32] = {3};
    char before[128], after[128];

    (void)unused;
    open_own();
    shake_hands(before);
    certificate_set_secret(next);
    shake_hands(after);
    assert_string_not_equal(before, after);
    certificate_close();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_is_renewed_long_before_it_ends),
        cmocka_unit_test(one_that_ended_while_nobody_came_is_never_shown),
        cmocka_unit_test(another_authority_is_shown_at_once),
    };
    return cmocka_run_group_tests_name("gw certificate", tests, NULL, NULL);
}
