#include "meta/command_codec.h"

#include <errno.h>
#include <string.h>

#include "base/check.h"
#include "meta/command_type.h"
#include "meta/pack.h"

static bool is_in_version(const struct meta_arg *f, uint32_t version)
{
    return version == 2 || !f->is_in_version_2;
}

/* With "request" and "time". */
static uint32_t args_count(const struct meta_command_type *type, uint32_t version)
{
    uint32_t count = 2;

    for (uint32_t i = 0; i < type->fields_count; i++)
        count += is_in_version(&type->fields[i], version);
    return count;
}

static uint8_t members_count(const struct meta_arg *f, const char *base)
{
    return *(const uint8_t *)(base + f->count_offset);
}

/* How many fields of this item of a list are on the wire. */
static uint32_t item_length(const struct meta_arg *list, const char *item)
{
    const struct meta_arg *last = &list->item_fields[list->item_fields_count - 1];

    return list->item_fields_count - (last->is_omitted_if_empty && members_count(last, item) == 0);
}

/* ---- Writing ---- */

static void encode_members(struct pack *p, const uint32_t *members, uint8_t count)
{
    check(count <= META_MEMBERS_MAX);
    pack_array(p, count);
    for (uint8_t i = 0; i < count; i++)
        pack_u64(p, members[i]);
}

static void encode_ip_with(struct pack *p, const uint8_t ip[16], uint64_t number)
{
    pack_array(p, 2);
    pack_bin(p, ip, 16);
    pack_u64(p, number);
}

static void encode_value(struct pack *p, const struct meta_arg *f, const char *base)
{
    const void *at = base + f->offset;

    switch (f->type) {
    case META_ARG_BOOL:
        pack_bool(p, *(const bool *)at);
        break;
    case META_ARG_U32:
        pack_u64(p, *(const uint32_t *)at);
        break;
    case META_ARG_U64:
        pack_u64(p, *(const uint64_t *)at);
        break;
    case META_ARG_BYTES:
        pack_bin(p, at, f->size);
        break;
    case META_ARG_TEXT:
        pack_str(p, *(const char *const *)at);
        break;
    case META_ARG_ADDR: {
        const struct loop_addr *addr = at;
        encode_ip_with(p, addr->ip, addr->port);
        break;
    }
    case META_ARG_NETWORK: {
        const struct map_network *network = at;
        encode_ip_with(p, network->ip, network->bits);
        break;
    }
    case META_ARG_MEMBERS:
        encode_members(p, at, members_count(f, base));
        break;
    case META_ARG_LIST:
        never("a list inside a list");
    }
}

static void encode_arg(struct pack *p, const struct meta_arg *f, const char *args)
{
    const char *items;
    uint32_t count;

    pack_str(p, meta_arg_key(f));
    if (f->type != META_ARG_LIST) {
        encode_value(p, f, args);
        return;
    }
    memcpy(&items, args + f->offset, sizeof(items));
    memcpy(&count, args + f->count_offset, sizeof(count));
    pack_array(p, count);
    for (size_t i = 0; i < count; i++) {
        const char *item = items + i * f->item_size;
        const uint32_t length = item_length(f, item);
        pack_array(p, length);
        for (uint32_t k = 0; k < length; k++)
            encode_value(p, &f->item_fields[k], item);
    }
}

static void encode_origin(struct pack *p, const struct meta_origin *o)
{
    pack_str(p, "origin");
    pack_array(p, 7);
    pack_u64(p, o->host);
    pack_str(p, o->actor.via);
    pack_str(p, o->actor.user);
    pack_str(p, o->actor.claim);
    pack_str(p, o->actor.from);
    pack_str(p, o->action);
    pack_str(p, o->target);
}

