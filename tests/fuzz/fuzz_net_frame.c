/* A header, or a message of wire_ident.h, is refused or means the same when written again. */

#include <string.h>

#include "base/bytes.h"
#include "base/check.h"
#include "base/crc32c.h"
#include "net/frame.h"
#include "net/rpc.h"
#include "net/wire_ident.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void try_ident(const uint8_t *data, size_t size)
{
    uint8_t body[WIRE_IDENT_REPLY + 1] = {0}, again[WIRE_IDENT_REPLY];
    const size_t len = size < sizeof(body) ? size : sizeof(body);
    struct ident who;

    memcpy(body, data, len);
    const struct loop_addr addr = wire_ident_get_addr(body);
    wire_ident_put_addr(again, &addr);
    check(memcmp(body, again, WIRE_IDENT_ADDR) == 0);
    if (!wire_ident_get_reply((struct slice){body, len}, &who))
        return;
    check(who.kind <= IDENT_USER && memchr(who.name, 0, sizeof(who.name)) != NULL);
    wire_ident_put_reply(again, &who);
    check(len == sizeof(again) && memcmp(body, again, len) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t header[FRAME_HEADER] = {0}, again[FRAME_HEADER];
    struct frame f;

    try_ident(data, size);
    memcpy(header, data, size < sizeof(header) ? size : sizeof(header));
    frame_decode(header, &f);

    /* Past magic and crc, which no mutation would find. */
    put_u32(header, FRAME_MAGIC);
    put_u16(header + 4, FRAME_VERSION);
    put_u32(header + 76, crc32c(0, header, 76));
    if (frame_decode(header, &f) != 0)
        return 0;
    check(f.body_len <= NET_BODY_MAX && f.data_len <= NET_DATA_MAX);
    frame_encode(&f, again);
    check(memcmp(header, again, sizeof(header)) == 0);
    if (f.type >= FRAME_PING) /* no credit covers these */
        check(f.data_len == 0 &&
              f.body_len <= (f.type == FRAME_ROSTER ? NET_SIBLINGS_MAX * FRAME_ROSTER_ENTRY : 0));
    if (size >= sizeof(header) + f.body_len)
        frame_check_body(&f, data + sizeof(header));
    return 0;
}
