/*
 * Commands about hosts (nodes and client hosts) and the keys by which they authenticate.
 *
 * 1. A key belongs to one host, and a name to one node or client host.
 * 2. A signed join token is valid only while its issuer's key belongs to a node.
 * 3. Once host keys are enforced, a new key is accepted only with such a token, or as the successor
 *    of a listed key.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/text.h"
#include "meta/apply/apply_rule.h"
#include "meta/level_replay.h"
#include "meta/state/state_internal.h"
#include "net/token.h"

static bool is_enforced(struct meta_state *s)
{
    struct map_setting setting;

    return state_setting_by_name(s, META_ENFORCED_SETTING, &setting);
}

static void enforce(struct meta_state *s, uint64_t time_ms)
{
    apply_setting_put(s, &(struct meta_setting_set){.name = META_ENFORCED_SETTING, .value = "1"},
                      time_ms);
}

static bool host_find(struct meta_state *s, uint32_t id, struct map_host_key *out,
                      struct meta_result *r)
{
    if (state_host_get(s, id, out))
        return true;
    meta_refuse(r, -ENOENT, REASON_HOST_MISSING, "there is no such host");
    return false;
}

static bool key_is_available(struct meta_state *s, const uint8_t *key, uint32_t host,
                             struct meta_result *r)
{
    struct map_host_key owner;

    if (fingerprint_is_set(key) && state_host_by_key(s, key, &owner) && owner.id != host)
        meta_refuse(r, -EINVAL, REASON_IDENTITY_CONFLICT, "another host has this key");
    return r->code == 0;
}

static void set_scope(char dst[HOST_SCOPE_MAX], const char *text)
{
    memset(dst, 0, HOST_SCOPE_MAX);
    str_copy(dst, HOST_SCOPE_MAX, text);
}

/* ---- Joining ---- */

/* `known` is the host that has the joiner's key, or 0. Each returns the host's ID, or refuses. */
static uint32_t join_node(struct meta_state *s, const struct meta_command *c, uint32_t known,
                          struct meta_result *r)
{
    const struct meta_host_join *a = &c->host_join;
    struct meta_node_add add = {.name = a->name, .location = "", .addr.port = (uint16_t)a->port};
    struct state_node node, namesake;
    const bool is_repeated = state_node_by_join(s, a->join_id, &node);

    if (known != (is_repeated ? node.map.id : 0)) {
        meta_refuse(r, -EINVAL, REASON_IDENTITY_CONFLICT,
                    "this join began with another key: use an empty directory");
        return 0;
    }
    if (is_repeated && state_node_by_name(s, a->name, &namesake) && namesake.map.id != known) {
        meta_refuse(r, -EEXIST, REASON_NAME_TAKEN, "there is a node named %.64s already", a->name);
        return 0;
    }
    memcpy(add.addr.ip, a->ip, sizeof(a->ip));
    memcpy(add.join_id, a->join_id, sizeof(a->join_id));
    apply_node_add(s, &(struct meta_command){.node_add = add}, r);
    return (uint32_t)r->id;
}

static uint32_t join_client(struct meta_state *s, const struct meta_host_join *a, uint32_t known,
                            struct meta_result *r)
{
    struct state_node node;
    struct map_pool pool;

    if (state_node_by_name(s, a->name, &node)) {
        meta_refuse(r, -EEXIST, REASON_NAME_TAKEN, "there is a node named %.64s already", a->name);
    } else if (known != 0) {
        if (!host_is_client(known))
            meta_refuse(r, -EINVAL, REASON_IDENTITY_CONFLICT, "another host has this key");
    } else if (a->pool != NULL && a->pool[0] != '\0' && !state_pool_by_name(s, a->pool, &pool)) {
        meta_refuse(r, -ENOENT, REASON_POOL_MISSING,
                    "its token is for the pool %.64s, which does not exist", a->pool);
    } else if (state_count(s, META_TABLE_HOST) >=
               state_count(s, META_TABLE_NODE) + META_CLIENT_HOSTS_MAX) {
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED, "a cluster has at most %d client hosts",
                    META_CLIENT_HOSTS_MAX);
    } else if (apply_has_numbers(s, HOST_CLIENT_BASE + 1, r)) {
        state_cluster_changed(s);
        return HOST_CLIENT_BASE + (uint32_t)++s->cluster.image_last;
    }
    return known;
}

static void put_joiner(struct meta_state *s, const struct meta_command *c, uint32_t id)
{
    const struct meta_host_join *a = &c->host_join;
    struct map_host_key h = {.id = id, .added_ms = c->time_ms};

    memcpy(h.key, a->key, sizeof(h.key));
    if (a->is_client) {
        str_copy(h.name, sizeof(h.name), a->name);
        memcpy(h.ip, a->ip, sizeof(h.ip));
        set_scope(h.pool, a->pool);
        set_scope(h.prefix, a->prefix);
        h.read_only = a->read_only;
    }
    state_host_put(s, &h);
}

