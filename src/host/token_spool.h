/*
 * Join tokens are made offline, so their records (admin/api/cluster/token.h) wait in the file `token-spool`
 * (host/spool.h) until the node can store them in the cluster's state. A record is the body of POST tokens.
 */

#ifndef HOST_TOKEN_SPOOL_H
#define HOST_TOKEN_SPOOL_H

#include "host/spool.h"
#include "net/grant.h"

#define TOKEN_SPOOL "token-spool"

json_t *token_spool_record(const struct grant_terms *terms);

/* A failure is only a warning on stderr: the token works without its record. */
void token_spool_add(const char *dir, const struct grant_terms *terms);

#endif /* HOST_TOKEN_SPOOL_H */
