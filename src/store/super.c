/* A store that is not open: formatting it, and reading and changing its superblock. All of it blocks. */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "store/crypt/xts.h"
#include "store/log/scan.h"

enum {
    RING_SLOT_BYTES = 32, /* what a slot may cost in the ring, with its part of an object */
    RING_SIZE_MIN = 512,
    PAGED_RING_PARTS = 4, /* the ring is one part of its area, and pages prefer the rest */
    PAGED_RING_MAX = 1 << 20,
};

/* The blocks of the ring's area, for a device of this many blocks. */
static uint64_t ring_size(uint64_t blocks, uint32_t object_size)
{
    uint64_t per_slot =
        RING_SLOT_BYTES + (OBJECT_BYTES + RECORD_DEDUP) * (uint64_t)STORE_BLOCK / object_size;
    uint64_t ring = clean_reserve(blocks * per_slot) * 10 / RING_LIVE_TENTHS;

    if (ring < RING_SIZE_MIN)
        ring = RING_SIZE_MIN;
    if (ring > blocks / 4)
        ring = blocks / 4;
    return ring < RING_BLOCKS_MAX ? ring : RING_BLOCKS_MAX;
}

uint64_t super_paged_ring(const struct superblock *sb)
{
    const uint64_t area = ring_area(sb), part = area / PAGED_RING_PARTS;

    if (part < RING_SIZE_MIN)
        return area < RING_SIZE_MIN ? area : RING_SIZE_MIN;
    return part < PAGED_RING_MAX ? part : PAGED_RING_MAX;
}

struct superblock super_paged(const struct superblock *sb)
{
    struct superblock paged = *sb;

    paged.ring_blocks = super_paged_ring(sb);
    paged.ring_spare = ring_area(sb) - paged.ring_blocks;
    return paged;
}

uint32_t super_copies(const struct superblock *sb, uint64_t device_blocks)
{
    return SUPER_COPIES + (device_blocks > superblock_formatted(sb));
}

uint64_t super_encode_copy(struct superblock *sb, uint64_t device_blocks, uint32_t i,
                           uint8_t block[STORE_BLOCK])
{
    sb->copy = i < SUPER_COPIES ? i : SUPER_COPIES - 1;
    superblock_encode(sb, block);
    return superblock_place(i < SUPER_COPIES ? superblock_formatted(sb) : device_blocks, sb->copy);
}

/* ---- Making one ---- */

/* Finds the superblock that counts. -EINVAL: there is none; -ENOTSUP: a newer version wrote it;
 * otherwise a copy could not be read, and no other one is whole. */
static int super_find(struct loop_file *file, struct superblock *out)
{
    uint64_t blocks = loop_file_size(file) / STORE_BLOCK;
    uint8_t *copies = mem_alloc_aligned((size_t)SUPER_COPIES * STORE_BLOCK, STORE_BLOCK);
    uint32_t copy;
    int error = 0;

    memset(copies, 0, (size_t)SUPER_COPIES * STORE_BLOCK);
    for (uint32_t i = 0; i < SUPER_COPIES && blocks >= SUPER_COPIES; i++) {
        uint8_t *block = copies + (size_t)i * STORE_BLOCK;
        int64_t got =
            loop_read_now(file, block, STORE_BLOCK, superblock_place(blocks, i) * STORE_BLOCK);
        if (got < 0)
            error = (int)got;
        if (got != STORE_BLOCK)
            memset(block, 0, STORE_BLOCK);
    }
    int result = scan_supers(copies, blocks, out, &copy);
    free(copies);
    return result == -EINVAL && error != 0 ? error : result;
}

static int format_write(struct loop_file *file, uint8_t *block, uint64_t place)
{
    int64_t result = loop_write_now(file, block, STORE_BLOCK, place * STORE_BLOCK);

    return result < 0 ? (int)result : 0;
}

/* The first block of the log is written before the superblocks: whatever has a superblock has a
 * log. */
static int format_blocks(struct loop_file *file, struct superblock *sb)
{
    uint8_t *block = mem_alloc_aligned(STORE_BLOCK, STORE_BLOCK);
    struct block_head first = {.nonce = sb->nonce, .seq = 1, .tail = 1};

    block_seal(block, &first);
    int result = format_write(file, block, ring_slot(sb, 1));
    if (result == 0)
        result = loop_flush_now(file);
    for (uint32_t i = 0; i < SUPER_COPIES && result == 0; i++)
        result =
            format_write(loop_file_raw(file), block, super_encode_copy(sb, sb->blocks, i, block));
    if (result == 0)
        result = loop_flush_now(file);
    free(block);
    return result;
}

