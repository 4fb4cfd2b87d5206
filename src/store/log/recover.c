#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "store/crypt/xts.h"
#include "store/legacy/legacy.h"
#include "store/log/parity.h"
#include "store/paged/trees.h"
#include "store/log/replay.h"
#include "store/log/scan.h"

/*
 * The start of a store is a walk through these states:
 *
 *   OPEN --> SUPERS --> [LOGDEV] --> BOOT_FIRST --> BOOT_FIRST_FLUSH --> BOOT_REST --> BOOT_REST_FLUSH
 *                      reads the copies of the superblock, raises the boot number in one of them,
 *                      makes that durable, then writes the others: whenever a crash comes, one copy
 *                      is whole. The last flush is also the one that S3 asks for.
 *   --> PROBE          only of a big ring: reads some blocks all over it, because the youngest
 *                      lies near the end
 *   --> SCAN           from before that block to beyond the end, or the whole of a small ring:
 *                      finds the end (S5), and corruption (S12)
 *   --> SCAN_SURE      reads what would come after the end once more, so that a misdirected read
 *                      cannot hide the youngest blocks
 *   --> CATALOG        of the checkpoint that the last block names, if any
 *   --> REPLAY <--> VERIFY
 *                      goes from the tail on, block by block; a record beyond the mark waits until
 *                      its slots are read (S2)
 *   --> SPACE          marks the slots of the tree and its objects
 *   --> START_BLOCK --> START_FLUSH --> (another START_BLOCK) --> open
 *
 * If the log is damaged and may be discarded (S20), SCAN or REPLAY lead to
 *
 *   [CATALOG] --> NEW_LOG --> NEW_LOG_FLUSH --> BOOT_FIRST --> ... --> BOOT_REST_FLUSH --> another start
 *
 * store_renew_start() gives an open store the boot number of another start without reading it
 * again: RENEW --> BOOT_FIRST --> ... --> BOOT_REST_FLUSH --> done. It needs nothing else, since
 * all that a start would find is in memory.
 *
 * A start makes blocking calls, and its steps may be long. So a store that shares its loop starts
 * aside (store.c). A renewal has neither.
 *
 * Any read or write of the device can fail, and so can any rule about what was read. Then the store
 * is not opened, nothing is served, and nothing that was durable is changed.
 */
enum recovery_state {
    RECOVER_OPEN,
    RECOVER_SUPERS,
    RECOVER_LOGDEV,
    RECOVER_RENEW,
    RECOVER_BOOT_FIRST,
    RECOVER_BOOT_FIRST_FLUSH,
    RECOVER_BOOT_REST,
    RECOVER_BOOT_REST_FLUSH,
    RECOVER_PROBE,
    RECOVER_SCAN,
    RECOVER_SCAN_SURE,
    RECOVER_CATALOG,
    RECOVER_REPLAY,
    RECOVER_VERIFY,
    RECOVER_SPACE,
    RECOVER_START_BLOCK,
    RECOVER_START_FLUSH,
    RECOVER_NEW_LOG,
    RECOVER_NEW_LOG_FLUSH,
};

/*
 * A start block names records that were dropped. It lies not far behind them, but must be known
 * before they are met. So REPLAY reads LOOK_AHEAD blocks ahead.
 */
enum {
    PART_BLOCKS = 128,       /* in one read */
    BUF_BLOCKS = 4 * 512,    /* of the ring */
    LOOK_AHEAD = 512,        /* what was in flight at a crash, and many start blocks */
    SCANS_MAX = 3,           /* when reads contradict each other */
    WHOLE_RING = BUF_BLOCKS, /* a ring up to this is not probed */
    VERIFY_BLOCKS = RECORD_RUNS_MAX,
};

struct recovery_io {
    struct loop_op op;
    struct recovery *recovery;
    int64_t len;
    uint8_t *buf; /* of a read: where to, and from which block; else NULL */
    uint64_t block;
    bool unreadable; /* until recover_salvage() */
};

struct recovery {
    struct store *s;
    struct store_renew *renew; /* NULL: this is a start */
    struct task task;
    enum recovery_state state;
    struct recovery_io ios[RECORD_RUNS_MAX];
    uint32_t ios_left;
    int io_result;
    uint8_t *buf;    /* BUF_BLOCKS: superblocks, ring, start block */
    uint8_t *verify; /* VERIFY_BLOCKS: slots */

    uint32_t copy_found;
    uint32_t copies, copy_first; /* BOOT_FIRST: of so many copies, this one */
    struct scan scan;
    struct parity_gap gap;
    uint32_t scans;        /* SCAN: so many came to nothing */
    uint64_t floor;        /* SCAN: blocks up to it are not looked at, but by REPLAY */
    uint64_t block;        /* SCAN, REPLAY: at this one */
    uint64_t block_last;   /* REPLAY: up to this one */
    uint64_t first, next;  /* … in buf: blocks first .. next - 1 */
    uint64_t fresh;        /* REPLAY: of them, those that were read last begin here */
    uint32_t prev_crc;     /* REPLAY: of the block before */
    struct tree_seek seek; /* CATALOG */
    struct space_op space; /* SPACE */
    struct replay replay;
    struct piece_at at;   /* … in the block's payload */
    uint64_t drops_named; /* START_BLOCK: in blocks so far */
    bool verify_again;    /* VERIFY: what did not match was read once more */
    bool discards_log;
    struct loop_timer timer;
    uint64_t begun_ns;
};

