/*
 * Creates CA certificates and join tokens from the secrets in a node directory. No node needs to
 * run. Both functions return 0, or -1 with the problem.
 */

#ifndef HOST_CREDENTIALS_H
#define HOST_CREDENTIALS_H

#include <time.h>

#include "host/token.h"

enum { CREDENTIALS_CA_MAX = 4096 };

/* The CA certificates that HTTPS clients should trust, as PEM. During a rotation there are several. */
int credentials_ca(const char *dir, char dst[CREDENTIALS_CA_MAX], struct problem *p);

/*
 * A join token: signed if the cluster lists this node's key, else of the shared secret. It is good for one join,
 * or with `expires` 0 for any number. `client` has a client host's rights; NULL: it is for a node.
 */
int credentials_join_token(const char *dir, const struct identity *id, time_t expires,
                           const struct grant_terms *client, char dst[TOKEN_TEXT_MAX],
                           struct problem *p);

#endif /* HOST_CREDENTIALS_H */
