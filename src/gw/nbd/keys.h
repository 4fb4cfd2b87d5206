/*
 * Parses the file of TLS pre-shared keys for NBD clients. Each line is "NAME:KEY", with the key in
 * hexadecimal, as psktool writes it. Blanks, empty lines, comments that begin with #, a byte order
 * mark and the line ends of any system are ignored.
 */

#ifndef GW_NBD_KEYS_H
#define GW_NBD_KEYS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { NBD_KEY_MAX = 512, NBD_KEYS_FILE_MAX = 1 << 20 };

struct nbd_key {
    uint8_t bytes[NBD_KEY_MAX];
    size_t len; /* 0: there is none of that name */
};

/* The first key of `name`; NULL: of nobody. `text` is changed. Returns the number of the first line that is wrong, or
 * 0. The other lines count all the same. */
uint32_t nbd_keys_parse(char *text, const char *name, struct nbd_key *out);

/* The same from a file. 0; -EINVAL: a line is wrong; another -errno: none was read. `why` says which. */
int nbd_keys_read(const char *path, const char *name, struct nbd_key *out, char *why,
                  size_t why_size);

#endif /* GW_NBD_KEYS_H */
