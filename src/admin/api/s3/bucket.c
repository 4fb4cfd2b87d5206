/* Routes by which an administrator shows and changes the settings of one S3 bucket. */

#include "admin/internal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "admin/api/s3/bucket_rules.h"
#include "admin/json.h"
#include "base/text.h"
#include "gw/s3/protocol/grants.h"
#include "gw/s3/protocol/tags.h"
#include "meta/level.h"
#include "volume/bucket/lifecycle.h"
#include "volume/bucket/policy.h"

static const char *const modes[] = {"on", "governance", "compliance"};

/* ---- Showing ---- */

static json_t *show_text(struct slice value)
{
    return json_stringn(value.base, value.len);
}

static json_t *show_versioning(struct slice value)
{
    return json_string(s3_slice_is(value, "Enabled") ? "enabled" : "suspended");
}

static json_t *show_lock(struct slice value)
{
    const struct bucket_lock lock = bucket_lock_get(value);

    if (lock.mode == BUCKET_UNRETAINED)
        return json_string(modes[lock.mode]);
    return json_sprintf("%s:%d%c", modes[lock.mode], lock.years + lock.days,
                        lock.years > 0 ? 'y' : 'd');
}

static json_t *show_encryption(struct slice value)
{
    value.len -= bucket_encryption_options(value) != 0;
    return show_text(value);
}

static json_t *show_quota(struct slice value)
{
    return json_integer((json_int_t)get_u64(value.base));
}

static json_t *show_tags(struct slice tags)
{
    json_t *object = json_object();
    struct slice key, value;

    for (size_t at = 0; pairs_next(tags, &at, &key, &value);)
        json_object_setn_new(object, key.base, key.len, show_text(value));
    return object;
}

/* Of a policy that an earlier release has accepted. */
static json_t *show_mistakes(struct slice text, const char *bucket)
{
    const char *why;
    json_t *policy = policy_parse(text, &why), *list = json_array();

    for (size_t i = 0; document_item(json_object_get(policy, "Statement"), i) != NULL; i++) {
        why = policy_mistake_at(policy, i, text_slice(bucket));
        if (why != NULL)
            json_array_append_new(list, json_sprintf("Statement %zu: %s", i + 1, why));
    }
    json_decref(policy);
    return list;
}

/* ---- Reading: each returns NULL, or what is wrong ---- */

struct value {
    size_t len;
    uint8_t bytes[BUCKET_PACKED_MAX];
};

static const char *set_text(struct value *out, const char *text)
{
    out->len = strlen(text);
    memcpy(out->bytes, text, out->len);
    return NULL;
}

static const char *read_versioning(json_t *given, struct value *out)
{
    if (s3_slice_is(document_text(given), "enabled"))
        return set_text(out, "Enabled");
    return s3_slice_is(document_text(given), "suspended") ? set_text(out, "Suspended")
                                                          : "it can be enabled or suspended";
}

/* S3 keeps a period in days or in years, and counts years by the calendar. */
static void read_period(struct slice period, struct bucket_lock *lock)
{
    const uint64_t day_ns = 86400 * NS_PER_S, year_ns = 365 * day_ns;
    char text[40] = "";
    uint64_t ns;

    if (period.len == 0 || period.len >= sizeof(text) ||
        !str_to_ns(memcpy(text, period.base, period.len), &ns))
        return;
    const bool is_in_years = (text[strspn(text, "0123456789. ")] | 0x20) == 'y';
    if (is_in_years && ns % year_ns == 0 && ns / year_ns <= BUCKET_LOCK_YEARS_MAX)
        lock->years = (uint8_t)(ns / year_ns);
    else if (ns % day_ns == 0 && ns / day_ns <= BUCKET_LOCK_DAYS_MAX)
        lock->days = (uint16_t)(ns / day_ns);
}

static const char *read_lock(json_t *given, struct value *out)
{
    struct slice period = document_text(given);
    const struct slice mode = s3_slice_cut(&period, ':');
    struct bucket_lock lock = {0};

    while (lock.mode < COUNT_OF(modes) && !s3_slice_is(mode, modes[lock.mode]))
        lock.mode++;
    read_period(period, &lock);
    if (lock.mode == COUNT_OF(modes) ||
        (lock.mode == BUCKET_UNRETAINED ? period.len > 0 : lock.days + lock.years == 0))
        return "it can be on, or a default retention of up to 100 years such as governance:30d or "
               "compliance:7y; it cannot be turned off";
    out->len = bucket_lock_put(lock, out->bytes).len;
    return NULL;
}

