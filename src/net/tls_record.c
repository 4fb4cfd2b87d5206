#include "net/tls_record.h"

#include <assert.h>
#include <endian.h>
#include <gcrypt.h>
#include <gnutls/crypto.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "io/socket.h"

enum {
    HEADER = 5,
    TAG = 16,
    NONCE = 12,
    KEY_MAX = 32,
    OVERHEAD = HEADER + 1 + TAG,
    MESSAGE_HEADER = 4, /* of a handshake message: its type, and its length in three bytes */
};

enum content_type { CONTENT_ALERT = 21, CONTENT_HANDSHAKE = 22, CONTENT_DATA = 23 };

/* A new key costs as much time as some kilobytes of data, so a peer gets these, and one more for each such amount. */
enum { UPDATES_FREE = 1024, UPDATE_BYTES = 16 << 10 };

static_assert(2 * OVERHEAD + MESSAGE_HEADER + 1 <= TLS_SEAL_EXTRA, "a KeyUpdate and a record");

static const struct suite {
    gnutls_cipher_algorithm_t cipher;
    gnutls_mac_algorithm_t hash;
    int algorithm, mode;
    uint8_t key_len, secret_len;
} suites[] = {
    {GNUTLS_CIPHER_AES_128_GCM, GNUTLS_MAC_SHA256, GCRY_CIPHER_AES128, GCRY_CIPHER_MODE_GCM, 16,
     32},
    {GNUTLS_CIPHER_AES_256_GCM, GNUTLS_MAC_SHA384, GCRY_CIPHER_AES256, GCRY_CIPHER_MODE_GCM, 32,
     48},
    {GNUTLS_CIPHER_CHACHA20_POLY1305, GNUTLS_MAC_SHA256, GCRY_CIPHER_CHACHA20,
     GCRY_CIPHER_MODE_POLY1305, 32, 32},
};

struct direction {
    gcry_cipher_hd_t cipher;
    uint8_t iv[NONCE];
    struct tls_traffic traffic;
};

struct tls_records {
    const struct suite *suite;
    struct direction send, receive;
    bool is_server;
    struct tls_outcome outcome;

    uint64_t key_bytes, key_bytes_max; /* sealed under the current key */
    bool owes_update;                  /* the peer has asked for a new key */
    uint64_t received_bytes, received_updates;

    /* Data that was opened where it lay, at the start of the wire, and what is left of its record after it. */
    size_t held_len, held_trailer;

    /* The handshake message that is arriving, which may span records. */
    uint8_t message[MESSAGE_HEADER];
    uint32_t message_have, message_left; /* bytes of its header; of its body */
};

/*
 * libgcrypt must be initialized before threads use it, and aborts if it then has no file descriptor.
 * Both speak for load time. Finishing the initialization, and secure memory, are left to a program
 * that uses libgcrypt itself, as QEMU may.
 */
__attribute__((constructor)) static void records_init_library(void)
{
    gcry_check_version(NULL);
}

/* ---- Dividing a send into records ---- */

struct tls_source tls_source_make(const struct iovec *iov, int count)
{
    struct tls_source s = {.iov = iov, .count = count};

    for (int i = 0; i < count; i++)
        s.left += iov[i].iov_len;
    tls_source_skip(&s, 0); /* past empty pieces */
    return s;
}

/* A long piece begins a record, so that it is not copied here, and the peer can open it into its place. */
struct iovec tls_source_peek(const struct tls_source *s, uint8_t *gathered)
{
    check(s->left > 0);
    const size_t first = s->iov->iov_len - s->at;
    size_t len = 0, at = s->at;

    if (first >= TLS_CONTENT_MAX || first == s->left)
        return (struct iovec){(uint8_t *)s->iov->iov_base + at, MIN(first, TLS_CONTENT_MAX)};
    for (int i = 0; i < s->count && len < TLS_CONTENT_MAX; i++, at = 0) {
        const size_t piece = s->iov[i].iov_len - at, n = MIN(piece, TLS_CONTENT_MAX - len);
        if (piece >= TLS_CONTENT_MAX)
            break;
        if (n > 0)
            memcpy(gathered + len, (const uint8_t *)s->iov[i].iov_base + at, n);
        len += n;
    }
    return (struct iovec){gathered, len};
}

