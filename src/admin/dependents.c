/*
 * Each source (sessions, the nodes' answers, rights) offers candidates, and depends_on() alone decides
 * which of them depend on the subject. Equal rows are merged, so a client with several connections, or
 * one that both its node and the map know, is listed once.
 */

#include "admin/dependents.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/admin.h"
#include "admin/body.h"
#include "admin/api/access/user.h"
#include "base/check.h"
#include "base/pool.h"
#include "base/text.h"
#include "meta/map/map_session.h"
#include "meta/ref.h"
#include "volume/bucket/permit.h"

enum kind {
    KIND_MAPPING, /* skerry map or vhost */
    KIND_PROGRAM, /* libskerry, or a tool such as image export */
    KIND_NBD,
    KIND_NVME,
    KIND_NFS,
    KIND_S3,
    KIND_API,
    KIND_ATTACHMENT,
    KIND_EXPORT,
    KIND_HOST,
    KIND_USER,
    KIND_S3_KEY,
};

static const char *const kind_names[] = {"mapping", "program", "nbd",  "nvme",
                                         "nfs",     "s3",      "api",  "attachment",
                                         "export",  "host",    "user", "s3-key"};
static_assert(COUNT_OF(kind_names) == KIND_S3_KEY + 1, "each kind has a name");

enum { USES_MAX = 2 * META_NAME_MAX, NAMED_MAX = 4 };

/* Members that do not apply are zero. */
struct candidate {
    enum kind kind;
    bool is_running;
    const char *name, *uses;
    uint32_t host; /* the node that serves it, or the node or client host on which it runs */
    uint32_t snapshot, volume;
    const struct map_image *image;
    struct loop_addr address; /* of an NFS client */
    const char *key;          /* of an S3 client */
    const char *scope;        /* the pool of a host or user; the buckets of an S3 key */
};

struct search {
    const struct dependents_input *in;
    const struct dependents_subject *subject;
    const struct map *map;
    const json_t **answers; /* indexed like the map's nodes; NULL: that node has not answered */
    bool has_other_api;     /* some node serves client hosts without the console's port */
    json_t *rows;           /* by their sort keys */
};

/* ---- Who depends on what ---- */

static bool is_same(const char *text, const char *other)
{
    return text != NULL && strcmp(text, other) == 0;
}

static bool is_client(const struct candidate *c)
{
    return c->kind <= KIND_S3;
}

/* NVMe hosts fail over, so add_last_paths() judges them. */
static bool depends_on_nodes(const struct search *s, const struct candidate *c)
{
    const struct map_node *n = map_node(s->map, c->host);

    return is_client(c) && c->kind != KIND_NVME && n != NULL &&
           s->subject->nodes[n - s->map->nodes];
}

/* A mount that another export also admits keeps working. */
static bool depends_on_export(const struct search *s, const struct candidate *c)
{
    const struct map_export *going = map_export(s->map, (uint32_t)s->subject->id);

    if (c->kind != KIND_NFS || c->volume != going->volume)
        return false;
    for (uint32_t i = 0; i < s->map->exports_count; i++) {
        const struct map_export *e = &s->map->exports[i];
        if (e != going && e->volume == c->volume && map_network_has(&e->network, &c->address))
            return false;
    }
    return map_network_has(&going->network, &c->address);
}

static bool depends_on_bucket(const struct candidate *c, const char *bucket)
{
    if (c->kind == KIND_S3_KEY)
        return scope_covers((struct slice){c->scope, strlen(c->scope)},
                            (struct slice){bucket, strlen(bucket)});
    return c->kind == KIND_S3 && is_same(c->uses, bucket);
}

