/*
 * What the files of the S3 gateway share. README.md says what each of them decides.
 *
 * A request belongs to the loop of its connection, and so does every function that takes one. While
 * it waits for the owner of the buckets, for bytes or for memory, the connection is asleep. When it is
 * woken, it checks again whether what it waits for has happened: s3_sleep().
 */

#ifndef GW_S3_INTERNAL_H
#define GW_S3_INTERNAL_H

#include <errno.h>
#include <microhttpd.h>
#include <pthread.h>
#include <stdatomic.h>

#include "base/ledger.h"
#include "gw/http_guests.h"
#include "gw/s3/s3.h"
#include "gw/s3/protocol/chunked.h"
#include "gw/s3/protocol/cipher.h"
#include "gw/s3/server/pool.h"
#include "gw/s3/protocol/xml.h"
#include "io/threads.h"

enum {
    S3_BUFFER_SIZE = 256 << 10, /* data on their way */
    S3_DEPTH_MAX = 16,          /* pieces of one request with the backend */
    /* Each request has so much of its own: for a question and its reply about one object, or for
     * data. So it goes on when all buffers are taken, only slower. */
    S3_OWN_SIZE = 32 << 10,
    S3_REPLY_SIZE = BUCKET_REQUEST_MAX + BUCKET_REPLY_MAX, /* lists, the segments of an object */
    S3_SEGMENTS_MAX = 384,                                 /* that are asked for at once */
    S3_SEGMENTS_SIZE = S3_SEGMENTS_MAX * 32,
    S3_ID_SIZE = 17,
    S3_SILENCE_MAX_S = 60,
    S3_HEAVY_MAX = 64, /* requests of each kind with much memory outside the pools */
};

/* What volumes share. The last two are the heavy requests: rewrites take long, so they count apart. */
enum s3_resource { S3_SLOTS, S3_BUFFERS, S3_DOCUMENTS, S3_REWRITES, S3_RESOURCES };

/* One unit of these. All zero: none. */
struct s3_charge {
    struct account *account;
    struct account *anonymous; /* in the half to which such requests are limited, or NULL */
};

static_assert((int)S3_OWN_SIZE >= BUCKET_REQUEST_MAX + 4096, "the reply to a change is short");

/* Of buckets that name none, as GetBucketLocation says by saying nothing. Clients may sign with any. */
#define S3_REGION "us-east-1"

struct s3_request;

/* ---- Operations ---- */

enum s3_body_kind {
    S3_BODY_NONE, /* is read and dropped */
    S3_BODY_XML,
    S3_BODY_DOCUMENT, /* is kept whole; as a tree, too, if its route names a root */
    S3_BODY_DATA,
};

/* What a step of a request came to. */
enum s3_step {
    S3_WAIT,   /* the same step runs again whenever something has happened */
    S3_GO_ON,  /* to the next step; after `run`, to the answer */
    S3_REFUSED /* r->error is the answer */
};

struct s3_op {
    enum s3_kind kind;
    enum s3_body_kind body;
    enum s3_xml_body xml;
    /* Before the body is let in; NULL: it is welcome. */
    enum s3_step (*admit)(struct s3_request *r);
    /* The body is here. S3_GO_ON: s3_answer_...() was called. */
    enum s3_step (*run)(struct s3_request *r);
    /* When nothing is under way: r->more goes. NULL: there is none. */
    void (*end)(struct s3_request *r);
};

/* ---- A request ---- */

enum s3_phase {
    S3_PHASE_HEAD, /* at the gate */
    S3_PHASE_BODY,
    S3_PHASE_RUN,
    S3_PHASE_ANSWER
};

enum s3_gate {
    S3_GATE_NEW,
    S3_GATE_MINIO,
    S3_GATE_KEY,
    S3_GATE_PERMIT,
    S3_GATE_CORS,
    S3_GATE_OPEN
};

