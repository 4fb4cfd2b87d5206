/*
 * Reads, validates and stores the settings of a bucket, and caches parsed policies and lifecycle
 * rules. A deleted setting leaves an empty row with its *ticket*, the number that orders changes
 * (order.c), so that an older change that arrives late cannot undo the deletion.
 */

#include "volume/bucket/internal.h"

#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/crc.h"
#include "base/crc32c.h"
#include "base/pool.h"
#include "volume/bucket/key_policy.h"
#include "volume/bucket/lifecycle.h"
#include "volume/bucket/policy.h"

static size_t value_max(uint64_t kind)
{
    if (kind == BUCKET_POLICY || kind == BUCKET_LIFECYCLE)
        return kind == BUCKET_POLICY ? BUCKET_DOCUMENT_MAX : BUCKET_PACKED_MAX;
    if (kind == BUCKET_CORS || kind == BUCKET_TAGS)
        return BUCKET_HEADERS_MAX;
    return kind == BUCKET_ACL ? BUCKET_ACL_MAX : BUCKET_NAME_MAX;
}

int bucket_setting_read(struct bucket_call *c, uint64_t bucket, enum bucket_setting setting,
                        struct bucket_setting_row *out)
{
    sqlite3_stmt *st =
        bucket_query(c->b, BUCKET_SETTING_READ, 2, (int64_t[]){(int64_t)bucket, setting});
    bool found;
    int rc = query_row(st, &found);

    *out = (struct bucket_setting_row){0};
    if (rc != 0 || !found)
        return rc;
    out->ticket = sqlite3_column_int64(st, 0);
    rc = bucket_call_keep(c, st, 1, value_max(setting), &out->value);
    sqlite3_reset(st);
    return rc;
}

int bucket_setting_judge(struct bucket_call *c, const struct bucket_setting_row *there)
{
    return there->ticket != 0 ? bucket_order_judge(c, there->ticket, 1)
                              : bucket_order_judge_bucket(c);
}

int bucket_setting_write(struct bucket_call *c, uint64_t bucket, enum bucket_setting setting,
                         struct slice value)
{
    const int64_t values[] = {(int64_t)bucket, setting, bucket_order_ticket(c->req)};
    sqlite3_stmt *st = bucket_query(c->b, BUCKET_SETTING_WRITE, COUNT_OF(values), values);
    int rc = query_bind_bytes(st, COUNT_OF(values) + 1, value);

    return rc != 0 ? rc : query_run(st);
}

static int setting_open(struct bucket_call *c, struct bucket_setting_row *out)
{
    int rc = c->req->setting == 0 ? -EINVAL : bucket_call_open(c);

    return rc != 0 ? rc : bucket_setting_read(c, c->bucket.number, c->req->setting, out);
}

int bucket_setting_set(struct bucket_call *c)
{
    struct bucket_setting_row there;
    int rc = setting_open(c, &there);

    if (rc == 0)
        rc = bucket_setting_judge(c, &there);
    if (rc != 0 || c->is_past)
        return rc;
    return bucket_setting_write(c, c->bucket.number, c->req->setting, c->req->object.headers);
}

int bucket_setting_get(struct bucket_call *c)
{
    struct bucket_setting_row there = {0};
    int rc = setting_open(c, &there);

    c->reply->object.headers = there.value;
    return rc;
}

/* ---- Settings that the owner enforces ---- */

bool bucket_settings_add(struct pairs *list, enum bucket_setting kind, struct slice value)
{
    return pairs_add(list, (struct slice){&(uint8_t){(uint8_t)kind}, 1}, value);
}

struct slice bucket_settings_find(struct slice list, enum bucket_setting kind)
{
    return pairs_find(list, (struct slice){&(uint8_t){(uint8_t)kind}, 1});
}

uint8_t bucket_encryption_options(struct slice setting)
{
    const size_t at = strlen(BUCKET_ALGORITHM);

    return setting.len > at ? ((const uint8_t *)setting.base)[at] : 0;
}

static bool is_below_floor(uint64_t key_made_ms, struct slice floor)
{
    const uint8_t *p = floor.base;

    return key_made_ms != 0 &&
           (floor.len != BUCKET_KEY_FLOOR_SIZE ||
            (key_made_ms <= get_u64(p) && key_made_ms != get_u64(p + sizeof(uint64_t))));
}

