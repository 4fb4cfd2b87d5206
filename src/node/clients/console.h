/*
 * The console's port, which follows the setting console.port while the node runs. It serves the
 * console's files and the admin API on the node's cluster address: over HTTPS, except on loopback.
 *
 * Threading: the control loop.
 */

#ifndef NODE_CLIENTS_CONSOLE_H
#define NODE_CLIENTS_CONSOLE_H

#include "admin/admin.h"

struct node;

struct node_console {
    uint16_t port;            /* the setting; 0: off */
    struct http_server *http; /* NULL: not listening */
    bool is_stopped;          /* the node is stopping, and ignores the setting */
    struct loop_timer
        timer; /* until the old port has finished its requests, or to retry the new one */
    char url[ADMIN_URL_MAX];      /* empty: not serving */
    char error[PROBLEM_TEXT_MAX]; /* why it cannot listen, or empty */
};

void node_console_init(struct node *n);
void node_console_set_port(struct node *n, uint16_t port);
void node_console_stop(struct node *n); /* done once `http` is NULL */

/* Tells a client host how to reach the API (host/login.h). False: the request is of another kind. */
bool node_login_handle(struct node *n, struct rpc_request *req);

/* This node's row of GET /api/v1/endpoints. */
json_t *node_say_endpoints(void *node);

#endif /* NODE_CLIENTS_CONSOLE_H */
