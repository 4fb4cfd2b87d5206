/*
 * The node directory (DESIGN.md section 17), 0700, on the host's file system:
 *
 *   identity      who this node is: written once, by init or join, as their last step
 *   lock          locked (fcntl) by the running node
 *   incarnation   how often the node was started; durable before the node talks to anybody
 *   encrypted     there if all nodes know TLS
 *   authority     keys of certificates (net/keys.h), once they were replaced
 *   host-key, node-keys   host/keyring.h
 *   history       there once the cluster has been recovered (host/history.h)
 *   outdated      there if the cluster has found out that this directory is an old copy
 *   drained       there while the node's drain is complete (node/security/removal.h)
 *   removed       there once the node has begun to erase itself (host/erase.h)
 *   pid           of the running node; removed by an orderly stop
 *   ports         JSON: where the node listens, kept so that a restart listens there again
 *   joining       the join_id while a join is under way: a second attempt is the same join
 *   raft/ osd/    the log; one link for each disk, named by the OSD's number
 *
 * The identity is lines of key = value:
 *
 *   version = 1            another one is refused
 *   cluster = 32 hex       node = N          name = NAME         founder = 0|1
 *   secret = 64 hex        join_id = 32 hex  listen = IP:PORT    replicas = N
 *   contact = N@IP:PORT    once for each node that was known then
 *
 * A client host's directory has its host ID as `node`, and no secret.
 *
 * To replace a file, another one is written and synced, then renamed, and the folder is synced.
 */

#ifndef HOST_NODEDIR_H
#define HOST_NODEDIR_H

#include <sys/types.h>

#include "meta/problem.h"
#include "io/loop.h"
#include "meta/map/map.h"
#include "net/keys.h"
#include "net/grant.h"

/* Advice for a node that cannot start from its directory, and so cannot know what other nodes have. */
#define NODEDIR_REJOIN_ADVICE                                                                    \
    "join again from a new directory if the other nodes have a quorum, or else see skerry help " \
    "recover. Keep this directory and the disks: they may hold the only copy of some data"

#define NODEDIR_REMOVED "removed"

enum { IDENTITY_CONTACTS_MAX = 8, NODEDIR_PATH_MAX = 4096 };

struct identity_contact {
    uint32_t node;
    struct loop_addr addr;
};

struct identity {
    uint8_t cluster[16];
    uint8_t secret[32];
    uint64_t token; /* of a join: `secret` is only its own (net/token.h); 0: it is the cluster's */
    uint64_t history;    /* of a join: that of the node which answered */
    uint8_t join_id[16]; /* makes the join idempotent */
    uint32_t node;
    char name[META_NAME_MAX];
    struct loop_addr listen;
    uint32_t replicas; /* of the default pool; the founder proposes it */
    bool founder;
    uint32_t contacts_count;
    struct identity_contact contacts[IDENTITY_CONTACTS_MAX];
    char keys[KEYS_TEXT]; /* of a join: for nodedir_write_keys(); empty: none */
    struct grant grant;   /* of a join with a signed token, which has no secret */
    uint8_t contact_keys[IDENTITY_CONTACTS_MAX][HOST_FINGERPRINT]; /* likewise */
};

/* All: 0, or -1 with the problem filled in. */

/* Create the directory if it is missing, for its owner only. It is refused if it already has an
 * identity, or holds anything that does not belong to a node. */
int nodedir_create(const char *dir, struct problem *p);

int nodedir_write_identity(const char *dir, const struct identity *id, struct problem *p);
int nodedir_read_identity(const char *dir, struct identity *out, struct problem *p);
/* Refuses a client host's. */
int nodedir_require_node(const char *dir, const struct identity *id, struct problem *p);

/*
 * The recent members of the Raft group and their addresses, for a start that reaches nobody it
 * knows otherwise. This only helps: a missing or damaged file means nobody.
 */
struct nodedir_peers {
    uint32_t count;
    struct identity_contact list[IDENTITY_CONTACTS_MAX];
};
void nodedir_read_peers(const char *dir, struct nodedir_peers *out);
bool nodedir_peers_are_same(const struct nodedir_peers *a, const struct nodedir_peers *b);
int nodedir_write_peers(const char *dir, const struct nodedir_peers *peers, struct problem *p);

/* Wherever a node of the cluster has been seen: this one first, then the recent ones. */
enum { NODEDIR_CONTACTS_MAX = 2 + 2 * IDENTITY_CONTACTS_MAX };
struct nodedir_contacts {
    uint32_t count;
    struct identity_contact list[NODEDIR_CONTACTS_MAX];
};
void nodedir_read_contacts(const char *dir, const struct identity *id,
                           struct nodedir_contacts *out);

/* The join_id of this directory: `id`, or the one of an earlier attempt that the cluster may have
 * heard. It is kept until the identity is written; then call nodedir_joined(). */
int nodedir_join_id(const char *dir, uint8_t id[16], struct problem *p);
void nodedir_joined(const char *dir);
bool nodedir_is_joining(const char *dir);

/* Held until the process ends. Refused when another one has it. */
int nodedir_lock(const char *dir, struct problem *p);

/* The cluster has heard of more starts of this node than its directory has: that is an old copy, which
 * has forgotten what it voted for. It never starts again, or counting would let it in in the end. */
int nodedir_set_outdated(const char *dir, struct problem *p);

/* All nodes know TLS: from its next start on, this one never speaks plainly to another host. */
bool nodedir_is_encrypted(const char *dir);
int nodedir_set_encrypted(const char *dir, struct problem *p);
int nodedir_unset_encrypted(const char *dir, struct problem *p); /* for [net] tls = off */

/* The keys of certificates: those of the secret if they were never replaced. */
int nodedir_read_keys(const char *dir, const struct identity *id, struct keys *out,
                      struct problem *p);
int nodedir_write_keys(const char *dir, const struct keys *keys, struct problem *p);

/* Count this start: durable when it returns. Refused when the directory is outdated. */
int nodedir_count_start(const char *dir, uint32_t *incarnation, struct problem *p);

int nodedir_write_file(const char *dir, const char *name, const char *text, struct problem *p);

/* The pid of the node that runs in `dir`, found by its lock; 0: none; negative: it runs in another
 * PID namespace. Do not call it for the process' own directory: closing the file would drop its lock. */
pid_t nodedir_running(const char *dir);

/* What the file `ports` says; NULL when there is none. A new reference. */
json_t *nodedir_read_ports(const char *dir);

/* The admin socket that the node in `dir` wrote down. -1: it wrote none. */
int nodedir_admin_path(const char *dir, char *dst, size_t dst_size);

/* "DIR/NAME". False when it does not fit. */
bool nodedir_path(const char *dir, const char *name, char *dst, size_t dst_size);

/* Makes the name of a new file durable, wherever it is. 0, or -errno. */
int nodedir_sync_name(const char *path);

#endif /* HOST_NODEDIR_H */