int bucket_settings_load(struct bucket_call *c, struct bucket_row *bucket)
{
    sqlite3_stmt *st =
        bucket_query(c->b, BUCKET_SETTING_ALL, 1, (int64_t[]){(int64_t)bucket->number});
    bool found;
    int rc = query_row(st, &found);

    bucket->quarantine = bucket_quarantine_of(c->b, (struct slice){0});
    while (rc == 0 && found) {
        const uint64_t kind = query_column(st, 0);
        const struct slice value = query_column_bytes(st, 1);
        if (kind == BUCKET_ACCESS_BITS && value.len > 0)
            bucket->access = *(const uint8_t *)value.base;
        else if (kind == BUCKET_KEY_FLOOR)
            bucket->is_after_key = is_below_floor(c->req->key_made_ms, value);
        else if (kind == BUCKET_PURGE_STATE)
            bucket->is_purged = value.len > 0;
        else if (kind == BUCKET_QUARANTINE)
            bucket->quarantine = bucket_quarantine_of(c->b, value);
        else if (kind < BUCKET_SETTING_COUNT && c->req->action == ACTION_NONE &&
                 c->req->user.len > 0)
            rc = -EAGAIN; /* it names no action, so the settings cannot judge it */
        else if (kind < BUCKET_SETTING_COUNT)
            rc = bucket_call_keep(c, st, 1, value_max(kind), &bucket->settings[kind]);
        if (rc == 0)
            rc = query_row(st, &found);
    }
    sqlite3_reset(st);
    return rc;
}

void bucket_parsed_free(struct bucket_parsed *p)
{
    free(p->text);
    json_decref(p->policy);
    lifecycle_free(p->lifecycle);
}

/* The bucket's slot, emptied if it had another text. A newcomer takes the least recently used. */
static struct bucket_parsed *parsed_slot(struct buckets *b, struct bucket_parsed *slots,
                                         uint64_t bucket, struct slice text)
{
    struct bucket_parsed *p = slots;

    for (size_t i = 1; i < BUCKET_PARSED_SLOTS && p->bucket != bucket; i++) {
        if (slots[i].bucket == bucket || slots[i].used < p->used)
            p = &slots[i];
    }
    if (!slice_equals(text, (struct slice){p->text, p->len})) {
        bucket_parsed_free(p);
        *p = (struct bucket_parsed){.text = memcpy(mem_zalloc(text.len), text.base, text.len),
                                    .len = text.len};
    }
    p->bucket = bucket;
    p->used = ++b->parsed_uses;
    return p;
}

json_t *bucket_policy(struct buckets *b, const struct bucket_row *bucket)
{
    const struct slice text = bucket->settings[BUCKET_POLICY];
    const char *why;

    if (text.len == 0)
        return NULL;
    struct bucket_parsed *p = parsed_slot(b, b->policies, bucket->number, text);
    if (p->policy == NULL)
        p->policy = policy_parse(text, &why);
    return p->policy;
}

json_t *bucket_key_policy(struct buckets *b, struct slice text)
{
    struct bucket_parsed *p = parsed_slot(b, b->key_policies, crc32c(0, text.base, text.len), text);
    const char *why;

    if (p->policy == NULL)
        p->policy = key_policy_parse(text, &why);
    return p->policy;
}

const struct lifecycle *bucket_lifecycle(struct buckets *b, const struct bucket_row *bucket)
{
    const struct slice text = bucket->settings[BUCKET_LIFECYCLE];
    const char *why;

    if (text.len == 0)
        return NULL;
    struct bucket_parsed *p = parsed_slot(b, b->lifecycles, bucket->number, text);
    if (p->lifecycle == NULL)
        p->lifecycle = lifecycle_parse(text, &why);
    return p->lifecycle;
}

/* Versioning and object lock cannot be taken away. */
static bool is_valid(struct buckets *b, const struct bucket_row *bucket, enum bucket_setting kind)
{
    const struct slice value = bucket->settings[kind];

    if (kind == BUCKET_VERSIONING)
        return bucket_keeps_versions(bucket) || slice_equals(value, text_slice("Suspended"));
    if (kind == BUCKET_LOCK)
        return value.len == BUCKET_LOCK_SIZE && bucket_lock_get(value).mode <= BUCKET_COMPLIANCE;
    if (kind == BUCKET_POLICY)
        return value.len == 0 || bucket_policy(b, bucket) != NULL;
    if (kind == BUCKET_LIFECYCLE)
        return value.len == 0 || bucket_lifecycle(b, bucket) != NULL;
    if (kind == BUCKET_QUOTA_BYTES || kind == BUCKET_QUOTA_OBJECTS)
        return value.len == 0 || value.len == sizeof(uint64_t);
    return value.len <= value_max(kind);
}

