/*
 * A log device with any checkpoints and headers, whose checksums are made to fit. It is refused, or it is emptied
 * into its disk, and then nothing was written outside of that.
 */

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/crc.h"
#include "base/crc32c.h"
#include "io/sim/sim.h"
#include "store/logdev/logdev.h"

enum { BLOCKS = LOGDEV_CHECKPOINTS + LOGDEV_SIZE_MIN, DISK_BLOCKS = 200, TAKEN = 72 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct loop_file *make_file(struct loop *loop, const char *path, uint64_t blocks)
{
    struct loop_file *file = NULL;
    const bool is_made =
        loop_file_open(loop, path, LOOP_FILE_WRITE | LOOP_FILE_CREATE, &file) == 0 &&
        loop_file_resize(file, blocks * STORE_BLOCK, false) == 0;

    check(is_made);
    return file;
}

/* The input changes what would be a checkpoint, or the next header. All data is zeros. */
static void put_heads(struct loop_file *file, const uint8_t *data, size_t size)
{
    static const uint8_t zeros[4 * STORE_BLOCK];
    uint8_t block[STORE_BLOCK];
    uint32_t chain = 0;

    for (uint64_t at = 0; at < BLOCKS && size >= TAKEN; at++, data += TAKEN, size -= TAKEN) {
        const uint32_t count = at < LOGDEV_CHECKPOINTS ? 0 : data[0] % 4;
        memset(block, 0, sizeof(block));
        memcpy(block, at < LOGDEV_CHECKPOINTS ? "SKERRYLC\1" : "SKERRYLE\1", 10);
        put_u64(block + 16, at < LOGDEV_CHECKPOINTS ? 1 : at - LOGDEV_CHECKPOINTS);
        put_u32(block + 32, chain);
        put_u32(block + 36, at < LOGDEV_CHECKPOINTS ? LOGDEV_SIZE_MIN : count);
        put_u32(block + 40, crc_ieee(0, zeros, (size_t)count * STORE_BLOCK));
        for (size_t i = 1; i < TAKEN; i++)
            block[i] ^= data[i];
        put_u32(block + STORE_BLOCK - 4, crc32c(0, block, STORE_BLOCK - 4));
        chain = at < LOGDEV_CHECKPOINTS ? 0 : get_u32(block + STORE_BLOCK - 4);
        loop_write_now(file, block, STORE_BLOCK, at * STORE_BLOCK);
        at += count;
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct superblock super = {.blocks = DISK_BLOCKS, .ring_first = 1, .logdev_nonce = 1};
    struct sim *sim = sim_create(&(struct sim_config){.seed = 1});
    struct sim_host *host = sim_host_create(sim, 1);
    struct loop *loop = sim_loop_create(host);
    struct loop_file *disk = make_file(loop, "disk", DISK_BLOCKS);
    struct loop_file *file = make_file(loop, "logdev", BLOCKS);
    struct logdev *j = NULL;
    const char *why = NULL;

    put_heads(file, data, size);
    loop_file_close(file);
    if (logdev_open(loop, &super, NULL, "logdev", disk, true, &j, &why) == 0 &&
        logdev_load(j, &why) == 0) {
        const int result = logdev_replay(j, disk);
        check(result == 0 && j->by_slot.count == 0);
        check(loop_file_size(disk) == (uint64_t)DISK_BLOCKS * STORE_BLOCK);
    }
    logdev_close(j);
    loop_file_close(disk);
    sim_host_crash(host, false);
    loop_destroy(loop);
    sim_destroy(sim);
    return 0;
}
