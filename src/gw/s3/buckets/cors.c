#include <errno.h>
#include <stdlib.h>

#include "base/pool.h"
#include "gw/s3/internal.h"

/*
 * Cross-origin resource sharing (CORS) for S3: preflight requests, response headers, and the
 * operations on a bucket's CORS rules.
 *
 * A browser shows a response to a page of another origin only if its headers allow that. Before any
 * request that a form could not send, it also asks with OPTIONS (a preflight). The bucket's rules
 * decide both cases. All such requests have the header Origin, so for these we fetch the rules from
 * the bucket's volume. That happens after authentication, so that the page can see a refusal too,
 * and before any response.
 *
 * CORS protects the users of browsers, not buckets: access control does not depend on it.
 */

struct s3_cors {
    struct s3_meta meta;
    uint64_t catalog;
    struct slice rule; /* that allows the request; base NULL: none */
    uint8_t memory[S3_CORS_SIZE + 4096];
};

bool s3_cors_is_preflight(const struct s3_request *r)
{
    return strcmp(r->method, "OPTIONS") == 0;
}

/* ---- The question ---- */

static void on_reply(struct s3_meta *m)
{
    struct s3_request *r = m->asker;

    if (s3_shard_follow(r->server, r->cors->catalog, m))
        r->carrier->backend->ask(r->carrier->backend, m);
    else
        s3_ask_is_done(r);
}

/* As the administrator: the rules are for everybody. */
static void ask_rules(struct s3_request *r)
{
    struct s3_backend *b = r->carrier->backend;
    struct s3_meta *m = &r->cors->meta;
    struct s3_key nobody;

    m->result = b->find_key(b, NULL, &nobody);
    if (m->result != 0 || nobody.volume == 0) {
        s3_ask_is_done(r); /* no bucket has rules */
        return;
    }
    r->cors->catalog = nobody.volume;
    m->volume = s3_shard_guess(r->server, &nobody, r->target.bucket);
    m->request = (struct bucket_request){
        .op = BUCKET_SETTING_GET, .setting = BUCKET_CORS, .bucket = r->target.bucket};
    m->memory = r->cors->memory;
    m->memory_size = sizeof(r->cors->memory);
    m->asker = r;
    m->done = on_reply;
    r->cors_meta = m;
    s3_watch_add(r);
    b->ask(b, m);
}

static void find_rule(struct s3_request *r)
{
    struct s3_cors *c = r->cors;
    struct slice method = s3_header(&r->headers, "access-control-request-method");
    struct s3_cors_wish wish = {
        .origin = s3_header(&r->headers, "origin"),
        .method = method.base != NULL ? method : s3_slice(r->method),
        .headers = s3_header(&r->headers, "access-control-request-headers"),
    };

    if (c->meta.reply.status == 0)
        c->rule = s3_cors_find(c->meta.reply.object.headers, &wish);
}

/* Who is refused does not take the places of those who have a key. */
static bool is_worth_asking(const struct s3_request *r)
{
    return s3_header(&r->headers, "origin").base != NULL &&
           s3_bucket_name_is_valid(r->target.bucket) &&
           (r->error == S3_OK ||
            (r->error != S3_SLOW_DOWN && !s3_pool_is_half_taken(&r->server->requests)));
}

enum s3_step s3_cors_pass(struct s3_request *r)
{
    if (r->cors == NULL) {
        if (!is_worth_asking(r))
            return S3_GO_ON;
        r->cors = mem_zalloc(sizeof(*r->cors));
        s3_ask_begin(r);
        ask_rules(r);
        return S3_WAIT;
    }
    if (r->cors->meta.result != 0 && r->error == S3_OK)
        return s3_refuse(r, S3_SERVICE_UNAVAILABLE, NULL);
    if (r->cors->meta.result == 0)
        find_rule(r);
    return S3_GO_ON;
}

/* ---- The answer ---- */

static void add_joined(struct s3_request *r, const char *name, enum s3_cors_part part)
{
    char text[S3_CORS_JOINED_SIZE];

    s3_cors_join(r->cors->rule, part, text);
    if (text[0] != '\0')
        s3_answer_header(r, name, text);
}

static void add_copy(struct s3_request *r, const char *name, struct slice value)
{
    char *text = mem_zalloc(value.len + 1);

    if (value.len > 0)
        memcpy(text, value.base, value.len);
    s3_answer_header(r, name, text);
    free(text);
}

