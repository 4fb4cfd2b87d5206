#include "admin/in_use.h"

#include <stdio.h>
#include <string.h>

#include "admin/admin.h"
#include "admin/body.h"
#include "meta/map/map_writer.h"

/* It may have the image mounted while none of its paths is connected. NULL: there is none. */
static const char *find_nvme_host(const struct map *m, uint64_t image)
{
    uint32_t count;
    const struct map_attachment *all = map_attachments_of(m, image, &count);

    for (uint32_t n = 0; n < count; n++) {
        if (map_attachment_is_nvme_head(&all[n]))
            return all[n].nqn;
    }
    return NULL;
}

/* A mapping or vhost server has no address in its name. */
static void explain_row(const json_t *row, char why[PROBLEM_TEXT_MAX])
{
    const char *client = body_text_or_empty(row, "client");
    const char *node = strchr(client, ':') == NULL ? body_text_or_empty(row, "node") : "";

    snprintf(why, PROBLEM_TEXT_MAX, "client %.100s has it open%s%.128s", client,
             node[0] != '\0' ? " on node " : "", node);
}

static bool is_reported(const struct map_image *i, const json_t *clients,
                        char why[PROBLEM_TEXT_MAX])
{
    const size_t len = strlen(i->name);
    const json_t *row;
    size_t n;

    json_array_foreach(clients, n, row)
    {
        const char *open = body_text_or_empty(row, "image");
        if (strncmp(open, i->name, len) == 0 && (open[len] == '\0' || open[len] == '@') &&
            !json_is_true(json_object_get(row, "recorded"))) {
            explain_row(row, why);
            return true;
        }
    }
    return false;
}

/* Guesses, for clients without a session. */
static bool may_be_in_use(const struct map *m, const struct map_image *i,
                          char why[PROBLEM_TEXT_MAX])
{
    const uint64_t pen = i->pen_has_session ? 0 : i->pen;
    const struct map_client *writer = pen != 0 ? map_client(m, pen) : NULL;
    const struct map_note *note = map_note(m, i->id);

    if (map_is_claimed(m, note)) {
        snprintf(why, PROBLEM_TEXT_MAX,
                 "host %.80s has it open (if that has crashed: skerry image unlock %s --force)",
                 note->holder, i->name);
        return true;
    }
    if (writer != NULL && !writer->fenced && writer->node == 0)
        snprintf(why, PROBLEM_TEXT_MAX,
                 "a program such as skerry vhost or map may write to it (if that has crashed: "
                 "skerry image fence %s)",
                 i->name);
    else if (pen != 0 && note != NULL && note->writes_back)
        snprintf(why, PROBLEM_TEXT_MAX,
                 "it uses write-back, so a host may have cached writes (if its last writer exited "
                 "cleanly: skerry image fence %s)",
                 i->name);
    else
        return false;
    return true;
}

/* No node has reported this session, so its host may be down. */
static void explain(const struct map *m, const struct map_session *t, char why[PROBLEM_TEXT_MAX])
{
    const enum session_standing standing = map_session_standing(m, t);
    const struct map_node *node = map_node(m, t->node);

    session_explain(t, standing, why);
    const size_t len = strlen(why);
    if (standing == SESSION_LIVE && !t->is_dirty && node != NULL)
        snprintf(why + len, PROBLEM_TEXT_MAX - len,
                 " through %.64s (if that has crashed: skerry image fence)", node->name);
}

bool image_is_in_use(const struct map *m, const struct map_image *i, enum session_threat threat,
                     const json_t *clients, char why[PROBLEM_TEXT_MAX])
{
    const struct map_session *session = map_session_preventing(m, i, threat);
    const char *nvme_host = find_nvme_host(m, i->id);

    if (nvme_host != NULL) {
        snprintf(why, PROBLEM_TEXT_MAX, "NVMe host %.128s is attached (see skerry image detach)",
                 nvme_host);
        return true;
    }
    if (is_reported(i, clients, why)) /* first, since a node names the connection */
        return true;
    if (session == NULL)
        return may_be_in_use(m, i, why);
    explain(m, session, why);
    return true;
}

/* ---- Clients that reconnect by name ---- */

