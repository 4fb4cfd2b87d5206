/*
 * Tokens that are limited to a pool, a name prefix, or both.
 *
 * 1. Each route names the rule that applies to such a token (route.h).
 * 2. Whatever a request names is looked up once, in a current map, and replaced by its reference. So a
 *    name that passes to another tenant meanwhile cannot carry the request along.
 * 3. What lies outside the scope gets the same answer as what does not exist.
 */

#ifndef ADMIN_SCOPE_H
#define ADMIN_SCOPE_H

#include "meta/problem.h"
#include "meta/map/map_scope.h"

enum scope_rule {
    SCOPE_UNSET,
    SCOPE_CLOSED, /* such a token is refused */
    SCOPE_PUBLIC, /* the response holds nothing of any tenant's */

    /* The path names one of these, which must be inside. So must a "name" in the body. */
    SCOPE_IMAGE,
    SCOPE_SNAPSHOT,
    SCOPE_VOLUME,
    SCOPE_EXPORT,
    SCOPE_TRASHED,
    SCOPE_POOL,

    /* These keys of the body must be inside. */
    SCOPE_NEW_NAME,     /* "name" and "pool" */
    SCOPE_NEW_SNAPSHOT, /* "images" */
    SCOPE_NEW_EXPORT,   /* "volume" */

    /* A list keeps the rows in which this key is inside. */
    SCOPE_IMAGE_ROWS,  /* "image" */
    SCOPE_ID_ROWS,     /* "id", an image's */
    SCOPE_VOLUME_ROWS, /* "volume" */
    SCOPE_POOL_ROWS,   /* "name" */
    SCOPE_PAGED_ROWS,  /* the handler filters with scope_has_image(), before it pages */
    SCOPE_RULES
};

/* Says that a request is closed to tokens with a scope. */
void scope_forbid(const struct scope *s, struct problem *p);

struct admin_op;
struct meta_command;

/* Before a route starts. False: the request is answered, or will start again. */
bool scope_admit(struct admin_op *op);
/* Before a request that succeeded is answered: removes what belongs to others. */
void scope_filter_answer(struct admin_op *op, json_t *body);
void scope_filter_problem(const struct admin_op *op, struct problem *p);

#endif /* ADMIN_SCOPE_H */