/* A piece of an object on its way to or from the backend. */
struct s3_piece {
    struct s3_request *request;
    uint8_t *buf;             /* NULL: there is no such piece now */
    struct s3_charge charge;  /* for it, unless it is the request's own */
    bool is_moving;           /* it is being hashed, written or read */
    bool is_in_doubt;         /* it waits for the pin's renewal */
    uint64_t content, offset; /* where the backend has it */
    uint64_t nonce;           /* reads: of its segment */
    uint64_t named_ms;        /* reads: when the owner was asked where that is */
    uint64_t body;            /* reads: which the owner has pinned then, or 0 */
    uint64_t read_ms;         /* reads: when the data had arrived */
    uint32_t room, len, at;   /* bytes of buf; in it; that were sent */
    uint64_t blocks;          /* writes: bit n: the n-th 4 KiB are to be written */
    int result;
    struct loop_timer timer;
    struct volume_io io;
};

static_assert(S3_BUFFER_SIZE / 4096 <= 64, "");

/* The pieces of an upload that wait for their hashes (hash.c). All numbers count pieces. */
struct s3_hashing {
    struct s3_piece *queue[S3_DEPTH_MAX];
    uint32_t added, left;
    struct s3_lane {
        struct s3_request *request;
        enum s3_sum_kind kind;
        uint32_t passed, job_end; /* equal: it has no job */
        struct threads_job job;
        struct loop_msg msg;
    } lanes[S3_SUM_COUNT];
};

/* The changes with some URL paths that wait for their tickets. */
struct s3_path {
    struct s3_carrier *at; /* the loop that draws them */
    uint32_t count;
};

/* A ticket on its way (draw.c). */
struct s3_draw {
    struct s3_path *path;  /* NULL: its order does not matter */
    struct s3_carrier *at; /* NULL: none was drawn yet */
    void (*done)(struct s3_request *r);
    uint32_t away; /* of the two messages */
    bool is_cancelled;
    /* These belong to `at` meanwhile. */
    struct loop_msg msg, cancel_msg;
    struct s3_ticket ticket;
    bool is_with_backend;
};

struct s3_request {
    struct s3_server *server;
    struct s3_carrier *carrier; /* "the loop", for all of its life */
    struct MHD_Connection *connection;
    int fd;          /* its socket */
    const char *uri; /* as it came */
    char id[S3_ID_SIZE];
    enum s3_phase phase;
    enum s3_gate gate;
    const struct s3_op *op;
    const struct s3_route *route; /* NULL: it was refused early, or is a health check */
    const char *method;
    bool has_body; /* there is one to come, as the headers say */
    bool is_head, has_acl;
    bool is_authenticated; /* its signature is right for `key` */
    struct s3_charge heavy;
    uint32_t state; /* of the operation; 0 at first */

    /* What came of it. */
    enum s3_error error;
    const char *error_detail;
    unsigned status;
    struct MHD_Response *response;

    /* What it waits for. */
    bool is_asleep;
    uint32_t events;      /* how often something happened */
    uint32_t events_seen; /* before it was looked whether there is a reason to sleep */
    uint32_t busy;        /* what is under way for it */
    bool is_asking, own_is_taken;
    struct loop_timer log_timer; /* audit.c */
    uint64_t started_ns;
    bool is_gone;
    bool is_abandoned; /* its client has left while it waited */
    struct {
        struct list link; /* in carrier.watched, until it is gone */
        uint32_t events;  /* at the last look */
        bool is_seen;
    } watch;
    struct s3_meta *cors_meta;
    struct account *room;
    struct s3_charge slot;
    uint64_t slot_volume;
    struct ledger_waiter waiter; /* in carrier.rooms */
    uint64_t received, sent;     /* bytes of objects */
    uint32_t named_epoch;        /* of the owner who told it the numbers of its contents */

    /* The question that is being asked. */
    struct s3_meta meta;
    bool reply_is_large;
    struct s3_meta *many;
    uint32_t many_count, many_left;
    uint8_t *reply_room;

