/*
 * Parses an S3 endpoint's replies: errors and listings. Fuzzed by tests/fuzz/fuzz_backup_reply.c.
 */

#include "backup/target/request.h"

#include <string.h>
#include <strings.h>

#include "base/check.h"
#include "base/date.h"
#include "base/text.h"
#include "gw/s3/protocol/xml.h"

/* ---- Errors ---- */

static const struct known_error {
    const char *code;
    enum backup_error error;
    const char *action; /* NULL: the usual one */
} known_errors[] = {
    {"NoSuchKey", BACKUP_MISSING, NULL},
    {"NoSuchVersion", BACKUP_MISSING, NULL},
    {"NoSuchBucket", BACKUP_NO_REPOSITORY, "check the bucket's name, or create it"},
    {"QuotaExceeded", BACKUP_FULL, NULL},
    {"XMinioAdminBucketQuotaExceeded", BACKUP_FULL, NULL},
    {"XMinioStorageFull", BACKUP_FULL, NULL},
    {"InsufficientStorage", BACKUP_FULL, NULL},
    {"NoSuchObjectLockConfiguration", BACKUP_REFUSED, NULL},
    {"ObjectLockConfigurationNotFoundError", BACKUP_REFUSED, NULL},
    {"RequestTimeout", BACKUP_UNREACHABLE, NULL},
    {"IncompleteBody", BACKUP_UNREACHABLE, NULL},
    {"BadDigest", BACKUP_UNREACHABLE, NULL},
    {"XAmzContentSHA256Mismatch", BACKUP_UNREACHABLE, NULL},
    {"OperationAborted", BACKUP_UNREACHABLE, NULL},
    {"RequestTimeTooSkewed", BACKUP_REFUSED, "set this machine's clock, or the endpoint's"},
    {"AuthorizationHeaderMalformed", BACKUP_REFUSED, "check the region"},
    {"PermanentRedirect", BACKUP_REFUSED, "use the endpoint of the bucket's region"},
    {"InvalidObjectState", BACKUP_REFUSED, "move the objects back from the archive storage class"},
};

/* A 404 without S3's code may come from a proxy, so it does not prove that an object is missing. */
static struct known_error classify(long status, const char *code)
{
    for (size_t i = 0; i < COUNT_OF(known_errors); i++) {
        if (strcmp(code, known_errors[i].code) == 0)
            return known_errors[i];
    }
    if (status == 507)
        return (struct known_error){.error = BACKUP_FULL};
    const bool is_temporary =
        status == 404 || status == 408 || status == 429 || (status >= 500 && status != 501);
    return (struct known_error){.error = is_temporary ? BACKUP_UNREACHABLE : BACKUP_REFUSED};
}

/* Backblaze B2 and Garage refuse an upload over their limit as AccessDenied, so only their words tell. */
static bool is_over_limit(const struct request *r, const char *words)
{
    static const char *const phrases[] = {"cap exceeded", "quota is reached", "quota exceeded"};

    for (size_t i = 0; i < COUNT_OF(phrases) && strcmp(r->method, "PUT") == 0; i++) {
        if (r->status != 429 && r->status < 500 && strcasestr(words, phrases[i]) != NULL)
            return true;
    }
    return false;
}

static struct known_error classify_reply(const struct request *r, const char *words)
{
    const struct known_error known = classify(r->status, r->code);

    if (known.error == BACKUP_FULL || is_over_limit(r, words))
        return (struct known_error){.error = BACKUP_FULL};
    /* A reply that contradicts itself proves nothing, least of all that an object is missing. */
    return r->status / 100 == 2 ? (struct known_error){.error = BACKUP_UNREACHABLE} : known;
}

static bool begins_with(const char *at, const char *end, const char *start)
{
    return (size_t)(end - at) >= strlen(start) && strncasecmp(at, start, strlen(start)) == 0;
}

bool endpoint_reply_is_error(struct slice reply)
{
    if (reply.len == 0)
        return false;
    const char *at = reply.base, *end = at + reply.len;
    for (bool is_in_declaration = false; at < end; at++) {
        is_in_declaration |= begins_with(at, end, "<?xml");
        if (!is_in_declaration && *at != ' ' && *at != '\t' && *at != '\r' && *at != '\n')
            break;
        is_in_declaration &= *at != '>';
    }
    return begins_with(at, end, "<Error") || begins_with(at, end, "<html") ||
           begins_with(at, end, "<!DOCTYPE");
}

