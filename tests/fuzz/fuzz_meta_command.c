/*
 * Entries of the log, whatever is in them, applied to a state that already has nodes, OSDs, a pool
 * and an image. An entry whose commands decode is applied: every command has one result, nothing
 * asks the node to stop, the rows make a map, and a second replica that gets the same entries holds
 * the same rows. An entry that does not decode stops the state, and harmlessly.
 *
 * The first byte of the input chooses: entries as they are (two bytes for the length, then the
 * entry), or commands whose fields are taken from the input, so that no mutation has to find
 * msgpack.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "meta/command_codec.h"
#include "meta/command_type.h"
#include "meta/convert.h"
#include "meta/level_replay.h"
#include "meta/property.h"
#include "meta/state/state_internal.h"
#include "tests/unit/meta/command_keys.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { NODES = 4, ENTRY_MAX = 4096, HASH_EVERY = 64 };

struct replica {
    struct meta_state *state;
    uint64_t index;
    uint32_t results;
    uint32_t fatals;
};

/* What a replica held before any input. */
struct kept {
    struct meta_state state; /* its members, not what they point to */
    struct state_pg pgs[STATE_PGS_KEPT];
    struct state_change *changes;
    void *db;
    size_t db_len;
    uint64_t index, hash;
};

static uint8_t arena[META_COMMAND_ARENA] __attribute__((aligned(8)));

static void on_applied(void *arg, const uint8_t request_id[16], const struct meta_result *r)
{
    struct replica *p = arg;

    (void)request_id;
    check(r->code <= 0);
    check(memchr(r->message, 0, sizeof(r->message)) != NULL);
    check(r->code == 0 || r->message[0] != '\0');
    p->results++;
}

static void on_fatal(void *arg, const char *what, int error)
{
    struct replica *p = arg;

    check(what != NULL && error < 0);
    p->fatals++;
}

static void apply_command(struct replica *p, const struct meta_command *c)
{
    uint8_t buf[ENTRY_MAX];
    struct pack pack;

    pack_init(&pack, buf, sizeof(buf));
    meta_entry_begin(&pack);
    meta_command_encode(&pack, c);
    meta_entry_end(&pack, 1);
    check(!pack.failed);
    meta_state_apply(p->state, ++p->index, (struct slice){buf, pack.len});
}

static void populate(struct replica *p)
{
    static const char *const names[NODES] = {"a", "b", "c", "d"};
    struct meta_command init = {.kind = META_CLUSTER_INIT,
                                .cluster_init = {.uuid = {7}, .default_replicas = 7}};
    struct meta_command pool = {
        .kind = META_POOL_CREATE,
        .pool_create = {
            .name = "default", .replicas = 3, .min_size = 2, .pg_count = 4, .object_size = 131072}};
    struct meta_command image = {.kind = META_IMAGE_CREATE,
                                 .image_create = {.name = "disk", .size = 1 << 20}};
    struct meta_command volume = {.kind = META_VOLUME_CREATE,
                                  .volume_create = {.name = "g", .kind = MAP_VOLUME_FILES}};
    struct meta_command client = {.kind = META_CLIENT_ADD, .client_add = {.node = 1}};
    struct meta_command key = {
        .kind = META_S3_KEY_CREATE,
        .s3_key_create = {.user = "ann", .access_key = "key", .secret = "secret/secret"}};

    apply_command(p, &init);
    for (uint32_t i = 1; i <= NODES; i++) {
        struct meta_command node = {.kind = META_NODE_ADD, .node_add = {.name = names[i - 1]}};
        struct meta_command osd = {
            .kind = META_OSD_ADD,
            .osd_add = {.node = i, .store_uuid = {(uint8_t)i}, .size = 1ull << 34}};
        struct meta_command up = {
            .kind = META_OSD_UP,
            .osd_up = {.osd = i, .node = i, .incarnation = 1, .size = 1ull << 34}};
        apply_command(p, &node);
        apply_command(p, &osd);
        apply_command(p, &up);
    }
    apply_command(p, &pool);
    apply_command(p, &image);
    apply_command(p, &volume);
    apply_command(p, &client);
    apply_command(p, &key);
}