    /* change.c */
    struct {
        uint64_t heard_ms;     /* when the client last sent something */
        uint64_t drawn_ms;     /* when the ticket came */
        uint64_t probed_ms;    /* s3_change_probed_ms() of then */
        uint64_t suspended_ms; /* s3_suspended_ms() when the request came */
        bool is_drawing;
        void (*send)(struct s3_request *r); /* what waits for the ticket */
        struct s3_ticket ticket;            /* the last one that came */
    } change;
    struct s3_draw draw;

    /* What comes in. */
    struct s3_body {
        bool is_chunked, has_sum;
        struct s3_chunked chunked;
        struct s3_sums sums;
        unsigned sums_wanted;
        uint64_t len; /* decoded, so far */
        uint8_t digests[S3_SUM_COUNT][S3_SUM_MAX];
        struct s3_xml_in *xml;
        const struct s3_xml_said *said;
        char *document;
        json_t *tree;
        struct s3_form *form; /* that the data are wrapped in */
        uint64_t dropped;     /* bytes, since it was refused */
    } body;
    struct pairs settings; /* for its bucket */
    uint8_t *long_room;    /* of S3_REPLY_SIZE, if they do not fit in `own` */

    /* Of the version that the last reply was about. */
    struct s3_found {
        uint64_t version;
        bool is_marker;
        uint8_t storage_class, retention, hold;
        uint32_t tags_count;
        int64_t until_ms, expires_s;
        char expiry_rule[BUCKET_RULE_MAX + 1];
    } found;

    /* PUT: where it goes. GET: where it is. */
    struct {
        uint64_t size;                 /* of the object, or of what was uploaded */
        struct bucket_content content; /* number 0: there is none */
        bool is_given;                 /* nobody else needs to free it */
        struct s3_piece *filling;
        uint64_t begun_ms;   /* when its content was asked for */
        uint64_t filling_ms; /* when it was begun */
        bool is_fast;
        bool has_sum; /* beside the ETag; body.has_sum: the client says it, too */
        enum s3_sum_kind sum_kind;
        bool is_open_ended; /* `size` is only a limit, until the body has ended */
        bool is_committing;
        uint64_t volume; /* of its content, and the epoch of the owner that gave it out */
        uint32_t epoch;
        struct s3_cipher cipher;
        uint64_t nonce;
    } put;
    struct {
        struct s3_cipher cipher;
        bool is_part; /* from … end are the part that was asked for */
        struct bucket_object object;
        unsigned status;               /* of the answer */
        uint64_t from, end;            /* what is asked for */
        uint64_t at;                   /* the next byte to read */
        struct bucket_segment segment; /* that we are in */
        size_t segments_len, next;     /* in `segments` */
        uint64_t body;                 /* that they belong to, if it is pinned */
        uint64_t segments_ms;          /* when they were asked for */
        uint64_t asked_ms;             /* … and the next ones, which may not come */
        struct slice tags;             /* in `tags`, if the answer is to have them */
        bool is_asking, is_fresh;
        bool has_given;               /* bytes to the client, in this turn */
        uint32_t first, count, depth; /* pieces in use, in order; at most */
        uint64_t depth_ms;            /* when it was last judged */
    } get;
    struct s3_pin {
        uint64_t volume, body; /* body 0: there is no pin */
        uint64_t confirmed_ms; /* the body was intact and pinned at some time after this */
        uint32_t epoch;
        struct s3_renewal *renewal; /* that is under way; else the timer runs */
        struct loop_timer timer;
    } pin; /* pin.c */
    struct s3_search {
        struct slice bucket;
        uint32_t next, rounds; /* through key.volumes */
        struct loop_timer timer;
        void (*done)(struct s3_request *r);
    } search;             /* shard.c */
    struct s3_cors *cors; /* if a browser asks for a page of another origin */
    void *more;           /* what else an operation needs */
    struct s3_piece pieces[S3_DEPTH_MAX];
    struct s3_hashing hashing;

