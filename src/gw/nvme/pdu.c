#include "gw/nvme/pdu.h"

#include "base/bytes.h"
#include "base/crc32c.h"
#include "gw/nvme/command.h"

enum { FLAG_HEADER_DIGEST = 1, FLAG_DATA_DIGEST = 2, FLAG_LAST = 4, HPDA_MAX = 31 };

static uint32_t digest_size(bool is_used)
{
    return is_used ? NVME_DIGEST_SIZE : 0;
}

static uint8_t digest_flags(const struct nvme_framing *f, bool has_data)
{
    return (uint8_t)((f->has_header_digest ? FLAG_HEADER_DIGEST : 0) |
                     (f->has_data_digest && has_data ? FLAG_DATA_DIGEST : 0));
}

/* ---- From the host ---- */

static bool is_header_size(uint8_t type, uint8_t size)
{
    return (type == NVME_PDU_COMMAND && size == NVME_PDU_COMMAND_SIZE) ||
           (type == NVME_PDU_H2C_DATA && size == NVME_PDU_SHORT_SIZE) ||
           (type == NVME_PDU_IC_REQUEST && size == NVME_PDU_IC_SIZE);
}

enum nvme_fatal nvme_pdu_parse(const struct nvme_framing *f, const uint8_t *p, uint32_t len,
                               struct nvme_pdu *out)
{
    *out = (struct nvme_pdu){.header_len = 0};
    if (len < NVME_PDU_COMMON_SIZE)
        return NVME_FATAL_NONE;

    const uint8_t type = p[0], flags = p[1], size = p[2], data_offset = p[3];
    const uint32_t total = get_u32(p + 4), bare = size + digest_size(f->has_header_digest);
    const bool has_data = total != bare;
    const uint32_t header_len = has_data ? data_offset : bare;
    const uint32_t overhead = header_len + digest_size(has_data && f->has_data_digest);

    if (!is_header_size(type, size) || header_len < bare || (has_data && total <= overhead) ||
        (flags & (FLAG_HEADER_DIGEST | FLAG_DATA_DIGEST)) != digest_flags(f, has_data))
        return NVME_FATAL_HEADER;
    if (len < header_len)
        return NVME_FATAL_NONE;
    if (f->has_header_digest && get_u32(p + size) != crc32c(0, p, size))
        return NVME_FATAL_HEADER_DIGEST;
    *out = (struct nvme_pdu){.type = (enum nvme_pdu_type)type,
                             .fields = p + NVME_PDU_COMMON_SIZE,
                             .header_len = header_len,
                             .data_len = total - overhead,
                             .len = total};
    return NVME_FATAL_NONE;
}

enum nvme_fatal nvme_pdu_get_framing(const struct nvme_pdu *ic_request, struct nvme_framing *out)
{
    const uint16_t version = get_u16(ic_request->fields);
    const uint8_t hpda = ic_request->fields[2], digests = ic_request->fields[3];

    if (ic_request->data_len != 0 || hpda > HPDA_MAX)
        return NVME_FATAL_HEADER;
    *out = (struct nvme_framing){.has_header_digest = (digests & FLAG_HEADER_DIGEST) != 0,
                                 .has_data_digest = (digests & FLAG_DATA_DIGEST) != 0,
                                 .alignment = (hpda + 1u) * 4};
    return version == 0 ? NVME_FATAL_NONE : NVME_FATAL_UNSUPPORTED;
}

struct nvme_transfer nvme_pdu_get_transfer(const struct nvme_pdu *data)
{
    const uint8_t *p = data->fields;

    return (struct nvme_transfer){get_u16(p), get_u16(p + 2), get_u32(p + 4), get_u32(p + 8)};
}

