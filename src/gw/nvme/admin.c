/* Commands on the admin queue. All complete at once, except for the Asynchronous Event Request. */

#include "gw/nvme/internal.h"

enum { CSTS_READY = 1, CSTS_SHUT_DOWN = 2 << 2, READY_TIMEOUT = 30 /* in units of 500 ms */ };

static uint16_t admin_get_property(const struct nvme_controller *c, uint32_t property,
                                   uint64_t *out)
{
    const uint64_t contiguous_queues = 1 << 16, nvm_command_set = UINT64_C(1) << 37;

    switch (property) {
    case NVME_CAP:
        *out = nvm_command_set | READY_TIMEOUT << 24 | contiguous_queues | (NVME_DEPTH_MAX - 1);
        return NVME_OK;
    case NVME_VS:
        *out = NVME_VERSION;
        return NVME_OK;
    case NVME_CC:
        *out = c->configuration;
        return NVME_OK;
    case NVME_CSTS:
        *out = (c->configuration & NVME_CC_ENABLE) != 0 ? CSTS_READY : 0;
        *out |= (c->configuration & NVME_CC_SHUTDOWN) != 0 ? CSTS_SHUT_DOWN : 0;
        return NVME_OK;
    default:
        return NVME_INVALID_FIELD;
    }
}

/* After a reset or a shutdown the host connects anew. */
static uint16_t admin_set_property(struct nvme_controller *c, uint32_t property, uint32_t value)
{
    if (property != NVME_CC)
        return NVME_INVALID_FIELD;
    if ((value & NVME_CC_SHUTDOWN) != 0)
        c->session.exit = SESSION_EXIT_ORDERLY;
    if ((value & NVME_CC_SHUTDOWN) != 0 || (c->configuration & ~value & NVME_CC_ENABLE) != 0)
        nvme_controller_retire(c);
    c->configuration = value;
    return NVME_OK;
}

static uint16_t admin_fabrics(struct nvme_controller *c, const uint8_t *sqe, uint64_t *out)
{
    switch (sqe[SQE_FCTYPE]) {
    case NVME_PROPERTY_GET:
        return admin_get_property(c, get_u32(sqe + SQE_CDW11), out);
    case NVME_PROPERTY_SET:
        return admin_set_property(c, get_u32(sqe + SQE_CDW11), get_u32(sqe + SQE_CDW12));
    case NVME_CONNECT:
        return NVME_SEQUENCE_ERROR;
    default:
        return NVME_INVALID_OPCODE;
    }
}

static uint16_t admin_get_feature(const struct nvme_controller *c, uint8_t feature, uint64_t *out)
{
    switch (feature) {
    case NVME_FEATURE_QUEUES:
        *out = (NVME_IO_QUEUES_MAX - 1) << 16 | (NVME_IO_QUEUES_MAX - 1);
        return NVME_OK;
    case NVME_FEATURE_EVENTS:
        *out = c->events_enabled;
        return NVME_OK;
    case NVME_FEATURE_KEEP_ALIVE:
        *out = c->keep_alive_ms;
        return NVME_OK;
    case NVME_FEATURE_ARBITRATION:
    case NVME_FEATURE_POWER:
    case NVME_FEATURE_TEMPERATURE:
    case NVME_FEATURE_ERROR_RECOVERY:
    case NVME_FEATURE_ATOMICITY:
        return NVME_OK; /* mandatory, and always 0 */
    default:
        return NVME_INVALID_FIELD;
    }
}

static uint16_t admin_set_feature(struct nvme_controller *c, const uint8_t *sqe, uint64_t *out)
{
    const uint8_t feature = sqe[SQE_CDW10];

    if (feature == NVME_FEATURE_EVENTS)
        c->events_enabled = get_u32(sqe + SQE_CDW11);
    else if (feature == NVME_FEATURE_KEEP_ALIVE)
        c->keep_alive_ms = get_u32(sqe + SQE_CDW11);
    else if (feature != NVME_FEATURE_QUEUES)
        return NVME_INVALID_FIELD;
    return admin_get_feature(c, feature, out);
}

/* Identify and Get Log Page. */
static uint16_t admin_read(struct nvme_request *r, const struct nvme_pdu *pdu)
{
    struct nvme_queue *q = r->queue;
    const uint8_t *sqe = pdu->fields;
    const bool is_identify = r->opcode == NVME_IDENTIFY;
    const uint64_t len =
        is_identify ? NVME_PAGE_SIZE : (get_u32(sqe + SQE_CDW10 + 2) + UINT64_C(1)) * 4;

    if (len > GW_BLOCK_LARGE)
        return NVME_INVALID_FIELD;
    const uint16_t status = nvme_pdu_check_sgl(pdu, (uint32_t)len, true);
    if (status != NVME_OK)
        return status;
    uint8_t *page = nvme_request_page(r, (uint32_t)len);
    return is_identify ? nvme_identify(q->controller, sqe, page)
                       : nvme_log_read(q->controller, sqe, page, r->len);
}

static uint16_t admin_dispatch(struct nvme_request *r, const struct nvme_pdu *pdu)
{
    struct nvme_controller *c = r->queue->controller;
    const uint8_t *sqe = pdu->fields;

    if (r->opcode == NVME_FABRICS)
        return admin_fabrics(c, sqe, &r->result);
    if ((c->configuration & NVME_CC_ENABLE) == 0)
        return NVME_SEQUENCE_ERROR;
    switch (r->opcode) {
    case NVME_IDENTIFY:
    case NVME_GET_LOG_PAGE:
        return admin_read(r, pdu);
    case NVME_GET_FEATURES:
        return admin_get_feature(c, sqe[SQE_CDW10], &r->result);
    case NVME_SET_FEATURES:
        return admin_set_feature(c, sqe, &r->result);
    case NVME_ABORT:
        r->result = 1; /* not aborted: what the OSDs have been sent cannot be recalled */
        return NVME_OK;
    case NVME_ASYNC_EVENT:
        if (c->event_request != NULL)
            return NVME_TOO_MANY_EVENT_REQUESTS;
        c->event_request = r;
        return NVME_OK;
    case NVME_KEEP_ALIVE:
        return NVME_OK;
    default:
        return NVME_INVALID_OPCODE;
    }
}

void nvme_admin_execute(struct nvme_request *r, const struct nvme_pdu *pdu)
{
    r->status = admin_dispatch(r, pdu);
    if (r == r->queue->controller->event_request)
        nvme_queue_wake(r->queue); /* an event may be pending */
    else
        nvme_request_reply(r);
}
