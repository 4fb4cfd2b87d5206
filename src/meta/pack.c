#include "meta/pack.h"

#include "base/check.h"
#include "base/pool.h"

#include <msgpack.h>
#include <stdlib.h>

/* The first bytes that we must recognise before msgpack-c sees them: unpack_scalar() says why. */
enum {
    MP_FIXMAP = 0x80,
    MP_FIXARRAY = 0x90,
    MP_FIXSTR = 0xa0,
    MP_NIL = 0xc0,
    MP_INT8 = 0xd0,
    MP_INT64 = 0xd3,
    MP_ARRAY16 = 0xdc,
    MP_MAP16 = 0xde,
    MP_MAP32 = 0xdf,
};

void pack_init(struct pack *p, void *buf, size_t size)
{
    *p = (struct pack){.base = buf, .size = size};
}

void pack_init_growing(struct pack *p)
{
    *p = (struct pack){.grows = true};
}

void pack_deinit(struct pack *p)
{
    if (p->grows)
        free(p->base);
    *p = (struct pack){.failed = true};
}

static uint8_t *pack_room(struct pack *p, size_t len)
{
    if (p->failed)
        return NULL;
    if (p->size - p->len < len) {
        if (!p->grows) {
            p->failed = true;
            return NULL;
        }
        size_t size = p->size < 256 ? 256 : p->size;
        while (size - p->len < len)
            size *= 2;
        p->base = mem_realloc(p->base, size);
        p->size = size;
    }
    uint8_t *at = p->base + p->len;
    p->len += len;
    return at;
}

void pack_raw(struct pack *p, const void *data, size_t len)
{
    uint8_t *at = pack_room(p, len);
    if (at != NULL && len > 0)
        memcpy(at, data, len);
}

/* An overflow is recorded in the pack, so msgpack-c's calls never fail. */
static int pack_on_write(void *pack, const char *data, size_t len)
{
    pack_raw(pack, data, len);
    return 0;
}

#define PACKER(p) (&(msgpack_packer){.data = (p), .callback = pack_on_write})

void pack_nil(struct pack *p)
{
    msgpack_pack_nil(PACKER(p));
}

void pack_bool(struct pack *p, bool value)
{
    if (value)
        msgpack_pack_true(PACKER(p));
    else
        msgpack_pack_false(PACKER(p));
}

void pack_u64(struct pack *p, uint64_t value)
{
    msgpack_pack_uint64(PACKER(p), value);
}

void pack_str(struct pack *p, const char *s)
{
    const size_t len = s == NULL ? 0 : strlen(s);

    msgpack_pack_str(PACKER(p), len);
    msgpack_pack_str_body(PACKER(p), s, len);
}

void pack_bin(struct pack *p, const void *data, size_t len)
{
    check(len <= UINT32_MAX);
    msgpack_pack_bin(PACKER(p), len);
    msgpack_pack_bin_body(PACKER(p), data, len);
}

void pack_array(struct pack *p, uint32_t count)
{
    msgpack_pack_array(PACKER(p), count);
}

void pack_map(struct pack *p, uint32_t count)
{
    msgpack_pack_map(PACKER(p), count);
}

size_t pack_array_begin(struct pack *p)
{
    size_t place = p->len;
    pack_array(p, UINT32_MAX); /* the widest header, so that any count fits later */
    return place;
}

void pack_array_end(struct pack *p, size_t place, uint32_t count)
{
    if (p->failed)
        return;
    check(place + 5 <= p->len);
    for (size_t i = 0; i < 4; i++)
        p->base[place + 1 + i] = (uint8_t)(count >> 8 * (3 - i));
}

/* ---- Reading ---- */

void unpack_init(struct unpack *u, struct slice bytes)
{
    u->at = bytes.base;
    u->end = bytes.len == 0 ? u->at : u->at + bytes.len;
    u->failed = false;
}

size_t unpack_left(const struct unpack *u)
{
    return u->failed ? 0 : (size_t)(u->end - u->at);
}

static int unpack_peek(const struct unpack *u)
{
    return unpack_left(u) > 0 ? *u->at : -1;
}

static uint64_t unpack_fail(struct unpack *u)
{
    u->failed = true;
    return 0;
}

/* The big-endian integer of `width` bytes behind the type byte. */
static uint64_t unpack_head(struct unpack *u, size_t width)
{
    if (unpack_left(u) < 1 + width)
        return unpack_fail(u);

    uint64_t value = 0;
    for (size_t i = 0; i < width; i++)
        value = value << 8 | u->at[1 + i];
    u->at += 1 + width;
    return value;
}

/* The element count in the header of an array or map, given the first bytes of its two shorter forms. */
static uint64_t unpack_count(struct unpack *u, int type_fix, int type_16)
{
    int type = unpack_peek(u);

    if (type >= type_fix && type < type_fix + 16) {
        u->at++;
        return (uint64_t)(type - type_fix);
    }
    if (type == type_16 || type == type_16 + 1)
        return unpack_head(u, type == type_16 ? 2 : 4);
    return unpack_fail(u);
}

