/*
 * A change takes one *round* of a message through the loops, and only one round runs at a time:
 *
 *   control --> first gateway --> each other gateway --> control
 *   reads the   closes and        ends the connections   publishes the addresses; starts another round
 *   settings    opens ports       of closed ports        if a setting has changed, or later to retry
 */

#include "node/clients/listen.h"

#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "base/text.h"
#include "node/internal.h"

enum { RETRY_MS = 2000 };

/* ---- Addresses ---- */

struct fixed_address {
    struct loop_addr addr; /* port 0: there is none */
    bool is_given;
};

static struct fixed_address fixed_address(const struct node *n, enum listen_kind kind)
{
    const struct node_conf *c = &n->conf;
    const struct loop_addr none = {0};
    const struct fixed_address all[LISTEN_KINDS] = {
        [LISTEN_NBD] = {c->nbd_off ? none : c->nbd, c->nbd_given},
        [LISTEN_NVME] = {c->nvme_off ? none : c->nvme, c->nvme_given},
        [LISTEN_NFS] = {c->nfs_off ? none : c->nfs, c->nfs_given},
        [LISTEN_S3] = {c->s3_off ? none : c->s3, c->s3_given},
    };

    return all[kind];
}

/* An address on the network that is not given now was an option of an earlier start. */
bool node_listen_follows_setting(const struct node *n, enum listen_kind kind)
{
    const struct fixed_address fixed = fixed_address(n, kind);

    return !fixed.is_given && (fixed.addr.port == 0 || loop_addr_is_loopback(&fixed.addr));
}

static bool is_wildcard(const struct loop_addr *addr)
{
    static const uint8_t zeros[sizeof(addr->ip)];
    const size_t start = loop_addr_is_v4(addr) ? 12 : 0;

    return memcmp(addr->ip + start, zeros, sizeof(addr->ip) - start) == 0;
}

static struct loop_addr reachable(const struct node *n, struct loop_addr addr)
{
    if (addr.port != 0 && is_wildcard(&addr))
        memcpy(addr.ip, n->conf.advertise.ip, sizeof(addr.ip));
    return addr;
}

static struct loop_addr own_address(const struct node *n, uint16_t port)
{
    struct loop_addr addr = n->conf.listen;

    addr.port = port;
    return reachable(n, addr);
}

/* The address that clients are told. Port 0: there is none. */
static struct loop_addr best_address(const struct node *n, const struct listen_port *ports,
                                     enum listen_kind kind)
{
    return ports[kind].is_open ? own_address(n, ports[kind].number)
                               : reachable(n, fixed_address(n, kind).addr);
}

/* For a client that an export admits only from loopback. Port 0: there is none. */
static struct loop_addr nfs_on_loopback(const struct node *n)
{
    const struct loop_addr fixed = fixed_address(n, LISTEN_NFS).addr;
    struct loop_addr addr = {0};

    if (fixed.port == 0 || loop_addr_is_loopback(&fixed))
        return fixed;
    if (is_wildcard(&fixed) && loop_addr_parse("127.0.0.1:0", &addr))
        addr.port = fixed.port;
    return addr;
}

void node_format_endpoint(const struct node *n, const char *scheme, struct loop_addr addr,
                          char dst[ADMIN_URL_MAX])
{
    char text[LOOP_ADDR_STR];

    addr = reachable(n, addr);
    loop_addr_format(&addr, text, sizeof(text));
    snprintf(dst, ADMIN_URL_MAX, "%s%s", scheme, text);
}

/* Returns `dst`, or NULL if the protocol has no port. */
static const char *format_url(const struct node *n, enum listen_kind kind, struct loop_addr addr,
                              char dst[ADMIN_URL_MAX])
{
    const char *http = n->conf.s3_tls ? "https://" : "http://";

    node_format_endpoint(n,
                         kind == LISTEN_NBD  ? "nbd://"
                         : kind == LISTEN_S3 ? http
                                             : "",
                         addr, dst);
    return addr.port != 0 ? dst : NULL;
}

static json_t *url_json(const struct node *n, enum listen_kind kind, struct loop_addr addr)
{
    char url[ADMIN_URL_MAX];

    return format_url(n, kind, addr, url) != NULL ? json_string(url) : json_null();
}

/* ---- What others are told ---- */

