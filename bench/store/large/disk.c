#include "bench/store/large/disk.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/prng.h"
#include "io/loop_internal.h"

enum { LATENCY_NS = 50000, TASKS_PER_TURN = 256, PAYLOAD_BYTE = 0xda };

static _Alignas(STORE_BLOCK) uint8_t payload[AGED_BLOCKS * STORE_BLOCK];

static struct {
    struct loop loop;
    struct loop_file file;
    struct list in_flight;
    struct aged shape;
    struct traffic traffic;
    struct prng prng;
    uint64_t blocks, now;
    int fd;
} disk;

/* ---- The file: two superblocks, a byte for each slot, and the front of the disk ---- */

static void file_read(void *buf, size_t len, uint64_t offset)
{
    const ssize_t got = pread(disk.fd, buf, len, (off_t)offset);

    check(got >= 0);
    memset((uint8_t *)buf + got, 0, len - (size_t)got);
}

static void file_write(const void *buf, size_t len, uint64_t offset)
{
    if (pwrite(disk.fd, buf, len, (off_t)offset) != (ssize_t)len)
        never("the file system is full");
}

static uint64_t flag_offset(uint64_t slot)
{
    return (uint64_t)(SUPER_COPIES - 1) * STORE_BLOCK + slot;
}

static uint64_t block_offset(uint64_t slot)
{
    for (uint32_t i = 1; i < SUPER_COPIES; i++) {
        if (slot == superblock_place(disk.blocks, i))
            return (uint64_t)(i - 1) * STORE_BLOCK;
    }
    return (flag_offset(disk.blocks) / STORE_BLOCK + 1 + slot) * STORE_BLOCK;
}

/* Superblocks count as log, and so does everything until the disk is formatted. */
static enum area area_of(uint64_t slot)
{
    if (disk.shape.objects == 0 || slot < disk.shape.pages_first ||
        block_offset(slot) < flag_offset(0))
        return AREA_LOG;
    return slot < disk.shape.data_first ? AREA_PAGES : AREA_DATA;
}

/* The store also gives data the groups at the edges of the pages' area. */
static enum area use_of(uint64_t slot, const uint8_t *block)
{
    return block[0] == PAYLOAD_BYTE ? AREA_DATA : area_of(slot);
}

static void disk_get(uint64_t slot, uint8_t *block)
{
    const enum area area = area_of(slot);
    uint8_t is_written;

    if (area != AREA_DATA) {
        const off_t offset = (off_t)block_offset(slot);
        if (lseek(disk.fd, offset, SEEK_DATA) ==
            offset) /* reading holes would fill the page cache */
            file_read(block, STORE_BLOCK, block_offset(slot));
        else
            memset(block, 0, STORE_BLOCK);
        if (area == AREA_PAGES && get_u64(block) == 0)
            aged_page(&disk.shape, slot, block);
        return;
    }
    file_read(&is_written, 1, flag_offset(slot));
    if (is_written != 0)
        memcpy(block, payload, STORE_BLOCK);
    else
        aged_data(slot, block);
}

void disk_put(uint64_t slot, const uint8_t *block)
{
    const enum area area = area_of(slot);

    disk.traffic.written[use_of(slot, block)]++;
    check(area != AREA_DATA || memcmp(block, payload, STORE_BLOCK) == 0);
    if (area == AREA_DATA)
        file_write(block, 1, flag_offset(slot));
    else
        file_write(block, STORE_BLOCK, block_offset(slot));
}

/* ---- The loop's back end ---- */

static int64_t on_read_now(struct loop_file *f, void *buf, size_t len, uint64_t offset)
{
    (void)f;
    disk.traffic.read_transfers++;
    for (size_t at = 0; at < len; at += STORE_BLOCK) {
        const uint64_t slot = (offset + at) / STORE_BLOCK;
        disk_get(slot, (uint8_t *)buf + at);
        disk.traffic.read[use_of(slot, (uint8_t *)buf + at)]++;
    }
    return (int64_t)len;
}

static int64_t on_write_now(struct loop_file *f, const void *buf, size_t len, uint64_t offset)
{
    (void)f;
    for (size_t at = 0; at < len; at += STORE_BLOCK)
        disk_put((offset + at) / STORE_BLOCK, (const uint8_t *)buf + at);
    return (int64_t)len;
}

static int on_flush_now(struct loop_file *f)
{
    (void)f;
    return 0;
}

static void op_begin(struct loop *l, struct loop_op *op, struct loop_file *f)
{
    (void)l, (void)f;
    op->result = 0;
    list_push(&disk.in_flight, &op->link);
}