/*
 * Decodes the next value, which must have this type. msgpack-c never sees an array or a map, because
 * it allocates as many elements as the header claims. Nor does it see signed integers: it would accept
 * a positive one that older nodes reject, and all nodes must agree on whether a command is valid.
 */
static bool unpack_scalar(struct unpack *u, msgpack_object_type type, msgpack_object *out)
{
    const int first = unpack_peek(u);
    const bool is_container =
        (first >= MP_FIXMAP && first < MP_FIXSTR) || (first >= MP_ARRAY16 && first <= MP_MAP32);
    const bool is_signed = first >= MP_INT8 && first <= MP_INT64;
    msgpack_zone unused = {0}; /* msgpack_unpack_next() would allocate one for every string */
    size_t len = 0;

    if (first < 0 || is_container || is_signed)
        return unpack_fail(u);
    msgpack_unpack_return result =
        msgpack_unpack((const char *)u->at, unpack_left(u), &len, &unused, out);
    if ((result != MSGPACK_UNPACK_SUCCESS && result != MSGPACK_UNPACK_EXTRA_BYTES) ||
        out->type != type)
        return unpack_fail(u);
    u->at += len;
    return true;
}

bool unpack_try_nil(struct unpack *u)
{
    if (unpack_peek(u) != MP_NIL)
        return false;
    u->at++;
    return true;
}

bool unpack_bool(struct unpack *u)
{
    msgpack_object value;

    return unpack_scalar(u, MSGPACK_OBJECT_BOOLEAN, &value) && value.via.boolean;
}

uint64_t unpack_u64(struct unpack *u, uint64_t max)
{
    msgpack_object value;

    if (!unpack_scalar(u, MSGPACK_OBJECT_POSITIVE_INTEGER, &value) || value.via.u64 > max)
        return unpack_fail(u);
    return value.via.u64;
}

uint32_t unpack_u32(struct unpack *u)
{
    return (uint32_t)unpack_u64(u, UINT32_MAX);
}

static struct slice unpack_bytes(struct unpack *u, msgpack_object_type type, size_t len_max)
{
    msgpack_object value;

    if (unpack_scalar(u, type, &value)) {
        size_t len = type == MSGPACK_OBJECT_STR ? value.via.str.size : value.via.bin.size;
        if (len <= len_max) /* msgpack-c's own pointer is NULL for an empty string */
            return (struct slice){u->at - len, len};
    }
    unpack_fail(u);
    return (struct slice){NULL, 0};
}

struct slice unpack_str(struct unpack *u, size_t len_max)
{
    return unpack_bytes(u, MSGPACK_OBJECT_STR, len_max);
}

struct slice unpack_bin(struct unpack *u, size_t len_max)
{
    return unpack_bytes(u, MSGPACK_OBJECT_BIN, len_max);
}

void unpack_bin_exact(struct unpack *u, void *dst, size_t len)
{
    struct slice bytes = unpack_bin(u, len);

    if (bytes.len == len)
        memcpy(dst, bytes.base, len);
    else
        unpack_fail(u);
}

void unpack_text(struct unpack *u, char *dst, size_t dst_size)
{
    struct slice text = unpack_str(u, dst_size - 1);

    dst[0] = '\0';
    if (u->failed)
        return;
    if (text.len > 0 && memchr(text.base, 0, text.len) != NULL) {
        unpack_fail(u);
        return;
    }
    if (text.len > 0)
        memcpy(dst, text.base, text.len);
    dst[text.len] = '\0';
}

uint32_t unpack_array(struct unpack *u, uint32_t count_max)
{
    uint64_t count = unpack_count(u, MP_FIXARRAY, MP_ARRAY16);

    if (count > count_max || count > unpack_left(u))
        count = unpack_fail(u);
    return (uint32_t)count;
}

void unpack_array_exact(struct unpack *u, uint32_t count)
{
    if (unpack_array(u, count) != count)
        unpack_fail(u);
}

uint32_t unpack_map(struct unpack *u, uint32_t count_max)
{
    const uint64_t count = unpack_count(u, MP_FIXMAP, MP_MAP16);

    return (uint32_t)(count <= count_max ? count : unpack_fail(u));
}

void unpack_map_exact(struct unpack *u, uint32_t count)
{
    if (unpack_count(u, MP_FIXMAP, MP_MAP16) != count)
        unpack_fail(u);
}

void unpack_key(struct unpack *u, const char *key)
{
    size_t len = strlen(key);
    struct slice found = unpack_str(u, len);

    if (found.len != len || (len > 0 && memcmp(found.base, key, len) != 0))
        unpack_fail(u);
}
