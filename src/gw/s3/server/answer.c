#include <stdio.h>
#include <stdlib.h>

#include "gw/s3/internal.h"

struct slice s3_slice(const char *text)
{
    return (struct slice){text, strlen(text)};
}

enum s3_step s3_refuse(struct s3_request *r, enum s3_error error, const char *detail)
{
    r->error = error;
    r->error_detail = detail;
    return S3_REFUSED;
}

void s3_answer_header(struct s3_request *r, const char *name, const char *value)
{
    /* Refuses what would break the header: then it is missing. */
    (void)MHD_add_response_header(r->response, name, value);
}

/* A response takes the place of an earlier one, which nobody has seen. */
static void respond(struct s3_request *r, unsigned status, struct MHD_Response *response)
{
    check(response != NULL);
    if (r->response != NULL)
        MHD_destroy_response(r->response);
    r->response = response;
    r->status = status;
    s3_answer_header(r, "x-amz-request-id", r->id);
    s3_answer_header(r, "Server", "Skerry");
    s3_cors_answer(r);
    if (r->error == S3_OK || r->found.is_marker)
        s3_answer_version(r);
    if (r->error == S3_OK)
        s3_answer_encryption(r, &r->put.cipher);
}

enum s3_step s3_answer_empty(struct s3_request *r, unsigned status)
{
    respond(r, status, MHD_create_response_from_buffer(0, NULL, MHD_RESPMEM_PERSISTENT));
    return S3_GO_ON;
}

static void answer_text(struct s3_request *r, unsigned status, char *text, size_t len)
{
    respond(r, status, MHD_create_response_from_buffer(len, text, MHD_RESPMEM_MUST_FREE));
    s3_answer_header(r, "Content-Type", "application/xml");
}

enum s3_step s3_answer_xml(struct s3_request *r, struct s3_xml_out *out, const char *root)
{
    size_t len;
    char *text = s3_xml_out_take(out, root, &len);

    if (text == NULL)
        return s3_refuse(r, S3_INTERNAL_ERROR, "The response is too long.");
    answer_text(r, 200, text, len);
    if (r->is_authenticated && r->server->config.cluster[0] != '\0')
        s3_answer_header(r, S3_CLUSTER_HEADER, r->server->config.cluster);
    return S3_GO_ON;
}

void s3_answer_data(struct s3_request *r, unsigned status, struct MHD_Response *response)
{
    respond(r, status, response);
}

void s3_answer_etag(struct s3_request *r, const struct bucket_etag *etag)
{
    char text[S3_ETAG_SIZE];

    s3_etag_put(etag, text);
    s3_answer_header(r, "ETag", text);
}

void s3_answer_sum(struct s3_request *r, enum s3_sum_kind kind, const uint8_t digest[S3_SUM_MAX])
{
    char text[S3_SUM_TEXT_SIZE];

    s3_sum_put(kind, digest, text);
    s3_answer_header(r, s3_sum_info[kind].header, text);
}

void s3_answer_error(struct s3_request *r)
{
    size_t len;
    const char *end = strchr(r->uri, '?');
    struct slice resource = {r->uri, end != NULL ? (size_t)(end - r->uri) : strlen(r->uri)};
    char *text = s3_xml_error(r->error, r->error_detail, resource, r->id, &len);

    answer_text(r, s3_error_text(r->error)->status, text, len);
    if (r->error == S3_INVALID_RANGE && r->op->kind == S3_KIND_GET) {
        char range[32];
        snprintf(range, sizeof(range), "bytes */%llu", (unsigned long long)r->get.object.size);
        s3_answer_header(r, "Content-Range", range);
    }
    if (r->error == S3_SLOW_DOWN || r->error == S3_SERVICE_UNAVAILABLE)
        s3_answer_header(r, "Retry-After", "1");
    if (r->phase == S3_PHASE_HEAD && r->has_body)
        s3_answer_header(r, "Connection", "close"); /* what comes next may be that body */
}