void s3_cors_answer(struct s3_request *r)
{
    const struct slice origin = s3_header(&r->headers, "origin");
    const struct slice headers = s3_header(&r->headers, "access-control-request-headers");

    /* Also of answers without any of these: a cache may give them to a page of another origin. */
    s3_answer_header(r, "Vary",
                     "Origin, Access-Control-Request-Headers, Access-Control-Request-Method");
    if (r->cors == NULL || r->cors->rule.base == NULL)
        return;
    if (s3_cors_is_for_all(r->cors->rule, origin)) {
        s3_answer_header(r, "Access-Control-Allow-Origin", "*");
    } else {
        add_copy(r, "Access-Control-Allow-Origin", origin);
        s3_answer_header(r, "Access-Control-Allow-Credentials", "true");
    }
    add_joined(r, "Access-Control-Allow-Methods", S3_CORS_METHOD);
    add_joined(r, "Access-Control-Expose-Headers", S3_CORS_EXPOSED);
    add_joined(r, "Access-Control-Max-Age", S3_CORS_MAX_AGE);
    if (headers.len > 0)
        add_copy(r, "Access-Control-Allow-Headers", headers);
}

/* ---- Operations ---- */

enum { NEW, ASKED };

static enum s3_step preflight_run(struct s3_request *r)
{
    if (s3_header(&r->headers, "origin").base == NULL ||
        s3_header(&r->headers, "access-control-request-method").base == NULL)
        return s3_refuse(r, S3_CORS_NO_WISH, NULL);
    if (r->cors == NULL || r->cors->meta.reply.object.headers.len == 0)
        return s3_refuse(r, S3_CORS_DISABLED, NULL);
    return r->cors->rule.base == NULL ? s3_refuse(r, S3_CORS_REFUSED, NULL)
                                      : s3_answer_empty(r, 200);
}

static enum s3_step ask(struct s3_request *r, enum bucket_op op)
{
    r->state = ASKED;
    r->meta.request.setting = BUCKET_CORS;
    return s3_ask(r, op);
}

static enum s3_step put_run(struct s3_request *r)
{
    const struct s3_cors_rules *rules = &r->body.said->cors;

    if (r->state == ASKED)
        return s3_reply_check(r) == S3_REFUSED ? S3_REFUSED : s3_answer_empty(r, 200);
    r->meta.request.object.headers = (struct slice){rules->bytes, rules->len};
    return ask(r, BUCKET_SETTING_SET);
}

static enum s3_step drop_run(struct s3_request *r)
{
    if (r->state == NEW)
        return ask(r, BUCKET_SETTING_SET);
    return s3_reply_check(r) == S3_REFUSED ? S3_REFUSED : s3_answer_empty(r, 204);
}

static void put_rules(struct s3_xml_out *out, struct slice rules)
{
    enum s3_cors_part part;
    struct slice text;
    size_t at = 0;
    bool is_in_rule = false;

    while (s3_cors_next(rules, &at, &part, &text)) {
        if (!is_in_rule)
            s3_xml_begin(out, "CORSRule");
        is_in_rule = part != S3_CORS_END;
        if (is_in_rule)
            s3_xml_put(out, s3_cors_elements[part], text);
        else
            s3_xml_finish(out, "CORSRule");
    }
}

static enum s3_step get_run(struct s3_request *r)
{
    struct s3_xml_out out;

    if (r->state == NEW)
        return ask(r, BUCKET_SETTING_GET);
    if (s3_reply_check(r) == S3_REFUSED)
        return S3_REFUSED;
    if (r->meta.reply.object.headers.len == 0)
        return s3_refuse(r, S3_NO_CORS, NULL);
    s3_xml_out_init(&out, S3_XML_BODY_MAX, "CORSConfiguration");
    put_rules(&out, r->meta.reply.object.headers);
    return s3_answer_xml(r, &out, "CORSConfiguration");
}

const struct s3_op s3_op_preflight = {.kind = S3_KIND_OTHER, .run = preflight_run};
const struct s3_op s3_op_get_cors = {.kind = S3_KIND_BUCKET, .run = get_run};
const struct s3_op s3_op_put_cors = {
    .kind = S3_KIND_BUCKET, .body = S3_BODY_XML, .xml = S3_XML_CORS, .run = put_run};
const struct s3_op s3_op_drop_cors = {.kind = S3_KIND_BUCKET, .run = drop_run};