static void on_readv(struct loop *l, struct loop_op *op, struct loop_file *f,
                     const struct iovec *iov, int count, uint64_t offset)
{
    op_begin(l, op, f);
    for (int i = 0; i < count; i++)
        op->result +=
            on_read_now(f, iov[i].iov_base, iov[i].iov_len, offset + (uint64_t)op->result);
}

static void on_writev(struct loop *l, struct loop_op *op, struct loop_file *f,
                      const struct iovec *iov, int count, uint64_t offset, bool is_durable)
{
    (void)is_durable;
    op_begin(l, op, f);
    for (int i = 0; i < count; i++)
        op->result +=
            on_write_now(f, iov[i].iov_base, iov[i].iov_len, offset + (uint64_t)op->result);
}

static int on_open(struct loop *l, const char *path, unsigned flags, struct loop_file **out)
{
    (void)path, (void)flags;
    disk.file.loop = l;
    *out = &disk.file;
    return 0;
}

static void on_close(struct loop_file *f)
{
    (void)f;
}

static uint64_t on_size(const struct loop_file *f)
{
    (void)f;
    return disk.blocks * STORE_BLOCK;
}

static void on_info(const struct loop_file *f, struct loop_file_info *out)
{
    (void)f;
    *out = (struct loop_file_info){.is_device = true, .is_volatile = true, .io_align = STORE_BLOCK};
}

static void on_woken(struct loop *l)
{
    (void)l;
}

static uint64_t on_now(struct loop *l)
{
    (void)l;
    return disk.now;
}

static uint64_t on_wall_ms(struct loop *l)
{
    return on_now(l) / NS_PER_MS;
}

static void on_random(struct loop *l, void *buf, size_t len)
{
    (void)l;
    for (size_t i = 0; i < len; i++)
        ((uint8_t *)buf)[i] = (uint8_t)prng_next(&disk.prng);
}

static const struct loop_backend backend = {
    .name = "large disk",
    .is_simulated = true,
    .woken = on_woken,
    .now = on_now,
    .wall_ms = on_wall_ms,
    .random = on_random,
    .file_open = on_open,
    .file_close = on_close,
    .file_size = on_size,
    .file_info = on_info,
    .readv = on_readv,
    .writev = on_writev,
    .flush = op_begin,
    .read_now = on_read_now,
    .write_now = on_write_now,
    .flush_now = on_flush_now,
};

void disk_turn(void)
{
    const struct list *last = disk.in_flight.prev;
    const uint64_t timer = loop_timers_next(&disk.loop);

    disk.now += LATENCY_NS;
    if (list_empty(&disk.in_flight) && !loop_has_tasks(&disk.loop) && timer > disk.now) {
        check(timer != UINT64_MAX);
        disk.now = timer;
    }
    for (struct list *l = &disk.in_flight; l != last;) {
        l = list_pop(&disk.in_flight);
        struct loop_op *op = container_of(l, struct loop_op, link);
        op->done(op);
    }
    loop_timers_fire(&disk.loop, disk.now);
    loop_tasks_run(&disk.loop, TASKS_PER_TURN);
}

struct loop *disk_open(const char *path, uint64_t size)
{
    const struct store_format format = {.size = size - size % STORE_BLOCK,
                                        .object_size = sizeof(payload)};
    uint8_t block[STORE_BLOCK];
    struct superblock super;

    disk.fd = open(path, size != 0 ? O_RDWR | O_CREAT | O_EXCL : O_RDWR, 0600);
    if (disk.fd < 0)
        return NULL;
    disk.blocks = size / STORE_BLOCK;
    disk.now = NS_PER_S;
    memset(payload, PAYLOAD_BYTE, sizeof(payload));
    loop_base_init(&disk.loop, &backend);
    list_init(&disk.in_flight);
    prng_init(&disk.prng, 1);
    check(size == 0 || store_format(&disk.loop, path, &format, true) == 0);
    file_read(block, STORE_BLOCK, 0);
    if (superblock_decode(block, &super) < 0 || super.copy != 1) {
        errno = EINVAL;
        return NULL;
    }
    disk.blocks = super.blocks;
    aged_init(&disk.shape, &super);
    return &disk.loop;
}

const struct aged *disk_shape(void)
{
    return &disk.shape;
}

const struct traffic *disk_traffic(void)
{
    return &disk.traffic;
}

const uint8_t *disk_payload(void)
{
    return payload;
}
