#include "meta/command.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/check.h"
#include "meta/level.h"
#include "meta/pack.h"
#include "meta/property.h"
#include "meta/record_kind.h"
#include "net/seal.h"
#include "net/token.h"

/*
 * A command is the msgpack map
 *
 *     {"kind": number, "version": 1, "args": {"request": bin16, "time": ms, ...}}
 *
 * whose args are the fields that the kind uses, all of them, in the order of `fields` below. A kind
 * that needs another field has it in version 2, which is written only when that field says
 * something: so a program that knows version 1 reads whatever it can carry out. A missing or
 * unknown field in a known version is an error, never ignored, because two replicas that read an
 * entry differently are two states.
 *
 *     osds     array of [osd, incarnation, dead]
 *     changes  array of [kind, pg, epoch, primary, primary incarnation, [set], [joiners],
 *              osd incarnation, version], and [positions] if there are any
 *     targets  array of [pg, [osds]]
 *     addr     [bin16 ip, port]
 *     network  [bin16 ip, bits]
 *
 * A typed command (meta/args.h) has version 1, and its own fields after "time", in the order of its
 * table. A list is an array of items, and an item is an array of its fields' values.
 *
 * From level 4, a fourth key may follow: "origin": [host, via, user, claim, from, action, target].
 * From level 6, a fifth may follow that: "consent": number (meta/consent.h).
 */

enum { COMMAND_VERSION = 1, COMMAND_VERSION_LATER = 2 };

enum field_type {
    TYPE_U32,
    TYPE_U64,
    TYPE_BOOL,
    TYPE_BIN16,
    TYPE_TEXT,
    TYPE_ADDR,
    TYPE_NETWORK,
    TYPE_OSDS,
    TYPE_CHANGES,
    TYPE_TARGETS
};

#define FIELD(member, type)                                  \
    {                                                        \
#member, type, offsetof(struct meta_command, member) \
    }

static const struct field {
    const char *key;
    enum field_type type;
    size_t offset;
} fields[] = {
    FIELD(cluster, TYPE_BIN16),     FIELD(uuid, TYPE_BIN16),      FIELD(join_id, TYPE_BIN16),
    FIELD(name, TYPE_TEXT),         FIELD(location, TYPE_TEXT),   FIELD(addr, TYPE_ADDR),
    FIELD(node, TYPE_U32),          FIELD(osd, TYPE_U32),         FIELD(incarnation, TYPE_U32),
    FIELD(pool, TYPE_U32),          FIELD(replicas, TYPE_U32),    FIELD(min_size, TYPE_U32),
    FIELD(pg_count, TYPE_U32),      FIELD(object_size, TYPE_U32), FIELD(size, TYPE_U64),
    FIELD(image, TYPE_U64),         FIELD(client, TYPE_U64),      FIELD(revision, TYPE_U64),
    FIELD(hash, TYPE_U64),          FIELD(osds, TYPE_OSDS),       FIELD(changes, TYPE_CHANGES),
    FIELD(targets, TYPE_TARGETS),   FIELD(image_epoch, TYPE_U32), FIELD(life, TYPE_U64),
    FIELD(volume, TYPE_U32),        FIELD(volume_kind, TYPE_U32), FIELD(owner, TYPE_U32),
    FIELD(squash, TYPE_U32),        FIELD(read_only, TYPE_BOOL),  FIELD(any_port, TYPE_BOOL),
    FIELD(network, TYPE_NETWORK),   FIELD(access, TYPE_TEXT),     FIELD(secret, TYPE_TEXT),
    FIELD(many_writers, TYPE_BOOL), FIELD(level, TYPE_U32),       FIELD(held_back, TYPE_U32),
    FIELD(lost, TYPE_BOOL),         FIELD(leaving, TYPE_BOOL),    FIELD(domain, TYPE_U32),
    FIELD(value, TYPE_TEXT),        FIELD(by, TYPE_TEXT),         FIELD(until, TYPE_U64),
    FIELD(lasts, TYPE_BOOL),        FIELD(is_new, TYPE_BOOL),     FIELD(class, TYPE_TEXT),
    FIELD(tags, TYPE_TEXT),         FIELD(was, TYPE_TEXT),        FIELD(quota, TYPE_U64),
    FIELD(set, TYPE_U32),           FIELD(clear, TYPE_U32),       FIELD(iops, TYPE_U32),
    FIELD(rate, TYPE_U64),          FIELD(burst, TYPE_U32),       FIELD(every, TYPE_U32),
    FIELD(keep, TYPE_U32),          FIELD(data_shards, TYPE_U32), FIELD(may_lose, TYPE_BOOL),
    FIELD(files, TYPE_U64),         FIELD(uid, TYPE_U32),         FIELD(gid, TYPE_U32),
};

