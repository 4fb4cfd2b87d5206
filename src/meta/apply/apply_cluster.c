/* Commands about the cluster itself, its nodes and the clients. */

#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/text.h"
#include "meta/host_gate.h"
#include "meta/level_replay.h"
#include "meta/state/state_internal.h"

static bool is_zero16(const uint8_t id[16])
{
    static const uint8_t zero[16];
    return memcmp(id, zero, 16) == 0;
}

void apply_cluster_init(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_cluster_init *a = &c->cluster_init;

    if (is_zero16(a->uuid) || a->default_replicas < 1 || a->default_replicas > META_REPLICAS_MAX) {
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                    "a cluster needs an id and 1 to %d replicas", META_REPLICAS_MAX);
        return;
    }
    if (!is_zero16(s->cluster.uuid)) {
        if (memcmp(s->cluster.uuid, a->uuid, 16) != 0)
            meta_refuse(r, -EEXIST, REASON_IDENTITY_CONFLICT, "this is another cluster already");
        return;
    }
    memcpy(s->cluster.uuid, a->uuid, 16);
    s->cluster.default_replicas = a->default_replicas;
    state_cluster_changed(s);
}

/* ---- Nodes ---- */

/*
 * The row that a join is about, or a new one (id 0). False: the name is another's. Whoever has
 * started under a name keeps it. A number that nobody ever started under is free: its join was
 * given up, and who comes with its name has it. The first node's own row (its join_id is the
 * cluster's id) is never given away. The other way round, a join that comes again under another
 * name is still the same one.
 */
static bool find_joiner(struct meta_state *s, const struct meta_node_add *a, struct state_node *n)
{
    bool is_named = !is_zero16(a->join_id);

    if (state_node_by_name(s, a->name, n))
        return n->map.incarnation == 0 && is_named &&
               memcmp(n->join_id, s->cluster.uuid, sizeof(n->join_id)) != 0;
    if (!is_named || !state_node_new_by_join(s, a->join_id, n))
        memset(n, 0, sizeof(*n));
    return true;
}

/* A node that has had a number: it still has that, whatever it is called now, or was removed. The
 * one that began the cluster comes here at each start. */
static bool is_known(struct meta_state *s, const struct meta_node_add *a, struct meta_result *r)
{
    struct state_node n;

    if (!is_zero16(a->join_id) && state_node_by_join(s, a->join_id, &n) && n.map.incarnation > 0)
        r->id = n.map.id;
    else if (memcmp(a->join_id, s->cluster.uuid, 16) == 0 && s->cluster.node_last > 0)
        meta_refuse(r, -ENOENT, REASON_HOST_REMOVED, "this node was removed from the cluster");
    else
        return false;
    return true;
}

/* A token for one join: has another one used it, or is it revoked? */
static bool token_is_free(struct meta_state *s, const struct meta_node_add *a,
                          struct meta_result *r)
{
    char name[META_NAME_MAX], owner[2 * sizeof(a->join_id) + 1];
    struct map_setting t;

    meta_token_setting(a->token_name, name);
    hex_encode(a->join_id, sizeof(a->join_id), owner, sizeof(owner));
    if (state_setting_by_name(s, name, &t) && strcmp(t.value, owner) != 0)
        meta_refuse(r, -EACCES, REASON_TOKEN_NOT_VALID, "this token has been used or revoked");
    return r->code == 0;
}

static void use_token(struct meta_state *s, const struct meta_command *c)
{
    const struct meta_node_add *a = &c->node_add;
    char name[META_NAME_MAX], owner[2 * sizeof(a->join_id) + 1];
    const struct meta_setting_set used = {
        .name = name, .value = owner, .until_ms = a->token_kept_ms};

    meta_token_setting(a->token_name, name);
    hex_encode(a->join_id, sizeof(a->join_id), owner, sizeof(owner));
    apply_setting_put(s, &used, c->time_ms);
}