uint16_t nvme_pdu_check_sgl(const struct nvme_pdu *command, uint32_t len, bool is_to_host)
{
    const uint8_t *sqe = command->fields;
    const bool is_in_capsule = sqe[SQE_SGL_TYPE] == NVME_SGL_IN_CAPSULE && !is_to_host;

    if (len == 0)
        return command->data_len == 0 ? NVME_OK : NVME_INVALID_SGL_LENGTH;
    if (!is_in_capsule && sqe[SQE_SGL_TYPE] != NVME_SGL_TRANSPORT)
        return NVME_INVALID_SGL_TYPE;
    if (is_in_capsule && get_u64(sqe + SQE_SGL_OFFSET) != 0)
        return NVME_INVALID_SGL_OFFSET;
    if (get_u32(sqe + SQE_SGL_LEN) != len || command->data_len != (is_in_capsule ? len : 0))
        return NVME_INVALID_SGL_LENGTH;
    return NVME_OK;
}

/* ---- To the host ---- */

/* For the PDUs that never have a digest. */
static uint32_t put_plain_header(uint8_t *p, enum nvme_pdu_type type, uint8_t size)
{
    memset(p, 0, size);
    p[0] = (uint8_t)type;
    p[2] = size;
    put_u32(p + 4, size);
    return size;
}

/* Adds the common header, the digest and the padding to the fields that are already there. */
static uint32_t finish_header(uint8_t *p, const struct nvme_framing *f, enum nvme_pdu_type type,
                              uint8_t flags, uint32_t data_len)
{
    const bool has_data = data_len > 0;
    uint32_t len = NVME_PDU_SHORT_SIZE + digest_size(f->has_header_digest);

    while (has_data && len % f->alignment != 0)
        p[len++] = 0;
    p[0] = (uint8_t)type;
    p[1] = flags | digest_flags(f, has_data);
    p[2] = NVME_PDU_SHORT_SIZE;
    p[3] = has_data ? (uint8_t)len : 0;
    put_u32(p + 4, len + data_len + digest_size(has_data && f->has_data_digest));
    if (f->has_header_digest)
        put_u32(p + NVME_PDU_SHORT_SIZE, crc32c(0, p, NVME_PDU_SHORT_SIZE));
    return len;
}

static void put_transfer(uint8_t *p, struct nvme_transfer t)
{
    put_u16(p + 8, t.cid);
    put_u16(p + 10, t.tag);
    put_u32(p + 12, t.offset);
    put_u32(p + 16, t.len);
    put_u32(p + 20, 0);
}

uint32_t nvme_pdu_put_ic_response(uint8_t *p, const struct nvme_framing *f, uint32_t data_max)
{
    const uint32_t len = put_plain_header(p, NVME_PDU_IC_RESPONSE, NVME_PDU_IC_SIZE);

    p[11] = digest_flags(f, true);
    put_u32(p + 12, data_max);
    return len;
}

uint32_t nvme_pdu_put_terminate(uint8_t *p, enum nvme_fatal why)
{
    const uint32_t len = put_plain_header(p, NVME_PDU_C2H_TERMINATE, NVME_PDU_SHORT_SIZE);

    put_u16(p + 8, (uint16_t)why);
    return len;
}

uint32_t nvme_pdu_put_response(uint8_t *p, const struct nvme_framing *f,
                               const struct nvme_completion *c)
{
    put_u64(p + 8, c->result);
    put_u16(p + 16, c->head);
    put_u16(p + 18, c->qid);
    put_u16(p + 20, c->cid);
    put_u16(p + 22, (uint16_t)(c->status << 1));
    return finish_header(p, f, NVME_PDU_RESPONSE, 0, 0);
}

uint32_t nvme_pdu_put_r2t(uint8_t *p, const struct nvme_framing *f, struct nvme_transfer t)
{
    put_transfer(p, t);
    return finish_header(p, f, NVME_PDU_R2T, 0, 0);
}

uint32_t nvme_pdu_put_data(uint8_t *p, const struct nvme_framing *f, struct nvme_transfer t,
                           bool is_last)
{
    put_transfer(p, t);
    return finish_header(p, f, NVME_PDU_C2H_DATA, is_last ? FLAG_LAST : 0, t.len);
}
