/*
 * The messages and computations of a DH-HMAC-CHAP exchange (dhchap.h).
 *
 * Every message begins with u8 type, u8 id, two reserved bytes and u16 transaction. Then, by
 * offset:
 *
 *     Negotiate   6 secure channel   7 count   8 descriptors of 64 bytes each:
 *                     0 protocol   2 number of hashes   3 number of groups   4 hashes   34 groups
 *     Challenge   6 hash length   8 hash   9 group   10 u16 value length   12 u32 sequence   16 challenge, value
 *     Reply       6 hash length   8 has a challenge  10 u16 value length   12 u32 sequence   16 response, challenge, value
 *     Success1    6 hash length   8 has a response   16 response
 *     Failure     6 always 1   7 the reason
 *
 * Diffie-Hellman values are big-endian, and as long as their group's prime.
 */

#include "gw/nvme/dhchap.h"

#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>
#include <nettle/bignum.h>
#include <string.h>

#include "base/bytes.h"
#include "base/check.h"

/* Id << 8 | type. */
enum message {
    NEGOTIATE = 0x0000,
    CHALLENGE = 0x0101,
    REPLY = 0x0201,
    SUCCESS1 = 0x0301,
    SUCCESS2 = 0x0401,
    FAILURE2 = 0xf000,
    FAILURE1 = 0xf100,
};

enum failure {
    FAILED = 1,
    PROTOCOL_UNUSABLE,
    SECURE_CHANNEL_MISMATCH,
    HASH_UNUSABLE,
    GROUP_UNUSABLE,
    INCORRECT_PAYLOAD,
    INCORRECT_MESSAGE,
};

enum { AT_TRANSACTION = 4, AT_SECURE_CHANNEL = 6, AT_COUNT = 7, SHORT_HEADER = 8 };
enum { AT_HASH_LEN = 6, AT_HASH = 8, AT_GROUP = 9, AT_VALUE_LEN = 10, AT_SEQUENCE = 12 };
enum { AT_IS_MUTUAL = 8, AT_CODE = 6, AT_REASON = 7 };
enum { AT_HASHES_COUNT = 2, AT_GROUPS_COUNT = 3, AT_HASHES = 4, AT_GROUPS = 34 };
enum { DESCRIPTOR_SIZE = 64, IDS_MAX = 30, PROTOCOL_DHCHAP = 1, NO_GROUP = 0 };

static const struct {
    gnutls_digest_algorithm_t digest;
    gnutls_mac_algorithm_t mac;
    uint8_t len;
} hashes[] = {
    [DHCHAP_SHA256] = {GNUTLS_DIG_SHA256, GNUTLS_MAC_SHA256, 32},
    [DHCHAP_SHA384] = {GNUTLS_DIG_SHA384, GNUTLS_MAC_SHA384, 48},
    [DHCHAP_SHA512] = {GNUTLS_DIG_SHA512, GNUTLS_MAC_SHA512, 64},
};

/* By id. All have the generator 2. */
static const struct {
    const gnutls_datum_t *prime;
    uint16_t len;
} groups[] = {
    {NULL, 0},
    {&gnutls_ffdhe_2048_group_prime, 256},
    {&gnutls_ffdhe_3072_group_prime, 384},
    {&gnutls_ffdhe_4096_group_prime, 512},
    {&gnutls_ffdhe_6144_group_prime, 768},
    {&gnutls_ffdhe_8192_group_prime, 1024},
};

/* ---- Cryptography ---- */

static void number_wipe(mpz_t n)
{
    const size_t limbs = mpz_size(n);

    if (limbs > 0)
        explicit_bzero(mpz_limbs_modify(n, (mp_size_t)limbs), limbs * sizeof(mp_limb_t));
    mpz_clear(n);
}

/*
 * Raises a value to our exponent. False unless 1 < value < prime - 1 (RFC 7919, 5.1). GnuTLS 3.7 offers
 * Diffie-Hellman only within TLS, so this uses nettle's numbers.
 */
