#include "host/cluster.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/log.h"
#include "base/text.h"
#include "net/tls.h"
#include "host/keyring.h"
#include "host/loops.h"
#include "meta/map/map_keys.h"
#include "net/hosts.h"

/* Other hosts take encrypted connections only, once all nodes know TLS. */
static int encrypt_as_node(struct cluster_way *c, struct problem *p)
{
    if (nodedir_read_keys(c->dir, &c->id, &c->keys, p) < 0)
        return -1;

    json_t *ports = nodedir_read_ports(c->dir);
    const bool always = json_is_true(json_object_get(ports, "tls_always"));
    const bool has_run = ports != NULL; /* only a node that has started can have turned TLS off */
    json_decref(ports);
    int error = net_tls_create(c->id.cluster, c->id.secret, always, &c->tls);
    if (error == 0)
        error = net_tls_set_keys(c->tls, c->id.cluster, &c->keys);
    if (error != 0)
        return problem_set(p, PROBLEM_FAILED, "no_tls", "cannot create a certificate: %s",
                           strerror(-error));
    if (!has_run || nodedir_is_encrypted(c->dir))
        net_tls_demand(c->tls);
    return keyring_use_key(c->dir, c->tls, p);
}

static int encrypt_as_client(struct cluster_way *c, struct problem *p)
{
    struct own_key key;

    if (keyring_read_key(c->dir, &key, p) < 0)
        return -1;
    if (!key.exists)
        return keyring_say_missing(c->dir, p);
    nodedir_read_peers(c->dir, &c->peers);
    const int error = net_tls_create_host(key.seed, NULL, &c->tls);
    return error == 0 ? 0
                      : problem_set(p, PROBLEM_FAILED, "no_tls", "cannot create a certificate: %s",
                                    strerror(-error));
}

static int encrypt(struct cluster_way *c, struct problem *p)
{
    if ((host_is_client(c->id.node) ? encrypt_as_client(c, p) : encrypt_as_node(c, p)) < 0 ||
        keyring_read_nodes(c->dir, &c->nodes, p) < 0)
        return -1;
    c->nodes.is_enforced |= host_is_client(c->id.node);
    net_hosts_set(net_tls_hosts(c->tls), &c->nodes);
    return 0;
}

void cluster_choose_contacts(const struct map *map, uint32_t host, struct nodedir_peers *out)
{
    uint32_t started[NET_NODES_MAX], count = 0;

    for (uint32_t i = 0; i < map->nodes_count && count < COUNT_OF(started); i++) {
        if (map->nodes[i].incarnation > 0)
            started[count++] = i;
    }
    out->count = count < IDENTITY_CONTACTS_MAX ? count : IDENTITY_CONTACTS_MAX;
    for (uint32_t i = 0; i < out->count; i++) {
        const struct map_node *node = &map->nodes[started[(host + i * count / out->count) % count]];
        out->list[i] = (struct identity_contact){node->id, node->addr};
    }
}

/* No node keeps a client host's directory current, so its programs do. One that is busy with it writes the same. */
static void remember_nodes(struct cluster_way *c, const struct host_list *nodes,
                           const struct nodedir_peers *peers)
{
    struct problem p;

    if (host_list_admits_same(nodes, &c->nodes) && nodedir_peers_are_same(peers, &c->peers))
        return;
    c->peers = *peers;
    const int dir = open(c->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0)
        return;
    if (flock(dir, LOCK_EX | LOCK_NB) == 0 &&
        (keyring_write_nodes(c->dir, nodes, &p) < 0 || nodedir_write_peers(c->dir, peers, &p) < 0))
        log_debug("client", "%s: %s", p.message, p.why);
    close(dir);
}

void cluster_learn_nodes(struct cluster_way *c, struct host_list *nodes,
                         const struct nodedir_peers *contacts)
{
    if (nodes->revision < c->nodes.revision) { /* a node that is cut off may list a removed one */
        host_list_free(nodes);
        return;
    }
    nodes->is_enforced |= host_is_client(c->id.node);
    net_hosts_set(net_tls_hosts(c->tls), nodes);
    if (host_is_client(c->id.node))
        remember_nodes(c, nodes, contacts);
    host_list_free(&c->nodes);
    c->nodes = *nodes;
    *nodes = (struct host_list){0};
}

static void on_map(struct map_feed *feed, const struct map *map)
{
    struct cluster_way *c = container_of(feed, struct cluster_way, feed);
    struct nodedir_peers contacts = {0};
    struct host_list nodes;

    if (map->hosts_count == 0) /* no node has registered its key yet */
        return;
    map_node_keys(map, &nodes);
    cluster_choose_contacts(map, c->id.node, &contacts);
    cluster_learn_nodes(c, &nodes, &contacts);
}

