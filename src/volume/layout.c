#include "volume/layout.h"

#include "base/bytes.h"
#include "base/crc32c.h"
#include "volume/vfs.h"

enum {
    LAYOUT_MAGIC = 0x62644b53, /* "SKdb" */
    VERSION_IN_PLACE = 1,
    VERSION_STAGED = 2,
};

int layout_header_get(const uint8_t *block, struct layout_header *out)
{
    const uint32_t version = get_u32(block + 4);

    *out = (struct layout_header){0};
    if (get_u32(block) != LAYOUT_MAGIC || get_u32(block + 32) != crc32c(0, block, 32))
        return -EBADMSG;
    out->generation = get_u64(block + 8);
    out->db_size = get_u64(block + 16);
    out->watermark = get_u64(block + 36);
    if (version == VERSION_IN_PLACE)
        out->wal_size = get_u64(block + 24);
    else if (version == VERSION_STAGED)
        out->staged_at = get_u64(block + 24);
    else
        return -EPROTONOSUPPORT;
    return 0;
}

uint64_t layout_header_put(const struct layout_header *h, uint8_t *block)
{
    memset(block, 0, VFS_BLOCK);
    put_u32(block, LAYOUT_MAGIC);
    put_u32(block + 4, h->staged_at != 0 ? VERSION_STAGED : VERSION_IN_PLACE);
    put_u64(block + 8, h->generation);
    put_u64(block + 16, h->db_size);
    put_u64(block + 24, h->staged_at != 0 ? h->staged_at : h->wal_size);
    put_u32(block + 32, crc32c(0, block, 32));
    put_u64(block + 36, h->watermark);
    return h->generation % 2 * VFS_BLOCK;
}
