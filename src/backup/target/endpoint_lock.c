/*
 * Reads and extends the S3 Object Lock retention of an object's version.
 *
 * A server that does not know `?retention` may ignore it, and take the request for an upload: the
 * object is then replaced with the request's XML. Such a server is recognised without harm, since it
 * either lists no versions, or answers a request for the lock with the object's bytes.
 */

#include "backup/target/request.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/date.h"
#include "gw/s3/protocol/xml.h"

int endpoint_advise_lock(struct problem *p)
{
    if (backup_error_is(p, BACKUP_REFUSED))
        problem_action(p, "check that the bucket has object lock, and that the key has the "
                          "permission s3:PutObjectRetention");
    return -1;
}

static int cannot_lock(const struct backup_target *t, const char *name, const char *why,
                       struct problem *p)
{
    backup_fail(p, BACKUP_REFUSED, "cannot lock %s in %.200s", name, t->url);
    problem_why(p, "%s", why);
    problem_action(p, "leave out the lock, or use a bucket with object lock");
    return -1;
}

static int need_version(const struct backup_target *t, const char *name, const char *version,
                        struct problem *p)
{
    return is_given(version)
               ? 0
               : cannot_lock(t, name, "the endpoint lists no versions, which object lock needs", p);
}

static int parse_lock(const struct backup_target *t, const struct request *r, int64_t *until_s,
                      struct problem *p)
{
    json_t *tree =
        s3_xml_tree((struct slice){r->reply, r->reply_len}, "Retention ObjectLockRetention");
    int64_t ms;

    if (tree == NULL)
        return cannot_lock(t, r->name, "the endpoint ignores requests about locks", p);
    if (date_parse(document_member(tree, "RetainUntilDate"), &ms) && ms > 0)
        *until_s = ms / 1000;
    json_decref(tree);
    return 0;
}

int endpoint_read_lock(struct backup_target *t, const char *name, const char *version,
                       int64_t *until_s, struct problem *p)
{
    struct request r = {.method = "GET",
                        .what = "read the lock of",
                        .permission = "s3:GetObjectRetention",
                        .name = name,
                        .params = {{"retention", ""}, {"versionId", version}}};

    *until_s = 0;
    if (need_version(t, name, version, p) < 0)
        return -1;
    int result = endpoint_send(endpoint_of(t), &r, p);
    if (result == 0) {
        result = parse_lock(t, &r, until_s, p);
    } else if (backup_error_is(p, BACKUP_REFUSED) && r.status >= 400 && r.status <= 404) {
        /* Servers have many codes for an object or a bucket without a lock. */
        *until_s = r.status == 403 ? BACKUP_LOCK_HIDDEN : 0;
        result = 0;
    }
    free(r.reply);
    return result;
}

static int put_lock(struct backup_target *t, const char *name, const char *version, int64_t until_s,
                    struct problem *p)
{
    char until[S3_DATE_ISO_SIZE], body[256];

    s3_date_iso(until_s * 1000000000, until);
    snprintf(body, sizeof(body),
             "<Retention xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"><Mode>COMPLIANCE</Mode>"
             "<RetainUntilDate>%s</RetainUntilDate></Retention>",
             until);
    struct request r = {.method = "PUT",
                        .what = "lock",
                        .permission = "s3:PutObjectRetention",
                        .name = name,
                        .params = {{"retention", ""}, {"versionId", version}},
                        .body = text_slice(body)};
    const int result = endpoint_send(endpoint_of(t), &r, p);
    free(r.reply);
    return result;
}

int endpoint_lock(struct backup_target *t, const char *name, const char *version, int64_t until_s,
                  struct problem *p)
{
    struct endpoint *e = endpoint_of(t);
    const bool is_trusted = e->keeps_locks;
    struct problem ignored;
    int64_t read_s;

    if (need_version(t, name, version, p) < 0 ||
        (!is_trusted && endpoint_read_lock(t, name, version, &read_s, p) < 0))
        return -1;
    if (put_lock(t, name, version, until_s, p) < 0) {
        /* S3 refuses to shorten a lock. */
        const bool lasts_longer = backup_error_is(p, BACKUP_REFUSED) &&
                                  endpoint_read_lock(t, name, version, &read_s, &ignored) == 0 &&
                                  read_s >= until_s;
        return lasts_longer ? 0 : endpoint_advise_lock(p);
    }
    if (is_trusted)
        return 0;
    if (endpoint_read_lock(t, name, version, &read_s, p) < 0)
        return -1;
    if (read_s < until_s && read_s != BACKUP_LOCK_HIDDEN)
        return cannot_lock(t, name, "the endpoint has accepted the lock, but does not keep it", p);
    e->keeps_locks = true;
    return 0;
}