int bucket_settings_check(struct bucket_call *c)
{
    struct bucket_row after = c->bucket;

    for (enum bucket_setting kind = BUCKET_VERSIONING; kind < BUCKET_ACL; kind++) {
        const struct slice value = bucket_settings_find(c->req->settings, kind);
        struct bucket_setting_row there;
        if (value.base == NULL)
            continue;
        after.settings[kind] = value;
        if (!is_valid(c->b, &after, kind))
            return -EILSEQ;
        if (kind == BUCKET_POLICY && (after.access & BUCKET_BLOCKS_POLICY) &&
            policy_is_public(bucket_policy(c->b, &after)))
            return -EACCES;
        int rc = bucket_setting_read(c, after.number, kind, &there);
        if (rc == 0)
            rc = bucket_setting_judge(c, &there);
        if (rc != 0)
            return rc;
    }
    return after.settings[BUCKET_LOCK].len > 0 && !bucket_keeps_versions(&after) ? -EPERM : 0;
}

int bucket_settings_write(struct bucket_call *c)
{
    int rc = 0;

    for (enum bucket_setting kind = BUCKET_VERSIONING; kind < BUCKET_ACL && rc == 0; kind++) {
        const struct slice value = bucket_settings_find(c->req->settings, kind);
        if (value.base == NULL)
            continue;
        rc = bucket_setting_write(c, c->bucket.number, kind, value);
        if (rc == 0 && kind == BUCKET_LIFECYCLE)
            rc = bucket_sweep_restart(c, value.len > 0);
        if (rc == 0 && kind == BUCKET_QUOTA_BYTES)
            rc = bucket_run(c->b, value.len > 0 ? BUCKET_UNFINISHED_START : BUCKET_UNFINISHED_DROP,
                            c->bucket.number);
    }
    return rc;
}

uint64_t bucket_rules_version(struct slice policy, struct slice lifecycle)
{
    return crc_nvme(crc_nvme(policy.len, policy.base, policy.len), lifecycle.base, lifecycle.len) |
           1;
}

int bucket_configure(struct bucket_call *c)
{
    const struct slice *now = c->bucket.settings;
    const bool lifts = bucket_settings_find(c->req->settings, BUCKET_QUARANTINE).base != NULL;
    int rc = bucket_call_open(c);

    if (rc == 0 && lifts && c->req->user.len > 0)
        rc = -EACCES;
    if (rc == 0 && c->req->id != 0 &&
        c->req->id !=
            bucket_rules_version(bucket_names_show_policy(&c->b->names, now[BUCKET_POLICY]),
                                 now[BUCKET_LIFECYCLE]))
        rc = -ECANCELED;
    if (rc == 0)
        rc = bucket_settings_check(c);
    if (rc == 0 && c->req->access_mask != 0)
        rc = bucket_access(c);
    if (rc == 0 && lifts && c->bucket.quarantine != QUARANTINE_NONE)
        rc = bucket_quarantine_lift(c);
    return rc != 0 ? rc : bucket_settings_write(c);
}

int bucket_configuration(struct bucket_call *c)
{
    struct pairs list = {c->memory, 0, BUCKET_LIST_MAX};
    int rc = bucket_head(c);

    if (rc != 0)
        return rc;
    if (c->req->action == ACTION_GET_POLICY || c->req->user.len == 0) /* nobody else sees it */
        c->bucket.settings[BUCKET_POLICY] =
            bucket_names_show_policy(&c->b->names, c->bucket.settings[BUCKET_POLICY]);
    for (enum bucket_setting kind = BUCKET_VERSIONING; kind < BUCKET_ACL; kind++)
        check(bucket_settings_add(&list, kind, c->bucket.settings[kind]));
    if (c->bucket.quarantine != QUARANTINE_NONE)
        check(bucket_settings_add(&list, BUCKET_QUARANTINE, bucket_quarantine_name(&c->bucket)));
    c->reply->entries = pairs_slice(&list);
    c->reply->number = c->bucket.objects;
    return 0;
}
