/*
 * Collects the current activity of all nodes for the admin API: traffic, clients, slow operations
 * and the like (enum admin_say_what). The node that got the request queries the others, and each
 * node queries its own event loops. A node or loop that does not reply within a second is left out.
 */

#include "node/internal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/json.h"
#include "attach/mapping.h"
#include "base/pool.h"
#include "base/text.h"
#include "io/log_stderr.h"
#include "node/queries/dependents.h"

enum {
    SAY_KIND = 150, /* of the control endpoint; its body is one byte, enum admin_say_what */
    SAY_SIZE_MAX = NET_BODY_MAX,
    SAY_IMAGES_MAX = 1024,
    SAY_CLIENTS_MAX = 1024, /* all of them fit an answer, but for very long names */
    SAY_OPS_MAX = 64,       /* of each loop */
    SAY_HERE_MS = 800,
    SAY_THERE_MS = 1000,
};

/* ---- What a loop knows ---- */

static json_t *json_count(uint64_t n)
{
    return json_integer((json_int_t)n);
}

static uint64_t times_count(const struct metric_times *t)
{
    uint64_t count = 0;

    for (uint32_t i = 0; i <= METRIC_TIME_BOUNDS; i++)
        count += t->counts[i];
    return count;
}

static json_t *say_images(const struct gateway *g)
{
    struct gw_traffic *images = mem_zalloc(SAY_IMAGES_MAX * sizeof(*images));
    uint32_t count = g->nbd != NULL ? nbd_server_traffic(g->nbd, images, SAY_IMAGES_MAX) : 0;
    json_t *array = json_array();

    if (g->nvme != NULL)
        count += nvme_server_traffic(g->nvme, images + count, SAY_IMAGES_MAX - count);
    for (uint32_t i = 0; i < count; i++) {
        const struct gw_traffic *t = &images[i];
        if (t->counts.reads + t->counts.writes > 0)
            json_array_append_new(
                array, json_pack("{s:s, s:i, s:o, s:o, s:o, s:o}", "name", t->image, "connections",
                                 (int)t->connections, "reads", json_count(t->counts.reads),
                                 "writes", json_count(t->counts.writes), "read_bytes",
                                 json_count(t->counts.read_bytes), "written_bytes",
                                 json_count(t->counts.written_bytes)));
    }
    free(images);
    return array;
}

static json_t *say_protocol(const char *name, uint32_t connections, uint64_t requests,
                            uint64_t read_bytes, uint64_t written_bytes)
{
    return json_pack("{s:s, s:i, s:o, s:o, s:o}", "name", name, "connections", (int)connections,
                     "requests", json_count(requests), "read_bytes", json_count(read_bytes),
                     "written_bytes", json_count(written_bytes));
}

static json_t *say_protocols(const struct gateway *g)
{
    json_t *array = json_array();
    uint64_t requests = 0;

    if (g->nbd != NULL) {
        struct nbd_status nbd;
        nbd_server_status(g->nbd, &nbd);
        json_array_append_new(
            array, say_protocol("nbd", nbd.connections,
                                times_count(&nbd.read_times) + times_count(&nbd.write_times) +
                                    times_count(&nbd.trim_times) + times_count(&nbd.zero_times),
                                nbd.read_bytes_total, nbd.written_bytes_total));
    }
    if (g->nvme != NULL) {
        struct nvme_status nvme;
        nvme_server_status(g->nvme, &nvme);
        json_array_append_new(
            array, say_protocol("nvme", nvme.connections,
                                times_count(&nvme.read_times) + times_count(&nvme.write_times) +
                                    times_count(&nvme.trim_times) + times_count(&nvme.zero_times),
                                nvme.read_bytes_total, nvme.written_bytes_total));
    }
    if (g->nfs != NULL) {
        struct nfs_status nfs;
        nfs_server_status(g->nfs, &nfs);
        for (uint32_t i = 0; i < NFS_PROCEDURES; i++)
            requests += nfs.calls_total[i];
        json_array_append_new(array, say_protocol("nfs", nfs.connections, requests,
                                                  nfs.read_bytes_total, nfs.written_bytes_total));
    }
    requests = 0;
    if (g->s3 != NULL) {
        struct s3_status s3;
        s3_server_status(g->s3, &s3);
        for (uint32_t i = 0; i < S3_KINDS; i++)
            requests += s3.kinds[i].done_total;
        json_array_append_new(array, say_protocol("s3", s3.connections, requests,
                                                  s3.read_bytes_total, s3.written_bytes_total));
    }
    return array;
}