static bool depends_on(const struct search *s, const struct candidate *c)
{
    const struct dependents_subject *t = s->subject;

    switch (t->of) {
    case DEPENDENTS_OF_CLUSTER:
        return is_client(c);
    case DEPENDENTS_OF_NODES:
        return depends_on_nodes(s, c);
    case DEPENDENTS_OF_PROTOCOL:
        return is_client(c) && strcmp(kind_names[c->kind], t->name) == 0;
    case DEPENDENTS_OF_CONSOLE:
        return c->kind == KIND_API || (c->kind == KIND_HOST && !s->has_other_api);
    case DEPENDENTS_OF_HOST:
        return c->host == t->id;
    case DEPENDENTS_OF_POOL:
        if (c->kind == KIND_HOST || c->kind == KIND_USER)
            return is_same(c->scope, map_pool(s->map, (uint32_t)t->id)->name);
        return c->image != NULL && c->image->pool == t->id;
    case DEPENDENTS_OF_IMAGE:
        return c->image != NULL && c->image->id == t->id;
    case DEPENDENTS_OF_SNAPSHOT:
        return c->snapshot == t->id;
    case DEPENDENTS_OF_VOLUME:
        if (map_volume(s->map, (uint32_t)t->id)->kind == MAP_VOLUME_BUCKETS)
            return c->kind == KIND_S3;
        return c->volume == t->id;
    case DEPENDENTS_OF_EXPORT:
        return depends_on_export(s, c);
    case DEPENDENTS_OF_BUCKET:
        return depends_on_bucket(c, t->name);
    case DEPENDENTS_OF_S3_KEY:
        return is_same(c->key, t->name);
    case DEPENDENTS_OF_USER:
        return c->kind == KIND_API && is_same(c->uses, t->name);
    }
    never("an unknown subject");
}

static void add_row(const struct search *s, const struct candidate *c)
{
    const struct map_node *n =
        is_client(c) || c->kind == KIND_API ? map_node(s->map, c->host) : NULL;
    const char *uses = c->uses != NULL && c->uses[0] != '\0' ? c->uses : NULL;
    char key[MAP_NQN_MAX + USES_MAX + META_NAME_MAX + 8];

    snprintf(key, sizeof(key), "%c %s %s %s", 'a' + c->kind, c->name, uses != NULL ? uses : "",
             n != NULL ? n->name : "");
    if (!c->is_running && json_object_get(s->rows, key) != NULL)
        return;
    json_object_set_new(s->rows, key,
                        json_pack("{s:s, s:s, s:s?, s:s?, s:b}", "kind", kind_names[c->kind],
                                  "name", c->name, "uses", uses, "node", n != NULL ? n->name : NULL,
                                  "running", c->is_running));
}

static void offer(const struct search *s, const struct candidate *c)
{
    if (depends_on(s, c))
        add_row(s, c);
}

/* ---- Names ---- */

static const char *host_name(const struct map *m, struct map_host host, char buf[MAP_NETWORK_STR])
{
    const char *title = map_host_title(m, host.node);

    map_ip_format(host.ip, buf);
    return title != NULL ? title : buf;
}

static void use_image(struct candidate *c, const struct map_image *i, const struct map_snapshot *t,
                      char buf[USES_MAX])
{
    snprintf(buf, USES_MAX, "%s%s%s", i->name, t != NULL ? "@" : "", t != NULL ? t->name : "");
    c->image = i;
    c->snapshot = t != NULL ? t->id : 0;
    c->uses = buf;
}

/* For IMAGE or IMAGE@SNAPSHOT, as a node has reported it. */
static void use_named_image(const struct map *m, struct candidate *c, const char *name)
{
    const char *at = strchr(name, '@');
    char image[META_NAME_MAX];

    snprintf(image, sizeof(image), "%.*s", (int)strcspn(name, "@"), name);
    c->uses = name;
    c->image = map_image_by_name(m, image);
    const struct map_snapshot *t =
        at != NULL && c->image != NULL ? map_snapshot_by_name(m, c->image->id, at + 1) : NULL;
    c->snapshot = t != NULL ? t->id : 0;
}

/* ---- The nodes' answers ---- */

