/* What the files of the NBD gateway share. README.md says what each of them decides. */

#ifndef GW_NBD_INTERNAL_H
#define GW_NBD_INTERNAL_H

#include <stdatomic.h>

#include "gw/buffers.h"
#include "gw/nbd/nbd.h"
#include "gw/nbd/proto.h"
#include "gw/nbd/tls.h"
#include "gw/places.h"
#include "gw/server.h"
#include "gw/socket.h"
#include "gw/visitor.h"

enum {
    NBD_CONNECTIONS_DEFAULT = 1024,
    NBD_CONNECTIONS_MAX = 16384,
    NBD_DEPTH_MAX = 128, /* requests in flight for one connection; Linux has as many */
    NBD_SMALL_SIZE = GW_BLOCK_SMALL,
    NBD_LARGE_SIZE = GW_BLOCK_LARGE,
    NBD_WINDOW = 8,          /* pieces of one request in flight */
    NBD_WINDOW_SENDING = 16, /* … of the READ whose reply is being sent */
    NBD_RX_SIZE = 64 << 10,  /* small writes that are received together go to the OSDs together */
    NBD_IOV_MAX = 128,
    NBD_IOV_PIECE = 2, /* of one piece, or what comes before the first: a header, and what it has */
    NBD_SEND_MAX = 1 << 20, /* bytes of one send, about */
    NBD_HANDSHAKE_MS = 10 * 1000,
    NBD_SEND_MS = 60 * 1000, /* without taking a reply, or going on with a WRITE */
    NBD_LOOKUP_MS = 20,      /* between looks for an export that is not known yet */
    NBD_UNKNOWN_MS = 250,    /* an image may be newer than our map: look for so long */
    NBD_REFUSE_MS = 2000,    /* for one too many, to ask and hear why not */
    NBD_ROOM_MS = 1000,      /* in which a client has asked for something; all have as long */
    NBD_LIST_TURN = 64,      /* images that a listing looks at before others have their turn */
};

/* Bytes of one piece of a TRIM or WRITE_ZEROES: it has no data, so it goes as a whole. */
#define NBD_ZERO_SIZE UINT32_MAX

enum nbd_piece_state {
    NBD_PIECE_IDLE,    /* in request.idle: the next range of the request */
    NBD_PIECE_FILLING, /* data from the socket */
    NBD_PIECE_WAITING, /* in export.waiting: the pen, or others' changes of the same bytes */
    NBD_PIECE_BUSY,    /* the backend's answer */
    NBD_PIECE_DONE,    /* its turn to be sent (READ) */
    NBD_PIECE_SENDING  /* the socket */
};

struct nbd_piece {
    struct client_op op;
    struct list link;          /* in request.pieces or request.idle */
    struct list finished_link; /* in conn.finished: its op came back, nobody has looked at it; or
                                  in export.waiting */
    struct nbd_request *request;
    enum nbd_piece_state state;
    bool is_outlived; /* a change in flight, of a host that has lost the pen since */
    uint8_t *buf;     /* NULL: a TRIM has no data, for instance */
    uint32_t len, filled;
    uint8_t header[NBD_HEADER_MAX]; /* of its chunk of a structured reply */
};

struct nbd_request {
    struct nbd_conn *conn;
    struct list link;       /* in conn.requests: all of them */
    struct list reply_link; /* in conn.replies: answered, in the order in which replies are sent */
    struct nbd_command cmd;
    uint64_t asked_len; /* BLOCK_STATUS: before `cmd` was shortened to what a buffer describes */
    const struct nbd_fault *fault; /* NULL: none so far */
    const struct nbd_fault *told;  /* what the header that was sent last says */
    enum gw_buffer_size buffers;   /* of its pieces; NONE: there are no data */
    struct list pieces;            /* in order of offset */
    struct list idle;
    uint32_t pieces_count; /* in both lists */
    uint64_t cut;          /* bytes given to pieces */
    uint64_t received;     /* bytes of a WRITE's data taken from the socket */
    uint64_t sent;         /* bytes of a READ's data that have left */
    uint32_t busy;         /* pieces that the backend has, or is to get */
    uint64_t started_ns;
    bool answered;
    bool header_is_sending, header_is_sent;
    uint8_t header[NBD_HEADER_MAX];
};