enum {
    LOCK_WAIT_MS = 5000, /* for a process that is dying … */
    LOCK_TRY_MS = 20,    /* … it is looked at so often */
};

/* What was read a moment ago cannot be any more. */
static bool recover_disk_is_gone(struct recovery *r)
{
    const uint64_t block =
        superblock_place(loop_file_size(r->s->file) / STORE_BLOCK, r->copy_found);

    return loop_read_now(r->s->file, r->buf, STORE_BLOCK, block * STORE_BLOCK) != STORE_BLOCK;
}

/* A disk that is gone looks damaged, but may come back whole. Frees r: the last statement on its path. */
static void recover_fail(struct recovery *r, int result, const char *error)
{
    if (r->renew != NULL)
        store_renewed(r->s, r->renew, result);
    else if (result == -EBADMSG && recover_disk_is_gone(r))
        store_opened(r->s, -EIO, "cannot be read");
    else
        store_opened(r->s, result, error);
}

/* ---- Device ---- */

/*
 * Before each write. False: the start has failed, and r is freed; or the step will be repeated.
 * An open store must not block, and renews its claim by itself. That is overdue if the disk hangs.
 */
static bool recover_keeps_claim(struct recovery *r)
{
    struct store *s = r->s;
    const bool may_block = r->renew == NULL || MUTANT(store_renewal_blocks);
    const int result = may_block ? claim_renew_now(s) : s->claim.lost;

    if (result < 0) {
        recover_fail(r, result, claim_error_text(result));
        return false;
    }
    if (may_block || claim_allows_writes(s))
        return true;
    loop_timer_start(s->loop, &r->timer, loop_now(s->loop) + LOCK_TRY_MS * NS_PER_MS);
    return false;
}

/*
 * A sector that was being written when the power failed may be unreadable until it is written
 * again. That must not keep the store closed. So the range is read again block by block, and an
 * unreadable block counts as no block, no superblock, or data that does not match. Whether it was
 * needed is decided where it is used. This blocks the loop, at a start, for as long as the drive
 * keeps trying.
 */
static void recover_salvage(struct recovery *r, struct recovery_io *io)
{
    io->unreadable = false;
    for (int64_t at = 0; at < io->len; at += STORE_BLOCK) {
        uint64_t offset = io->block * STORE_BLOCK + (uint64_t)at;
        if (loop_read_now(r->s->file, io->buf + at, STORE_BLOCK, offset) == STORE_BLOCK)
            continue;
        log_warn("store", "a block of the disk cannot be read block=%llu",
                 (unsigned long long)(offset / STORE_BLOCK));
        scan_fill_unreadable(io->buf + at, offset / STORE_BLOCK, 1);
    }
}

static void recover_salvage_all(struct recovery *r)
{
    for (uint32_t i = 0; i < COUNT_OF(r->ios); i++) {
        if (r->ios[i].unreadable)
            recover_salvage(r, &r->ios[i]);
    }
}

static void recover_on_io(struct loop_op *op)
{
    struct recovery_io *io = container_of(op, struct recovery_io, op);
    struct recovery *r = io->recovery;

    if (op->result == -EIO && io->buf != NULL)
        io->unreadable = true;
    else if (op->result < io->len)
        r->io_result = op->result < 0 ? (int)op->result : -EIO;
    r->ios_left--;
    if (r->ios_left == 0)
        loop_wake(r->s->loop, &r->task);
}

static struct recovery_io *recover_io(struct recovery *r, int64_t len)
{
    struct recovery_io *io = &r->ios[r->ios_left++];

    io->recovery = r;
    io->len = len;
    io->buf = NULL;
    io->unreadable = false;
    loop_op_init(&io->op, recover_on_io);
    return io;
}

static void recover_read(struct recovery *r, uint64_t block, uint32_t count, uint8_t *buf)
{
    size_t len = (size_t)count * STORE_BLOCK;

    struct recovery_io *io = recover_io(r, (int64_t)len);

    io->buf = buf;
    io->block = block;
    loop_read(r->s->loop, &io->op, r->s->file, buf, len, block * STORE_BLOCK);
}

static void recover_write(struct recovery *r, struct loop_file *file, uint64_t block,
                          const uint8_t *buf)
{
    loop_write(r->s->loop, &recover_io(r, STORE_BLOCK)->op, file, buf, STORE_BLOCK,
               block * STORE_BLOCK);
}

static void recover_flush(struct recovery *r, enum recovery_state state)
{
    r->state = state;
    if (state < RECOVER_SCAN && MUTANT(store_no_start_flush)) {
        loop_wake(r->s->loop, &r->task);
        return;
    }
    loop_flush(r->s->loop, &recover_io(r, 0)->op, r->s->file);
}

/* ---- Superblock ---- */

