/* Writes a tar archive that every tar program can read: POSIX ustar, with regular files only. */

#ifndef CLI_TAR_H
#define CLI_TAR_H

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

enum { TAR_BLOCK = 512, TAR_NAME_MAX = 100 };

/* `name` has at most 99 bytes. Errors show in ferror(out). */
void tar_add(FILE *out, const char *name, uint64_t time_s, const void *data, size_t len);
void tar_end(FILE *out);

#endif /* CLI_TAR_H */