void apply_node_add(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_node_add *a = &c->node_add;
    struct state_node n;
    const char *location = a->location[0] != '\0' ? a->location : a->name;

    if (!name_is_valid(a->name) || !name_is_valid(location)) {
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                    "not a valid name or location for a node");
        return;
    }
    if (!is_zero16(a->join_id) && state_node_by_name(s, a->name, &n) &&
        memcmp(n.join_id, a->join_id, sizeof(n.join_id)) == 0) {
        r->id = n.map.id;
        return;
    }
    if (a->token_kept_ms != 0 && !token_is_free(s, a, r))
        return;
    if (s->cluster.feature_level >= META_LEVEL_LEAVING && is_known(s, a, r))
        return;
    if (!find_joiner(s, a, &n)) {
        meta_refuse(r, -EEXIST, REASON_NAME_TAKEN, "a node named %.64s already exists", a->name);
        return;
    }
    if (n.map.id == 0 && s->cluster.node_last >= META_NODES_MAX) {
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED, "a cluster has at most %d nodes",
                    META_NODES_MAX);
        return;
    }
    if (n.map.id == 0) {
        n.map.id = ++s->cluster.node_last;
        if (s->cluster.feature_level >= META_LEVEL_LEAVING)
            state_cluster_changed(s);
    }
    memset(n.map.name, 0, sizeof(n.map.name));
    memset(n.map.location, 0, sizeof(n.map.location));
    str_copy(n.map.name, sizeof(n.map.name), a->name);
    str_copy(n.map.location, sizeof(n.map.location), location);
    n.map.addr = a->addr;
    memcpy(n.join_id, a->join_id, sizeof(n.join_id));
    state_node_put(s, &n);
    r->id = n.map.id;
    if (a->token_kept_ms != 0)
        use_token(s, c);
}

/* Clients of an older life of the node can never speak again: whoever holds their id is refused.
 * An id that was given and has no row is fenced (map_client_is_fenced). */
static void fence_clients(struct meta_state *s, uint32_t node, uint32_t incarnation)
{
    uint32_t count;
    uint64_t *ids = state_clients_before(s, node, incarnation, &count);

    for (uint32_t i = 0; i < count; i++)
        state_client_delete(s, ids[i]);
    free(ids);
}

/* A new life of the node's process: the old one is gone, and with it what its OSDs granted, also of
 * those that were taken for down before. All are marked first, so that none inherits from another.
 */
static void end_osds(struct meta_state *s, uint32_t node, uint64_t time_ms)
{
    uint32_t count;
    struct map_osd *osds = state_osds(s, &count);

    for (uint32_t i = 0; i < count; i++) {
        struct map_osd o = osds[i];
        if (o.node != node || (!o.up && o.dead_incarnation == o.incarnation))
            continue;
        if (o.up)
            o.down_since_ms = time_ms;
        o.up = false;
        o.dead_incarnation = o.incarnation;
        state_osd_put(s, &o);
    }
    for (uint32_t i = 0; i < count; i++) {
        if (osds[i].node == node && osds[i].up)
            apply_primary_lost(s, osds[i].id);
    }
    free(osds);
}

void apply_node_set(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_node_set *a = &c->node_set;
    struct state_node n, old;

    if (!state_node_get(s, a->node, &n)) {
        meta_refuse(r, -ENOENT, REASON_NODE_MISSING, "there is no node.%u", a->node);
        return;
    }
    if (a->location[0] != '\0' && !name_is_valid(a->location)) {
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid location");
        return;
    }
    if (!is_zero16(a->join_id) && memcmp(n.join_id, a->join_id, sizeof(n.join_id)) != 0) {
        meta_refuse(r, -EEXIST, REASON_IDENTITY_CONFLICT,
                    "node.%u belongs to another directory: this one's join was aborted, and "
                    "its name taken over. Join again under another name",
                    a->node);
        return;
    }
    if (a->incarnation < n.map.incarnation) {
        meta_refuse(r, -ESTALE, REASON_OUTDATED, "node.%u was started again since (start %u)",
                    a->node, n.map.incarnation);
        return;
    }
    /* Also if it has not said its number yet: a start says that last. */
    if (a->incarnation == n.map.incarnation && n.life != 0 && a->life != n.life) {
        meta_refuse(r, -ESTALE, REASON_OUTDATED,
                    "node.%u was started from another copy of its directory", a->node);
        return;
    }
    old = n;
    n.map.addr = a->addr;
    n.life = a->life != 0 || a->incarnation > n.map.incarnation ? a->life : n.life;
    n.map.incarnation = a->incarnation;
    if (a->location[0] != '\0') {
        memset(n.map.location, 0, sizeof(n.map.location));
        str_copy(n.map.location, sizeof(n.map.location), a->location);
    }
    if (n.life != old.life || !loop_addr_equal(&n.map.addr, &old.map.addr) ||
        a->incarnation > old.map.incarnation || strcmp(n.map.location, old.map.location) != 0)
        state_node_put(s, &n);
    apply_locks_follow(s, &old.map, &n.map);
    if (a->incarnation > old.map.incarnation) {
        fence_clients(s, a->node, a->incarnation);
        end_osds(s, a->node, c->time_ms);
        apply_stop_on_restart(s, a->node);
    }
}

