#include "node/older.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "attach/mapping.h"
#include "base/log.h"
#include "host/cluster.h"
#include "host/setup.h"
#include "io/wait.h"
#include "meta/map/map_session.h"
#include "node/internal.h"

enum {
    /* A client without a cluster tries one node a second: first its contacts, then its map's nodes. */
    LISTEN_MS_PER_NODE = 2000,
    LISTEN_MS_MAX = 10000,
    PORT_WAIT_MS = 3000, /* for the port of a killed node (leftovers.c) */
    PORT_TRY_MS = 20,
    FOUND_MAX = 32,
    YIELD_MS = 10 * 60 * 1000, /* way 2 ends then, since no operator may be watching any more */
    YIELD_NODES_MIN = 3,       /* with fewer, the others have no quorum */
    FIRST_VERSION_WITH_SESSIONS = 4,
};

/* ---- The error ---- */

static void append_item(char list[PROBLEM_TEXT_MAX], const char *separator, const char *item)
{
    const size_t len = strlen(list);

    snprintf(list + len, PROBLEM_TEXT_MAX - len, "%s%s", len > 0 ? separator : "", item);
}

/* `images` are those that may be the client's, or empty. */
static void describe_client(const struct net_older *client, const char *images,
                            char dst[PROBLEM_TEXT_MAX])
{
    char ip[MAP_NETWORK_STR];

    map_ip_format(client->addr.ip, ip);
    snprintf(dst, PROBLEM_TEXT_MAX, "a client at %s runs 0.%u%s%.200s", ip, client->version,
             images[0] != '\0' ? ", and its host has these images open: " : "", images);
}

static int refuse_to_run(const char *programs, struct problem *p)
{
    problem_set(p, PROBLEM_SAFETY, "older_programs",
                "this node would cut off programs of a release before 0.%d", NET_VERSION_OLDEST);
    problem_why(p, "%s", programs);
    problem_action(p,
                   "start this node with its previous version again. Then upgrade those nodes, "
                   "mappings, vhost servers and libskerry programs to 0.%d, or stop them all",
                   NET_VERSION_OLDEST);
    return -1;
}

/* ---- Way 1: the search at the first start ---- */

struct search {
    const struct node *node;
    struct loop *loop;
    struct net *net;
    struct net_acceptor *acceptor;
    struct task task;
    struct loop_timer listening;
    struct nodedir_contacts contacts;
    bool is_awaited[NODEDIR_CONTACTS_MAX]; /* our first connection to that contact has not ended */
    bool has_serving_peer;
    uint32_t found_count;
    struct found {
        struct net_older program;
        bool is_node;
    } found[FOUND_MAX]; /* one for each host */
};

static uint32_t contact_index(net_endpoint contact)
{
    return (uint32_t)(contact - meta_contact_endpoint(0));
}

/* A node has clients of its own, so it replaces those of its host. */
static void search_add(struct search *s, const struct net_older *program, bool is_node)
{
    struct found *f = s->found;

    while (f < s->found + s->found_count && f->program.node != program->node)
        f++;
    if (f == s->found + FOUND_MAX || f->is_node)
        return;
    s->found_count += f == s->found + s->found_count;
    *f = (struct found){*program, is_node};
}

static void on_older_contact(void *search, const struct net_older *older)
{
    struct search *s = search;
    struct net_older contact = *older;

    contact.node = s->contacts.list[contact_index(older->target)].node;
    search_add(s, &contact, true);
}

/* The port from which a caller connects means nothing, so a contact is named by our own connection. */
static void on_older_caller(void *search, const struct net_older *older)
{
    struct search *s = search;
    const bool is_node = older->life != 0 || net_endpoint_kind(older->from) == NET_CONTROL;
    struct net_older caller = *older;

    caller.addr.port = 0;
    for (uint32_t i = 0; is_node && i < s->contacts.count && caller.addr.port == 0; i++) {
        if (s->contacts.list[i].node == older->node)
            caller.addr = s->contacts.list[i].addr;
    }
    search_add(s, &caller, is_node);
}

static int on_resolve(void *search, net_endpoint peer, struct loop_addr *out)
{
    const struct search *s = search;

    *out = s->contacts.list[contact_index(peer)].addr;
    return 0;
}

static void on_request(void *search, struct rpc_request *req)
{
    (void)search;
    rpc_reply_status(req, -EINVAL);
}