void node_listen_tell_admin(struct node *n)
{
    const struct listen_port *ports = n->listen.ports;
    char nbd[ADMIN_URL_MAX], s3[ADMIN_URL_MAX];
    struct admin_endpoints e = {
        .nbd = format_url(n, LISTEN_NBD, best_address(n, ports, LISTEN_NBD), nbd),
        .s3 = format_url(n, LISTEN_S3, best_address(n, ports, LISTEN_S3), s3),
        .nfs = best_address(n, ports, LISTEN_NFS),
        .nfs_loopback = nfs_on_loopback(n)};

    if (e.nbd == NULL && n->conf.nbd_socket[0] != '\0') {
        snprintf(nbd, sizeof(nbd), "nbd+unix://?socket=%s", n->conf.nbd_socket);
        e.nbd = nbd;
    }
    admin_set_endpoints(n->admin, &e);
}

void node_listen_say_endpoints(const struct node *n, json_t *row)
{
    const struct map *m = meta_map(n->meta);
    const struct loop_addr own = own_address(n, 1);
    const bool can_open = m != NULL && !loop_addr_is_loopback(&own);
    json_t *openable = json_array(), *failed = json_array();

    for (enum listen_kind kind = 0; kind < LISTEN_KINDS; kind++) {
        const char *name = listen_protocols[kind].name;
        json_object_set_new(row, name, url_json(n, kind, best_address(n, n->listen.ports, kind)));
        if (n->listen.ports[kind].error != 0)
            json_array_append_new(failed, json_string(name));
        else if (can_open && node_listen_follows_setting(n, kind))
            json_array_append_new(openable, json_string(name));
    }
    json_object_set_new(row, "nfs_loopback", url_json(n, LISTEN_NFS, nfs_on_loopback(n)));
    json_object_set_new(row, "by_setting", openable);
    json_object_set_new(row, "failed", failed);
}

json_t *node_listen_say_setting(const struct gateway *g, enum listen_kind kind)
{
    const struct node *n = g->node;
    const struct listen_port *port = &n->listen.applied[kind];
    const struct loop_addr addr = best_address(n, n->listen.applied, kind);
    const struct map_node *self = g->map != NULL ? map_node(g->map, n->identity.node) : NULL;
    const bool follows = node_listen_follows_setting(n, kind);
    /* Hosts are only told of a portal that is in the map. */
    const bool is_pending =
        follows && kind == LISTEN_NVME && (self == NULL || !loop_addr_equal(&self->nvme, &addr));
    char value[SETTING_TEXT_MAX];

    setting_format(&settings[listen_protocols[kind].setting], follows ? port->number : addr.port,
                   value, sizeof(value));
    return json_pack("{s:s?, s:b, s:o, s:s?}", "value", is_pending ? NULL : value, "own", !follows,
                     "address", url_json(n, kind, addr), "error",
                     port->error != 0 ? strerror(port->error) : NULL);
}

/* ---- On the gateway loops ---- */

static int port_open(struct gateway *first, enum listen_kind kind, const struct loop_addr *addr)
{
    const struct node_conf *conf = &first->node->conf;
    const struct nfs_port_config nfs = {.addr = *addr,
                                        .has_udp = !conf->portmapper_off,
                                        .has_portmapper =
                                            !conf->portmapper_off && !conf->portmapper_given};

    if (kind == LISTEN_NBD)
        return nbd_server_open_port(first->nbd, addr);
    if (kind == LISTEN_NFS)
        return nfs_server_open_port(first->nfs, &nfs);
    if (kind == LISTEN_S3)
        return s3_server_open_port(first->s3, addr);
    const struct loop_addr discovery = node_nvme_discovery_address(conf, addr);
    return nvme_server_open_port(first->nvme, addr, discovery.port != 0 ? &discovery : NULL);
}

static void port_close(struct gateway *first, enum listen_kind kind)
{
    if (kind == LISTEN_NBD)
        nbd_server_close_port(first->nbd);
    else if (kind == LISTEN_NFS)
        nfs_server_close_port(first->nfs);
    else if (kind == LISTEN_S3)
        s3_server_close_port(first->s3);
    else
        nvme_server_close_port(first->nvme);
}

