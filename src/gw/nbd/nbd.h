/*
 * The NBD gateway: images as exports, over TCP and, if wanted, a unix socket.
 *
 * Promise: a request answered without error is carried out and durable in the
 * whole cluster, so FUA and FLUSH add nothing and any number of connections, to any gateways, see
 * the same data; unless the image has write-back, and the client is on this machine. An error is answered only for what is wrong with the request or the
 * image. Trouble of the cluster makes a request wait; an end of this node, or a fenced client,
 * drops the connection instead, so that a client that reconnects loses nothing.
 *
 * Limits: connections, 128 requests in flight for each, memory for all together. At a limit we stop
 * reading from the socket. N1 in README.md is why that never locks up.
 *
 * Threading: one loop; connections move between those of several servers (move.c). Memory: all of
 * it is reserved by nbd_server_create().
 */

#ifndef GW_NBD_NBD_H
#define GW_NBD_NBD_H

#include "base/metric.h"
#include "client/session.h"
#include "gw/block.h"
#include "gw/nbd/proto.h"

struct nbd_opened {
    struct client_handle *handle;
    uint64_t image; /* its number, for right() */
    uint32_t pool;  /* 0: it has none */
    struct nbd_terms terms;
    char description[NBD_DESCRIPTION_MAX]; /* for people; "" if there is none */
};

struct nbd_listed {
    uint64_t image;
    char name[META_NAME_MAX];
    char description[NBD_DESCRIPTION_MAX];
};

/* What the exports are. `op->handle` is what open() gave. */
struct nbd_backend {
    /* 0; -ENOENT: no such image; -EAGAIN: not known yet, ask again. `out` is all zero. */
    int (*open)(struct nbd_backend *b, const char *name, struct nbd_opened *out);
    void (*close)(struct nbd_backend *b, struct client_handle *handle); /* no op in flight */
    /* The first export after *cursor (0 to begin), which is moved to it. False: no more. */
    bool (*next)(struct nbd_backend *b, uint64_t *cursor, struct nbd_listed *out);
    /* What may a client do with this image? NULL: all. */
    enum access_right (*right)(struct nbd_backend *b, uint64_t image,
                               const struct access_visitor *v);
    /* As access_advise(), for a client that right() refuses. May be NULL. */
    void (*advise)(struct nbd_backend *b, const char *export, const struct access_visitor *v,
                   char dst[ACCESS_ADVICE_MAX]);
    /* The client has the image open with this right. May be NULL. */
    void (*admitted)(struct nbd_backend *b, uint64_t image, const struct access_visitor *v,
                     enum access_right right);
    /* A snapshot of this image, or "IMAGE@SNAPSHOT", as client_snapshot_find(). */
    int (*find_snapshot)(const struct client_handle *handle, const char *name, uint32_t *out);
    /* The image of "IMAGE@SNAPSHOT", also if it has no such snapshot. 0: there is none. NULL: no
     * export is a snapshot. */
    uint64_t (*image_of)(struct nbd_backend *b, const char *name);
    /* The first snapshot of an image after *cursor. False: no more. */
    bool (*next_snapshot)(struct nbd_backend *b, const char *image, uint32_t *cursor,
                          char name[META_NAME_MAX]);
    /* As client_extents_size(), client_extents_next(). NULL: exports have no `has_extents`. */
    size_t (*extents_size)(const struct client_handle *handle, uint64_t offset, uint64_t len);
    struct client_extent (*extents_next)(const struct client_op *op, uint64_t offset);
    /* As client_op_start(). */
    void (*submit)(struct nbd_backend *b, struct client_op *op);
    /* As client_handle_stop_waiting(). NULL: no handle waits for space. */
    void (*stop_waiting)(struct client_handle *handle);
    /* As client_handle_cancel(). NULL: every op ends soon. */
    void (*cancel)(struct client_handle *handle);
    /* As client_session_open() with a handle of open(), and client_session_close(). Both NULL: a handle is all that it takes. */
    void (*begin)(struct nbd_backend *b, struct client_session *s, struct session_config config);
    bool (*end)(struct client_session *s);
    /* As client_session_take_lease(), client_session_cancel_lease() and client_look_start(). All NULL: there are no other gateways. */
    void (*take_lease)(struct client_session *s, enum session_take how);
    void (*cancel_lease)(struct client_session *s);
    void (*look)(struct nbd_backend *b, struct client_look *l, uint64_t deadline_ns);
    /* How large it is now. NULL: as large as when it was opened. */
    uint64_t (*size)(const struct client_handle *handle);
    /* For identifying visitors (gw/visitor.h). NULL: right() does not look at their `ident`. */
    struct client *client;
};

