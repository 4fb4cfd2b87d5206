/*
 * One node's state in the rotation of the CA secret, from which the cluster's certificate authority
 * derives its key (net/authority.h). That secret is at first the cluster's secret. It can be
 * replaced while the cluster runs (`skerry ca rotate`), so that a stolen one becomes worthless.
 *
 * The cluster's state holds the rotation's step and the fingerprint of the next secret, but never
 * the secret. Each node follows the steps in its `struct keys`:
 *
 *     WANTED    a rotation was requested; the leader generates the next secret
 *     SPREAD    the leader sends it to all nodes. A node that has it accepts the certificates of
 *               both secrets, and presents the old one
 *     USE       all nodes accept both. A node that learns of this step presents the new one
 *     ONLY      all nodes present the new one. A node that learns of this step accepts no other,
 *               and reopens its connections
 *
 * A step begins when every node has reported that it has completed the previous one. So any two
 * nodes accept each other, however late either learns of a step (tests/unit/net/test_net_keys.c
 * tries all orders).
 */

#ifndef NET_KEYS_H
#define NET_KEYS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum keys_step { KEYS_WANTED, KEYS_SPREAD, KEYS_USE, KEYS_ONLY, KEYS_STEPS };

enum { KEYS_PRINT = 33 }; /* a fingerprint as text, with the terminator */

struct keys {
    uint8_t now[32], next[32];
    uint8_t before[32]; /* opens what is still sealed with it (net/seal.h); zeros: there was none */
    enum keys_step step; /* of `next`: SPREAD or USE. WANTED: there is no next */
    uint64_t overlap_s;  /* since 1970: HTTPS clients, and nobody else, see `before` until then */
};

void keys_init(struct keys *k, const uint8_t secret[32]);

bool keys_are_equal(const struct keys *a, const struct keys *b);

bool keys_were_replaced(const struct keys *k);

void keys_print(const uint8_t secret[32], char dst[KEYS_PRINT]);

/* What is shown; what else is accepted, or NULL. */
const uint8_t *keys_shown(const struct keys *k);
const uint8_t *keys_other(const struct keys *k);
/* Of whose authority the certificate is that HTTPS clients see. */
const uint8_t *keys_for_clients(const struct keys *k, uint64_t now_s);

/* What this node has done for the secret of this fingerprint. WANTED: it does not have it. */
enum keys_step keys_done(const struct keys *k, const char *print);

/* The leader has told the next secret. False: it was known. */
bool keys_take(struct keys *k, const uint8_t secret[32]);
/* The state is at this step. False: nothing changes, because it is done, or the secret is not known yet. */
bool keys_follow(struct keys *k, enum keys_step step, const char *print);
/* The rotation was cancelled before anybody showed the next secret. False: there was none. */
bool keys_drop_next(struct keys *k);

/* As text, for a file and for who joins. */
enum { KEYS_TEXT = 224 };
void keys_put(const struct keys *k, char dst[KEYS_TEXT]);
bool keys_get(const char *text, struct keys *out);

#endif /* NET_KEYS_H */