/* Nobody is welcomed, so two nodes that search at once do not take each other for serving. */
static struct net *route_nowhere(void *search, net_endpoint target)
{
    (void)search, (void)target;
    return NULL;
}

static void on_peer_lost(void *search, net_endpoint peer, uint32_t incarnation, int why)
{
    struct search *s = search;

    (void)incarnation, (void)why;
    s->is_awaited[contact_index(peer)] = false;
    loop_wake(s->loop, &s->task);
}

static void on_peer_up(void *search, net_endpoint peer, uint32_t incarnation)
{
    struct search *s = search;

    s->has_serving_peer = true;
    on_peer_lost(s, peer, incarnation, 0);
}

static void on_listened(struct loop_timer *timer)
{
    struct search *s = container_of(timer, struct search, listening);

    loop_wake(s->loop, &s->task);
}

static void search_step(struct task *task)
{
    struct search *s = container_of(task, struct search, task);
    bool is_cluster_running = s->has_serving_peer;

    for (uint32_t i = 0; i < s->contacts.count; i++) {
        if (s->is_awaited[i])
            return;
    }
    for (uint32_t i = 0; i < s->found_count; i++)
        is_cluster_running |= s->found[i].is_node;
    if (is_cluster_running || !loop_timer_is_running(&s->listening))
        loop_stop(s->loop);
}

static int search_listen(struct search *s, const struct net_identity *identity, struct problem *p)
{
    const struct net_acceptor_config config = {.loop = s->loop,
                                               .identity = *identity,
                                               .listen = s->node->conf.listen,
                                               .route = route_nowhere,
                                               .older = on_older_caller,
                                               .arg = s};
    const struct poller poller = poller_start(PORT_TRY_MS, PORT_WAIT_MS);
    struct loop_addr bound;
    int error;

    do
        error = net_acceptor_create(&config, &bound, &s->acceptor);
    while (error == -EADDRINUSE && poller_wait(&poller));
    if (error != 0)
        return node_cannot_listen_at(error, &config.listen, "for the other nodes", "--listen", p);
    return 0;
}

/* The node takes part as one of its host's tools, which only reads the directory. */
static int search_run(struct search *s, struct cluster_way *way, struct problem *p)
{
    struct net_config net;
    uint64_t listen_ms = LISTEN_MS_PER_NODE;

    if (cluster_prepare(way, s->loop, s->node->conf.dir, &net, &s->contacts, p) < 0 ||
        search_listen(s, &net.identity, p) < 0)
        return -1;
    net.resolve = on_resolve;
    net.handle = on_request;
    net.peer_up = on_peer_up;
    net.peer_lost = on_peer_lost;
    net.older = on_older_contact;
    net.arg = s;
    net.requests_max = 16;
    net.data_buffers = 8;
    const int error = net_create(&net, &s->net);
    if (error != 0)
        return problem_set(p, PROBLEM_FAILED, "no_net", "cannot open the network: %s",
                           strerror(-error));
    task_init(&s->task, search_step);
    for (uint32_t i = 0; i < s->contacts.count; i++) {
        if (s->contacts.list[i].node == s->node->identity.node)
            continue;
        s->is_awaited[i] = true;
        net_want(s->net, meta_contact_endpoint(i), true);
        listen_ms += listen_ms < LISTEN_MS_MAX ? LISTEN_MS_PER_NODE : 0;
    }
    loop_timer_init(&s->listening, on_listened);
    loop_timer_start(s->loop, &s->listening, loop_now(s->loop) + listen_ms * NS_PER_MS);
    loop_run(s->loop);
    return 0;
}

static void add_mapping(void *images, const struct mapping_record *r)
{
    if (r->is_running)
        append_item(images, ", ", r->image);
}

static void describe_found(const struct search *s, const struct found *f,
                           char dst[PROBLEM_TEXT_MAX])
{
    char addr[LOOP_ADDR_STR], folder[NODEDIR_PATH_MAX], images[PROBLEM_TEXT_MAX] = "";

    if (f->is_node) {
        if (f->program.addr.port != 0)
            loop_addr_format(&f->program.addr, addr, sizeof(addr));
        else
            map_ip_format(f->program.addr.ip, addr);
        snprintf(dst, PROBLEM_TEXT_MAX, "node %u at %s runs 0.%u", f->program.node, addr,
                 f->program.version);
        return;
    }
    if (f->program.node == s->node->identity.node && mapping_folder_of(s->node->conf.dir, folder))
        mapping_records_each(folder, add_mapping, images);
    describe_client(&f->program, images, dst);
}

