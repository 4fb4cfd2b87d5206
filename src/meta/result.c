#include "meta/result.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "meta/pack.h"

void meta_result_set(struct meta_result *r, int code, const char *fmt, ...)
{
    va_list args;

    check(code <= 0);
    r->code = code;
    r->reason = REASON_NONE;
    va_start(args, fmt);
    vsnprintf(r->message, sizeof(r->message), fmt, args);
    va_end(args);
}

void meta_refuse(struct meta_result *r, int code, enum reason reason, const char *fmt, ...)
{
    va_list args;

    check(code < 0);
    r->code = code;
    r->reason = reason;
    va_start(args, fmt);
    vsnprintf(r->message, sizeof(r->message), fmt, args);
    va_end(args);
}

void meta_result_encode(struct pack *p, const struct meta_result *r)
{
    const bool has_reason = r->reason != REASON_NONE;

    check(r->code <= 0);
    pack_array(p, has_reason ? 5 : 4);
    pack_u64(p, (uint64_t)-r->code);
    pack_u64(p, r->revision);
    pack_u64(p, r->id);
    pack_str(p, r->message);
    if (has_reason)
        pack_str(p, reason_name(r->reason));
}

int meta_result_decode(struct slice bytes, struct meta_result *out)
{
    char reason[REASON_NAME_MAX] = "";
    struct unpack u;

    memset(out, 0, sizeof(*out));
    unpack_init(&u, bytes);
    const uint32_t count = unpack_array(&u, 5);
    out->code = -(int)unpack_u64(&u, 4095);
    out->revision = unpack_u64(&u, UINT64_MAX);
    out->id = unpack_u64(&u, UINT64_MAX);
    unpack_text(&u, out->message, sizeof(out->message));
    if (count == 5)
        unpack_text(&u, reason, sizeof(reason));
    out->reason = reason_by_name(reason);
    return count < 4 || u.failed || unpack_left(&u) > 0 ? -EPROTO : 0;
}