void apply_host_join(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_host_join *a = &c->host_join;
    char token[NET_TOKEN_NAME], setting[META_NAME_MAX], owner[HOST_FINGERPRINT_TEXT];
    struct map_host_key h;
    struct map_setting used;
    const uint32_t known = state_host_by_key(s, a->key, &h) ? h.id : 0;

    net_token_name(a->token, token);
    meta_token_setting(token, setting);
    hex_encode(a->key, sizeof(a->key), owner, sizeof(owner));
    if (!state_host_by_key(s, a->issuer, &h) || host_is_client(h.id))
        meta_refuse(r, -EACCES, REASON_TOKEN_NOT_VALID,
                    "the node that made this token was removed, or has a new key");
    else if (state_setting_by_name(s, setting, &used) &&
             (known == 0 || strcmp(used.value, owner) != 0))
        meta_refuse(r, -EACCES, REASON_TOKEN_NOT_VALID, "this token has been used or revoked");
    else if (state_host_by_name(s, a->name, &h) && h.id != known)
        meta_refuse(r, -EEXIST, REASON_NAME_TAKEN, "there is a host named %.64s already", a->name);
    if (r->code != 0)
        return;
    const uint32_t id = a->is_client ? join_client(s, a, known, r) : join_node(s, c, known, r);
    if (r->code != 0)
        return;
    if (known == 0) /* a repeated join restores no rights that were taken away since */
        put_joiner(s, c, id);
    if (a->token != 0)
        apply_setting_put(s,
                          &(struct meta_setting_set){.name = setting,
                                                     .value = owner,
                                                     .until_ms = meta_token_kept_ms(a->token)},
                          c->time_ms);
    r->id = id;
}

/* ---- Keys ---- */

void apply_host_register(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_host_register *a = &c->host_register;
    struct map_host_key h = {.id = a->node, .added_ms = c->time_ms};
    struct state_node node;

    if (!state_node_get(s, a->node, &node)) {
        meta_refuse(r, -ENOENT, REASON_NODE_MISSING, "there is no node.%u", a->node);
    } else if (is_enforced(s)) {
        meta_refuse(r, -EACCES, REASON_NOT_PERMITTED,
                    "host keys are enforced: a new key needs a join or a rekey");
    } else if (key_is_available(s, a->key, a->node, r)) {
        memcpy(h.key, a->key, sizeof(h.key));
        state_host_put(s, &h);
        if (a->is_new_cluster && state_count(s, META_TABLE_NODE) == 1)
            enforce(s, c->time_ms);
        r->id = h.id;
    }
}

void apply_host_rekey(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_host_rekey *a = &c->host_rekey;
    struct map_host_key h;

    if (!host_find(s, a->host, &h, r) || !key_is_available(s, a->next_key, h.id, r))
        return;
    if (!fingerprint_equal(a->key, h.key) && !fingerprint_equal(a->key, h.next_key)) {
        meta_refuse(r, -EINVAL, REASON_IDENTITY_CONFLICT,
                    "the cluster lists another key for this host");
        return;
    }
    memcpy(h.key, a->key, sizeof(h.key));
    memcpy(h.next_key, a->next_key, sizeof(h.next_key));
    state_host_put(s, &h);
    r->id = h.id;
}

void apply_host_enforce(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    if (is_enforced(s))
        return;
    if (state_count(s, META_TABLE_NODE) != c->host_enforce.nodes_count ||
        state_nodes_without_key(s) > 0)
        meta_refuse(r, -ESTALE, REASON_CHANGED_MEANWHILE,
                    "another node has come or gone meanwhile: try again");
    else
        enforce(s, c->time_ms);
}

/* ---- Rights ---- */

void apply_host_set(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_host_set *a = &c->host_set;
    struct map_host_key h;

    if (!host_find(s, a->host, &h, r))
        return;
    if (a->sets_pool)
        set_scope(h.pool, a->pool);
    if (a->sets_prefix)
        set_scope(h.prefix, a->prefix);
    if (a->sets_read_only)
        h.read_only = a->read_only;
    state_host_put(s, &h);
    apply_scope_check_host(s, h.id);
    r->id = h.id;
}

void apply_host_move(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct map_host_key h;

    if (!host_find(s, c->host_move.host, &h, r))
        return;
    memcpy(h.ip, c->host_move.ip, sizeof(h.ip));
    state_host_put(s, &h);
    r->id = h.id;
}

void apply_host_revoke(struct meta_state *s, uint32_t host)
{
    struct map_host_key h;
    struct state_client client;
    uint32_t count;

    if (s->cluster.feature_level < META_LEVEL_HOSTS)
        return;
    uint64_t *clients = host_is_client(host) ? state_clients_of_host(s, host, &count)
                                             : state_session_clients_of_host(s, host, &count);
    apply_attachments_drop_host(s, host);
    apply_writers_of_removed(s, host);
    apply_rules_of_removed(s, host);
    for (uint32_t i = 0; i < count; i++) {
        if (state_client_get(s, clients[i], &client))
            state_client_delete(s, clients[i]);
    }
    free(clients);
    if (state_host_get(s, host, &h))
        state_host_delete(s, host);
}

void apply_host_remove(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct map_host_key h;

    if (!host_find(s, c->host_remove.host, &h, r))
        return;
    apply_host_revoke(s, h.id);
    r->id = h.id;
}
