#include "node/security/master_keys.h"

#include <string.h>

#include "base/text.h"
#include "meta/map/map_backup.h"
#include "meta/s3.h"
#include "node/internal.h"
#include "rescue/box.h"

static const char *const names[MASTER_KEY_KINDS] = {DISK_MASTER_SETTING, S3_MASTER_SETTING};

static const struct map_master_key *key_of_rotation(const struct map *map, const char *name,
                                                    const char *rotation)
{
    for (uint32_t i = 0; i < map->master_keys_count; i++) {
        const struct map_master_key *k = &map->master_keys[i];
        if (strcmp(k->name, name) == 0 && strcmp(k->rotation, rotation) == 0)
            return k;
    }
    return NULL;
}

static void change_on_done(struct meta_call *call)
{
    container_of(call, struct master_key_change, call)->is_busy = false;
}

static void change_submit(struct node *n, struct master_key_change *c,
                          const struct meta_command *command)
{
    struct meta_access *access = meta_access(n->meta);
    struct loop *loop = n->control.loop;

    c->is_busy = true;
    c->call = (struct meta_call){.loop = loop,
                                 .command = *command,
                                 .deadline_ns = loop_now(loop) + NODE_COMMAND_MS * NS_PER_MS,
                                 .done = change_on_done};
    access->submit(access, &c->call);
}

bool node_master_keys_prepare(struct node *n, const struct map *map, const char *rotation)
{
    const struct keys *keys = &n->rotation.keys;
    bool is_done = true;

    check(keys_done(keys, rotation) >= KEYS_USE);
    for (uint32_t i = 0; i < MASTER_KEY_KINDS && map->level >= META_LEVEL_NEW_KEYS; i++) {
        struct master_key_change *c = &n->rotation.changes[i];
        if (map_setting(map, names[i]) == NULL || key_of_rotation(map, names[i], rotation) != NULL)
            continue;
        is_done = false;
        if (c->is_busy)
            continue;
        master_key_create(n->control.loop, keys, names[i], c->sealed);
        str_copy(c->rotation, sizeof(c->rotation), rotation);
        change_submit(
            n, c,
            &(struct meta_command){.kind = META_MASTER_KEY_PUT,
                                   .master_key_put = {master_key_id(keys, names[i], c->sealed),
                                                      names[i], c->sealed, "", c->rotation}});
    }
    return is_done;
}

bool node_master_keys_switch(struct node *n, const struct map *map, const char *rotation)
{
    bool is_done = true;

    for (uint32_t i = 0; i < MASTER_KEY_KINDS; i++) {
        struct master_key_change *c = &n->rotation.changes[i];
        const struct map_master_key *next = key_of_rotation(map, names[i], rotation);
        const struct map_setting *current = map_setting(map, names[i]);
        if (next == NULL || !next->is_next || current == NULL)
            continue;
        is_done = false;
        if (c->is_busy)
            continue;
        str_copy(c->sealed, sizeof(c->sealed), current->value);
        const uint64_t was_key = master_key_id(&n->rotation.keys, names[i], c->sealed);
        change_submit(n, c,
                      &(struct meta_command){.kind = META_MASTER_KEY_USE,
                                             .master_key_use = {next->id, was_key, c->sealed}});
    }
    return is_done;
}

/* A target's secret begins with its key, in hex. */
static bool target_has_key(const struct node *n, const struct map_backup_target *t,
                           const uint8_t public_key[RECOVERY_KEY_SIZE])
{
    char plain[SEAL_LONG_PLAIN_MAX + 1] = "";
    struct backup_key key;
    struct rescue_key derived = {0};

    const bool is_open = seal_open(&n->rotation.keys, t->name, t->sealed, plain, sizeof(plain));
    plain[2 * sizeof(key.bytes)] = '\0';
    if (is_open && hex_decode(plain, key.bytes, sizeof(key.bytes)))
        rescue_key_derive(&key, &derived);
    const bool has_key = memcmp(derived.public_key, public_key, RECOVERY_KEY_SIZE) == 0;
    explicit_bzero(plain, sizeof(plain));
    explicit_bzero(&key, sizeof(key));
    explicit_bzero(&derived, sizeof(derived));
    return has_key;
}

bool node_recovery_key_is_stored(void *node)
{
    const struct node *n = node;
    const struct map *map = meta_map(n->meta);
    uint8_t public_key[RECOVERY_KEY_SIZE];

    if (map == NULL || !recovery_key_get(map, public_key))
        return false;
    for (uint32_t i = 0; i < map->backup_targets_count; i++) {
        if (target_has_key(n, &map->backup_targets[i], public_key))
            return true;
    }
    return false;
}
