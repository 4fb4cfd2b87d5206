/*
 * Detects dangers in this host's setup, such as a log device in RAM, or TLS turned off. The node
 * cannot remove them, so it reports them to the health checks.
 */

#include "node/internal.h"

#include <string.h>

#include "host/io_flusher.h"
#include "net/hosts.h"
#include "net/tls.h"

struct server_query {
    struct node *node;
    const struct loop_addr *server;
};

static bool is_same_host(const struct loop_addr *a, const struct loop_addr *b)
{
    return memcmp(a->ip, b->ip, sizeof(a->ip)) == 0;
}

static int is_node_on_control(void *arg)
{
    const struct server_query *q = arg;
    const struct node_conf *conf = &q->node->conf;
    const struct map *m = meta_map(q->node->meta);

    if (m == NULL || m->volumes_count == 0)
        return false;
    for (uint32_t i = 0; i < m->nodes_count; i++) {
        if (is_same_host(q->server, &m->nodes[i].addr))
            return true;
    }
    return !conf->nfs_off &&
           (loop_addr_is_loopback(q->server) || is_same_host(q->server, &conf->nfs));
}

static bool is_node(void *node, const struct loop_addr *server)
{
    struct server_query q = {node, server};

    return node_thread_call(&q.node->control, is_node_on_control, &q);
}

void node_check_kernel_clients(struct node *n)
{
    if (!n->is_io_flusher)
        atomic_store(&n->lacks_io_flusher, io_flusher_is_needed(n->identity.cluster, is_node, n));
}

struct host_risks node_host_risks(struct node *n, const struct map *m)
{
    struct host_risks risks = {0};
    struct loop_addr keyless[HOSTS_KEYLESS_MAX];

    if (m == NULL)
        return risks;
    risks.has_tls_off = n->conf.tls == CONF_TLS_OFF;
    risks.has_keyless_peers = net_hosts_keyless(net_tls_hosts(n->net_identity.tls),
                                                loop_now(n->control.loop), keyless) > 0;
    risks.lacks_io_flusher = atomic_load(&n->lacks_io_flusher);
    for (uint32_t i = 0; i < n->osds_count && risks.ram_log_osd == 0; i++) {
        if (n->osds[i]->outcome == NODE_OSD_SERVING && n->osds[i]->has_ram_log)
            risks.ram_log_osd = n->osds[i]->id;
    }
    for (uint32_t i = 0; i < n->osds_count && risks.locked_osd == 0; i++) {
        if (n->osds[i]->is_locked && n->osds[i]->outcome != NODE_OSD_GONE)
            risks.locked_osd = n->osds[i]->id;
    }
    return risks;
}
