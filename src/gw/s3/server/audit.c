/*
 * S3 requests in the audit log, written before they are answered. Refusals and
 * changes to buckets are always logged, and the rest with `audit.s3_objects`. The query, the headers and
 * the body hold signatures and keys, so only named parts of them are copied.
 */

#include <stdio.h>

#include "base/audit.h"
#include "gw/s3/internal.h"
#include "io/log_backlog.h"
#include "volume/bucket/permit.h"

static bool is_denial(enum s3_error error)
{
    return error == S3_AUTHORIZATION_HEADER_MALFORMED ||
           error == S3_AUTHORIZATION_QUERY_PARAMETERS_ERROR ||
           (error != S3_OK && s3_error_text(error)->status == 403);
}

/* False: it is not logged. */
static bool classify(const struct s3_request *r, enum s3_error error, enum audit_type *type)
{
    const struct s3_route *route = r->route;

    *type = AUDIT_REFUSAL;
    if (is_denial(error))
        return r->gate != S3_GATE_NEW; /* NEW: refused before its bucket and key were parsed */
    if (route == NULL || route->op == &s3_op_preflight)
        return false;
    if (route->of != S3_OF_BUCKET || action_is_on_object(route->action) || r->is_head ||
        strcmp(route->method, "GET") == 0) {
        *type = AUDIT_ACCESS;
        return r->key.audits_objects;
    }
    /* An unauthenticated failure stays an AUDIT_REFUSAL, the type that the log rate-limits. */
    if (r->is_authenticated || error == S3_OK)
        *type = AUDIT_CHANGE;
    return true;
}

static void audit_on_timer(struct loop_timer *timer)
{
    s3_wake(container_of(timer, struct s3_request, log_timer));
}

/* Access records would fill the log's backlog in seconds, and then block every loop that logs. */
bool s3_audit_must_wait(struct s3_request *r)
{
    enum { AGAIN_MS = 10 };
    struct loop *l = r->carrier->loop;
    enum audit_type type;

    if (!classify(r, r->error, &type) || type != AUDIT_ACCESS || log_backlog_is_empty())
        return false;
    if (!loop_timer_is_running(&r->log_timer)) {
        loop_timer_init(&r->log_timer, audit_on_timer);
        loop_timer_start(l, &r->log_timer, loop_now(l) + AGAIN_MS * NS_PER_MS);
    }
    return true;
}

static const char *text_of(struct slice s)
{
    return s.len > 0 ? s.base : "";
}

static void describe_value(struct audit_detail *d, const char *name, struct slice value)
{
    if (value.len > 0)
        audit_detail_add(d, "%s=%.*s", name, (int)value.len, text_of(value));
}

static void describe(const struct s3_request *r, struct slice version, struct audit_detail *d)
{
    struct slice source = s3_header(&r->headers, "x-amz-copy-source");

    audit_detail_add(d, "request=%s method=%.16s", r->id, r->method);
    if (r->is_authenticated)
        audit_detail_add(d, "access_key=%s", r->key.access);
    if (r->route == NULL)
        return;
    if (r->route->param != NULL)
        audit_detail_add(d, "subresource=%s", r->route->param);
    if (source.len > 0)
        describe_value(d, "source", s3_slice_cut(&source, '?'));
    describe_value(d, "acl", s3_header(&r->headers, "x-amz-acl"));
    describe_value(d, "version", version);
}

static void write_line(const struct s3_request *r, enum audit_type type, struct slice key,
                       struct slice version, const char *result)
{
    const struct slice bucket = r->target.bucket;
    char from[HTTP_ADDRESS_STR], claim[S3_ACCESS_KEY_SIZE] = "";
    char target[BUCKET_NAME_MAX + BUCKET_KEY_MAX + 2];
    struct audit_detail detail = {.len = 0};

    http_guest_address(http_guest_of(r->connection), from);
    /* An access key that was not found may be a secret in the wrong place. */
    if (!r->is_authenticated && r->key.access[0] != '\0')
        snprintf(claim, sizeof(claim), r->error == S3_SIGNATURE_DOES_NOT_MATCH ? "%s" : "%.4s...",
                 r->key.access);
    snprintf(target, sizeof(target), "%.*s%s%.*s", (int)bucket.len, text_of(bucket),
             key.len > 0 ? "/" : "", (int)key.len, text_of(key));
    describe(r, version, &detail);
    const bool has_action = r->route != NULL && r->route->op != &s3_op_preflight;
    audit_log(&(struct audit_record){
        .type = type,
        .actor = {"s3", r->is_authenticated ? r->key.user : NULL, claim, from},
        .action = has_action ? action_name(r->route->action, version.len > 0) : r->method,
        .target = target,
        .result = result,
        .detail = detail.text});
}

static const char *result_of(enum s3_error error)
{
    return error != S3_OK ? s3_error_text(error)->code : NULL;
}

void s3_audit(const struct s3_request *r)
{
    enum audit_type type;

    if (classify(r, r->error, &type))
        write_line(r, type, r->target.key, s3_param(&r->target.params, "versionId"),
                   r->error == S3_OK && r->phase != S3_PHASE_ANSWER ? "interrupted"
                                                                    : result_of(r->error));
}

void s3_audit_key(const struct s3_request *r, const struct s3_xml_key *k, enum s3_error error)
{
    enum audit_type type;

    if (classify(r, error, &type))
        write_line(r, type, k->key, k->version, result_of(error));
}
