/* What tls.c (the credentials), tls_session.c (who the peer is) and tls_stage.c (the bytes) share. */

#ifndef NET_TLS_INTERNAL_H
#define NET_TLS_INTERNAL_H

#include <gnutls/gnutls.h>
#include <stdatomic.h>

#include "net/elastic.h"
#include "net/grant.h"
#include "net/hosts.h"
#include "net/keys.h"
#include "net/stage.h"
#include "net/tls.h"
#include "net/tls_record.h"

/* What is shown and accepted at a time. Connections that began with it use it, so it stays until the end. */
struct credentials {
    struct credentials *before;
    uint32_t number;
    uint8_t secret[32]; /* of the authority whose certificate is shown */
    gnutls_certificate_credentials_t certificate;
};

/* What credentials are made from. */
struct sources {
    bool has_seed;
    uint8_t cluster[16], seed[HOST_SEED];
    struct keys keys;
    struct grant grant;
};

struct net_tls {
    struct sources sources; /* only for the thread that changes them */
    struct net_hosts hosts;
    _Atomic(struct credentials *) credentials; /* the newest */
    atomic_uint number_least;                  /* connections with older ones are outdated */
    gnutls_psk_server_credentials_t tokens;
    gnutls_psk_client_credentials_t own_token; /* a joiner's, who has nothing else */
    gnutls_priority_t priority;
    int (*prepare)(void *arg,
                   gnutls_session_t session); /* NULL: members are served, by the above */
    void *prepare_arg;
    bool has_ca, everywhere, is_off;
    uint64_t kernel_bytes_max, records_bytes_max;
    atomic_bool is_demanded;
    atomic_flag lock; /* for conns: held for a few instructions, when a connection comes or goes */
    struct list conns;
};

enum tls_state { TLS_SHAKING, TLS_LEAVING, TLS_OPEN };

struct tls_conn {
    struct net_tls *tls;
    const struct credentials *credentials; /* NULL: a joiner's */
    struct list link;                      /* tls->conns */
    gnutls_session_t session;              /* NULL: it has handed over its keys, or TLS has ended */
    struct tls_records *records;           /* NULL: GnuTLS or the kernel has the records */
    struct tls_records_config keys; /* collected during the handshake, and wiped at its end */
    char *key_name;                 /* see stage_key_name(); once the session is freed */
    bool wants_short_records;       /* the client does, and only GnuTLS knows how short */
    bool has_send_secret, has_receive_secret; /* in `keys` */
    struct loop *loop;
    struct loop_conn *conn; /* NULL: closed */
    struct task task;
    enum tls_state state;
    int error;
    bool is_over;      /* the peer sends nothing more */
    bool has_received; /* data, so the peer has accepted the handshake */
    bool is_server, may_offload;
    bool has_ended; /* see stage_tls_end() */
    struct stage_peer peer;
    uint64_t kernel_bytes; /* that the kernel has encrypted */

    struct loop_op rx, tx;
    bool rx_busy, rx_came, tx_busy, tx_came;
    struct iovec tx_iov;
    struct elastic in, out;
    uint32_t in_begin, in_end, out_end; /* of out; `tx` has taken tx_iov.iov_len of it */

    /* What the owner waits for; NULL: nothing. */
    struct loop_op *receive, *send;
    uint8_t *receive_buf;
    size_t receive_len, send_bytes;
    struct tls_source unsent;
};

/* Creates c->session, without a transport. Returns 0, or an error of GnuTLS. */
int tls_session_create(struct tls_conn *c);

/* After the handshake: replaces c->session by c->records, if those can do all that was negotiated. */
void tls_session_hand_over(struct tls_conn *c);

/* The callback with which a server looks up the key of a join token. */
int tls_session_on_token(gnutls_session_t session, const char *name, gnutls_datum_t *key);

/* Frees a connection that is no longer in its list. */
void tls_conn_destroy(struct tls_conn *c);

#endif /* NET_TLS_INTERNAL_H */
