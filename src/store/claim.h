/*
 * Ensures that only one node writes to a disk that several hosts can reach, where file locks do not
 * help (rule S14 in README.md).
 *
 * A store writes only under a lease, which it renews by reading its superblock. The lease counts
 * from the start of that read. A node that takes the disk over writes its ID, its *claim*, into the
 * superblock (store_claim()), and waits until such a lease has expired. A store fails with -EBUSY
 * if it finds another node's claim, or that the disk has since been started or formatted again.
 *
 * Unlike the multi-mount protection of ext4 and ZFS, this needs no heartbeat writes, and a restart
 * never waits. Like them, it cannot recall a write that was held up after the lease was checked.
 */

#ifndef STORE_CLAIM_H
#define STORE_CLAIM_H

#include "store/store.h"

enum { CLAIM_RENEW_MS = 2000, CLAIM_LEASE_MS = 5000 };

static_assert(CLAIM_LEASE_MS + 2000 <= STORE_CLAIM_WAIT_MS, "the last writes need time to land");

struct claim {
    struct loop_timer timer;
    struct loop_op op;
    uint8_t *block;
    uint64_t read_ns;    /* when the read in `op` started */
    uint64_t expires_ns; /* of the lease */
    uint32_t copy;       /* of the superblock, to read next */
    uint32_t misses;     /* consecutive copies that were damaged or unreadable */
    uint32_t errors;     /* of these, the unreadable ones */
    int lost;            /* -EBUSY or -ENODEV: the lease is never renewed again */
    bool is_reading;     /* not counted by device_asked(): its completion would hide a hung read */
};

/* A start is about to read the superblocks, which gives it the first lease. */
void claim_begin(struct store *s);
/* Renews the lease in the background from now on. The store and its log device are woken each time. */
void claim_watch(struct store *s);
void claim_free(struct store *s);

bool claim_is_foreign(const struct store *s, uint32_t claimant);
bool claim_allows_writes(const struct store *s);
/* For a start: blocks to renew an expired lease. 0: the store may write. */
int claim_renew_now(struct store *s);
const char *claim_error_text(int error);

#endif /* STORE_CLAIM_H */