/* The places of the table above, as bits. */
enum {
    HAS_CLUSTER = 1 << 0,
    HAS_UUID = 1 << 1,
    HAS_JOIN_ID = 1 << 2,
    HAS_NAME = 1 << 3,
    HAS_LOCATION = 1 << 4,
    HAS_ADDR = 1 << 5,
    HAS_NODE = 1 << 6,
    HAS_OSD = 1 << 7,
    HAS_INCARNATION = 1 << 8,
    HAS_POOL = 1 << 9,
    HAS_REPLICAS = 1 << 10,
    HAS_MIN_SIZE = 1 << 11,
    HAS_PG_COUNT = 1 << 12,
    HAS_OBJECT_SIZE = 1 << 13,
    HAS_SIZE = 1 << 14,
    HAS_IMAGE = 1 << 15,
    HAS_CLIENT = 1 << 16,
    HAS_REVISION = 1 << 17,
    HAS_HASH = 1 << 18,
    HAS_OSDS = 1 << 19,
    HAS_CHANGES = 1 << 20,
    HAS_TARGETS = 1 << 21,
    HAS_IMAGE_EPOCH = 1 << 22,
    HAS_LIFE = 1 << 23,
    HAS_VOLUME = 1 << 24,
    HAS_VOLUME_KIND = 1 << 25,
    HAS_OWNER = 1 << 26,
    HAS_SQUASH = 1 << 27,
    HAS_READ_ONLY = 1 << 28,
    HAS_ANY_PORT = 1 << 29,
    HAS_NETWORK = 1 << 30,
};
#define HAS_ACCESS       (UINT64_C(1) << 31) /* an enum has no more room */
#define HAS_SECRET       (UINT64_C(1) << 32)
#define HAS_MANY_WRITERS (UINT64_C(1) << 33)
#define HAS_LEVEL        (UINT64_C(1) << 34)
#define HAS_HELD_BACK    (UINT64_C(1) << 35)
#define HAS_LOST         (UINT64_C(1) << 36)
#define HAS_LEAVING      (UINT64_C(1) << 37)
#define HAS_DOMAIN       (UINT64_C(1) << 38)
#define HAS_VALUE        (UINT64_C(1) << 39)
#define HAS_BY           (UINT64_C(1) << 40)
#define HAS_UNTIL        (UINT64_C(1) << 41)
#define HAS_LASTS        (UINT64_C(1) << 42)
#define HAS_IS_NEW       (UINT64_C(1) << 43)
#define HAS_CLASS        (UINT64_C(1) << 44)
#define HAS_TAGS         (UINT64_C(1) << 45)
#define HAS_WAS          (UINT64_C(1) << 46)
#define HAS_QUOTA        (UINT64_C(1) << 47)
#define HAS_SET          (UINT64_C(1) << 48)
#define HAS_CLEAR        (UINT64_C(1) << 49)
#define HAS_IOPS         (UINT64_C(1) << 50)
#define HAS_RATE         (UINT64_C(1) << 51)
#define HAS_BURST        (UINT64_C(1) << 52)
#define HAS_EVERY        (UINT64_C(1) << 53)
#define HAS_KEEP         (UINT64_C(1) << 54)
#define HAS_DATA_SHARDS  (UINT64_C(1) << 55)
#define HAS_MAY_LOSE     (UINT64_C(1) << 56)
#define HAS_FILES        (UINT64_C(1) << 57)
#define HAS_UID          (UINT64_C(1) << 58)
#define HAS_GID          (UINT64_C(1) << 59)
static_assert(COUNT_OF(fields) == 60, "HAS_* name the fields by their place");

