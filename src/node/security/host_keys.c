#include "node/security/host_keys.h"

#include "base/log.h"
#include "host/keyring.h"
#include "meta/map/map_keys.h"
#include "net/hosts.h"
#include "net/tls.h"
#include "node/internal.h"

static void accept_keys(struct node *n, const struct host_list *list)
{
    if (list->count > 0)
        net_tls_demand(n->net_identity.tls);
    net_hosts_set(net_tls_hosts(n->net_identity.tls), list);
}

int node_host_keys_open(struct node *n, struct problem *p)
{
    struct node_host_keys *k = &n->host_keys;
    const char *dir = n->conf.dir;
    struct own_key key;

    if (keyring_read_key(dir, &key, p) < 0 || keyring_read_nodes(dir, &k->saved, p) < 0)
        return -1;
    if (!key.exists && k->saved.is_enforced)
        return keyring_say_missing(dir, p);
    if (!key.exists && keyring_create_key(dir, &key, p) < 0)
        return -1;
    if (n->history.is_adopting) /* revisions mean nothing in another history */
        k->saved.revision = 0;
    host_key_fingerprint(key.seed, k->own);
    accept_keys(n, &k->saved);
    return keyring_use_key(dir, n->net_identity.tls, p);
}

void node_host_keys_reload(struct node *n)
{
    struct problem p;

    if (keyring_use_key(n->conf.dir, n->net_identity.tls, &p) < 0)
        log_warn("node", "%s", p.message);
}

/* ---- Registering a key that no join has brought ---- */

static void on_registered(struct meta_call *call)
{
    struct node_host_keys *k = container_of(call, struct node_host_keys, call);

    k->is_registering = false;
    k->is_registered |= call->result.code == 0;
    if (call->result.code != 0)
        log_warn("node", "cannot register this node's key: %s", call->result.message);
}

static void register_key(struct node *n, const struct map *map)
{
    struct node_host_keys *k = &n->host_keys;
    const struct map_host_key *row = map_host_key(map, n->identity.node);
    struct meta_access *meta = meta_access(n->meta);

    k->is_registered |= row != NULL && (fingerprint_equal(row->key, k->own) ||
                                        fingerprint_equal(row->next_key, k->own));
    if (k->is_registered || k->is_registering)
        return;
    k->is_registering = true;
    k->call = (struct meta_call){.loop = n->control.loop, .done = on_registered};
    k->call.command = (struct meta_command){
        .kind = META_HOST_REGISTER,
        .host_register = {.node = n->identity.node, .is_new_cluster = k->saved.is_enforced}};
    memcpy(k->call.command.host_register.key, k->own, sizeof(k->own));
    meta->submit(meta, &k->call);
}

/* ---- Following the map ---- */

/* This blocks the control loop, but is rare. If all nodes crashed before they had saved a new voter's key, they
 * might not form a quorum again. */
static void save_nodes(struct node *n, const struct host_list *nodes)
{
    struct host_list *saved = &n->host_keys.saved;
    struct problem p;

    if (host_list_admits_same(nodes, saved) && nodes->revision >= saved->revision)
        return;
    if (keyring_write_nodes(n->conf.dir, nodes, &p) < 0) {
        log_warn("node", "%s: %s", p.message, p.why);
        return;
    }
    host_list_free(saved);
    host_list_merge(saved, nodes);
    saved->revision = nodes->revision;
    saved->is_enforced = nodes->is_enforced;
}

/* A map from before this start may be a replay of the log. If it is newer than the directory, it can introduce
 * the leader. It admits no client host, and drops no key that `join --refresh` has added. */
static void follow_early_map(struct node *n, const struct map *map)
{
    const struct host_list *saved = &n->host_keys.saved;
    struct host_list list;

    if (map->revision < saved->revision)
        return;
    map_node_keys(map, &list);
    host_list_merge(&list, saved);
    list.is_enforced |= saved->is_enforced;
    accept_keys(n, &list);
    host_list_free(&list);
}

static void on_map(struct map_feed *feed, const struct map *map)
{
    struct node *n = container_of(feed, struct node, host_keys.feed);
    struct host_list list;

    if (!meta_map_shows_start(n->meta, map)) {
        follow_early_map(n, map);
        return;
    }
    register_key(n, map);
    if (map->hosts_count == 0 && map->nodes_count == 1) /* a founder keeps the list of its init */
        return;
    map_node_keys(map, &list);
    save_nodes(n, &list);
    map_add_client_keys(map, &list);
    accept_keys(n, &list);
    n->host_keys.revision = map->revision;
    host_list_free(&list);
}

void node_host_keys_start(struct node *n)
{
    struct meta_access *meta = meta_access(n->meta);

    n->host_keys.feed = (struct map_feed){.loop = n->control.loop, .on_map = on_map};
    meta->feed_add(meta, &n->host_keys.feed);
}

json_t *node_say_host_keys(void *node)
{
    struct node *n = node;
    struct loop_addr peers[HOSTS_KEYLESS_MAX];
    char ip[MAP_NETWORK_STR];
    json_t *keyless = json_array();
    const uint32_t count =
        net_hosts_keyless(net_tls_hosts(n->net_identity.tls), loop_now(n->control.loop), peers);

    for (uint32_t i = 0; i < count; i++) {
        map_ip_format(peers[i].ip, ip);
        json_array_append_new(keyless, json_string(ip));
    }
    return json_pack("{s:I, s:I, s:o}", "id", (json_int_t)n->identity.node, "revision",
                     (json_int_t)n->host_keys.revision, "keyless", keyless);
}