    /* What is not zero at first. */
    bool is_taken; /* from the pool */
    struct s3_key key;
    struct s3_auth auth;
    struct s3_pairs headers;
    struct s3_target target;
    size_t stored_len;
    uint8_t stored[BUCKET_HEADERS_MAX]; /* headers for the object */
    uint8_t segments[S3_SEGMENTS_SIZE];
    uint8_t context[BUCKET_CONTEXT_MAX], tags[BUCKET_TAGS_MAX], acl[BUCKET_ACL_MAX];
    char key_policy[BUCKET_KEY_POLICY_MAX];
    _Alignas(4096) uint8_t own[S3_OWN_SIZE];
    uint8_t bytes[BUCKET_INLINE_MAX]; /* content that goes into the row */
};

/* One loop, with its connections and requests. Other threads only post to it, and use the atomics. */
struct s3_carrier {
    struct s3_server *server;
    struct loop *loop;
    struct s3_backend *backend;
    struct s3_pool replies;
    struct ledger rooms; /* of `replies`, while their questions are under way */
    struct list watched;
    struct loop_timer watch;
    struct list renewals; /* pin.c */
    struct list probes;   /* shard.c; the oldest first */
    struct task rooms_task;
    uint32_t waiting_count; /* in `rooms` */
    _Atomic uint32_t connections;
    uint32_t started_count; /* connections that libmicrohttpd has announced; it wraps */

    /* pump.c */
    struct MHD_Daemon *daemon;
    struct loop_op news;
    struct loop_timer timeout;
    struct loop_msg pump_msg;
    bool is_watching, is_pump_posted;
};

/* A listening socket, and the thread that accepts from it. */
struct s3_acceptor {
    struct s3_server *server; /* NULL: it has no thread */
    int fd;
    pthread_t thread;
    _Atomic bool is_closing;
};

/* Shared by all threads. */
struct s3_server {
    struct s3_server_config config;
    struct s3_carrier carriers[S3_LOOPS_MAX];
    struct s3_acceptor fixed, port;
    struct http_guests *guests;
    struct s3_farewell *farewell;
    uint64_t id;
    _Atomic uint64_t ids;
    _Atomic bool is_stopping;
    bool is_closing;               /* the loops are dead */
    _Atomic bool has_minio_bucket; /* when minio.c last got an answer */
    _Atomic uint32_t connections;
    struct loop *stop_to; /* is set before stop_msg */
    struct loop_msg *_Atomic stop_msg;
    struct s3_pool requests, buffers;
    struct threads hashers;

    pthread_mutex_t ledgers_lock;
    struct ledger ledgers[S3_RESOURCES], anonymous_ledgers[S3_RESOURCES];

    pthread_mutex_t status_lock;
    struct s3_status status;

    pthread_mutex_t clients_lock;
    struct list clients; /* clients.h */

    pthread_mutex_t arrivals_lock;
    struct list arrivals; /* accept.c */

    pthread_mutex_t paths_lock;
    struct s3_path paths[1 << 12];

    pthread_mutex_t hints_lock;
    struct s3_hint {
        uint32_t volume;
        char bucket[BUCKET_NAME_MAX + 1];
    } hints[1 << 14]; /* shard.c */
};

/* front.c */
struct MHD_Daemon *s3_front_open(struct s3_carrier *c); /* NULL: no memory or descriptor */
uint64_t s3_clock_ms(void);                             /* the clock of loop_now() */
uint64_t s3_suspended_ms(void); /* for how long this host was suspended since it started */
void s3_sleep(struct s3_request *r);

/* pump.c */
void s3_pump_init(struct s3_carrier *c);
void s3_pump_soon(struct s3_carrier *c); /* libmicrohttpd has work that no socket shows */
void s3_resume(struct s3_request *r);    /* its connection is suspended */