static json_t *gateway_traffic(void *arg)
{
    const struct gateway *g = arg;

    return json_pack("{s:o, s:o}", "images", say_images(g), "protocols", say_protocols(g));
}

/* Who has which image open. */
static json_t *gateway_clients(void *arg)
{
    const struct gateway *g = arg;
    struct gw_client *clients = mem_zalloc(SAY_CLIENTS_MAX * sizeof(*clients));
    uint32_t count = g->nbd != NULL ? nbd_server_clients(g->nbd, clients, SAY_CLIENTS_MAX) : 0;
    uint64_t now_s = loop_wall_ms(g->thread.loop) / 1000;
    json_t *array = json_array();
    char folder[NODEDIR_PATH_MAX];

    if (g->nvme != NULL)
        count += nvme_server_clients(g->nvme, clients + count, SAY_CLIENTS_MAX - count);
    for (uint32_t i = 0; i < count; i++) {
        struct gw_client *c = &clients[i];
        char address[LOOP_ADDR_STR];
        loop_addr_format(&c->address, address, sizeof(address));
        json_array_append_new(array,
                              admin_json_client(c, c->address.port != 0 ? address : "unix", now_s));
    }
    free(clients);
    /* Processes of their own, on this machine: one loop tells of them. */
    if (g == &g->node->gateways[0] && mapping_folder_of(g->node->conf.dir, folder))
        mapping_clients_each(folder, array);
    return json_pack("{s:o}", "clients", array);
}

static json_t *gateway_dependents(void *gateway)
{
    json_t *part = gateway_clients(gateway);

    json_object_update_new(part, node_say_gateway_dependents(gateway));
    return part;
}

/* See admin/health/path_watch.h. A loop's list is one row, so none of it is left out. */
static json_t *gateway_paths(void *arg)
{
    const struct gateway *g = arg;
    uint64_t *ids = mem_realloc(NULL, NVME_CONNECTIONS_MAX * sizeof(*ids));
    const uint32_t count =
        g->nvme != NULL ? nvme_server_paths(g->nvme, ids, NVME_CONNECTIONS_MAX) : 0;
    json_t *array = json_array();

    for (uint32_t i = 0; i < count; i++)
        json_array_append_new(array, json_count(ids[i]));
    free(ids);
    return json_pack("{s:o, s:[o]}", "id", json_count(g->node->identity.node), "paths", array);
}

static json_t *osd_traffic(void *arg)
{
    const struct node_osd *o = arg;
    struct osd_status st = {.failed = true};
    char name[24];

    if (o->osd != NULL)
        osd_status(o->osd, &st);
    snprintf(name, sizeof(name), "osd.%u", o->id);
    return json_pack(
        "{s:[{s:s, s:o, s:o, s:o, s:o, s:o, s:o}]}", "osds", "name", name, "reads",
        json_count(times_count(&st.read_times)), "writes", json_count(times_count(&st.write_times)),
        "read_bytes", json_count(st.read_bytes_total), "written_bytes",
        json_count(st.written_bytes_total), "read_ns", json_count(st.read_times.sum_ns), "write_ns",
        json_count(st.write_times.sum_ns));
}

static json_t *say_client_ops(struct client *client)
{
    static const char *const kinds[] = {[CLIENT_READ] = "read",
                                        [CLIENT_WRITE] = "write",
                                        [CLIENT_ZERO] = "zero",
                                        [CLIENT_EXTENTS] = "extents",
                                        [CLIENT_OBJECTS] = "objects"};
    struct client_wait waits[SAY_OPS_MAX];
    uint32_t count = client_waits(client, waits, SAY_OPS_MAX);
    json_t *array = json_array();

    for (uint32_t i = 0; i < count; i++) {
        const struct client_wait *w = &waits[i];
        const char *kind = w->kind < COUNT_OF(kinds) && kinds[w->kind] ? kinds[w->kind] : "other";
        json_array_append_new(
            array,
            json_pack("{s:s, s:s, s:I, s:I, s:o, s:b, s:o, s:i, s:b, s:[{s:i, s:b, s:o}]}", "at",
                      "gateway", "kind", kind, "image_id", (json_int_t)w->image, "object",
                      (json_int_t)w->object, "bytes", json_count(w->len), "done", 0, "age_ns",
                      json_count(w->age_ns), "tries", (int)w->tries, "in_line", w->is_in_line,
                      "waits", "osd", (int)w->osd, "done", 0, "ns", json_count(w->age_ns)));
    }
    return json_pack("{s:o}", "operations", array);
}

