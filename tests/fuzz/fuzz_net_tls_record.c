/*
 * Any stream of records gives the same data and outcome however it is divided, and leaves nothing else
 * in the receiver's buffer. No mutation would find a tag, so the input says what to seal:
 *
 *     role, arrival size, receive size, and then any number of: flags, length, that many bytes
 */

#include <stdlib.h>
#include <sys/param.h>

#include "tests/unit/net/forge.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { INPUT_MAX = 1024, WIRE_MAX = INPUT_MAX * FORGE_EXTRA, UNTOUCHED = 0xa5 };
enum { IS_RAW = 1, THEN_UPDATES = 2, AS_UPDATE = 4, AS_TICKET = 8, AS_HANDSHAKE = 16 };

struct result {
    uint8_t data[WIRE_MAX];
    size_t len;
    struct tls_outcome outcome;
};

/* The flags can wrap the bytes in a handshake message, which mutations would rarely spell. */
static size_t plain_make(uint8_t flags, const uint8_t *bytes, size_t len, uint8_t *plain)
{
    const uint8_t header[] = {(flags & AS_UPDATE) != 0 ? 24 : 4, 0, 0, (uint8_t)len};
    const size_t at = (flags & (AS_UPDATE | AS_TICKET)) != 0 ? sizeof(header) : 0;

    memcpy(plain, header, at);
    memcpy(plain + at, bytes, len);
    plain[at + len] = 22;
    return at + len + ((flags & AS_HANDSHAKE) != 0);
}

static size_t wire_make(const uint8_t *script, size_t size, uint8_t *wire)
{
    struct tls_traffic traffic = {0};
    uint8_t plain[UINT8_MAX + 5];
    size_t end = 0;

    for (size_t at = 0; at + 2 <= size;) {
        const uint8_t flags = script[at], *bytes = script + at + 2;
        const size_t len = MIN(script[at + 1], size - at - 2);
        const size_t plain_len = plain_make(flags, bytes, len, plain);
        memcpy(wire + end, plain, plain_len);
        end +=
            (flags & IS_RAW) != 0 ? plain_len : forge_seal(&traffic, plain, plain_len, wire + end);
        if ((flags & THEN_UPDATES) != 0)
            forge_update(&traffic);
        at += 2 + len;
    }
    return end;
}

/* The buffers are exact, so that the sanitizer sees any access beyond them. */
static void receive(bool is_server, const uint8_t *bytes, size_t len, size_t arrival, size_t room,
                    struct result *out)
{
    struct tls_records *r = forge_receiver(is_server);
    uint8_t *copy = malloc(MAX(len, 1)), *to = malloc(room);
    struct iovec wire = {memcpy(copy, bytes, len), 0};
    size_t arrived = 0, have;

    out->len = 0;
    do {
        const size_t more = MIN(arrival, len - arrived);
        wire.iov_len += more;
        arrived += more;
        have = tls_records_open(r, &wire, memset(to, UNTOUCHED, room), room);
        check(have <= room && out->len + have <= len);
        for (size_t i = have; i < room; i++)
            check(to[i] == UNTOUCHED || to[i] == 0);
        memcpy(out->data + out->len, to, have);
        out->len += have;
    } while (have > 0 || arrived < len);
    out->outcome = tls_records_outcome(r);
    tls_records_destroy(r);
    free(copy);
    free(to);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static uint8_t wire[WIRE_MAX];
    static struct result whole, divided;

    if (size < 3 || size > INPUT_MAX)
        return 0;
    const size_t len = wire_make(data + 3, size - 3, wire);
    receive(data[0] & 1, wire, len, len, INPUT_MAX, &whole);
    receive(data[0] & 1, wire, len, data[1] + 1u, data[2] + 1u, &divided);
    check(whole.len == divided.len && memcmp(whole.data, divided.data, whole.len) == 0);
    check(whole.outcome.state == divided.outcome.state &&
          whole.outcome.alert == divided.outcome.alert);
    return 0;
}