/* Follow the node when its key or the cluster's certificates are replaced. Reads two small files. */
static void on_follow(struct loop_timer *timer)
{
    struct cluster_way *c = container_of(timer, struct cluster_way, follow);
    struct keys keys;
    struct problem p;

    loop_timer_start(c->loop, timer, loop_now(c->loop) + NS_PER_S);
    if (keyring_use_key(c->dir, c->tls, &p) < 0 || host_is_client(c->id.node))
        return;
    if (nodedir_read_keys(c->dir, &c->id, &keys, &p) < 0 || keys_are_equal(&keys, &c->keys))
        return;
    int error = net_tls_set_keys(c->tls, c->id.cluster, &keys);
    if (error != 0)
        log_warn("client", "cannot create a certificate: %s", strerror(-error));
    else
        c->keys = keys;
}

static char tool_name[64];

void cluster_name_tool(const char *noun, const char *verb)
{
    snprintf(tool_name, sizeof(tool_name), "%s%s%s", noun, verb != NULL ? " " : "",
             verb != NULL ? verb : "");
}

static void introduce(struct cluster_way *c)
{
    const char *user = getenv("SUDO_USER");
    char uid[16];

    snprintf(uid, sizeof(uid), "uid:%u", (unsigned)geteuid());
    meta_remote_introduce(c->net.remote, user != NULL && user[0] != '\0' ? user : uid,
                          tool_name[0] != '\0' ? tool_name : program_invocation_short_name);
}

int cluster_prepare(struct cluster_way *c, struct loop *loop, const char *dir,
                    struct net_config *out, struct nodedir_contacts *seen, struct problem *p)
{
    struct net_config net = {
        .loop = loop,
        .self = net_endpoint_make(NET_CLIENT, loop_random_u64(loop) >> 8),
    };

    *c = (struct cluster_way){0};
    str_copy(c->dir, sizeof(c->dir), dir);
    if (nodedir_read_identity(dir, &c->id, p) < 0 || encrypt(c, p) < 0)
        return -1;
    c->loop = loop;
    loop_timer_init(&c->follow, on_follow);
    loop_timer_start(loop, &c->follow, loop_now(loop) + NS_PER_S);
    memcpy(net.identity.cluster, c->id.cluster, sizeof(c->id.cluster));
    memcpy(net.identity.secret, c->id.secret, sizeof(c->id.secret));
    net.identity.tls = c->tls;
    net.identity.node = c->id.node;
    nodedir_read_contacts(dir, &c->id, seen);
    *out = net;
    return 0;
}

int cluster_open(struct cluster_way *c, struct loop *loop, const char *dir, struct problem *p)
{
    struct loop_addr contacts[NODEDIR_CONTACTS_MAX];
    struct nodedir_contacts seen;
    struct net_config net;
    struct relay_config relays;

    if (cluster_prepare(c, loop, dir, &net, &seen, p) < 0 || loops_choose_relays(&relays, p) < 0)
        return -1;
    for (uint32_t i = 0; i < seen.count; i++)
        contacts[i] = seen.list[i].addr;
    int error = client_net_open_remote(&c->net, &net, contacts, seen.count, c->id.node);
    if (error != 0)
        return problem_set(p, PROBLEM_FAILED, "client_failed", "cannot create a client: %s",
                           strerror(-error));
    client_use_relays(c->net.client, &relays);
    introduce(c);
    struct meta_access *meta = meta_remote_access(c->net.remote);
    c->feed = (struct map_feed){.loop = loop, .on_map = on_map};
    meta->feed_add(meta, &c->feed);
    return 0;
}

static void list_contacts(const struct cluster_way *c, char *dst, size_t dst_size)
{
    enum { NAMED_MAX = 4 };
    struct nodedir_contacts contacts;
    char addr[LOOP_ADDR_STR];

    nodedir_read_contacts(c->dir, &c->id, &contacts);
    str_copy(dst, dst_size, contacts.count == 0 ? "no address" : "");
    for (uint32_t i = 0; i < contacts.count && i <= NAMED_MAX; i++) {
        const size_t len = strlen(dst);
        loop_addr_format(&contacts.list[i].addr, addr, sizeof(addr));
        if (i < NAMED_MAX)
            snprintf(dst + len, dst_size - len, "%s%s", i > 0 ? ", " : "", addr);
        else
            snprintf(dst + len, dst_size - len, " and %u more", contacts.count - i);
    }
}

int cluster_fail_unreachable(const struct cluster_way *c, struct problem *p)
{
    char tried[260];

    if (c->net.remote != NULL && meta_remote_has_version_problem(c->net.remote, p))
        return -1;
    list_contacts(c, tried, sizeof(tried));
    problem_set(p, PROBLEM_UNREACHABLE, "unreachable", "no node of the cluster answers");
    problem_why(p, "tried %s%s", tried,
                net_tls_proves_key(c->tls)
                    ? ""
                    : ", without a host key: a copy of a node directory also "
                      "needs the files host-key and node-keys");
    if (host_is_client(c->id.node))
        problem_action(p, "check that the nodes are running and reachable. If their addresses have "
                          "changed, run skerry token create --client --read-only --for 5min on a "
                          "node, and enter that token here: skerry join --refresh -");
    else
        problem_action(p, "start the nodes, or name another node directory with --dir DIR");
    return -1;
}

