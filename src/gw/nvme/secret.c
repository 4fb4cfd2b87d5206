#include "gw/nvme/secret.h"

#include <nettle/base64.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "base/crc.h"

#define PREFIX "DHHC-1:0"

enum { AT_HASH = sizeof(PREFIX) - 1, AT_BASE64 = AT_HASH + 2, CRC_SIZE = 4 };

static const char *secret_decode(const char *base64, size_t base64_len, struct dhchap_secret *out)
{
    uint8_t raw[BASE64_DECODE_LENGTH(DHCHAP_SECRET_TEXT)];
    struct base64_decode_ctx decoder;
    const char *wrong = NULL;
    size_t len = sizeof(raw); /* Nettle 4 reads it as the size of the buffer */

    base64_decode_init(&decoder);
    if (!base64_decode_update(&decoder, &len, raw, base64_len, base64) ||
        !base64_decode_final(&decoder) || base64_len != BASE64_ENCODE_RAW_LENGTH(len)) {
        wrong = "its third part is not base64";
    } else if (len != 32 + CRC_SIZE && len != 48 + CRC_SIZE && len != 64 + CRC_SIZE) {
        wrong = "it must hold 32, 48 or 64 bytes";
    } else if (get_u32(raw + len - CRC_SIZE) != crc_ieee(0, raw, len - CRC_SIZE)) {
        wrong = "its checksum does not match";
    } else {
        out->len = (uint32_t)(len - CRC_SIZE);
        memcpy(out->bytes, raw, out->len);
    }
    explicit_bzero(raw, sizeof(raw));
    return wrong;
}

const char *dhchap_secret_parse(const char *text, struct dhchap_secret *out)
{
    const size_t len = strnlen(text, DHCHAP_SECRET_TEXT);

    *out = (struct dhchap_secret){0};
    if (len <= AT_BASE64 || strncmp(text, PREFIX, AT_HASH) != 0 || text[AT_HASH] < '0' ||
        text[AT_HASH] > '0' + DHCHAP_SHA512 || text[AT_HASH + 1] != ':')
        return "it must begin with DHHC-1: and a hash from 00 to 03";
    if (len == DHCHAP_SECRET_TEXT)
        return "it is too long";
    if (text[len - 1] != ':')
        return "it must end with a colon";
    out->hash = (enum dhchap_hash)(text[AT_HASH] - '0');
    return secret_decode(text + AT_BASE64, len - 1 - AT_BASE64, out);
}

void dhchap_secret_format(const struct dhchap_secret *s, char dst[DHCHAP_SECRET_TEXT])
{
    uint8_t raw[DHCHAP_HASH_MAX + CRC_SIZE];
    const size_t len = s->len + CRC_SIZE;

    memcpy(raw, s->bytes, s->len);
    put_u32(raw + s->len, crc_ieee(0, s->bytes, s->len));
    snprintf(dst, DHCHAP_SECRET_TEXT, PREFIX "%d:", (int)s->hash);
    base64_encode_raw(dst + AT_BASE64, len, raw);
    memcpy(dst + AT_BASE64 + BASE64_ENCODE_RAW_LENGTH(len), ":", sizeof(":"));
    explicit_bzero(raw, sizeof(raw));
}