/* accept.c */
int s3_http_open(struct s3_server *s); /* -errno */
void s3_http_close(struct s3_server *s);
/* Returns 0 or -errno. The acceptor's `fd` stays the caller's. */
int s3_acceptor_start(struct s3_acceptor *a, struct s3_server *s);
void s3_acceptor_stop(struct s3_acceptor *a);
void s3_connection_is_gone(struct s3_carrier *c);

/* account.c */
void s3_accounts_init(struct s3_server *s);
void s3_accounts_deinit(struct s3_server *s);
struct account *s3_account_of(struct ledger *l, const struct s3_request *r, uint64_t volume);
/* In place of what `charge` was for. False: the volume has its share. */
bool s3_charge(const struct s3_request *r, enum s3_resource what, uint64_t volume,
               struct s3_charge *charge);
void s3_refund(struct s3_server *s, struct s3_charge *charge);
/* The request's slot counts for this volume from now on. False: it must be refused. */
bool s3_charge_slot(struct s3_request *r, uint64_t volume);

/* watch.c */
void s3_watch_init(struct s3_carrier *c);
void s3_watch_add(struct s3_request *r);
void s3_request_cancel(struct s3_request *r); /* whatever it has with the backend */

/* farewell.c */
int s3_farewell_open(struct s3_farewell **out);
void s3_farewell_close(struct s3_farewell *f);
/* For a connection that is about to be closed: what its client still sends is read for a while. */
void s3_farewell_say(struct s3_farewell *f, int fd);

/* carry.c */

/* Something happened that r may wait for. */
void s3_wake(struct s3_request *r);
/* The same question about many things at once; each has its own memory. As s3_ask(). */
enum s3_step s3_ask_many(struct s3_request *r, struct s3_meta *metas, uint32_t count);
/* Ask the owner of the buckets r->meta.request, which says everything but `op`. The reply is in
 * r->meta.reply when the operation runs again, until the next question; a large one (lists, the
 * segments of an object) holds memory of all until s3_reply_done(). Always S3_WAIT. */
enum s3_step s3_ask(struct s3_request *r, enum bucket_op op);
void s3_reply_done(struct s3_request *r);
/* Refuses the request unless there is a reply, with status 0. */
enum s3_step s3_reply_check(struct s3_request *r);
enum s3_error s3_status_error(int status);
void s3_ask_key(struct s3_request *r); /* r->key.access: becomes r->key, or .user is empty */
/* Memory for a piece: a buffer, if it wants one and there is one, else the request's own. False:
 * that is taken, and comes back when its piece is done. */
bool s3_piece_take(struct s3_piece *piece, bool wants_buffer);
void s3_piece_put(struct s3_piece *piece);
/* To or from where the piece says; is_moving until it is done. */
void s3_piece_move(struct s3_piece *piece, enum client_op_kind kind);
void s3_piece_is_done(struct s3_piece *piece);
void s3_request_leave(
    struct s3_request *r); /* it is freed when nothing is under way, perhaps at once */
void s3_request_free(struct s3_request *r);
bool s3_room_stop_waiting(struct s3_request *r); /* false: it did not wait */
void s3_rooms_step(struct task *task);
void s3_stop_if_idle(struct s3_server *s);

/* The request waits from now until s3_ask_is_done(), which may follow at once. */
void s3_ask_begin(struct s3_request *r);
void s3_ask_start(struct s3_request *r);  /* the question goes */
void s3_many_start(struct s3_request *r); /* those of s3_ask_many() that are not done yet */
void s3_ask_refuse(struct s3_request *r, int status); /* it is answered here */
void s3_ask_is_done(struct s3_request *r);
void s3_request_let_go(struct s3_request *r); /* something that counted in r->busy is over */

/* pin.c */
void s3_pin_hold(const struct s3_piece *piece); /* before it is read */
void s3_pin_verify(struct s3_piece *piece);     /* afterwards; leads to s3_piece_is_done() */
void s3_pin_release(struct s3_request *r);
void s3_pin_close(struct s3_carrier *c); /* its loop is dead */