static const char *read_policy(json_t *given, struct value *out)
{
    const char *why;

    out->len = json_dumpb(given, (char *)out->bytes, sizeof(out->bytes), JSON_COMPACT);
    json_decref(policy_parse(
        (struct slice){out->bytes, out->len <= sizeof(out->bytes) ? out->len : 0}, &why));
    return why;
}

static const char *read_lifecycle(json_t *given, struct value *out)
{
    const struct slice packed = document_pack(given, out->bytes, sizeof(out->bytes));

    out->len = packed.len;
    return lifecycle_fault(packed);
}

static const char *read_encryption(json_t *given, struct value *out)
{
    return s3_slice_is(document_text(given), "AES256") ? set_text(out, "AES256")
                                                       : "the only algorithm is AES256";
}

static const char *read_quota(json_t *given, struct value *out)
{
    put_u64(out->bytes, (uint64_t)json_integer_value(given));
    out->len = sizeof(uint64_t);
    return json_integer_value(given) > 0 ? NULL : "a quota is a number above 0";
}

static const char *read_quarantine(json_t *given, struct value *out)
{
    (void)given;
    (void)out;
    return "only a salvage or a restore begins one; it can be turned off";
}

static const char *read_tags(json_t *given, struct value *out)
{
    struct pairs tags = {out->bytes, 0, BUCKET_TAGS_MAX};
    json_t *list = json_array(), *set = json_pack("{s:o}", "Tags", list), *value;
    bool is_valid = json_is_object(given);
    const char *key;

    json_object_foreach(given, key, value)
    {
        is_valid = is_valid && json_is_string(value);
        json_array_append_new(list, json_pack("{s:s, s:O}", "Key", key, "Value", value));
    }
    is_valid = is_valid && s3_tags_from_tree(set, S3_BUCKET_TAGS_MAX, &tags) == S3_OK;
    json_decref(set);
    out->len = tags.len;
    return is_valid ? NULL : s3_error_text(S3_INVALID_TAG)->message;
}

/* How a field is kept among the bucket's settings. The other fields are bits of its access. */
struct codec {
    enum bucket_setting kind;
    json_t *(*show)(struct slice value);
    const char *(*read)(json_t *given, struct value *out);
};

#define STORED(kind, show, read) .data = (&(const struct codec){kind, show, read})

