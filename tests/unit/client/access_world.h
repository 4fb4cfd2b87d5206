/* The world of meta_images_world.h with a second node, and the rights that its maps give. */

#ifndef TESTS_CLIENT_ACCESS_WORLD_H
#define TESTS_CLIENT_ACCESS_WORLD_H

#include "tests/unit/meta/meta_images_world.h"

#include "base/text.h"
#include "client/access.h"

#define TRY(w, ...) apply(w, &(struct meta_command){.kind = __VA_ARGS__})
#define OK(w, ...)  assert_int_equal(TRY(w, __VA_ARGS__), 0)

enum { QEMU = 107, NOBODY = 65534 };

/* It is valid until the next call. */
static inline const struct map *map_of(struct world *w)
{
    static struct map *map;
    struct pack rows;

    if (map != NULL)
        map_free(map);
    pack_init_growing(&rows);
    meta_state_rows_all(w->state, &rows);
    assert_int_equal(map_build(NULL, (struct slice){rows.base, rows.len}, 1, &map), 0);
    pack_deinit(&rows);
    return map;
}

static inline struct loop_addr address_of(const char *ip)
{
    struct map_network network;
    struct loop_addr address = {.port = 5};

    assert_null(map_network_parse(ip, &network));
    memcpy(address.ip, network.ip, sizeof(address.ip));
    return address;
}

/* Node "n" at 10.0.0.1 is the gateway, node "m" is at 10.0.0.2, and there is an image "vm". */
static inline void rules_world_open(struct world *w, uint32_t level)
{
    world_open_at(w, level);
    OK(w, META_NODE_SET,
       .node_set = {.node = 1,
                    .incarnation = 2,
                    .join_id = {1},
                    .location = "",
                    .addr = address_of("10.0.0.1")});
    OK(w, META_NODE_ADD, .node_add = {.name = "m", .join_id = {2}, .addr = address_of("10.0.0.2")});
    assert_int_equal(image_create(w, "vm"), 0);
}

static inline struct access_visitor host_at(const char *ip)
{
    return (struct access_visitor){.address = address_of(ip)};
}

/* Over loopback. */
static inline struct access_visitor local_user(uint32_t uid)
{
    return (struct access_visitor){.address = address_of("127.0.0.1"),
                                   .ident = {uid == 0 ? IDENT_HOST : IDENT_USER, .uid = uid}};
}

static inline enum access_right right_of(struct world *w, const char *name, struct access_visitor v)
{
    return access_peer_right(map_of(w), image(w, name).id, 1, &v);
}

/* `right` is "rw", "ro" or "no", or empty to remove the rule. */
static inline void allow(struct world *w, const char *name, const char *who, const char *right)
{
    struct map_rule r = {.id = image(w, name).id << 32};
    enum access_right parsed = ACCESS_NONE;
    struct map_setting t;

    assert_null(rule_who_parse(map_of(w), who, &r.who));
    assert_true(right[0] == '\0' || rule_right_of_word(right, &parsed));
    r.right = (uint8_t)parsed;
    rule_to_setting(&r, &t);
    if (meta_state_level(w->state) < META_LEVEL_GRANTS)
        OK(w, META_SETTING_SET, .setting_set = {.name = t.name, .value = right});
    else
        OK(w, META_RULE_SET, .rule_set = meta_rule_set_of(&r, right[0] == '\0'));
}

static inline void set_nbd_allow(struct world *w, const char *value)
{
    OK(w, META_SETTING_SET, .setting_set = {.name = "config.nbd.allow", .value = value});
}

#endif /* TESTS_CLIENT_ACCESS_WORLD_H */
