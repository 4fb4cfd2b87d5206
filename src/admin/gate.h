/*
 * Who may do what over HTTPS: a request shows a token (`Authorization: Bearer`), which makes it a user's
 * (admin/api/user.h). Requests on the unix socket were let in by the kernel, and may do everything.
 *
 * A client host gets a token from each node that it asks (host/login.h). It is a MAC of the host's ID and key, under
 * a secret of this process. It has the host's current scope, and ends with the host, its key, or the process.
 *
 * After 10 wrong tokens from an address within a minute, its wrong ones get another answer for the rest of it. Right
 * ones are taken all the time: users may share an address, and a token is far too long to be guessed.
 */

#ifndef ADMIN_GATE_H
#define ADMIN_GATE_H

#include "admin/api/user.h"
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
