#include "host/token_spool.h"

#include <stdio.h>
#include <string.h>

#include "net/token.h"

json_t *token_spool_record(const struct grant_terms *terms)
{
    char id[NET_TOKEN_NAME];

    net_token_name(terms->token, id);
    return json_pack("{s:s, s:b, s:s, s:s, s:b}", "id", id, "client", terms->is_client, "pool",
                     terms->pool, "prefix", terms->prefix, "read_only", terms->read_only);
}

void token_spool_add(const char *dir, const struct grant_terms *terms)
{
    const int error = spool_append(dir, TOKEN_SPOOL, token_spool_record(terms));

    if (error < 0)
        fprintf(stderr, "warning: this token may be missing from skerry token list: %s/%s: %s\n",
                dir, TOKEN_SPOOL, strerror(-error));
}
