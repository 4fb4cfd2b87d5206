#include "admin/audit.h"

#include <stdio.h>
#include <string.h>

#include "admin/internal.h"
#include "base/redact.h"
#include "base/text.h"
#include "net/seal.h"
#include "meta/consent.h"

/* Text under any other key is withheld, so a new field cannot leak a secret by default. */
static const char public_keys[] =
    "access|access_key|acl|address|allow|as|block_public|buckets|class|domain|ec|encryption|"
    "expires|fingerprint|from|holders|host|id|image|images|keep|key_name|label|labels|lead|log|"
    "mode|"
    "name|names|network|next_fingerprint|node|object_lock|ownership|path|pool|pools|prefix|preset|"
    "region|role|snapshot|squash|tags|teams|user|value|versioning|volume|who|writers";

static struct audit_actor actor_of(bool is_remote, const struct http_peer *peer, const char *by)
{
    if (is_remote)
        return (struct audit_actor){.via = "api", .user = by, .from = peer->address};
    return (struct audit_actor){
        .via = "socket", .user = peer->uid, .claim = by, .from = peer->address};
}

/* The name that the request resolved to, or else the one in the path, or in `object`. */
static const char *target_of(const struct admin_op *op, const json_t *object)
{
    static const char *const keys[] = {"name", "user", "volume", "path"};
    const char *name = op->origin.subject.name[0] != '\0' ? op->origin.subject.name
                       : op->name_sent[0] != '\0'         ? op->name_sent
                                                          : op->name;

    for (size_t i = 0; i < COUNT_OF(keys) && name[0] == '\0'; i++) {
        if (json_is_string(json_object_get(object, keys[i])))
            name = json_string_value(json_object_get(object, keys[i]));
    }
    return name;
}

struct meta_origin admin_origin(struct admin_op *op)
{
    struct admin_origin *o = &op->origin;

    o->peer = op->req->peer;
    str_copy(o->by, sizeof(o->by), op->req->by);
    snprintf(o->target, sizeof(o->target), "%.*s", META_ORIGIN_TEXT_MAX - 1,
             op->missing == NULL ? target_of(op, op->body) : "");
    redact(o->target); /* it is stored in the Raft log */
    return (struct meta_origin){.actor = actor_of(op->req->is_remote, &o->peer, o->by),
                                .action = op->route->id,
                                .target = o->target};
}

/* ---- Details ---- */

static bool is_public(const char *key, const char *text)
{
    if (field_choice("url|endpoint", key) >= 0)
        return strpbrk(text, "@?") == NULL; /* no password or signature */
    return field_choice(public_keys, key) >= 0;
}

static void describe_value(struct audit_detail *d, const char *key, const json_t *value)
{
    if (json_is_integer(value))
        audit_detail_add(d, "%s=%lld", key, (long long)json_integer_value(value));
    else if (json_is_boolean(value))
        audit_detail_add(d, "%s=%s", key, json_is_true(value) ? "true" : "false");
    else if (json_is_null(value))
        audit_detail_add(d, "%s=null", key);
    else if (json_is_string(value) && is_public(key, json_string_value(value)))
        audit_detail_add(d, "%s=%.256s", key, json_string_value(value));
    else
        audit_detail_add(d, "%s=*", key);
}

/* A list of images may have refs, and always has for a scoped token. */
static void describe_item(struct audit_detail *d, const struct map *m, const char *key,
                          const json_t *value)
{
    char name[MAP_SUBJECT_MAX];

    if (strcmp(key, "images") == 0 && json_is_string(value) &&
        admin_audit_image_name(m, json_string_value(value), name))
        audit_detail_add(d, "%s=%s", key, name);
    else
        describe_value(d, key, value);
}

static void describe_fields(struct audit_detail *d, const struct map *m, const struct field *fields,
                            const json_t *given)
{
    for (const struct field *f = fields; f != NULL && f->name != NULL; f++) {
        const json_t *value = json_object_get(given, f->name);
        for (size_t i = 0; i < json_array_size(value); i++)
            describe_item(d, m, f->name, json_array_get(value, i));
        if (value != NULL && !json_is_array(value))
            describe_value(d, f->name, value);
    }
}

static void describe_subject(struct audit_detail *d, const struct audit_subject *s)
{
    if (s->ref[0] != '\0')
        audit_detail_add(d, "target_ref=%s", s->ref);
    if (s->detail[0] != '\0')
        audit_detail_add(d, "%s", s->detail);
}

