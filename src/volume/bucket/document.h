/* Helpers for the JSON documents that configure a bucket. All accept NULL for a value. */

#ifndef VOLUME_BUCKET_DOCUMENT_H
#define VOLUME_BUCKET_DOCUMENT_H

#include <jansson.h>

#include "volume/bucket/pairs.h"

json_t *document_parse(struct slice text); /* NULL: it is not a JSON object */

/* Is it an object whose members are all among `names`, which are separated by spaces? */
bool document_has_only(json_t *object, const char *names);

struct slice document_text(const json_t *string); /* base NULL: it is not a string */
struct slice document_member(const json_t *object, const char *name);
bool document_says(const json_t *object, const char *name, const char *text);

/* A single value counts as a list of one. NULL: past its end. */
json_t *document_item(json_t *list, size_t index);

/* ISO 8601, such as 2030-01-01 or 2030-01-01T12:00:00.5+02:00, in ms since 1970. */
bool document_date(struct slice text, int64_t *ms);

/* `*` stands for any bytes, `?` for one. */
bool wildcard_matches(struct slice pattern, struct slice text, bool ignores_case);

/* Does the pattern match one of `words`, which are separated by spaces? Ignores case. */
bool wildcard_matches_word(struct slice pattern, const char *words);

#endif /* VOLUME_BUCKET_DOCUMENT_H */
