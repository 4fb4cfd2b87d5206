/*
 * Tokens that are limited to a pool, a name prefix, or both.
 *
 * 1. A route is closed to such a token unless the table in scope.c opens it.
 * 2. Whatever a request names is looked up once, in a current map, and replaced by its reference. So a
 *    name that passes to another tenant meanwhile cannot carry the request along.
 * 3. What lies outside the scope gets the same answer as what does not exist.
 */

#ifndef ADMIN_SCOPE_H
#define ADMIN_SCOPE_H

#include "admin/problem.h"
#include "meta/map/map.h"

enum { SCOPE_TEXT_MAX = 60 }; /* both together: what fits into a user's setting */

/* An empty text limits nothing. */
struct scope {
    char pool[SCOPE_TEXT_MAX + 1], prefix[SCOPE_TEXT_MAX + 1];
};

static inline bool scope_is_limited(const struct scope *s)
{
    return s->pool[0] != '\0' || s->prefix[0] != '\0';
}

/* Also for a volume's image, and for deleted ones. `i` may be NULL. */
bool scope_has_image(const struct scope *s, const struct map *m, const struct map_image *i);

/* Says that a request is closed to tokens with a scope. */
void scope_forbid(const struct scope *s, struct problem *p);

struct admin_op;

/* Before a route starts. False: the request is answered, or will start again. */
bool scope_admit(struct admin_op *op);
/* Before a request that succeeded is answered: removes what belongs to others. */
void scope_filter_answer(struct admin_op *op, json_t *body);
void scope_filter_problem(const struct admin_op *op, struct problem *p);

#endif /* ADMIN_SCOPE_H */