/* shard.c */
uint64_t s3_shard_guess(struct s3_server *s, const struct s3_key *key, struct slice bucket);
/* Sets r->key.volume, and calls done(), perhaps at once. */
void s3_shard_find(struct s3_request *r, struct slice bucket, void (*done)(struct s3_request *r));
void s3_shard_close(struct s3_carrier *c); /* its loop is dead */
/* True: by its reply, the question has to go to m->volume. */
bool s3_shard_follow(struct s3_server *s, uint64_t catalog, struct s3_meta *m);

/* draw.c */
struct s3_path *s3_path_of(struct s3_server *s, const char *method, const char *uri);
/* For r->key.volume. done() finds it in r->draw.ticket, perhaps at once. */
void s3_draw_start(struct s3_request *r, void (*done)(struct s3_request *r));
void s3_draw_cancel(struct s3_request *r); /* before done(), which follows soon */

/* change.c */

void s3_change_begin(struct s3_request *r); /* draws a ticket */
/* Sends the question if it may go, when the ticket is here. */
void s3_change_start(struct s3_request *r, void (*send)(struct s3_request *r));
uint64_t s3_change_ticket(const struct s3_request *r);
/* True: the owner could not tell whether the change is late; it is asked again, wait. */
bool s3_change_again(struct s3_request *r);
bool s3_client_has_closed(const struct s3_request *r);
/* When the client's host last said that the connection is still there; 0: nobody knows. */
uint64_t s3_change_probed_ms(const struct s3_request *r);
static inline bool s3_meta_is_busy(const struct s3_meta *m)
{
    return m->result == 0 && m->reply.status == -EBUSY;
}

/* audit.c */
bool s3_audit_must_wait(struct s3_request *r); /* for the log's reader. True: it will be woken */
void s3_audit(const struct s3_request *r); /* once: when it is answered, or its client has left */
void s3_audit_key(const struct s3_request *r, const struct s3_xml_key *k, enum s3_error error);

/* gate.c */
enum s3_step s3_gate_pass(struct s3_request *r);
void s3_key_keep(struct s3_request *r, const struct s3_key *key); /* as r->key, with its policy */
enum s3_step s3_key_check_expiry(struct s3_request *r); /* once the signature is verified */

/* minio.c */
bool s3_minio_has_path(const struct s3_request *r);
enum s3_step s3_minio_ask(struct s3_request *r); /* always S3_WAIT */
bool s3_minio_is_bucket(struct s3_request *r);   /* afterwards. True: the path is an object's */

/* cors.c */

/* What a browser asks before it lets a page of another origin use a bucket. */
bool s3_cors_is_preflight(const struct s3_request *r);
/* S3_GO_ON: it is known which headers of the answer are for a browser, if any. */
enum s3_step s3_cors_pass(struct s3_request *r);
void s3_cors_answer(struct s3_request *r); /* adds them */

/* route.c */

struct s3_route {
    const char *method;
    enum { S3_OF_ALL, S3_OF_BUCKET, S3_OF_OBJECT } of;
    const char *param; /* must be there; NULL: none that makes something else of the request */
    enum bucket_action action;
    const struct s3_op *op;
    enum bucket_setting setting;
    /* The root of its document. For unsupported settings, the answer's only element; or the error. */
    const char *root, *element, *value;
    enum s3_error error;
};
const struct s3_route *s3_route_find(struct s3_request *r); /* NULL: refused */

/* context.c: fills in the extension of r->meta.request. */
void s3_context_describe(struct s3_request *r);

/* attrs.c */
extern const char *const s3_retention_names[BUCKET_COMPLIANCE + 1];
bool s3_retention_parse(struct slice text, uint8_t *mode); /* empty: BUCKET_UNRETAINED */
const char *s3_class_name(uint32_t storage_class);
bool s3_version_parse(struct slice text, uint64_t *version); /* base NULL: 0 */
const char *s3_version_text(uint64_t version, char out[S3_ID_SIZE]);
enum s3_step s3_attrs_take_headers(struct s3_request *r); /* of a new object; ACL and cipher too */
void s3_attrs_keep(struct s3_request *r);                 /* from the reply, into r->found */
void s3_answer_version(struct s3_request *r);
void s3_answer_attrs(struct s3_request *r);

