/*
 * The encryption key of a backup repository, and the file in which users keep it. Repositories may
 * share a key.
 */

#ifndef HOST_BACKUP_KEY_H
#define HOST_BACKUP_KEY_H

#include <stdint.h>

#include "meta/problem.h"

enum { BACKUP_KEY_SIZE = 32 };

struct backup_key {
    uint8_t bytes[BACKUP_KEY_SIZE];
};

void backup_key_generate(struct backup_key *out);

/* Creates the file durably, for its owner alone. It never replaces a file. */
int backup_key_write(const char *path, const struct backup_key *key, struct problem *p);

/* The file has a checksum, so a mistyped key is not taken for another repository's. */
int backup_key_read(const char *path, struct backup_key *out, struct problem *p);

/* The same from a text with a terminator, which it changes. `path` is for messages. */
int backup_key_parse(char *text, size_t len, const char *path, struct backup_key *out,
                     struct problem *p);

#endif /* HOST_BACKUP_KEY_H */
