/* Codes are compared when a command is applied, so their hash is frozen with feature level 6. */

#include "meta/consent.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/bytes.h"
#include "base/crc.h"
#include "base/mutant.h"

void consent_describe(struct consent_loss *loss, const char *fmt, ...)
{
    va_list args;

    va_start(args, fmt);
    vsnprintf(loss->text, sizeof(loss->text), fmt, args);
    va_end(args);
}

void consent_cover_bytes(struct consent_loss *loss, const void *bytes, size_t len)
{
    loss->facts = crc_nvme(loss->facts, bytes, len);
}

void consent_cover(struct consent_loss *loss, uint64_t fact)
{
    uint8_t bytes[sizeof(fact)];

    put_u64(bytes, fact);
    consent_cover_bytes(loss, bytes, sizeof(bytes));
}

/* Bit 62 keeps a code apart from the constants, and without bit 63 it fits SQLite's integers. */
uint64_t consent_code(const struct consent_loss *loss)
{
    return loss->text[0] == '\0' ? CONSENT_NO_LOSS : loss->facts >> 2 | UINT64_C(1) << 62;
}

bool consent_allows(uint64_t consent, const struct consent_loss *loss)
{
    if (consent == CONSENT_PREVIEW)
        return false;
    if (consent == CONSENT_ANY || loss->text[0] == '\0')
        return true;
    if (consent == CONSENT_REQUESTED)
        return loss->is_requested;
    return consent == consent_code(loss) || !RULE(consent_is_exact);
}
