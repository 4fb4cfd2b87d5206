/* Checks the JSON object in the body of a request: does it hold what the request takes, and nothing
 * else? */

#ifndef ADMIN_BODY_H
#define ADMIN_BODY_H

#include <stdbool.h>
#include <stdint.h>

#include "admin/problem.h"

struct admin_key {
    const char *name;
    json_type type; /* JSON_STRING, JSON_INTEGER; JSON_TRUE: either truth */
    bool must;      /* it may not be left out */
};

/* False: the problem names the key that is unknown, missing or of the wrong type. */
bool admin_body_fits(json_t *body, const struct admin_key *keys, size_t count, struct problem *p);

/* An integer from 0 to `max`. If the key is missing, *out stays as it is. */
bool admin_body_number(const json_t *body, const char *key, uint64_t max, uint64_t *out,
                       struct problem *p);

#endif /* ADMIN_BODY_H */