static bool exponentiate(const struct dhchap *x, const uint8_t *value, size_t len, uint8_t *out)
{
    mpz_t prime, last, base, exponent, power;

    mpz_inits(prime, last, base, exponent, power, NULL);
    nettle_mpz_set_str_256_u(prime, groups[x->group].prime->size, groups[x->group].prime->data);
    nettle_mpz_set_str_256_u(base, len, value);
    nettle_mpz_set_str_256_u(exponent, sizeof(x->random.exponent), x->random.exponent);
    mpz_setbit(exponent, 8 * sizeof(x->random.exponent) - 1); /* the time depends on its length */
    mpz_sub_ui(last, prime, 1);
    const bool is_valid = mpz_cmp_ui(base, 1) > 0 && mpz_cmp(base, last) < 0;
    if (is_valid) {
        mpz_powm_sec(power, base, exponent, prime);
        nettle_mpz_get_str_256(groups[x->group].len, out, power);
    }
    number_wipe(exponent);
    number_wipe(power);
    mpz_clears(prime, last, base, NULL);
    return is_valid;
}

static bool agree_on_session_key(struct dhchap *x, const uint8_t *host_value)
{
    const size_t len = groups[x->group].len;
    uint8_t shared[DHCHAP_VALUE_MAX];

    if (!exponentiate(x, host_value, len, shared))
        return false;
    check(gnutls_hash_fast(hashes[x->hash].digest, shared, len, x->session_key) == 0);
    explicit_bzero(shared, len);
    return true;
}

static void hmac(unsigned hash, struct slice key, const struct slice *parts, size_t count,
                 uint8_t *out)
{
    gnutls_hmac_hd_t h;

    check(gnutls_hmac_init(&h, hashes[hash].mac, key.base, key.len) == 0);
    for (size_t i = 0; i < count; i++)
        check(gnutls_hmac(h, parts[i].base, parts[i].len) == 0);
    gnutls_hmac_deinit(h, out);
}

static struct slice text(const char *s)
{
    return (struct slice){s, strlen(s)};
}

/* The side that responds to a challenge. */
struct prover {
    const struct dhchap_secret *secret;
    const char *role, *nqn, *peer_nqn;
};

static void respond(const struct dhchap *x, struct prover p, const uint8_t *challenge,
                    uint32_t sequence, uint8_t *out)
{
    const size_t len = hashes[x->hash].len;
    struct slice key = {p.secret->bytes, p.secret->len};
    uint8_t transformed[DHCHAP_HASH_MAX], augmented[DHCHAP_HASH_MAX];
    uint8_t numbers[7] = {0}; /* the last byte: no secure channel */

    if (p.secret->hash != DHCHAP_NO_HASH) {
        const struct slice owner[] = {text(p.nqn), text("NVMe-over-Fabrics")};
        hmac(p.secret->hash, key, owner, COUNT_OF(owner), transformed);
        key = (struct slice){transformed, hashes[p.secret->hash].len};
    }
    if (x->group != NO_GROUP) {
        hmac(x->hash, (struct slice){x->session_key, len}, &(struct slice){challenge, len}, 1,
             augmented);
        challenge = augmented;
    }
    put_u32(numbers, sequence);
    put_u16(numbers + 4, x->transaction);
    const struct slice parts[] = {{challenge, len}, {numbers, sizeof(numbers)},
                                  text(p.role),     text(p.nqn),
                                  {"", 1},          text(p.peer_nqn)};
    hmac(x->hash, key, parts, COUNT_OF(parts), out);
    explicit_bzero(transformed, sizeof(transformed));
}

static bool host_has_secret(const struct dhchap *x, const uint8_t *response)
{
    const struct prover host = {&x->host_secret, "HostHost", x->host_nqn, x->subsystem_nqn};
    uint8_t expected[DHCHAP_HASH_MAX];

    respond(x, host, x->random.challenge, x->sequence, expected);
    return gnutls_memcmp(expected, response, hashes[x->hash].len) == 0;
}