void meta_command_encode(struct pack *p, const struct meta_command *c)
{
    const struct meta_command_type *type = meta_command_type(c->kind);

    check(type != NULL);
    const uint32_t version = meta_command_version_2_level(c) != 0 ? 2 : 1;
    const uint32_t keys = c->consent != 0 ? 5 : meta_has_origin(c) ? 4 : 3;
    pack_map(p, keys);
    pack_str(p, "kind");
    pack_u64(p, (uint64_t)c->kind);
    pack_str(p, "version");
    pack_u64(p, version);
    pack_str(p, "args");
    pack_map(p, args_count(type, version));
    pack_str(p, "request");
    pack_bin(p, c->request_id, sizeof(c->request_id));
    pack_str(p, "time");
    pack_u64(p, c->time_ms);
    for (uint32_t i = 0; i < type->fields_count; i++) {
        if (is_in_version(&type->fields[i], version))
            encode_arg(p, &type->fields[i], (const char *)c + META_ARGS_OFFSET);
    }
    if (keys >= 4)
        encode_origin(p, &c->origin);
    if (keys == 5) {
        pack_str(p, "consent");
        pack_u64(p, c->consent);
    }
}

/* ---- Reading ---- */

static void *arena_take(struct meta_arena *a, struct unpack *u, size_t len)
{
    len = (len + 7) & ~(size_t)7;
    if (a->size - a->used < len) {
        u->failed = true;
        return NULL;
    }
    void *at = a->base + a->used;
    a->used += len;
    memset(at, 0, len);
    return at;
}

static void decode_text(struct unpack *u, struct meta_arena *a, size_t max, const char **out)
{
    char text[META_ARG_TEXT_MAX];

    check(max <= sizeof(text));
    unpack_text(u, text, max);
    size_t size = strlen(text) + 1;
    char *copy = arena_take(a, u, size);
    if (copy != NULL)
        *out = memcpy(copy, text, size);
}

static uint8_t decode_members(struct unpack *u, uint32_t *members)
{
    const uint32_t count = unpack_array(u, META_MEMBERS_MAX);

    for (uint32_t i = 0; i < count; i++)
        members[i] = unpack_u32(u);
    return (uint8_t)count;
}

/* Returns the number that follows the IP address. */
static uint64_t decode_ip_with(struct unpack *u, uint8_t ip[16], uint64_t number_max)
{
    unpack_array_exact(u, 2);
    unpack_bin_exact(u, ip, 16);
    return unpack_u64(u, number_max);
}

static uint32_t decode_u32(struct unpack *u, const struct meta_arg *f)
{
    const uint32_t number = unpack_u32(u);

    u->failed |= f->last_choice != 0 && (number < 1 || number > f->last_choice);
    return number;
}

static void decode_value(struct unpack *u, struct meta_arena *a, const struct meta_arg *f,
                         char *base)
{
    void *at = base + f->offset;

    switch (f->type) {
    case META_ARG_BOOL:
        *(bool *)at = unpack_bool(u);
        break;
    case META_ARG_U32:
        *(uint32_t *)at = decode_u32(u, f);
        break;
    case META_ARG_U64:
        *(uint64_t *)at = unpack_u64(u, UINT64_MAX);
        break;
    case META_ARG_BYTES:
        unpack_bin_exact(u, at, f->size);
        break;
    case META_ARG_TEXT:
        decode_text(u, a, f->size, (const char **)at);
        break;
    case META_ARG_ADDR: {
        struct loop_addr *addr = at;
        addr->port = (uint16_t)decode_ip_with(u, addr->ip, UINT16_MAX);
        break;
    }
    case META_ARG_NETWORK: {
        struct map_network *network = at;
        network->bits = (uint8_t)decode_ip_with(u, network->ip, 128);
        break;
    }
    case META_ARG_MEMBERS:
        *(uint8_t *)(base + f->count_offset) = decode_members(u, at);
        break;
    case META_ARG_LIST:
        never("a list inside a list");
    }
}

