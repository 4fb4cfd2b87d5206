#include <stdlib.h>

#include "base/pool.h"
#include "gw/s3/internal.h"

/* DeleteObject and DeleteObjects. Many are asked for together, so that the owner writes them in one
 * transaction. */

enum { NEW, ASKED };
enum {
    TOGETHER = 32,
    MEMORY = 2 * BUCKET_KEY_MAX + BUCKET_CONTEXT_MAX + BUCKET_KEY_POLICY_MAX + 2048
};

/* What was done is told, whatever the keys are: of each its name, a code and a sentence. */
enum { ANSWER_MAX = (S3_DELETE_MAX + 1) * (2 * S3_XML_BYTE_MAX * BUCKET_KEY_MAX + 512) };

static enum s3_step delete_run(struct s3_request *r)
{
    if (r->state == NEW) {
        if (s3_put_conditions(r) == S3_REFUSED)
            return S3_REFUSED;
        r->state = ASKED;
        return s3_ask(r, BUCKET_REMOVE);
    }
    return s3_reply_check(r) == S3_REFUSED ? S3_REFUSED : s3_answer_empty(r, 204);
}

/* ---- Many ---- */

struct delete_many {
    uint32_t next, asked; /* of the keys that the body names; of those that are being asked for */
    enum s3_error errors[S3_DELETE_MAX];
    uint64_t markers[S3_DELETE_MAX]; /* the delete marker that was created or removed, or 0 */
    uint32_t keys[TOGETHER];
    struct s3_meta metas[TOGETHER];
    uint8_t memory[TOGETHER][MEMORY];
};

static void prepare(struct s3_request *r, struct delete_many *d, uint32_t number, uint64_t version)
{
    const struct s3_xml_key *k = &r->body.said->keys[number];
    struct s3_meta *m = &d->metas[d->asked];

    d->keys[d->asked] = number;
    m->memory = d->memory[d->asked++];
    m->memory_size = MEMORY;
    m->changes = true;
    m->request = r->meta.request;
    m->request.op = BUCKET_REMOVE;
    m->request.user = s3_slice(r->key.user);
    m->request.key = k->key;
    m->request.version = version;
    m->request.if_match = k->has_etag && !k->is_any;
    m->request.if_match_any = k->is_any;
    m->request.match = k->etag;
}

/* S3_GO_ON: none is left. */
static enum s3_step ask_next(struct s3_request *r, struct delete_many *d)
{
    const struct s3_xml_said *said = r->body.said;

    for (d->asked = 0; d->next < said->count && d->asked < TOGETHER; d->next++) {
        const struct s3_xml_key *k = &said->keys[d->next];
        uint64_t version = 0;
        if (k->version.len > 0)
            d->errors[d->next] =
                s3_version_parse(k->version, &version) ? S3_OK : S3_NO_SUCH_VERSION;
        if (d->errors[d->next] == S3_OK)
            prepare(r, d, d->next, version);
    }
    return d->asked == 0 ? S3_GO_ON : s3_ask_many(r, d->metas, d->asked);
}

/* What is wrong with one key refuses nothing. */
static enum s3_step take(struct s3_request *r, struct delete_many *d)
{
    for (uint32_t i = 0; i < d->asked; i++) {
        const struct s3_meta *m = &d->metas[i];
        enum s3_error error = m->result != 0         ? S3_INTERNAL_ERROR
                              : m->reply.status != 0 ? s3_status_error(m->reply.status)
                                                     : S3_OK;
        s3_audit_key(r, &r->body.said->keys[d->keys[i]], error);
        if (error == S3_NO_SUCH_BUCKET || error == S3_INVALID_ACCESS_KEY_ID ||
            error == S3_CLIENT_GONE)
            return s3_refuse(r, error, NULL);
        d->errors[d->keys[i]] = error;
        d->markers[d->keys[i]] = error == S3_OK && m->reply.is_marker ? m->reply.version : 0;
    }
    return S3_GO_ON;
}

static enum s3_step answer(struct s3_request *r, const struct delete_many *d)
{
    const struct s3_xml_said *said = r->body.said;
    struct s3_xml_out out;

    s3_xml_out_init(&out, ANSWER_MAX, "DeleteResult");
    for (uint32_t i = 0; i < said->count; i++) {
        enum s3_error error = d->errors[i];
        if (error == S3_OK && said->is_quiet)
            continue;
        s3_xml_begin(&out, error == S3_OK ? "Deleted" : "Error");
        s3_xml_put(&out, "Key", said->keys[i].key);
        if (said->keys[i].version.len > 0)
            s3_xml_put(&out, "VersionId", said->keys[i].version);
        if (d->markers[i] != 0) {
            char id[S3_ID_SIZE];
            s3_xml_put_bool(&out, "DeleteMarker", true);
            s3_xml_put_str(&out, "DeleteMarkerVersionId", s3_version_text(d->markers[i], id));
        }
        if (error != S3_OK) {
            s3_xml_put_str(&out, "Code", s3_error_text(error)->code);
            s3_xml_put_str(&out, "Message", s3_error_text(error)->message);
        }
        s3_xml_finish(&out, error == S3_OK ? "Deleted" : "Error");
    }
    return s3_answer_xml(r, &out, "DeleteResult");
}

static enum s3_step delete_many_run(struct s3_request *r)
{
    struct delete_many *d = r->more;

    if (r->state == NEW) {
        r->more = d = mem_zalloc(sizeof(*d));
        r->state = ASKED;
    } else if (take(r, d) == S3_REFUSED) {
        return S3_REFUSED;
    }
    return ask_next(r, d) == S3_WAIT ? S3_WAIT : answer(r, d);
}

static void delete_many_end(struct s3_request *r)
{
    free(r->more);
}

const struct s3_op s3_op_delete = {.kind = S3_KIND_DELETE, .run = delete_run};
const struct s3_op s3_op_delete_many = {.kind = S3_KIND_DELETE,
                                        .body = S3_BODY_XML,
                                        .xml = S3_XML_DELETE,
                                        .run = delete_many_run,
                                        .end = delete_many_end};