/* A list of the maximum length may have been truncated. */
static bool is_complete(const json_t *answer, const char *list)
{
    const json_t *rows = json_object_get(answer, list);

    return json_object_get(answer, "partial") == NULL && json_is_array(rows) &&
           json_array_size(rows) < ADMIN_SAY_LIST_MAX;
}

static void offer_block_client(const struct search *s, const struct map_node *n, const json_t *row)
{
    const char *from = body_text_or_empty(row, "client"),
               *nqn = body_text_or_empty(row, "host_nqn");
    struct candidate c = {.kind = KIND_MAPPING, .is_running = true, .name = n->name, .host = n->id};
    struct loop_addr peer = {0};
    char ip[MAP_NETWORK_STR];

    if (nqn[0] != '\0') {
        c.kind = KIND_NVME;
        c.name = nqn;
    } else if (strcmp(from, "unix") == 0 || loop_addr_parse(from, &peer)) {
        c.kind = KIND_NBD;
        c.name = host_name(s->map, map_host_of_peer(s->map, n->id, &peer), ip);
    }
    use_named_image(s->map, &c, body_text_or_empty(row, "image"));
    offer(s, &c);
}

static void offer_mount(const struct search *s, const struct map_node *n, const json_t *row)
{
    const struct map_volume *v =
        map_volume(s->map, (uint32_t)json_integer_value(json_object_get(row, "volume")));
    struct candidate c = {.kind = KIND_NFS,
                          .is_running = true,
                          .name = body_text_or_empty(row, "client"),
                          .uses = v != NULL ? v->name : NULL,
                          .host = n->id,
                          .volume = v != NULL ? v->id : 0};
    struct map_network network;

    if (map_network_parse(c.name, &network) != NULL)
        return;
    memcpy(c.address.ip, network.ip, sizeof(c.address.ip));
    offer(s, &c);
}

static void offer_s3_client(const struct search *s, const struct map_node *n, const json_t *row)
{
    offer(s, &(struct candidate){.kind = KIND_S3,
                                 .is_running = true,
                                 .name = body_text_or_empty(row, "client"),
                                 .uses = body_text_or_empty(row, "bucket"),
                                 .host = n->id,
                                 .key = body_text_or_empty(row, "key")});
}

static void offer_api_caller(const struct search *s, const struct map_node *n, const json_t *row)
{
    offer(s, &(struct candidate){.kind = KIND_API,
                                 .is_running = true,
                                 .name = body_text_or_empty(row, "client"),
                                 .uses = body_text_or_empty(row, "user"),
                                 .host = n->id});
}

enum list_index { LIST_CLIENTS, LIST_MAPPINGS, LIST_MOUNTS, LIST_S3, LIST_CALLERS, LISTS };

static const struct {
    const char *key;
    void (*offer)(const struct search *s, const struct map_node *n, const json_t *row);
} lists[LISTS] = {
    [LIST_CLIENTS] = {"clients", offer_block_client},
    [LIST_MAPPINGS] = {"mappings", offer_block_client},
    [LIST_MOUNTS] = {"mounts", offer_mount},
    [LIST_S3] = {"s3", offer_s3_client},
    [LIST_CALLERS] = {"callers", offer_api_caller},
};

static void index_answers(struct search *s)
{
    json_t *by_name = json_object();

    for (size_t i = 0; i < json_array_size(s->in->answers); i++) {
        json_t *answer = json_array_get(s->in->answers, i);
        json_object_set(by_name, body_text_or_empty(answer, "node"), answer);
        s->has_other_api |= json_is_true(json_object_get(answer, "has_other_api"));
    }
    s->answers = mem_zalloc((s->map->nodes_count + 1) * sizeof(const json_t *));
    for (uint32_t i = 0; i < s->map->nodes_count; i++)
        s->answers[i] = json_object_get(by_name, s->map->nodes[i].name);
    json_decref(by_name);
}