int store_format_file(struct loop *loop, struct loop_file *file, const struct store_format *f,
                      bool force)
{
    struct superblock sb;

    if (f->size < STORE_SIZE_MIN || f->size / STORE_BLOCK > STORE_SLOTS_MAX ||
        f->object_size == 0 || f->object_size > STORE_OBJECT_MAX ||
        f->object_size % STORE_BLOCK != 0)
        return -EINVAL;
    if (f->ring_blocks != 0 &&
        (f->ring_blocks < RING_BLOCKS_MIN || f->ring_blocks > f->size / STORE_BLOCK / 4))
        return -EINVAL;
    if (f->self_blocks != 0 && !logdev_fits_into(f->size / STORE_BLOCK, f->self_blocks))
        return -EINVAL;
    if (key_slots_are_used(&f->slots) && !key_slots_match(&f->slots, f->key))
        return -EINVAL;
    int found = force ? -EINVAL : super_find(file, &sb);
    if (found != -EINVAL)
        return found == 0 || found == -ENOTSUP ? -EEXIST : found;
    if (loop_file_size(file) < f->size) {
        int result = loop_file_resize(file, f->size, false);
        if (result < 0)
            return result;
    }
    struct store_format with = *f;
    if (f->self_blocks != 0) {
        const int result =
            store_format_logdev(loop, file, STORE_LOGDEV_SELF, (uint32_t)f->self_blocks, &with);
        if (result < 0)
            return result;
    }
    sb = (struct superblock){
        .osd = f->osd,
        .object_size = f->object_size,
        .blocks = f->size / STORE_BLOCK,
        .ring_first = 1 + f->self_blocks,
        .nonce = loop_random_u64(loop),
        .logdev_nonce = with.logdev_nonce,
        .is_paged = true,
        .is_upgraded = true,
        .slots = f->slots,
    };
    memcpy(sb.logdev, with.logdev, sizeof(sb.logdev));
    memcpy(sb.cluster, f->cluster, sizeof(sb.cluster));
    memcpy(sb.uuid, f->uuid, sizeof(sb.uuid));
    sb.ring_blocks = f->ring_blocks != 0 ? f->ring_blocks : ring_size(sb.blocks, sb.object_size);
    sb = super_paged(&sb);
    check(xts_stack(loop, &file, &sb.slots, f->key, XTS_DOMAIN_DISK) == 0);
    const int result = format_blocks(file, &sb);
    loop_file_unstack(file);
    return result;
}

int store_format(struct loop *loop, const char *path, const struct store_format *f, bool force)
{
    struct loop_file *file;
    int result = loop_file_open(
        loop, path, LOOP_FILE_WRITE | LOOP_FILE_CREATE | LOOP_FILE_DIRECT | LOOP_FILE_LOCK, &file);

    if (result < 0)
        return result;
    result = store_format_file(loop, file, f, force);
    loop_file_close(file);
    return result;
}

int store_probe(struct loop_file *file, struct store_format *out)
{
    struct superblock sb;
    int result = super_find(file, &sb);

    if (result < 0)
        return result;
    *out = (struct store_format){
        .osd = sb.osd,
        .size = sb.blocks * STORE_BLOCK,
        .object_size = sb.object_size,
        .is_legacy = !sb.is_paged || !sb.is_upgraded,
        .boots = sb.boot,
        .claimant = sb.claimant,
        .logdev_nonce = sb.logdev_nonce,
        .self_blocks = sb.ring_first - 1,
        .slots = sb.slots,
    };
    memcpy(out->logdev, sb.logdev, sizeof(out->logdev));
    memcpy(out->cluster, sb.cluster, sizeof(out->cluster));
    memcpy(out->uuid, sb.uuid, sizeof(out->uuid));
    return 0;
}

/* ---- Changing the superblock of a closed store ---- */

/* As by a start: the higher boot number counts, one copy is written at a time, and last the one that was read. */
static int super_rewrite(struct loop_file *file, struct superblock *sb, uint32_t boot)
{
    const uint64_t blocks = loop_file_size(file) / STORE_BLOCK;
    const uint32_t copies = super_copies(sb, blocks);
    const uint32_t found = sb->copy == SUPER_COPIES - 1 ? copies - 1 : sb->copy;
    uint8_t *block = mem_alloc_aligned(STORE_BLOCK, STORE_BLOCK);
    int result = sb->blocks > blocks || sb->boot == UINT32_MAX ? -EINVAL : 0;

    sb->boot = boot;
    for (uint32_t k = 1; k <= copies && result == 0; k++) {
        result =
            format_write(file, block, super_encode_copy(sb, blocks, (found + k) % copies, block));
        if (result == 0)
            result = loop_flush_now(file);
    }
    free(block);
    return result;
}

/* The boot number stays, or a stale clone could pass for the current disk. */
int store_claim(struct loop_file *file, uint32_t node)
{
    struct superblock sb;
    const int result = super_find(file, &sb);

    if (result < 0)
        return result;
    sb.claimant = node;
    return super_rewrite(file, &sb, sb.boot);
}