static const struct {
    const char *name;
    uint32_t level; /* that brought it (meta/level.h) */
    uint64_t fields;
} kinds[] = {
    [META_CLUSTER_INIT] = {"cluster_init", 1, HAS_CLUSTER | HAS_REPLICAS},
    [META_NODE_ADD] = {"node_add", 1, HAS_NAME | HAS_LOCATION | HAS_ADDR | HAS_JOIN_ID},
    [META_NODE_SET] = {"node_set", 1,
                       HAS_NODE | HAS_ADDR | HAS_LOCATION | HAS_INCARNATION | HAS_JOIN_ID},
    [META_OSD_ADD] = {"osd_add", 1, HAS_NODE | HAS_UUID | HAS_SIZE},
    [META_OSD_UP] = {"osd_up", 1, HAS_OSD | HAS_NODE | HAS_INCARNATION | HAS_LIFE | HAS_SIZE},
    [META_OSD_DOWN] = {"osd_down", 1, HAS_OSDS},
    [META_OSD_FAILED] = {"osd_failed", 1, HAS_OSD | HAS_INCARNATION},
    [META_POOL_CREATE] = {"pool_create", 1,
                          HAS_NAME | HAS_REPLICAS | HAS_MIN_SIZE | HAS_PG_COUNT | HAS_OBJECT_SIZE},
    [META_PG_CHANGE] = {"pg_change", 1, HAS_CHANGES},
    [META_PG_TARGET] = {"pg_target", 1, HAS_TARGETS},
    [META_IMAGE_CREATE] = {"image_create", 1, HAS_NAME | HAS_SIZE | HAS_POOL},
    [META_IMAGE_DELETE] = {"image_delete", 1, HAS_NAME},
    [META_CLIENT_ADD] = {"client_add", 1, HAS_NODE | HAS_JOIN_ID},
    [META_CLIENT_REMOVE] = {"client_remove", 1, HAS_CLIENT},
    [META_STATE_HASH] = {"state_hash", 1, HAS_REVISION | HAS_HASH},
    [META_LOOK] = {"look", 1, 0},
    [META_IMAGE_FENCE] = {"image_fence", 1, HAS_IMAGE | HAS_IMAGE_EPOCH},
    [META_VOLUME_CREATE] = {"volume_create", 1, HAS_NAME | HAS_VOLUME_KIND | HAS_POOL},
    [META_VOLUME_DELETE] = {"volume_delete", 1, HAS_NAME},
    [META_VOLUME_CHANGE] = {"volume_change", 3, HAS_NAME | HAS_VALUE | HAS_QUOTA | HAS_FILES},
    [META_VOLUME_OWN] = {"volume_own", 1, HAS_VOLUME | HAS_OWNER | HAS_NODE},
    [META_EXPORT_SET] = {"export_set", 1,
                         HAS_NAME | HAS_NETWORK | HAS_SQUASH | HAS_READ_ONLY | HAS_ANY_PORT},
    [META_EXPORT_REMOVE] = {"export_remove", 1, HAS_NAME | HAS_NETWORK},
    [META_S3_KEY_CREATE] = {"s3_key_create", 1, HAS_NAME | HAS_ACCESS | HAS_SECRET},
    [META_S3_KEY_DELETE] = {"s3_key_delete", 1, HAS_ACCESS},
    [META_IMAGE_PEN] = {"image_pen", 2, HAS_IMAGE | HAS_IMAGE_EPOCH | HAS_CLIENT},
    [META_IMAGE_SET] = {"image_set", 2,
                        HAS_NAME | HAS_SET | HAS_CLEAR | HAS_TAGS | HAS_VALUE | HAS_IOPS |
                            HAS_RATE | HAS_BURST | HAS_EVERY | HAS_KEEP},
    [META_LEVEL_RAISE] = {"level_raise", 2, HAS_LEVEL},
    [META_OSD_SET] = {"osd_set", 2, HAS_OSD | HAS_HELD_BACK | HAS_CLASS | HAS_TAGS},
    [META_OSD_GIVE_UP] = {"osd_give_up", 2, HAS_OSDS},
    [META_OSD_REMOVE] = {"osd_remove", 2, HAS_OSD | HAS_LOST | HAS_MAY_LOSE},
    [META_NODE_DRAIN] = {"node_drain", 2, HAS_NODE | HAS_LEAVING},
    [META_NODE_RENAME] = {"node_rename", 2, HAS_NODE | HAS_NAME},
    [META_NODE_REMOVE] = {"node_remove", 2, HAS_NODE | HAS_KEEP},
    [META_POOL_SET] = {"pool_set", 2,
                       HAS_POOL | HAS_REPLICAS | HAS_MIN_SIZE | HAS_DOMAIN | HAS_CLASS | HAS_TAGS |
                           HAS_QUOTA | HAS_PG_COUNT},
    [META_POOL_SETTLE] = {"pool_settle", 2, HAS_POOL},
    [META_POOL_DELETE] = {"pool_delete", 2, HAS_NAME},
    [META_REQUEST_NOTE] = {"request_note", 2, HAS_HASH},
    [META_SETTING_SET] = {"setting_set", 2,
                          HAS_NAME | HAS_VALUE | HAS_UNTIL | HAS_IS_NEW | HAS_WAS},
    [META_EVENT_ADD] = {"event_add", 2, HAS_NAME | HAS_VALUE | HAS_BY | HAS_LASTS},
    [META_EVENT_END] = {"event_end", 2, HAS_NAME},
    [META_S3_KEY_LIMITED] = {"s3_key_limited", 3,
                             HAS_NAME | HAS_ACCESS | HAS_SECRET | HAS_VALUE | HAS_READ_ONLY},
    [META_S3_KEY_SEAL] = {"s3_key_seal", 2, HAS_ACCESS | HAS_SECRET},
    [META_POOL_SPLIT] = {"pool_split", 2, HAS_POOL | HAS_PG_COUNT},
    [META_SNAPSHOT_BEGIN] = {"snapshot_begin", 2, HAS_NAME | HAS_VALUE},
    [META_SNAPSHOT_END] = {"snapshot_end", 2, HAS_NAME | HAS_IMAGE | HAS_LOST | HAS_BY},
    [META_SNAPSHOT_DELETE] = {"snapshot_delete", 2, HAS_IMAGE},
    [META_IMAGE_CLONE] = {"image_clone", 2, HAS_NAME | HAS_IMAGE},
    [META_IMAGE_ROLLBACK] = {"image_rollback", 2, HAS_IMAGE},
    [META_LAYER_FOLDED] = {"layer_folded", 2, HAS_IMAGE},
    [META_IMAGE_CHANGE] = {"image_change", 2, HAS_IMAGE | HAS_NAME | HAS_SIZE | HAS_LOST},
    [META_IMAGE_TRASH] = {"image_trash", 2, HAS_NAME | HAS_IMAGE},
    [META_IMAGE_RESTORE] = {"image_restore", 2, HAS_IMAGE | HAS_NAME},
    [META_IMAGE_PURGE] = {"image_purge", 2, HAS_IMAGE},
    [META_IMAGE_LOCK] = {"image_lock", 2, HAS_IMAGE | HAS_CLIENT | HAS_VALUE | HAS_LIFE},
    [META_IMAGE_CUT] = {"image_cut", 2, HAS_IMAGE | HAS_IMAGE_EPOCH},
    [META_IMAGE_UNLOCK] = {"image_unlock", 2, HAS_IMAGE | HAS_CLIENT | HAS_LIFE},
    [META_IMAGE_FLATTEN] = {"image_flatten", 2, HAS_IMAGE | HAS_LOST},
    [META_LAYER_FLATTENED] = {"layer_flattened", 2, HAS_IMAGE},
    [META_CONVERT_BEGIN] = {"convert_begin", 2,
                            HAS_POOL | HAS_REPLICAS | HAS_MIN_SIZE | HAS_PG_COUNT |
                                HAS_OBJECT_SIZE | HAS_DATA_SHARDS},
    [META_CONVERT_AIM] = {"convert_aim", 2, HAS_IMAGE},
    [META_CONVERT_COPIED] = {"convert_copied", 2, HAS_IMAGE | HAS_LIFE | HAS_SIZE | HAS_LASTS},
    [META_CONVERT_FREEZE] = {"convert_freeze", 2, HAS_IMAGE | HAS_IMAGE_EPOCH | HAS_LOST},
    [META_CONVERT_SWITCH] = {"convert_switch", 2,
                             HAS_IMAGE | HAS_IMAGE_EPOCH | HAS_SIZE | HAS_LIFE},
    [META_CONVERT_END] = {"convert_end", 2, HAS_POOL | HAS_LOST},
    [META_NUMBERS_SKIP] = {"numbers_skip", 2, 0},
    [META_IMAGE_ATTACH] = {"image_attach", 3,
                           HAS_NAME | HAS_NODE | HAS_ADDR | HAS_READ_ONLY | HAS_SET | HAS_BY |
                               HAS_ACCESS | HAS_IMAGE},
    [META_IMAGE_DETACH] = {"image_detach", 3,
                           HAS_NAME | HAS_NODE | HAS_ADDR | HAS_SET | HAS_BY | HAS_IMAGE},
    [META_NODE_PORTAL] = {"node_portal", 3, HAS_NODE | HAS_INCARNATION | HAS_ADDR},
    [META_IMAGE_CLOSE] = {"image_close", 3, HAS_NAME | HAS_LOST},
    [META_IMAGE_PATH] = {"image_path", 3, HAS_IMAGE | HAS_OWNER | HAS_LIFE | HAS_HASH | HAS_CLIENT},
    [META_PATHS_VACATE] = {"paths_vacate", 3, HAS_CLIENT},
    [META_IMAGE_PROVISION] = {"image_provision", 3,
                              HAS_NAME | HAS_SIZE | HAS_POOL | HAS_VOLUME_KIND | HAS_IMAGE |
                                  HAS_LIFE | HAS_SET | HAS_TAGS | HAS_VALUE | HAS_ACCESS |
                                  HAS_QUOTA | HAS_FILES},
    [META_IMAGE_RETIRE] = {"image_retire", 3, HAS_NAME | HAS_IMAGE | HAS_IMAGE_EPOCH | HAS_SET},
};
static_assert(COUNT_OF(kinds) == META_KIND_UNTYPED_LAST + 1, "every kind has its fields");