/* ---- To the host ---- */

static uint8_t *answer_begin(struct dhchap *x, enum message kind, uint32_t len)
{
    check(len <= sizeof(x->answer));
    memset(x->answer, 0, len);
    put_u16(x->answer, (uint16_t)kind);
    put_u16(x->answer + AT_TRANSACTION, x->transaction);
    x->answer_len = len;
    return x->answer;
}

static void answer_failure(struct dhchap *x, enum failure reason, const char *why)
{
    uint8_t *p = answer_begin(x, FAILURE1, SHORT_HEADER);

    p[AT_CODE] = 1;
    p[AT_REASON] = (uint8_t)reason;
    x->state = DHCHAP_FAILED;
    x->failure = why;
}

static void answer_challenge(struct dhchap *x)
{
    const uint8_t len = hashes[x->hash].len, generator = 2;
    uint8_t *p = answer_begin(x, CHALLENGE, (uint32_t)(DHCHAP_HEADER + len + groups[x->group].len));

    p[AT_HASH_LEN] = len;
    p[AT_HASH] = x->hash;
    p[AT_GROUP] = x->group;
    put_u16(p + AT_VALUE_LEN, groups[x->group].len);
    put_u32(p + AT_SEQUENCE, x->sequence);
    memcpy(p + DHCHAP_HEADER, x->random.challenge, len);
    if (x->group != NO_GROUP)
        check(exponentiate(x, &generator, 1, p + DHCHAP_HEADER + len));
    x->state = DHCHAP_AWAITS_REPLY;
}

/* `challenge` is the host's, or NULL. */
static void answer_success(struct dhchap *x, const uint8_t *challenge, uint32_t sequence)
{
    const struct prover self = {&x->controller_secret, "Controller", x->subsystem_nqn, x->host_nqn};
    const uint8_t len = hashes[x->hash].len;
    uint8_t *p = answer_begin(x, SUCCESS1, DHCHAP_HEADER + (challenge != NULL ? len : 0u));

    p[AT_HASH_LEN] = len;
    p[AT_IS_MUTUAL] = challenge != NULL;
    if (challenge != NULL)
        respond(x, self, challenge, sequence, p + DHCHAP_HEADER);
    x->state = challenge != NULL ? DHCHAP_AWAITS_SUCCESS : DHCHAP_SUCCEEDED;
}

/* ---- From the host ---- */

static bool choose(const uint8_t *preferred, size_t preferred_count, const uint8_t *offered,
                   size_t offered_count, uint8_t *out)
{
    for (size_t i = 0; i < preferred_count; i++) {
        if (memchr(offered, preferred[i], offered_count) != NULL) {
            *out = preferred[i];
            return true;
        }
    }
    return false;
}

/* Prefers the secret's own hash, and the cheapest group. */
static void take_descriptor(struct dhchap *x, const uint8_t *d)
{
    const enum dhchap_hash own = x->host_secret.hash;
    const uint8_t hash_ids[] = {(uint8_t)(own != DHCHAP_NO_HASH ? own : DHCHAP_SHA256),
                                DHCHAP_SHA512, DHCHAP_SHA384, DHCHAP_SHA256};
    const uint8_t group_ids[] = {1, 2, 3, 4, 5, NO_GROUP};

    if (d[AT_HASHES_COUNT] > IDS_MAX || d[AT_GROUPS_COUNT] > IDS_MAX)
        answer_failure(x, INCORRECT_PAYLOAD, "a malformed Negotiate message");
    else if (!choose(hash_ids, sizeof(hash_ids), d + AT_HASHES, d[AT_HASHES_COUNT], &x->hash))
        answer_failure(x, HASH_UNUSABLE, "no common hash");
    else if (!choose(group_ids, sizeof(group_ids), d + AT_GROUPS, d[AT_GROUPS_COUNT], &x->group))
        answer_failure(x, GROUP_UNUSABLE, "no common Diffie-Hellman group");
    else
        answer_challenge(x);
}