/* `node` is a node's name, or NULL for any. */
static bool has_nbd_writer_on(const struct map *m, const struct map_image *i, const char *node)
{
    uint32_t count;
    const struct map_session *all = map_sessions_of(m, i->id, &count);

    for (uint32_t n = 0; n < count; n++) {
        const struct map_node *server = map_node(m, all[n].node);
        if (all[n].via == SESSION_VIA_NBD && all[n].mode != SESSION_READ_ONLY &&
            map_session_standing(m, &all[n]) == SESSION_LIVE &&
            (node == NULL || (server != NULL && strcmp(server->name, node) == 0)))
            return true;
    }
    return false;
}

static bool is_connected(const struct map *m, const struct map_writer *w)
{
    uint32_t count;
    const struct map_session *all = map_sessions_of(m, w->id >> 32, &count);

    for (uint32_t n = 0; n < count; n++) {
        const struct writer_key key = {writer_host(all[n].host, all[n].via), all[n].attachment};
        if (all[n].mode != SESSION_READ_ONLY && writer_is_same(&key, &w->key))
            return true;
    }
    return false;
}

/* A host that has written by name, and then lost its connection. NULL: there is none. */
static const struct map_writer *find_disconnected_writer(const struct map *m,
                                                         const struct map_image *i)
{
    uint32_t count;
    const struct map_writer *all = map_writers_of(m, i->id, &count);

    for (uint32_t n = 0; n < count; n++) {
        if (all[n].has_written && all[n].loss == WRITER_LOSS_NONE &&
            strcmp(all[n].name, i->name) == 0 && !is_connected(m, &all[n]))
            return &all[n];
    }
    return NULL;
}

bool image_has_nbd_writer(const struct map *m, const struct map_image *i)
{
    return has_nbd_writer_on(m, i, NULL) || find_disconnected_writer(m, i) != NULL;
}

bool image_is_written_by_name(const struct map *m, const struct map_image *i, const json_t *clients,
                              char why[PROBLEM_TEXT_MAX])
{
    const struct map_writer *disconnected = find_disconnected_writer(m, i);
    const json_t *row;
    size_t n;

    if (disconnected != NULL) {
        char host[MAP_NQN_MAX];
        map_writer_title(m, disconnected, host);
        snprintf(why, PROBLEM_TEXT_MAX,
                 "an NBD client on %.100s has opened it by name, has not closed it", host);
        return true;
    }
    json_array_foreach(clients, n, row)
    {
        const char *open = body_text_or_empty(row, "image");
        const char *node = body_text_or_empty(row, "node");
        if (strcmp(open, i->name) == 0 && json_is_true(json_object_get(row, "writes_by_name")))
            snprintf(why, PROBLEM_TEXT_MAX, "NBD client %.100s has opened it by name",
                     body_text_or_empty(row, "client"));
        else if (strcmp(open, "*") == 0 && has_nbd_writer_on(m, i, node))
            snprintf(why, PROBLEM_TEXT_MAX,
                     "an NBD client of node %.128s, which does not answer, may have opened it by "
                     "name",
                     node);
        else
            continue;
        return true;
    }
    return false;
}

/* ---- Warnings about write-back data ---- */

static const char *cache_host(const struct map *m, const struct map_session *t,
                              char buffer[MAP_NETWORK_STR])
{
    const char *title = map_host_title(m, t->node);

    map_ip_format(t->host.ip, buffer);
    return title != NULL ? title : buffer;
}

bool image_lacks_writes(const struct map *m, const struct map_image *i,
                        char warning[PROBLEM_TEXT_MAX])
{
    const struct map_session *t =
        i != NULL ? map_session_preventing(m, i, SESSION_THREAT_UNCACHE) : NULL;
    char host[MAP_NETWORK_STR];

    if (t == NULL)
        return false;
    snprintf(warning, PROBLEM_TEXT_MAX,
             "any write-back data of %.128s left on %.64s is not included (see skerry health "
             "explain WRITES_STRANDED)",
             i->name, cache_host(m, t, host));
    return true;
}

bool image_fence_discards(const struct map *m, const struct map_image *i,
                          char warning[PROBLEM_TEXT_MAX])
{
    const struct map_session *t = map_session_preventing(m, i, SESSION_THREAT_DELETE);
    char host[MAP_NETWORK_STR];

    if (t == NULL || !t->is_dirty)
        return false;
    snprintf(warning, PROBLEM_TEXT_MAX, "any write-back data left on %.64s is discarded",
             cache_host(m, t, host));
    return true;
}
