/* Lets a tool talk to a node's admin API, over its unix socket or HTTPS. */

#ifndef HOST_API_H
#define HOST_API_H

#include <jansson.h>

#include "host/target.h"

/*
 * `admin_path` is that of a socket, or an https:// URL after api_login(). method: "GET", "POST", "PATCH" or "DELETE". path: below /api/v1/, already encoded. body: NULL or
 * an object, whose reference is taken. Returns 0 with *reply (a new reference), or -1 with the
 * problem: the node's own, or that it cannot be reached. A change is sent with a new
 * Idempotency-Key.
 */
int api_call(const char *admin_path, const char *method, const char *path, json_t *body,
             uint32_t timeout_s, json_t **reply, struct problem *p);

/* What nodes of other machines are asked with. `token_file`, `ca`: NULL: none, the system's. -1 with the problem. */
int api_login(const char *url, const char *token_file, const char *ca, struct problem *p);

/* Likewise for the client host in `dir`, which asks a node for the URL (host/login.h). */
int api_login_host(const char *dir, char *url, size_t url_size, struct problem *p);

/* The same with the socket that the target names, and 30 s. */
int api_request(const struct target *t, const char *method, const char *path, json_t *body,
                json_t **reply, struct problem *p);

/* -1: the cluster's feature level is lower, or no node says it. A command of several steps asks first, if its
 * last one would be refused. */
int api_needs_level(const struct target *t, uint32_t level, struct problem *p);

/* "NOUN/NAME" with the name percent-encoded. */
void api_path(char *dst, size_t dst_size, const char *noun, const char *name);

/* api_request() for "images/IMAGE/ACTION". */
int api_image_request(const struct target *t, const char *method, const char *image,
                      const char *action, json_t *body, json_t **reply, struct problem *p);

/* Who has the image open (NULL: any image), as the API says it. */
int api_clients_of(const struct target *t, const char *image, json_t **out, struct problem *p);

/* What an answer says; "" and 0: nothing. `group` is the object in it that has the key, or NULL. */
const char *api_text_of(const json_t *object, const char *key);
long api_number_of(const json_t *object, const char *group, const char *key);

#endif /* HOST_API_H */