/* ---- A state for each input ---- */

/*
 * To make a state takes some hundred times as long as an input does. So two of each level are made once, and put
 * back before each input: the bytes of their databases too, which SQLite lets us have after a
 * restore. Its statements stay prepared.
 */
static void replica_open(struct replica *p, struct kept *k, uint32_t level)
{
    struct meta_state_env env = {on_applied, on_fatal, p, 0};

    check(meta_state_open(&env, &p->state) == 0);
    populate(p);
    if (level > META_LEVEL_FIRST)
        apply_command(
            p, &(struct meta_command){.kind = META_LEVEL_RAISE, .level_raise = {.level = level}});
    check(p->state->cluster.feature_level == level);
    check(meta_state_serialize(p->state, &k->db, &k->db_len) == 0);
    check(meta_state_restore(p->state, (struct slice){k->db, k->db_len}) == 0);
    k->state = *p->state;
    memcpy(k->pgs, p->state->pgs_kept, sizeof(k->pgs));
    k->changes = malloc((k->state.cluster.change_last + 1) * sizeof(*k->changes));
    check(k->changes != NULL && k->state.cluster.change_last < META_CHANGES_KEPT);
    memcpy(k->changes, p->state->changes, (k->state.cluster.change_last + 1) * sizeof(*k->changes));
    k->index = p->index;
    k->hash = meta_state_hash(p->state);
}

static void database_reset(sqlite3 *db, const struct kept *k)
{
    sqlite3_int64 size = 0;

    if (!sqlite3_get_autocommit(db)) /* an entry was refused in the middle */
        check(sqlite3_exec(db, "COMMIT", NULL, NULL, NULL) == SQLITE_OK);
    unsigned char *bytes = sqlite3_serialize(db, "main", &size, SQLITE_SERIALIZE_NOCOPY);
    check(bytes != NULL && (size_t)size >= k->db_len);
    memcpy(bytes, k->db, k->db_len);
    check(sqlite3_file_control(db, "main", SQLITE_FCNTL_RESET_CACHE, NULL) == SQLITE_OK);
}

static void replica_reset(struct replica *p, const struct kept *k)
{
    struct meta_state *s = p->state;
    struct meta_state now = *s;

    database_reset(s->db, k);
    *s = k->state;
    memcpy(s->queries, now.queries, sizeof(s->queries));
    memcpy(s->pgs_kept, k->pgs, sizeof(k->pgs));
    memcpy(s->changes, k->changes, (s->cluster.change_last + 1) * sizeof(*k->changes));
    *p = (struct replica){.state = s, .index = k->index};
}

/* How many commands the entry holds; -1: it is none. `huge`: one makes more PGs than a run has time
 * for. */
static int entry_read(struct slice bytes, bool *huge)
{
    struct meta_arena a = {arena, sizeof(arena), 0};
    struct meta_command c;
    struct unpack u;

    unpack_init(&u, bytes);
    uint32_t count = unpack_array(&u, META_BATCH_MAX);
    for (uint32_t i = 0; i < count; i++) {
        if (meta_command_decode(&u, &a, &c) != 0 || meta_command_level(&c) > META_LEVEL_LAST)
            return -1;
        *huge |= (c.kind == META_POOL_CREATE && c.pool_create.pg_count > 64) ||
                 (c.kind == META_CONVERT_BEGIN && c.convert_begin.pg_count > 64);
    }
    return u.failed || unpack_left(&u) >= 8 ? -1 : (int)count;
}

/* What was decoded is written as what decodes to the same. */
static void encode_again(struct slice bytes)
{
    static uint8_t once[1 << 18], twice[1 << 18];
    struct meta_arena a = {arena, sizeof(arena), 0};
    struct meta_command c;
    struct unpack u;
    struct pack p;

    unpack_init(&u, bytes);
    uint32_t count = unpack_array(&u, META_BATCH_MAX);
    for (uint32_t i = 0; i < count; i++) {
        check(meta_command_decode(&u, &a, &c) == 0);
        pack_init(&p, once, sizeof(once));
        meta_command_encode(&p, &c);
        check(!p.failed);
        size_t len = p.len;
        struct unpack again;
        unpack_init(&again, (struct slice){once, len});
        check(meta_command_decode(&again, &a, &c) == 0 && unpack_left(&again) == 0);
        pack_init(&p, twice, sizeof(twice));
        meta_command_encode(&p, &c);
        check(p.len == len && memcmp(once, twice, len) == 0);
    }
}