static json_t *gateway_ops(void *arg)
{
    const struct gateway *g = arg;

    return say_client_ops(g->client.client);
}

static json_t *s3_loop_ops(void *arg)
{
    const struct node_s3_loop *l = arg;

    return say_client_ops(l->client.client);
}

static json_t *say_op(const struct node_osd *o, const struct osd_op *op)
{
    static const char *const kinds[] = {"read", "write", "zero"};
    json_t *waits = json_array();
    char name[24];

    for (uint32_t i = 0; i < op->waits_count; i++)
        json_array_append_new(waits,
                              json_pack("{s:i, s:b, s:o}", "osd", (int)op->waits[i].osd, "done",
                                        op->waits[i].is_done, "ns", json_count(op->waits[i].ns)));
    snprintf(name, sizeof(name), "osd.%u", o->id);
    return json_pack("{s:s, s:s, s:I, s:I, s:i, s:b, s:o, s:o, s:o, s:o}", "at", name, "kind",
                     kinds[op->kind], "image_id", (json_int_t)op->image, "object",
                     (json_int_t)op->object, "bytes", (int)op->len, "done", op->is_done, "age_ns",
                     json_count(op->age_ns), "ago_ns", json_count(op->ago_ns), "queued_ns",
                     json_count(op->queued_ns), "waits", waits);
}

static json_t *osd_ops_now(void *arg)
{
    const struct node_osd *o = arg;
    struct osd_op *ops = mem_zalloc(SAY_OPS_MAX * sizeof(*ops));
    uint32_t count = o->osd != NULL ? osd_ops(o->osd, ops, SAY_OPS_MAX) : 0;
    json_t *array = json_array();

    for (uint32_t i = 0; i < count; i++)
        json_array_append_new(array, say_op(o, &ops[i]));
    free(ops);
    return json_pack("{s:o, s:[i]}", "operations", array, "osds", (int)o->id);
}

static json_t *say_log(void *gateway)
{
    char *text = mem_zalloc(LOG_KEPT + 1);

    (void)gateway;
    log_stderr_last(text);
    json_t *log = json_string(text);
    for (char *c = text; log == NULL && *c != '\0'; c++)
        if ((unsigned char)*c >= 0x80)
            *c = '?'; /* a foreign name that is no UTF-8 */
    log = log != NULL ? log : json_string(text);
    free(text);
    return json_pack("{s:[o]}", "log", log);
}

static const struct {
    json_t *(*gateway)(void *gateway); /* NULL: every loop is asked for its metrics */
    json_t *(*osd)(void *node_osd);    /* NULL: they have nothing to say */
    bool is_of_node;                   /* one gateway loop says it for all */
} says[ADMIN_SAYS] = {
    [ADMIN_SAY_TRAFFIC] = {gateway_traffic, osd_traffic, false},
    [ADMIN_SAY_OPS] = {gateway_ops, osd_ops_now, false},
    [ADMIN_SAY_SETTINGS] = {node_say_settings, NULL, true},
    [ADMIN_SAY_LOG] = {say_log, NULL, true},
    [ADMIN_SAY_CLIENTS] = {gateway_clients, NULL, false},
    [ADMIN_SAY_PATHS] = {gateway_paths, NULL, false},
    [ADMIN_SAY_DEPENDENTS] = {gateway_dependents, NULL, false},
};

/* ---- This node ---- */

struct say_here {
    struct survey survey;
    void (*done)(struct say_here *s, json_t *object);
    void *arg;
    json_t *object;
    struct metrics_answers metrics;
    uint32_t parts_count;
    struct say_part {
        struct survey_question question;
        json_t *(*say)(void *arg);
        void *arg;
        json_t *part;
    } parts[NODE_GATEWAYS_MAX + S3_LOOPS_MAX + NODE_OSDS_MAX + 1];
};

static void here_release(struct survey *survey)
{
    struct say_here *s = container_of(survey, struct say_here, survey);

    for (uint32_t i = 0; i < s->parts_count; i++)
        json_decref(s->parts[i].part);
    metrics_survey_release(&s->metrics);
    json_decref(s->object);
    free(s);
}