static void offer_answers(const struct search *s)
{
    for (uint32_t i = 0; i < s->map->nodes_count; i++) {
        for (size_t list = 0; list < LISTS; list++) {
            const json_t *rows = json_object_get(s->answers[i], lists[list].key);
            for (size_t k = 0; k < json_array_size(rows); k++)
                lists[list].offer(s, &s->map->nodes[i], json_array_get(rows, k));
        }
    }
}

/* Whether the subject may have dependents that only this list of the nodes' answers shows. */
static bool needs_list(const struct dependents_subject *t, enum list_index list)
{
    switch (t->of) {
    case DEPENDENTS_OF_CLUSTER:
    case DEPENDENTS_OF_NODES:
        return true;
    case DEPENDENTS_OF_PROTOCOL:
        return list == (is_same(t->name, "nfs")  ? LIST_MOUNTS
                        : is_same(t->name, "s3") ? LIST_S3
                                                 : LIST_CLIENTS);
    case DEPENDENTS_OF_HOST:
    case DEPENDENTS_OF_POOL:
    case DEPENDENTS_OF_IMAGE:
    case DEPENDENTS_OF_SNAPSHOT:
        return false; /* the map has their sessions */
    case DEPENDENTS_OF_VOLUME:
        return list == LIST_MOUNTS || list == LIST_S3;
    case DEPENDENTS_OF_EXPORT:
        return list == LIST_MOUNTS;
    case DEPENDENTS_OF_BUCKET:
    case DEPENDENTS_OF_S3_KEY:
        return list == LIST_S3;
    case DEPENDENTS_OF_CONSOLE:
    case DEPENDENTS_OF_USER:
        return list == LIST_CALLERS;
    }
    never("an unknown subject");
}

bool dependents_need_survey(const struct dependents_subject *s)
{
    for (enum list_index list = 0; list < LISTS; list++) {
        if (needs_list(s, list))
            return true;
    }
    return false;
}

static json_t *list_unanswered(const struct search *s)
{
    json_t *names = json_array();

    for (uint32_t i = 0; i < s->map->nodes_count; i++) {
        const bool is_concerned = s->subject->of != DEPENDENTS_OF_NODES || s->subject->nodes[i];
        bool lacks_list = false;
        for (enum list_index list = 0; list < LISTS; list++)
            lacks_list |=
                needs_list(s->subject, list) && !is_complete(s->answers[i], lists[list].key);
        if (lacks_list && is_concerned && s->map->nodes[i].incarnation > 0)
            json_array_append_new(names, json_string(s->map->nodes[i].name));
    }
    return names;
}

/* ---- The map ---- */

static enum kind kind_of_session(const struct map_session *t)
{
    if (t->via == SESSION_VIA_NBD || t->via == SESSION_VIA_NVME)
        return t->via == SESSION_VIA_NBD ? KIND_NBD : KIND_NVME;
    return t->via == SESSION_VIA_MAP || t->via == SESSION_VIA_VHOST ? KIND_MAPPING : KIND_PROGRAM;
}

/* A gateway's sessions end with its node. Programs outlive their node, and only the expiry of their
 * sessions shows that the whole host is gone. */
static bool session_is_running(const struct search *s, const struct map_session *t, bool of_gateway)
{
    if (map_session_standing(s->map, t) != SESSION_LIVE)
        return false;
    if (map_node(s->map, t->node) == NULL || s->in->node_is_up(s->in->arg, t->node))
        return true;
    return !of_gateway && map_config(s->map, SETTING_SESSION_TIMEOUT) != 0;
}

