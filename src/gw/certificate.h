/*
 * The TLS server certificate that this process presents to HTTPS and NBD clients. Either the
 * operator supplies it, and it is reloaded when its files change; or the cluster's CA issues it,
 * and it is renewed long before it expires. A new certificate applies to new connections, without a
 * restart.
 *
 * All servers of the process share one certificate, because libmicrohttpd's callback does not say
 * which server is asking.
 */

#ifndef GW_CERTIFICATE_H
#define GW_CERTIFICATE_H

#include <gnutls/gnutls.h>
#include <microhttpd.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <time.h>

struct certificate_config {
    const char *file, *key_file; /* an operator's, as PEM; NULL: of the authority … */
    const uint8_t *cluster, *secret;
    const char *hosts;        /* … for these names and addresses, separated by commas */
    time_t (*time)(time_t *); /* NULL: the system's clock */
};

/* -1, and why it cannot be used. What `config` points to must stay. */
int certificate_open(const struct certificate_config *config, char *why, size_t why_size);
/* Would clients accept these files, as far as can be told? It changes nothing. */
int certificate_check(const char *file, const char *key_file, char *why, size_t why_size);
/* Of the authority: from now on, this one's certificate is shown. On any thread. */
void certificate_set_secret(const uint8_t secret[32]);
void certificate_close(void); /* no server is left */

/* When the one that is shown ends, since 1970; 0: none is shown. On any thread. */
uint64_t certificate_end_s(void);

/* The public key of the one that is shown, as for curl --pinnedpubkey. On any thread. */
bool certificate_pin(char *dst, size_t dst_size);

/* For MHD_start_daemon(), before its own options: those of a server with or without HTTPS. */
const struct MHD_OptionItem *certificate_options(bool is_https);

/* Of a server of our own: they show it, too. */
void certificate_show(gnutls_certificate_credentials_t credentials);

#endif /* GW_CERTIFICATE_H */
