/*
 * System V shared memory. Unlike a memfd it is found by a number, which can be sent over TCP. Unlike
 * a file in /dev/shm it cannot be truncated, and it goes with the last process that uses it.
 *
 * Threading: any thread.
 */

#ifndef IO_SEGMENT_H
#define IO_SEGMENT_H

#include <stddef.h>
#include <stdint.h>

/* Zeroed, and open to this user and to root. NULL: the system has none to spare. */
void *segment_create(size_t len, uint32_t *id);

/* NULL: there is no such segment of that length, or it is not open to this user. */
void *segment_attach(uint32_t id, size_t len);

void segment_detach(void *base);

#endif /* IO_SEGMENT_H */
