/*
 * Health checks for images at risk: write-back data is stranded on a host, or several hosts have
 * mapped an image read-write. They use only the cluster map's records of sessions (a session is one
 * use of an image), so any node can run them.
 */

#include <stdio.h>

#include "admin/health/status.h"
#include "base/text.h"
#include "meta/map/map_session.h"

static void check_stranded(const struct map *m, struct status_report *r)
{
    char images[STATUS_LIST_MAX] = "", text[STATUS_LIST_MAX], host[MAP_NETWORK_STR];
    uint64_t last = 0;
    uint32_t count = 0;

    for (uint32_t n = 0; n < m->sessions_count; n++) {
        const struct map_session *t = &m->sessions[n];
        if (t->id >> 32 == last || map_session_standing(m, t) != SESSION_STRANDED)
            continue;
        last = t->id >> 32;
        const char *title = map_host_title(m, t->node);
        map_ip_format(t->host.ip, host);
        snprintf(text, sizeof(text), "%.128s (on %.40s)", map_image(m, last)->name,
                 title != NULL ? title : host);
        status_list(images, text);
        count++;
    }
    if (count == 0)
        return;
    struct status_check *c = status_add(r, "WRITES_STRANDED", STATUS_WARN);
    c->count = count;
    snprintf(c->message, sizeof(c->message), "write-back data may be left behind: %s", images);
    snprintf(c->action, sizeof(c->action),
             "use the image on that host again, or discard the data: skerry image fence %.128s%s",
             map_image(m, last)->name, status_likewise(c));
}

static void check_mapped_twice(const struct map *m, struct status_report *r)
{
    char images[STATUS_LIST_MAX] = "";
    const char *name = "";
    uint64_t last = 0;
    uint32_t count = 0;

    for (uint32_t n = 0; n < m->sessions_count; n++) {
        const struct map_session *t = &m->sessions[n];
        if (t->id >> 32 == last || !map_session_is_writable_mapping(m, t))
            continue;
        last = t->id >> 32;
        if (map_rival_mapping(m, last, &t->host) == NULL)
            continue;
        name = map_image(m, last)->name;
        status_list(images, name);
        count++;
    }
    if (count == 0)
        return;
    struct status_check *c = status_add(r, "MAPPED_TWICE", STATUS_WARN);
    c->count = count;
    snprintf(c->message, sizeof(c->message), "mapped read-write on several hosts: %s", images);
    snprintf(c->action, sizeof(c->action),
             "unmap it on all but one (see skerry client list), then skerry image set %.128s "
             "--writers one%s",
             name, status_likewise(c));
}

void status_check_sessions(const struct status_input *in, struct status_report *r)
{
    check_stranded(in->map, r);
    check_mapped_twice(in->map, r);
}
