/*
 * TLS credentials for NBD's STARTTLS. As in QEMU and libnbd, a session uses either the server's
 * certificate or a pre-shared key.
 */

#ifndef GW_NBD_TLS_H
#define GW_NBD_TLS_H

struct net_tls;
struct nbd_tls;

/* `keys_file` (keys.h) is read again for each client; the path must stay.
 * NULL: the certificate (gw/certificate.h), which is open already. 0 or -errno. */
int nbd_tls_open(const char *keys_file, struct nbd_tls **out);
/* Its connections are gone, or their loop is dead; NULL is fine. */
void nbd_tls_close(struct nbd_tls *t);

struct net_tls *nbd_tls_sessions(struct nbd_tls *t);

#endif /* GW_NBD_TLS_H */