static void offer_session(const struct search *s, const struct map_session *t)
{
    const struct map *m = s->map;
    const struct map_image *i = map_image(m, t->id >> 32);
    const struct map_node *n = map_node(m, t->node);
    struct candidate c = {.kind = kind_of_session(t), .host = t->node};
    const bool of_gateway = c.kind == KIND_NBD || c.kind == KIND_NVME;
    char ip[MAP_NETWORK_STR], uses[USES_MAX];

    if (i == NULL || !map_image_is_device(i) || map_session_standing(m, t) == SESSION_GONE)
        return;
    /* A record outlasts its connection for a moment, so the node's own list is preferred. */
    const bool is_reported =
        of_gateway && n != NULL && is_complete(s->answers[n - m->nodes], lists[LIST_CLIENTS].key);
    if (is_reported && !t->is_dirty)
        return;
    const struct map_attachment *a = map_attachment(m, i->id, t->attachment);
    c.name = a != NULL && map_attachment_is_nvme(a) ? a->nqn : host_name(m, t->host, ip);
    c.is_running = session_is_running(s, t, of_gateway);
    use_image(&c, i, map_snapshot(m, t->snapshot), uses);
    offer(s, &c);
}

static void offer_attachment(const struct search *s, const struct map_attachment *a)
{
    const struct map *m = s->map;
    const struct map_image *i = map_image(m, a->id >> 32);
    const struct map_host host = map_attachment_host(m, a);
    struct candidate c = {.kind = KIND_ATTACHMENT, .host = host.node};
    char ip[MAP_NETWORK_STR], uses[USES_MAX];

    if (i == NULL)
        return;
    c.name = map_attachment_is_nvme(a) ? a->nqn : host_name(m, host, ip);
    use_image(&c, i, a->snapshot != 0 ? map_snapshot_by_ref(m, a->snapshot) : NULL, uses);
    offer(s, &c);
}

static void offer_export(const struct search *s, const struct map_export *e)
{
    const struct map_volume *v = map_volume(s->map, e->volume);
    char network[MAP_NETWORK_STR];

    map_network_format(&e->network, network, sizeof(network));
    if (v != NULL)
        offer(s,
              &(struct candidate){KIND_EXPORT, .name = network, .uses = v->name, .volume = v->id});
}

static void offer_scopes(const struct search *s)
{
    const struct map *m = s->map;
    struct user u;

    for (uint32_t i = 0; i < m->hosts_count; i++) {
        const struct map_host_key *h = &m->hosts[i];
        if (host_is_client(h->id))
            offer(s, &(struct candidate){KIND_HOST, .name = h->name, .scope = h->pool});
    }
    for (uint32_t i = 0; i < m->settings_count; i++) {
        if (user_of_setting(&m->settings[i], &u))
            offer(s, &(struct candidate){KIND_USER, .name = u.name, .scope = u.scope.pool});
    }
    for (uint32_t i = 0; i < m->s3_keys_count; i++) {
        const struct map_s3_key *k = &m->s3_keys[i];
        if (k->scope[0] != '\0')
            offer(s, &(struct candidate){KIND_S3_KEY, .name = k->access, .uses = k->scope,
                                         .scope = k->scope});
    }
}

static void add_last_paths(const struct search *s)
{
    json_t *hosts = path_watch_dependents(s->in->paths, s->map, s->subject->nodes);

    for (size_t i = 0; i < json_array_size(hosts); i++) {
        const json_t *row = json_array_get(hosts, i);
        add_row(s, &(struct candidate){KIND_NVME, .is_running = true,
                                       .name = body_text_or_empty(row, "host"),
                                       .uses = body_text_or_empty(row, "image")});
    }
    json_decref(hosts);
}

/* ---- The result ---- */

static int compare_keys(const void *left, const void *right)
{
    return strcmp(*(const char *const *)left, *(const char *const *)right);
}

static json_t *sorted_values(json_t *object)
{
    const char **keys = mem_zalloc((json_object_size(object) + 1) * sizeof(*keys));
    json_t *values = json_array();
    size_t count = 0;

    for (void *at = json_object_iter(object); at != NULL; at = json_object_iter_next(object, at))
        keys[count++] = json_object_iter_key(at);
    qsort(keys, count, sizeof(*keys), compare_keys);
    for (size_t i = 0; i < count; i++)
        json_array_append(values, json_object_get(object, keys[i]));
    free(keys);
    return values;
}

