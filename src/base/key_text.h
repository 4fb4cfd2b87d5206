/*
 * Keys and tokens as people keep them. Editors, mail and password managers wrap them, pad them, and save
 * them as UTF-16. No key contains the *filler* that this adds: white space (also Unicode's), byte order
 * marks, and zero bytes.
 */

#ifndef BASE_KEY_TEXT_H
#define BASE_KEY_TEXT_H

#include <stddef.h>

/* The length of the filler character that `text` begins with, or 0. `len` is at least 1. */
size_t key_text_filler(const char *text, size_t len);

/* Removes all filler, and returns the new length. `text` has space for a terminator after `len` bytes. */
size_t key_text_strip(char *text, size_t len);

#endif /* BASE_KEY_TEXT_H */