/*
 * A process that was killed a moment ago may still have the device: the kernel closes its files
 * when everything that it had in flight has ended. So we wait for the lock for a while.
 */
static bool recover_waits_for_lock(struct recovery *r, int result)
{
    struct loop *l = r->s->loop;
    uint64_t now = loop_now(l);

    if (result != -EWOULDBLOCK || now - r->begun_ns >= LOCK_WAIT_MS * NS_PER_MS)
        return false;
    loop_timer_start(l, &r->timer, now + LOCK_TRY_MS * NS_PER_MS);
    return true;
}

static void recover_on_timer(struct loop_timer *t)
{
    struct recovery *r = container_of(t, struct recovery, timer);

    loop_wake(r->s->loop, &r->task);
}

static void recover_open(struct recovery *r)
{
    struct store *s = r->s;
    unsigned flags = LOOP_FILE_WRITE | LOOP_FILE_DIRECT | LOOP_FILE_LOCK | LOOP_FILE_STAYS;
    int result = loop_file_open(s->loop, s->config.path, flags, &s->file);

    if (recover_waits_for_lock(r, result))
        return;
    if (result < 0) {
        recover_fail(r, result,
                     result == -EWOULDBLOCK || result == -EBUSY ? "is in use by another process"
                     : result == -ENOENT                        ? "does not exist"
                                                                : "cannot be opened");
        return;
    }
    loop_file_info(s->file, &s->info);
    s->sync = !s->info.is_volatile ? SYNC_NONE : s->info.has_fua ? SYNC_FUA : SYNC_FLUSH;
    if (s->sync == SYNC_NONE && s->info.is_device)
        loop_file_write_through(s->file); /* its cache may be switched on at any time */
    if (s->info.io_align > STORE_BLOCK) {
        recover_fail(r, -EINVAL, "has sectors of more than 4096 bytes");
        return;
    }
    uint64_t blocks = loop_file_size(s->file) / STORE_BLOCK;
    if (blocks < SUPER_COPIES) {
        recover_fail(r, -EINVAL, "is too small to be a store");
        return;
    }
    r->state = RECOVER_SUPERS;
    claim_begin(s);
    for (uint32_t i = 0; i < SUPER_COPIES; i++)
        recover_read(r, superblock_place(blocks, i), 1, r->buf + (size_t)i * STORE_BLOCK);
}

static const char *super_refuse(const struct store *s, int *result)
{
    const struct superblock *sb = &s->super;

    *result = -EPERM;
    if (memcmp(sb->cluster, s->config.cluster, sizeof(sb->cluster)) != 0)
        return "belongs to another cluster";
    if (sb->osd != s->config.osd)
        return "is the disk of another OSD";
    *result = -EBUSY;
    if (claim_is_foreign(s, sb->claimant))
        return claim_error_text(*result);
    *result = -EINVAL;
    if (sb->blocks > loop_file_size(s->file) / STORE_BLOCK)
        return "is smaller than when it was created";
    if (sb->boot == UINT32_MAX)
        return "was started too often";
    return NULL;
}

/*
 * Copies of the superblock are looked for where the device's size says. If the device has grown,
 * only the first copy is found there, so a fourth one is kept at the new end. The boot number is
 * first raised in the one of these two that was not found. So no crash ever damages the only copy
 * that can be found.
 */
static bool recover_has_grown(const struct recovery *r)
{
    return loop_file_size(r->s->file) / STORE_BLOCK > superblock_formatted(&r->s->super);
}

static void recover_write_super(struct recovery *r, uint32_t i)
{
    struct store *s = r->s;
    uint8_t *block = r->buf + (size_t)i * STORE_BLOCK;
    const uint64_t device_blocks = loop_file_size(s->file) / STORE_BLOCK;

    recover_write(r, loop_file_raw(s->file), super_encode_copy(&s->super, device_blocks, i, block),
                  block);
}

/* A crash may now damage the copy that is being written, but never `copy`, which is whole. */
static void recover_raise_boot(struct recovery *r, uint32_t copy)
{
    struct store *s = r->s;
    int result;
    const char *error = super_refuse(s, &result);
    if (error != NULL) {
        recover_fail(r, result, error);
        return;
    }
    if (!recover_keeps_claim(r))
        return;
    r->copies = SUPER_COPIES + recover_has_grown(r);
    r->copy_first = (copy + 1) % SUPER_COPIES;
    if (r->copies > SUPER_COPIES)
        r->copy_first = copy == 0 ? SUPER_COPIES : 0;
    s->super.boot++;
    legacy_raise_version(&s->super);
    r->state = RECOVER_BOOT_FIRST;
    recover_write_super(r, r->copy_first);
}

/* All copies are whole since the start, unless a change of geometry is writing one (T14). */
static void recover_renew(struct recovery *r)
{
    struct store *s = r->s;

    if (s->geometry == NULL)
        recover_raise_boot(r, 0);
    else if (s->failed != 0)
        recover_fail(r, s->failed, s->failed_what);
    else
        loop_timer_start(s->loop, &r->timer, loop_now(s->loop) + LOCK_TRY_MS * NS_PER_MS);
}

/* ---- A log device. The rest of a start knows nothing of it: the disk gets all that it holds first. ---- */

