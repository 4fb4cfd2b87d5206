/*
 * Builds the *context* of an S3 request: its values for the condition keys of policies, such as
 * aws:SourceIp. The context is sent to the node that runs the bucket's database, which decides on
 * access.
 */

#include <arpa/inet.h>
#include <gnutls/gnutls.h>
#include <stdio.h>
#include <time.h>

#include "gw/s3/internal.h"

struct source {
    const char *key, *name; /* a policy's condition key; the header or parameter */
};

#define AMZ(name)                       \
    {                                   \
        "s3:x-amz-" name, "x-amz-" name \
    }

static const struct source headers[] = {
    {"aws:referer", "referer"},
    {"aws:useragent", "user-agent"},
    {"s3:if-match", "if-match"},
    {"s3:if-none-match", "if-none-match"},
    AMZ("server-side-encryption-customer-algorithm"),
};

static const struct source headers_of_changes[] = {
    AMZ("acl"),
    AMZ("grant-read"),
    AMZ("grant-write"),
    AMZ("grant-read-acp"),
    AMZ("grant-write-acp"),
    AMZ("grant-full-control"),
    AMZ("metadata-directive"),
    AMZ("storage-class"),
    AMZ("server-side-encryption"),
};

static const struct source params_of_lists[] = {
    {"s3:prefix", "prefix"},
    {"s3:delimiter", "delimiter"},
    {"s3:max-keys", "max-keys"},
};

static bool add(struct pairs *context, const char *key, struct slice value)
{
    return value.base == NULL || pairs_add(context, s3_slice(key), value);
}

static bool add_headers(struct pairs *context, const struct s3_request *r,
                        const struct source *from, size_t count)
{
    bool fits = true;

    for (size_t i = 0; i < count && fits; i++)
        fits = add(context, from[i].key, s3_header(&r->headers, from[i].name));
    return fits;
}

static struct slice client_address(const struct s3_request *r, char text[INET6_ADDRSTRLEN])
{
    const void *address =
        MHD_get_connection_info(r->connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS)->client_addr;
    const struct sockaddr_in *v4 = address;
    const struct sockaddr_in6 *v6 = address;

    return text_slice(inet_ntop(
        v4->sin_family, v4->sin_family == AF_INET ? (const void *)&v4->sin_addr : &v6->sin6_addr,
        text, INET6_ADDRSTRLEN));
}

/* As the copy will understand it, however it is spelled. */
static bool add_copy_source(struct pairs *context, const struct s3_request *r)
{
    const struct slice header = s3_header(&r->headers, "x-amz-copy-source");
    char text[BUCKET_NAME_MAX + BUCKET_KEY_MAX + sizeof("/?versionId=") + S3_ID_SIZE],
        id[S3_ID_SIZE];
    struct s3_target t;
    uint64_t version;

    if (s3_copy_source_parse(&t, header) != S3_OK || !s3_bucket_name_is_valid(t.bucket) ||
        !s3_version_parse(s3_param(&t.params, "versionId"), &version))
        return add(context, CONTEXT_SOURCE, header);
    snprintf(text, sizeof(text), "%.*s/%.*s?versionId=%s", (int)t.bucket.len,
             (const char *)t.bucket.base, (int)t.key.len, (const char *)t.key.base,
             s3_version_text(version, id));
    return add(context, CONTEXT_SOURCE, (struct slice){text, t.bucket.len + 1 + t.key.len}) &&
           (version == 0 || add(context, CONTEXT_SOURCE_VERSION, s3_slice(text)));
}

/* "1.3" */
static struct slice tls_version(const struct s3_request *r)
{
    const union MHD_ConnectionInfo *info =
        r->server->config.is_https
            ? MHD_get_connection_info(r->connection, MHD_CONNECTION_INFO_PROTOCOL)
            : NULL;
    const char *name =
        info != NULL ? gnutls_protocol_get_name((gnutls_protocol_t)info->protocol) : NULL;

    return text_slice(name != NULL ? name + strlen("TLS") : NULL);
}

/* Only presigned URLs and forms have an age. With version 2 it is 0, as on AWS. */
static bool add_signature(struct pairs *context, const struct s3_request *r)
{
    const bool is_form = r->body.form != NULL;
    const bool is_v4 = is_form ? s3_header(&r->headers, "x-amz-credential").len > 0
                               : r->auth.chain.date[0] != '\0';
    const char *type = is_form                ? "POST"
                       : r->auth.is_presigned ? "REST-QUERY-STRING"
                                              : "REST-HEADER";
    char age_ms[24] = "0";
    int64_t signed_s;

    if (!add(context, "s3:authtype", s3_slice(type)) ||
        !add(context, "s3:signatureversion", s3_slice(is_v4 ? "AWS4-HMAC-SHA256" : "AWS")))
        return false;
    if (!is_form && !r->auth.is_presigned)
        return true;
    const struct slice date =
        is_form ? s3_header(&r->headers, "x-amz-date") : s3_slice(r->auth.chain.date);
    const int64_t now_s = time(NULL);
    if (is_v4 && s3_date_parse_basic(date, &signed_s) && signed_s < now_s)
        snprintf(age_ms, sizeof(age_ms), "%lld", (long long)(now_s - signed_s) * 1000);
    return add(context, "s3:signatureage", s3_slice(age_ms));
}

static bool add_extended(struct pairs *context, const struct s3_request *r)
{
    const bool only_prepares =
        r->op == &s3_op_upload || r->op == &s3_op_put_part || r->op == &s3_op_copy_part;

    return add(context, "s3:tlsversion", tls_version(r)) &&
           (r->auth.is_anonymous || add_signature(context, r)) &&
           (r->route->action != ACTION_PUT ||
            add(context, "s3:objectcreationoperation", s3_slice(only_prepares ? "false" : "true")));
}

static struct slice gather(struct s3_request *r)
{
    struct pairs context = {r->context, 0, sizeof(r->context)};
    char address[INET6_ADDRSTRLEN];
    bool fits = add(&context, "aws:sourceip", client_address(r, address)) &&
                add(&context, "aws:securetransport",
                    s3_slice(r->server->config.is_https ? "true" : "false")) &&
                add_headers(&context, r, headers, COUNT_OF(headers));

    if (r->op->kind != S3_KIND_GET)
        fits = fits && add_headers(&context, r, headers_of_changes, COUNT_OF(headers_of_changes));
    if (r->op->kind == S3_KIND_COPY)
        fits = fits && add_copy_source(&context, r);
    fits = fits && add_extended(&context, r);

    for (size_t i = 0; i < COUNT_OF(params_of_lists) && r->op->kind == S3_KIND_LIST; i++)
        fits = fits && add(&context, params_of_lists[i].key,
                           s3_param(&r->target.params, params_of_lists[i].name));
    if (!fits) {
        context.len = 0;
        add(&context, CONTEXT_TOO_LONG, s3_slice(""));
    }
    return pairs_slice(&context);
}

void s3_context_describe(struct s3_request *r)
{
    struct bucket_request *q = &r->meta.request;

    q->action = r->route->action;
    q->reads_public = !r->server->config.is_private;
    q->scope = s3_slice(r->key.scope);
    q->key_policy = r->key.policy;
    q->key_made_ms = r->key.made_ms;
    q->is_read_only = r->key.is_read_only;
    q->expected_owner = s3_header(&r->headers, "x-amz-expected-bucket-owner");
    q->bypasses_governance = s3_header_is_true(&r->headers, "x-amz-bypass-governance-retention");
    q->context = gather(r);
}
