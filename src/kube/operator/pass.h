/*
 * A *pass* is one iteration of the operator's or an agent's control loop. These functions send its
 * requests to Kubernetes and Skerry, and manage its memory.
 *
 * Every reply and string that they return belongs to the pass, and is valid until pass_end().
 * Requests take the reference to their body, and return NULL with `problem` set if they fail.
 */

#ifndef KUBE_OPERATOR_PASS_H
#define KUBE_OPERATOR_PASS_H

#include "kube/operator/kobj.h"
#include "kube/rest.h"

#define CRD_PATH "/apis/skerry.io/v1alpha1"

struct pass {
    struct rest_client kube;
    char kube_url[300], namespace[64];
    uint64_t number;
    uint64_t changes_left; /* until the process exits; 0: no limit */
    bool has_changed;

    unsigned status; /* of the last request */
    struct problem problem;
    json_t *memory;
};

/* Finds the API server and the pod's service account. From here on, SIGTERM exits at once. */
int pass_init(struct pass *pass, const char *log_name, struct problem *p);
void pass_deinit(struct pass *pass);

/* Frees the pass's memory, and sleeps until the next pass is due. */
void pass_end(struct pass *pass);

json_t *pass_keep(struct pass *pass, json_t *value);
json_t *pass_index(struct pass *pass, const json_t *array,
                   const char *path); /* by the text there */
const char *pass_format(struct pass *pass, const char *fmt, ...)
    __attribute__((format(printf, 2, 3)));
const char *pass_escape(struct pass *pass, const char *text);
const char *pass_host(struct pass *pass, const char *ip); /* IPv6 in brackets */
const char *pass_error(struct pass *pass);                /* `problem` in one line */

/* Neither logged nor counted as a change. */
json_t *pass_request(struct pass *pass, struct rest_client *client, struct rest_request request);

/* `path` is below /api/v1/. */
json_t *pass_skerry(struct pass *pass, struct rest_client *client, const char *method,
                    const char *path, json_t *body);

/* A relative `path`, such as "pods/NAME", is in our namespace. A PATCH is a JSON merge patch. */
json_t *pass_kube(struct pass *pass, const char *method, const char *path, json_t *body);

/* Reads the object, and applies `wanted` if it is missing or differs. */
json_t *pass_ensure(struct pass *pass, const char *collection, json_t *wanted);

/* Both fail if the object has changed since it was read. */
json_t *pass_patch(struct pass *pass, const char *collection, const json_t *object, json_t *patch);
json_t *pass_delete(struct pass *pass, const char *collection, const json_t *object);

#endif /* KUBE_OPERATOR_PASS_H */
