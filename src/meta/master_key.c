/*
 * Creates, reads and re-encrypts master keys (master_key.h). net/seal.h encrypts only text, so the
 * stored secret is a random phrase, and the key is the SHA-256 of that phrase.
 */

#include "meta/master_key.h"

#include <gnutls/crypto.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/check.h"
#include "base/pool.h"
#include "meta/s3.h"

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

bool master_key_open(const struct keys *keys, const char *name, const char *sealed,
                     struct master_key *out)
{
    char phrase[PHRASE_SIZE];

    *out = (struct master_key){0};
    if (!phrase_open(keys, name, sealed, phrase))
        return false;
    check(gnutls_hash_fast(GNUTLS_DIG_SHA256, phrase, strlen(phrase), out->bytes) == 0);
    explicit_bzero(phrase, sizeof(phrase));
    out->is_known = true;
    return true;
}

void master_key_get(const struct map *m, const struct keys *keys, const char *name,
                    struct master_key *out)
{
    const struct map_setting *row = m != NULL ? map_setting(m, name) : NULL;

    master_key_open(keys, name, row != NULL ? row->value : "", out);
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

uint64_t master_key_id(const struct keys *keys, const char *name, const char *sealed)
{
    static const char label[] = "skerry master key id";
    struct master_key key;
    uint8_t digest[32];

    if (!master_key_open(keys, name, sealed, &key))
        return 0;
    check(gnutls_hmac_fast(GNUTLS_MAC_SHA256, key.bytes, sizeof(key.bytes), label, sizeof(label),
                           digest) == 0);
    explicit_bzero(&key, sizeof(key));
    return get_u64(digest) >> 1 | 1;
}

bool master_key_has_formers(const struct map *m, const char *name)
{
    for (uint32_t i = 0; i < m->master_keys_count; i++) {
        if (!m->master_keys[i].is_next && strcmp(m->master_keys[i].name, name) == 0)
            return true;
    }
    return false;
}

bool master_key_former_opens(const struct map *m, const struct map_volume *v)
{
    return v->kind == MAP_VOLUME_BUCKETS && master_key_has_formers(m, S3_MASTER_SETTING) &&
           (v->rewrapped_epoch == 0 || map_is_rolled_back_since(m, v->image, v->rewrapped_epoch));
}

/* ---- Keyrings ---- */

void master_keyring_add(struct master_keyring *r, uint64_t id, const struct master_key *key)
{
    struct master_keyring_link *link = mem_zalloc(sizeof(*link));

    *link = (struct master_keyring_link){atomic_load(&r->first), id, *key};
    atomic_store(&r->first, link);
}

bool master_keyring_has(const struct master_keyring *r, uint64_t id)
{
    const struct master_keyring_link *link = master_keyring_first(r);

    while (link != NULL && link->id != id)
        link = link->next;
    return link != NULL;
}

void master_keyring_update(struct master_keyring *r, const struct map *m, const struct keys *keys,
                           const char *name)
{
    struct master_key key;

    for (uint32_t i = 0; m != NULL && i < m->master_keys_count; i++) {
        const struct map_master_key *row = &m->master_keys[i];
        if (strcmp(row->name, name) == 0 && !master_keyring_has(r, row->id) &&
            master_key_open(keys, name, row->sealed, &key))
            master_keyring_add(r, row->id, &key);
    }
    explicit_bzero(&key, sizeof(key));
}

void master_keyring_free(struct master_keyring *r)
{
    struct master_keyring_link *link = atomic_exchange(&r->first, NULL);

    while (link != NULL) {
        struct master_keyring_link *next = link->next;
        explicit_bzero(link, sizeof(*link));
        free(link);
        link = next;
    }
}
