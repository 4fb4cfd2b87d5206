/*
 * NVMe/TCP's protocol data units as bytes. Pure.
 *
 *     u8 type  u8 flags  u8 header length  u8 data offset  u32 total length
 *     the rest of the header  [u32 header digest]  [padding]  [data  [u32 data digest]]
 *
 * A digest is a CRC-32C. The first exchange, ICReq and ICResp, decides which digests are used.
 */

#ifndef GW_NVME_PDU_H
#define GW_NVME_PDU_H

#include <stdbool.h>
#include <stdint.h>

enum nvme_pdu_type {
    NVME_PDU_IC_REQUEST = 0,
    NVME_PDU_IC_RESPONSE = 1,
    NVME_PDU_C2H_TERMINATE = 3,
    NVME_PDU_COMMAND = 4,
    NVME_PDU_RESPONSE = 5,
    NVME_PDU_H2C_DATA = 6,
    NVME_PDU_C2H_DATA = 7,
    NVME_PDU_R2T = 9,
};

enum {
    NVME_PDU_COMMON_SIZE = 8,
    NVME_PDU_SHORT_SIZE = 24, /* all headers but the next two */
    NVME_PDU_COMMAND_SIZE = 72,
    NVME_PDU_IC_SIZE = 128,
    NVME_PDU_PUT_MAX = 128, /* the most that a put function writes */
    NVME_DIGEST_SIZE = 4,
};

/* The status of a termination request. */
enum nvme_fatal {
    NVME_FATAL_NONE,
    NVME_FATAL_HEADER,
    NVME_FATAL_SEQUENCE,
    NVME_FATAL_HEADER_DIGEST,
    NVME_FATAL_DATA_RANGE,
    NVME_FATAL_DATA_LIMIT,
    NVME_FATAL_UNSUPPORTED,
};

/* What the host asked for in its ICReq. */
struct nvme_framing {
    bool has_header_digest, has_data_digest;
    uint32_t alignment; /* of the data in our PDUs */
};

struct nvme_pdu {
    enum nvme_pdu_type type;
    const uint8_t *fields; /* after the common header; of a command, its SQE */
    uint32_t header_len;   /* with digest and padding; 0: it has not all arrived */
    uint32_t data_len, len;
};

/* A part of a command's data, as H2CData, C2HData and R2T name it. */
struct nvme_transfer {
    uint16_t cid, tag;
    uint32_t offset, len;
};

struct nvme_completion {
    uint64_t result;
    uint16_t head, qid, cid, status;
};

/* Reads the header of a host's PDU from the `len` bytes that have arrived. */
enum nvme_fatal nvme_pdu_parse(const struct nvme_framing *f, const uint8_t *p, uint32_t len,
                               struct nvme_pdu *out);
enum nvme_fatal nvme_pdu_get_framing(const struct nvme_pdu *ic_request, struct nvme_framing *out);
struct nvme_transfer nvme_pdu_get_transfer(const struct nvme_pdu *data);
/* The status for a command that is to move `len` bytes: does its data pointer say so? */
uint16_t nvme_pdu_check_sgl(const struct nvme_pdu *command, uint32_t len, bool is_to_host);

/* Each returns the number of bytes that it wrote. */
uint32_t nvme_pdu_put_ic_response(uint8_t *p, const struct nvme_framing *f, uint32_t data_max);
uint32_t nvme_pdu_put_terminate(uint8_t *p, enum nvme_fatal why);
uint32_t nvme_pdu_put_response(uint8_t *p, const struct nvme_framing *f,
                               const struct nvme_completion *c);
uint32_t nvme_pdu_put_r2t(uint8_t *p, const struct nvme_framing *f, struct nvme_transfer t);
/* The data and its digest are to follow. */
uint32_t nvme_pdu_put_data(uint8_t *p, const struct nvme_framing *f, struct nvme_transfer t,
                           bool is_last);

#endif /* GW_NVME_PDU_H */
