/*
 * Authenticates requests to the admin API. Over HTTPS, a request carries a token (`Authorization:
 * Bearer`), which identifies a user and so a role (admin/api/access/user.h). Requests on the Unix socket
 * were admitted by the kernel, and may do everything.
 *
 * A client host gets a token from each node that it logs in to (host/login.h). The token is a MAC
 * of the host's ID and key, under a secret of this process. It has the host's current scope, and is
 * valid until the host is removed, its key changes, or the process exits.
 *
 * After 10 invalid tokens from an address within a minute, further invalid ones from there get HTTP
 * 429 instead of 401 for the rest of that minute. Valid tokens are always accepted: users may share
 * an address, and a token is far too long to be guessed.
 */

#ifndef ADMIN_GATE_H
#define ADMIN_GATE_H

#include "admin/api/access/user.h"
#include "admin/callers.h"
#include "admin/http.h"

enum { GATE_WRONG_MAX = 10, GATE_WRONG_MS = 60000, GATE_ADDRESSES = 64 };

struct gate {
    struct gate_address {
        uint8_t ip[16];
        uint64_t since_ms; /* the first wrong token; 0: unused */
        uint32_t wrong;
    } addresses[GATE_ADDRESSES];
    struct callers callers;
    uint8_t secret[32]; /* random; the owner sets it */
};

void gate_host_token(const struct gate *g, const struct map_host_key *host,
                     char dst[HTTP_TOKEN_MAX]);

/* Whose it is becomes req->by and req->scope. ROLE_NONE: nobody's, and the problem says why. `now_ms` is since 1970. */
enum user_role gate_role(struct gate *g, const struct map *map, uint64_t now_ms,
                         struct http_request *req, struct problem *p);

/* He is known, but may not do it. */
void gate_forbid(const struct http_request *req, enum user_role role, enum user_role least,
                 struct problem *p);

/* HTTP has words of its own for some problems. */
unsigned gate_status(const struct problem *p);

#endif /* ADMIN_GATE_H */