/* encryption.c */

/* Sets r->put.cipher: a new key, or that of `like`. */
enum s3_step s3_encrypt(struct s3_request *r, enum s3_cipher_mode mode,
                        const struct s3_cipher *like);
enum s3_step s3_encrypt_as_asked(struct s3_request *r);
bool s3_must_encrypt(const struct s3_request *r); /* the owner has refused it for being plain */
bool s3_has_customer_key(const struct s3_request *r);
enum s3_step s3_unlock(struct s3_request *r, struct s3_cipher *c,
                       bool is_source); /* unwraps its key */
void s3_answer_encryption(struct s3_request *r, const struct s3_cipher *c);

/* settings.c */
void s3_setting_add(struct s3_request *r, enum bucket_setting kind, struct slice value);
enum s3_step s3_setting_add_tags(struct s3_request *r, json_t *set);
enum s3_step s3_settings_ask(struct s3_request *r);                            /* always S3_WAIT */
struct slice s3_setting(const struct s3_request *r, enum bucket_setting kind); /* from its reply */

/* post.c: takes a form's fields from `in`. S3_GO_ON: its file may come. */
enum s3_step s3_post_prepare(struct s3_request *r, struct slice *in);

/* acl.c: r->meta.request.access is what the request wants to be made of its bucket or object. */
enum s3_step s3_acl_take_header(struct s3_request *r);
/* For these bits of it; always S3_WAIT. */
enum s3_step s3_acl_ask(struct s3_request *r, uint8_t mask);
enum s3_step s3_acl_answer(struct s3_request *r); /* after BUCKET_HEAD or BUCKET_GET */

/* access.c: of a new bucket, into r->meta.request.access */
enum s3_step s3_ownership_take_header(struct s3_request *r);

/* asked.c */

/* Presigned URLs have headers among their parameters: from now on they are headers. Not the
 * checksums of data: SDKs that sign a URL have no data, and give the checksum of none. */
enum s3_step s3_asked_take_params(struct s3_request *r);
/* Refused if a header or parameter asks for something that will not be done. */
enum s3_step s3_asked_check(struct s3_request *r);

/* body.c */
enum s3_step s3_body_begin(struct s3_request *r);
size_t s3_body_take(struct s3_request *r, const void *data, size_t len); /* fewer: wait */
enum s3_step s3_body_end(struct s3_request *r);
/* Refused if there are too many. */
enum s3_step s3_count_as_heavy(struct s3_request *r, enum s3_resource kind);
void s3_body_free(struct s3_request *r);

/* answer.c */

/* Always S3_REFUSED. */
enum s3_step s3_refuse(struct s3_request *r, enum s3_error error, const char *detail);
enum s3_step s3_answer_empty(struct s3_request *r, unsigned status); /* always S3_GO_ON */
enum s3_step s3_answer_xml(struct s3_request *r, struct s3_xml_out *out, const char *root);
void s3_answer_data(struct s3_request *r, unsigned status, struct MHD_Response *response);
void s3_answer_header(struct s3_request *r, const char *name, const char *value);
void s3_answer_sum(struct s3_request *r, enum s3_sum_kind kind, const uint8_t digest[S3_SUM_MAX]);
void s3_answer_etag(struct s3_request *r, const struct bucket_etag *etag);
void s3_answer_error(struct s3_request *r);
struct slice s3_slice(const char *text);

/* put.c */

