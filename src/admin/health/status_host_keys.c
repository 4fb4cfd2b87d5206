/*
 * Health checks for gaps in the protection by host keys: the shared secret still admits any host,
 * or a node has TLS turned off.
 */

#include <stdio.h>

#include "admin/health/probes.h"
#include "admin/health/status.h"
#include "base/text.h"
#include "meta/map/map_keys.h"

static void check_shared_secret(const struct status_input *in, struct status_report *r)
{
    const struct map *m = in->map;
    char list[STATUS_LIST_MAX] = "", text[STATUS_TEXT_MAX];

    if (m->hosts_count == 0 || map_keys_are_enforced(m))
        return;
    for (uint32_t i = 0; i < m->nodes_count; i++) {
        if (map_host_key(m, m->nodes[i].id) == NULL)
            status_list(list, m->nodes[i].name);
    }
    for (uint32_t i = 0; in->probes != NULL && i < in->probes->reports_count; i++) {
        const struct map_node *node = map_node(m, in->probes->reports[i]->node);
        if (node == NULL || !in->probes->reports[i]->risks.has_keyless_peers)
            continue;
        snprintf(text, sizeof(text), "programs connected to %s", node->name);
        status_list(list, text);
    }
    const bool is_used = list[0] != '\0';
    struct status_check *c = status_add(r, "SHARED_SECRET_ACCEPTED", STATUS_WARN);
    snprintf(c->message, sizeof(c->message), "the shared secret still admits any host%s%s",
             is_used ? ", and is used by " : "", list);
    str_copy(c->action, sizeof(c->action),
             is_used ? "start or restart these with this version, then run skerry host enforce"
                     : "run skerry host enforce");
}

static void check_tls_off(const struct status_input *in, struct status_report *r)
{
    char list[STATUS_LIST_MAX] = "";
    uint32_t count = 0;

    for (uint32_t i = 0; in->probes != NULL && i < in->probes->reports_count; i++) {
        const struct map_node *node = map_node(in->map, in->probes->reports[i]->node);
        if (node == NULL || !in->probes->reports[i]->risks.has_tls_off)
            continue;
        status_list(list, node->name);
        count++;
    }
    if (count == 0)
        return;
    struct status_check *c = status_add(r, "NODE_TLS_OFF", STATUS_WARN);
    c->count = count;
    snprintf(c->message, sizeof(c->message),
             "with tls = off, connections can be hijacked despite host keys: %s", list);
    str_copy(c->action, sizeof(c->action),
             "remove that line from [net] and restart these nodes one by one; on an isolated "
             "network, run skerry health mute NODE_TLS_OFF");
}

void status_check_host_keys(const struct status_input *in, struct status_report *r)
{
    check_shared_secret(in, r);
    check_tls_off(in, r);
}
