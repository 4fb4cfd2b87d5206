/* Reading and printing numbers, sizes, names and hex. Everything is bounded and checked; nothing
 * allocates. */

#ifndef BASE_TEXT_H
#define BASE_TEXT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Copy with a terminator; false (and an empty dst) if it does not fit. */
bool str_copy(char *dst, size_t dst_size, const char *src);

/* The text behind the byte order mark with which some editors begin UTF-8, if there is one. */
char *str_skip_mark(char *text);

/* The whole text must be one decimal number that fits. */
bool str_to_u64(const char *s, uint64_t *out);

/* File permissions in octal, such as "755" or "02770". */
bool str_to_mode(const char *s, uint32_t *out);

/* Bytes, or K M G T P = powers of 1024: "8G", "8g", "8 GB", "1.5GiB"; whole text; no overflow.
 * DESIGN.md section 17. */
bool str_to_size(const char *s, uint64_t *out);

/* A time with its unit: "800ms", "2.5 s", "90 min", "14 days", "1y" (365 days). Case does not matter. */
bool str_to_ns(const char *s, uint64_t *out);

/* Is its unit M? That is minutes, but other programs take it for months. The warning's argument is the text. */
bool str_may_mean_months(const char *s);
#define NOT_MONTHS_WARNING "%.40s means minutes, not months: write a month as 30d"

/* "8.00 GiB", "512 B". */
void size_to_str(uint64_t bytes, char *dst, size_t dst_size);

/* For people: "2.5 s", "17 minutes", "400 days". */
void ms_to_str(uint64_t ms, char *dst, size_t dst_size);

/* [A-Za-z0-9][A-Za-z0-9._/-]{0,127} */
bool name_is_valid(const char *s);

/*
 * `src` as one word of a shell command, for commands that are printed to be copied. It is quoted if
 * necessary. If it does not fit, the result is `...`, because half a path would be another path.
 * Returns dst.
 */
const char *shell_word(const char *src, char *dst, size_t dst_size);

/* dst_size >= 2 * len + 1. */
void hex_encode(const void *data, size_t len, char *dst, size_t dst_size);
bool hex_decode(const char *s, void *data, size_t len); /* exactly 2 * len digits */

enum { UUID_TEXT = 37 };
void uuid_encode(const uint8_t uuid[16], char dst[UUID_TEXT]);

#endif /* BASE_TEXT_H */