void tls_source_skip(struct tls_source *s, size_t len)
{
    check(len <= s->left);
    s->left -= len;
    s->at += len;
    while (s->count > 0 && s->at >= s->iov->iov_len) {
        s->at -= s->iov->iov_len;
        s->iov++;
        s->count--;
    }
}

/* ---- Keys ---- */

/* HKDF-Expand-Label of the traffic secret, with an empty context (RFC 8446, 7.1). */
static void direction_expand(const struct direction *d, const struct suite *suite,
                             const char *label, uint8_t *out, uint8_t len)
{
    uint8_t info[32] = {0, len, (uint8_t)strlen(label)};
    const gnutls_datum_t secret = {(uint8_t *)(uintptr_t)d->traffic.secret, suite->secret_len};

    check(info[2] + 4u <= sizeof(info));
    memcpy(info + 3, label, info[2]);
    check(gnutls_hkdf_expand(suite->hash, &secret, &(gnutls_datum_t){info, info[2] + 4u}, out,
                             len) == 0);
}

static void direction_set_key(struct direction *d, const struct suite *suite)
{
    uint8_t key[KEY_MAX];

    direction_expand(d, suite, "tls13 key", key, suite->key_len);
    direction_expand(d, suite, "tls13 iv", d->iv, NONCE);
    check(gcry_cipher_setkey(d->cipher, key, suite->key_len) == 0);
    explicit_bzero(key, sizeof(key));
}

static void direction_update_key(struct direction *d, const struct suite *suite)
{
    struct tls_traffic next = {.sequence = 0};

    direction_expand(d, suite, "tls13 traffic upd", next.secret, suite->secret_len);
    d->traffic = next;
    explicit_bzero(&next, sizeof(next));
    direction_set_key(d, suite);
}

static bool direction_init(struct direction *d, const struct suite *suite,
                           const struct tls_traffic *traffic)
{
    if (gcry_cipher_open(&d->cipher, suite->algorithm, suite->mode, 0) != 0)
        return false;
    d->traffic = *traffic;
    direction_set_key(d, suite);
    return true;
}

/* Starts the cipher on the record with this header. */
static void direction_begin(struct direction *d, const uint8_t *header)
{
    uint8_t nonce[NONCE];

    memcpy(nonce, d->iv, NONCE);
    for (int i = 0; i < 8; i++)
        nonce[NONCE - 1 - i] ^= (uint8_t)(d->traffic.sequence >> 8 * i);
    check(gcry_cipher_setiv(d->cipher, nonce, NONCE) == 0);
    check(gcry_cipher_authenticate(d->cipher, header, HEADER) == 0);
}

struct tls_records *tls_records_create(const struct tls_records_config *config)
{
    const struct suite *suite = NULL;

    for (size_t i = 0; i < COUNT_OF(suites); i++) {
        if (suites[i].cipher == config->cipher)
            suite = &suites[i];
    }
    /* In FIPS mode, libgcrypt's GCM refuses to encrypt with a nonce of the caller's. */
    if (suite == NULL || gcry_fips_mode_active())
        return NULL;
    struct tls_records *r = mem_zalloc(sizeof(*r));
    r->suite = suite;
    r->is_server = config->is_server;
    r->key_bytes_max = config->key_bytes_max;
    if (direction_init(&r->send, suite, &config->send) &&
        direction_init(&r->receive, suite, &config->receive))
        return r;
    tls_records_destroy(r);
    return NULL;
}

void tls_records_destroy(struct tls_records *r)
{
    if (r == NULL)
        return;
    gcry_cipher_close(r->send.cipher); /* which wipes it */
    gcry_cipher_close(r->receive.cipher);
    explicit_bzero(r, sizeof(*r));
    free(r);
}