json_t *dependents_find(const struct dependents_input *in, const struct dependents_subject *subject)
{
    const struct map *m = in->map;
    struct search s = {.in = in, .subject = subject, .map = m, .rows = json_object()};

    index_answers(&s);
    offer_answers(&s);
    for (uint32_t i = 0; i < m->sessions_count; i++)
        offer_session(&s, &m->sessions[i]);
    for (uint32_t i = 0; i < m->attachments_count; i++)
        offer_attachment(&s, &m->attachments[i]);
    for (uint32_t i = 0; i < m->exports_count; i++)
        offer_export(&s, &m->exports[i]);
    offer_scopes(&s);
    if (subject->of == DEPENDENTS_OF_NODES)
        add_last_paths(&s);

    json_t *report = json_pack("{s:o, s:o}", "dependents", sorted_values(s.rows), "unanswered",
                               list_unanswered(&s));
    json_decref(s.rows);
    free(s.answers);
    return report;
}

/* ---- Reading a result ---- */

json_t *dependents_select(const json_t *report, const char *kind)
{
    const json_t *all = json_object_get(report, "dependents");
    json_t *rows = json_array();

    for (size_t i = 0; i < json_array_size(all); i++) {
        json_t *row = json_array_get(all, i);
        if (kind != NULL ? strcmp(body_text_or_empty(row, "kind"), kind) == 0
                         : json_is_true(json_object_get(row, "running")))
            json_array_append(rows, row);
    }
    return rows;
}

void dependents_format(const json_t *rows, char dst[DEPENDENTS_TEXT])
{
    const size_t names_max = DEPENDENTS_TEXT - sizeof(" and 18446744073709551615 more");
    size_t len = 0, named = 0;

    dst[0] = '\0';
    for (; named < json_array_size(rows) && named < NAMED_MAX; named++) {
        const json_t *row = json_array_get(rows, named);
        const char *uses = body_text_or_empty(row, "uses");
        char one[DEPENDENTS_TEXT];
        snprintf(one, sizeof(one), "%s%.12s %.120s%s%.80s%s", named > 0 ? ", " : "",
                 body_text_or_empty(row, "kind"), body_text_or_empty(row, "name"),
                 uses[0] != '\0' ? " (" : "", uses, uses[0] != '\0' ? ")" : "");
        if (len + strlen(one) > names_max)
            break;
        str_copy(dst + len, DEPENDENTS_TEXT - len, one);
        len += strlen(one);
    }
    if (named < json_array_size(rows))
        snprintf(dst + len, DEPENDENTS_TEXT - len, " and %zu more", json_array_size(rows) - named);
}

bool dependents_prevent_removal(const json_t *report, const char *node, bool must_answer,
                                struct problem *p)
{
    json_t *running = dependents_select(report, NULL), *nvme = dependents_select(report, "nvme");
    const bool is_used = json_array_size(running) > 0;
    const bool is_silent =
        must_answer && json_array_size(json_object_get(report, "unanswered")) > 0;
    char names[DEPENDENTS_TEXT];

    if (is_used) {
        dependents_format(running, names);
        problem_set(p, PROBLEM_SAFETY, json_array_size(nvme) > 0 ? "last_nvme_path" : "in_use",
                    "node %.100s is still in use", node);
        problem_reason(p, REASON_HAS_CLIENTS);
        problem_why(p, "removing it would cut off %s", names);
        problem_action(
            p, "move them to other nodes (skerry osd ok-to-stop %.100s lists them), or add --force",
            node);
    } else if (is_silent) {
        problem_set(p, PROBLEM_SAFETY, "in_use", "node %.100s may still be in use", node);
        problem_reason(p, REASON_HAS_CLIENTS);
        problem_why(p, "it is up, but has not listed its clients");
        problem_action(p, "try again in a few seconds, or add --force");
    }
    json_decref(running);
    json_decref(nvme);
    return is_used || is_silent;
}
