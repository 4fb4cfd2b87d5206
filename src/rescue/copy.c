#include "rescue/copy.h"

#include <errno.h>
#include <stdlib.h>

#include "meta/map/diff.h"

static void put_rows(struct pack *p, const struct map *before, const struct map *map)
{
    for (enum meta_table table = META_TABLE_CLUSTER; table <= META_TABLE_LAST; table++) {
        if (table != META_TABLE_CLIENT)
            map_diff(before, map, table, p);
    }
}

int rescue_copy_seal_base(const uint8_t public_key[RECOVERY_KEY_SIZE], const struct map *map,
                          struct box *out)
{
    struct pack p;

    pack_init_growing(&p);
    put_rows(&p, NULL, map);
    const int result = box_seal(public_key, (struct slice){p.base, p.len}, out);
    pack_deinit(&p);
    return result;
}

int rescue_copy_seal_head(const uint8_t public_key[RECOVERY_KEY_SIZE], const struct map *base_map,
                          struct slice base, const struct map *map,
                          const struct copy_secrets *secrets, struct box *out)
{
    char keys[KEYS_TEXT];
    struct pack p;

    keys_put(&secrets->keys, keys);
    pack_init_growing(&p);
    pack_bin(&p, base.base, BOX_HEADER);
    pack_u64(&p, secrets->history);
    pack_u64(&p, map->revision);
    pack_bin(&p, secrets->secret, sizeof(secrets->secret));
    pack_str(&p, keys);
    put_rows(&p, base_map, map);
    const int result = p.len <= COPY_CHANGES_MAX
                           ? box_seal(public_key, (struct slice){p.base, p.len}, out)
                           : -EFBIG;
    explicit_bzero(keys, sizeof(keys));
    explicit_bzero(p.base, p.len);
    pack_deinit(&p);
    return result;
}

static int build_map(const struct rescue_key *key, struct slice base, struct slice changes,
                     uint64_t revision, const struct map **out)
{
    struct map *first, *map;
    struct box rows;

    if (box_open(key, base, &rows) < 0)
        return -EBADMSG;
    int result = map_build(NULL, box_slice(rows), revision, &first);
    free(rows.bytes);
    if (result == 0) {
        result = map_build(first, changes, revision, &map);
        map_free(first);
    }
    if (result != 0) /* it is authentic, so these are rows of a later release */
        return -ENOTSUP;
    if (map->level > META_LEVEL_LAST) {
        map_free(map);
        return -ENOTSUP;
    }
    *out = map;
    return 0;
}

int rescue_copy_open(const struct rescue_key *key, struct slice head, struct slice base,
                     struct copy_secrets *secrets, const struct map **map)
{
    uint8_t base_header[BOX_HEADER];
    char keys[KEYS_TEXT];
    struct box plain;
    struct unpack u;
    int result = box_open(key, head, &plain);

    if (result < 0)
        return result;
    unpack_init(&u, box_slice(plain));
    unpack_bin_exact(&u, base_header, sizeof(base_header));
    secrets->history = unpack_u64(&u, UINT64_MAX);
    const uint64_t revision = unpack_u64(&u, UINT64_MAX);
    unpack_bin_exact(&u, secrets->secret, sizeof(secrets->secret));
    unpack_text(&u, keys, sizeof(keys));
    if (u.failed || !keys_get(keys, &secrets->keys) || base.len < BOX_HEADER ||
        memcmp(base.base, base_header, BOX_HEADER) != 0)
        result = -EBADMSG;
    else
        result = build_map(key, base, (struct slice){u.at, unpack_left(&u)}, revision, map);
    explicit_bzero(keys, sizeof(keys));
    explicit_bzero(plain.bytes, plain.len);
    free(plain.bytes);
    return result;
}
