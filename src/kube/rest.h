/*
 * A client for JSON over HTTPS, for Skerry's admin API and the Kubernetes API.
 *
 * A call tries each endpoint at most once, starting with the one that answered last. It moves on if
 * there is no answer, or a 503. All attempts carry the same Idempotency-Key, so Skerry applies a
 * change once. The endpoints, token and CA files are read for each call, because Kubernetes
 * replaces them in a running pod.
 *
 * Threading: calls block. Any number of threads may share a client.
 */

#ifndef KUBE_REST_H
#define KUBE_REST_H

#include <stdatomic.h>
#include <stdint.h>

#include "meta/problem.h"

/* The strings belong to the caller. A value takes precedence over its file. */
struct rest_client {
    /* "https://HOST:PORT" or the path of a unix socket, separated by commas or white space. */
    const char *endpoints, *endpoints_file;
    const char *token, *token_file; /* both NULL: none */
    const char *ca_file;            /* NULL: the system's CAs */

    /* Private; zero at first. */
    atomic_uint preferred;
    void *_Atomic idle; /* a libcurl handle with its open connections */
};

struct rest_request {
    const char *method;
    const char *path;         /* from the root, already encoded: "/api/v1/status" */
    json_t *body;             /* may be NULL; the call takes the reference */
    const char *content_type; /* NULL: application/json */
    uint32_t timeout_ms;      /* for all attempts together */

    unsigned status; /* out: the HTTP status; 0 if no endpoint answered */
};

/*
 * Returns 0 with a new reference in *reply, unless `reply` is NULL. Otherwise *reply is NULL, and
 * the result is -1 with the server's problem (from Kubernetes, the code is its `reason`),
 * PROBLEM_UNREACHABLE or PROBLEM_TIMED_OUT.
 */
int rest_call(struct rest_client *client, struct rest_request *request, json_t **reply,
              struct problem *p);

/* Closes the client's connections. */
void rest_close(struct rest_client *client);

/* Percent-encodes a path segment or a query value. The caller frees the result. */
char *rest_escape(const char *text);

#endif /* KUBE_REST_H */
