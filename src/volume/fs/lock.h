/*
 * Advisory byte-range locks with POSIX semantics, stored in the volume's database and shared by all
 * gateways and protocols (../README.md, "Locks").
 *
 * A *client* is a machine. An *owner* is a process or open file on it. A *holder* is one owner's
 * state on one file: a number, a sequence and a set of ranges. An owner never conflicts with itself.
 *
 * The operations are fs_requests. `lock` has the arguments; fs_lock_next() reads the results from
 * the reply's `entries`. Those marked * must be sent with `changes`.
 *
 *   FS_LOCK *       file, cred, client, range, is_exclusive; then either holder, or owner with
 *                   name, address, boot or open, pid and has_lease. Result: holder and sequence.
 *                   FS_LOCKED: the result is a conflicting lock.
 *   FS_LOCK_TEST    file, cred, client, owner, range, is_exclusive. 0 or FS_LOCKED.
 *   FS_UNLOCK *     file, client, range, and holder or owner. Result, by holder: the sequence.
 *   FS_LOCK_CANCEL * withdraws an offer: file, client, owner, range, is_exclusive; holder or 0.
 *   FS_LOCK_STATE   client, holder. Result: its file, owner and sequence.
 *   FS_LOCK_FREE *  client, holder: deletes a holder. FS_LOCKED: it still has ranges.
 *   FS_LOCK_RENEW   client or 0; text: more clients, as little-endian u64. files_total: how many
 *                   holders `client` has here.
 *   FS_LOCK_REVOKE * client, boot: deletes its holders of all other boots, or with boot 0 all of
 *                   them. With `plus`, later boots are spared. files_total: how many
 *                   ranges went.
 *   FS_LOCK_LIST    cookie and offset: holder and `last` of the previous result, or 0; count: bytes
 *                   at most. Results: locks; `end`.
 *   FS_LOCK_CLOSE   file, client, open: deletes the holders of that open, up to its seqid.
 *                   It also ends the open, as FS_CLOSE does.
 *   FS_LOCK_BREAK * cookie: revokes this holder, if it exists. files_total: how many ranges went.
 *   FS_LOCK_CLIENTS cookie: the client of the previous result, or 0; count: bytes at most. Results:
 *                   for each client without a lease, a holder of its latest boot; `end`. Level 5.
 *   FS_LOCK_OBSERVE client, boot: what the statd at the client's address shows; cookie: the node that
 *                   asked it; plus: the client has locked under that boot, which is stored as
 *                   confirmed. Revokes the holders of an earlier boot that this node had confirmed.
 *                   files_total: as FS_LOCK_RENEW. Level 5.
 *
 * FS_WRITE_CHECK, FS_READ_CHECK, FS_SEEK and FS_SETATTR may name a client and a holder, too. Any request
 * that names a client renews its lease.
 *
 * FS_REVOKED: the named holder does not exist, or belongs to another client or file.
 * -ENOLCK: a limit is reached, or FS_LOCK_OBSERVE has met a database that is not upgraded yet.
 */

#ifndef VOLUME_FS_LOCK_H
#define VOLUME_FS_LOCK_H

#include <stdbool.h>

#include "base/bytes.h"

#define FS_LOCKED  (-1010)
#define FS_REVOKED (-1011)

enum {
    FS_LEASE_S = 90,
    FS_LOCK_TEXT_MAX = 1024,    /* bytes of an owner or a name; all count for an owner's identity */
    FS_LOCK_TEXT_KEPT = 64,     /* … but only these are stored and returned */
    FS_CLIENT_LOCKS_MAX = 8192, /* ranges, and likewise holders, of a client in a volume */
    FS_VOLUME_LOCKS_MAX = 65536,
};

struct fs_lock {
    uint64_t client; /* the same at every gateway; 0: the request has no lock */
    uint64_t holder;
    uint64_t first, last; /* inclusive; UINT64_MAX: to the end of any file */
    union {               /* the same place on the wire and in the table; 0: unknown */
        /* Without a lease. It rises when the client restarts, and FS_LOCK revokes the client's
         * holders of lower boots. */
        uint64_t boot;
        /* With a lease. The upper half names the open that the holder belongs to,
         * and the lower half is that open's seqid. */
        uint64_t open;
    };
    struct slice owner;
    struct slice name; /* of the client, for people */
    uint8_t address[16];
    uint32_t pid; /* part of the owner's identity */
    bool is_exclusive;
    /* NFSv4: the holder outlives its ranges, and is revoked if it is in somebody's way when its client
     * has been silent for FS_LEASE_S. */
    bool has_lease;
    /* NLM: taken for a blocked client, which may no longer want it. It gets a holder of its own, so
     * that withdrawing it leaves the owner's other locks as they were. */
    bool is_offer;

    /* Only in results. */
    bool is_expired;
    uint32_t sequence; /* 1 at first; rises with each FS_LOCK and FS_UNLOCK */
    uint64_t file;
};

/* False: there is none. `at` begins at 0. */
bool fs_lock_next(struct slice entries, size_t *at, struct fs_lock *out);

#endif /* VOLUME_FS_LOCK_H */