/* In a buffer of its own, so that a read beyond its end is one of memory that is not ours. */
static uint8_t *copy_of(const uint8_t *data, size_t len)
{
    uint8_t *copy = malloc(len + 1);

    check(copy != NULL);
    if (len > 0)
        memcpy(copy, data, len);
    return copy;
}

static void check_rows(struct replica *p)
{
    struct pack rows;
    struct map *map;

    pack_init_growing(&rows);
    meta_state_rows_all(p->state, &rows);
    check(map_build(NULL, (struct slice){rows.base, rows.len}, meta_state_revision(p->state),
                    &map) == 0);
    for (uint32_t i = 0; i < map->pgs_count; i++) {
        const struct map_pg *g = &map->pgs[i];
        check(g->primary == 0 || map_osd(map, g->primary)->up); /* apply_pg.c says so */
        check(map_pool(map, (uint32_t)(g->id >> 32)) != NULL);
        for (uint32_t k = 0; k < g->set_count && g->holders_count > 0; k++)
            check(map_pg_position(g, g->set[k]) < g->holders_count);
    }
    for (uint32_t i = 0; i < map->volumes_count; i++) {
        const struct map_image *image = map_image(map, map->volumes[i].image);
        check(image != NULL && image->volume == map->volumes[i].id);
    }
    for (uint32_t i = 0; i < map->exports_count; i++)
        check(map_volume(map, map->exports[i].volume) != NULL);
    map_free(map);
    pack_deinit(&rows);
}

/* ---- Commands from fields ---- */

struct input {
    const uint8_t *at, *end;
};

static uint8_t take(struct input *in)
{
    return in->at < in->end ? *in->at++ : 0;
}

/* Mostly small, so that it means something here; at times at the edge. */
static uint32_t take_number(struct input *in)
{
    uint8_t byte = take(in);

    if (byte < 0xf0)
        return byte % 8;
    return byte < 0xf8 ? (uint32_t)take(in) << 8 | take(in) : UINT32_MAX - (byte - 0xf8u);
}

static uint8_t take_set(struct input *in, uint32_t *set)
{
    uint8_t count = take(in) % (META_MEMBERS_MAX + 1);

    for (uint8_t i = 0; i < count; i++)
        set[i] = take_number(in);
    return count;
}

/* A change as the present primary would send it, then some of it spoilt. */
static void take_change(struct replica *p, struct input *in, struct meta_pg_change *c)
{
    struct map_pg g;
    struct map_osd o;

    *c = (struct meta_pg_change){.kind = (enum meta_pg_change_kind)(1 + take(in) % 6)};
    c->pg = 1ull << 32 | take(in) % 4;
    if (state_pg_get(p->state, c->pg, &g)) {
        c->epoch = g.epoch;
        c->primary = g.primary;
        c->set_count = g.set_count;
        memcpy(c->set, g.set, sizeof(c->set));
        c->primary_incarnation =
            state_osd_get(p->state, g.primary, &o) ? o.incarnation : take_number(in);
    }
    uint8_t spoil = take(in);
    if (spoil & 1)
        c->set_count = take_set(in, c->set);
    if (spoil & 2)
        c->joiners_count = take_set(in, c->joiners);
    if (spoil & 4)
        c->epoch += take(in) % 3 - 1u;
    if (spoil & 8)
        c->primary = take_number(in);
    if (spoil & 16)
        c->set_count = c->set_count > 0 ? c->set_count - 1 : 0;
    if (spoil & 32)
        c->positions_count = take_set(in, c->positions);
    c->osd_incarnation = 1 + take(in) % 4;
    c->version = (uint64_t)take(in) << 32 | take(in);
}

enum { LIST_MAX = 8 };