static void direction_export(const struct direction *d, const struct suite *suite,
                             struct loop_tls_key *out)
{
    const uint64_t sequence = htobe64(RULE(sequence_for_kernel) ? d->traffic.sequence : 0);

    direction_expand(d, suite, "tls13 key", out->key, sizeof(out->key));
    memcpy(out->iv, d->iv, sizeof(out->iv));
    memcpy(out->sequence, &sequence, sizeof(out->sequence));
}

bool tls_records_export(const struct tls_records *r, struct loop_tls_key *send,
                        struct loop_tls_key *receive)
{
    if (r->suite->cipher != GNUTLS_CIPHER_AES_128_GCM || r->outcome.state != TLS_FLOWING ||
        ((r->owes_update || r->held_len > 0 || r->message_have > 0) && RULE(export_at_rest)))
        return false;
    direction_export(&r->send, r->suite, send);
    direction_export(&r->receive, r->suite, receive);
    return true;
}

/* ---- Sealing ---- */

/* The content may already lie in its place, after the header. */
static size_t record_seal(struct tls_records *r, enum content_type type, struct iovec content,
                          uint8_t *wire)
{
    gcry_cipher_hd_t cipher = r->send.cipher;
    const size_t len = content.iov_len, sealed_len = len + 1 + TAG;
    const uint8_t header[HEADER] = {CONTENT_DATA, 3, 3, (uint8_t)(sealed_len >> 8),
                                    (uint8_t)sealed_len};
    uint8_t *body = wire + HEADER;

    check(len > 0 && len <= TLS_CONTENT_MAX);
    memcpy(wire, header, HEADER);
    body[len] = (uint8_t)type;
    direction_begin(&r->send, header);
    const size_t direct = content.iov_base != body ? len : 0;
    if (direct > 0)
        check(gcry_cipher_encrypt(cipher, body, direct, content.iov_base, direct) == 0);
    check(gcry_cipher_encrypt(cipher, body + direct, len + 1 - direct, NULL, 0) == 0);
    check(gcry_cipher_gettag(cipher, body + len + 1, TAG) == 0);
    r->send.traffic.sequence += RULE(fresh_nonce);
    r->key_bytes += len + OVERHEAD;
    return len + OVERHEAD;
}

static size_t records_seal_update(struct tls_records *r, uint8_t *wire)
{
    uint8_t message[] = {GNUTLS_HANDSHAKE_KEY_UPDATE, 0, 0, 1, 0 /* update_not_requested */};
    const size_t len =
        record_seal(r, CONTENT_HANDSHAKE, (struct iovec){message, sizeof(message)}, wire);

    direction_update_key(&r->send, r->suite);
    r->key_bytes = 0;
    r->owes_update = false;
    return len;
}

size_t tls_records_seal(struct tls_records *r, struct tls_source *from, uint8_t *wire)
{
    check(r->outcome.state == TLS_FLOWING || r->outcome.state == TLS_CLOSED);
    const size_t at = r->owes_update || (r->key_bytes >= r->key_bytes_max && RULE(limit_of_key))
                          ? records_seal_update(r, wire)
                          : 0;
    const struct iovec content = tls_source_peek(from, wire + at + HEADER);

    tls_source_skip(from, content.iov_len);
    return at + record_seal(r, CONTENT_DATA, content, wire + at);
}

size_t tls_records_seal_alert(struct tls_records *r, uint8_t *wire)
{
    uint8_t alert[] = {GNUTLS_AL_FATAL, (uint8_t)r->outcome.alert};

    check(r->outcome.state == TLS_BROKEN);
    return record_seal(r, CONTENT_ALERT, (struct iovec){alert, sizeof(alert)}, wire);
}

/* ---- Content other than data ---- */

static void records_fail(struct tls_records *r, gnutls_alert_description_t alert)
{
    r->outcome = (struct tls_outcome){TLS_BROKEN, alert};
}

