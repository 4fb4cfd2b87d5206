#include "node/clients/console.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "admin/files.h"
#include "base/log.h"
#include "base/text.h"
#include "gw/certificate.h"
#include "host/cluster.h"
#include "host/login_reply.h"
#include "meta/audit.h"
#include "meta/host_gate.h"
#include "meta/map/map_keys.h"
#include "node/queries/dependents.h"
#include "node/internal.h"

enum { DRAIN_POLL_MS = 10, RETRY_MS = 2000, LOOPBACK_PORTS = 100 };

/* ---- Addresses ---- */

json_t *node_say_endpoints(void *node)
{
    const struct node *n = node;
    const struct node_console *c = &n->console;
    json_t *row = json_object();

    node_listen_say_endpoints(n, row);
    json_object_set_new(row, "console", c->url[0] != '\0' ? json_string(c->url) : json_null());
    json_object_set_new(row, "console_error",
                        c->error[0] != '\0' ? problem_text(c->error) : json_null());
    return row;
}

/* ---- Client hosts ---- */

bool node_has_other_api(const struct node *n)
{
    const struct node_conf *conf = &n->conf;

    return conf->http_api && conf->http_tls && !conf->http_off &&
           !loop_addr_is_loopback(&conf->http);
}

static int login_fill(struct node *n, uint32_t host_id, struct login *out)
{
    const struct node_conf *conf = &n->conf;
    char url[ADMIN_URL_MAX] = "";

    if (!host_is_client(host_id))
        return -EPERM;
    if (n->admin == NULL || n->console.is_stopped || !meta_hears_leader(n->meta))
        return -EAGAIN;
    if (n->console.url[0] != '\0')
        str_copy(url, sizeof(url), n->console.url);
    else if (node_has_other_api(n))
        node_format_endpoint(n, "https://", conf->http, url);

    const bool is_https = strncmp(url, "https:", strlen("https:")) == 0;
    if (url[0] == '\0' || !str_copy(out->url, sizeof(out->url), url) ||
        (is_https && !certificate_pin(out->pin, sizeof(out->pin))))
        return -ENOTSUP;
    admin_host_token(n->admin, map_host_key(meta_map(n->meta), host_id), out->token);
    return 0;
}

static int login_answer(struct node *n, struct rpc_request *req)
{
    struct login_reply reply = {0};
    struct pack p;
    const int result = login_fill(n, req->from_host, &reply.login);

    if (result != 0)
        return result;
    cluster_choose_contacts(meta_map(n->meta), req->from_host, &reply.contacts);
    map_node_keys(meta_map(n->meta), &reply.nodes);
    pack_init_growing(&p);
    login_reply_put(&p, &reply);
    void *data = rpc_reply_buffer(req, (uint32_t)p.len);
    if (data != NULL) {
        req->reply_data = memcpy(data, p.base, p.len);
        req->reply_data_len = (uint32_t)p.len;
    }
    pack_deinit(&p);
    host_list_free(&reply.nodes);
    return data != NULL ? 0 : -EBUSY;
}

bool node_login_handle(struct node *n, struct rpc_request *req)
{
    if (req->kind != META_RPC_LOGIN)
        return false;
    req->status = login_answer(n, req);
    if (req->status == 0) {
        struct meta_sender host;
        meta_sender_init(&host, meta_map(n->meta), req);
        audit_log(&(struct audit_record){AUDIT_SECRET, host.origin.actor, .action = "login"});
    }
    rpc_reply(req);
    return true;
}

/* ---- Listening ---- */

static void console_on_request(void *arg, struct http_request *req)
{
    const struct node *n = arg;

    if (!admin_file_serve(req))
        admin_handle(n->admin, req);
}

/* Nodes on loopback, as in a demo, share their address: each takes the next free port. */
static int console_listen(struct node *n, struct problem *p)
{
    struct node_console *c = &n->console;
    const bool is_loopback = loop_addr_is_loopback(&n->conf.listen);
    const int end = c->port + (is_loopback ? LOOPBACK_PORTS : 1);
    struct http_config config = {.loop = n->control.loop,
                                 .addr = n->conf.listen,
                                 .is_https = !is_loopback,
                                 .handle = console_on_request,
                                 .arg = n};
    int result = -EADDRINUSE;

    if (config.is_https && node_certificate_need(n, p) < 0)
        return -1;
    for (int port = c->port; result == -EADDRINUSE && port < end && port <= UINT16_MAX; port++) {
        config.addr.port = (uint16_t)port;
        result = http_open(&config, &c->http);
    }
    if (result < 0) {
        problem_why(p, "cannot listen on port %u: %s", c->port, strerror(-result));
        return -1;
    }
    node_format_endpoint(n, config.is_https ? "https://" : "http://", config.addr, c->url);
    log_info("node", "the console is at %s", c->url);
    return 0;
}

static void console_wait(struct node *n, uint64_t ms)
{
    loop_timer_start(n->control.loop, &n->console.timer,
                     loop_now(n->control.loop) + ms * NS_PER_MS);
}

/* Closes the old port once it is idle, then opens the new one. */
static void console_step(struct node *n)
{
    struct node_console *c = &n->console;
    struct problem p = {0};

    loop_timer_stop(n->control.loop, &c->timer);
    if (c->http != NULL && !http_idle(c->http)) {
        console_wait(n, DRAIN_POLL_MS);
        return;
    }
    if (c->http != NULL)
        http_close(c->http);
    c->http = NULL;
    if (c->port != 0 && console_listen(n, &p) < 0) {
        if (c->error[0] == '\0')
            log_warn("node", "cannot serve the console: %s", p.why);
        console_wait(n, RETRY_MS);
    }
    str_copy(c->error, sizeof(c->error), p.why);
}

static void console_on_timer(struct loop_timer *timer)
{
    console_step(container_of(timer, struct node, console.timer));
}

void node_console_init(struct node *n)
{
    loop_timer_init(&n->console.timer, console_on_timer);
}

void node_console_set_port(struct node *n, uint16_t port)
{
    struct node_console *c = &n->console;

    if (c->is_stopped || port == c->port)
        return;
    c->port = port;
    c->url[0] = c->error[0] = '\0';
    if (c->http != NULL)
        http_refuse(c->http);
    console_step(n);
}

void node_console_stop(struct node *n)
{
    node_console_set_port(n, 0);
    n->console.is_stopped = true;
}