static uint64_t ticket_of(struct replica *p, uint64_t image)
{
    struct map_note note;
    struct map_image copy;

    if (!state_note_get(p->state, image, &note) || !state_image_get(p->state, note.copy, &copy))
        return 0;
    return convert_ticket(copy.id, copy.epoch);
}

static const char *const words[] = {"", "a", "disk", "default", "e/f", "bad name", "g"};

/* One of the words, or the key of a property. */
static const char *take_text(struct input *in)
{
    const uint8_t byte = take(in);
    const struct column *c = property_next(NULL);

    if (byte < 0x80)
        return words[byte % COUNT_OF(words)];
    for (int i = byte % 16; i > 0 && c != NULL; i--)
        c = property_next(c);
    return c != NULL ? c->property : "volume:g";
}

static void take_value(struct input *in, const struct meta_arg *f, char *base)
{
    void *at = base + f->offset;

    if (f->last_choice != 0) {
        *(uint32_t *)at = 1 + take(in) % f->last_choice;
    } else if (f->type == META_ARG_BOOL) {
        *(bool *)at = take(in) & 1;
    } else if (f->type == META_ARG_U32) {
        *(uint32_t *)at = take_number(in);
    } else if (f->type == META_ARG_U64) {
        const uint64_t number = take_number(in);
        *(uint64_t *)at = take(in) < 0xf0 ? number : number << 32 | number;
    } else if (f->type == META_ARG_ADDR) {
        *(struct loop_addr *)at = (struct loop_addr){.ip = {take(in)}, .port = take(in)};
    } else if (f->type == META_ARG_NETWORK) {
        *(struct map_network *)at = (struct map_network){.ip = {take(in)}, .bits = take(in) % 129};
    } else if (f->type == META_ARG_MEMBERS) {
        *(uint8_t *)(base + f->count_offset) = take_set(in, at);
    } else if (f->type == META_ARG_BYTES) {
        memset(at, take(in), f->size);
    } else {
        const char *text = take_text(in);
        *(const char **)at = strlen(text) < f->size ? text : "";
    }
}

/* The arguments of any command, by its description. */
static void take_args(struct input *in, const struct meta_command_type *type, char *args)
{
    static uint64_t memory[1024];
    char *items = (char *)memory;

    for (size_t n = 0; n < type->fields_count; n++) {
        const struct meta_arg *f = &type->fields[n];
        if (f->type != META_ARG_LIST) {
            take_value(in, f, args);
            continue;
        }
        const uint32_t count = take(in) % (LIST_MAX + 1u) % (f->size + 1);
        for (size_t i = 0; i < count; i++) {
            for (uint32_t k = 0; k < f->item_fields_count; k++)
                take_value(in, &f->item_fields[k], items + i * f->item_size);
        }
        memcpy(args + f->offset, &items, sizeof(items));
        memcpy(args + f->count_offset, &count, sizeof(count));
        items += (size_t)LIST_MAX * f->item_size;
    }
}

static void take_changes(struct replica *p, struct input *in, struct meta_pg_changes *a)
{
    static struct meta_pg_change changes[LIST_MAX];

    for (uint32_t i = 0; i < a->changes_count; i++)
        take_change(p, in, &changes[i]);
    a->changes = changes;
}

static void take_targets(struct input *in, struct meta_pg_targets *a)
{
    static struct meta_pg_target targets[LIST_MAX];

    for (uint32_t i = 0; i < a->targets_count; i++) {
        targets[i] = a->targets[i];
        targets[i].pg = 1ull << 32 | take_number(in);
    }
    a->targets = targets;
}

