/*
 * The parser of INI configuration files: sections, and `key = value` in lines of any length.
 *
 *     # a comment
 *     [section]
 *     key = value           ; a comment behind white space
 *     key = "a value with a # in it"
 *
 * Sections and keys may be written in any case. Lines may be indented, and may have the line ending
 * of any system. `key: value` means the same as `key = value`.
 */

#ifndef BASE_INI_H
#define BASE_INI_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum ini_step { INI_END, INI_PAIR, INI_BAD };

struct ini {
    const char *section, *key; /* in lower case; "" before the first section */
    const char *value;
    const char *why; /* the line, or the whole text, cannot be read */
    uint32_t line;   /* from 1; 0: it is about the text */
    /* The last header such as `#[name]` since the section began, and its line; NULL: none. */
    const char *commented;
    uint32_t commented_line;
    char *next; /* private */
};

/* Reads text[0..len], which has a terminator and is changed while it is read. */
void ini_init(struct ini *i, char *text, size_t len);
/* The next setting. Behind INI_BAD there is nothing more. */
enum ini_step ini_next(struct ini *i);

#endif /* BASE_INI_H */