enum nbd_conn_state {
    NBD_CONN_NEGOTIATING,
    NBD_CONN_TRANSMITTING,
    NBD_CONN_ENDING, /* reads no more; waits for its requests to be answered */
    NBD_CONN_CLOSING /* its socket is closed; waits for its ops to come back */
};

enum { NBD_REGIONS = 1 << 16 };

/* An image that somebody here has open. */
struct nbd_export {
    struct list link;    /* in server.exports */
    struct list conns;   /* nbd_conn.export_link; also of those that are lost */
    struct list waiting; /* nbd_piece.finished_link, in order of arrival */
    uint64_t left_ns;    /* a connection that had the pen ended last, and whose; 0: none has */
    struct loop_addr left_by;
    uint64_t conns_total; /* that have ever joined */
    uint32_t outlived;    /* pieces: all other changes wait for them */
    /* Changes in flight, by block of the image modulo NBD_REGIONS; NULL as long as there is only
     * one connection. */
    uint32_t *changes;
    char name[2 * META_NAME_MAX]; /* a snapshot has two */
    uint64_t image;
    bool has_lost_name; /* to another image */
    struct gw_counts counts;
};

/* May this connection change its image? */
enum nbd_pen {
    NBD_PEN_NONE,  /* the first change asks for it */
    NBD_PEN_ASKED, /* the backend's answer */
    NBD_PEN_HELD
};

/* Whether the client has lived since newer connections came (proof.c). Connections go by their numbers. */
struct nbd_proof {
    uint64_t number;    /* its own, in its export */
    uint64_t needed;    /* the newest connection that has begun to write; 0: none */
    uint64_t proved;    /* the client has lived after this one came */
    uint64_t probed;    /* the newest one when the probe began; 0: no probe is under way */
    uint64_t sent;      /* bytes of the probe, … */
    uint64_t sent_ns;   /* … and when the first was sent */
    bool is_send_older; /* the send in flight began before the probe */
    struct loop_timer timer;
};

/* Has our map been asked for what others were answered before this client came? */
enum nbd_look { NBD_LOOK_NONE, NBD_LOOK_ASKED, NBD_LOOK_DONE };

struct nbd_conn {
    struct nbd_server *server;
    struct nbd_server *front; /* it has accepted the connection; its memory and place are there */
    struct list link;         /* in server.conns */
    struct place place;       /* the front's. Idle: it has not asked anything of an export yet */
    bool is_lent;             /* the front's: another server has the connection */
    bool has_asked, has_moved;
    atomic_bool makes_room;      /* for another one */
    struct nbd_server *moves_to; /* at the end of this turn; NULL: it stays */
    struct loop_msg moving, asked;
    uint64_t opened_ns;
    struct task task;
    enum nbd_conn_state state;
    uint64_t now_ns; /* of this turn, once it was asked for; 0 */

    struct loop_timer deadline; /* of the handshake, then of each send */
    struct loop_timer lookup;   /* the export is looked for again */
    bool is_late;
    bool is_over;             /* while nothing was read from it */
    uint64_t progress_ns;     /* something was read last */
    struct loop_addr address; /* the client's */

    struct nbd_negotiation negotiation;
    uint64_t list_cursor;
    struct nbd_listed listed; /* did not fit any more; "" if none */
    uint32_t snapshot_cursor; /* the last that fitted */
    uint64_t unknown_until_ns;