static void recover_refuse_logdev(struct recovery *r, int result, const char *why)
{
    char error[sizeof(r->s->open->error) + STORE_LOGDEV_PATH_MAX];

    snprintf(error, sizeof(error), "%s (%s)", why, r->s->super.logdev);
    recover_fail(r, result, error);
}

/* What follows blocks the loop. So first the device is to show that it answers. */
static void recover_open_logdev(struct recovery *r)
{
    struct store *s = r->s;
    const char *why;
    const int result = logdev_open(s->loop, &s->super, s->config.key, s->super.logdev, s->file,
                                   true, &s->logdev, &why);

    if (result < 0) {
        recover_refuse_logdev(r, result, why);
        return;
    }
    s->logdev->store = s;
    r->state = RECOVER_LOGDEV;
    loop_read(s->loop, &recover_io(r, INT64_MIN)->op, s->logdev->file, r->buf, STORE_BLOCK, 0);
}

static void recover_logdev(struct recovery *r)
{
    struct store *s = r->s;
    const char *why;
    int result = logdev_load(s->logdev, &why);

    if (result == 0) {
        why = "cannot be brought up to date from its log device";
        result = logdev_replay(s->logdev, s->file);
    }
    /* The log device has the higher one, if the last start was cut off. */
    s->super.logdev_mark = (s->logdev->mark > s->super.boot ? s->logdev->mark : s->super.boot) + 1;
    if (result == 0) {
        why = "has a log device that cannot be written to";
        result = logdev_begin(s->logdev, s->logdev->boot);
    }
    s->sync = SYNC_NONE;
    if (result < 0)
        recover_refuse_logdev(r, result, why);
    else
        recover_raise_boot(r, r->copy_found);
}

static void recover_supers(struct recovery *r)
{
    struct store *s = r->s;
    int result =
        scan_supers(r->buf, loop_file_size(s->file) / STORE_BLOCK, &s->super, &r->copy_found);
    const char *error = result == -ENOTSUP ? "was written by a newer version"
                        : result < 0       ? "holds no Skerry store"
                                           : super_refuse(s, &result);

    if (error != NULL)
        recover_fail(r, result, error);
    else if (xts_stack(s->loop, &s->file, &s->super.slots, s->config.key, XTS_DOMAIN_DISK) < 0)
        recover_fail(r, -ENOKEY, XTS_NO_KEY);
    else if (s->super.logdev_nonce != 0)
        recover_open_logdev(r);
    else
        recover_raise_boot(r, r->copy_found);
}

static void recover_other_supers(struct recovery *r)
{
    if (!recover_keeps_claim(r))
        return;
    r->state = RECOVER_BOOT_REST;
    for (uint32_t k = 1; k < r->copies; k++)
        recover_write_super(r, (r->copy_first + k) % r->copies);
}

/* ---- The ring ---- */

/* Read blocks r->next .. up to `last`, as many as buf takes, in parts that do not cross the ring's
 * end. */
static void recover_read_ring(struct recovery *r, uint64_t last)
{
    while (r->next <= last && r->next - r->first < BUF_BLOCKS) {
        uint64_t adjacent = ring_contiguous(&r->s->super, r->next), count = last - r->next + 1;
        uint64_t room = BUF_BLOCKS - (r->next - r->first);
        count = count < room ? count : room;
        count = count < adjacent ? count : adjacent;
        count = count < PART_BLOCKS ? count : PART_BLOCKS;
        recover_read(r, ring_slot(&r->s->super, r->next), (uint32_t)count,
                     r->buf + (size_t)(r->next - r->first) * STORE_BLOCK);
        r->next += count;
    }
}

static int recover_see(struct recovery *r, uint64_t place, const uint8_t *block)
{
    struct block_head h;
    int result = scan_see(&r->scan, place, block, &h);

    return result == 1 ? replay_note_drops(&r->replay, block, &h) : result;
}

static void recover_see_failed(struct recovery *r, int result)
{
    recover_fail(r, result,
                 result == -ENOTSUP  ? "its log was written by a newer version"
                 : result == -ENOMEM ? "there is not enough memory to read its log"
                                     : "its log is damaged: a block has impossible contents");
}

static void recover_probe(struct recovery *r)
{
    uint64_t spacing = scan_spacing(&r->s->super), ring = r->s->super.ring_blocks;

    r->state = RECOVER_PROBE;
    for (uint32_t i = 0; i < SCAN_PROBES && i * spacing < ring; i++)
        recover_read(r, ring_slot(&r->s->super, i * spacing), 1, r->buf + (size_t)i * STORE_BLOCK);
}

static void recover_scan(struct recovery *r);

/* Blocks are numbered from 1: with nothing found the log is shorter than a spacing. */
static void recover_scan_from(struct recovery *r, uint64_t block)
{
    r->floor = block - 1;
    r->block = block;
    recover_scan(r);
}