/* Several loops have a part of a protocol; and of an image, if it was made anew. */
static void add_named(json_t *all, const json_t *more)
{
    json_t *index = json_object();

    for (size_t i = 0; i < json_array_size(all); i++) {
        json_t *there = json_array_get(all, i);
        json_object_set(index, json_string_value(json_object_get(there, "name")), there);
    }
    for (size_t i = 0; i < json_array_size(more); i++) {
        json_t *one = json_array_get(more, i), *value;
        json_t *there = json_object_get(index, json_string_value(json_object_get(one, "name")));
        const char *key;
        if (there == NULL && json_array_size(all) < ADMIN_SAY_LIST_MAX)
            json_array_append(all, one);
        json_object_foreach(there, key, value)
        {
            if (json_is_integer(value))
                json_integer_set(value, json_integer_value(value) +
                                            json_integer_value(json_object_get(one, key)));
        }
    }
    json_decref(index);
}

/* What is too much for an answer is left out. */
static void add_list(json_t *all, const json_t *more)
{
    for (size_t i = 0; i < json_array_size(more) && json_array_size(all) < ADMIN_SAY_LIST_MAX; i++)
        json_array_append(all, json_array_get(more, i));
}

/* Lists of the same name are one. */
static void here_take(struct say_here *s, const json_t *part)
{
    const char *key;
    json_t *value;

    json_object_foreach((json_t *)(uintptr_t)part, key, value)
    {
        json_t *list = json_object_get(s->object, key);
        if (list == NULL)
            json_object_set(s->object, key, value);
        else if (strcmp(key, "protocols") == 0 || strcmp(key, "images") == 0)
            add_named(list, value);
        else
            add_list(list, value);
    }
}

static void here_done(struct survey *survey)
{
    struct say_here *s = container_of(survey, struct say_here, survey);

    for (uint32_t i = 0; i < s->parts_count; i++) {
        if (s->parts[i].question.is_back)
            here_take(s, s->parts[i].part);
    }
    if (s->metrics.count > 0) {
        char *text = metrics_survey_text(&s->metrics, node_metric_tables);
        json_object_set_new(s->object, "metrics", json_pack("[s]", text));
        free(text);
    }
    if (survey->silent > 0)
        json_object_set_new(s->object, "partial", json_true());
    s->done(s, s->object);
}

static void part_answer(struct survey_question *question)
{
    struct say_part *p = container_of(question, struct say_part, question);

    p->part = p->say(p->arg);
}

static void part_ask(struct say_here *s, struct loop *loop, json_t *(*say)(void *arg), void *arg)
{
    struct say_part *p = &s->parts[s->parts_count++];

    *p = (struct say_part){.say = say, .arg = arg};
    survey_ask(&s->survey, &p->question, loop, part_answer);
}

static void here_start(struct node *n, enum admin_say_what what, void *arg,
                       void (*done)(struct say_here *s, json_t *object))
{
    const struct map *m = meta_map(n->meta);
    const struct map_node *self =
        m != NULL ? map_node(m, n->identity.node) : NULL; /* it may be renamed */
    struct say_here *s = mem_zalloc(sizeof(*s));

    s->survey = (struct survey){.done = here_done, .release = here_release};
    s->done = done;
    s->arg = arg;
    s->object = json_pack("{s:s, s:I}", "node", self != NULL ? self->name : n->conf.name, "at_ns",
                          (json_int_t)loop_now(n->control.loop));
    survey_start(&s->survey, n->control.loop, &n->surveys, SAY_HERE_MS);
    if (what == ADMIN_SAY_ENDPOINTS || what == ADMIN_SAY_HOST_KEYS) {
        part_ask(s, n->control.loop,
                 what == ADMIN_SAY_ENDPOINTS ? node_say_endpoints : node_say_host_keys, n);
        return;
    }
    if (says[what].gateway == NULL) {
        struct metrics_source sources[METRICS_SOURCES_MAX];
        metrics_survey_ask(&s->survey, &s->metrics, sources, node_metrics_sources(n, sources));
        return;
    }
    if (what == ADMIN_SAY_DEPENDENTS)
        part_ask(s, n->control.loop, node_say_api_dependents, n);
    const uint32_t gateways = says[what].is_of_node ? 1 : n->gateways_count;
    for (uint32_t i = 0; i < gateways; i++)
        part_ask(s, n->gateways[i].thread.loop, says[what].gateway, &n->gateways[i]);
    for (uint32_t i = 0; i < n->s3_loops_count && what == ADMIN_SAY_OPS; i++)
        part_ask(s, n->s3_loops[i].thread.loop, s3_loop_ops, &n->s3_loops[i]);
    for (uint32_t i = 0; i < n->osds_count && says[what].osd != NULL; i++)
        part_ask(s, n->osds[i]->loop->thread.loop, says[what].osd, n->osds[i]);
}

