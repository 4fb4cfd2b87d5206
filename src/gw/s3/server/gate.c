#include <errno.h>
#include <time.h>

#include "base/text.h"
#include "gw/s3/internal.h"
#include "meta/s3_user.h"

/*
 * Every request passes here, in this order: its target, whose key it is signed with, whether it is,
 * what it wants, whether its body may come. The first look at the signature only says whose key is
 * needed, since finding its bucket's volume may take a wait.
 *
 * Whether it is allowed is for the owner of the buckets to say, in the transaction that does it
 * (volume/bucket/access.c). For an anonymous change the owner is also asked first, so that no body
 * is read from a stranger in vain. A form brings its signature in its body (post.c).
 *
 *   NEW -> KEY -> PERMIT -> CORS -> OPEN
 *    |      |               ^ |
 *    +------+---------------+ +--> refused: a browser has to see that, too (cors.c)
 *
 * An unsigned request for a health path goes from NEW to MINIO (minio.c). From there it goes to OPEN,
 * or on like a NEW one if the path is an object's.
 */

static bool remember_key(void *arg, const char *access, char secret[S3_SECRET_SIZE])
{
    struct s3_request *r = arg;
    (void)secret;

    str_copy(r->key.access, sizeof(r->key.access), access);
    return false;
}

static bool give_secret(void *arg, const char *access, char secret[S3_SECRET_SIZE])
{
    struct s3_request *r = arg;
    (void)access;

    return str_copy(secret, S3_SECRET_SIZE, r->key.secret);
}

static enum s3_error check_auth(struct s3_request *r,
                                bool (*find)(void *, const char *, char[S3_SECRET_SIZE]))
{
    struct s3_auth_config config = {.now = time(NULL), .find_secret = find, .arg = r};

    return s3_auth_check(&config, r->method, &r->target, &r->headers, &r->auth);
}

static bool only_reads(const struct s3_request *r)
{
    return r->is_head || strcmp(r->method, "GET") == 0;
}

static bool may_be_unsigned(struct s3_request *r)
{
    if (s3_cors_is_preflight(r))
        return !r->has_body;
    const struct s3_route *route = s3_route_find(r);
    if (route == NULL || (r->has_body && route->op->body == S3_BODY_NONE))
        return false;
    if (route->op == &s3_op_post)
        return wildcard_matches(s3_slice("multipart/*"), s3_header(&r->headers, "content-type"),
                                true);
    return !r->server->config.is_private && route->action != ACTION_LIST_BUCKETS &&
           route->action != ACTION_CREATE_BUCKET;
}

static enum s3_step look_at_stranger(struct s3_request *r)
{
    return may_be_unsigned(r) ? S3_GO_ON : s3_refuse(r, S3_ACCESS_DENIED, NULL);
}

static enum s3_step find_target(struct s3_request *r)
{
    if (atomic_load(&r->server->is_stopping))
        return s3_refuse(r, S3_SERVICE_UNAVAILABLE, "This node is stopping.");
    if (r->error != S3_OK)
        return S3_REFUSED;
    enum s3_error error = s3_target_parse(
        &r->target, s3_slice(r->uri), s3_header(&r->headers, "host"), r->server->config.domains);
    return error != S3_OK ? s3_refuse(r, error, NULL) : S3_GO_ON;
}

static bool is_health_check(struct s3_request *r)
{
    return s3_minio_has_path(r) && check_auth(r, remember_key) == S3_OK && r->auth.is_anonymous;
}

/* A browser asks in its own name, even if it asks for a signed request. */
static enum s3_step look(struct s3_request *r)
{
    enum s3_error error = S3_OK;

    if (s3_cors_is_preflight(r))
        r->auth = (struct s3_auth){.is_anonymous = true};
    else
        error = check_auth(r, remember_key);
    if (r->key.access[0] != '\0')
        return S3_GO_ON;
    return error != S3_OK || !r->auth.is_anonymous
               ? s3_refuse(r, error != S3_OK ? error : S3_ACCESS_DENIED, r->auth.detail)
               : look_at_stranger(r);
}

void s3_key_keep(struct s3_request *r, const struct s3_key *key)
{
    check(key->policy.len <= sizeof(r->key_policy));
    r->key = *key;
    if (key->policy.len > 0)
        r->key.policy.base = memcpy(r->key_policy, key->policy.base, key->policy.len);
}

struct slice s3_key_user_name(const struct s3_key *key)
{
    return (struct slice){key->user,
                          (size_t)(strchrnul(key->user, S3_GENERATION_MARK) - key->user)};
}

