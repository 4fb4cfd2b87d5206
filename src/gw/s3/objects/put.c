#include <errno.h>

#include "gw/s3/internal.h"

/*
 * PUT of an object or a part. Its bytes go to a content of their own while they come; the object
 * appears with the last question, and until then nobody knows of them. Little content goes with
 * that question.
 *
 * The first bytes go through the request's own memory. A client that fills it quickly gets
 * buffers, of which many are written at a time, and keeps them as long as it fills them. So one that
 * is slow holds nothing that others need, and one that stops a single buffer. A full piece is hashed,
 * then encrypted in place, and then written.
 */

static const uint64_t SIZE_MAX_OF_PUT = (uint64_t)5 << 30;

enum {
    BLOCK = 4096,
    /* Blocks of zeros in a row that become a hole; fewer cost less when they are written. */
    HOLE_BLOCKS_MIN = 8,
    FAST_BYTES_A_MS = 256,
    PIECE_MS_MAX = 500, /* that a slow one may keep */
};

enum {
    PUT_NEW,
    PUT_BEGINS, /* a content, for what is too large for the last question */
};

/* ---- Before the body ---- */

static enum s3_step judge_size(struct s3_request *r)
{
    struct slice len = s3_header(&r->headers, "content-length");

    if (r->body.is_chunked)
        r->put.size = r->body.chunked.decoded_len;
    else if (s3_header(&r->headers, "transfer-encoding").base != NULL)
        r->put.is_open_ended = true;
    else if (len.base == NULL || !s3_slice_to_u64(len, &r->put.size))
        return s3_refuse(r, S3_MISSING_CONTENT_LENGTH, NULL);
    if (r->put.is_open_ended)
        r->put.size = SIZE_MAX_OF_PUT;
    if (r->put.size > SIZE_MAX_OF_PUT)
        return s3_refuse(r, S3_ENTITY_TOO_LARGE, NULL);
    return S3_GO_ON;
}

enum s3_step s3_put_conditions(struct s3_request *r)
{
    struct bucket_request *q = &r->meta.request;
    struct slice none = s3_header(&r->headers, "if-none-match");
    struct slice match = s3_header(&r->headers, "if-match");

    if (none.base != NULL && !s3_slice_is(none, "*"))
        return s3_refuse(r, S3_NOT_IMPLEMENTED, "On a write, If-None-Match must be *.");
    q->if_absent = none.base != NULL;
    q->if_match_any = s3_slice_is(match, "*");
    q->if_match = match.base != NULL && !q->if_match_any;
    if (q->if_match && !s3_etag_parse(match, &q->match))
        q->match = s3_etag_of_nothing;
    return S3_GO_ON;
}

static bool is_inline(const struct s3_request *r)
{
    return r->put.content.number == 0 || r->put.size == 0;
}

enum s3_step s3_put_begin(struct s3_request *r, uint64_t size)
{
    r->meta.request.object.size = size;
    r->put.begun_ms = s3_clock_ms();
    return s3_ask(r, BUCKET_BEGIN);
}

enum s3_step s3_put_begun(struct s3_request *r)
{
    const struct bucket_reply *reply = &r->meta.reply;
    enum s3_step step = s3_reply_check(r);

    if (step == S3_REFUSED)
        return step;
    r->put.content.number = reply->number;
    r->put.volume = r->key.volume;
    r->put.epoch = r->meta.owner_epoch;
    if (r->meta.request.upload != 0) {
        s3_cipher_load(&r->put.cipher, reply->attrs.cipher);
        step = s3_unlock(r, &r->put.cipher, false);
    } else if (reply->must_encrypt) {
        step = s3_encrypt(r, S3_SSE_S3, NULL);
    }
    if (s3_cipher_mode(&r->put.cipher) != S3_PLAIN)
        r->put.nonce = s3_cipher_nonce();
    return step;
}

/* A part has to learn whether its upload is encrypted, so even a small one asks for a content. */
static enum s3_step admit_data(struct s3_request *r)
{
    const bool may_have_key = r->op == &s3_op_put_part;

    if (r->state == PUT_BEGINS)
        return s3_put_begun(r);
    if (r->put.size <= (may_have_key ? 0 : BUCKET_INLINE_MAX))
        return S3_GO_ON;
    r->state = PUT_BEGINS;
    return s3_put_begin(r, r->put.is_open_ended ? 0 : r->put.size);
}

static enum s3_step put_admit(struct s3_request *r)
{
    if (r->state == PUT_NEW &&
        (judge_size(r) == S3_REFUSED || s3_put_conditions(r) == S3_REFUSED ||
         s3_stored_from_headers(r) == S3_REFUSED || s3_attrs_take_headers(r) == S3_REFUSED))
        return S3_REFUSED;
    return admit_data(r);
}

