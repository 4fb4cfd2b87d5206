/*
 * TLS 1.3 between the hosts of a cluster. Each side presents a certificate for its host key.
 * Skerry's own handshake (the HELLO) then follows as it does without TLS, and net/trust.h checks
 * the two against each other. The certificates of nodes are signed by the cluster's CA
 * (net/authority.h).
 *
 * A server accepts both TLS and plaintext, because a cluster may have members whose release has no
 * TLS. Once net_tls_demand() declares that there are none, clients begin with TLS, plaintext
 * connections to other hosts are reopened, and new ones are refused.
 *
 * One object serves all RPC endpoints of a process, on any thread.
 */

#ifndef NET_TLS_H
#define NET_TLS_H

#include <stdbool.h>
#include <stdint.h>

struct gnutls_session_int;
struct grant;
struct loop_addr;
struct net_hosts;
struct net_tls;

/* With `everywhere` also between processes of one host, where nobody else can listen. */
int net_tls_create(const uint8_t cluster[16], const uint8_t secret[32], bool everywhere,
                   struct net_tls **out);
/* For the owner of a token (net/token.h), who has its secret only, and always encrypts. */
int net_tls_create_joiner(uint64_t token, const uint8_t token_secret[32], struct net_tls **out);

/* For a client host, or a joiner with a grant (else NULL). It always encrypts, and accepts only listed nodes. */
int net_tls_create_host(const uint8_t seed[32], const struct grant *grant, struct net_tls **out);

/* Shows this key from now on, and makes connections again. On the thread of net_tls_set_keys(). 0 or -errno. */
int net_tls_set_host_key(struct net_tls *t, const uint8_t seed[32]);
struct net_hosts *net_tls_hosts(struct net_tls *t);
bool net_tls_has_ca(const struct net_tls *t);
/* Do even unencrypted connections begin with TLS, to prove our key? NULL: no. */
bool net_tls_proves_key(const struct net_tls *t);

/* For a server of others than members: `prepare` says what a session shows and accepts. 0, or an error of GnuTLS. */
struct net_tls *net_tls_create_server(int (*prepare)(void *arg, struct gnutls_session_int *session),
                                      void *arg);
void *net_tls_server_arg(struct gnutls_session_int *session); /* for callbacks of such a session */

/* Another secret of the authority is coming, or has come (net/keys.h). Connections made from now on go by it. Once
 * only one is accepted, those from before are made again. On any one thread. 0 or -errno: all is as it was. */
struct keys;
int net_tls_set_keys(struct net_tls *t, const uint8_t cluster[16], const struct keys *keys);

void net_tls_destroy(struct net_tls *t); /* all nets are destroyed; NULL is fine */

/* How much kernel TLS may send before its connection is replaced; with 0 it is not used. Before any net has `t`. */
void net_tls_limit_kernel(struct net_tls *t, uint64_t bytes_max);

/* How much net/tls_record.h may send before it changes its key; with 0, GnuTLS keeps the records. Likewise. */
void net_tls_limit_records(struct net_tls *t, uint64_t bytes_max);

void net_tls_demand(struct net_tls *t);

/* It is never demanded, and nodes without a host key that encrypt are refused. Joiners and clients still may: a token works in no other
 * way, and a tool may have been running since before. Before any net has it. */
void net_tls_turn_off(struct net_tls *t);
bool net_tls_is_off(const struct net_tls *t); /* NULL is */

/* Is a connection to this address to be encrypted, unless it turns out to be our own (stage_is_bare())? NULL: never. */
bool net_tls_is_due(struct net_tls *t, const struct loop_addr *peer);

#endif /* NET_TLS_H */
