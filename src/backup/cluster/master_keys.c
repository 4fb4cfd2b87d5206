#include "backup/cluster/master_keys.h"

#include <string.h>

#include "base/text.h"
#include "meta/level.h"
#include "meta/s3.h"

#define CURRENT_KEY "s3_master_key"
#define OTHER_KEYS  "s3_other_master_keys"

/* The current key comes first. NULL: there are no more. */
static const char *sealed_key_at(const json_t *config, size_t index)
{
    return json_string_value(index == 0
                                 ? json_object_get(config, CURRENT_KEY)
                                 : json_array_get(json_object_get(config, OTHER_KEYS), index - 1));
}

/* False: `from` does not open it. */
static bool reseal(const struct keys *from, const char *sealed, const uint8_t to[32],
                   char dst[SEAL_LONG_TEXT])
{
    char phrase[SEAL_PLAIN_MAX + 1];
    const bool is_open =
        seal_is_text(sealed) && seal_open(from, S3_MASTER_SETTING, sealed, phrase, sizeof(phrase));

    if (is_open)
        describe_seal(to, S3_MASTER_SETTING, phrase, dst);
    explicit_bzero(phrase, sizeof(phrase));
    return is_open;
}

/* Also a next key: a recovered state may have missed the switch to it, though objects have it. */
int master_keys_describe(const struct worker *w, json_t *config, struct problem *p)
{
    const struct map *m = worker_map(w);
    char sealed[SEAL_LONG_TEXT];

    for (uint32_t i = 0; i < m->master_keys_count; i++) {
        const struct map_master_key *k = &m->master_keys[i];
        if (strcmp(k->name, S3_MASTER_SETTING) != 0)
            continue;
        if (!reseal(&w->io.way.keys, k->sealed, w->key.bytes, sealed))
            return problem_set(p, PROBLEM_FAILED, "key_not_readable",
                               "a former S3 master key is not sealed with this node's secret");
        if (json_object_get(config, OTHER_KEYS) == NULL)
            json_object_set_new(config, OTHER_KEYS, json_array());
        json_array_append_new(json_object_get(config, OTHER_KEYS), json_string(sealed));
    }
    return 0;
}

void master_keys_of_point(const json_t *config, const struct backup_key *repository_key,
                          struct master_keyring *ring)
{
    struct master_key key;
    struct keys keys;
    const char *sealed;

    keys_init(&keys, repository_key->bytes);
    for (size_t i = 0; (sealed = sealed_key_at(config, i)) != NULL; i++) {
        if (master_key_open(&keys, S3_MASTER_SETTING, sealed, &key))
            master_keyring_add(ring, master_key_id(&keys, S3_MASTER_SETTING, sealed), &key);
    }
    explicit_bzero(&key, sizeof(key));
    explicit_bzero(&keys, sizeof(keys));
}

bool master_keys_are_related(const struct worker *w, const json_t *config, const json_t *other)
{
    struct master_keyring these = {NULL}, those = {NULL};
    bool are_related = false;

    master_keys_of_point(config, &w->key, &these);
    master_keys_of_point(other, &w->key, &those);
    for (const struct master_keyring_link *k = master_keyring_first(&these); k != NULL; k = k->next)
        are_related |= master_keyring_has(&those, k->id);
    master_keyring_free(&these);
    master_keyring_free(&those);
    return are_related;
}

/* ---- Installing ---- */

static uint64_t id_in_cluster(const struct worker *w, const char *sealed)
{
    return master_key_id(&w->io.way.keys, S3_MASTER_SETTING, sealed);
}

static bool has_row(const struct map *m, uint64_t id)
{
    for (uint32_t i = 0; i < m->master_keys_count; i++) {
        if (m->master_keys[i].id == id)
            return true;
    }
    return false;
}

static int import_key(const struct worker *w, const char *described, char dst[SEAL_LONG_TEXT],
                      struct problem *p)
{
    struct keys keys;

    keys_init(&keys, w->key.bytes);
    const bool is_open = reseal(&keys, described, keys_shown(&w->io.way.keys), dst);
    explicit_bzero(&keys, sizeof(keys));
    return is_open ? 0
                   : backup_fail(p, BACKUP_DAMAGED,
                                 "the restore point has an invalid secret for " S3_MASTER_SETTING);
}

static int keep_key(struct worker *w, const char *sealed, struct problem *p)
{
    return worker_command(
        w,
        (struct meta_command){
            .kind = META_MASTER_KEY_PUT,
            .master_key_put = {id_in_cluster(w, sealed), S3_MASTER_SETTING, sealed, "", ""}},
        p);
}

int master_keys_install(struct worker *w, const json_t *config, char current[SEAL_LONG_TEXT],
                        struct problem *p)
{
    char sealed[SEAL_LONG_TEXT];
    const char *described = sealed_key_at(config, 0);

    current[0] = '\0';
    if (described == NULL)
        return 0;
    if (import_key(w, described, current, p) < 0)
        return -1;
    const uint64_t id = id_in_cluster(w, current);
    for (size_t i = 1; (described = sealed_key_at(config, i)) != NULL; i++) {
        if (import_key(w, described, sealed, p) < 0 ||
            (id_in_cluster(w, sealed) != id && keep_key(w, sealed, p) < 0))
            return -1;
    }
    const struct map *m = worker_map(w);
    const struct map_setting *own = map_setting(m, S3_MASTER_SETTING);
    const uint64_t own_id = own != NULL ? id_in_cluster(w, own->value) : 0;
    if (own_id == 0 || m->level < META_LEVEL_NEW_KEYS)
        return 0;
    if (own_id == id || has_row(m, id)) {
        current[0] = '\0';
        return 0;
    }
    str_copy(sealed, sizeof(sealed), own->value); /* buckets in the trash may need it */
    return keep_key(w, sealed, p);
}