enum s3_step s3_part_parse(struct s3_request *r)
{
    struct slice part = s3_param(&r->target.params, "partNumber");
    uint64_t number;

    if (s3_upload_parse(r) == S3_REFUSED)
        return S3_REFUSED;
    if (part.base == NULL || !s3_slice_to_u64(part, &number) || number == 0 ||
        number > BUCKET_PARTS_MAX)
        return s3_refuse(r, S3_INVALID_ARGUMENT,
                         "Part number must be an integer between 1 and 10000, inclusive");
    r->meta.request.part = (uint32_t)number;
    return S3_GO_ON;
}

static enum s3_step part_admit(struct s3_request *r)
{
    if (r->state == PUT_NEW && (judge_size(r) == S3_REFUSED || s3_part_parse(r) == S3_REFUSED))
        return S3_REFUSED;
    return admit_data(r);
}

/* ---- The body ---- */

static bool piece_is_free(struct s3_piece *piece)
{
    return !piece->is_moving && piece->buf == NULL;
}

/* Was it written? */
static enum s3_step take_result(struct s3_request *r, struct s3_piece *piece)
{
    int result = piece->result;

    piece->result = 0;
    if (result == 0)
        return S3_GO_ON;
    return s3_refuse(r, s3_status_error(result == -ENOENT || result == -ESTALE ? -EIO : result),
                     NULL);
}

static struct s3_piece *begin_piece(struct s3_request *r)
{
    struct s3_piece *piece = NULL;

    for (uint32_t i = 0; i < S3_DEPTH_MAX && piece == NULL; i++) {
        if (piece_is_free(&r->pieces[i]))
            piece = &r->pieces[i];
    }
    if (piece == NULL || take_result(r, piece) == S3_REFUSED ||
        !s3_piece_take(piece, r->put.is_fast))
        return NULL;
    piece->content = r->put.content.number;
    piece->offset = r->put.content.len;
    piece->len = 0;
    /* So that later ones begin where the objects of the data pool do. */
    uint32_t to_border = S3_BUFFER_SIZE - (uint32_t)(piece->offset % S3_BUFFER_SIZE);
    if (piece->room > to_border)
        piece->room = to_border;
    r->put.filling_ms = s3_clock_ms();
    return piece;
}

size_t s3_put_room(struct s3_request *r)
{
    if (is_inline(r))
        return S3_BUFFER_SIZE;
    if (r->put.filling == NULL && s3_hash_has_room(r))
        r->put.filling = begin_piece(r);
    return r->put.filling != NULL ? r->put.filling->room - r->put.filling->len : 0;
}

/* Bit n: the n-th block is to be written. */
static uint64_t blocks_with_data(const uint8_t *data, uint32_t len)
{
    static const uint8_t zeros[BLOCK];
    uint64_t blocks = 0;
    uint32_t behind = 0; /* the last one with data */

    for (uint32_t n = 0; n * BLOCK < len; n++) {
        uint32_t size = len - n * BLOCK < BLOCK ? len - n * BLOCK : BLOCK;
        if (memcmp(data + n * BLOCK, zeros, size) == 0)
            continue;
        uint32_t first = blocks != 0 && n - behind < HOLE_BLOCKS_MIN ? behind : n;
        for (uint32_t i = first; i <= n; i++)
            blocks |= (uint64_t)1 << i;
        behind = n + 1;
    }
    return blocks;
}

bool s3_put_is_in_vain(const struct s3_request *r)
{
    return r->is_gone || r->error != S3_OK;
}

void s3_put_write(struct s3_piece *piece)
{
    struct s3_request *r = piece->request;

    /* The owner frees its content now, and nobody would free what comes after that. */
    if (r->error == S3_OK && s3_clock_ms() - r->put.begun_ms > (uint64_t)BUCKET_BEGUN_S * 1000)
        s3_refuse(r, S3_REQUEST_TIMEOUT, NULL);
    if (s3_put_is_in_vain(r)) {
        s3_piece_put(piece);
        return;
    }
    s3_cipher_apply(&r->put.cipher, r->put.nonce, piece->offset, piece->buf, piece->len);
    piece->blocks = blocks_with_data(piece->buf, piece->len);
    if (piece->blocks != 0)
        s3_piece_move(piece, CLIENT_WRITE);
    else
        s3_piece_put(piece);
}

static void end_piece(struct s3_request *r)
{
    struct s3_piece *piece = r->put.filling;

    r->put.filling = NULL;
    r->put.content.len += piece->len;
    s3_hash_piece(piece);
}