/* Those of version 2: written only when one of them says something. */
static uint64_t later_fields(enum meta_kind kind)
{
    if (kind == META_POOL_CREATE)
        return HAS_DOMAIN | HAS_CLASS | HAS_TAGS | HAS_QUOTA | HAS_DATA_SHARDS;
    if (kind == META_IMAGE_PEN)
        return HAS_OWNER | HAS_LIFE;
    if (kind == META_OSD_UP)
        return HAS_CLASS;
    if (kind == META_NODE_SET)
        return HAS_LIFE;
    if (kind == META_NODE_ADD)
        return HAS_VALUE | HAS_UNTIL;
    if (kind == META_VOLUME_CREATE)
        return HAS_QUOTA | HAS_FILES;
    if (kind == META_EXPORT_SET)
        return HAS_SET | HAS_UID | HAS_GID;
    if (kind == META_IMAGE_DELETE)
        return HAS_IMAGE;
    if (kind == META_IMAGE_CHANGE || kind == META_IMAGE_ROLLBACK || kind == META_SNAPSHOT_DELETE)
        return HAS_WAS;
    return kind == META_IMAGE_CREATE ? HAS_MANY_WRITERS | HAS_SET : 0;
}

/* The shared fields that a command has. A typed one has none. */
static uint64_t shared_fields(enum meta_kind kind, bool is_later)
{
    if (kind > META_KIND_UNTYPED_LAST)
        return 0;
    return kinds[kind].fields | (is_later ? later_fields(kind) : 0);
}

