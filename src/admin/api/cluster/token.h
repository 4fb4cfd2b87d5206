/*
 * Records of join tokens, for `skerry token list`. A record holds no secret, and does not affect
 * whether its token works.
 *
 * Until the token expires, its record is the setting `issued/ID`: "NODE RIGHTS POOL:PREFIX". NODE
 * is the issuer's number. RIGHTS is `node`, `client` or `reader`, a read-only client host.
 */

#ifndef ADMIN_API_TOKEN_H
#define ADMIN_API_TOKEN_H

#include <jansson.h>

#include "meta/problem.h"
#include "meta/command.h"

struct token_record {
    char name[META_NAME_MAX], value[META_NAME_MAX];
};

/* From the body of POST tokens, which need not have been validated. The command points into `record`.
 * 0, or -1 with the problem. */
int token_record_command(const json_t *body, uint32_t node, struct token_record *record,
                         struct meta_command *out, struct problem *p);

#endif /* ADMIN_API_TOKEN_H */