/* A concurrent start may have overwritten any of the copies, and may be watching that one. */
int store_confirm_claim(struct loop_file *file, uint32_t node)
{
    _Alignas(STORE_BLOCK) uint8_t block[STORE_BLOCK];
    struct superblock sb, copy;
    const int result = super_find(file, &sb);

    for (uint32_t i = 0; i < SUPER_COPIES && result == 0; i++) {
        const uint64_t offset = superblock_place(superblock_formatted(&sb), i) * STORE_BLOCK;
        if (loop_read_now(file, block, STORE_BLOCK, offset) != STORE_BLOCK)
            return -EIO;
        if (superblock_decode(block, &copy) < 0 || copy.claimant != node)
            return -EBUSY;
    }
    return result;
}

int store_format_logdev(struct loop *loop, struct loop_file *logdev, const char *path,
                        uint32_t blocks, struct store_format *f)
{
    const struct superblock sb = {.ring_first = 1 + f->self_blocks,
                                  .logdev_nonce = loop_random_u64(loop) | 1,
                                  .boot = f->boots};

    f->logdev_nonce = sb.logdev_nonce;
    if (!str_copy(f->logdev, sizeof(f->logdev), path))
        return -ENAMETOOLONG;
    return logdev_format(loop, &sb, path, logdev, blocks - LOGDEV_CHECKPOINTS);
}

int store_attach_logdev(struct loop_file *file, const struct store_format *f)
{
    struct superblock sb;
    const int result = super_find(file, &sb);

    if (result < 0 || sb.logdev_nonce != 0)
        return result < 0 ? result : -EEXIST;
    sb.logdev_nonce = f->logdev_nonce;
    memcpy(sb.logdev, f->logdev, sizeof(sb.logdev));
    return super_rewrite(file, &sb, sb.boot + 1);
}

int store_rename_logdev(struct loop *loop, struct loop_file *file, const struct disk_key *key,
                        const char *path, const char **why)
{
    struct superblock sb;
    struct logdev *j = NULL;
    int result = super_find(file, &sb);

    *why = "holds no Skerry store";
    if (result == 0)
        result = logdev_open(loop, &sb, key, path, file, false, &j, why);
    if (result == 0)
        result = logdev_load(j, why);
    logdev_close(j);
    if (result < 0)
        return result;
    *why = "cannot be written to";
    memset(sb.logdev, 0, sizeof(sb.logdev));
    return str_copy(sb.logdev, sizeof(sb.logdev), path) ? super_rewrite(file, &sb, sb.boot + 1)
                                                        : -ENAMETOOLONG;
}

int store_detach_logdev(struct loop *loop, struct loop_file *file, const struct disk_key *key,
                        const char *path, uint32_t emptied_in, const char **why)
{
    struct superblock sb;
    struct logdev *j;
    int result = super_find(file, &sb);

    *why = "holds no Skerry store";
    if (result < 0)
        return result;
    if (sb.logdev_nonce == 0) /* an earlier try may have ended before its flush */
        return loop_flush_now(file);
    *why = XTS_NO_KEY;
    if (xts_stack(loop, &file, &sb.slots, key, XTS_DOMAIN_DISK) < 0)
        return -ENOKEY;
    result = logdev_open(loop, &sb, key, path, file, true, &j, why);
    if (result == 0)
        result = logdev_load(j, why);
    if (result == 0 && logdev_page_blocks(j) > 0 && sb.boot != emptied_in) {
        *why = "has index pages on its log device";
        result = -ENOTEMPTY;
    }
    if (result == 0) {
        *why = "cannot be brought up to date from its log device";
        result = logdev_replay(j, file);
    }
    logdev_close(j);
    file = loop_file_unstack(file);
    sb.logdev_nonce = 0;
    sb.logdev_mark = 0;
    sb.logdev[0] = '\0';
    return result < 0 ? result : super_rewrite(file, &sb, sb.boot + 1);
}

/* A copy of a disk that is its own log device has checkpoints too, and is none. */
bool store_owns_logdev(const struct store_format *of, struct loop_file *logdev)
{
    if (store_logdev_is_self(of->logdev))
        return false;
    const struct superblock sb = {.logdev_nonce = of->logdev_nonce};
    struct logdev j = {.super = &sb};
    uint8_t *block = mem_alloc_aligned(STORE_BLOCK, STORE_BLOCK);

    for (uint64_t i = 0; i < LOGDEV_CHECKPOINTS; i++) {
        if (loop_read_now(logdev, block, STORE_BLOCK, i * STORE_BLOCK) == STORE_BLOCK)
            logdev_take_checkpoint(&j, block);
    }
    free(block);
    return j.checkpoints > 0;
}
