/*
 * The admin API's lines in the audit log (base/audit.h). Every response passes through here, so a new
 * route needs no code for it: its method and role decide whether it is logged.
 */

#ifndef ADMIN_AUDIT_H
#define ADMIN_AUDIT_H

#include "admin/http.h"
#include "meta/command.h"
#include "meta/ref.h"

struct admin_op;

/* What a request has resolved to. Each is empty if it is unknown, or does not apply. */
struct audit_subject {
    char name[MAP_SUBJECT_MAX + META_NAME_MAX];
    char ref[REF_MAX];
    char detail[META_NAME_MAX + 16]; /* such as an export's network */
};

/* What an origin points to. A command may outlive the request that caused it. */
struct admin_origin {
    struct http_peer peer;
    char by[HTTP_USER_MAX], target[META_ORIGIN_TEXT_MAX];
    struct audit_subject subject;
};

/* Call it before the route starts, since afterwards its subject may be gone (admin/audit_subject.c). */
void admin_audit_resolve(struct admin_op *op);

/* The name of an image or a volume's data that is given by name or by ref. False: there is none. */
bool admin_audit_image_name(const struct map *m, const char *given, char dst[MAP_SUBJECT_MAX]);

/* For the commands of `op`. */
struct meta_origin admin_origin(struct admin_op *op);

/* Before the response is sent. `response` may be NULL. */
void admin_audit(const struct admin_op *op, unsigned status, const json_t *response);

/* For a request that is refused before it has a route. Any thread. */
void admin_audit_refusal(const struct http_request *req, const struct problem *p);

#endif /* ADMIN_AUDIT_H */
