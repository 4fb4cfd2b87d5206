/*
 * The virtio-blk device (VIRTIO 1.x, section 5.2): the features and configuration that a guest
 * sees, and the parsing of its requests. Pure, and fuzzed.
 */

#ifndef GW_VHOST_BLOCK_H
#define GW_VHOST_BLOCK_H

#include <linux/virtio_blk.h>

#include "gw/vhost/ring.h"

struct vhost_terms {
    uint64_t size;
    bool is_read_only;
};

uint64_t vhost_block_features(const struct vhost_terms *t);
void vhost_block_config(const struct vhost_terms *t, struct virtio_blk_config *out);

enum vhost_command_kind {
    VHOST_READ,
    VHOST_WRITE,
    VHOST_FLUSH,
    VHOST_DISCARD,
    VHOST_ZEROES,
    VHOST_ID,
    VHOST_REFUSED, /* `status` says how */
};

struct vhost_command {
    enum vhost_command_kind kind;
    uint64_t offset, len;
    uint8_t *status;   /* where the guest wants to read it */
    uint8_t refusal;   /* VIRTIO_BLK_S_… */
    struct iovec *iov; /* in the chain: the data */
    uint32_t iov_count;
};

/* 0; -EPROTO: it is no request, as *why says. The chain's segments are cut to the data. */
int vhost_command_parse(struct vhost_chain *c, const struct vhost_terms *t,
                        struct vhost_command *out, const char **why);

#endif /* GW_VHOST_BLOCK_H */
