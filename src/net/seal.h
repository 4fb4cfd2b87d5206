/*
 * Encrypts (*seals*) small secrets that are stored in the cluster's state, such as the keys of S3
 * users. The encryption key is derived from the CA secret (net/keys.h), which is not in the state.
 * So a copy of the Raft log or of a snapshot does not reveal the secrets, but a copy of a whole
 * node directory does. When the CA secret is rotated, the leader seals them again.
 *
 * A sealed secret is text: SEAL_MARK, 7 hexadecimal digits that identify the CA secret, and then in
 * base64 the nonce, the ciphertext and the tag (AES-256-GCM). The tag also covers the name of the
 * secret's owner, so the text cannot be moved to another owner.
 */

#ifndef NET_SEAL_H
#define NET_SEAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "net/keys.h"

enum {
    SEAL_NONCE = 12, /* random, another one each time */
    SEAL_TAG = 16,
    SEAL_PLAIN_MAX = 60, /* characters of a secret */
    SEAL_ID = 7,
    SEAL_TEXT = 1 + SEAL_ID + (SEAL_NONCE + SEAL_PLAIN_MAX + SEAL_TAG + 2) / 3 * 4 +
                1, /* with the terminator */
    SEAL_LONG_PLAIN_MAX = 192,
    SEAL_LONG_TEXT = 1 + SEAL_ID + (SEAL_NONCE + SEAL_LONG_PLAIN_MAX + SEAL_TAG + 2) / 3 * 4 + 1,
};

#define SEAL_MARK '$'

static inline size_t seal_text_len(size_t plain_len)
{
    return 1 + SEAL_ID + (SEAL_NONCE + plain_len + SEAL_TAG + 2) / 3 * 4;
}

/* Is it one, by its looks? */
bool seal_is_text(const char *text);

/* Says of texts whether this secret opens them. */
struct seal_id {
    char text[1 + SEAL_ID + 1];
};
void seal_id_of(const uint8_t secret[32], struct seal_id *out);
bool seal_has_id(const char *text, const struct seal_id *id);

/* False, and an empty `dst`: the secret is too long. */
bool seal_close(const uint8_t secret[32], const char *name, const uint8_t nonce[SEAL_NONCE],
                const char *plain, char dst[SEAL_TEXT]);
/* The same for longer secrets. */
bool seal_close_long(const uint8_t secret[32], const char *name, const uint8_t nonce[SEAL_NONCE],
                     const char *plain, char dst[SEAL_LONG_TEXT]);

/* A text that is not sealed is given back as it is: what was stored before there were seals. False: it is
 * another cluster's, another name's, or damaged; or it does not fit. */
bool seal_open(const struct keys *keys, const char *name, const char *text, char *dst, size_t size);

#endif /* NET_SEAL_H */