/* The images of a cluster. */
struct nbd_images_backend {
    struct nbd_backend base;
    struct client *client;
    const struct map *rules; /* NULL: as the client knows them */
    enum session_via via;
    enum session_mode mode; /* in which sessions are recorded until they write */
};
void nbd_images_backend_init(struct nbd_images_backend *b, struct client *client);

struct nbd_server;

enum { NBD_OTHERS_MAX = 15 };

struct nbd_server_config {
    struct loop *loop;
    /* Servers on other loops, with other clients: they take over the connections of their share of
     * images. They have no listener, and end with this one. */
    struct nbd_server *const *others;
    uint32_t others_count;
    struct nbd_backend *backend;
    struct net *net;          /* through which its data goes; may be NULL */
    bool no_port;             /* only the unix socket */
    struct loop_addr listen;  /* port 0: any free one */
    const char *unix_path;    /* NULL: none */
    uint32_t connections_max; /* 0: 1024 */
    struct nbd_tls *tls;      /* the caller's; NULL: nobody can encrypt */
    bool tls_required;        /* of clients that are not on this machine */
    uint64_t memory_max;      /* bytes of data buffers; 0: 64 MiB */
    uint32_t sharers;         /* so many servers share this memory; 0: 1 */
};

/* As many clients as fit into this memory if each has all its requests in flight: 1,024 at least, and
 * 16,384 at most. */
uint32_t nbd_connections_of(uint64_t memory);

/* -errno of the listeners. `bound`: the address in use; zero: there is none, or it was refused. */
int nbd_server_create(const struct nbd_server_config *config, struct nbd_server **out,
                      struct loop_addr *bound);

/* One more port, of the server that listens. Returns -errno. */
int nbd_server_open_port(struct nbd_server *s, const struct loop_addr *addr);
void nbd_server_close_port(struct nbd_server *s);
void nbd_server_end_closed(struct nbd_server *s); /* then on each loop: ends its connections */

/*
 * Orderly stop: accept nobody, start nothing new, answer what is in flight, drop the connections.
 * Then `done_msg` is posted to `to`. It takes as long as the cluster needs to answer: the caller
 * has a deadline, and may close without it.
 */
void nbd_server_stop(struct nbd_server *s, struct loop *to, struct loop_msg *done_msg);

void nbd_server_close(struct nbd_server *s); /* stopped, or its loop is dead */

struct nbd_status {
    uint32_t connections, requests_in_flight;
    uint64_t connections_total, requests_total, errors_total;
    /* Requests answered without error, from when they were read until their answer was ready. */
    struct metric_times read_times, write_times, flush_times, trim_times, zero_times;
    uint64_t read_bytes_total, written_bytes_total;
    uint64_t memory_bytes, memory_bytes_max;
};
/* On its loop: serve no more clients than that at once, from now on. */
void nbd_server_limit(struct nbd_server *s, uint32_t connections_max);

/* On its loop: rules have changed. Who may do less than before is disconnected. */
void nbd_server_look_at_rights(struct nbd_server *s);
/* The same for attachments alone, which is cheap enough for each change of an image. `node`: ours. */
void nbd_server_look_at_attachments(struct nbd_server *s, const struct map *m, uint32_t node);

void nbd_server_status(const struct nbd_server *s, struct nbd_status *out);

uint32_t nbd_server_traffic(const struct nbd_server *s, struct gw_traffic *out, uint32_t max);
uint32_t nbd_server_clients(const struct nbd_server *s, struct gw_client *out, uint32_t max);
struct gw_buffers *nbd_server_buffers(struct nbd_server *s); /* for others on its loop */

extern const struct metric_table nbd_metrics; /* of struct nbd_status */

#endif /* GW_NBD_NBD_H */
