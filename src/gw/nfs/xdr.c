#include "gw/nfs/xdr.h"

#include <endian.h>

struct xdr_in xdr_in(struct slice bytes)
{
    const uint8_t *at = bytes.base;

    return (struct xdr_in){at, at + bytes.len, false};
}

/* `len` is padded here, so that no sum can overflow. */
struct slice xdr_get_fixed(struct xdr_in *in, size_t len)
{
    const size_t left = (size_t)(in->end - in->at);

    if (in->is_bad || len > left || xdr_padded(len) > left) {
        in->is_bad = true;
        return (struct slice){"", 0};
    }
    struct slice s = {in->at, len};
    in->at += xdr_padded(len);
    return s;
}

uint32_t xdr_get_u32(struct xdr_in *in)
{
    struct slice s = xdr_get_fixed(in, 4);
    uint32_t v = 0;

    memcpy(&v, s.base, s.len);
    return be32toh(v);
}

uint64_t xdr_get_u64(struct xdr_in *in)
{
    struct slice s = xdr_get_fixed(in, 8);
    uint64_t v = 0;

    memcpy(&v, s.base, s.len);
    return be64toh(v);
}

bool xdr_get_bool(struct xdr_in *in)
{
    uint32_t v = xdr_get_u32(in);

    in->is_bad |= v > 1;
    return v == 1;
}

struct slice xdr_get_opaque(struct xdr_in *in, size_t max)
{
    uint32_t len = xdr_get_u32(in);

    in->is_bad |= len > max;
    return xdr_get_fixed(in, len);
}

struct xdr_out xdr_out(void *base, size_t size)
{
    return (struct xdr_out){.base = base, .size = size};
}

void xdr_put_fixed(struct xdr_out *out, const void *data, size_t len)
{
    const size_t padded = xdr_padded(len);

    if (out->is_full || len > out->size || padded > out->size - out->len) {
        out->is_full = true;
        return;
    }
    if (len > 0)
        memcpy(out->base + out->len, data, len);
    memset(out->base + out->len + len, 0, padded - len);
    out->len += padded;
}

/* With a constant length that needs no padding, this compiles to a store. */
static inline void put_number(struct xdr_out *out, const void *number, size_t len)
{
    if (out->is_full || len > out->size - out->len) {
        out->is_full = true;
        return;
    }
    memcpy(out->base + out->len, number, len);
    out->len += len;
}

void xdr_put_u32(struct xdr_out *out, uint32_t v)
{
    v = htobe32(v);
    put_number(out, &v, sizeof(v));
}

void xdr_put_u64(struct xdr_out *out, uint64_t v)
{
    v = htobe64(v);
    put_number(out, &v, sizeof(v));
}

void xdr_put_opaque(struct xdr_out *out, const void *data, size_t len)
{
    xdr_put_u32(out, (uint32_t)len);
    xdr_put_fixed(out, data, len);
}
