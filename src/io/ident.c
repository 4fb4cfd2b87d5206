#include "io/ident.h"

#include "io/loop_internal.h"

/* A back end that finds nothing leaves this. */
static const struct ident_lookup unknown = {.result = {.kind = IDENT_USER, .uid = IDENT_NO_UID}};

void ident_start(struct ident_lookup *q, const struct loop_conn *c)
{
    struct loop_addr from, to;

    *q = unknown;
    if (c->loop->dead)
        return;
    loop_conn_peer(c, &from);
    if (from.port == 0) {
        c->loop->backend->ident_unix(q, c);
        return;
    }
    loop_conn_local(c, &to);
    ident_start_tcp(q, c->loop, &from, &to);
}

void ident_start_tcp(struct ident_lookup *q, struct loop *l, const struct loop_addr *from,
                     const struct loop_addr *to)
{
    *q = unknown;
    if (!l->dead)
        l->backend->ident_tcp(q, l, from, to);
}