/* An alert's level means nothing in TLS 1.3, and user_canceled only announces a close_notify. */
static void records_take_alert(struct tls_records *r, const uint8_t *content, size_t len)
{
    if (len != 2)
        records_fail(r, GNUTLS_A_DECODE_ERROR);
    else if (content[1] == GNUTLS_A_CLOSE_NOTIFY)
        r->outcome.state = TLS_CLOSED;
    else if (content[1] != GNUTLS_A_USER_CANCELED)
        r->outcome = (struct tls_outcome){TLS_ALERTED, content[1]};
}

static void message_begin(struct tls_records *r)
{
    const uint8_t *m = r->message;
    const bool is_update = m[0] == GNUTLS_HANDSHAKE_KEY_UPDATE;

    r->message_left = (uint32_t)m[1] << 16 | (uint32_t)m[2] << 8 | m[3];
    if (!is_update && (m[0] != GNUTLS_HANDSHAKE_NEW_SESSION_TICKET || r->is_server))
        records_fail(r, GNUTLS_A_UNEXPECTED_MESSAGE);
    else if (is_update ? r->message_left != 1 : r->message_left == 0)
        records_fail(r, GNUTLS_A_DECODE_ERROR);
}

/* `body` is all that is left of the record. Nothing may follow the message there, under the old key. */
static void message_take_update(struct tls_records *r, const uint8_t *body, size_t len)
{
    if (body[0] > 1) {
        records_fail(r, GNUTLS_A_ILLEGAL_PARAMETER);
    } else if ((len > 1 && RULE(update_ends_record)) ||
               (++r->received_updates > UPDATES_FREE + r->received_bytes / UPDATE_BYTES &&
                RULE(limit_of_updates))) {
        records_fail(r, GNUTLS_A_UNEXPECTED_MESSAGE);
    } else {
        r->owes_update |= body[0] == 1 && RULE(update_on_request);
        direction_update_key(&r->receive, r->suite);
    }
}

static void records_take_handshake(struct tls_records *r, const uint8_t *content, size_t len)
{
    for (size_t at = 0; at < len && r->outcome.state == TLS_FLOWING;) {
        if (r->message_have < MESSAGE_HEADER) {
            r->message[r->message_have++] = content[at++];
            if (r->message_have == MESSAGE_HEADER)
                message_begin(r);
            continue;
        }
        if (r->message[0] == GNUTLS_HANDSHAKE_KEY_UPDATE)
            message_take_update(r, content + at, len - at);
        const uint32_t n = (uint32_t)MIN(r->message_left, len - at);
        at += n;
        r->message_left -= n;
        if (r->message_left == 0)
            r->message_have = 0;
    }
}

/* ---- Opening ---- */

static void wire_skip(struct iovec *wire, size_t len)
{
    check(len <= wire->iov_len);
    *wire = (struct iovec){(uint8_t *)wire->iov_base + len, wire->iov_len - len};
}

/* The length of the first record's plaintext, with type and padding. False: it is incomplete, or invalid. */
static bool record_measure(struct tls_records *r, const struct iovec *wire, size_t *plain_len)
{
    const uint8_t *header = wire->iov_base;

    if (wire->iov_len < HEADER)
        return false;
    const size_t sealed_len = (size_t)header[3] << 8 | header[4];
    if (header[0] != CONTENT_DATA)
        records_fail(r, GNUTLS_A_UNEXPECTED_MESSAGE);
    else if (sealed_len > TLS_CONTENT_MAX + 1 + TAG && RULE(limit_of_record))
        records_fail(r, GNUTLS_A_RECORD_OVERFLOW);
    else if (sealed_len < TAG)
        records_fail(r, GNUTLS_A_BAD_RECORD_MAC);
    else
        *plain_len = sealed_len - TAG;
    return r->outcome.state == TLS_FLOWING && wire->iov_len >= HEADER + sealed_len;
}

/*
 * Opens the first record into `to`, on the guess that it holds data without padding. Its type comes
 * last, so a wrong guess shows only afterwards. The result is then erased, and the wire is intact.
 */
