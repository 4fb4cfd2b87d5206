#include "store/logdev/logdev.h"

#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/pool.h"
#include "store/claim.h"
#include "store/crypt/xts.h"

/*
 * Formats, opens and loads a log device (logdev.h), and replays its entries onto the disk. All of
 * these calls block. A sparse file does not start until its file system has space for the replay.
 */

/* Each block of a part that cannot be read is tried, which may take seconds. */
enum { READ_BLOCKS = 256, DARK_PARTS_MAX = 2 };

static struct logdev *logdev_new(struct loop *loop, const struct superblock *super,
                                 const char *path)
{
    struct logdev *j = mem_zalloc(sizeof(*j));

    j->loop = loop;
    j->is_self = store_logdev_is_self(path);
    j->super = super;
    j->boot = super->boot;
    j->checkpoint = mem_alloc_aligned(STORE_BLOCK, STORE_BLOCK);
    return j;
}

void logdev_close(struct logdev *j)
{
    if (j == NULL)
        return;
    if (j->writes != NULL) { /* it has served */
        loop_timer_stop(j->loop, &j->timer);
        task_cancel(&j->task);
    }
    if (j->file != NULL && !j->is_self)
        loop_file_close(j->file);
    if (j->blocks != NULL)
        hash_deinit(&j->by_slot);
    free(j->memory);
    free(j->blocks);
    free(j->items);
    free(j->writes);
    free(j->runs);
    free(j->checkpoint);
    free(j);
}

static int64_t write_now(struct logdev *j, struct loop_file *file, const void *buf, size_t len,
                         uint64_t offset)
{
    const int result = j->store != NULL ? claim_renew_now(j->store) : 0;

    return result < 0 ? result : loop_write_now(file, buf, len, offset);
}

static int write_checkpoint(struct logdev *j, struct loop_file *file)
{
    const uint64_t offset = logdev_encode_checkpoint(j, j->tail);
    const int64_t result = write_now(j, loop_file_raw(file), j->checkpoint, STORE_BLOCK, offset);

    return result < 0 ? (int)result : loop_flush_now(file);
}

/* J4. Both checkpoints say so: the older one counts if the newer one goes bad. */
static int begin_chain(struct logdev *j, struct loop_file *file)
{
    j->chain = (uint32_t)loop_random_u64(j->loop);
    const int result = write_checkpoint(j, file);
    return result < 0 ? result : write_checkpoint(j, file);
}

int logdev_begin(struct logdev *j, uint32_t boot)
{
    j->boot = boot;
    j->mark = j->super->logdev_mark;
    const int result = begin_chain(j, j->file);
    return result < 0 && !j->is_self ? -ENODEV : result;
}

int logdev_format(struct loop *loop, const struct superblock *super, const char *path,
                  struct loop_file *file, uint32_t size)
{
    struct logdev *j = logdev_new(loop, super, path);

    j->size = size;
    const int result = begin_chain(j, file);
    logdev_close(j);
    return result;
}

/* ---- Reading ---- */

/* A block that was being written may be unreadable: it counts as none. Returns how many are; `is_bad`, unless it
 * is NULL, says which. */
static uint32_t read_blocks(struct loop_file *file, uint8_t *buf, uint32_t count, uint64_t offset,
                            bool *is_bad)
{
    const size_t len = (size_t)count * STORE_BLOCK;

    if (loop_read_now(file, buf, len, offset) == (int64_t)len)
        return 0;
    uint32_t bad = 0;
    for (size_t at = 0; at < len; at += STORE_BLOCK) {
        if (loop_read_now(file, buf + at, STORE_BLOCK, offset + at) == STORE_BLOCK)
            continue;
        memset(buf + at, 0, STORE_BLOCK);
        bad++;
        if (is_bad != NULL)
            is_bad[at / STORE_BLOCK] = true;
    }
    return bad;
}

static int load_checkpoint(struct logdev *j, const char **why)
{
    const uint64_t room =
        j->is_self ? j->super->ring_first - 1 : loop_file_size(j->file) / STORE_BLOCK;
    int64_t boots = -1;
    uint32_t unreadable = 0;

    for (uint64_t i = 0; i < LOGDEV_CHECKPOINTS; i++) {
        const uint64_t offset = logdev_checkpoint_offset(j, i);
        const uint32_t bad = read_blocks(loop_file_raw(j->file), j->checkpoint, 1, offset, NULL);
        unreadable += offset < loop_file_size(j->file) ? bad : 0; /* a short file is another one */
        const int64_t newer = logdev_take_checkpoint(j, j->checkpoint);
        boots = newer >= 0 ? newer : boots;
    }
    j->boot = (uint32_t)boots;
    j->device_blocks = room;
    if (boots < 0 && j->is_self) {
        *why = "has a log device that is damaged: it has no checkpoint";
        return -EBADMSG;
    }
    if (boots < 0 && unreadable > 0) {
        *why = "has a log device that cannot be read";
        return -ENODEV;
    }
    if (boots < 0)
        *why = "has a log device, but what is there now is another one";
    else if (boots > j->super->boot)
        *why = "is an older copy: its log device has served with a newer one since";
    else if (j->mark < j->super->logdev_mark)
        *why = "has a log device, but what is there now is an older copy of it";
    else if (room < LOGDEV_CHECKPOINTS + j->size || logdev_page_blocks(j) < j->page_blocks_min)
        *why = "has a log device that is smaller than it was";
    else
        return 0;
    return -ENXIO;
}

static bool device_is_gone(struct logdev *j)
{
    return read_blocks(loop_file_raw(j->file), j->checkpoint, 1, logdev_checkpoint_offset(j, 0),
                       NULL) > 0 &&
           read_blocks(loop_file_raw(j->file), j->checkpoint, 1, logdev_checkpoint_offset(j, 1),
                       NULL) > 0;
}

