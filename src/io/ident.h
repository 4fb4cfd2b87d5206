/*
 * Finds out who is behind a connection: another machine, or which user of this one. Root, the user
 * of this process and the members of the group IDENT_GROUP are *privileged*, and act as the host.
 *
 * The user is the one who created the socket, so a socket that root hands on stays privileged, as
 * an open file would. A peer on this machine whose user cannot be found is unprivileged.
 *
 * Root and this process's user are recognized at once. Other users need the name service, which may
 * block for minutes, so that part runs on a detached thread and the caller polls.
 */

#ifndef IO_IDENT_H
#define IO_IDENT_H

#include "io/loop.h"

#define IDENT_GROUP  "skerry"
#define IDENT_NO_UID UINT32_MAX /* the user is unknown; no account has this uid */

enum { IDENT_NAME_MAX = 33 }; /* with the terminator */

enum ident_kind {
    IDENT_REMOTE, /* another machine, of which only the address is known */
    IDENT_HOST,   /* a privileged user */
    IDENT_USER,   /* an unprivileged user */
};

struct ident {
    enum ident_kind kind;
    uint32_t uid; /* unless IDENT_REMOTE */
    /* 0: the user is on this machine. Otherwise the user is on the machine of this member of the
     * cluster, which has been asked about the connection. */
    uint32_t node;
    char name[IDENT_NAME_MAX]; /* empty: it is unknown, or was not looked up */
};

struct ident_lookup {
    struct ident result;   /* valid once ident_poll() has returned true */
    struct ident_job *job; /* private */
};

enum { IDENT_POLL_MS = 2 }; /* between two calls of ident_poll() */

/* Who has made this accepted connection? */
void ident_start(struct ident_lookup *q, const struct loop_conn *c);

/* Who has connected from `from` to `to` over TCP? IDENT_REMOTE: `from` is no address of this machine. */
void ident_start_tcp(struct ident_lookup *q, struct loop *l, const struct loop_addr *from,
                     const struct loop_addr *to);

/*
 * True: the result is there. Over TCP, believe it only if the connection is still open afterwards:
 * once it has ended, another user's socket may have its addresses.
 */
bool ident_poll(struct ident_lookup *q);

void ident_cancel(struct ident_lookup *q); /* harmless if it is zeroed or has ended */

#endif /* IO_IDENT_H */
