/* The CA certificate: its exact bytes, and the files that earlier releases handed out. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "net/authority.h"

static const uint8_t cluster[16] = {7}, secret[32] = {8};

/* What release 0.2 printed for them. It has no key identifiers. */
static unsigned char released_pem[] =
    "-----BEGIN CERTIFICATE-----\n"
    "MIIBqDCCAU6gAwIBAgIQWyKBsZJdmizbTVheZKaSwzAKBggqhkjOPQQDAjBBMT8w\n"
    "PQYDVQQDEzZTa2VycnkgY2x1c3RlciAwNzAwMDAwMDAwMDAwMDAwMDAwMDAwMDAw\n"
    "MDAwMDAwMCAyMjgxYjEwIBcNMDAwMTAxMDAwMDAwWhgPMjEwNjAxMjkwODQwMzFa\n"
    "MEExPzA9BgNVBAMTNlNrZXJyeSBjbHVzdGVyIDA3MDAwMDAwMDAwMDAwMDAwMDAw\n"
    "MDAwMDAwMDAwMDAwIDIyODFiMTBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABElZ\n"
    "UXCvkT9aIs5yG3R6K8c2qGg+O8Qo401kHVOKLDaO04xR4gFXOh6OARDvM4jUrC9Z\n"
    "Eip2TS8HYQEt7Vmvsl2jJjAkMBIGA1UdEwEB/wQIMAYBAf8CAQAwDgYDVR0PAQH/\n"
    "BAQDAgIEMAoGCCqGSM49BAMCA0gAMEUCIEmbo63oa67hZLyT/XM8TUPLhiVBxQeM\n"
    "8kaT1uA+ybUOAiEAhdaygWDofvO1o8xDh2Wc9mgTriSZ9D2LWdUKvPoKcvI=\n"
    "-----END CERTIFICATE-----\n";

/* If this fails because the certificate was changed on purpose, raise CA_REVISION. */
static void the_ca_has_the_same_bytes_on_every_system(void **state)
{
    struct authority ca;
    uint8_t digest[32];
    size_t size = sizeof(digest);

    (void)state;
    assert_int_equal(authority_make(cluster, secret, &ca), 0);
    assert_int_equal(
        gnutls_x509_crt_get_fingerprint(ca.certificate, GNUTLS_DIG_SHA256, digest, &size), 0);
    assert_memory_equal(digest, "\x03\x21\xc3\xe7\xc2\x02\x12\xd8", 8);
    authority_free(&ca);
}

static void a_ca_file_of_an_earlier_release_verifies_new_certificates(void **state)
{
    const gnutls_datum_t pem = {released_pem, sizeof(released_pem) - 1};
    gnutls_x509_trust_list_t trusted;
    struct authority ca, leaf;
    unsigned verdict;

    (void)state;
    assert_int_equal(gnutls_x509_trust_list_init(&trusted, 0), 0);
    assert_int_equal(
        gnutls_x509_trust_list_add_trust_mem(trusted, &pem, NULL, GNUTLS_X509_FMT_PEM, 0, 0), 1);
    assert_int_equal(authority_make(cluster, secret, &ca), 0);
    assert_int_equal(authority_write(&ca, &(struct authority_leaf){.name = "node"}, &leaf), 0);
    /* Parse it as a client would: only then does GnuTLS know its issuer's name. */
    gnutls_datum_t sent;
    assert_int_equal(gnutls_x509_crt_export2(leaf.certificate, GNUTLS_X509_FMT_DER, &sent), 0);
    gnutls_x509_crt_deinit(leaf.certificate);
    assert_int_equal(gnutls_x509_crt_init(&leaf.certificate), 0);
    assert_int_equal(gnutls_x509_crt_import(leaf.certificate, &sent, GNUTLS_X509_FMT_DER), 0);
    gnutls_free(sent.data);
    assert_int_equal(
        gnutls_x509_trust_list_verify_crt(trusted, &leaf.certificate, 1, 0, &verdict, NULL), 0);
    assert_int_equal(verdict, 0);
    authority_free(&leaf);
    authority_free(&ca);
    gnutls_x509_trust_list_deinit(trusted, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_ca_has_the_same_bytes_on_every_system),
        cmocka_unit_test(a_ca_file_of_an_earlier_release_verifies_new_certificates),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
