/*
 * Consent to the loss of data. Whoever applies a change first describes what it would destroy, as a
 * sentence and a *code*. The code is a hash of the facts in that sentence. A request that carries a
 * code is applied only if it would still destroy just that. Pure.
 *
 * Commands are described in apply/apply_consent.c, and a bucket's rules in admin/api/s3/bucket_rules.c.
 */

#ifndef META_CONSENT_H
#define META_CONSENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* What a request accepts. Any other number is the code of a loss. These numbers are stored. */
enum {
    CONSENT_ANY,       /* whatever it destroys */
    CONSENT_REQUESTED, /* a loss that is its purpose, but none on the side */
    CONSENT_PREVIEW,   /* nothing, not even a harmless change */
    CONSENT_NO_LOSS,   /* the code of a harmless change */
};

enum { CONSENT_TEXT_MAX = 160 };

/* All zeros: nothing is lost. */
struct consent_loss {
    char text[CONSENT_TEXT_MAX];
    uint64_t facts;
    bool is_requested; /* it needs no confirmation, as when the request is a deletion */
};

/* The words are no part of the code, since they may differ between releases. */
void consent_describe(struct consent_loss *loss, const char *fmt, ...)
    __attribute__((format(printf, 2, 3)));

/* Makes the code depend on a fact. */
void consent_cover(struct consent_loss *loss, uint64_t fact);
void consent_cover_bytes(struct consent_loss *loss, const void *bytes, size_t len);

uint64_t consent_code(const struct consent_loss *loss);
bool consent_allows(uint64_t consent, const struct consent_loss *loss);

#endif /* META_CONSENT_H */