/* ---- Other nodes ask ---- */

static void reply_is_sent(struct rpc_request *req, void *text)
{
    (void)req;
    free(text);
}

static void here_on_served(struct say_here *s, json_t *object)
{
    struct rpc_request *req = s->arg;
    char *text = json_dumps(object, JSON_COMPACT);
    size_t len = text != NULL ? strlen(text) : SAY_SIZE_MAX;

    if (len >= SAY_SIZE_MAX) {
        free(text);
        rpc_reply_status(req, -EMSGSIZE);
        return;
    }
    req->status = 0;
    req->reply_body = (struct slice){text, len};
    req->replied = reply_is_sent;
    req->replied_arg = text;
    rpc_reply(req);
}

bool node_say_handle(struct node *n, struct rpc_request *req)
{
    if (req->kind != SAY_KIND || net_endpoint_kind(req->from) != NET_CONTROL)
        return false;
    const uint8_t *what = req->body.base;
    if (req->body.len != 1 || *what >= ADMIN_SAYS)
        rpc_reply_status(req, -EPROTO);
    else
        here_start(n, (enum admin_say_what) * what, req, here_on_served);
    return true;
}

/* ---- All nodes ---- */

struct say_all {
    struct node *node;
    struct list link; /* in node->says_all */
    struct admin_say *q;
    uint32_t calls_count, left;
    uint8_t what;
    struct say_call {
        struct say_all *all;
        struct rpc_call call;
        char *buf;
    } calls[];
};

static void all_take(struct say_all *s)
{
    if (--s->left > 0)
        return;
    s->q->done(s->q);
    list_remove(&s->link);
    free(s);
}

static void all_on_call(struct rpc_call *call)
{
    struct say_call *c = container_of(call, struct say_call, call);
    json_t *object =
        call->status == 0 ? json_loadb(call->reply_body.base, call->reply_body.len, 0, NULL) : NULL;

    if (json_is_object(object))
        json_array_append(c->all->q->nodes, object);
    json_decref(object);
    free(c->buf);
    c->buf = NULL;
    all_take(c->all);
}

static void all_on_here(struct say_here *here, json_t *object)
{
    struct say_all *s = here->arg;

    json_array_append(s->q->nodes, object);
    all_take(s);
}

static void all_call(struct say_all *s, uint32_t node)
{
    struct say_call *c = &s->calls[s->calls_count++];
    struct loop *loop = s->node->control.loop;

    c->all = s;
    c->buf = malloc(SAY_SIZE_MAX);
    check(c->buf != NULL);
    c->call = (struct rpc_call){.to = net_endpoint_make(NET_CONTROL, node),
                                .kind = SAY_KIND,
                                .body = {&s->what, 1},
                                .body_buf = c->buf,
                                .body_buf_size = SAY_SIZE_MAX,
                                .deadline_ns = loop_now(loop) + SAY_THERE_MS * NS_PER_MS,
                                .done = all_on_call};
    rpc_call_start(s->node->control_net, &c->call);
}

void node_say(void *node, struct admin_say *q)
{
    struct node *n = node;
    const struct map *m = meta_map(n->meta);
    const uint32_t nodes = m != NULL ? m->nodes_count : 0;
    struct say_all *s = mem_zalloc(sizeof(*s) + nodes * sizeof(s->calls[0]));

    *s = (struct say_all){.node = n, .q = q, .what = (uint8_t)q->what};
    q->nodes = json_array();
    list_init(&s->link);
    list_push(&n->says_all, &s->link);
    for (uint32_t i = 0; i < nodes; i++) {
        uint32_t id = m->nodes[i].id;
        if (id != n->identity.node && node_is_up(n, id))
            all_call(s, id);
    }
    s->left = s->calls_count + 1;
    here_start(n, q->what, s, all_on_here);
}

void node_says_free(struct node *n)
{
    struct list *link;

    while ((link = list_pop(&n->says_all)) != NULL) {
        struct say_all *s = container_of(link, struct say_all, link);
        for (uint32_t i = 0; i < s->calls_count; i++)
            free(s->calls[i].buf);
        free(s);
    }
}