void apply_node_portal(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_node_portal *a = &c->node_portal;
    struct state_node n;

    if (!state_node_get(s, a->node, &n)) {
        meta_refuse(r, -ENOENT, REASON_NODE_MISSING, "there is no node.%u", a->node);
    } else if (a->incarnation < n.map.incarnation) {
        meta_refuse(r, -ESTALE, REASON_OUTDATED, "node.%u has restarted since", a->node);
    } else {
        n.map.nvme = a->addr;
        state_node_put(s, &n);
    }
}

/* ---- Clients ---- */

/*
 * Tools come and go and say no goodbye; nobody else knows when one has gone. So when there is no
 * room, the oldest goes, fenced: if it lives, it is refused and takes a new id.
 */
static bool make_room_for_client(struct meta_state *s)
{
    if (state_count(s, META_TABLE_CLIENT) < META_CLIENTS_MAX)
        return true;
    uint64_t oldest = state_client_oldest_tool(s);
    if (oldest != 0)
        state_client_delete(s, oldest);
    return oldest != 0;
}

/* A client host at its limit gives up one of its own clients, and so cannot push out those of others. */
static void limit_clients_of_host(struct meta_state *s, uint32_t host)
{
    uint32_t count;
    uint64_t *ids = state_clients_of_host(s, host, &count);

    if (count >= META_HOST_CLIENTS_MAX)
        state_client_delete(s, ids[0]);
    free(ids);
}

void apply_client_add(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_client_add *a = &c->client_add;
    struct state_client client;
    struct state_node n = {0};

    if (a->node != 0 && !state_node_get(s, a->node, &n)) {
        meta_refuse(r, -ENOENT, REASON_NODE_MISSING, "there is no node.%u", a->node);
        return;
    }
    if (!is_zero16(a->join_id) && state_client_by_join(s, a->join_id, &client)) {
        r->id = client.map.id;
        return;
    }
    const uint32_t host = host_is_client(c->origin.host) ? c->origin.host : 0;
    if (host != 0)
        limit_clients_of_host(s, host);
    if (!make_room_for_client(s)) {
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED, "a cluster has at most %d clients",
                    META_CLIENTS_MAX);
        return;
    }
    memset(&client, 0, sizeof(client));
    client.map.id = ++s->cluster.client_last;
    client.map.node = a->node;
    client.map.host = host;
    client.map.is_recent = s->cluster.feature_level >= META_LEVEL_SESSIONS;
    client.node_incarnation = n.map.incarnation;
    memcpy(client.join_id, a->join_id, sizeof(client.join_id));
    state_client_put(s, &client);
    state_cluster_changed(s);
    r->id = client.map.id;
}

/* A mapping's next process has to learn that this one was replaced (C23). */
static void client_remove(struct meta_state *s, struct state_client *client)
{
    client->map.fenced = true;
    if (client->map.was_replaced)
        state_client_put(s, client);
    else
        state_client_delete(s, client->map.id);
}

void apply_client_remove(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_client_remove *a = &c->client_remove;
    struct state_client client;

    if (a->client == 0 || a->client > s->cluster.client_last)
        meta_refuse(r, -ENOENT, REASON_CLIENT_MISSING, "there never was a client %llu",
                    (unsigned long long)a->client);
    else if (state_client_get(s, a->client, &client))
        client_remove(s, &client);
}
