/* What the owner of the buckets is told about a request, so that it can decide on access. */

#include <arpa/inet.h>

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
    AMZ("copy-source"),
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
    q->is_read_only = r->key.is_read_only;
    q->expected_owner = s3_header(&r->headers, "x-amz-expected-bucket-owner");
    q->bypasses_governance = s3_header_is_true(&r->headers, "x-amz-bypass-governance-retention");
    q->context = gather(r);
}