/* As logdev_open_entry(). Any read may be wrong, so it takes a second one to end the chain. */
static int open_head(struct logdev *j, uint32_t *crc)
{
    const int count = logdev_open_entry(j, j->head, crc);
    const uint64_t room = least_of(j->size - j->head % j->size, j->tail + j->size - j->head);

    if (count >= 0 || room == 0)
        return count;
    read_blocks(j->file, logdev_at(j, j->head), (uint32_t)least_of(room, 1 + LOGDEV_ENTRY_BLOCKS),
                logdev_offset(j, j->head), NULL);
    return logdev_open_entry(j, j->head, crc);
}

/* False: too much of it cannot be read. */
static bool read_ring(struct logdev *j, bool *is_bad)
{
    uint32_t dark_parts = 0;

    for (uint32_t at = 0; at < j->size; at += READ_BLOCKS) {
        const uint32_t blocks = (uint32_t)least_of(j->size - at, READ_BLOCKS);
        const uint32_t bad =
            read_blocks(j->file, logdev_at(j, at), blocks, logdev_offset(j, at), is_bad + at);
        if (bad == blocks && blocks > 1 && (++dark_parts > DARK_PARTS_MAX || device_is_gone(j)))
            return false;
    }
    return true;
}

/* Does as much as a part that cannot be read reach into where the next entry would be? It may be there, and all
 * headers that would vouch for it. */
static bool is_dark_at_head(const struct logdev *j, const bool *is_bad)
{
    const uint64_t len = least_of(READ_BLOCKS, j->size), head = j->head % j->size + j->size;
    uint64_t run = 0;

    for (uint64_t n = head + 1 - len; n < head + LOGDEV_ENTRY_BLOCKS + len && run < len; n++)
        run = is_bad[n % j->size] ? run + 1 : 0;
    return run == len;
}

static void follow_chain(struct logdev *j)
{
    uint32_t crc = 0;
    int count = 0;

    while ((count = open_head(j, &crc)) >= 0) {
        const uint8_t *places = logdev_at(j, j->head) + LOGDEV_PLACES_AT;
        logdev_note(j, j->head++, 0);
        for (size_t i = 0; i < (size_t)count; i++)
            logdev_note(j, j->head++, get_u64(places + 8 * i));
        j->chain = crc;
    }
    j->durable = j->head;
}

static int load_entries(struct logdev *j, const char **why)
{
    check(j->size > 0);
    bool *is_bad = mem_zalloc(j->size * sizeof(*is_bad));

    j->memory = mem_alloc_aligned((size_t)j->size * STORE_BLOCK, STORE_BLOCK);
    j->blocks = mem_zalloc(j->size * sizeof(*j->blocks));
    j->items = mem_zalloc(j->size * sizeof(*j->items));
    hash_init(&j->by_slot, j->size);
    bool is_read = read_ring(j, is_bad);
    if (is_read) {
        follow_chain(j);
        is_read = !is_dark_at_head(j, is_bad);
    }
    free(is_bad);
    *why = "has a log device that cannot be read";
    if (!is_read)
        return -ENODEV;
    *why = "has a log device that is damaged: blocks that were durable are missing";
    return logdev_vouches_for(j, j->head) ? -EBADMSG : 0;
}

int logdev_open(struct loop *loop, const struct superblock *super, const struct disk_key *key,
                const char *path, struct loop_file *disk, bool may_write, struct logdev **out,
                const char **why)
{
    const unsigned flags = (may_write ? LOOP_FILE_WRITE : 0) | LOOP_FILE_STAYS;
    struct logdev *j = logdev_new(loop, super, path);
    int result = 0;

    if (j->is_self)
        j->file = disk;
    else
        result = loop_file_open(loop, path, flags | LOOP_FILE_DIRECT | LOOP_FILE_LOCK, &j->file);
    if (result == 0 && !j->is_self)
        result = xts_stack(loop, &j->file, &super->slots, key, super->logdev_nonce);
    *why = result == -ENOKEY                            ? XTS_NO_KEY
           : result == -ENOENT                          ? "has a log device that is not there"
           : result == -EWOULDBLOCK || result == -EBUSY ? "has a log device that is in use"
                                                        : "has a log device that cannot be opened";
    if (result < 0)
        logdev_close(j);
    *out = result == 0 ? j : NULL;
    return result;
}

int logdev_load(struct logdev *j, const char **why)
{
    const int result = load_checkpoint(j, why);

    return result < 0 ? result : load_entries(j, why);
}

/* ---- Emptying ---- */

static int replay_round(struct logdev *j, struct loop_file *disk, uint8_t *buf)
{
    struct logdev_run run;

    logdev_plan_round(j);
    while (j->items_next < j->items_count) {
        const int count = logdev_next_run(j, &run);
        size_t len = 0;
        for (int i = 0; i < count; len += run.iov[i++].iov_len)
            memcpy(buf + len, run.iov[i].iov_base, run.iov[i].iov_len);
        const int64_t result = write_now(j, disk, buf, len, run.slot * STORE_BLOCK);
        if (result < 0)
            return (int)result;
    }
    logdev_end_round(j);
    return 0;
}

/* What a process has left in the fast device's cache is made durable first: a later start finds no less. */
int logdev_replay(struct logdev *j, struct loop_file *disk)
{
    uint8_t *buf = mem_alloc_aligned((size_t)LOGDEV_RUN_BLOCKS * STORE_BLOCK, STORE_BLOCK);
    int result = loop_flush_now(j->file);

    while (result == 0 && j->tail < j->head)
        result = replay_round(j, disk, buf);
    free(buf);
    return result < 0 ? result : loop_flush_now(disk);
}
