/*
 * A small HTTP server in front of a loop. libmicrohttpd's own thread reads requests, hands each one
 * to the loop, and suspends it until the loop answers. The thread decides nothing.
 *
 * Promise: handle() is called once for each complete request, on the loop. http_reply() must be
 * called exactly once for each, from any thread, and never fails. On a unix socket, only root and
 * the uid of this process may speak (SO_PEERCRED); others get 403 without reaching the loop.
 *
 * Limits: HTTP_REQUESTS_MAX connections at once, and half of them for one address. For one more,
 * the connection that has kept us waiting longest is closed. HTTP_BODY_MAX bytes of body,
 * or more for a bucket's settings.
 * HTTP_TURN_S for a client to send a whole request, and to take its answer.
 */

#ifndef ADMIN_HTTP_H
#define ADMIN_HTTP_H

#include <stdatomic.h>
#include <stdbool.h>

#include "meta/problem.h"
#include "admin/scope.h"
#include "io/loop.h"

enum {
    HTTP_REQUESTS_MAX = 64,
    HTTP_BODY_MAX = 64 << 10,
    HTTP_PATH_MAX = 512,
    HTTP_QUERY_MAX = 4096,
    HTTP_KEY_MAX = 256, /* with its terminator */
    HTTP_USER_MAX = 40,
    HTTP_TOKEN_MAX = 128,
    HTTP_TURN_S = 30,
};

struct http_server;

/* What the kernel says about a client, for the audit log. */
struct http_peer {
    char address[48]; /* on a unix socket, "pid:123" */
    char uid[16];     /* … and "uid:0" */
};

struct http_request {
    struct http_peer peer;
    char method[8];
    char path[HTTP_PATH_MAX];   /* as sent: percent signs not decoded */
    char query[HTTP_QUERY_MAX]; /* what follows the question mark, likewise */
    char key[HTTP_KEY_MAX];     /* the Idempotency-Key header, or empty */
    char by[HTTP_USER_MAX];     /* the Skerry-User header; if remote, the user of its token */
    bool is_remote;             /* it came over the network: nobody has checked who sent it */
    uint8_t ip[16];             /* … from there */
    char token[HTTP_TOKEN_MAX]; /* … with `Authorization: Bearer` and this, or empty */
    struct scope scope;         /* of that token, once the gate has seen it */
    char *body;                 /* terminated by a zero; NULL when there is none */
    size_t body_len;
    void *user;        /* for the handler */
    const char *allow; /* it may set it: the methods that there are, for a 405 */

    /* Private. */
    struct http_server *server;
    void *connection;
    struct loop_msg msg;
    bool refused_body, refused_key; /* they were too long */
    bool is_trusted, posted;
    unsigned status;
    char *reply;
    const char *reply_type;
};

struct http_config {
    struct loop *loop;
    const char *unix_path; /* listen there, mode 0660 … */
    struct loop_addr addr; /* … or here, when unix_path is NULL */
    bool is_https;         /* with the process' certificate (gw/certificate.h) */
    void (*handle)(void *arg, struct http_request *req);
    void *arg;
};

/* -ENAMETOOLONG: the path does not fit into a socket address (107 bytes). -EADDRINUSE: somebody
 * answers there; a dead socket file is replaced. */
int http_open(const struct http_config *config, struct http_server **out);

/* `text` is malloc()ed and becomes the server's. */
void http_reply(struct http_request *req, unsigned status, const char *type, char *text);
void http_reply_problem(struct http_request *req, unsigned status, const struct problem *p);

/* Take no new requests. Those under way are answered as usual; http_idle() tells when all of them
 * are. */
void http_refuse(struct http_server *s);
bool http_idle(struct http_server *s);

/* Only when http_idle() is true after http_refuse(). Joins the server's thread, and removes the
 * socket file. */
void http_close(struct http_server *s);

#endif /* ADMIN_HTTP_H */