static void recover_probed(struct recovery *r)
{
    uint64_t spacing = scan_spacing(&r->s->super), ring = r->s->super.ring_blocks;

    for (uint32_t i = 0; i < SCAN_PROBES && i * spacing < ring; i++) {
        int result = recover_see(r, i * spacing, r->buf + (size_t)i * STORE_BLOCK);
        if (result < 0) {
            recover_see_failed(r, result);
            return;
        }
    }
    recover_scan_from(r, r->scan.highest > SCAN_WINDOW ? r->scan.highest - SCAN_WINDOW : 1);
}

/* Up to where the end may be, as far as is known: a place of each block, and no place twice. */
static uint64_t recover_scan_last(const struct recovery *r)
{
    uint64_t ring = r->s->super.ring_blocks;
    uint64_t last = r->scan.highest + scan_spacing(&r->s->super) + SCAN_WINDOW;

    if (ring <= WHOLE_RING || last > r->floor + ring)
        return r->floor + ring;
    return last;
}

/* The device is ours, and its superblock says how it is laid out. */
static void recover_read_log(struct recovery *r)
{
    const int result = r->s->logdev != NULL ? logdev_begin(r->s->logdev, r->s->super.boot) : 0;

    if (result < 0) {
        recover_refuse_logdev(r, result, "has a log device that cannot be written to");
        return;
    }
    store_limits(r->s);
    trees_open(r->s);
    if (scan_init(&r->scan, &r->s->super) < 0) {
        recover_see_failed(r, -ENOMEM);
        return;
    }
    if (r->s->super.ring_blocks > WHOLE_RING)
        recover_probe(r);
    else
        recover_scan_from(r, 1);
}

/* ---- S20: discarding a damaged log ---- */

/*
 * The first block of the new log names the checkpoint, and has no records. Its nonce is one that only the new
 * superblocks give, so until they are written, the disk is as damaged as before. A page of the checkpoint may lie
 * in a slot that one of its entries names (T5): the next start then rebuilds the space map, and moves all pages.
 */
static void recover_write_new_log(struct recovery *r)
{
    struct store *s = r->s;

    if (!recover_keeps_claim(r))
        return;
    s->super.behind_boot = s->super.boot;
    s->super.log_first = r->scan.highest + 1;

    struct block_head h = {
        .nonce = ring_nonce(&s->super),
        .seq = s->super.log_first,
        .boot = s->super.boot,
        .mark = s->mark_durable,
        .tail = s->super.log_first,
        .scrub_since =
            SCRUB_SINCE_URGENT, /* a moved object has the right version, but may have lost its slots */
        .published = s->checkpoint.address.slot != 0 ? s->super.log_first : 0,
        .checkpoint = s->checkpoint.address,
    };
    block_seal(r->buf, &h);
    r->state = RECOVER_NEW_LOG;
    recover_write(r, s->file, ring_slot(&s->super, h.seq), r->buf);
}

static void recover_checkpoint(struct recovery *r);

/* A log is discarded only if its checkpoint can be loaded. A replay has shown that already. */
static void recover_log_is_damaged(struct recovery *r, const char *error)
{
    struct store *s = r->s;
    const bool can_discard = r->scan.newest.seq != 0;

    if (!can_discard || !s->config.discards_log || recover_disk_is_gone(r)) {
        s->open->can_discard_log = can_discard;
        recover_fail(r, -EBADMSG, error);
        return;
    }
    log_warn("store", "%s; going back to its last checkpoint osd=%u", error, s->super.osd);
    r->discards_log = true;
    if (r->state > RECOVER_SCAN_SURE) {
        recover_write_new_log(r);
        return;
    }
    scan_adopt_newest(&r->scan, s);
    recover_checkpoint(r);
}

/* The index in memory may be half built, so the store is closed and opened again. */
static void recover_reopen(struct recovery *r)
{
    r->s->reopens = true;
    store_opened(r->s, -EAGAIN, "");
}

/* ---- The end of the log, and its checkpoint ---- */

static void recover_replay(struct recovery *r);

/* Blocks the loop, but only after damage. */
static bool recover_read_now(void *arg, uint64_t slot, uint8_t *block)
{
    return loop_read_now(arg, block, STORE_BLOCK, slot * STORE_BLOCK) == STORE_BLOCK;
}

static struct ring_reader recover_reader(struct recovery *r)
{
    return (struct ring_reader){&r->s->super, recover_read_now, r->s->file, &r->gap};
}

/* Opens block `n` of the log. A bad one is rebuilt in memory, and the tail will be moved past it. */
static int recover_open_block(struct recovery *r, uint64_t n, uint8_t *block, struct block_head *h)
{
    struct store *s = r->s;
    const struct ring_reader reader = recover_reader(r);

    if (block_open(block, ring_nonce(&s->super), h) == 0 && h->seq == n)
        return 0;
    if (!parity_rebuild(&reader, n, block, h))
        return -EBADMSG;
    log_warn("store", "rebuilt a bad block of the log from parity osd=%u block=%llu", s->super.osd,
             (unsigned long long)n);
    s->counters.log_repairs_total++;
    s->clean_past = n;
    return 0;
}

