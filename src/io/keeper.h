/*
 * Named shared memory that may outlive the process: the next process that opens the name finds the
 * contents. It never survives a reboot, and one process has it open at a time. A `struct keeper`
 * provides such regions, and a `struct kept` is one open region.
 *
 * Threading: any thread, one at a time for each struct kept.
 */

#ifndef IO_KEEPER_H
#define IO_KEEPER_H

#include <stdbool.h>
#include <stddef.h>

enum { KEPT_NAME_MAX = 96 };

struct kept {
    void *base; /* on a page */
    size_t len;

    /* The keeper's. */
    int fd;
    char name[KEPT_NAME_MAX];
};

struct keeper {
    /* What is new is zero. -ENOENT: there is none, and `makes` is false; -EBUSY: somebody else has it;
     * -EPERM: the name cannot be ours; else the machine lacks something just now. */
    int (*open)(struct keeper *k, const char *name, size_t len, bool makes, struct kept *out);
    /* A copy of its first bytes, although somebody else has it. NULL: nobody ever has. */
    int (*peek)(struct keeper *k, const char *name, void *dst, size_t len);
    void (*close)(struct keeper *k, struct kept *m, bool removes);
    /* The names that there are. NULL: there are none but of this process. */
    void (*each)(struct keeper *k, void (*see)(void *arg, const char *name), void *arg);
};

extern struct keeper keeper_of_machine; /* in /dev/shm */
extern struct keeper keeper_of_process; /* keeps nothing after close() */

#endif /* IO_KEEPER_H */