void s3_put_add(struct s3_request *r, struct slice data)
{
    struct s3_piece *piece = r->put.filling;

    r->received += data.len;
    if (r->body.len > r->put.size) {
        s3_refuse(r, r->put.is_open_ended ? S3_ENTITY_TOO_LARGE : S3_INCOMPLETE_BODY, NULL);
        return;
    }
    if (is_inline(r)) {
        s3_sums_add(&r->body.sums, data.base, data.len);
        memcpy(r->bytes + r->body.len - data.len, data.base, data.len);
        return;
    }
    memcpy(piece->buf + piece->len, data.base, data.len);
    piece->len += (uint32_t)data.len;
    uint64_t took_ms = s3_clock_ms() - r->put.filling_ms;
    bool is_slow = took_ms * FAST_BYTES_A_MS > piece->len;
    if (piece->len < piece->room && !(is_slow && piece->buf != r->own && took_ms > PIECE_MS_MAX))
        return;
    r->put.is_fast = !is_slow;
    end_piece(r);
}

void s3_put_end(struct s3_request *r)
{
    if (r->put.filling != NULL)
        end_piece(r);
}

/* ---- Behind it ---- */

enum s3_step s3_put_flush(struct s3_request *r)
{
    for (uint32_t i = 0; i < S3_DEPTH_MAX; i++) {
        if (r->pieces[i].is_moving)
            return S3_WAIT;
    }
    for (uint32_t i = 0; i < S3_DEPTH_MAX; i++) {
        if (take_result(r, &r->pieces[i]) == S3_REFUSED)
            return S3_REFUSED;
    }
    return S3_GO_ON;
}

static enum s3_step store_sum(struct s3_request *r)
{
    char text[S3_SUM_TEXT_SIZE];

    s3_sum_put(r->put.sum_kind, r->body.digests[r->put.sum_kind], text);
    return s3_stored_add(r, s3_slice(s3_sum_info[r->put.sum_kind].header), s3_slice(text));
}

static void describe(struct s3_request *r)
{
    struct bucket_request *q = &r->meta.request;

    q->object.size = r->put.size;
    memcpy(q->object.etag.md5, r->body.digests[S3_MD5], sizeof(q->object.etag.md5));
    q->object.headers = (struct slice){r->stored, r->stored_len};
    q->contents = &r->put.content;
    q->begun_epoch = r->put.epoch;
    q->contents_count = is_inline(r) ? 0 : 1;
    if (is_inline(r)) {
        s3_cipher_apply(&r->put.cipher, 0, 0, r->bytes, r->put.size);
        q->bytes = (struct slice){r->bytes, r->put.size};
    }
    q->nonce = r->put.nonce;
    if (s3_cipher_mode(&r->put.cipher) != S3_PLAIN)
        q->attrs.cipher = (struct slice){r->put.cipher.stored, S3_CIPHER_STORED};
    if (s3_cipher_mode(&r->put.cipher) == S3_SSE_C) /* listings show it to those without the key */
        check(gnutls_hmac_fast(GNUTLS_MAC_MD5, r->put.cipher.key, S3_CIPHER_KEY,
                               r->body.digests[S3_MD5], sizeof(q->object.etag.md5),
                               q->object.etag.md5) == 0);
}

enum s3_step s3_put_commit(struct s3_request *r, enum bucket_op op)
{
    enum s3_step step;

    if (!r->put.is_committing) {
        step = s3_put_flush(r);
        if (step == S3_GO_ON)
            step = store_sum(r);
    } else if (op == BUCKET_PUT && is_inline(r) && s3_must_encrypt(r)) {
        step = s3_encrypt(r, S3_SSE_S3, NULL);
    } else {
        /* A refusal took nothing; nor did a cancelled call. Without an answer, nobody knows. */
        r->put.is_given = !is_inline(r) && (r->meta.result != 0 ? r->meta.result != -EINTR
                                                                : r->meta.reply.status == 0);
        return s3_reply_check(r);
    }
    if (step != S3_GO_ON)
        return step;
    describe(r);
    r->put.is_committing = true;
    return s3_ask(r, op);
}

static enum s3_step appear(struct s3_request *r, enum bucket_op op)
{
    const enum s3_step step = s3_put_commit(r, op);

    if (step != S3_GO_ON)
        return step;
    s3_answer_empty(r, 200);
    s3_answer_etag(r, &r->meta.request.object.etag);
    s3_answer_sum(r, r->put.sum_kind, r->body.digests[r->put.sum_kind]);
    if (op == BUCKET_PUT)
        s3_answer_header(r, "x-amz-checksum-type", "FULL_OBJECT");
    return S3_GO_ON;
}

static enum s3_step put_run(struct s3_request *r)
{
    return appear(r, BUCKET_PUT);
}

static enum s3_step part_run(struct s3_request *r)
{
    return appear(r, BUCKET_PART_PUT);
}

const struct s3_op s3_op_put = {
    .kind = S3_KIND_PUT, .body = S3_BODY_DATA, .admit = put_admit, .run = put_run};

const struct s3_op s3_op_put_part = {
    .kind = S3_KIND_PUT, .body = S3_BODY_DATA, .admit = part_admit, .run = part_run};
