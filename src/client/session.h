/*
 * A *session* is one use of an image by a front end: a connection, a controller, a guest, a
 * program's open, or a tool. README.md has the rules (C19 to C25).
 *
 *     LOOKING --> SETTLING --> RECORDING --> CLAIMING --> OPEN --> DRAINING --> RELEASING --> CLOSED
 *        +-----------+------------+------------+---------------- refused ------------------------^
 *
 * While the session is OPEN, the front end asks `throttle` before each request, takes the write
 * lease before its first write, and starts operations on `handle`.
 *
 * Threading: the client's loop. Memory: the caller's, until the session is CLOSED or the loop is
 * dead. A zeroed session is CLOSED.
 */

#ifndef CLIENT_SESSION_H
#define CLIENT_SESSION_H

#include "client/access.h"
#include "client/client.h"
#include "client/throttle.h"
#include "meta/map/map_writer.h"

struct session_config {
    /* IMAGE or IMAGE@SNAPSHOT, resolved by a current map. It must last while the session opens. */
    const char *name;
    /* Or an unused handle, if the caller has resolved the name. The session takes it over. */
    struct client_handle *handle;
    struct task *watcher; /* woken when the state or the lease changes, or the throttle admits */
    /* Optional: decides in place of the image's rules for this machine. */
    enum access_right (*right)(void *arg, uint64_t image);
    void *arg;
    struct loop_addr peer; /* of the user; port 0 or loopback: it is on this machine */
    enum session_via via;
    enum session_mode mode; /* at the start. WRITING: it will write without the lease */
    uint32_t timeout_ms;    /* for a current map, and then for a claim. 0: a second, and forever */
    bool is_hurried;        /* the open does not wait for its record */
    bool is_by_name;        /* its user reconnects unasked, by the image's name (W4) */
};

enum session_state {
    SESSION_CLOSED,
    SESSION_LOOKING,   /* for a current map */
    SESSION_SETTLING,  /* for cached writes of an earlier process */
    SESSION_RECORDING, /* for the map to show its record */
    SESSION_CLAIMING,  /* for the map to show its claim */
    SESSION_OPEN,
    SESSION_DRAINING,  /* for its own cached writes */
    SESSION_RELEASING, /* for its record and claim to end */
};

enum session_lease {
    SESSION_LEASE_NONE,
    SESSION_LEASE_ASKED,
    SESSION_LEASE_HELD,
    SESSION_LEASE_REFUSED
};

enum session_take {
    SESSION_TAKE_RESIDENT, /* the user has sent no writes by another way */
    SESSION_TAKE_ARRIVED,  /* it may have: see client_pen_take.has_come */
    SESSION_TAKE_ALONE,    /* refused with -EBUSY if another session writes (C25) */
};

/* What its user's next requests will meet, by the newest map. */
enum session_health {
    SESSION_OK,
    SESSION_STALE,  /* another client has written since: a write ends the session */
    SESSION_FENCED, /* the image was fenced, rolled back or deleted: every request fails */
};

/* How its user has left (W3). */
enum session_exit {
    SESSION_EXIT_NONE,    /* it has not, or its connection was lost: it may reconnect */
    SESSION_EXIT_ABRUPT,  /* it seems to have ended, which is too little to end a lockout */
    SESSION_EXIT_ORDERLY, /* it has said that it is done */
};

struct client_session {
    enum session_state state;
    enum session_lease lease;
    struct client_handle *handle;
    struct throttle_user throttle;
    struct client_pen_take take; /* `result` and `is_shared` are valid once the lease is decided */
    enum access_right right;     /* at the last check */
    int result;                 /* of an open that failed: -ENOENT, -EACCES, -EBUSY or -ETIMEDOUT */
    char why[SESSION_TEXT_MAX]; /* the same as a sentence; also why it cannot be alone */
    bool is_read_only, is_attached;
    bool was_locked_out;    /* the open failed, with -EACCES, because its host is */
    enum session_exit exit; /* set by the front end, before it closes the session */
    bool is_unconfirmed;    /* its name was resolved without the leader, by a map that may be old */

    /* Private. */
    bool is_closing, is_looking, is_taking, is_exclusive, awaits_exclusion;
    struct client *client;
    struct session_config config;
    struct client_hold *hold;
    struct list link;     /* in hold.sessions */
    uint64_t claim_round; /* the first of the hold's claims that speaks for it; 0: it needs none */
    struct task task;
    struct loop_timer patience;
    struct client_look look;
};

/* It may be OPEN, or CLOSED with a result, when this returns. */
void client_session_open(struct client_session *s, struct client *c,
                         const struct session_config *config);
/* No operation is in flight. Call it again whenever the watcher is woken, until it returns true. */
bool client_session_close(struct client_session *s);

static inline bool client_session_is_by_name(const struct client_session *s)
{
    return s->config.is_by_name;
}

static inline bool client_session_is_opening(const struct client_session *s)
{
    return s->state > SESSION_CLOSED && s->state < SESSION_OPEN;
}

/* Before the first write. It ends HELD, or REFUSED with an error as of client_pen_take(). Until that write, a
 * holder may take it again as ARRIVED, to begin another epoch. */
void client_session_take_lease(struct client_session *s, enum session_take how);
/* Its user is leaving, so nothing waits for the lease any more. */
void client_session_cancel_lease(struct client_session *s);
/* After SESSION_TAKE_ALONE. False: by the newest map, somebody else may have written since. */
bool client_session_is_alone(const struct client_session *s);

/* Updates `right`, and returns it. */
enum access_right client_session_check_access(struct client_session *s);
enum session_health client_session_health(const struct client_session *s);
/* How its host has lost the image, by the newest map. */
enum writer_loss client_session_loss(const struct client_session *s);
/* True: every write fails, and reconnecting would not help. So the front end returns errors, and keeps
 * the connection, by which its user can still leave in order. */
bool client_session_is_locked_out(const struct client_session *s);
/* What its image or snapshot is called now. Leaves `dst` alone if that was deleted. */
void client_session_name(const struct client_session *s, char dst[2 * META_NAME_MAX]);

/* An image was taken from this process while it was unresponsive (C23). */
bool client_was_replaced(const struct client *c);

#endif /* CLIENT_SESSION_H */