static bool record_open_direct(struct tls_records *r, struct iovec *wire, size_t len, uint8_t *to)
{
    gcry_cipher_hd_t cipher = r->receive.cipher;
    const uint8_t *body = (const uint8_t *)wire->iov_base + HEADER;
    uint8_t type;

    direction_begin(&r->receive, wire->iov_base);
    check(gcry_cipher_decrypt(cipher, to, len, body, len) == 0);
    check(gcry_cipher_decrypt(cipher, &type, 1, body + len, 1) == 0);
    if ((gcry_cipher_checktag(cipher, body + len + 1, TAG) != 0 && RULE(tag_of_direct_record)) ||
        (type != CONTENT_DATA && RULE(type_of_direct_record))) {
        if (RULE(erasing_of_direct_record))
            memset(to, 0, len);
        return false;
    }
    r->receive.traffic.sequence += RULE(order_of_records);
    r->received_bytes += len;
    wire_skip(wire, len + OVERHEAD);
    return true;
}

/* Opens the first record, whatever it holds, where it lies. Its data is then held on the wire. */
static void record_open_in_place(struct tls_records *r, struct iovec *wire, size_t plain_len)
{
    gcry_cipher_hd_t cipher = r->receive.cipher;
    uint8_t *body = (uint8_t *)wire->iov_base + HEADER;
    size_t len = plain_len;

    direction_begin(&r->receive, wire->iov_base);
    check(gcry_cipher_decrypt(cipher, body, plain_len, NULL, 0) == 0);
    if (gcry_cipher_checktag(cipher, body + plain_len, TAG) != 0 && RULE(tag_of_held_record)) {
        if (RULE(erasing_of_held_record))
            memset(body, 0, plain_len);
        records_fail(r, GNUTLS_A_BAD_RECORD_MAC);
        return;
    }
    r->receive.traffic.sequence += RULE(order_of_records);
    while (len > 0 && body[len - 1] == 0)
        len--;
    const uint8_t type = len > 0 ? body[--len] : 0;
    if (type == CONTENT_HANDSHAKE && len > 0)
        records_take_handshake(r, body, len);
    else if (type == CONTENT_ALERT && len > 0 && r->message_have == 0)
        records_take_alert(r, body, len);
    else if (type == CONTENT_DATA && (r->message_have == 0 || MUTANT(data_within_message)))
        r->held_len = len;
    else
        records_fail(r, GNUTLS_A_UNEXPECTED_MESSAGE);
    r->received_bytes += r->held_len;
    r->held_trailer = plain_len - r->held_len + TAG;
    wire_skip(wire, HEADER + (r->held_len == 0 ? r->held_trailer : 0));
}

static size_t records_copy_held(struct tls_records *r, struct iovec *wire, uint8_t *to, size_t room)
{
    const size_t len = MIN(r->held_len, room);
    const void *held = wire->iov_base;

    r->held_len -= len;
    wire_skip(wire, len + (r->held_len == 0 ? r->held_trailer : 0));
    memcpy(to, held, len);
    return len;
}

size_t tls_records_open(struct tls_records *r, struct iovec *wire, uint8_t *to, size_t room)
{
    size_t have = 0, plain_len = 0;

    if (MUTANT(record_error_is_forgotten))
        r->outcome.state = TLS_FLOWING;
    while (have < room && r->outcome.state == TLS_FLOWING) {
        if (r->held_len > 0) {
            have += records_copy_held(r, wire, to + have, room - have);
            continue;
        }
        if (!record_measure(r, wire, &plain_len))
            break;
        const bool may_be_direct =
            plain_len > 1 && plain_len - 1 <= room - have && r->message_have == 0;
        if (may_be_direct && record_open_direct(r, wire, plain_len - 1, to + have))
            have += plain_len - 1;
        else
            record_open_in_place(r, wire, plain_len);
    }
    return have;
}

struct tls_outcome tls_records_outcome(const struct tls_records *r)
{
    return r->outcome;
}
