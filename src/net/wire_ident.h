/*
 * The message by which a gateway asks another node's control endpoint who has made a TCP connection
 * from that node's address (io/ident.h).
 *
 *   request   0  16  the client's IP address       reply   0  1  enum ident_kind
 *            16   2  its port                              1  4  uid; all ones: unknown
 *            18  16  the gateway's IP address              5 33  the user's name, terminated
 *            34   2  its port
 *
 * Any other length is invalid. -EBUSY: ask again. A node of level 5 replies with -ENOSYS.
 */

#ifndef NET_WIRE_IDENT_H
#define NET_WIRE_IDENT_H

#include "base/bytes.h"
#include "io/ident.h"

enum {
    WIRE_IDENT_KIND = 180,
    WIRE_IDENT_ADDR = 18,
    WIRE_IDENT_REQUEST = 2 * WIRE_IDENT_ADDR,
    WIRE_IDENT_NAME = 5,
    WIRE_IDENT_REPLY = 38,
    WIRE_IDENT_MS = 2000, /* for the reply */
};

static_assert(IDENT_REMOTE == 0 && IDENT_HOST == 1 && IDENT_USER == 2, "these numbers are sent");
static_assert(WIRE_IDENT_NAME + IDENT_NAME_MAX == WIRE_IDENT_REPLY, "the name ends the reply");

static inline void wire_ident_put_addr(uint8_t *p, const struct loop_addr *a)
{
    memcpy(p, a->ip, sizeof(a->ip));
    put_u16(p + sizeof(a->ip), a->port);
}

static inline struct loop_addr wire_ident_get_addr(const uint8_t *p)
{
    struct loop_addr a;

    memcpy(a.ip, p, sizeof(a.ip));
    a.port = get_u16(p + sizeof(a.ip));
    return a;
}

static inline void wire_ident_put_reply(uint8_t p[WIRE_IDENT_REPLY], const struct ident *who)
{
    p[0] = (uint8_t)who->kind;
    put_u32(p + 1, who->uid);
    memcpy(p + WIRE_IDENT_NAME, who->name, sizeof(who->name));
}

/* False: it is malformed. */
static inline bool wire_ident_get_reply(struct slice body, struct ident *out)
{
    const uint8_t *p = body.base;

    if (body.len != WIRE_IDENT_REPLY || p[0] > IDENT_USER || p[WIRE_IDENT_REPLY - 1] != 0)
        return false;
    *out = (struct ident){.kind = (enum ident_kind)p[0], .uid = get_u32(p + 1)};
    memcpy(out->name, p + WIRE_IDENT_NAME, sizeof(out->name));
    return true;
}

#endif /* NET_WIRE_IDENT_H */