/* The log names them all, since an error has room for only a few. */
static int search_report(const struct search *s, struct problem *p)
{
    char programs[PROBLEM_TEXT_MAX] = "", program[PROBLEM_TEXT_MAX];

    for (uint32_t i = 0; i < s->found_count; i++) {
        describe_found(s, &s->found[i], program);
        log_error("node", "%s", program);
        append_item(programs, "; ", program);
    }
    return s->found_count > 0 ? refuse_to_run(programs, p) : 0;
}

/* Each release rewrites that file when it starts, so a start after a downgrade is a first one again. */
static bool is_first_start(const char *dir)
{
    json_t *ports = nodedir_read_ports(dir);
    const bool is_first =
        ports != NULL &&
        json_integer_value(json_object_get(ports, NODE_PORTS_VERSION)) < NET_VERSION;

    json_decref(ports);
    return is_first;
}

int node_older_search(const struct node *n, struct problem *p)
{
    struct cluster_way way;
    struct search s = {.node = n};

    if (!is_first_start(n->conf.dir))
        return 0;
    /* Not io_uring, which closes its sockets in the background: the node needs the port next. */
    int result = loop_create(&s.loop, LOOP_UV, 64);
    if (result != 0)
        return setup_no_loop(LOOP_UV, result, p);
    log_info("node", "this version's first start: looking for programs of earlier releases");
    result = search_run(&s, &way, p);
    loop_halt(s.loop);
    if (s.acceptor != NULL)
        net_acceptor_destroy(s.acceptor);
    if (s.net != NULL)
        net_destroy(s.net);
    cluster_close(&way);
    loop_destroy(s.loop);
    return result < 0 ? -1 : search_report(&s, p);
}

/* ---- Way 2: a client that asks for a disk ---- */

static bool others_can_serve(struct node *n, const struct map *m)
{
    char previous[16];
    const char *version;
    const size_t len = (size_t)snprintf(previous, sizeof(previous), "0.%d.", NET_VERSION_OLDEST);

    for (const struct map_node *o = m->nodes; o < m->nodes + m->nodes_count; o++) {
        if (o->id == n->identity.node)
            continue;
        meta_node_program(n->meta, o->id, &version);
        if (!meta_node_is_up(n->meta, o->id) || strncmp(version, previous, len) != 0)
            return false;
    }
    for (const struct map_osd *o = m->osds; o < m->osds + m->osds_count; o++) {
        if (!o->up && o->node != n->identity.node)
            return false;
    }
    return m->level == NET_VERSION_OLDEST && m->nodes_count >= YIELD_NODES_MIN;
}

/* Lists the images that programs on that host have had open since before this node started. */
static void list_open_images(const struct node *n, const struct map *m, uint32_t host,
                             char images[PROBLEM_TEXT_MAX])
{
    for (const struct map_session *t = m->sessions; t < m->sessions + m->sessions_count; t++) {
        const struct map_image *image = map_image(m, t->id >> 32);
        const bool is_gateway = t->via == SESSION_VIA_NBD || t->via == SESSION_VIA_NVME;
        if (t->node == host && !is_gateway && t->opened_ms < n->started_ms && image != NULL &&
            map_session_standing(m, t) == SESSION_LIVE)
            append_item(images, ", ", image->name);
    }
}

void node_older_on_refused(void *node, const struct net_older *older)
{
    struct node *n = node;
    const struct map *m = n->meta != NULL ? meta_map(n->meta) : NULL;
    char images[PROBLEM_TEXT_MAX] = "", client[PROBLEM_TEXT_MAX];

    if (atomic_load(&n->older.is_found) || net_endpoint_kind(older->from) != NET_CLIENT ||
        net_endpoint_kind(older->target) != NET_OSD || m == NULL ||
        loop_wall_ms(n->control.loop) > n->started_ms + YIELD_MS || !others_can_serve(n, m))
        return;
    list_open_images(n, m, older->node, images);
    if (images[0] == '\0' && older->version >= FIRST_VERSION_WITH_SESSIONS)
        return; /* it has started since */
    describe_client(older, images, client);
    refuse_to_run(client, &n->older.problem);
    atomic_store(&n->older.is_found, true);
    kill(getpid(), SIGTERM);
}

int node_older_result(const struct node *n, struct problem *p)
{
    if (!atomic_load(&n->older.is_found))
        return 0;
    *p = n->older.problem;
    return -1;
}
