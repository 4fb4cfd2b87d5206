/*
 * Reads a small file that a user has written into memory, whole. The call blocks, and is not
 * simulated.
 */

#ifndef IO_WHOLE_FILE_H
#define IO_WHOLE_FILE_H

#include <stddef.h>

/* This path works even where it cannot be opened: for a socket, or another user's pipe. */
#define WHOLE_FILE_STDIN "/dev/stdin"

/* 0, or -errno; -EFBIG: it has more than `len_max` bytes. The text has a terminator, and is the caller's to free(). */
int whole_file_read(const char *path, size_t len_max, char **text, size_t *len);

#endif /* IO_WHOLE_FILE_H */
