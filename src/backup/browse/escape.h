/*
 * File names and object keys are arbitrary bytes, but commands, JSON and terminals take text. The
 * *escaped* form of a name is valid UTF-8 that is safe to print, and converts back without loss. A
 * backslash becomes \\. Each byte of invalid UTF-8, of a control character, or of a character that
 * reorders text becomes \xNN. Pure.
 */

#ifndef BACKUP_BROWSE_ESCAPE_H
#define BACKUP_BROWSE_ESCAPE_H

#include <jansson.h>
#include <stdbool.h>

#include "base/bytes.h"

/* Returns a new JSON string. */
json_t *escape_name(struct slice name);

/* Returns false if an escape is invalid or stands for a zero byte, or if the name does not fit. */
bool unescape_name(const char *text, char *dst, size_t dst_size);

#endif /* BACKUP_BROWSE_ESCAPE_H */
