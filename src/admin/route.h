/*
 * The one description of a route. Dispatch, access checks, validation, events, the OpenAPI document
 * and the command line's flags all read it. Each file of handlers ends with a table of its routes.
 */

#ifndef ADMIN_ROUTE_H
#define ADMIN_ROUTE_H

#include <assert.h>

#include "admin/api/access/user.h"
#include "admin/field.h"
#include "admin/scope.h"

#define ROUTE_NAME "{name}"

enum route_method { ROUTE_GET, ROUTE_POST, ROUTE_PATCH, ROUTE_DELETE, ROUTE_METHODS };
extern const char *const route_methods[ROUTE_METHODS];

/* An event is the route's text, followed by the name of what has changed. */
#define NO_EVENT ""
enum event_flag {
    EVENT_EVERYDAY = 1, /* there may be thousands, so they are kept apart from rare events */
    EVENT_BODY = 2,     /* append the body, except for secret fields */
    EVENT_NEW_NAME = 4, /* append the name in the response */
    EVENT_NO_NAME = 8
};

struct route {
    enum route_method method;
    enum user_role role; /* the lowest that may use it */
    enum scope_rule scope;
    unsigned event_flags;
    const char *path; /* below /api/v1/: COLLECTION[/{name}[/ACTION]] */
    const char *event;

    const struct field *body, *query;    /* NULL: it is ignored */
    void (*start)(struct admin_op *op);  /* both have been validated */
    void (*finish)(struct admin_op *op); /* after each wait */

    /* For OpenAPI. Schemas are named as in api/openapi.json. */
    const char *id, *summary;
    const char *tag;             /* default: the collection */
    const char *body_name;       /* of a body that several routes share */
    const char *returns, *lists; /* the schema of the response, or of its rows */
    const char *pending;         /* the schema of a 202 */
    bool creates;                /* it answers 201 */

    bool returns_no_secret; /* otherwise the audit log counts a GET for admins as a secret read */

    bool body_is_optional;
    bool checks_own_body; /* against its fields, with errors of its own */

    /* What happens if a name passes to another holder while the request waits (subject.h). */
    bool destroys;
    bool follows_name;
};

#define ROUTE_ASSERT(condition, text)    \
    (0 * sizeof(struct {                 \
         static_assert(condition, text); \
         char unused;                    \
     }))

/* Begins a row with what no route may lack. A table ends with {0}. */
#define ROUTE(verb, route_path, least, rule, text)                                       \
    .method = ROUTE_##verb, .path = (route_path),                                        \
    .role = (least) + ROUTE_ASSERT((least) != ROLE_NONE, "a route needs a role"),        \
    .scope = (rule) + ROUTE_ASSERT((rule) != SCOPE_UNSET, "a route needs a scope rule"), \
    .event = &(text)[ROUTE_ASSERT((ROUTE_##verb == ROUTE_GET) == (sizeof("" text) == 1), \
                                  "a route needs an event text, unless it is a GET")]

/* Iterates over all routes: start with a zeroed cursor. Returns NULL at the end. */
struct route_cursor {
    size_t table, row;
};
const struct route *route_next(struct route_cursor *cursor);

/* `path` as in the table. NULL: there is none. */
const struct route *route_find(const char *method, const char *path);

/* "POST images/{name}/lock", which must exist. */
const struct route *route_named(const char *name);

bool route_has_name(const struct route *r);
bool route_is_in(const struct route *r, const char *collection);

/* The OpenAPI document, as a new reference (api/openapi.c). */
json_t *route_openapi(void);

#endif /* ADMIN_ROUTE_H */