static void take_negotiate(struct dhchap *x, const uint8_t *p, uint32_t len)
{
    const uint32_t end = SHORT_HEADER + (uint32_t)p[AT_COUNT] * DESCRIPTOR_SIZE;
    uint32_t at = SHORT_HEADER;

    x->transaction = get_u16(p + AT_TRANSACTION);
    if (len < end) {
        answer_failure(x, INCORRECT_PAYLOAD, "a malformed Negotiate message");
        return;
    }
    while (at < end && p[at] != PROTOCOL_DHCHAP)
        at += DESCRIPTOR_SIZE;
    if (p[AT_SECURE_CHANNEL] != 0)
        answer_failure(x, SECURE_CHANNEL_MISMATCH, "the host asks for TLS");
    else if (at == end)
        answer_failure(x, PROTOCOL_UNUSABLE, "the host does not offer DH-HMAC-CHAP");
    else
        take_descriptor(x, p + at);
}

static void take_reply(struct dhchap *x, const uint8_t *p, uint32_t len)
{
    const uint32_t hash_len = hashes[x->hash].len, value_len = groups[x->group].len;

    if (len < DHCHAP_HEADER + 2 * hash_len + value_len || p[AT_HASH_LEN] != hash_len ||
        get_u16(p + AT_VALUE_LEN) != value_len || p[AT_IS_MUTUAL] > 1) {
        answer_failure(x, INCORRECT_PAYLOAD, "a malformed Reply message");
        return;
    }
    const uint8_t *response = p + DHCHAP_HEADER, *challenge = response + hash_len;
    if (x->group != NO_GROUP && !agree_on_session_key(x, challenge + hash_len))
        answer_failure(x, INCORRECT_PAYLOAD, "an invalid Diffie-Hellman value");
    else if (!host_has_secret(x, response))
        answer_failure(x, FAILED, "wrong host secret");
    else if (p[AT_IS_MUTUAL] == 0)
        answer_success(x, NULL, 0);
    else if (x->controller_secret.len == 0)
        answer_failure(x, FAILED, "the attachment has no controller secret");
    else if (memcmp(challenge, x->random.challenge, hash_len) == 0)
        answer_failure(x, FAILED, "the host reflects the challenge");
    else
        answer_success(x, challenge, get_u32(p + AT_SEQUENCE));
}

static void take_failure(struct dhchap *x)
{
    x->failure = x->state == DHCHAP_AWAITS_SUCCESS ? "the host expects another controller secret"
                                                   : "the host cannot use the challenge";
    x->state = DHCHAP_FAILED;
    x->answer_len = 0;
}

bool dhchap_is_negotiate(const uint8_t *message, uint32_t len)
{
    return len >= SHORT_HEADER && get_u16(message) == NEGOTIATE;
}

void dhchap_take(struct dhchap *x, const uint8_t *message, uint32_t len)
{
    static const enum message awaited[] = {[DHCHAP_AWAITS_NEGOTIATE] = NEGOTIATE,
                                           [DHCHAP_AWAITS_REPLY] = REPLY,
                                           [DHCHAP_AWAITS_SUCCESS] = SUCCESS2};

    check(x->host_secret.len > 0 && x->state < DHCHAP_SUCCEEDED);
    if (len < SHORT_HEADER)
        answer_failure(x, INCORRECT_PAYLOAD, "a truncated message");
    else if (get_u16(message) == FAILURE2)
        take_failure(x);
    else if (get_u16(message) != awaited[x->state] || x->answer_len > 0)
        answer_failure(x, INCORRECT_MESSAGE, "a message out of order");
    else if (x->state == DHCHAP_AWAITS_NEGOTIATE)
        take_negotiate(x, message, len);
    else if (get_u16(message + AT_TRANSACTION) != x->transaction)
        answer_failure(x, INCORRECT_PAYLOAD, "a message of another transaction");
    else if (x->state == DHCHAP_AWAITS_REPLY)
        take_reply(x, message, len);
    else
        x->state = DHCHAP_SUCCEEDED;
}