    uint32_t opening;             /* gw_server_opening() */
    bool is_local;                /* by a unix socket, or from a loopback address */
    struct client_handle *handle; /* of the image */
    uint64_t image;               /* its number */
    struct nbd_terms terms;
    struct gw_counts counts;
    struct nbd_export *export; /* with the handle */
    struct list export_link;
    enum nbd_look look;
    struct client_look looking;
    bool is_back;     /* it left by another connection just before */
    uint64_t came_ns; /* when that was found out */
    enum nbd_pen pen;
    struct nbd_proof proof;
    bool has_said_lost;
    bool has_taken_again; /* the pen, to fence the writes of the previous host */
    bool is_outlived;     /* another host has begun to write since it was opened */
    bool is_admitted; /* by the limits: its next request waits for memory, and others behind it */
    uint64_t awaits_data_ns; /* since when the socket is asked for more of a WRITE */
    bool is_beginning;       /* its session is opening, for: */
    struct nbd_opened opened;
    struct client_session session;

    uint64_t status_len; /* bytes that a BLOCK_STATUS for one extent looks at next */
    struct list requests, replies;
    uint32_t requests_count;
    uint32_t ops_count; /* with the backend */
    struct gw_share share;
    struct list finished;
    struct nbd_request *writing; /* whose data the socket brings */
    struct nbd_piece *filling;

    struct visitor visitor; /* is identified before the negotiation begins */
    bool predates_checks;   /* as in struct access_visitor */

    uint32_t magic_sent; /* bytes of the next reply that have left ahead of it */
    uint8_t early_header[NBD_CHUNK_SIZE];
    int iov_count;
    struct iovec iov[NBD_IOV_MAX];
    struct gw_socket socket;
    uint8_t rx[NBD_RX_SIZE];
};

struct nbd_server {
    struct gw_server base;
    struct nbd_server *others[NBD_OTHERS_MAX]; /* the front's (move.c) */
    uint32_t others_count;
    atomic_uint closing; /* the front's connections whose sockets are closed */
    struct loop_msg look, stop;
    atomic_bool look_is_posted;
    struct loop *loop;
    struct nbd_backend *backend;
    struct net *net;     /* may be NULL */
    struct nbd_tls *tls; /* NULL: nobody can encrypt */
    bool tls_required;
    struct list conns;
    struct places places;
    struct list exports;
    struct loop_timer watch; /* over connections that are not read */
    struct pool conns_pool, requests_pool, pieces_pool;
    struct gw_buffers buffers;
    struct nbd_status status; /* what is counted elsewhere comes when it is asked for */
};

/* conn.c */
struct nbd_conn *nbd_conn_start(struct nbd_server *s, struct loop_conn *socket);
void nbd_conn_refuse(struct nbd_conn *c, const char *why); /* it has just been started */
void nbd_server_end_conns(struct nbd_server *s);
void nbd_conn_check_right(struct nbd_conn *c); /* drops it if it may do less than before */
void nbd_conn_end(struct nbd_conn *c);         /* answer what is in flight, then close */
uint64_t nbd_conn_now(struct nbd_conn *c);     /* asks the clock once a turn */
void nbd_conn_set_deadline(struct nbd_conn *c, uint64_t ms);
void nbd_conn_audit_refusal(const struct nbd_conn *c, const char *action, const char *image,
                            const char *result);

enum access_right nbd_conn_right(const struct nbd_conn *c, uint64_t image);

/* Its client is gone, or has gone on elsewhere: nothing more is begun for it. */
void nbd_conn_drop(struct nbd_conn *c);

/* move.c */
void nbd_others_init(struct nbd_server *s, const struct nbd_server_config *config);
void nbd_others_stop(struct nbd_server *front);
/* Another server has this image: the connection goes there at the end of its turn. */
bool nbd_conn_has_to_move(struct nbd_conn *c, uint64_t image);
/* The same by what is known here of the export that it wants, without asking for more. */
bool nbd_conn_has_to_move_at_once(struct nbd_conn *c);
void nbd_conn_move(struct nbd_conn *c); /* it is not ours any more, unless moves_to is still set */
void nbd_conn_asks(struct nbd_conn *c); /* something of its export */
void nbd_conn_make_room(struct nbd_conn *c); /* on the front's loop */
void nbd_conn_give_back(struct nbd_conn *c); /* it is over, and its memory the front's */