static void describe(struct audit_detail *d, const struct admin_op *op, const json_t *response)
{
    static const char *const identifiers[] = {"id", "ref"}; /* which later lines cite */

    for (size_t i = 0; i < COUNT_OF(identifiers); i++) {
        const char *text = json_string_value(json_object_get(response, identifiers[i]));
        if (text != NULL && json_object_get(op->body, identifiers[i]) == NULL &&
            strcmp(text, op->origin.subject.ref) != 0)
            audit_detail_add(d, "%s=%s", identifiers[i], text);
    }
    const char *name = json_string_value(json_object_get(response, "name"));
    if (name != NULL && json_object_get(op->body, "name") == NULL &&
        strcmp(name, target_of(op, op->body)) != 0 && strcmp(name, op->origin.subject.ref) != 0)
        audit_detail_add(d, "name=%s", name); /* the target is a path, or its parent */
    describe_fields(d, op->admin->map, op->route->query, op->query.values);
    describe_fields(d, op->admin->map, op->route->body, op->body);
}

/* ---- Lines ---- */

/* False: it is not logged. */
static bool classify(const struct admin_op *op, unsigned status, enum audit_type *type)
{
    const struct route *r = op->route;

    *type = AUDIT_REFUSAL;
    if (status == 401 || status == 403 || status == 429)
        return true;
    if (r == NULL || op->role == ROLE_NONE)
        return false;
    if (status == 404 && scope_is_limited(&op->scope) && !op->is_in_scope)
        return true; /* this is how a scope refuses */
    if (op->consent == CONSENT_PREVIEW)
        return false; /* it changes nothing */
    *type = r->method == ROUTE_GET ? AUDIT_SECRET : AUDIT_CHANGE;
    return r->method != ROUTE_GET || (r->role == ROLE_ADMIN && !r->returns_no_secret);
}

/* An imported secret has no form to go by. Only those of the same length need to be unsealed. */
static bool is_s3_secret(const struct admin *a, const char *text)
{
    const size_t sealed_len = seal_text_len(strlen(text));
    char secret[META_S3_SECRET_MAX];
    bool is_secret = false;

    for (uint32_t i = 0; a->map != NULL && i < a->map->s3_keys_count && !is_secret; i++) {
        const struct map_s3_key *k = &a->map->s3_keys[i];
        is_secret = strlen(k->secret) == sealed_len &&
                    seal_open(a->config.keys, k->access, k->secret, secret, sizeof(secret)) &&
                    strcmp(secret, text) == 0;
    }
    explicit_bzero(secret, sizeof(secret));
    return is_secret;
}

/* A request that has failed may have a credential in the place of a name, in a form that redact() leaves. */
static bool may_name_secret(const struct admin_op *op)
{
    const struct map *m = op->admin->map;

    if (route_is_in(op->route, "s3-keys") && op->name[0] != '\0')
        return m == NULL || map_s3_key_by_access(m, op->name) == NULL;
    if (op->origin.subject.name[0] != '\0')
        return false;
    const char *target = target_of(op, op->body);
    /* A stranger must not make the node unseal anything. */
    return route_is_in(op->route, "tokens") || redact_may_have_key(target) ||
           (op->role != ROLE_NONE && is_s3_secret(op->admin, target));
}

void admin_audit(const struct admin_op *op, unsigned status, const json_t *response)
{
    const struct http_request *req = op->req;
    struct audit_detail detail = {.len = 0};
    struct audit_record r = {.actor = actor_of(req->is_remote, &req->peer, req->by),
                             .action = op->route != NULL ? op->route->id : req->method,
                             .detail = detail.text};

    if (!classify(op, status, &r.type))
        return;
    if (op->route != NULL && (status < 300 || !may_name_secret(op)))
        r.target = target_of(op, op->body);
    describe_subject(&detail, &op->origin.subject);
    if (op->route != NULL && status < 300) {
        describe(&detail, op, response);
        r.result = status == 207 ? "partial" : NULL;
    } else {
        const json_t *code = json_object_get(json_object_get(response, "error"), "code");
        r.result = json_is_string(code) ? json_string_value(code) : "failed";
    }
    audit_log(&r);
}

void admin_audit_refusal(const struct http_request *req, const struct problem *p)
{
    audit_log(&(struct audit_record){.type = AUDIT_REFUSAL,
                                     .actor = actor_of(req->is_remote, &req->peer, req->by),
                                     .action = req->method,
                                     .result = p->code});
}
