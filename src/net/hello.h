/*
 * The handshake: it finds out who the peer is, which cluster it belongs to, and whether it knows
 * the secret.
 *
 *     client                                server
 *       HELLO  {versions, cluster, from, target, nonce}  ->
 *                    <-  HELLO_REPLY {verdict, version, nonce, proof}
 *       PROOF  {verdict, proof}                          ->
 *                    <-  WELCOME {verdict, node, incarnation}
 *
 * A proof is HMAC-SHA256(secret, label | client's nonce | server's nonce | HELLO | first 80 bytes
 * of HELLO_REPLY). Each role has its own label, so that a proof cannot be sent back to its maker.
 * The transcript binds versions, endpoints and addresses. A side that refuses says why in a
 * verdict, so that both can tell the operator. Before the client has proven itself, a server only
 * reveals its version and cluster.
 *
 * hello.c has the layouts, README.md the argument. Sizes are fixed and small: an unauthenticated
 * peer can make us hold no more than one of these structs.
 *
 * This code is pure: bytes in, bytes out. The owner moves bytes as hello_output() and hello_room()
 * ask, and limits the time.
 */

#ifndef NET_HELLO_H
#define NET_HELLO_H

#include "net/rpc.h"

enum {
    HELLO_SIZE = 128, /* HELLO and HELLO_REPLY */
    HELLO_PROOF_SIZE = 64,
    HELLO_WELCOME_SIZE = 64,
    HELLO_NONCE = 32,
    HELLO_PROOF = 32,
    HELLO_LINK_VERSION = 6,
    HELLO_SIGNED = 80, /* of HELLO_REPLY: all before its proof */
};

/* On the wire; 0 is the only good one. */
enum hello_verdict {
    HELLO_OK = 0,
    HELLO_BAD_VERSION = 1,
    HELLO_BAD_CLUSTER = 2,
    HELLO_BAD_SECRET = 3,
    HELLO_BAD_ENDPOINT = 4, /* the target is not served here (now) */
    HELLO_BUSY = 5,
    HELLO_MALFORMED = 6,      /* never sent: what came is no handshake of ours */
    HELLO_NEEDS_TLS = 7,      /* plain connections are not taken any more */
    HELLO_OUTDATED = 8,       /* another process is that node: this one runs from a copy */
    HELLO_EARLY = 9,          /* an earlier process of its node may still run: again in a moment */
    HELLO_REMOVED = 10,       /* its node was removed from the cluster */
    HELLO_NO_TLS = 11,        /* the server encrypts nothing between nodes */
    HELLO_OTHER_HISTORY = 12, /* net/history.h */
    HELLO_UNKNOWN_KEY = 13,   /* net/trust.h; the list may only be behind */
    HELLO_VERDICTS,
};

/* A state is named after what it awaits. */
enum hello_state {
    HELLO_AWAIT_HELLO,   /* server: the client's hello */
    HELLO_AWAIT_REPLY,   /* client: the server's answer and proof */
    HELLO_AWAIT_PROOF,   /* server: the client's proof */
    HELLO_AWAIT_ROUTE,   /* server: hello_decide(), from its owner */
    HELLO_AWAIT_WELCOME, /* client: the last word */
    HELLO_WELCOMED,      /* nothing: verdict is HELLO_OK, once the output is sent */
    HELLO_REFUSED,       /* nothing: the verdict says why, once the output is sent */
    HELLO_STATES,
};

/* What a side can do beyond what its version says. Unknown ones are ignored. */
enum hello_feature {
    HELLO_RDMA = 1,   /* net/rdma.h */
    HELLO_PLAIN = 2,  /* TLS only authenticates, and ends after PROOF */
    HELLO_SHARED = 8, /* net/shm.h; RDMA takes precedence */
    HELLO_LINK = 16,  /* a connection to an OSD is a link (net/conn.h) */
};

struct hello_config {
    struct net_identity identity;
    net_endpoint self;   /* client */
    net_endpoint target; /* client: whom it wants */
    uint32_t incarnation;
    uint16_t version_min, version_max;
    uint32_t features;
    uint8_t nonce[HELLO_NONCE]; /* fresh random bytes for each handshake */
};

struct hello {
    struct hello_config config;
    bool is_server;
    enum hello_state state;
    enum hello_verdict verdict;
    bool refused_by_peer; /* the verdict is the peer's word, not ours */

    /* What the peer said. It is authentic from HELLO_AWAIT_ROUTE or HELLO_AWAIT_WELCOME on. */
    uint16_t version;      /* the highest that both know */
    uint16_t peer_version; /* its own highest; also with HELLO_BAD_VERSION */
    uint32_t features;     /* that both have */
    net_endpoint from;     /* server: the client */
    net_endpoint target;   /* server: whom the client wants */
    uint32_t node;
    uint32_t incarnation;
    uint64_t life;    /* 0: it does not say */
    uint64_t history; /* HISTORY_NONE: it is a client that takes any */
    struct loop_addr advertise;

    /* Private. */
    uint8_t hello[HELLO_SIZE]; /* the transcript */
    uint8_t reply[HELLO_SIZE];
    uint8_t in[HELLO_SIZE];
    uint32_t in_have, in_need;
    uint8_t out[HELLO_SIZE];
    uint32_t out_len;
};

/* Sets the versions of this program; the caller sets everything else. */
void hello_client_init(struct hello *h, const struct hello_config *config);
void hello_server_init(struct hello *h, const struct hello_config *config);

/* Bytes that must all be sent before anything else, or 0 if there are none. Then call
 * hello_output_sent(). */
uint32_t hello_output(const struct hello *h, const uint8_t **out);
void hello_output_sent(struct hello *h);

/* Where the next bytes go, and how many at most; 0: none are awaited. Then call hello_input(). */
uint32_t hello_room(struct hello *h, uint8_t **room);
void hello_input(struct hello *h, uint32_t len);

/* For a server in HELLO_AWAIT_ROUTE: welcome the client, or refuse it. */
void hello_decide(struct hello *h, enum hello_verdict verdict, uint32_t node, uint32_t incarnation);

/* From HELLO_AWAIT_ROUTE or HELLO_AWAIT_WELCOME on. */
bool hello_makes_link(const struct hello *h);
const uint8_t *hello_client_nonce(const struct hello *h);

/* "another cluster", for log lines. */
const char *hello_verdict_text(enum hello_verdict v);

/* Whether it was refused because the peer's version is below NET_VERSION_OLDEST. */
bool hello_met_older(const struct hello *h);

/* The verdict's text for a handshake that was refused. If the versions differ, it names the side to upgrade. */
enum { HELLO_REFUSAL_STR = 200 };
const char *hello_refusal_text(const struct hello *h, char dst[HELLO_REFUSAL_STR]);

/* What calls that waited for the connection end with. */
int hello_verdict_error(enum hello_verdict v);

#endif /* NET_HELLO_H */
