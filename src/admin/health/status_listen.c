/*
 * The health check for client ports that a setting asks for, but that a node cannot open
 * (node/clients/listen.h).
 */

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "admin/health/probes.h"
#include "admin/health/status.h"

static void advise(const struct map *m, const struct map_node *n, enum listen_kind kind, int error,
                   struct status_check *c)
{
    const enum setting_id id = listen_protocols[kind].setting;

    if (error == EADDRINUSE)
        status_say(c->action,
                   "free port %u on %.64s (ss -ltnp shows its owner), or run skerry config set %s "
                   "PORT; the node keeps trying",
                   (unsigned)map_config(m, id), n->name, settings[id].name);
    else
        status_say(c->action, "see skerry health explain LISTEN_FAILED; the node keeps trying");
}

void status_check_listeners(const struct status_input *in, struct status_report *r)
{
    char list[STATUS_LIST_MAX] = "", text[STATUS_LIST_MAX];
    struct status_check *c = NULL;

    for (uint32_t i = 0; in->probes != NULL && i < in->probes->reports_count; i++) {
        const struct peer_report *report = in->probes->reports[i];
        const struct map_node *n = map_node(in->map, report->node);
        for (enum listen_kind kind = 0; n != NULL && kind < LISTEN_KINDS; kind++) {
            const int error = report->listen_errors[kind];
            if (error == 0 || map_config(in->map, listen_protocols[kind].setting) == 0)
                continue;
            snprintf(text, sizeof(text), "%s on %.64s (%s)", listen_protocols[kind].title, n->name,
                     strerror(error));
            status_list(list, text);
            if (c != NULL) {
                c->count++;
                continue;
            }
            c = status_add(r, "LISTEN_FAILED", STATUS_WARN);
            advise(in->map, n, kind, error, c);
        }
    }
    if (c != NULL)
        status_say(c->message, "client ports cannot be opened: %s", list);
}