/* export.c */
void nbd_export_join(struct nbd_conn *c, const char *name);
void nbd_export_leave(struct nbd_conn *c);
void nbd_export_free(struct nbd_export *e);
/* Before the image is opened. False: not yet. */
bool nbd_conn_look(struct nbd_conn *c, const char *name);
void nbd_watch_on_timer(struct loop_timer *timer);
void nbd_conn_watch(struct nbd_conn *c); /* at the end of a turn */
/* Before reading on: its client has left meanwhile, and may have gone on by another connection. */
bool nbd_conn_was_left(struct nbd_conn *c);
/* Take the answer about the pen. False: another client has it, and this connection is over. */
bool nbd_pen_look(struct nbd_conn *c);
/* A piece that changes the image goes to the backend, or waits. */
void nbd_change_start(struct nbd_piece *p);
void nbd_change_end(struct nbd_piece *p);
void nbd_changes_retry(struct nbd_export *e); /* starts those that need not wait any more */
void nbd_changes_drop(struct nbd_conn *c);    /* those of a connection that is closed */
void nbd_pen_say_lost(struct nbd_conn *c);    /* once for each connection */

/* proof.c */
void nbd_proof_init(struct nbd_conn *c); /* it has joined its export */
void nbd_proof_stop(struct nbd_conn *c);
/* `writer` has begun to write. If `c` is older, its changes wait until its client shows that it lives. */
void nbd_proof_demand(struct nbd_conn *c, const struct nbd_conn *writer);
void nbd_proof_see_sent(struct nbd_conn *c); /* a send has succeeded */
bool nbd_proof_step(struct nbd_conn *c);     /* false: the client is gone */

static inline bool nbd_conn_is_doubted(const struct nbd_conn *c)
{
    return c->proof.proved < c->proof.needed;
}

/* request.c */

/* The range is to have room: it is written, with zeros of our own. */
static inline bool nbd_command_makes_zeros(const struct nbd_command *cmd)
{
    return cmd->type == NBD_WRITE_ZEROES && (cmd->flags & NBD_NO_HOLE) != 0;
}

/* NULL: no memory now; the connection is woken when there may be. */
struct nbd_request *nbd_request_start(struct nbd_conn *c, const struct nbd_command *cmd,
                                      const struct nbd_fault *fault);
void nbd_request_free(struct nbd_request *r);
bool nbd_request_changes(const struct nbd_request *r);
void nbd_piece_submit(struct nbd_piece *p);

/* A WRITE's next piece to be filled, NULL: wait for one to come back. */
struct nbd_piece *nbd_request_next_piece(struct nbd_request *r);
void nbd_request_piece_is_filled(struct nbd_request *r, struct nbd_piece *p);

/* A piece came back from the backend. False: the connection is to be dropped. */
bool nbd_request_take_result(struct nbd_request *r, struct nbd_piece *p);

/* The reply to this request is being sent. A long READ takes spare buffers, and reads ahead. */
void nbd_request_read_ahead(struct nbd_request *r);

/* A piece of a READ has left. */
void nbd_request_piece_is_sent(struct nbd_request *r, struct nbd_piece *p);

/* The whole of its reply has left. */
bool nbd_request_is_sent(const struct nbd_request *r);

/* status.c */
uint32_t nbd_status_len(struct nbd_conn *c, const struct nbd_command *cmd);
/* The answer takes the place of what the backend said. One chunk for each context. */
int nbd_status_answer(struct nbd_request *r, struct iovec iov[NBD_CONTEXTS]);

/* reply.c */
void nbd_replies_send(struct nbd_conn *c); /* what is there of them, if nothing is being sent */
/* Sends one more byte of the next reply's magic number. No reply is due, and nothing is being sent. */
void nbd_reply_send_early(struct nbd_conn *c);
void nbd_replies_have_left(struct nbd_conn *c); /* what was being sent */

#endif /* GW_NBD_INTERNAL_H */