/* Asks for a content, of so many bytes or 0; takes the reply. Without one, bytes go into the row. */
enum s3_step s3_put_begin(struct s3_request *r, uint64_t size);
enum s3_step s3_put_begun(struct s3_request *r);
enum s3_step
s3_put_flush(struct s3_request *r); /* after s3_put_end(): S3_GO_ON once it is durable */
enum s3_step s3_put_commit(struct s3_request *r, enum bucket_op op); /* S3_GO_ON once it is there */
size_t s3_put_room(struct s3_request *r);                            /* 0: wait */
void s3_put_add(struct s3_request *r, struct slice data);            /* also to r->body.sums */
void s3_put_end(struct s3_request *r);
bool s3_put_is_in_vain(const struct s3_request *r);
void s3_put_write(struct s3_piece *piece);            /* it is hashed */
enum s3_step s3_part_parse(struct s3_request *r);     /* uploadId and partNumber */
enum s3_step s3_put_conditions(struct s3_request *r); /* If-Match, If-None-Match of a change */

/* hash.c */
void s3_hash_piece(struct s3_piece *piece); /* leads to s3_put_write(), perhaps at once */
/* Until these are true, the request is woken whenever a piece is hashed. */
bool s3_hash_has_room(const struct s3_request *r); /* for another piece */
bool s3_hash_is_idle(const struct s3_request *r);  /* r->body.sums has all pieces that were full */

/* get.c: the object that the request names, or a copy's source, in r->get */
enum s3_step s3_object_ask(struct s3_request *r);  /* always S3_WAIT */
enum s3_step s3_object_keep(struct s3_request *r); /* the answer to it */

/* Reads get.at … get.end to out + *len. S3_GO_ON: all of it is there. */
enum s3_step s3_object_read(struct s3_request *r, char *out, size_t *len);

/* All of this object is read for a checksum that it does not have. S3_GO_ON: `digest` is it. */
void s3_object_sum_begin(struct s3_request *r, enum s3_sum_kind kind);
enum s3_step s3_object_sum(struct s3_request *r, enum s3_sum_kind kind, uint8_t digest[S3_SUM_MAX]);

/* upload.c */
enum s3_step s3_upload_parse(struct s3_request *r); /* uploadId */
void s3_upload_id_put(uint64_t id, char out[S3_ID_SIZE]);
bool s3_upload_id_parse(struct slice text, uint64_t *id);

/* stored.c: headers, as pairs */
enum s3_step s3_stored_add(struct s3_request *r, struct slice name, struct slice value);
enum s3_step s3_stored_from_headers(struct s3_request *r);
void s3_stored_drop_sums(struct s3_request *r);
struct slice s3_stored_find(struct slice stored, const char *name);
bool s3_stored_sum(struct slice stored, enum s3_sum_kind *kind, struct slice *text);
/* The kind that x-amz-checksum-algorithm names. */
enum s3_step s3_sum_choose(struct s3_request *r, struct slice algorithm, enum s3_sum_kind *kind);

extern const struct s3_op s3_op_list_buckets, s3_op_make_bucket, s3_op_head_bucket,
    s3_op_drop_bucket, s3_op_bucket_setting, s3_op_put_nothing, s3_op_get_setting,
    s3_op_put_setting, s3_op_drop_setting, s3_op_get_attr, s3_op_put_attr, s3_op_drop_tags,
    s3_op_post, s3_op_put_acl, s3_op_get_block, s3_op_put_block, s3_op_drop_block,
    s3_op_get_ownership, s3_op_put_ownership, s3_op_drop_ownership, s3_op_policy_status, s3_op_list,
    s3_op_list_versions, s3_op_delete_many, s3_op_get, s3_op_head, s3_op_attributes, s3_op_put,
    s3_op_copy, s3_op_delete, s3_op_upload, s3_op_put_part, s3_op_copy_part, s3_op_complete,
    s3_op_abort, s3_op_list_parts, s3_op_list_uploads, s3_op_get_cors, s3_op_put_cors,
    s3_op_drop_cors, s3_op_preflight, s3_op_minio_health;

#endif /* GW_S3_INTERNAL_H */
