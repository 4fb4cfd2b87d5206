/*
 * A *hold* is what a client's sessions (session.h) with the same image, host and front end share:
 * one *record*, which tells the cluster that the image is open, and one *claim*, the host's lock on
 * an image with `--writers one`. They also share the host's *writer row*, which outlives them unless
 * the host leaves in order.
 *
 * A hold compares what its sessions need with what the cluster was told, and sends the difference,
 * one command at a time and without a deadline, so that none has an unknown outcome.
 * It outlives its sessions until the record and the claim are released, so no session has to wait
 * for a quorum in order to end.
 */

#ifndef CLIENT_HOLD_H
#define CLIENT_HOLD_H

#include "client/internal.h"
#include "client/session.h"

struct hold_key {
    uint64_t image;
    struct map_host host;
    uint32_t snapshot, attachment;
    enum session_via via;
};

struct record_terms {
    enum session_mode mode;
    bool is_open, is_dirty;
};

struct hold_record {
    struct record_terms wanted, told;
    uint64_t client;           /* under which it was told */
    struct meta_result answer; /* to that */
    uint64_t period_end_ns;
    uint32_t changes; /* in this period */
    bool lingers;     /* its sessions come and go so fast that it only grows */
    bool has_cached;  /* the image's journal may have writes that this record stands for */
};

struct hold_claim {
    uint64_t number; /* 0: the cluster has none of ours */
    uint64_t rounds_asked, rounds_answered;
    struct meta_result answer; /* of the last round */
    bool is_granted;           /* in any round */
    char host[META_NAME_MAX];
};

struct hold_writer {
    char name[META_NAME_MAX];  /* by which the host would reconnect; or empty */
    bool has_returned;         /* the row names another client, and has to name ours */
    bool has_left;             /* the row has to end, once no session writes */
    bool was_cut_off;          /* a session that wrote has ended, and its user may reconnect */
    bool is_gone;              /* its last session has ended in order */
    uint64_t asked_revision;   /* of the map by which the row was last restored or ended */
    struct meta_result answer; /* to the last report */
};

struct client_hold {
    struct client *client;
    struct hold_key key;
    uint64_t serial;
    struct list link, queue_link; /* in client.holds */
    struct hash_link by_image;
    struct list sessions;
    struct task task;
    struct loop_timer timer;
    struct meta_call call;
    uint64_t called_ns, touched_ns;
    bool is_calling;
    bool is_recorded; /* the cluster has answered for all that is wanted, and the map shows it */
    bool is_settled;  /* nothing is left to send, or to be answered */
    struct hold_record record;
    struct hold_claim claim;
    struct hold_writer writer;
};

/* hold.c */
struct client_hold *hold_get(struct client *c, const struct hold_key *key);
void hold_touch(struct client_hold *h); /* its sessions want something else */
/* Join it at once. Each NVMe controller and each open of libskerry gets its own; others share their image's. */
struct throttle *hold_throttle(const struct client_hold *h);

/* record.c */
void record_review(struct client_hold *h);                   /* works out what is wanted */
uint64_t record_next_review_ns(const struct client_hold *h); /* if it has changed in this period */
bool record_is_sufficient(const struct client_hold *h);
bool record_is_due(const struct client_hold *h);
struct meta_command record_command(struct client_hold *h);
const struct map_session *record_row(const struct client_hold *h); /* NULL: the map has none */
bool record_allows_cache(const struct client_hold *h);

/* claim.c */
bool claim_is_needed(const struct client_hold *h);
bool claim_is_due(const struct client_hold *h);
struct meta_command claim_command(struct client_hold *h);
uint64_t claim_surrender(struct client_hold *h); /* its number: the caller releases it */
void claim_take_answer(struct client_hold *h);
/* 0: the session's host has the image; -EAGAIN: not yet; or the refusal in claim.answer. */
int claim_judge(struct client_session *s);

/* writer.c */
/* False: the session's host is locked out, and `why` says how to let it in. */
bool writer_may_open(struct client_session *s, char why[SESSION_TEXT_MAX]);
void writer_see_open(struct client_session *s);
void writer_see_close(struct client_session *s); /* of a session that was open */
bool writer_is_recorded(const struct client_hold *h);
bool writer_is_due(const struct client_hold *h);
struct meta_command writer_command(struct client_hold *h);

#endif /* CLIENT_HOLD_H */
