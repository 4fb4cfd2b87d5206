/*
 * The record layer of TLS 1.3 after the handshake (RFC 8446, sections 4.6, 5, 6 and 7.2), without I/O.
 * It encrypts from the sender's memory and decrypts into the receiver's, where GnuTLS would copy.
 *
 *     offset  size
 *          0     1  23
 *          1     2  0x0303, which a receiver only authenticates
 *          3     2  n, big-endian: at most 2^14 + 17
 *          5  n-16  encrypted: the content, its type (not 0), and any number of zeros
 *       n-11    16  the tag, which also covers the first five bytes
 *
 * The content is data, an alert, or a part of a handshake message. Of those messages, a KeyUpdate is
 * obeyed, a client skips tickets, and all others are errors.
 *
 * The caller's buffers may belong to a guest, who can change them at any time. So nothing is ever
 * decided by what they hold. An object is used by one thread at a time.
 */

#ifndef NET_TLS_RECORD_H
#define NET_TLS_RECORD_H

#include <gnutls/gnutls.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

struct loop_tls_key;
struct tls_records;

enum {
    TLS_CONTENT_MAX = 16 << 10,
    TLS_SEAL_EXTRA = 64, /* what sealing adds at most, a KeyUpdate included */
    TLS_SECRET_MAX = 48,
};

/* AES-GCM is good for 2^24.5 full records under one key (RFC 8446, 5.5). */
#define TLS_KEY_BYTES_MAX ((uint64_t)TLS_CONTENT_MAX << 24)

/* ---- Dividing a send into records ---- */

struct tls_source {
    const struct iovec *iov;
    int count;
    size_t at;   /* in the first iovec */
    size_t left; /* in all of them */
};

struct tls_source tls_source_make(const struct iovec *iov, int count);
/* The content of the next record, if any is left: in the sender's memory, or copied to `gathered` from several pieces. */
struct iovec tls_source_peek(const struct tls_source *s, uint8_t *gathered);
void tls_source_skip(struct tls_source *s, size_t len);

/* ---- Records ---- */

struct tls_traffic {
    uint8_t
        secret[TLS_SECRET_MAX]; /* the application traffic secret, as long as the suite's hash */
    uint64_t sequence;          /* of the next record */
};

struct tls_records_config {
    gnutls_cipher_algorithm_t cipher;
    bool is_server;
    struct tls_traffic send, receive;
    uint64_t key_bytes_max; /* the send key is updated after sealing so much */
};

/* NULL: the cipher is neither AES-GCM nor ChaCha20-Poly1305, or libgcrypt does not offer it. */
struct tls_records *tls_records_create(const struct tls_records_config *config);
void tls_records_destroy(struct tls_records *r); /* wipes the keys; NULL is fine */

/*
 * Takes one record's content from `from`, which is not empty, and returns the bytes written to `wire`.
 * That needs space for TLS_SEAL_EXTRA bytes more than is left in `from`, or than TLS_CONTENT_MAX.
 */
size_t tls_records_seal(struct tls_records *r, struct tls_source *from, uint8_t *wire);

/*
 * Moves authenticated data from the whole records in `wire` to `to`, and returns how much. It advances
 * `wire` past what it has used, and may overwrite the rest: the next call must begin with that rest.
 * Beyond the returned length, it leaves nothing in `to` but what was there, or zeros.
 */
size_t tls_records_open(struct tls_records *r, struct iovec *wire, uint8_t *to, size_t room);

/* Whether more can be opened. Data that came before the end has been returned. */
struct tls_outcome {
    enum {
        TLS_FLOWING,
        TLS_CLOSED,  /* by the peer's close_notify; sealing goes on */
        TLS_ALERTED, /* the peer has sent `alert` */
        TLS_BROKEN,  /* the peer is owed `alert` */
    } state;
    gnutls_alert_description_t alert;
};
struct tls_outcome tls_records_outcome(const struct tls_records *r);

/* Writes the alert of TLS_BROKEN, in at most TLS_SEAL_EXTRA bytes, and returns their number. */
size_t tls_records_seal_alert(struct tls_records *r, uint8_t *wire);

/* The keys for kernel TLS. False: it lacks the cipher, or could not continue from this state. */
bool tls_records_export(const struct tls_records *r, struct loop_tls_key *send,
                        struct loop_tls_key *receive);

#endif /* NET_TLS_RECORD_H */