static void recover_scan_end(struct recovery *r)
{
    struct store *s = r->s;
    /* All of a small ring was seen: then nothing is taken on trust. */
    uint64_t floor = r->block > r->floor + s->super.ring_blocks ? 0 : r->floor;
    const struct ring_reader reader = recover_reader(r);

    if (parity_scan_end(&reader, &r->scan, floor) < 0) { /* S12 */
        recover_log_is_damaged(r, "its log is damaged: blocks that were durable are missing");
        return;
    }
    r->state = RECOVER_SCAN_SURE;
    r->first = r->next = r->scan.end + 1;
    recover_read_ring(r, r->scan.end + PART_BLOCKS);
}

static void recover_catalog(struct recovery *r)
{
    struct store *s = r->s;
    const int result = trees_load_catalog(s, &r->seek);

    if (result == -EAGAIN)
        return;
    if (result < 0) {
        recover_fail(r, result, "its index is damaged: both copies of a catalog page are bad");
        return;
    }
    task_cancel(&r->task);
    if (r->discards_log) {
        recover_write_new_log(r);
        return;
    }
    replay_begin(&r->replay, s->tail, s->head, s->mark_durable);
    r->block = s->tail;
    r->block_last = s->head;
    r->first = r->next = s->tail;
    recover_replay(r);
}

static void recover_checkpoint(struct recovery *r)
{
    if (trees_load_roots(r->s) < 0) {
        recover_fail(r, -EBADMSG, "its index is damaged: both copies of its checkpoint are bad");
        return;
    }
    r->state = RECOVER_CATALOG;
    r->seek.wake = &r->task;
    recover_catalog(r);
}

/* A part of the ring that was misread, together with everything that would vouch for it, is not
 * longer than the range that is read again here. */
static void recover_scan_sure(struct recovery *r)
{
    for (uint64_t n = r->first; n < r->next; n++) {
        struct block_head h;
        const uint8_t *block = r->buf + (size_t)(n - r->first) * STORE_BLOCK;
        if (block_open(block, ring_nonce(&r->s->super), &h) < 0 || h.seq != n ||
            scan_block(&r->scan, n) != NULL)
            continue;
        if (++r->scans == SCANS_MAX)
            recover_fail(r, -EIO, "returns different data for reads of the same place");
        else
            recover_scan_from(r, r->floor + 1);
        return;
    }
    scan_adopt(&r->scan, r->s);
    recover_checkpoint(r);
}

static void recover_scan(struct recovery *r)
{
    if (r->block > recover_scan_last(r)) {
        recover_scan_end(r);
        return;
    }
    r->state = RECOVER_SCAN;
    r->first = r->next = r->block;
    recover_read_ring(r, recover_scan_last(r));
}

static void recover_scanned(struct recovery *r)
{
    for (; r->block < r->next; r->block++) {
        int result = recover_see(r, r->block % r->s->super.ring_blocks,
                                 r->buf + (size_t)(r->block - r->first) * STORE_BLOCK);
        if (result < 0) {
            recover_see_failed(r, result);
            return;
        }
    }
    recover_scan(r);
}

/* ---- Block by block ---- */

/* What was looked at makes room for more. */
static void recover_read_on(struct recovery *r)
{
    uint64_t keep = r->next - r->block;

    memmove(r->buf, r->buf + (size_t)(r->block - r->first) * STORE_BLOCK,
            (size_t)keep * STORE_BLOCK);
    r->first = r->block;
    r->state = RECOVER_REPLAY;
    r->fresh = r->next;
    recover_read_ring(r, r->block_last);
}

/* The drops that they name come too late for a record that was met already. */
static int recover_note_fresh(struct recovery *r)
{
    for (; r->fresh < r->next; r->fresh++) {
        uint8_t *block = r->buf + (size_t)(r->fresh - r->first) * STORE_BLOCK;
        struct block_head h;
        if (recover_open_block(r, r->fresh, block, &h) < 0 ||
            replay_note_drops(&r->replay, block, &h) < 0)
            return -EBADMSG;
        parity_resume(&r->s->parity, block, &h, r->block_last);
        legacy_note_block(r->s, &h);
    }
    return 0;
}

/* True: reads are on their way. False: there is nothing to look at. */
static bool recover_verify(struct recovery *r)
{
    struct store *s = r->s;
    uint32_t n = 0;

    if (!replay_must_verify(&r->replay))
        return false;
    for (uint32_t i = 0; i < r->replay.head.runs_count; i++) {
        struct record_run run;
        record_run_get(s->scratch, i, &run);
        if (run.slot == 0)
            continue;
        if (!run.settled)
            recover_read(r, run.slot, run.count, r->verify + (size_t)n * STORE_BLOCK);
        n += run.count;
    }
    if (r->ios_left == 0)
        return false;
    r->state = RECOVER_VERIFY;
    return true;
}

static void recover_start_block(struct recovery *r);

static void recover_on_space(struct space_op *op)
{
    struct recovery *r = container_of(op, struct recovery, space);

    loop_wake(r->s->loop, &r->task);
}

static void recover_space_loaded(struct recovery *r)
{
    if (r->space.result < 0)
        recover_fail(r, r->space.result,
                     "its index is damaged: it contradicts the log about which blocks are used");
    else
        recover_start_block(r);
}

