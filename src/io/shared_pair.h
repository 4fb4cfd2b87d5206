/*
 * Memory that two processes share, and a *bell* with which each wakes the other. The *maker* creates
 * them, and passes them to the *taker* from one *mailbox*, an abstract unix socket, to another.
 *
 * The maker need not trust the taker:
 *
 * - The memory is sealed, so its size cannot change.
 * - A bell is an eventfd inside an epoll instance. One side writes the eventfd, and the other waits for
 *   the epoll. So the maker reads and writes no descriptor that the taker has too. The taker could clear
 *   O_NONBLOCK on such a one, and make the maker wait.
 * - The maker's mailbox accepts nothing. Closing a descriptor that a stranger has sent may block.
 *
 * Two locks of the kernel remain shared: the memory's, which shared_pair_discard() takes, and that of the
 * taker's epoll, which closing its eventfd takes. A taker that is stopped holds neither. But one can hold
 * them on purpose, by a system call whose buffer lies in a FUSE file that never answers.
 *
 * The taker's mailbox accepts only what the maker's sends. The names of mailboxes are random, but no
 * secret once they are open.
 *
 * Threading: any thread, one at a time for each struct. Nothing else blocks. Errors are -errno.
 */

#ifndef IO_SHARED_PAIR_H
#define IO_SHARED_PAIR_H

#include <stddef.h>
#include <stdint.h>

enum { MAILBOX_NAME = 16 };

/* Both return a descriptor, for shared_close(), and choose `name`. -EMFILE: half of the process's
 * descriptors are in use. */
int mailbox_open_maker(uint8_t name[MAILBOX_NAME]);
int mailbox_open_taker(uint8_t name[MAILBOX_NAME], const uint8_t maker[MAILBOX_NAME]);

struct shared_pair {
    uint8_t *base; /* zeros at first; NULL: it is closed */
    size_t len;
    int own_bell; /* for loop_watch() */
    int other_bell;
};

/* When this returns 0, the pair is in the taker's mailbox. */
int shared_pair_make(struct shared_pair *p, size_t len, int mailbox,
                     const uint8_t taker[MAILBOX_NAME]);
/* -EAGAIN: there is none. -EPROTO: it has another length, or is not sealed. */
int shared_pair_take(struct shared_pair *p, size_t len, int mailbox);
void shared_pair_close(struct shared_pair *p); /* harmless if it is closed */

void shared_pair_ring(const struct shared_pair *p);    /* the other side's bell */
void shared_pair_silence(const struct shared_pair *p); /* our own */

/* Frees the pages that lie wholly in this range. Both sides then read zeros there. */
void shared_pair_discard(const struct shared_pair *p, const uint8_t *from, size_t len);

#endif /* IO_SHARED_PAIR_H */
