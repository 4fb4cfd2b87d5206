/* Checks the JSON object in the body of a request: does it hold what the request takes, and nothing
 * else? */

#ifndef ADMIN_BODY_H
#define ADMIN_BODY_H

#include <stdbool.h>
#include <stdint.h>

#include "admin/field.h"
#include "meta/problem.h"

/* A new reference to the object; NULL: the problem says what is wrong. `text` may be NULL. */
json_t *body_parse(const char *text, size_t len, struct problem *p);

/* False: the problem names the key that is unknown, missing, of the wrong type or out of range. */
bool body_validate(json_t *body, const struct field *fields, struct problem *p);

/* For a field with `is_byte_limit`. body_validate() includes this. `value` may be NULL. */
bool body_check_byte_limit(const struct field *f, const json_t *value, struct problem *p);

/* NULL if it is absent. */
static inline const char *body_text(const json_t *body, const char *key)
{
    return json_string_value(json_object_get(body, key));
}

static inline const char *body_text_or_empty(const json_t *body, const char *key)
{
    const char *text = body_text(body, key);

    return text != NULL ? text : "";
}

static inline bool body_flag(const json_t *body, const char *key)
{
    return json_is_true(json_object_get(body, key));
}

static inline uint64_t body_number(const json_t *body, const char *key, uint64_t absent)
{
    const json_t *value = json_object_get(body, key);

    return json_is_integer(value) ? (uint64_t)json_integer_value(value) : absent;
}

#endif /* ADMIN_BODY_H */
