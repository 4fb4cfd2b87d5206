/*
 * Cleans up keys and tokens that users have pasted or saved. Editors, mail and password managers
 * wrap them, pad them, and save them as UTF-16. The characters that this adds are *filler*: white
 * space (also Unicode's), byte order marks, and zero bytes. No key contains filler.
 */

#ifndef BASE_KEY_TEXT_H
#define BASE_KEY_TEXT_H

#include <stddef.h>

/* The length of the filler character that `text` begins with, or 0. `len` is at least 1. */
size_t key_text_filler(const char *text, size_t len);

/* Removes all filler, and returns the new length. `text` has space for a terminator after `len` bytes. */
size_t key_text_strip(char *text, size_t len);

#endif /* BASE_KEY_TEXT_H */
