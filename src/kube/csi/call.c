#include "kube/csi/call.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/pool.h"
#include "io/wait.h"
#include "kube/rest.h"

struct csi_block {
    struct csi_block *next;
    uint64_t data[];
};

void csi_call_init(struct csi_call *c, const struct csi_driver *driver, uint64_t timeout_ms)
{
    *c = (struct csi_call){.driver = driver,
                           .deadline_ms = monotonic_ms() + timeout_ms,
                           .kept = json_array(),
                           .step = "starting"};
    pthread_mutex_init(&c->step_lock, NULL);
}

void csi_call_deinit(struct csi_call *c)
{
    while (c->blocks != NULL) {
        struct csi_block *block = c->blocks;
        c->blocks = block->next;
        free(block);
    }
    json_decref(c->kept);
    pthread_mutex_destroy(&c->step_lock);
}

/* ---- Memory ---- */

void *csi_alloc(struct csi_call *c, size_t size)
{
    struct csi_block *block = mem_zalloc(sizeof(*block) + size);

    block->next = c->blocks;
    c->blocks = block;
    return block->data;
}

void *csi_new(struct csi_call *c, const ProtobufCMessageDescriptor *type)
{
    void *message = csi_alloc(c, type->sizeof_message);

    protobuf_c_message_init(type, message);
    return message;
}

static char *adopt(struct csi_call *c, char *text)
{
    const size_t size = strlen(text) + 1;
    char *copy = memcpy(csi_alloc(c, size), text, size);

    free(text);
    return copy;
}

char *csi_format(struct csi_call *c, const char *fmt, ...)
{
    va_list args;
    char *text;

    va_start(args, fmt);
    check(vasprintf(&text, fmt, args) >= 0);
    va_end(args);
    return adopt(c, text);
}

json_t *csi_keep(struct csi_call *c, json_t *value)
{
    json_array_append_new(c->kept, value);
    return value;
}

/* ---- Errors and progress ---- */

void csi_set_error(struct csi_call *c, enum grpc_code code, const char *fmt, ...)
{
    va_list args;

    c->code = code;
    va_start(args, fmt);
    vsnprintf(c->text, sizeof(c->text), fmt, args);
    va_end(args);
}

int csi_fail_errno(struct csi_call *c, const char *verb, const char *path)
{
    return csi_fail(c, GRPC_INTERNAL, "cannot %s %s: %s", verb, path, strerror(errno));
}

int csi_ok_if_missing(const struct csi_call *c)
{
    return c->code == GRPC_NOT_FOUND ? 0 : -1;
}

void csi_step(struct csi_call *c, const char *fmt, ...)
{
    va_list args;

    pthread_mutex_lock(&c->step_lock);
    va_start(args, fmt);
    vsnprintf(c->step, sizeof(c->step), fmt, args);
    va_end(args);
    pthread_mutex_unlock(&c->step_lock);
}

void csi_step_get(struct csi_call *c, char dst[CSI_STEP_MAX])
{
    pthread_mutex_lock(&c->step_lock);
    memcpy(dst, c->step, CSI_STEP_MAX);
    pthread_mutex_unlock(&c->step_lock);
}

Csi__VolumeCondition *csi_condition(struct csi_call *c, const char *why_abnormal)
{
    Csi__VolumeCondition *condition = csi_new(c, &csi__volume_condition__descriptor);

    condition->abnormal = why_abnormal != NULL;
    condition->message = csi_format(c, "%s", why_abnormal != NULL ? why_abnormal : "healthy");
    return condition;
}

/* ---- The admin API ---- */

/* The sidecars take most codes as proof that nothing was done, so any doubt is UNAVAILABLE. */
static enum grpc_code code_of(unsigned status, const struct problem *p)
{
    switch (status) {
    case 400:
        return GRPC_INVALID_ARGUMENT;
    case 401:
    case 429:
        return GRPC_UNAUTHENTICATED;
    case 403:
        return GRPC_PERMISSION_DENIED;
    case 404:
        if (strcmp(p->code, "pool_not_found") == 0)
            return GRPC_INVALID_ARGUMENT;
        /* Deleting succeeds on NOT_FOUND, so it must not come from an unknown route or a proxy. */
        return strstr(p->code, "not_found") != NULL ? GRPC_NOT_FOUND : GRPC_UNAVAILABLE;
    case 409:
        return GRPC_ALREADY_EXISTS;
    case 428:
        return GRPC_FAILED_PRECONDITION;
    default:
        return p->kind == PROBLEM_TIMED_OUT ? GRPC_DEADLINE_EXCEEDED : GRPC_UNAVAILABLE;
    }
}

json_t *csi_api(struct csi_call *c, const char *method, json_t *body, const char *fmt, ...)
{
    const uint64_t now_ms = monotonic_ms();
    struct problem p;
    json_t *reply;
    va_list args;
    char *path;

    va_start(args, fmt);
    check(vasprintf(&path, fmt, args) >= 0);
    va_end(args);
    struct rest_request request = {
        .method = method,
        .path = csi_format(c, "/api/v1/%s", adopt(c, path)),
        .body = body,
        .timeout_ms = c->deadline_ms > now_ms ? (uint32_t)(c->deadline_ms - now_ms) : 0};
    csi_step(c, "waiting for Skerry to answer %s %s", method, request.path);
    if (rest_call(c->driver->cluster, &request, &reply, &p) < 0)
        csi_set_error(c, code_of(request.status, &p), "%s%s%s (%s %s)", p.message,
                      p.why[0] != '\0' ? ": " : "", p.why, method, request.path);
    return csi_keep(c, reply);
}

const char *csi_escape(struct csi_call *c, const char *text)
{
    return adopt(c, rest_escape(text));
}