static void recover_replayed(struct recovery *r)
{
    struct store *s = r->s;

    if (replay_end(&r->replay) < 0) {
        recover_fail(r, -EBADMSG, "its log is damaged: its records contradict each other");
        return;
    }
    log_debug("store", "read osd=%u objects=%llu log_blocks=%llu dropped=%llu boot=%u",
              s->super.osd, (unsigned long long)s->objects_count,
              (unsigned long long)(s->head - s->tail + 1),
              (unsigned long long)r->replay.dropped.count, s->super.boot);
    legacy_note_index(s);
    r->state = RECOVER_SPACE;
    r->space.done = recover_on_space;
    space_load_start(s, &r->space);
}

/* One block. 1: it is read to its end; 0: a record waits for its slots; -EBADMSG. */
static int recover_replay_block(struct recovery *r)
{
    const uint8_t *block = r->buf + (size_t)(r->block - r->first) * STORE_BLOCK;
    struct block_head h;
    int result = block_open(block, ring_nonce(&r->s->super), &h);

    if (result < 0 || h.seq != r->block ||
        (r->block > r->s->tail && h.prev_crc != r->prev_crc && r->at.offset == 0))
        return -EBADMSG;
    while ((result = replay_next(&r->replay, block, &h, &r->at)) == 1) {
        if (recover_verify(r))
            return 0;
        result = replay_apply(&r->replay, true);
        if (result < 0)
            return result;
    }
    r->prev_crc = h.crc;
    return result < 0 ? result : 1;
}

static void recover_replay(struct recovery *r)
{
    while (r->block <= r->block_last) {
        uint64_t ahead = r->block + LOOK_AHEAD;
        if (r->next <= (ahead < r->block_last ? ahead : r->block_last)) {
            recover_read_on(r);
            return;
        }
        int result = recover_replay_block(r);
        if (result < 0) {
            recover_log_is_damaged(
                r, "its log is damaged: a block that was durable is missing, or a record has "
                   "impossible contents");
            return;
        }
        if (result == 0)
            return;
        r->block++;
        r->at = (struct piece_at){0};
    }
    recover_replayed(r);
}

static void recover_read_more(struct recovery *r)
{
    if (recover_note_fresh(r) < 0)
        recover_log_is_damaged(
            r,
            "its log is damaged: a block is missing, or a list of drops has impossible contents");
    else
        recover_replay(r);
}

/* A read that was wrong on its way must not cost a record: what does not match is read again. */
static void recover_verified(struct recovery *r)
{
    bool matches = replay_matches(&r->replay, r->verify, NULL);

    if (!matches && !r->verify_again) {
        r->verify_again = true;
        recover_verify(r);
        return;
    }
    r->verify_again = false;
    if (replay_apply(&r->replay, matches) < 0)
        recover_fail(r, -EBADMSG, "its log is damaged: a record has impossible contents");
    else
        recover_replay(r);
}

/* ---- S3: the start block ---- */

static void recover_start_block(struct recovery *r)
{
    struct store *s = r->s;
    const struct replay_seqs *drops = &r->replay.dropped;
    uint64_t left = drops->count - r->drops_named;
    uint32_t count = left < RECORD_DROPS_MAX ? (uint32_t)left : RECORD_DROPS_MAX;

    if (!recover_keeps_claim(r))
        return;
    /* The pages that the last checkpoint replaced count as free, so a block has to vouch for it (T7). */
    if (left == 0 && (s->mark_durable >= s->seq_last || !r->replay.has_changes) &&
        s->durable_said >= s->checkpoint.published) {
        store_opened(s, 0, "");
        return;
    }
    if (MUTANT(store_no_start_block)) {
        s->mark_durable = s->seq_last;
        store_opened(s, 0, "");
        return;
    }
    if (ring_used(s) >= s->super.ring_blocks) {
        recover_fail(r, -ENOSPC, "its log is full");
        return;
    }
    bool raise_mark = count == left || MUTANT(store_raise_early);
    compose_start_block(s, r->buf, count > 0 ? drops->items + r->drops_named : NULL,
                        MUTANT(store_no_drops) ? 0 : count, raise_mark);
    r->drops_named += count;
    r->state = RECOVER_START_BLOCK;
    recover_write(r, s->file, ring_slot(&s->super, s->head), r->buf);
}

static void recover_started(struct recovery *r)
{
    struct store *s = r->s;

    s->durable_said = s->head_durable;
    s->head_durable = s->head_records = s->head;
    if (r->drops_named == r->replay.dropped.count)
        s->mark_durable = s->seq_last;
    recover_start_block(r);
}

/* ---- The machine ---- */

static void recover_first_super_written(struct recovery *r)
{
    if (MUTANT(store_super_at_once))
        recover_other_supers(r);
    else
        recover_flush(r, RECOVER_BOOT_FIRST_FLUSH);
}

static void recover_booted(struct recovery *r)
{
    if (r->renew != NULL)
        store_renewed(r->s, r->renew, 0);
    else if (r->discards_log)
        recover_reopen(r);
    else
        recover_read_log(r);
}

