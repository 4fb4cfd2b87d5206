/* What an S3 endpoint replies to a backup: listings and errors. */

#include "backup/target/request.h"
#include "base/check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define ENTRY                                                   \
    "<Key>p/runs/b</Key><VersionId>v</VersionId><Size>1</Size>" \
    "<LastModified>2030-01-01T00:00:00.000Z</LastModified>"

static const char *const valid[] = {
    "<ListVersionsResult><IsTruncated>true</IsTruncated><NextKeyMarker>k</NextKeyMarker>"
    "<Version>" ENTRY "</Version><DeleteMarker>" ENTRY "</DeleteMarker></ListVersionsResult>",
    "<ListBucketResult><IsTruncated>true</IsTruncated><Contents>" ENTRY "</Contents>"
    "<NextContinuationToken>t</NextContinuationToken></ListBucketResult>",
    "<Error><Code>NoSuchKey</Code><Message>It is not there.</Message></Error>",
};

static int check_listed(void *arg, const struct backup_listed *object, struct problem *p)
{
    (void)arg, (void)p;
    check(strncmp(object->name, "runs/", 5) == 0 && strcmp(object->name, "runs/a") > 0);
    check(strchr(object->name + 5, '/') == NULL && strlen(object->name) < BACKUP_FILE_SIZE);
    check(strlen(object->version) < BACKUP_VERSION_SIZE);
    return 0;
}

static void parse(struct slice reply, long status)
{
    const struct backup_listing listing = {"runs/", "runs/a", check_listed, NULL};
    struct endpoint e = {.bucket = "b", .prefix = "p/", .scheme = "http://"};
    struct request r = {.method = "PUT",
                        .what = "write",
                        .permission = "s3:PutObject",
                        .status = status,
                        .reply = (char *)reply.base,
                        .reply_len = reply.len};
    struct problem p;

    for (int form = 0; form < 2; form++) {
        struct marker marker = {0};
        e.lists_no_versions = form;
        /* The same page again must not count as progress. */
        if (endpoint_parse_listing(&e, reply, &listing, &marker, &p) == 0 && !marker.is_at_end)
            check(endpoint_parse_listing(&e, reply, &listing, &marker, &p) < 0);
    }
    endpoint_reply_is_error(reply);
    endpoint_explain(&e, &r, &p);
    for (const char *c = p.why; *c != '\0'; c++)
        check(*c >= ' ' && *c <= '~');
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const size_t len = strlen(valid[size % COUNT_OF(valid)]);
    char text[512];

    parse((struct slice){data, size}, 400 + (long)(size % 200));
    /* Random bytes are hardly ever XML, so they also serve as edits of a valid reply. */
    memcpy(text, valid[size % COUNT_OF(valid)], len);
    for (size_t i = 0; i + 2 < size; i += 3)
        text[get_u16(data + i) % len] = (char)data[i + 2];
    parse((struct slice){text, len}, 404);
    return 0;
}
