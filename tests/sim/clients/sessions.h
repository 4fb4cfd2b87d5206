/*
 * An NFSv4.1 client with one session, on the nodes' real gateways. It resends what is not answered
 * through any of them. Some requests also travel by a newer connection to another gateway, where
 * they arrive first, or only after newer data has been acknowledged.
 *
 * Checked (src/gw/nfs/v4/README.md): the session and its lock state never end (X1); each RENAME,
 * LOCK and LOCKU is done once (X2); a READ returns the last acknowledged WRITE (X3).
 */

#ifndef TESTS_SIM_CLIENTS_SESSIONS_H
#define TESTS_SIM_CLIENTS_SESSIONS_H

#include <stdbool.h>

struct run;
struct sessions;

/* The knob `nfs4`. */
enum sessions_kind {
    SESSIONS_PLAIN = 1,
    SESSIONS_REMOVE, /* it removes its file before it closes it: the file stays until then (X9) */
    SESSIONS_4_2, /* it allocates, punches and seeks, and sets and removes an extended attribute */
};

/* The other functions accept NULL: the seed has no such client. */
struct sessions *sessions_create(struct run *r, enum sessions_kind kind);
void sessions_free(struct sessions *s);
bool sessions_setup(struct sessions *s);      /* exports the volume of files.h */
void sessions_step(struct sessions *s);       /* time passed */
bool sessions_idle(const struct sessions *s); /* after run.stopping, it has read once more */

#endif /* TESTS_SIM_CLIENTS_SESSIONS_H */