enum s3_step s3_key_check_expiry(struct s3_request *r)
{
    return r->key.has_expired
               ? s3_refuse(r, S3_INVALID_ACCESS_KEY_ID, "The access key has expired.")
               : S3_GO_ON;
}

static enum s3_step check_signature(struct s3_request *r)
{
    enum s3_error error = check_auth(r, give_secret);

    memset(r->key.secret, 0, sizeof(r->key.secret));
    r->is_authenticated = error == S3_OK;
    return error == S3_OK ? s3_key_check_expiry(r) : s3_refuse(r, error, r->auth.detail);
}

static enum s3_step describe(struct s3_request *r)
{
    struct bucket_request *q = &r->meta.request;

    q->bucket = r->target.bucket;
    q->key = r->target.key;
    if (!s3_version_parse(s3_param(&r->target.params, "versionId"), &q->version))
        return s3_refuse(r, S3_NO_SUCH_VERSION, NULL);
    if (r->route->action == ACTION_PUT || q->key.len == 0) {
        if (q->version != 0 && q->version != BUCKET_NULL_VERSION)
            return s3_refuse(r, S3_INVALID_ARGUMENT, "This operation takes no version.");
        q->version = 0;
    }
    s3_context_describe(r);
    return S3_GO_ON;
}

static enum s3_step ask_permit(struct s3_request *r)
{
    (void)s3_upload_id_parse(s3_param(&r->target.params, "uploadId"), &r->meta.request.upload);
    return s3_ask(r, BUCKET_PERMIT);
}

static enum s3_step judge(struct s3_request *r)
{
    if (r->meta.result == -ENOENT)
        return s3_refuse(r, S3_INVALID_ACCESS_KEY_ID, NULL);
    if (r->meta.result != 0)
        return s3_refuse(r, r->meta.result == -EUSERS ? S3_SLOW_DOWN : S3_SERVICE_UNAVAILABLE,
                         NULL);
    if (!r->auth.is_anonymous && check_signature(r) == S3_REFUSED)
        return S3_REFUSED;
    if (s3_asked_take_params(r) == S3_REFUSED)
        return S3_REFUSED;
    r->route = s3_route_find(r);
    if (r->route == NULL)
        return S3_REFUSED;
    r->op = r->route->op;
    if (s3_cors_is_preflight(r))
        return S3_GO_ON;
    if (s3_asked_check(r) == S3_REFUSED || describe(r) == S3_REFUSED)
        return S3_REFUSED;
    if (r->op == &s3_op_post)
        return S3_GO_ON;
    const struct slice owner = r->meta.request.expected_owner;
    const bool is_doubtful = r->auth.is_anonymous || (owner.len > 0 && r->op->body == S3_BODY_XML);
    return is_doubtful && !only_reads(r) ? ask_permit(r) : s3_body_begin(r);
}

enum s3_step s3_gate_pass(struct s3_request *r)
{
    if (r->is_asking)
        return S3_WAIT;
    if (r->gate == S3_GATE_NEW) {
        if (find_target(r) == S3_REFUSED)
            return S3_REFUSED;
        if (is_health_check(r)) {
            r->gate = S3_GATE_MINIO;
            return s3_minio_ask(r);
        }
    }
    if (r->gate == S3_GATE_MINIO && !s3_minio_is_bucket(r)) {
        r->op = &s3_op_minio_health;
        r->gate = S3_GATE_OPEN;
    }
    if (r->gate <= S3_GATE_MINIO) {
        r->gate = look(r) == S3_REFUSED ? S3_GATE_CORS : S3_GATE_KEY;
        if (r->gate == S3_GATE_KEY) {
            s3_ask_key(r);
            return S3_WAIT;
        }
    }
    if (r->gate == S3_GATE_KEY) {
        r->gate = judge(r) == S3_WAIT ? S3_GATE_PERMIT : S3_GATE_CORS; /* r->error */
        if (r->gate == S3_GATE_PERMIT)
            return S3_WAIT;
    }
    if (r->gate == S3_GATE_PERMIT) {
        if (s3_reply_check(r) == S3_GO_ON)
            (void)s3_body_begin(r); /* r->error */
        r->gate = S3_GATE_CORS;
    }
    if (r->gate == S3_GATE_CORS) {
        if (s3_audit_must_wait(r) || s3_cors_pass(r) == S3_WAIT)
            return S3_WAIT;
        if (r->error != S3_OK)
            return S3_REFUSED;
        r->gate = S3_GATE_OPEN;
    }
    return r->op->admit == NULL ? S3_GO_ON : r->op->admit(r);
}