/* A server's words end up on terminals and in logs. */
static void copy_printable(struct slice text, char *dst, size_t size)
{
    const char *src = text.base;
    size_t len = 0;

    for (; len < text.len && len + 1 < size; len++)
        dst[len] = (char)(src[len] >= ' ' && src[len] <= '~' ? src[len] : '?');
    dst[len] = '\0';
}

bool endpoint_explain(const struct endpoint *e, struct request *r, struct problem *p)
{
    json_t *tree = s3_xml_tree((struct slice){r->reply, r->reply_len}, "Error");
    char message[200];

    copy_printable(document_member(tree, "Code"), r->code, sizeof(r->code));
    copy_printable(document_member(tree, "Message"), message, sizeof(message));
    json_decref(tree);
    const struct known_error known = classify_reply(r, message);
    backup_fail(p, known.error, "cannot %s s3://%s/%s%s", r->what, e->bucket, e->prefix,
                r->name != NULL ? r->name : "");
    if (r->code[0] != '\0')
        problem_why(p, "the endpoint replied %ld %s: %s", r->status, r->code, message);
    else
        problem_why(p, "the endpoint replied %ld, without an S3 error", r->status);
    if (known.action != NULL)
        problem_action(p, "%s", known.action);
    else if (known.error == BACKUP_REFUSED && strcmp(r->code, "AccessDenied") == 0)
        problem_action(p, "check that the key has the permission %s", r->permission);
    return known.error == BACKUP_UNREACHABLE;
}

/* ---- Listings ---- */

static int malformed(const struct endpoint *e, struct problem *p)
{
    return backup_fail(p, BACKUP_UNREACHABLE, "%s%s sent a listing that is not valid", e->scheme,
                       e->host);
}

static const char *text_of(const json_t *tree, const char *name)
{
    const char *text = json_string_value(json_object_get(tree, name));

    return text != NULL ? text : "";
}

static int report_entry(const struct endpoint *e, const json_t *entry,
                        const struct backup_listing *l, struct problem *p)
{
    struct backup_listed object = {.version = text_of(entry, "VersionId")};
    const char *key = text_of(entry, "Key");
    int64_t written_ms;

    if (!str_to_u64(text_of(entry, "Size"), &object.size) ||
        !date_parse(document_member(entry, "LastModified"), &written_ms) ||
        strlen(object.version) >= BACKUP_VERSION_SIZE)
        return malformed(e, p);
    if (strncmp(key, e->prefix, strlen(e->prefix)) != 0)
        return 0;
    object.name = key + strlen(e->prefix);
    object.written_s = written_ms / 1000;
    return target_report(l, &object, p);
}

static int move_marker(const struct endpoint *e, const json_t *tree, struct marker *marker,
                       struct problem *p)
{
    const char *key = text_of(tree, "NextKeyMarker");
    const char *token =
        text_of(tree, e->lists_no_versions ? "NextContinuationToken" : "NextVersionIdMarker");

    marker->is_at_end = document_says(tree, "IsTruncated", "false");
    if (marker->is_at_end)
        return 0;
    if ((e->lists_no_versions ? token : key)[0] == '\0' ||
        (strcmp(key, marker->key) == 0 && strcmp(token, marker->token) == 0) ||
        !str_copy(marker->key, sizeof(marker->key), key) ||
        !str_copy(marker->token, sizeof(marker->token), token))
        return malformed(e, p);
    return 0;
}

int endpoint_parse_listing(const struct endpoint *e, struct slice page,
                           const struct backup_listing *l, struct marker *marker, struct problem *p)
{
    json_t *tree = s3_xml_tree_repeating(
        page, e->lists_no_versions ? "ListBucketResult" : "ListVersionsResult",
        "Version DeleteMarker Contents ChecksumAlgorithm");
    const json_t *entries = json_object_get(tree, e->lists_no_versions ? "Contentss" : "Versions");
    int result = move_marker(e, tree, marker, p);

    for (size_t i = 0; i < json_array_size(entries) && result == 0; i++)
        result = report_entry(e, json_array_get(entries, i), l, p);
    json_decref(tree);
    return result;
}
