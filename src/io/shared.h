/*
 * Communication with another process of this machine: messages that carry file descriptors, shared
 * memory, and *bells*, which are eventfds for wake-ups. The other process is not trusted. It cannot
 * make these functions block, and truncating the shared memory does not crash this process.
 *
 * Threading: any thread, one at a time for each struct. Errors are -errno.
 */

#ifndef IO_SHARED_H
#define IO_SHARED_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { SHARED_FDS_MAX = 64 }; /* of one message */

void shared_close(int fd); /* harmless if it is -1 */

/* ---- Messages, on a unix socket (loop_conn_release) ---- */

/* Bytes of the stream that are there, and the descriptors that came with them: the caller's now. 0: the
 * other side has ended it; -EAGAIN: nothing is there yet. */
int64_t shared_receive(int socket, void *buf, size_t len, int fds[SHARED_FDS_MAX],
                       uint32_t *fds_count);

/* A short message, whole; -1: without a descriptor. An error if the other side does not take it now. */
int shared_send(int socket, const void *buf, size_t len, int fd);

/* The other side has ended it, though not all that it said may have been received. */
bool shared_is_over(int socket);

/* ---- Bells ---- */

int shared_bell_prepare(int fd); /* so that it never makes us wait */
void shared_bell_ring(int fd);
void shared_bell_silence(int fd); /* it has rung */

/* ---- Memory ---- */

/* Returns the descriptor of `len` zero bytes. It is sealed, so nobody can change its size. */
int shared_file_create(const char *name, size_t len);
bool shared_file_is_sealed(int fd, size_t len);

enum { SHARED_MEMORIES_MAX = 256 }; /* of this process */

/*
 * The other side may cut the file behind it short. Then all of the region becomes memory of our own,
 * which nobody else sees: whoever reads or writes there goes on, and is told by shared_memory_is_torn().
 */
struct shared_memory {
    uint8_t *base;
    size_t len;

    /* Private. */
    void *start; /* of the mapping, on a page */
    size_t mapped;
    int place;
};

/* -EINVAL: there is less behind `fd`. The descriptor may be closed afterwards. */
int shared_memory_map(struct shared_memory *m, int fd, uint64_t offset, size_t len);
/* New and zero; *fd is for the other side. */
int shared_memory_create(struct shared_memory *m, size_t len, int *fd);
void shared_memory_unmap(struct shared_memory *m);
bool shared_memory_is_torn(const struct shared_memory *m);
uint32_t shared_memory_tears(void); /* of any region, so far; this costs nothing */

#endif /* IO_SHARED_H */