/* Arguments that small numbers would hardly ever get right. */
static void take_rare_args(struct replica *p, struct input *in, struct meta_command *c)
{
    if (c->kind == META_PG_CHANGE)
        take_changes(p, in, &c->pg_changes);
    else if (c->kind == META_PG_TARGET)
        take_targets(in, &c->pg_targets);
    else if (c->kind == META_CONVERT_COPIED)
        c->convert_copied.ticket = ticket_of(p, c->convert_copied.image);
    else if (c->kind == META_CONVERT_SWITCH)
        c->convert_switch.ticket = ticket_of(p, c->convert_switch.image);
    else if (c->kind == META_IMAGE_PROVISION || c->kind == META_IMAGE_RETIRE)
        command_put_number(c, "set", take(in) % 64);
    else if (c->kind == META_LEVEL_RAISE)
        c->level_raise.level = 0; /* a replica keeps the schema of its level */
    command_put_number(c, "pg_count", take(in) % 20);
    command_put_number(c, "object_size", 4096u << take(in) % 12);
    command_put_number(c, "size", (uint64_t)take_number(in) << take(in) % 48);
}

static void take_command(struct replica *p, struct input *in, struct meta_command *c)
{
    *c = (struct meta_command){.kind = (enum meta_kind)(1 + take(in) % META_KIND_LAST)};
    if (c->kind == META_STATE_HASH)
        c->kind = META_PG_CHANGE; /* a wrong hash stops a node, and should */
    c->request_id[0] = take(in) % 16;
    take_args(in, meta_command_type(c->kind), (char *)c + META_ARGS_OFFSET);
    take_rare_args(p, in, c);
    if (meta_command_level(c) > META_LEVEL_LAST)
        *c = (struct meta_command){.kind = META_LOOK}; /* no leader would propose it */
}

/* Every command makes an entry of its own. */
static void run_fields(struct replica *a, struct replica *b, struct input *in)
{
    static uint8_t buf[ENTRY_MAX];
    struct meta_command c;
    struct pack p;

    for (uint32_t commands = 1; in->at < in->end && commands < 64; commands++) {
        take_command(a, in, &c);
        pack_init(&p, buf, sizeof(buf));
        meta_entry_begin(&p);
        meta_command_encode(&p, &c);
        meta_entry_end(&p, 1);
        check(!p.failed);
        encode_again((struct slice){buf, p.len});
        meta_state_apply(a->state, ++a->index, (struct slice){buf, p.len});
        meta_state_apply(b->state, ++b->index, (struct slice){buf, p.len});
        check(a->fatals == 0 && a->results == commands);
    }
}

static void run_entries(struct replica *a, struct replica *b, struct input *in)
{
    uint32_t commands = 0;
    bool huge = false;

    while (in->end - in->at >= 2 && a->fatals == 0 && !huge) {
        size_t len = (size_t)take(in) | (size_t)take(in) << 8, left = (size_t)(in->end - in->at);
        len = len > left ? left : len;
        uint8_t *copy = copy_of(in->at, len);
        struct slice entry = {copy, len};
        in->at += len;
        int count = entry_read(entry, &huge);
        if (count >= 0)
            encode_again(entry);
        if (!huge) {
            meta_state_apply(a->state, ++a->index, entry);
            meta_state_apply(b->state, ++b->index, entry);
            commands += count < 0 ? 0 : (uint32_t)count;
            check(count < 0 ? a->fatals == 1 : a->fatals == 0 && a->results == commands);
        }
        free(copy);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct replica replicas[META_LEVEL_LAST][2];
    static struct kept kept[META_LEVEL_LAST][2];
    static uint32_t inputs;
    struct input in = {data, data + size};
    const uint32_t how = take(&in), at = how / 2 % META_LEVEL_LAST;
    struct replica *a = &replicas[at][0], *b = &replicas[at][1];

    for (uint32_t i = 0; inputs == 0 && i < 2 * META_LEVEL_LAST; i++)
        replica_open(&replicas[i / 2][i % 2], &kept[i / 2][i % 2], META_LEVEL_FIRST + i / 2);
    replica_reset(a, &kept[at][0]);
    replica_reset(b, &kept[at][1]);
    if (inputs++ % HASH_EVERY == 0)
        check(meta_state_hash(a->state) == kept[at][0].hash &&
              meta_state_hash(b->state) == kept[at][0].hash);
    if (how & 1)
        run_entries(a, b, &in);
    else
        run_fields(a, b, &in);
    if (a->fatals == 0) {
        check_rows(a);
        check(meta_state_hash(a->state) == meta_state_hash(b->state));
    }
    return 0;
}