static void decode_arg(struct unpack *u, struct meta_arena *a, const struct meta_arg *f, char *args)
{
    unpack_key(u, meta_arg_key(f));
    if (f->type != META_ARG_LIST) {
        decode_value(u, a, f, args);
        return;
    }
    const uint32_t count = unpack_array(u, f->size);
    char *items = arena_take(a, u, (size_t)count * f->item_size);
    for (size_t i = 0; i < count && !u->failed; i++) {
        char *item = items + i * f->item_size;
        const uint32_t length = unpack_array(u, f->item_fields_count);
        for (uint32_t k = 0; k < length; k++)
            decode_value(u, a, &f->item_fields[k], item);
        u->failed |= length != item_length(f, item);
    }
    memcpy(args + f->offset, &items, sizeof(items));
    memcpy(args + f->count_offset, &count, sizeof(count));
}

static void decode_args(struct unpack *u, struct meta_arena *a,
                        const struct meta_command_type *type, uint32_t version,
                        struct meta_command *out)
{
    char *args = (char *)out + META_ARGS_OFFSET;

    unpack_map_exact(u, args_count(type, version));
    unpack_key(u, "request");
    unpack_bin_exact(u, out->request_id, sizeof(out->request_id));
    unpack_key(u, "time");
    out->time_ms = unpack_u64(u, UINT64_MAX);
    for (uint32_t i = 0; i < type->fields_count; i++) {
        const struct meta_arg *f = &type->fields[i];
        if (is_in_version(f, version))
            decode_arg(u, a, f, args);
        else if (f->type == META_ARG_TEXT)
            *(const char **)(void *)(args + f->offset) = "";
    }
}

static void decode_origin(struct unpack *u, struct meta_arena *a, struct meta_origin *o)
{
    unpack_key(u, "origin");
    unpack_array_exact(u, 7);
    o->host = unpack_u32(u);
    decode_text(u, a, META_ORIGIN_TEXT_MAX, &o->actor.via);
    decode_text(u, a, META_ORIGIN_TEXT_MAX, &o->actor.user);
    decode_text(u, a, META_ORIGIN_TEXT_MAX, &o->actor.claim);
    decode_text(u, a, META_ORIGIN_TEXT_MAX, &o->actor.from);
    decode_text(u, a, META_ORIGIN_TEXT_MAX, &o->action);
    decode_text(u, a, META_ORIGIN_TEXT_MAX, &o->target);
}

static bool has_version(const struct meta_command_type *type, uint32_t version)
{
    return version == 1 || (version == 2 && args_count(type, 2) > args_count(type, 1));
}

int meta_command_decode(struct unpack *u, struct meta_arena *arena, struct meta_command *out)
{
    memset(out, 0, sizeof(*out));
    arena->used = 0;

    const uint32_t keys = unpack_map(u, 5);
    unpack_key(u, "kind");
    const uint32_t kind = unpack_u32(u);
    unpack_key(u, "version");
    const uint32_t version = unpack_u32(u);
    unpack_key(u, "args");
    if (u->failed || keys < 3)
        return -EPROTO;
    out->kind = (enum meta_kind)kind;
    const struct meta_command_type *type = meta_command_type(kind);
    if (type == NULL || !has_version(type, version))
        return -ENOTSUP;
    decode_args(u, arena, type, version, out);
    if (keys >= 4)
        decode_origin(u, arena, &out->origin);
    if (keys == 5) {
        unpack_key(u, "consent");
        out->consent = unpack_u64(u, UINT64_MAX);
        u->failed |= out->consent == 0;
    }
    return u->failed ? -EPROTO : 0;
}

/* ---- Entries ---- */

void meta_entry_begin(struct pack *p)
{
    p->len = 0;
    p->failed = false;
    pack_array_begin(p);
}

void meta_entry_end(struct pack *p, uint32_t count)
{
    static const uint8_t zeros[8];

    check(count >= 1 && count <= META_BATCH_MAX);
    pack_array_end(p, 0, count);
    pack_raw(p, zeros, (8 - p->len % 8) % 8);
}