static const struct field fields[] = {
    {"quota_bytes", FIELD_INTEGER, .min = 1, .max = INT64_MAX, .is_nullable = true,
     .text = "space quota, counting all object versions", .flag = "--quota", .value = "SIZE",
     .form = FLAG_SIZE, .is_byte_limit = true, STORED(BUCKET_QUOTA_BYTES, show_quota, read_quota)},
    {"quota_objects", FIELD_INTEGER, .min = 1, .max = INT64_MAX, .is_nullable = true,
     .text = "limit on objects, counting all versions", .flag = "--max-objects", .value = "N",
     STORED(BUCKET_QUOTA_OBJECTS, show_quota, read_quota)},
    {"versioning", FIELD_STRING, .choices = "enabled|suspended", .text = "enabled or suspended",
     .flag = "--versioning", .value = "STATE",
     STORED(BUCKET_VERSIONING, show_versioning, read_versioning)},
    {"object_lock", FIELD_STRING, .example = "governance:30d",
     .text = "on, or a default retention such as governance:30d or compliance:7y",
     .flag = "--object-lock", .value = "LOCK", STORED(BUCKET_LOCK, show_lock, read_lock)},
    {"encryption", FIELD_STRING, .is_nullable = true, .example = "AES256",
     .text = "encrypt new objects by default", .flag = "--encryption", .value = "AES256",
     STORED(BUCKET_ENCRYPTION, show_encryption, read_encryption)},
    {"acl", FIELD_STRING, .choices = "private|public-read", .text = "private or public-read",
     .flag = "--acl", .value = "ACL"},
    {"ownership", FIELD_STRING, .is_nullable = true, .example = "BucketOwnerEnforced",
     .text = "BucketOwnerEnforced, BucketOwnerPreferred or ObjectWriter", .flag = "--ownership",
     .value = "RULE"},
    {"block_public", FIELD_STRING, .is_nullable = true, .example = "on",
     .text = "refuse and ignore public ACLs and policies", .flag = "--block-public",
     .value = "on|off"},
    {"quarantine", FIELD_STRING, .is_nullable = true, .flag = "--quarantine", .value = "off",
     .text = "null lifts the quarantine after a salvage or a restore",
     .help = "lift the quarantine after a salvage or a restore",
     STORED(BUCKET_QUARANTINE, show_text, read_quarantine)},
    {"tags", FIELD_OBJECT, .items = "String", .is_nullable = true, .text = "its tags, as an object",
     .flag = "--tags", .value = "JSON", STORED(BUCKET_TAGS, show_tags, read_tags)},
    {"policy", FIELD_OBJECT, .is_nullable = true, .text = "its bucket policy", .flag = "--policy",
     .value = "JSON", STORED(BUCKET_POLICY, document_parse, read_policy)},
    {"lifecycle", FIELD_OBJECT, .is_nullable = true,
     .text = "its lifecycle rules, in the format of the AWS CLI", .flag = "--lifecycle",
     .value = "JSON", STORED(BUCKET_LIFECYCLE, document_unpack, read_lifecycle)},
    {"rules_version", FIELD_STRING,
     .text =
         "refuse the change if the policy or the lifecycle rules are no longer of this version"},
    {0},
};

static const char *read_setting(const char *name, json_t *given, struct pairs *list)
{
    const struct field *f = field_find(fields, name);
    struct value value = {0};

    if (f == NULL)
        return "a bucket has no such setting";
    const struct codec *codec = f->data;
    const char *why = json_is_null(given) && f->is_nullable ? NULL : codec->read(given, &value);
    if (why == NULL &&
        !bucket_settings_add(list, codec->kind, (struct slice){value.bytes, value.len}))
        return "one request can set 60 KiB";
    return why;
}

static json_t *show_setting(struct slice entries, const struct codec *codec)
{
    const struct slice value = bucket_settings_find(entries, codec->kind);

    return value.len > 0 ? codec->show(value) : json_null();
}

/* ---- Access: bits of the bucket, and its ACL ---- */

static void show_access(json_t *bucket, const struct bucket_reply *r)
{
    const struct slice acl = acl_effective(r->access, r->attrs.acl);
    const char *ownership = NULL;
    json_t *blocks = json_array();

    for (size_t i = 0; i < COUNT_OF(s3_xml_ownerships); i++) {
        if ((r->access & BUCKET_OWNERSHIP) == s3_xml_ownerships[i].bits)
            ownership = s3_xml_ownerships[i].name;
    }
    for (size_t i = 0; i < COUNT_OF(s3_xml_blocks); i++) {
        if (r->access & s3_xml_blocks[i].bits)
            json_array_append_new(blocks, json_string(s3_xml_blocks[i].name));
    }
    json_object_update_new(bucket,
                           json_pack("{s:s, s:s?, s:o}", "acl",
                                     !acl_grants_others(acl, r->user) ? "private"
                                     : r->attrs.acl.len == 0          ? "public-read"
                                     : acl_is_public(acl)             ? "public grants"
                                                                      : "grants",
                                     "ownership", ownership, "public_access_block", blocks));
}

static const char *read_field(const char *name, json_t *given, struct bucket_request *q,
                              struct pairs *list)
{
    const struct slice text = document_text(given);