/* With "request" and "time". */
static uint32_t args_count(const struct meta_command_type *type, uint64_t shared)
{
    return 2 + (type != NULL ? type->fields_count : (uint32_t)__builtin_popcountll(shared));
}

static bool says(const char *text)
{
    return text != NULL && text[0] != '\0';
}

/* Does it say something that version 1 has no field for? */
static bool is_of_later_version(const struct meta_command *c)
{
    uint64_t later = later_fields(c->kind);
    return (c->many_writers && (later & HAS_MANY_WRITERS) != 0) ||
           (c->set != 0 && (later & HAS_SET) != 0) ||
           (c->domain != 0 && (later & HAS_DOMAIN) != 0) ||
           (says(c->class) && (later & HAS_CLASS) != 0) ||
           (says(c->tags) && (later & HAS_TAGS) != 0) || (says(c->was) && (later & HAS_WAS) != 0) ||
           (c->owner != 0 && (later & HAS_OWNER) != 0) ||
           (c->quota != 0 && (later & HAS_QUOTA) != 0) ||
           (c->data_shards != 0 && (later & HAS_DATA_SHARDS) != 0) ||
           (c->files != 0 && (later & HAS_FILES) != 0) ||
           (c->image != 0 && (later & HAS_IMAGE) != 0) ||
           (c->life != 0 && (later & HAS_LIFE) != 0) || (c->until != 0 && (later & HAS_UNTIL) != 0);
}

static uint32_t args_level(const struct meta_command *c)
{
    const struct meta_command_type *type = meta_command_type(c->kind);

    if (c->kind == META_IMAGE_UPDATE)
        return property_update_level(&c->image_update);
    if (type != NULL)
        return type->level;
    if ((c->kind == META_VOLUME_CREATE || c->kind == META_EXPORT_SET) && is_of_later_version(c))
        return META_LEVEL_TENANTS;
    if (c->kind == META_S3_KEY_CREATE && seal_is_text(c->secret))
        return META_LEVEL_SEALED;
    if (c->kind == META_IMAGE_SET && says(c->tags) && strlen(c->tags) >= META_NAME_MAX)
        return META_LEVEL_PROVISION;
    if (c->kind == META_IMAGE_PEN && c->owner != 0)
        return META_LEVEL_ATTACH;
    return is_of_later_version(c) ? META_LEVEL_PENS : kinds[c->kind].level;
}

uint32_t meta_command_level(const struct meta_command *c)
{
    const uint32_t level = args_level(c);

    if (c->consent != 0 && level < META_LEVEL_CONSENT)
        return META_LEVEL_CONSENT;
    return meta_has_origin(c) && level < META_LEVEL_ORIGIN ? META_LEVEL_ORIGIN : level;
}

void meta_token_setting(const char *token_name, char dst[META_NAME_MAX])
{
    snprintf(dst, META_NAME_MAX, TOKEN_SETTING_PREFIX "%.100s", token_name);
}

uint64_t meta_token_kept_ms(uint64_t token)
{
    return (net_token_until(token) + UINT64_C(30) * 86400) * 1000;
}

const char *meta_kind_name(enum meta_kind kind)
{
    const struct meta_command_type *type = meta_command_type(kind);

    if (type != NULL)
        return type->name;
    return kind >= 1 && kind <= META_KIND_UNTYPED_LAST ? kinds[kind].name : "unknown";
}

/* ---- Writing ---- */

static void encode_ids(struct pack *p, const uint32_t *ids, uint8_t count)
{
    check(count <= META_MEMBERS_MAX);
    pack_array(p, count);
    for (uint8_t i = 0; i < count; i++)
        pack_u64(p, ids[i]);
}

static void encode_osds(struct pack *p, const struct meta_command *c)
{
    for (uint32_t i = 0; i < c->list_count; i++) {
        pack_array(p, 3);
        pack_u64(p, c->osds[i].osd);
        pack_u64(p, c->osds[i].incarnation);
        pack_bool(p, c->osds[i].dead);
    }
}

static void encode_changes(struct pack *p, const struct meta_command *c)
{
    for (uint32_t i = 0; i < c->list_count; i++) {
        const struct meta_pg_change *g = &c->changes[i];

        pack_array(p, g->positions_count > 0 ? 10 : 9);
        pack_u64(p, (uint64_t)g->kind);
        pack_u64(p, g->pg);
        pack_u64(p, g->epoch);
        pack_u64(p, g->primary);
        pack_u64(p, g->primary_incarnation);
        encode_ids(p, g->set, g->set_count);
        encode_ids(p, g->joiners, g->joiners_count);
        pack_u64(p, g->osd_incarnation);
        pack_u64(p, g->version);
        if (g->positions_count > 0)
            encode_ids(p, g->positions, g->positions_count);
    }
}