static void port_apply(struct gateway *first, enum listen_kind kind, uint16_t number)
{
    struct node *n = first->node;
    struct listen_port *port = &n->listen.applied[kind];
    const struct listen_port before = *port;
    const struct loop_addr addr = own_address(n, number), fixed = fixed_address(n, kind).addr;
    const char *title = listen_protocols[kind].title;
    char text[LOOP_ADDR_STR];

    check(!before.is_open || (before.number != 0 && before.error == 0));
    if (number == before.number && before.error == 0)
        return;
    check(node_listen_follows_setting(n, kind));
    if (before.is_open) {
        port_close(first, kind);
        log_info("node", "%s no longer listens on port %u", title, before.number);
    }
    *port = (struct listen_port){.number = number};
    if (number == 0 || loop_addr_equal(&addr, &fixed))
        return;
    port->error = -port_open(first, kind, &addr);
    port->is_open = port->error == 0;
    loop_addr_format(&addr, text, sizeof(text));
    if (port->is_open)
        log_info("node", "%s listens on %s", title, text);
    else if (number != before.number || port->error != before.error)
        log_warn("node", "%s cannot listen on %s: %s", title, text, strerror(port->error));
}

static void round_on_control(struct loop_msg *msg);

static void round_on_gateway(struct loop_msg *msg)
{
    struct node *n = container_of(msg, struct node, listen.msg);
    struct node_listen *l = &n->listen;
    struct gateway *g = &n->gateways[l->loop];

    if (l->loop == 0 && l->is_stopped)
        return; /* the round never ends, so no other starts */
    for (enum listen_kind kind = 0; l->loop == 0 && kind < LISTEN_KINDS; kind++)
        port_apply(g, kind, l->wanted[kind]);
    if (g->nbd != NULL)
        nbd_server_end_closed(g->nbd);
    if (g->nvme != NULL)
        nvme_server_end_closed(g->nvme);
    if (g->nfs != NULL)
        nfs_server_end_closed(g->nfs);
    if (++l->loop < n->gateways_count) {
        loop_post(n->gateways[l->loop].thread.loop, msg);
    } else {
        msg->run = round_on_control;
        loop_post(n->control.loop, msg);
    }
}

/* ---- On the control loop ---- */

/* An older map than this start's may show a port that has been closed since. */
static void round_start(struct node *n, bool is_retry)
{
    struct node_listen *l = &n->listen;
    const struct map *m = meta_map(n->meta);
    bool is_due = is_retry || !l->has_had_round;

    if (l->is_in_round || !meta_map_shows_start(n->meta, m))
        return;
    for (enum listen_kind kind = 0; kind < LISTEN_KINDS; kind++) {
        const bool follows = node_listen_follows_setting(n, kind);
        l->wanted[kind] = follows ? (uint16_t)map_config(m, listen_protocols[kind].setting) : 0;
        is_due |= l->wanted[kind] != l->ports[kind].number;
    }
    if (!is_due)
        return;
    loop_timer_stop(n->control.loop, &l->retry);
    l->is_in_round = true;
    l->loop = 0;
    l->msg.run = round_on_gateway;
    loop_post(n->gateways[0].thread.loop, &l->msg);
}

static void round_on_control(struct loop_msg *msg)
{
    struct node *n = container_of(msg, struct node, listen.msg);
    struct node_listen *l = &n->listen;
    bool has_error = false;

    check(l->is_in_round);
    l->is_in_round = false;
    l->has_had_round = true;
    for (enum listen_kind kind = 0; kind < LISTEN_KINDS; kind++) {
        l->ports[kind] = l->applied[kind];
        check(l->ports[kind].number == l->wanted[kind]);
        n->health->probes.own.listen_errors[kind] = (uint8_t)l->ports[kind].error;
        has_error |= l->ports[kind].error != 0;
    }
    const struct loop_addr portal = best_address(n, l->ports, LISTEN_NVME);
    meta_set_portal(n->meta, &portal);
    node_listen_tell_admin(n);
    if (has_error)
        loop_timer_start(n->control.loop, &l->retry,
                         loop_now(n->control.loop) + RETRY_MS * NS_PER_MS);
    round_start(n, false);
}

static void listen_on_retry(struct loop_timer *timer)
{
    round_start(container_of(timer, struct node, listen.retry), true);
}

void node_listen_init(struct node *n)
{
    loop_timer_init(&n->listen.retry, listen_on_retry);
}

void node_listen_see_map(struct node *n)
{
    round_start(n, false);
}