    if (strcmp(name, "rules_version") == 0)
        return json_is_string(given) ? NULL : "it must be the text that the bucket shows";
    if (strcmp(name, "acl") == 0) {
        q->access_mask |= BUCKET_PUBLIC_READ;
        q->access |= s3_slice_is(text, "public-read") ? BUCKET_PUBLIC_READ : 0;
        return s3_slice_is(text, "public-read") || s3_slice_is(text, "private")
                   ? NULL
                   : "it can be private or public-read; S3 clients can set other grants";
    }
    if (strcmp(name, "block_public") == 0) {
        q->access_mask |= BUCKET_BLOCK;
        q->access |= s3_slice_is(text, "on") ? BUCKET_BLOCK : 0;
        return s3_slice_is(text, "on") || json_is_null(given) ? NULL
                                                              : "it can be on, or be removed";
    }
    if (strcmp(name, "ownership") != 0)
        return read_setting(name, given, list);
    q->access_mask |= BUCKET_OWNERSHIP;
    for (size_t i = 0; i < COUNT_OF(s3_xml_ownerships); i++)
        q->access |= s3_slice_is(text, s3_xml_ownerships[i].name) ? s3_xml_ownerships[i].bits : 0;
    return (q->access & BUCKET_OWNERSHIP) || json_is_null(given)
               ? NULL
               : "it can be BucketOwnerEnforced, BucketOwnerPreferred or ObjectWriter";
}

/* ---- Handlers ---- */

static void refuse(struct admin_op *op, const char *what, const char *why)
{
    struct problem p;

    problem_set(&p, PROBLEM_USAGE, "invalid_value", "cannot set the %.40s of bucket %.64s", what,
                op->name);
    problem_why(&p, "%s", why);
    problem_action(&p, "see skerry bucket show %.64s, and skerry bucket set --help", op->name);
    admin_answer_problem(op, &p);
}

static void refuse_outdated(struct admin_op *op)
{
    struct problem p;

    problem_set(&p, PROBLEM_EXISTS, "changed_meanwhile",
                "somebody else has changed the policy or the lifecycle rules of bucket %.64s",
                op->name);
    problem_reason(&p, REASON_CHANGED_MEANWHILE);
    problem_action(&p, "look at them again, and repeat your change");
    admin_answer_problem(op, &p);
}

static json_t *show_rules_version(const struct bucket_reply *r)
{
    return json_sprintf("%016llx", (unsigned long long)bucket_rules_version_in(r));
}

static void ask(struct admin_op *op, struct bucket_request *q, enum admin_ask_how how)
{
    const struct map_volume *v = map_volume_of_buckets(op->admin->map);

    q->bucket = text_slice(op->name);
    q->action = ACTION_PUT_POLICY; /* any: the administrator may do everything */
    if (v == NULL || !s3_bucket_name_is_valid(q->bucket))
        admin_answer_not_found(op, "bucket");
    else
        admin_bucket_ask(op, v, q, how);
}

static void answer(struct admin_op *op, const struct bucket_reply *r)
{
    json_t *bucket = admin_json_bucket(&(struct bucket_entry){
        .name = text_slice(op->name), .user = r->user, .object = r->object, .objects = r->number});

    const struct map *m = op->admin->map;
    const struct map_volume *v = map_volume(m, (uint32_t)op->u.ask.call.volume);
    const struct map_image *image = v != NULL ? map_image(m, v->image) : NULL;
    const struct map_pool *pool = image != NULL ? map_pool(m, image->pool) : NULL;
    json_object_update_new(bucket, json_pack("{s:s, s:s}", "volume", v != NULL ? v->name : "",
                                             "pool", pool != NULL ? pool->name : ""));
    show_access(bucket, r);
    json_object_set_new(
        bucket, "location",
        show_setting(r->entries, &(struct codec){BUCKET_LOCATION, show_text, NULL}));
    for (const struct field *f = fields; f->name != NULL; f++) {
        if (f->data != NULL)
            json_object_set_new(bucket, f->name, show_setting(r->entries, f->data));
    }
    json_object_set_new(bucket, "rules_version", show_rules_version(r));
    json_object_set_new(bucket, "policy_warnings",
                        show_mistakes(bucket_settings_find(r->entries, BUCKET_POLICY), op->name));
    admin_answer(op, 200, bucket);
}