static void encode_targets(struct pack *p, const struct meta_command *c)
{
    for (uint32_t i = 0; i < c->list_count; i++) {
        pack_array(p, 2);
        pack_u64(p, c->targets[i].pg);
        encode_ids(p, c->targets[i].osds, c->targets[i].count);
    }
}

static void encode_list(struct pack *p, const struct meta_command *c, enum field_type type)
{
    check(c->list_count <= META_LIST_MAX);
    pack_array(p, c->list_count);
    if (type == TYPE_OSDS)
        encode_osds(p, c);
    else if (type == TYPE_CHANGES)
        encode_changes(p, c);
    else
        encode_targets(p, c);
}

static void encode_field(struct pack *p, const struct meta_command *c, const struct field *f)
{
    const void *at = (const char *)c + f->offset;

    pack_str(p, f->key);
    switch (f->type) {
    case TYPE_U32:
        pack_u64(p, *(const uint32_t *)at);
        break;
    case TYPE_U64:
        pack_u64(p, *(const uint64_t *)at);
        break;
    case TYPE_BOOL:
        pack_bool(p, *(const bool *)at);
        break;
    case TYPE_BIN16:
        pack_bin(p, at, 16);
        break;
    case TYPE_TEXT:
        pack_str(p, *(const char *const *)at);
        break;
    case TYPE_ADDR:
        pack_array(p, 2);
        pack_bin(p, c->addr.ip, sizeof(c->addr.ip));
        pack_u64(p, c->addr.port);
        break;
    case TYPE_NETWORK:
        pack_array(p, 2);
        pack_bin(p, c->network.ip, sizeof(c->network.ip));
        pack_u64(p, c->network.bits);
        break;
    case TYPE_OSDS:
    case TYPE_CHANGES:
    case TYPE_TARGETS:
        encode_list(p, c, f->type);
        break;
    }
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
    case META_ARG_LIST:
        never("a list inside a list");
    }
}

