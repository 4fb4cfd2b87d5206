/*
 * The messages of vhost-user, as QEMU specifies them (docs/interop/vhost-user.rst): a header of
 * three integers, then the payload. Integers are in the host's byte order. Pure, and fuzzed.
 */

#ifndef GW_VHOST_PROTO_H
#define GW_VHOST_PROTO_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum vhost_message_kind {
    VHOST_GET_FEATURES = 1,
    VHOST_SET_FEATURES = 2,
    VHOST_SET_OWNER = 3,
    VHOST_RESET_OWNER = 4,
    VHOST_SET_MEM_TABLE = 5,
    VHOST_SET_VRING_NUM = 8,
    VHOST_SET_VRING_ADDR = 9,
    VHOST_SET_VRING_BASE = 10,
    VHOST_GET_VRING_BASE = 11,
    VHOST_SET_VRING_KICK = 12,
    VHOST_SET_VRING_CALL = 13,
    VHOST_SET_VRING_ERR = 14,
    VHOST_GET_PROTOCOL_FEATURES = 15,
    VHOST_SET_PROTOCOL_FEATURES = 16,
    VHOST_GET_QUEUE_NUM = 17,
    VHOST_SET_VRING_ENABLE = 18,
    VHOST_SET_BACKEND_REQ_FD = 21,
    VHOST_GET_CONFIG = 24,
    VHOST_SET_CONFIG = 25,
    VHOST_GET_INFLIGHT_FD = 31,
    VHOST_SET_INFLIGHT_FD = 32,
    VHOST_GET_MAX_MEM_SLOTS = 36,
    VHOST_ADD_MEM_REG = 37,
    VHOST_REM_MEM_REG = 38,
};

/* What we ask of the other side, on the socket that it gives us for that. */
enum { VHOST_BACKEND_CONFIG_CHANGE = 2 };

enum vhost_protocol_feature {
    VHOST_PROTOCOL_MQ = 1 << 0,
    VHOST_PROTOCOL_REPLY_ACK = 1 << 3,
    VHOST_PROTOCOL_BACKEND_REQ = 1 << 5,
    VHOST_PROTOCOL_CONFIG = 1 << 9,
    VHOST_PROTOCOL_INFLIGHT = 1 << 12,
    VHOST_PROTOCOL_MEM_SLOTS = 1 << 15,
};

#define VHOST_FEATURE_PROTOCOL (1ull << 30) /* among those of the device */

enum {
    VHOST_HEAD_SIZE = 12,
    VHOST_TABLE_MAX = 8,    /* regions of one SET_MEM_TABLE */
    VHOST_CONFIG_MAX = 256, /* bytes of a device's configuration */
    VHOST_PAYLOAD_MAX = 12 + VHOST_CONFIG_MAX,
};

/* As on the wire. */
struct vhost_entry {
    uint64_t guest, size, user, offset;
};

struct vhost_message {
    enum vhost_message_kind request;
    uint32_t size; /* of the payload */
    bool wants_reply;
    union {
        uint64_t number;
        struct {
            uint32_t queue, value;
        } ring;
        struct {
            uint32_t queue, flags;
            uint64_t desc, used, avail, log;
        } address;
        struct {
            uint32_t count, unused;
            struct vhost_entry entries[VHOST_TABLE_MAX];
        } table;
        struct {
            uint64_t unused;
            struct vhost_entry entry;
        } region;
        struct {
            uint32_t offset, size, flags;
            uint8_t bytes[VHOST_CONFIG_MAX];
        } config;
        struct {
            uint64_t size, offset;
            uint16_t queues, queue_size;
        } inflight;
        uint8_t payload[VHOST_PAYLOAD_MAX];
    };
};

/* Of the messages that carry a bell, in `number`. */
enum { VHOST_BELL_QUEUE = 0xff, VHOST_BELL_NONE = 0x100 };

/* 0; -EPROTO: it is no head of a message that we know. Its payload has out->size bytes. */
int vhost_message_begin(struct vhost_message *out, const uint8_t head[VHOST_HEAD_SIZE]);

/* The payload is there: are it and the descriptors that came along what this message has? */
bool vhost_message_is_good(const struct vhost_message *m, uint32_t fds_count);

/* The head of a reply, or of a request of ours. */
void vhost_head_put(uint8_t head[VHOST_HEAD_SIZE], uint32_t request, bool is_reply, uint32_t size);

#endif /* GW_VHOST_PROTO_H */