void cluster_advise_rejoin(const char *dir, const struct identity *id, struct problem *p)
{
    char buf[PROBLEM_WORD_MAX];
    const char *word = shell_word(dir, buf, sizeof(buf));

    if (host_is_client(id->node))
        problem_action(p, "to use this host again, delete %s, and run skerry join with a new token",
                       word);
    else
        problem_action(p,
                       "to use this host again, move %s aside, and run skerry join with a new "
                       "token. Keep that directory: it may hold the only copy of some data",
                       word);
}

int cluster_check_member(const struct cluster_way *c, struct problem *p)
{
    const struct map *map = client_map(c->net.client);
    const bool has_left = map != NULL && c->id.node != 0 && c->id.node <= map->node_last &&
                          map_node(map, c->id.node) == NULL;

    if (!has_left && !client_is_revoked(c->net.client))
        return 0;
    problem_set(p, PROBLEM_NOT_PERMITTED, "host_removed", "%.128s was removed from the cluster",
                c->id.name);
    cluster_advise_rejoin(c->dir, &c->id, p);
    return -1;
}

struct loop_addr cluster_host(const struct cluster_way *c)
{
    const struct map *map = client_map(c->net.client);
    const struct map_host host =
        map != NULL ? map_host_of_node(map, c->id.node) : (struct map_host){0};
    struct loop_addr address = {.port = 1};

    memcpy(address.ip, host.ip, sizeof(address.ip));
    return address;
}

void cluster_host_name(const struct cluster_way *c, char dst[META_NAME_MAX])
{
    map_host_name(client_map(c->net.client), c->id.node, dst);
}

int cluster_may_write(const struct cluster_way *c, const struct client_handle *h, const char *name,
                      bool takes_over, struct problem *p)
{
    const struct map *map = client_map(c->net.client);
    const struct map_image *row = map_image(map, client_handle_id(h));
    const struct map_note *note = map_note(map, client_handle_id(h));
    char host[META_NAME_MAX];

    const struct map_host_key *self = map_client_host(map, c->id.node);
    if (self != NULL && self->read_only) {
        problem_set(p, PROBLEM_SAFETY, "read_only", "the host %.80s is read-only", self->name);
        problem_action(p, "change that with skerry host set on a node");
        return -1;
    }
    if (row != NULL && row->read_only) {
        problem_set(p, PROBLEM_SAFETY, "read_only", "image %.80s is read-only", name);
        problem_action(p, "skerry image set %.80s --access write", name);
        return -1;
    }
    if (row != NULL && !map_attachment_may_write(map, row, MAP_ATTACHMENT_TOOL)) {
        problem_set(p, PROBLEM_SAFETY, "in_use", "image %.80s is attached read-write", name);
        problem_reason(p, REASON_ATTACHED);
        problem_action(p, "stop using it, then run skerry image detach %.80s --all", name);
        return -1;
    }
    cluster_host_name(c, host);
    if (note == NULL || note->holder[0] == '\0')
        return 0;
    if (!map_is_claimed(map, note) &&
        (note->is_reserved ? strcmp(note->holder, host) == 0 : takes_over))
        return 0;
    problem_set(p, PROBLEM_SAFETY, "in_use", "%.50s has image %.80s for itself", note->holder,
                name);
    problem_reason(p, REASON_LOCKED);
    problem_action(p, "close it there, or run skerry image unlock %.80s", name);
    return -1;
}

int cluster_refuse_overwrite(const char *name, const char *why, struct problem *p)
{
    problem_set(p, PROBLEM_SAFETY, "in_use", "a program writes to image %.80s", name);
    problem_reason(p, REASON_HAS_CLIENTS);
    problem_why(p, "%s", why);
    problem_action(p, "stop it first; if it has crashed: skerry image fence %.80s", name);
    return -1;
}

bool cluster_leave(struct cluster_way *c, struct meta_call *call)
{
    struct meta_access *meta = meta_remote_access(c->net.remote);
    struct client_status st;

    client_status(c->net.client, &st);
    if (st.id == 0 || client_is_revoked(c->net.client))
        return false;
    client_retire(c->net.client);
    call->command =
        (struct meta_command){.kind = META_CLIENT_REMOVE, .client_remove = {.client = st.id}};
    meta->submit(meta, call);
    return true;
}

void cluster_close(struct cluster_way *c)
{
    if (c->loop != NULL)
        loop_timer_stop(c->loop, &c->follow);
    c->loop = NULL;
    client_net_close(&c->net);
    net_tls_destroy(c->tls);
    c->tls = NULL;
    host_list_free(&c->nodes);
}
