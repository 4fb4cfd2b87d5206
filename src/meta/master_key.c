/*
 * Creates, reads and re-encrypts master keys (master_key.h). net/seal.h encrypts only text, so the
 * stored secret is a random phrase, and the key is the SHA-256 of that phrase.
 */

#include "meta/master_key.h"

#include <gnutls/crypto.h>
#include <string.h>

#include "base/check.h"

enum { PHRASE_SIZE = SEAL_PLAIN_MAX + 1 };

static bool phrase_open(const struct keys *keys, const char *name, const char *sealed,
                        char phrase[PHRASE_SIZE])
{
    return seal_is_text(sealed) && seal_open(keys, name, sealed, phrase, PHRASE_SIZE);
}

/* Wipes the phrase. */
static void phrase_seal(struct loop *loop, const struct keys *keys, const char *name,
                        char phrase[PHRASE_SIZE], char sealed[SEAL_TEXT])
{
    uint8_t nonce[SEAL_NONCE];

    loop_random(loop, nonce, sizeof(nonce));
    check(seal_close(keys_shown(keys), name, nonce, phrase, sealed));
    explicit_bzero(phrase, PHRASE_SIZE);
}

void master_key_get(const struct map *m, const struct keys *keys, const char *name,
                    struct master_key *out)
{
    const struct map_setting *row = m != NULL ? map_setting(m, name) : NULL;
    char phrase[PHRASE_SIZE];

    *out = (struct master_key){0};
    if (row == NULL || !phrase_open(keys, name, row->value, phrase))
        return;
    check(gnutls_hash_fast(GNUTLS_DIG_SHA256, phrase, strlen(phrase), out->bytes) == 0);
    explicit_bzero(phrase, sizeof(phrase));
    out->is_known = true;
}

void master_key_create(struct loop *loop, const struct keys *keys, const char *name,
                       char sealed[SEAL_TEXT])
{
    char phrase[PHRASE_SIZE] = "";

    loop_random(loop, phrase, SEAL_PLAIN_MAX);
    for (size_t i = 0; i < SEAL_PLAIN_MAX; i++)
        phrase[i] = (char)('0' + (phrase[i] & 63));
    phrase_seal(loop, keys, name, phrase, sealed);
}

bool master_key_reseal(struct loop *loop, const struct keys *keys, const char *name,
                       const char *was, char sealed[SEAL_TEXT])
{
    char phrase[PHRASE_SIZE];
    struct seal_id id;

    seal_id_of(keys_shown(keys), &id);
    if (seal_has_id(was, &id) || !phrase_open(keys, name, was, phrase))
        return false;
    phrase_seal(loop, keys, name, phrase, sealed);
    return true;
}