static void encode_arg(struct pack *p, const struct meta_arg *f, const char *args)
{
    const char *items;
    uint32_t count;

    pack_str(p, f->key);
    if (f->type != META_ARG_LIST) {
        encode_value(p, f, args);
        return;
    }
    memcpy(&items, args + f->offset, sizeof(items));
    memcpy(&count, args + f->count_offset, sizeof(count));
    pack_array(p, count);
    for (size_t i = 0; i < count; i++) {
        pack_array(p, f->item_fields_count);
        for (uint32_t k = 0; k < f->item_fields_count; k++)
            encode_value(p, &f->item_fields[k], items + i * f->item_size);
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
    check(c->kind >= 1 && c->kind <= META_KIND_LAST);
    bool is_later = is_of_later_version(c);
    const struct meta_command_type *type = meta_command_type(c->kind);
    uint64_t has = shared_fields(c->kind, is_later);

    const uint32_t keys = c->consent != 0 ? 5 : meta_has_origin(c) ? 4 : 3;
    pack_map(p, keys);
    pack_str(p, "kind");
    pack_u64(p, (uint64_t)c->kind);
    pack_str(p, "version");
    pack_u64(p, is_later ? COMMAND_VERSION_LATER : COMMAND_VERSION);
    pack_str(p, "args");
    pack_map(p, args_count(type, has));
    pack_str(p, "request");
    pack_bin(p, c->request_id, sizeof(c->request_id));
    pack_str(p, "time");
    pack_u64(p, c->time_ms);
    for (uint32_t i = 0; i < COUNT_OF(fields); i++) {
        if (has & UINT64_C(1) << i)
            encode_field(p, c, &fields[i]);
    }
    for (uint32_t i = 0; type != NULL && i < type->fields_count; i++)
        encode_arg(p, &type->fields[i], (const char *)c + META_ARGS_OFFSET);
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

enum { TEXT_MAX = META_SNAPSHOT_IMAGES_MAX * MAP_SUBJECT_MAX };

/* With the terminator. */
static size_t text_max(const struct meta_command *c, const void *field)
{
    if ((c->kind == META_SNAPSHOT_BEGIN && field == &c->value) ||
        (c->kind == META_IMAGE_PROVISION && field == &c->access))
        return TEXT_MAX;
    if ((c->kind == META_IMAGE_SET || c->kind == META_IMAGE_PROVISION) && field == &c->tags)
        return META_LABELS_MAX;
    if ((c->kind == META_IMAGE_ATTACH || c->kind == META_IMAGE_DETACH) && field == &c->by)
        return MAP_NQN_MAX;
    return c->kind == META_IMAGE_RETIRE ? (size_t)MAP_SUBJECT_MAX : (size_t)META_NAME_MAX;
}

static void decode_text(struct unpack *u, struct meta_arena *a, size_t max, const char **out)
{
    char text[TEXT_MAX];

    check(max <= sizeof(text));
    unpack_text(u, text, max);
    size_t size = strlen(text) + 1;
    char *copy = arena_take(a, u, size);
    if (copy != NULL)
        *out = memcpy(copy, text, size);
}

static uint8_t decode_ids(struct unpack *u, uint32_t *ids)
{
    uint32_t count = unpack_array(u, META_MEMBERS_MAX);

    for (uint32_t i = 0; i < count; i++)
        ids[i] = unpack_u32(u);
    return (uint8_t)count;
}

static void decode_change(struct unpack *u, struct meta_pg_change *g)
{
    const uint32_t parts = unpack_array(u, 10);

    g->kind = (enum meta_pg_change_kind)unpack_u64(u, META_PG_CHANGE_LAST);
    if (g->kind == 0)
        u->failed = true;
    g->pg = unpack_u64(u, UINT64_MAX);
    g->epoch = unpack_u32(u);
    g->primary = unpack_u32(u);
    g->primary_incarnation = unpack_u32(u);
    g->set_count = decode_ids(u, g->set);
    g->joiners_count = decode_ids(u, g->joiners);
    g->osd_incarnation = unpack_u32(u);
    g->version = unpack_u64(u, UINT64_MAX);
    if (parts == 10)
        g->positions_count = decode_ids(u, g->positions);
    if (parts != (g->positions_count > 0 ? 10u : 9u))
        u->failed = true;
}

static void decode_osd(struct unpack *u, struct meta_osd_state *o)
{
    unpack_array_exact(u, 3);
    o->osd = unpack_u32(u);
    o->incarnation = unpack_u32(u);
    o->dead = unpack_bool(u);
}

static void decode_target(struct unpack *u, struct meta_pg_target *t)
{
    unpack_array_exact(u, 2);
    t->pg = unpack_u64(u, UINT64_MAX);
    t->count = decode_ids(u, t->osds);
}

static void decode_list(struct unpack *u, struct meta_arena *a, enum field_type type,
                        struct meta_command *out)
{
    uint32_t count = unpack_array(u, META_LIST_MAX);
    size_t item = type == TYPE_OSDS      ? sizeof(*out->osds)
                  : type == TYPE_CHANGES ? sizeof(*out->changes)
                                         : sizeof(*out->targets);
    char *items = arena_take(a, u, count * item);

    if (items == NULL)
        return;
    for (uint32_t i = 0; i < count && !u->failed; i++) {
        void *at = items + i * item;
        if (type == TYPE_OSDS)
            decode_osd(u, at);
        else if (type == TYPE_CHANGES)
            decode_change(u, at);
        else
            decode_target(u, at);
    }
    out->list_count = count;
    if (type == TYPE_OSDS)
        out->osds = (const struct meta_osd_state *)(void *)items;
    else if (type == TYPE_CHANGES)
        out->changes = (const struct meta_pg_change *)(void *)items;
    else
        out->targets = (const struct meta_pg_target *)(void *)items;
}

static void decode_field(struct unpack *u, struct meta_arena *a, const struct field *f,
                         struct meta_command *out)
{
    void *at = (char *)out + f->offset;

    unpack_key(u, f->key);
    switch (f->type) {
    case TYPE_U32:
        *(uint32_t *)at = unpack_u32(u);
        break;
    case TYPE_U64:
        *(uint64_t *)at = unpack_u64(u, UINT64_MAX);
        break;
    case TYPE_BOOL:
        *(bool *)at = unpack_bool(u);
        break;
    case TYPE_BIN16:
        unpack_bin_exact(u, at, 16);
        break;
    case TYPE_TEXT:
        decode_text(u, a, text_max(out, at), (const char **)at);
        break;
    case TYPE_ADDR:
        unpack_array_exact(u, 2);
        unpack_bin_exact(u, out->addr.ip, sizeof(out->addr.ip));
        out->addr.port = (uint16_t)unpack_u64(u, UINT16_MAX);
        break;
    case TYPE_NETWORK:
        unpack_array_exact(u, 2);
        unpack_bin_exact(u, out->network.ip, sizeof(out->network.ip));
        out->network.bits = (uint8_t)unpack_u64(u, 128);
        break;
    case TYPE_OSDS:
    case TYPE_CHANGES:
    case TYPE_TARGETS:
        decode_list(u, a, f->type, out);
        break;
    }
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
        *(uint32_t *)at = unpack_u32(u);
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
    case META_ARG_LIST:
        never("a list inside a list");
    }
}

static void decode_arg(struct unpack *u, struct meta_arena *a, const struct meta_arg *f, char *args)
{
    unpack_key(u, f->key);
    if (f->type != META_ARG_LIST) {
        decode_value(u, a, f, args);
        return;
    }
    const uint32_t count = unpack_array(u, f->size);
    char *items = arena_take(a, u, (size_t)count * f->item_size);
    for (size_t i = 0; i < count && !u->failed; i++) {
        unpack_array_exact(u, f->item_fields_count);
        for (uint32_t k = 0; k < f->item_fields_count; k++)
            decode_value(u, a, &f->item_fields[k], items + i * f->item_size);
    }
    memcpy(args + f->offset, &items, sizeof(items));
    memcpy(args + f->count_offset, &count, sizeof(count));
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

int meta_command_decode(struct unpack *u, struct meta_arena *arena, struct meta_command *out)
{
    memset(out, 0, sizeof(*out));
    out->name = "";
    out->class = "";
    out->tags = "";
    out->location = "";
    out->access = "";
    out->secret = "";
    out->was = "";
    out->by = "";
    arena->used = 0;

    const uint32_t keys = unpack_map(u, 5);
    unpack_key(u, "kind");
    uint32_t kind = unpack_u32(u);
    unpack_key(u, "version");
    uint32_t version = unpack_u32(u);
    unpack_key(u, "args");
    if (u->failed || keys < 3)
        return -EPROTO;
    out->kind = (enum meta_kind)kind;
    if (kind < 1 || kind > META_KIND_LAST)
        return -ENOTSUP;
    bool is_later = version == COMMAND_VERSION_LATER && later_fields(out->kind) != 0;
    if (version != COMMAND_VERSION && !is_later)
        return -ENOTSUP;

    const struct meta_command_type *type = meta_command_type(kind);
    uint64_t has = shared_fields(out->kind, is_later);
    unpack_map_exact(u, args_count(type, has));
    unpack_key(u, "request");
    unpack_bin_exact(u, out->request_id, sizeof(out->request_id));
    unpack_key(u, "time");
    out->time_ms = unpack_u64(u, UINT64_MAX);
    for (uint32_t i = 0; i < COUNT_OF(fields) && !u->failed; i++) {
        if (has & UINT64_C(1) << i)
            decode_field(u, arena, &fields[i], out);
    }
    for (uint32_t i = 0; type != NULL && i < type->fields_count; i++)
        decode_arg(u, arena, &type->fields[i], (char *)out + META_ARGS_OFFSET);
    if (keys >= 4)
        decode_origin(u, arena, &out->origin);
    if (keys == 5) {
        unpack_key(u, "consent");
        out->consent = unpack_u64(u, UINT64_MAX);
        u->failed |= out->consent == 0;
    }
    return u->failed ? -EPROTO : 0;
}

/* ---- Describing ---- */

/* Other text, and all bytes, may be secret. */
static bool is_public_text(const struct meta_command *c, const char *key)
{
    if (strcmp(key, "value") == 0)
        return c->kind == META_SNAPSHOT_BEGIN ||
               (c->kind == META_SETTING_SET &&
                meta_record_kind_of(c->name)->secrecy == SECRECY_PUBLIC);
    return strcmp(key, "name") == 0 || strcmp(key, "volume") == 0 || strcmp(key, "target") == 0 ||
           strcmp(key, "pool") == 0 || strcmp(key, "prefix") == 0;
}

static void describe_value(const struct meta_command *c, const char *key, enum meta_arg_type type,
                           const void *at, struct audit_detail *d)
{
    const char *text = type == META_ARG_TEXT ? *(const char *const *)at : NULL;
    const uint64_t number = type == META_ARG_U32    ? *(const uint32_t *)at
                            : type == META_ARG_U64  ? *(const uint64_t *)at
                            : type == META_ARG_BOOL ? *(const bool *)at
                                                    : 0;

    if (says(text) && is_public_text(c, key))
        audit_detail_add(d, "%s=%s", key, text);
    else if (number != 0 && number != META_KEPT && number != META_QUOTA_KEPT)
        audit_detail_add(d, "%s=%llu", key, (unsigned long long)number);
}

void meta_command_describe(const struct meta_command *c, struct audit_detail *d)
{
    static const enum meta_arg_type scalars[] = {[TYPE_U32] = META_ARG_U32,
                                                 [TYPE_U64] = META_ARG_U64,
                                                 [TYPE_BOOL] = META_ARG_BOOL,
                                                 [TYPE_BIN16] = META_ARG_BYTES,
                                                 [TYPE_TEXT] = META_ARG_TEXT};
    const struct meta_command_type *type = meta_command_type(c->kind);
    const uint64_t has = shared_fields(c->kind, true);

    for (uint32_t i = 0; i < COUNT_OF(fields); i++) {
        const struct field *f = &fields[i];
        if ((has & UINT64_C(1) << i) != 0 && f->type < COUNT_OF(scalars))
            describe_value(c, f->key, scalars[f->type], (const char *)c + f->offset, d);
    }
    for (uint32_t i = 0; type != NULL && i < type->fields_count; i++) {
        const struct meta_arg *f = &type->fields[i];
        describe_value(c, f->key, f->type, (const char *)c + META_ARGS_OFFSET + f->offset, d);
    }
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

/* ---- Results: [errno, revision, id, message], and from level 4 the reason if there is one ---- */

void meta_result_encode(struct pack *p, const struct meta_result *r, uint32_t level)
{
    const enum reason reason = reason_at_level(r->reason, level);
    const bool has_reason = reason != REASON_NONE;

    check(r->code <= 0);
    pack_array(p, has_reason ? 5 : 4);
    pack_u64(p, (uint64_t)-r->code);
    pack_u64(p, r->revision);
    pack_u64(p, r->id);
    pack_str(p, r->message);
    if (has_reason)
        pack_str(p, reason_name(reason));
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
