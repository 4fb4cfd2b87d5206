/* Helpers for the JSON documents that configure a bucket. All accept NULL for a value. */

#ifndef VOLUME_BUCKET_DOCUMENT_H
#define VOLUME_BUCKET_DOCUMENT_H

#include <jansson.h>

#include "volume/bucket/pairs.h"

json_t *document_parse(struct slice text); /* NULL: it is not a JSON object */

/*
 * A stored document is compact JSON, or gzip of that if it is longer than
 * BUCKET_DOCUMENT_MAX. Every request reads its bucket's settings, so they must stay small.
 */
enum { DOCUMENT_UNPACKED_MAX = 1 << 20 };
struct slice document_pack(const json_t *root, uint8_t *out, size_t size); /* empty: too long */
json_t *document_unpack(struct slice stored);                              /* as document_parse() */

/* Is it an object whose members are all among `names`, which are separated by spaces? */
bool document_has_only(json_t *object, const char *names);

struct slice document_text(const json_t *string); /* base NULL: it is not a string */
struct slice document_member(const json_t *object, const char *name);
bool document_says(const json_t *object, const char *name, const char *text);

/* A single value counts as a list of one. NULL: past its end. */
json_t *document_item(json_t *list, size_t index);

/* `*` stands for any bytes, `?` for one. */
bool wildcard_matches(struct slice pattern, struct slice text, bool ignores_case);

/* Does the pattern match one of `words`, which are separated by spaces? Ignores case. */
bool wildcard_matches_word(struct slice pattern, const char *words);

#endif /* VOLUME_BUCKET_DOCUMENT_H */
