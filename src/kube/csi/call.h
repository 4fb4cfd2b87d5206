/*
 * One CSI call, as its handler sees it. A handler has a thread of its own and may block. Memory and
 * JSON that it gets from here last until the call ends, so it frees nothing.
 *
 * A function that takes a call and fails has set the call's code and text, and returns -1 or NULL.
 */

#ifndef KUBE_CSI_CALL_H
#define KUBE_CSI_CALL_H

#include <csi.pb-c.h>
#include <pthread.h>

#include "kube/csi/csi.h"
#include "kube/csi/grpc.h"

#define CSI_PRINTF(n) __attribute__((format(printf, n, (n) + 1)))

enum { CSI_STEP_MAX = 300 };

struct csi_driver {
    struct csi_config config; /* with defaults; the address is a single one */
    struct rest_client *cluster;
};

struct csi_call {
    const struct csi_driver *driver;
    const void *request;
    void *response;
    uint64_t deadline_ms; /* by monotonic_ms() */
    enum grpc_code code;
    char text[GRPC_TEXT_MAX];

    /* Private. */
    struct csi_block *blocks;
    json_t *kept;
    pthread_mutex_t step_lock;
    char step[CSI_STEP_MAX];
};

typedef int csi_handler(struct csi_call *c);

void csi_call_init(struct csi_call *c, const struct csi_driver *driver, uint64_t timeout_ms);
void csi_call_deinit(struct csi_call *c);

void *csi_alloc(struct csi_call *c, size_t size);
void *csi_new(struct csi_call *c, const ProtobufCMessageDescriptor *type);
char *csi_format(struct csi_call *c, const char *fmt, ...) CSI_PRINTF(2);
json_t *csi_keep(struct csi_call *c, json_t *value); /* takes the reference; NULL passes through */

void csi_set_error(struct csi_call *c, enum grpc_code code, const char *fmt, ...) CSI_PRINTF(3);
#define csi_fail(...) (csi_set_error(__VA_ARGS__), -1)
int csi_fail_errno(struct csi_call *c, const char *verb, const char *path);
/* After a failure: 0 if what the call wanted gone does not exist, else -1. */
int csi_ok_if_missing(const struct csi_call *c);

/* What the call is about to wait for ("running mkfs.ext4"), for the errors of those who wait for it. */
void csi_step(struct csi_call *c, const char *fmt, ...) CSI_PRINTF(2);
void csi_step_get(struct csi_call *c, char dst[CSI_STEP_MAX]); /* from any thread */

/* A request to the admin API, below /api/v1/. Takes the reference to `body`. */
json_t *csi_api(struct csi_call *c, const char *method, json_t *body, const char *fmt, ...)
    CSI_PRINTF(4);
const char *csi_escape(struct csi_call *c, const char *text); /* for such a path */

/* `why_abnormal` is NULL for a healthy volume. */
Csi__VolumeCondition *csi_condition(struct csi_call *c, const char *why_abnormal);

#endif /* KUBE_CSI_CALL_H */