static void admin_bucket_show(struct admin_op *op)
{
    struct bucket_reply r = {0};
    const int result = op->state == ADMIN_ASK ? admin_bucket_reply(op, &r) : 0;

    if (admin_bucket_follow(op))
        return;
    if (result == -ENXIO)
        admin_answer_not_found(op, "bucket");
    else if (result == -ECANCELED)
        refuse_outdated(op);
    else if (result == -EPERM)
        refuse(op, "object lock or versioning",
               "object lock needs versioning to be, and to stay, enabled");
    else if (result == -EACCES || result == -EOPNOTSUPP)
        refuse(op, "public access", "its public access block or object ownership forbids that");
    else if (result < 0)
        admin_bucket_refusal(op, op->name, result);
    else if (r.entries.len > 0)
        answer(op, &r);
    else /* at first, or after a change */
        ask(op, &(struct bucket_request){.op = BUCKET_CONFIGURATION}, ADMIN_ASK_READ);
}

/* False: the request is answered. Otherwise the owner applies `q` only to the rules that were checked. */
static bool check_rules(struct admin_op *op, const struct bucket_reply *now,
                        struct bucket_request *q)
{
    const json_t *expected = json_object_get(op->body, "rules_version");
    json_t *version = show_rules_version(now);
    const bool is_outdated = expected != NULL && !json_equal(expected, version);
    struct consent_loss loss = {0};

    json_decref(version);
    bucket_rules_describe(op->name, now, json_object_get(op->body, "lifecycle"), &loss);
    if (is_outdated) {
        refuse_outdated(op);
        return false;
    }
    if (!consent_allows(op->consent, &loss)) {
        admin_answer_loss(op, loss.text, consent_code(&loss));
        return false;
    }
    if (op->admin->map->level >= META_LEVEL_CONSENT &&
        (expected != NULL || json_object_get(op->body, "lifecycle") != NULL))
        q->id = bucket_rules_version_in(now);
    op->has_checked_rules = true;
    return true;
}

/* It runs twice: without `now` it validates the body, and then asks for the bucket's configuration. */
static void change(struct admin_op *op, json_t *body, const struct bucket_reply *now)
{
    struct problem p;
    uint8_t bytes[BUCKET_SETTINGS_MAX];
    struct pairs list = {bytes, 0, sizeof(bytes)};
    struct bucket_request q = {.op = BUCKET_CONFIGURE};
    char what[40];
    const char *name;
    json_t *given;

    json_object_foreach(body, name, given)
    {
        const char *why = read_field(name, given, &q, &list);
        if (why == NULL && strcmp(name, "policy") == 0)
            why = policy_fault_in(given, text_slice(op->name));
        if (why != NULL) {
            const bool is_odd =
                json_is_real(given) || json_is_boolean(given) || json_is_array(given);
            snprintf(what, sizeof(what), "%.24s%s", name, is_odd ? " (wrong type)" : "");
            refuse(op, what, why);
            return;
        }
    }
    q.settings = pairs_slice(&list);
    if (json_object_size(body) == 0)
        refuse(op, "properties", "no setting was given");
    else if (!body_check_byte_limit(field_find(fields, "quota_bytes"),
                                    json_object_get(body, "quota_bytes"), &p))
        admin_answer_problem(op, &p);
    else if (now == NULL)
        ask(op, &(struct bucket_request){.op = BUCKET_CONFIGURATION}, ADMIN_ASK_READ);
    else if (check_rules(op, now, &q))
        ask(op, &q, ADMIN_ASK_CHANGE);
}

static void admin_bucket_set(struct admin_op *op)
{
    struct bucket_reply now = {0};

    if (op->state != ADMIN_ASK)
        change(op, op->body, NULL);
    else if (!op->has_checked_rules && admin_bucket_reply(op, &now) == 0)
        change(op, op->body, &now);
    else
        admin_bucket_show(op);
}

/* ---- Routes ---- */

const struct route bucket_routes[] = {
    {ROUTE(GET, "buckets/{name}", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT), .id = "getBucket",
     .summary = "Show a bucket with its settings", .returns = "Bucket", .start = admin_catch_up,
     .finish = admin_bucket_show},

    {ROUTE(PATCH, "buckets/{name}", ROLE_OPERATOR, SCOPE_CLOSED, "changed bucket"),
     .event_flags = EVENT_EVERYDAY | EVENT_BODY, .id = "updateBucket", .query = consent_fields,
     .summary = "Change a bucket's settings; null removes one", .body = fields,
     .checks_own_body = true, .returns = "Bucket", .start = admin_catch_up,
     .finish = admin_bucket_set},
    {0},
};
