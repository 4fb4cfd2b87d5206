#include "gw/vhost/block.h"

#include <errno.h>
#include <string.h>

#include "base/check.h"

enum {
    SECTOR = 512,
    BLOCK = 4096, /* written without reading it first */
    OBJECT = 128 << 10,
    ZEROES_MAX = 4 << 20, /* sectors of one request: 2 GiB */
};

uint64_t vhost_block_features(const struct vhost_terms *t)
{
    const uint64_t changes = 1ull << VIRTIO_BLK_F_DISCARD | 1ull << VIRTIO_BLK_F_WRITE_ZEROES;

    return 1ull << VIRTIO_BLK_F_SEG_MAX | 1ull << VIRTIO_BLK_F_BLK_SIZE |
           1ull << VIRTIO_BLK_F_TOPOLOGY | 1ull << VIRTIO_BLK_F_FLUSH | 1ull << VIRTIO_BLK_F_MQ |
           (t->is_read_only ? 1ull << VIRTIO_BLK_F_RO : changes);
}

void vhost_block_config(const struct vhost_terms *t, struct virtio_blk_config *out)
{
    *out = (struct virtio_blk_config){
        .capacity = t->size / SECTOR,
        .seg_max = VHOST_SEGMENTS,
        .blk_size = SECTOR,
        .physical_block_exp = 3,
        .min_io_size = BLOCK / SECTOR,
        .opt_io_size = OBJECT / SECTOR,
        .num_queues = VHOST_QUEUES_MAX,
        .max_discard_sectors = ZEROES_MAX,
        .max_discard_seg = 1,
        .discard_sector_alignment = BLOCK / SECTOR,
        .max_write_zeroes_sectors = ZEROES_MAX,
        .max_write_zeroes_seg = 1,
        .write_zeroes_may_unmap = 1,
    };
}

/* ---- Requests ---- */

/* The first `len` bytes, however they are cut. False: there are not so many. */
static bool take_front(struct iovec **iov, uint32_t *count, void *to, size_t len)
{
    while (len > 0 && *count > 0) {
        const size_t part = (*iov)->iov_len < len ? (*iov)->iov_len : len;
        memcpy(to, (*iov)->iov_base, part);
        to = (uint8_t *)to + part;
        len -= part;
        (*iov)->iov_base = (uint8_t *)(*iov)->iov_base + part;
        (*iov)->iov_len -= part;
        if ((*iov)->iov_len > 0)
            break;
        ++*iov;
        --*count;
    }
    return len == 0;
}

static uint64_t length(const struct iovec *iov, uint32_t count)
{
    uint64_t len = 0;

    for (uint32_t i = 0; i < count; i++)
        len += iov[i].iov_len;
    return len;
}

static bool is_inside(const struct vhost_terms *t, uint64_t sector, uint64_t len)
{
    const uint64_t sectors = t->size / SECTOR;

    return len % SECTOR == 0 && sector <= sectors && len / SECTOR <= sectors - sector;
}

static void refuse(struct vhost_command *out, uint8_t status)
{
    out->kind = VHOST_REFUSED;
    out->refusal = status;
    out->len = 0;
}

static void parse_data(const struct vhost_terms *t, uint64_t sector, struct vhost_command *out)
{
    out->len = length(out->iov, out->iov_count);
    /* The answer has 32 bits for the length, with the status. */
    if (out->len >= UINT32_MAX || !is_inside(t, sector, out->len) ||
        (out->kind == VHOST_WRITE && t->is_read_only))
        refuse(out, VIRTIO_BLK_S_IOERR);
    else
        out->offset = sector * SECTOR;
}

/* We have said that there is one range in a request. */
static void parse_range(const struct vhost_terms *t, struct vhost_command *out)
{
    struct virtio_blk_discard_write_zeroes range;
    const uint32_t known = out->kind == VHOST_ZEROES ? VIRTIO_BLK_WRITE_ZEROES_FLAG_UNMAP : 0;

    if (length(out->iov, out->iov_count) != sizeof(range) ||
        !take_front(&out->iov, &out->iov_count, &range, sizeof(range))) {
        refuse(out, VIRTIO_BLK_S_IOERR);
        return;
    }
    if ((range.flags & ~known) != 0) {
        refuse(out, VIRTIO_BLK_S_UNSUPP);
        return;
    }
    out->len = (uint64_t)range.num_sectors * SECTOR;
    if (range.num_sectors > ZEROES_MAX || !is_inside(t, range.sector, out->len) || t->is_read_only)
        refuse(out, VIRTIO_BLK_S_IOERR);
    else
        out->offset = range.sector * SECTOR;
}

int vhost_command_parse(struct vhost_chain *c, const struct vhost_terms *t,
                        struct vhost_command *out, const char **why)
{
    struct iovec *filled = c->iov, *room = c->iov + c->filled_count;
    uint32_t filled_count = c->filled_count, room_count = c->count - c->filled_count;
    struct virtio_blk_outhdr head;

    if (!take_front(&filled, &filled_count, &head, sizeof(head)) || room_count == 0) {
        *why = "a request has no header, or no space for its status";
        return -EPROTO;
    }
    struct iovec *last = &room[room_count - 1];
    last->iov_len--;
    *out = (struct vhost_command){.status = (uint8_t *)last->iov_base + last->iov_len,
                                  .iov = filled,
                                  .iov_count = filled_count};
    switch (head.type) {
    case VIRTIO_BLK_T_IN:
    case VIRTIO_BLK_T_GET_ID:
        out->kind = head.type == VIRTIO_BLK_T_IN ? VHOST_READ : VHOST_ID;
        out->iov = room;
        out->iov_count = room_count - (last->iov_len == 0);
        if (out->kind == VHOST_READ)
            parse_data(t, head.sector, out);
        break;
    case VIRTIO_BLK_T_OUT:
        out->kind = VHOST_WRITE;
        parse_data(t, head.sector, out);
        break;
    case VIRTIO_BLK_T_FLUSH:
        out->kind = VHOST_FLUSH;
        break;
    case VIRTIO_BLK_T_DISCARD:
    case VIRTIO_BLK_T_WRITE_ZEROES:
        out->kind = head.type == VIRTIO_BLK_T_DISCARD ? VHOST_DISCARD : VHOST_ZEROES;
        parse_range(t, out);
        break;
    default:
        refuse(out, VIRTIO_BLK_S_UNSUPP);
    }
    return 0;
}