static void recover_check(const struct recovery *r)
{
    const struct store *s = r->s;

    check(r->ios_left == 0);
    switch (r->state) {
    case RECOVER_OPEN:
    case RECOVER_SUPERS:
        check(r->renew == NULL && s->super.boot == 0);
        break;
    case RECOVER_LOGDEV:
        check(r->renew == NULL && s->logdev != NULL);
        break;
    case RECOVER_RENEW:
        check(r->renew != NULL);
        break;
    case RECOVER_BOOT_FIRST:
    case RECOVER_BOOT_FIRST_FLUSH:
    case RECOVER_BOOT_REST:
    case RECOVER_BOOT_REST_FLUSH:
        check(s->super.boot > 0 && r->copy_first < r->copies);
        break;
    case RECOVER_PROBE:
        check(r->scan.highest == scan_first_known(&s->super));
        break;
    case RECOVER_SCAN:
    case RECOVER_REPLAY:
    case RECOVER_VERIFY:
        check(r->first <= r->block && r->block < r->next);
        break;
    case RECOVER_SCAN_SURE:
        check(r->first == r->scan.end + 1 && r->first < r->next);
        break;
    case RECOVER_CATALOG:
    case RECOVER_SPACE:
        check(r->renew == NULL && s->head > 0);
        break;
    case RECOVER_START_BLOCK:
    case RECOVER_START_FLUSH:
        check(s->head == s->head_durable + 1 && r->drops_named <= r->replay.dropped.count);
        break;
    case RECOVER_NEW_LOG:
    case RECOVER_NEW_LOG_FLUSH:
        check(r->discards_log && s->super.behind_boot == s->super.boot);
        break;
    }
}

static void recover_step(struct task *task)
{
    struct recovery *r = container_of(task, struct recovery, task);

    recover_check(r);
    if (r->io_result < 0) {
        recover_fail(r, r->io_result, "a read or write of the disk failed");
        return;
    }
    recover_salvage_all(r);
    switch (r->state) {
    case RECOVER_OPEN:
        recover_open(r);
        break;
    case RECOVER_SUPERS:
        recover_supers(r);
        break;
    case RECOVER_LOGDEV:
        recover_logdev(r);
        break;
    case RECOVER_RENEW:
        recover_renew(r);
        break;
    case RECOVER_BOOT_FIRST:
        recover_first_super_written(r);
        break;
    case RECOVER_BOOT_FIRST_FLUSH:
        recover_other_supers(r);
        break;
    case RECOVER_BOOT_REST:
        recover_flush(r, RECOVER_BOOT_REST_FLUSH);
        break;
    case RECOVER_BOOT_REST_FLUSH:
        recover_booted(r);
        break;
    case RECOVER_PROBE:
        recover_probed(r);
        break;
    case RECOVER_SCAN:
        recover_scanned(r);
        break;
    case RECOVER_SCAN_SURE:
        recover_scan_sure(r);
        break;
    case RECOVER_CATALOG:
        recover_catalog(r);
        break;
    case RECOVER_SPACE:
        recover_space_loaded(r);
        break;
    case RECOVER_REPLAY:
        recover_read_more(r);
        break;
    case RECOVER_VERIFY:
        recover_verified(r);
        break;
    case RECOVER_START_BLOCK:
        recover_flush(r, RECOVER_START_FLUSH);
        break;
    case RECOVER_START_FLUSH:
        recover_started(r);
        break;
    case RECOVER_NEW_LOG:
        recover_flush(r, RECOVER_NEW_LOG_FLUSH);
        break;
    case RECOVER_NEW_LOG_FLUSH:
        recover_raise_boot(r, r->copy_found);
        break;
    }
}

static struct recovery *recovery_new(struct store *s, enum recovery_state state, size_t buf_blocks)
{
    struct recovery *r = mem_zalloc(sizeof(*r));

    s->recovery = r;
    r->s = s;
    r->replay.s = s;
    r->state = state;
    r->buf = mem_alloc_aligned(buf_blocks * STORE_BLOCK, STORE_BLOCK);
    task_init(&r->task, recover_step);
    loop_timer_init(&r->timer, recover_on_timer);
    r->begun_ns = loop_now(s->loop);
    loop_wake(s->loop, &r->task);
    return r;
}

void recovery_start(struct store *s)
{
    struct recovery *r = recovery_new(s, RECOVER_OPEN, BUF_BLOCKS);

    r->verify = mem_alloc_aligned((size_t)VERIFY_BLOCKS * STORE_BLOCK, STORE_BLOCK);
}

void store_renew_start(struct store *s, struct store_renew *n)
{
    check(n->done != NULL && s->recovery == NULL);
    recovery_new(s, RECOVER_RENEW, SUPER_COPIES + 1)->renew = n;
}

void recovery_free(struct store *s)
{
    struct recovery *r = s->recovery;

    if (r == NULL)
        return;
    s->recovery = NULL;
    loop_timer_stop(s->loop, &r->timer);
    if (r->state == RECOVER_CATALOG)
        tree_cancel(s->trees[TREE_CATALOG], &r->seek);
    task_cancel(&r->task);
    replay_deinit(&r->replay);
    scan_deinit(&r->scan);
    free(r->buf);
    free(r->verify);
    free(r);
}
