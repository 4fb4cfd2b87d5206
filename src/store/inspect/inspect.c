#include "store/inspect/inspect.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "store/crypt/xts.h"
#include "store/inspect/inspect_internal.h"
#include "store/legacy/legacy.h"
#include "store/paged/space.h"
#include "store/paged/stable.h"
#include "store/paged/trees.h"
#include "store/log/parity.h"
#include "store/index/usage.h"

/*
 * Finds out what a start would find, in the order of recover.c: superblocks, the whole ring, its
 * end, the records. If a start would refuse the disk, this says why, and continues as far as the
 * rest still has a meaning:
 *
 *   - the device shrank: nothing is read except the superblocks;
 *   - the log has no end, or the catalog is lost: no records are read;
 *   - the log is cut (S12): its records are read up to the remaining end, and show the state of
 *     that moment;
 *   - a record has impossible contents: the records before it are read.
 */

/* ---- Findings ---- */

static const struct {
    const char *name;
    enum inspect_severity severity;
    enum inspect_verdict verdict;
} codes[INSPECT_CODES_COUNT] = {
    [INSPECT_SUPER_DAMAGED] = {"super_damaged", INSPECT_WARN, INSPECT_SOUND},
    [INSPECT_SUPER_OLDER] = {"super_older", INSPECT_NOTE, INSPECT_SOUND},
    [INSPECT_SUPER_DIFFERS] = {"super_differs", INSPECT_WARN, INSPECT_SOUND},
    [INSPECT_DEVICE_GREW] = {"device_grew", INSPECT_NOTE, INSPECT_SOUND},
    [INSPECT_DEVICE_SHRANK] = {"device_shrank", INSPECT_DAMAGE, INSPECT_DAMAGED},
    [INSPECT_BOOTS_USED_UP] = {"boots_used_up", INSPECT_DAMAGE, INSPECT_DAMAGED},
    [INSPECT_LOG_UNREADABLE] = {"log_unreadable", INSPECT_WARN, INSPECT_SOUND},
    [INSPECT_LOG_NEWER] = {"log_newer", INSPECT_DAMAGE, INSPECT_DAMAGED},
    [INSPECT_LOG_SCRAP] = {"log_scrap", INSPECT_NOTE, INSPECT_SOUND},
    [INSPECT_LOG_MISPLACED] = {"log_misplaced", INSPECT_WARN, INSPECT_SOUND},
    [INSPECT_LOG_NO_END] = {"log_no_end", INSPECT_DAMAGE, INSPECT_DAMAGED},
    [INSPECT_LOG_BLOCK_LOST] = {"log_block_lost", INSPECT_DAMAGE, INSPECT_DAMAGED},
    [INSPECT_LOG_CUT] = {"log_cut", INSPECT_DAMAGE, INSPECT_DAMAGED},
    [INSPECT_LOG_TORN] = {"log_torn", INSPECT_NOTE, INSPECT_SOUND},
    [INSPECT_LOG_NO_ROOM] = {"log_no_room", INSPECT_DAMAGE, INSPECT_DAMAGED},
    [INSPECT_LOG_NEARLY_FULL] = {"log_nearly_full", INSPECT_WARN, INSPECT_SOUND},
    [INSPECT_DROPS_BAD] = {"drops_bad", INSPECT_DAMAGE, INSPECT_DAMAGED},
    [INSPECT_RECORD_BAD] = {"record_bad", INSPECT_DAMAGE, INSPECT_DAMAGED},
    [INSPECT_RECORD_CONTRADICTS] = {"record_contradicts", INSPECT_DAMAGE, INSPECT_DAMAGED},
    [INSPECT_RECORD_DROPPED] = {"record_dropped", INSPECT_NOTE, INSPECT_SOUND},
    [INSPECT_RECORD_ROTTEN] = {"record_rotten", INSPECT_DAMAGE, INSPECT_LOSES},
    [INSPECT_OBJECT_HEADLESS] = {"object_headless", INSPECT_DAMAGE, INSPECT_DAMAGED},
    [INSPECT_SLOT_SHARED] = {"slot_shared", INSPECT_DAMAGE, INSPECT_DAMAGED},
    [INSPECT_SLOT_OUTSIDE] = {"slot_outside", INSPECT_DAMAGE, INSPECT_DAMAGED},
    [INSPECT_LOG_REBUILT] = {"log_rebuilt", INSPECT_WARN, INSPECT_SOUND},
    [INSPECT_CATALOG_LOST] = {"catalog_lost", INSPECT_DAMAGE, INSPECT_DAMAGED},
    [INSPECT_PAGE_DEGRADED] = {"page_degraded", INSPECT_WARN, INSPECT_SOUND},
    [INSPECT_PAGE_LOST] = {"page_lost", INSPECT_DAMAGE, INSPECT_GAPS},
    [INSPECT_MARKERS_LOST] = {"markers_lost", INSPECT_WARN, INSPECT_SOUND},
    [INSPECT_RANGES_UNKNOWN] = {"ranges_unknown", INSPECT_DAMAGE, INSPECT_GAPS},
    [INSPECT_ENTRY_CONTRADICTS] = {"entry_contradicts", INSPECT_DAMAGE, INSPECT_GAPS},
    [INSPECT_SPACE_DAMAGED] = {"space_damaged", INSPECT_WARN, INSPECT_SOUND},
    [INSPECT_SPACE_IN_DOUBT] = {"space_in_doubt", INSPECT_WARN, INSPECT_SOUND},
    [INSPECT_SPACE_REBUILT] = {"space_rebuilt", INSPECT_WARN, INSPECT_SOUND},
};

const char *inspect_code_name(enum inspect_code code)
{
    return codes[code].name;
}

void inspect_find(struct inspect *in, enum inspect_code code, uint64_t place, const char *fmt, ...)
{
    struct inspect_finding f = {
        .code = code,
        .severity = codes[code].severity,
        .has_place = place != INSPECT_NO_PLACE,
        .place = place,
    };
    va_list args;

    if (codes[code].verdict > in->report.verdict)
        in->report.verdict = codes[code].verdict;
    if (in->report.counts[code]++ >= INSPECT_TOLD_MAX)
        return;
    va_start(args, fmt);
    vsnprintf(f.text, sizeof(f.text), fmt, args);
    va_end(args);
    in->config.found(in->config.arg, &f);
}

/* ---- Opening ---- */

static int inspect_error(char *error, int result, const char *text)
{
    snprintf(error, INSPECT_ERROR_MAX, "%s", text);
    return result;
}

static int inspect_open_file(struct inspect *in, char *error)
{
    int result = loop_file_open(in->config.loop, in->config.path, LOOP_FILE_DIRECT | LOOP_FILE_LOCK,
                                &in->file);

    if (result == -EWOULDBLOCK || result == -EBUSY)
        return inspect_error(error, result,
                             "is in use: a node serves it, or another tool reads it");
    if (result == -ENOENT)
        return inspect_error(error, result, "does not exist");
    if (result == -EACCES || result == -EPERM)
        return inspect_error(error, result, "cannot be read by this user");
    if (result < 0)
        return inspect_error(error, result,
                             "is neither a file nor a block device that can be read");
    in->report.device_blocks = loop_file_size(in->file) / STORE_BLOCK;
    if (in->report.device_blocks < SUPER_COPIES)
        return inspect_error(error, -EINVAL, "is too small to be a store");
    return 0;
}

static bool inspect_read(struct inspect *in, uint64_t block, uint32_t count, uint8_t *buf)
{
    size_t len = (size_t)count * STORE_BLOCK;
    const bool is_read = loop_read_now(in->file, buf, len, block * STORE_BLOCK) == (int64_t)len;

    logdev_overlay(in->logdev, block, count, buf);
    return is_read;
}

/* Why no superblock of `blocks` is taken, if one of them was written by another version. */
static bool supers_other_version(const uint8_t *blocks, char *error)
{
    for (uint32_t i = 0; i < SUPER_COPIES; i++) {
        struct block_doubt d;
        superblock_doubt(blocks + (size_t)i * STORE_BLOCK, &d);
        if (!d.has_magic || d.crc != d.crc_found ||
            (d.version >= SUPER_VERSION_FIRST && d.version <= SUPER_VERSION))
            continue;
        snprintf(error, INSPECT_ERROR_MAX,
                 "was written by another version: its format is %u, this one reads %d", d.version,
                 SUPER_VERSION);
        return true;
    }
    return false;
}

/*
 * The places of the copies depend on the size of the device. A start uses its current size. If the
 * superblock that it finds names another size, the other copies are looked for at their old places.
 */
static void supers_read(struct inspect *in, uint64_t blocks)
{
    for (uint32_t i = 0; i < SUPER_COPIES; i++) {
        struct inspect_super *copy = &in->report.supers[i];
        uint8_t *buf = in->chunk + (size_t)i * STORE_BLOCK;
        copy->place = superblock_place(blocks, i);
        if (copy->place >= in->report.device_blocks || !inspect_read(in, copy->place, 1, buf))
            memset(buf, 0, STORE_BLOCK);
        copy->is_whole = superblock_decode(buf, &copy->super) == 0;
    }
}

static int inspect_supers(struct inspect *in, char *error)
{
    struct superblock *sb = &in->report.super;
    uint32_t copy;

    supers_read(in, in->report.device_blocks);
    int result = scan_supers(in->chunk, in->report.device_blocks, sb, &copy);
    if (result < 0) {
        if (supers_other_version(in->chunk, error))
            return -ENOTSUP;
        return inspect_error(error, -EINVAL, "holds no Skerry store");
    }
    if (superblock_formatted(sb) < in->report.device_blocks)
        supers_read(in, superblock_formatted(sb));
    return 0;
}

static int inspect_logdev(struct inspect *in, char *error)
{
    const struct superblock *sb = &in->report.super;
    const char *why;
    int result = logdev_open(in->config.loop, sb, in->config.key, sb->logdev, in->file, false,
                             &in->logdev, &why);

    if (result == 0)
        result = logdev_load(in->logdev, &why);
    if (result < 0)
        snprintf(error, INSPECT_ERROR_MAX, "%s (%.100s)", why, sb->logdev);
    return result;
}

/* An export reads an image in order, so it needs a leaf of every lane at once. */
static uint64_t inspect_cache_bytes(const struct superblock *sb)
{
    const uint64_t pages = least_of(sb->blocks / 64, (uint64_t)2 * LANES_MIN);

    return sb->is_paged ? pages * TREE_PAGE : 0;
}

/* Ring and slots, before the first record. */
static int inspect_memory(struct inspect *in, char *error)
{
    const struct superblock *sb = &in->report.super;
    char needs[64];

    in->memory = scan_bytes(sb) + sb->blocks / 7 /* bitmap and sums */ + inspect_cache_bytes(sb);
    if (in->config.memory_max == 0 || in->memory <= in->config.memory_max)
        return 0;
    snprintf(needs, sizeof(needs), "%llu", (unsigned long long)(in->memory >> 20));
    snprintf(
        error, INSPECT_ERROR_MAX,
        "needs %s MiB of memory for a check, not counting its objects: more than this machine has",
        needs);
    return -ENOMEM;
}

int inspect_open(const struct inspect_config *config, struct inspect **out,
                 char error[INSPECT_ERROR_MAX])
{
    struct inspect *in = mem_zalloc(sizeof(*in));

    in->config = *config;
    in->chunk = mem_alloc_aligned((size_t)INSPECT_CHUNK * STORE_BLOCK, STORE_BLOCK);
    in->slots = mem_alloc_aligned((size_t)RECORD_RUNS_MAX * STORE_BLOCK, STORE_BLOCK);
    int result = inspect_open_file(in, error);
    if (result == 0)
        result = inspect_supers(in, error);
    if (result == 0 && !config->only_supers &&
        xts_stack(config->loop, &in->file, &in->report.super.slots, config->key, XTS_DOMAIN_DISK) <
            0)
        result = inspect_error(error, -ENOKEY, XTS_NO_KEY);
    if (result == 0 && in->report.super.logdev_nonce != 0 && !config->only_supers)
        result = inspect_logdev(in, error);
    if (result == 0 && in->report.super.blocks <= in->report.device_blocks && !config->only_supers)
        result = inspect_memory(in, error);
    if (result < 0) {
        inspect_close(in);
        return result;
    }
    *out = in;
    return 0;
}

void inspect_close(struct inspect *in)
{
    replay_deinit(&in->replay);
    scan_deinit(&in->scan);
    if (in->s != NULL) {
        index_deinit(in->s);
        space_free(in->s);
        stable_free(in->s);
        free(in->s->scratch);
        free(in->s);
    }
    if (in->file != NULL)
        loop_file_close(in->file);
    logdev_close(in->logdev);
    free(in->images);
    free(in->chunk);
    free(in->slots);
    free(in);
}

/* There is no map: only the catalog knows. */
static enum store_root_kind inspect_root_kind(void *arg, uint64_t image)
{
    (void)arg, (void)image;
    return STORE_ROOT_UNKNOWN;
}

/* What records are put into: as store_open_start() makes it, without what runs. */
static void inspect_make_index(struct inspect *in)
{
    struct store *s = mem_zalloc(sizeof(*s));

    s->file = in->file;
    s->logdev = in->logdev;
    s->config.root_kind = inspect_root_kind;
    s->config.memory = inspect_cache_bytes(&in->report.super);
    s->super = in->report.super;
    s->scratch = mem_alloc_aligned(RECORD_BYTES_MAX, 64);
    index_init(s);
    store_limits(s);
    trees_open(s);
    tree_cache_set_limit(s->tree_cache, s->config.memory);
    in->s = s;
    in->replay.s = s;
}

/* ---- Superblocks ---- */

static void check_super_damaged(struct inspect *in, uint32_t i)
{
    const struct inspect_super *copy = &in->report.supers[i];
    struct block_doubt d;

    if (copy->place >= in->report.device_blocks) {
        inspect_find(in, INSPECT_SUPER_DAMAGED, copy->place,
                     "superblock %u of %d would lie beyond the end of the device", i + 1,
                     SUPER_COPIES);
        return;
    }
    if (loop_read_now(loop_file_raw(in->file), in->chunk, STORE_BLOCK, copy->place * STORE_BLOCK) !=
        STORE_BLOCK) {
        inspect_find(in, INSPECT_SUPER_DAMAGED, copy->place,
                     "superblock %u of %d cannot be read: the device reports an error", i + 1,
                     SUPER_COPIES);
        return;
    }
    superblock_doubt(in->chunk, &d);
    if (d.is_zero)
        inspect_find(
            in, INSPECT_SUPER_DAMAGED, copy->place,
            "superblock %u of %d is missing: there are only zeros. The next start writes it again",
            i + 1, SUPER_COPIES);
    else if (!d.has_magic)
        inspect_find(
            in, INSPECT_SUPER_DAMAGED, copy->place,
            "superblock %u of %d is missing: there is other data. The next start writes it again",
            i + 1, SUPER_COPIES);
    else if (d.crc != d.crc_found)
        inspect_find(in, INSPECT_SUPER_DAMAGED, copy->place,
                     "superblock %u of %d is damaged: its checksum is %08x, but its bytes give "
                     "%08x. The next start writes it again",
                     i + 1, SUPER_COPIES, d.crc, d.crc_found);
    else
        inspect_find(in, INSPECT_SUPER_DAMAGED, copy->place,
                     "superblock %u of %d has a valid checksum, but impossible contents", i + 1,
                     SUPER_COPIES);
}

static void check_super(struct inspect *in, uint32_t i)
{
    const struct inspect_super *copy = &in->report.supers[i];
    const struct superblock *sb = &copy->super, *best = &in->report.super;

    if (!copy->is_whole) {
        check_super_damaged(in, i);
        return;
    }
    if (memcmp(sb->cluster, best->cluster, 16) != 0 || memcmp(sb->uuid, best->uuid, 16) != 0 ||
        sb->nonce != best->nonce || sb->osd != best->osd ||
        superblock_formatted(sb) != superblock_formatted(best) ||
        sb->ring_first != best->ring_first || ring_area(sb) != ring_area(best))
        inspect_find(in, INSPECT_SUPER_DIFFERS, copy->place,
                     "superblock %u of %d belongs to another store (boot %u); the newest one "
                     "counts, of boot %u",
                     i + 1, SUPER_COPIES, sb->boot, best->boot);
    else if (sb->boot < best->boot)
        inspect_find(in, INSPECT_SUPER_OLDER, copy->place,
                     "superblock %u of %d is of boot %u, the newest one of boot %u: a start was "
                     "interrupted between the two",
                     i + 1, SUPER_COPIES, sb->boot, best->boot);
    else if (sb->is_paged != best->is_paged || sb->is_upgraded != best->is_upgraded ||
             sb->blocks != best->blocks || sb->ring_blocks != best->ring_blocks)
        inspect_find(in, INSPECT_SUPER_OLDER, copy->place,
                     "superblock %u of %d has another format or size: an upgrade or growth was "
                     "interrupted, and the next start makes them equal",
                     i + 1, SUPER_COPIES);
    else if (sb->rewraps != best->rewraps)
        inspect_find(in, INSPECT_SUPER_OLDER, copy->place,
                     "superblock %u of %d has older key slots: a rewrap was interrupted, and the "
                     "next start finishes it",
                     i + 1, SUPER_COPIES);
    else if (sb->copy != i)
        inspect_find(in, INSPECT_SUPER_DIFFERS, copy->place,
                     "superblock %u of %d says that it is number %u", i + 1, SUPER_COPIES,
                     sb->copy + 1);
}

/* False: the device is not what it was made as, and nothing more can be read. */
static bool check_supers(struct inspect *in)
{
    const struct superblock *sb = &in->report.super;
    uint64_t device = in->report.device_blocks;

    for (uint32_t i = 0; i < SUPER_COPIES && sb->blocks <= device; i++)
        check_super(in, i);
    if (sb->boot == UINT32_MAX)
        inspect_find(
            in, INSPECT_BOOTS_USED_UP, 0,
            "the store was started %u times: there is no higher number, so a start refuses it",
            sb->boot);
    if (sb->blocks < device)
        inspect_find(in, INSPECT_DEVICE_GREW, INSPECT_NO_PLACE,
                     "the device has %llu blocks; the store was created with %llu and uses no more",
                     (unsigned long long)device, (unsigned long long)sb->blocks);
    if (sb->blocks > device)
        inspect_find(in, INSPECT_DEVICE_SHRANK, INSPECT_NO_PLACE,
                     "the device has %llu blocks, but the store was created with %llu: a part is "
                     "missing, and a start refuses the disk until the device is as large again",
                     (unsigned long long)device, (unsigned long long)sb->blocks);
    return sb->blocks <= device;
}

/* ---- The ring ---- */

static void ring_read_chunk(struct inspect *in, uint64_t place)
{
    const struct superblock *sb = &in->report.super;
    uint64_t left = least_of(sb->ring_blocks - place, ring_contiguous(sb, place));

    in->chunk_place = place;
    in->chunk_count = left < INSPECT_CHUNK ? (uint32_t)left : INSPECT_CHUNK;
    memset(in->chunk_errors, 0, sizeof(in->chunk_errors));
    if (inspect_read(in, ring_slot(sb, place), in->chunk_count, in->chunk))
        return;
    for (uint32_t i = 0; i < in->chunk_count; i++)
        in->chunk_errors[i] =
            !inspect_read(in, ring_slot(sb, place) + i, 1, in->chunk + (size_t)i * STORE_BLOCK);
}

const uint8_t *inspect_ring(struct inspect *in, uint64_t place)
{
    if (in->chunk_count == 0 || place < in->chunk_place ||
        place >= in->chunk_place + in->chunk_count)
        ring_read_chunk(in, place);
    uint64_t i = place - in->chunk_place;
    return in->chunk_errors[i] ? NULL : in->chunk + i * STORE_BLOCK;
}

enum inspect_place_state inspect_place(struct inspect *in, uint64_t place, struct block_head *h,
                                       const uint8_t **block)
{
    const struct superblock *sb = &in->report.super;
    struct block_doubt d;

    *block = inspect_ring(in, place);
    if (*block == NULL)
        return INSPECT_PLACE_UNREADABLE;
    int result = block_open(*block, ring_nonce(sb), h);
    if (result == 0)
        return h->seq % sb->ring_blocks == place ? INSPECT_PLACE_VALID : INSPECT_PLACE_MISPLACED;
    if (result == -ENOTSUP)
        return INSPECT_PLACE_NEWER;
    block_doubt(*block, &d);
    if (d.is_zero)
        return INSPECT_PLACE_EMPTY;
    return d.has_magic && d.nonce == ring_nonce(sb) ? INSPECT_PLACE_BROKEN : INSPECT_PLACE_OTHER;
}

static bool inspect_read_one(void *arg, uint64_t slot, uint8_t *block)
{
    return inspect_read(arg, slot, 1, block);
}

const uint8_t *inspect_log_block(struct inspect *in, uint64_t n, struct block_head *h)
{
    const struct ring_reader reader = {&in->report.super, inspect_read_one, in, &in->gap};
    const uint8_t *block;

    if (inspect_place(in, n % in->report.super.ring_blocks, h, &block) == INSPECT_PLACE_VALID &&
        h->seq == n)
        return block;
    return parity_rebuild(&reader, n, in->rebuilt, h) ? in->rebuilt : NULL;
}

static void check_drops(struct inspect *in, const uint8_t *block, const struct block_head *h)
{
    if (replay_note_drops(&in->replay, block, h) < 0)
        inspect_find(in, INSPECT_DROPS_BAD, inspect_ring_place(in, h->seq),
                     "block %llu of the log has a valid checksum, but impossible contents; a "
                     "start refuses the disk",
                     (unsigned long long)h->seq);
}

static void check_place(struct inspect *in, uint64_t place)
{
    uint64_t at = inspect_ring_place(in, place);
    struct block_head h;
    const uint8_t *block;

    switch (inspect_place(in, place, &h, &block)) {
    case INSPECT_PLACE_VALID:
        in->report.places_valid++;
        if (scan_see(&in->scan, place, block, &h) == -ENOMEM)
            in->no_memory = true;
        check_drops(in, block, &h);
        break;
    case INSPECT_PLACE_EMPTY:
        in->report.places_empty++;
        break;
    case INSPECT_PLACE_BROKEN:
        if (in->scrap_count < INSPECT_TOLD_MAX)
            in->scrap[in->scrap_count] = place;
        in->scrap_count++;
        in->report.places_other++;
        break;
    case INSPECT_PLACE_OTHER:
        in->report.places_other++;
        break;
    case INSPECT_PLACE_MISPLACED:
        in->report.places_other++;
        inspect_find(
            in, INSPECT_LOG_MISPLACED, at,
            "block %llu of the log is where block %llu belongs: a write went to the wrong place",
            (unsigned long long)h.seq,
            (unsigned long long)(h.seq - h.seq % in->report.super.ring_blocks + place));
        break;
    case INSPECT_PLACE_NEWER:
        inspect_find(in, INSPECT_LOG_NEWER, at,
                     "a block of the log was written by a newer version; a start refuses the disk");
        break;
    case INSPECT_PLACE_UNREADABLE:
        inspect_find(in, INSPECT_LOG_UNREADABLE, at,
                     "the device cannot read this block of the log, so it counts as missing");
        break;
    }
}

/* What lies where block n should be, for the end of a sentence. */
static void explain_lost(struct inspect *in, uint64_t n, char *dst, size_t dst_size)
{
    struct block_head h;
    struct block_doubt d;
    const uint8_t *block;
    enum inspect_place_state state =
        inspect_place(in, n % in->report.super.ring_blocks, &h, &block);

    if (state == INSPECT_PLACE_UNREADABLE) {
        snprintf(dst, dst_size, "the device reports an error there");
    } else if (state == INSPECT_PLACE_VALID && h.seq == n) {
        snprintf(dst, dst_size,
                 "it is intact, but does not follow block %llu: it expects one with checksum %08x",
                 (unsigned long long)(n - 1), h.prev_crc);
    } else if (state == INSPECT_PLACE_VALID) {
        snprintf(dst, dst_size, "block %llu is in its place: a later write was lost",
                 (unsigned long long)h.seq);
    } else if (state == INSPECT_PLACE_EMPTY) {
        snprintf(dst, dst_size, "there are only zeros");
    } else if (state == INSPECT_PLACE_BROKEN) {
        block_doubt(block, &d);
        snprintf(dst, dst_size, "its checksum is %08x, but its bytes give %08x", d.crc,
                 d.crc_found);
    } else {
        snprintf(dst, dst_size, "there is other data");
    }
}

/* Records that begin in block n, which is there. */
static uint64_t count_records(struct inspect *in, uint64_t n)
{
    uint64_t place = n % in->report.super.ring_blocks, count = 0;
    struct block_head h;
    const uint8_t *block;
    struct piece_at at = {0};
    struct piece p;

    if (inspect_place(in, place, &h, &block) != INSPECT_PLACE_VALID || h.seq != n)
        return 0;
    while (piece_next(block, &h, &at, &p) == 1)
        count += p.offset == 0;
    return count;
}

/* S12: which of the blocks that must be there are not, and what goes with them. */
static void check_cut(struct inspect *in)
{
    struct inspect_report *rep = &in->report;
    uint64_t ring = rep->super.ring_blocks, records = 0, lost = 0;
    uint64_t first = rep->end + 1, last = rep->durable;
    const struct seen *before = scan_block(&in->scan, rep->end);
    char why[160];

    if (last - first >= ring) /* so far below that nothing of it is left */
        first = last - ring + 1;
    for (uint64_t n = first; n <= last; n++) {
        const struct seen *e = scan_block(&in->scan, n);
        if (e == NULL || (before != NULL && e->prev_crc != before->crc)) {
            lost++;
            explain_lost(in, n, why, sizeof(why));
            inspect_find(in, INSPECT_LOG_BLOCK_LOST, inspect_ring_place(in, n),
                         "block %llu of the log is lost, although a later block says that it was "
                         "durable: %s",
                         (unsigned long long)n, why);
        }
        before = e;
    }
    for (uint64_t n = first; n <= rep->highest && n - first < ring; n++)
        records += count_records(in, n);
    inspect_find(in, INSPECT_LOG_CUT,
                 rep->end == 0 ? INSPECT_NO_PLACE : inspect_ring_place(in, rep->end),
                 "the log can only be followed up to block %llu, but was durable up to block %llu: "
                 "%llu of the blocks between are lost or damaged, and %llu records after them "
                 "cannot be reached. Some of these writes were acknowledged, so a start refuses "
                 "the disk: its data must come from other replicas",
                 (unsigned long long)rep->end, (unsigned long long)rep->durable,
                 (unsigned long long)lost, (unsigned long long)records);
}

/* Blocks after the end, that nobody was told of. */
static void check_torn(struct inspect *in)
{
    struct inspect_report *rep = &in->report;
    uint64_t ring = rep->super.ring_blocks, whole = 0;

    for (uint64_t n = rep->end + 1; n <= rep->highest && n - rep->end < ring; n++)
        whole += scan_block(&in->scan, n) != NULL;
    if (whole > 0)
        inspect_find(in, INSPECT_LOG_TORN, inspect_ring_place(in, rep->end + 1),
                     "after the end of the log at block %llu, there are %llu intact blocks that do "
                     "not follow it, up to block %llu: a crash interrupted these writes, and none "
                     "of them was acknowledged",
                     (unsigned long long)rep->end, (unsigned long long)whole,
                     (unsigned long long)rep->highest);
}

/* What was once a block of this log, now that it is known where the log ends. */
static void check_scrap(struct inspect *in)
{
    struct inspect_report *rep = &in->report;
    struct block_head h;
    struct block_doubt d;
    const uint8_t *block;

    for (uint64_t i = 0; i < in->scrap_count && i < INSPECT_TOLD_MAX; i++) {
        if (inspect_place(in, in->scrap[i], &h, &block) != INSPECT_PLACE_BROKEN)
            continue;
        block_doubt(block, &d);
        inspect_find(in, INSPECT_LOG_SCRAP, inspect_ring_place(in, in->scrap[i]),
                     "a block of the log with the number %llu is torn or damaged (its checksum is "
                     "%08x, but its bytes give %08x)%s",
                     (unsigned long long)d.seq, d.crc, d.crc_found,
                     rep->verdict == INSPECT_DAMAGED || rep->counts[INSPECT_LOG_REBUILT] > 0 ? ""
                     : d.seq > rep->end ? "; it is after the end, and was never acknowledged"
                                        : "; the log no longer needs it");
    }
    rep->counts[INSPECT_LOG_SCRAP] = in->scrap_count;
}

/* Blocks are missing. True: parity makes up for all of them. */
static bool check_parity(struct inspect *in)
{
    const struct ring_reader reader = {&in->report.super, inspect_read_one, in, &in->gap};
    const bool is_whole = parity_scan_end(&reader, &in->scan, 0) == 0;
    const struct seen *last = scan_block(&in->scan, in->scan.end);
    struct block_head h;
    char why[160];

    if (last == NULL)
        return false;
    for (uint64_t n = last->tail; n <= last->seq; n++) {
        if (inspect_log_block(in, n, &h) != in->rebuilt)
            continue;
        check_drops(in, in->rebuilt, &h);
        explain_lost(in, n, why, sizeof(why));
        if (is_whole || n <= last->durable)
            inspect_find(
                in, INSPECT_LOG_REBUILT, inspect_ring_place(in, n),
                "block %llu of the log is damaged, but a start rebuilds it from parity: %s",
                (unsigned long long)n, why);
        else
            inspect_find(in, INSPECT_LOG_BLOCK_LOST, inspect_ring_place(in, n),
                         "block %llu of the log is lost, and its parity may be outdated: %s",
                         (unsigned long long)n, why);
    }
    return is_whole;
}

/* True: there are records to read. */
static bool check_ring(struct inspect *in)
{
    struct inspect_report *rep = &in->report;

    for (uint64_t place = 0; place < rep->super.ring_blocks; place++)
        check_place(in, place);
    bool is_cut = scan_end(&in->scan) < 0 && !check_parity(in);
    rep->end = in->scan.end;
    rep->highest = in->scan.highest;
    rep->durable = in->scan.durable;
    if (rep->end == 0)
        inspect_find(in, INSPECT_LOG_NO_END, INSPECT_NO_PLACE,
                     "the log has no intact run of blocks to start from, so a start refuses the "
                     "disk: its data must come from other replicas");
    if (is_cut && rep->durable > rep->end)
        check_cut(in);
    else if (is_cut && rep->end != 0)
        inspect_find(in, INSPECT_LOG_CUT, INSPECT_NO_PLACE,
                     "a durable block of the log is missing, so a start refuses the disk");
    else if (rep->end != 0)
        check_torn(in);
    check_scrap(in);
    return rep->end != 0;
}

/* ---- Records ---- */

static void count_record(struct inspect *in)
{
    struct inspect_report *rep = &in->report;
    const struct record_head *h = &in->replay.head;

    switch (h->kind) {
    case RECORD_FULL:
        rep->records_full++;
        break;
    case RECORD_DELTA:
        rep->records_delta++;
        rep->records_steps += (h->flags & (RECORD_PREPARE | RECORD_COMMIT | RECORD_ROLLBACK)) != 0;
        break;
    case RECORD_PURGE:
        rep->records_purge++;
        break;
    case RECORD_TAKE:
        rep->records_take++;
        break;
    case RECORD_STABLE:
    case RECORD_LOST:
    case RECORD_DROPS:
        break;
    }
}

static void find_mismatch(struct inspect *in, uint64_t block, const struct replay_mismatch *bad)
{
    const struct replay *r = &in->replay;
    /* A durable block stands for durable data (S4). */
    bool is_rotten = block <= in->report.durable;

    inspect_find(
        in, is_rotten ? INSPECT_RECORD_ROTTEN : INSPECT_RECORD_DROPPED, bad->slot,
        "record %llu in block %llu of the log, of object %llu/%llu, is beyond the mark %llu, and "
        "its data is not on the disk: block %u should have checksum %08x, but has %08x. %s",
        (unsigned long long)r->seq, (unsigned long long)block, (unsigned long long)r->head.id.image,
        (unsigned long long)r->head.id.object, (unsigned long long)r->mark, bad->block,
        bad->expected, bad->found,
        is_rotten ? "A later block of the log says that it was there, so it may have been "
                    "acknowledged; a start drops it all the same"
                  : "It was never acknowledged; a start drops it");
}

/* Beyond the mark: does its data match (S2)? */
static bool check_slots(struct inspect *in, uint64_t block)
{
    const struct replay *r = &in->replay;
    struct replay_mismatch bad;
    uint32_t n = 0;

    for (uint32_t i = 0; i < r->head.runs_count; i++) {
        struct record_run run;
        record_run_get(in->s->scratch, i, &run);
        uint8_t *buf = in->slots + (size_t)n * STORE_BLOCK;
        if (run.slot == 0)
            continue;
        /* What cannot be read does not match. */
        if (!run.settled && !inspect_read(in, run.slot, run.count, buf))
            scan_fill_unreadable(buf, run.slot, run.count);
        n += run.count;
    }
    if (replay_matches(r, in->slots, &bad))
        return true;
    find_mismatch(in, block, &bad);
    return false;
}

/* 1; 0: the block has no more; -EBADMSG: it makes no sense. */
static int check_record(struct inspect *in, const uint8_t *block, const struct block_head *h,
                        struct piece_at *at)
{
    struct replay *r = &in->replay;
    uint64_t place = inspect_ring_place(in, h->seq), offset = at->offset;
    bool matches = true;
    int result = replay_next(r, block, h, at);

    if (result < 0)
        inspect_find(
            in, INSPECT_RECORD_BAD, place,
            "a record in block %llu of the log, near its byte %llu, has a valid checksum, but "
            "impossible contents. A start refuses the disk; below is the state up to there",
            (unsigned long long)h->seq, (unsigned long long)(block_header(h) + offset));
    if (result != 1)
        return result;
    count_record(in);
    if (replay_must_verify(r)) {
        in->report.records_beyond_mark++;
        matches = check_slots(in, h->seq);
    }
    const bool is_take = r->head.kind == RECORD_TAKE;
    if (replay_apply(r, matches) < 0)
        inspect_find(
            in, INSPECT_RECORD_CONTRADICTS, place,
            "record %llu, of object %llu/%llu, %s version %llu, which %s. A start refuses the disk",
            (unsigned long long)r->seq, (unsigned long long)r->head.id.image,
            (unsigned long long)r->head.id.object,
            is_take ? "takes from the tree" : "commits or rolls back",
            (unsigned long long)r->head.version, is_take ? "cannot be there" : "was not prepared");
    return 1;
}

static bool has_memory(struct inspect *in)
{
    struct store_status status;

    if (in->config.memory_max == 0)
        return true;
    store_status(in->s, &status);
    return in->memory + status.index_bytes + in->replay.dropped.capacity * sizeof(uint64_t) <=
           in->config.memory_max;
}

static int check_records(struct inspect *in)
{
    uint64_t last = in->s->head;

    for (uint64_t n = in->s->tail; n <= last; n++) {
        struct block_head h;
        const uint8_t *block = inspect_log_block(in, n, &h);
        struct piece_at at = {0};
        int result = 1;
        if (block == NULL)
            return -EBADMSG; /* it was there a moment ago */
        while (result == 1)
            result = check_record(in, block, &h, &at);
        if (result < 0)
            return 0; /* said; nothing after it can be put together */
        if (!has_memory(in))
            return -ENOMEM;
    }
    return 0;
}

/* ---- The end ---- */

struct visitor {
    struct inspect *in;
    void (*each)(struct inspect *in, struct object *o);
};

static void visit_object(void *visitor, struct object *o)
{
    const struct visitor *v = visitor;

    v->each(v->in, o);
}

void inspect_all(struct inspect *in, void (*each)(struct inspect *in, struct object *o))
{
    index_visit(in->s, visit_object, &(struct visitor){in, each});
}

static void find_headless(struct inspect *in, struct object *o)
{
    if (o->headless)
        inspect_find(in, INSPECT_OBJECT_HEADLESS, INSPECT_NO_PLACE,
                     "object %llu/%llu has changes in the log, but no full record that they apply "
                     "to. A start refuses the disk",
                     (unsigned long long)o->id.image, (unsigned long long)o->id.object);
}

/* The object other than `not` that has a slot. */
static const struct object *slot_owner(struct inspect *in, uint64_t slot,
                                       const struct object * not )
{
    struct store *s = in->s;
    struct layout l;

    for (const struct object *o = object_at(s, s->age_first); o != NULL && o != not ;
         o = object_at(s, o->age_next)) {
        const struct work *x = object_work(s, o);
        object_read(o, &l);
        for (uint32_t b = 0; b < l.count; b++)
            if (l.slots[b] == slot)
                return o;
        if (x == NULL || x->prepared == NULL)
            continue;
        prepared_changes(x->prepared, &l);
        for (uint32_t b = 0; b < l.count; b++)
            if (l.slots[b] == slot)
                return o;
    }
    return NULL;
}

static bool slot_is_system(const struct superblock *sb, uint64_t slot)
{
    struct slot_range ranges[SUPER_RANGES_MAX];

    for (uint32_t i = superblock_reserved(sb, ranges); i-- > 0;)
        if (slot - ranges[i].first < ranges[i].count)
            return true;
    return false;
}

static void find_slots(struct inspect *in, const struct object *o, const struct layout *l)
{
    struct store *s = in->s;

    for (uint32_t b = 0; b < l->count; b++) {
        uint64_t slot = l->slots[b];
        if (!slot_is_real(slot))
            continue;
        if (!slots_is_used(&s->slots, slot)) {
            slots_mark(&s->slots, slot, true);
        } else if (slot_is_system(&s->super, slot)) {
            inspect_find(in, INSPECT_SLOT_OUTSIDE, slot,
                         "block %u of object %llu/%llu is recorded here, but this place belongs to "
                         "the log or a superblock. A start refuses the disk",
                         b, (unsigned long long)o->id.image, (unsigned long long)o->id.object);
        } else {
            const struct object *other = in->report.counts[INSPECT_SLOT_SHARED] < INSPECT_TOLD_MAX
                                             ? slot_owner(in, slot, o)
                                             : NULL;
            if (other == NULL)
                other = o;
            inspect_find(in, INSPECT_SLOT_SHARED, slot,
                         "block %u of object %llu/%llu and a block of object %llu/%llu are both "
                         "recorded here. A start refuses the disk",
                         b, (unsigned long long)o->id.image, (unsigned long long)o->id.object,
                         (unsigned long long)other->id.image, (unsigned long long)other->id.object);
        }
    }
}

/* replay_end() refused: everything that it could have meant. */
static void explain_contradictions(struct inspect *in)
{
    struct store *s = in->s;
    struct layout l;

    inspect_all(in, find_headless);
    space_free(s);
    store_limits(s);
    for (const struct object *o = object_at(s, s->age_first); o != NULL;
         o = object_at(s, o->age_next)) {
        const struct work *x = object_work(s, o);
        object_read(o, &l);
        find_slots(in, o, &l);
        if (x == NULL || x->prepared == NULL)
            continue;
        prepared_changes(x->prepared, &l);
        find_slots(in, o, &l);
    }
    if (in->report.verdict != INSPECT_DAMAGED)
        inspect_find(
            in, INSPECT_RECORD_CONTRADICTS, INSPECT_NO_PLACE,
            "the log names a checkpoint whose beginning it lacks. A start refuses the disk");
}

/* ---- The sum ---- */

static struct inspect_image *image_of(struct inspect *in, uint64_t id)
{
    struct inspect_report *rep = &in->report;
    uint64_t low = 0, high = rep->images_count;

    while (low < high) {
        uint64_t middle = (low + high) / 2;
        if (in->images[middle].id < id)
            low = middle + 1;
        else
            high = middle;
    }
    return low < rep->images_count && in->images[low].id == id ? &in->images[low] : NULL;
}

/* With what is only in the tree. */
static void image_note(void *arg, uint64_t id, uint64_t blocks)
{
    struct inspect *in = arg;
    struct inspect_report *rep = &in->report;
    const struct tally *paged_out = &usage_find_image(in->s, id)->tallies[TALLY_PAGED_OUT];

    if (rep->images_count == in->images_capacity) {
        in->images_capacity = in->images_capacity == 0 ? 64 : 2 * in->images_capacity;
        in->images = mem_realloc(in->images, in->images_capacity * sizeof(*in->images));
    }
    in->images[rep->images_count++] = (struct inspect_image){.id = id,
                                                             .objects = paged_out->objects,
                                                             .tombstones = paged_out->tombstones,
                                                             .blocks = blocks};
}

static int image_compare(const void *a, const void *b)
{
    const struct inspect_image *x = a, *y = b;

    return x->id < y->id ? -1 : x->id > y->id;
}

static void image_count(struct inspect *in, struct object *o)
{
    const struct work *x = object_work(in->s, o);

    if (o->gone)
        return;
    struct inspect_image *image = image_of(in, o->id.image);
    image->objects += !o->deleted;
    image->tombstones += o->deleted && o->version != 0;
    if (x != NULL && x->prepared != NULL) {
        image->prepared++;
        in->report.prepared++;
    }
}

static void sum_state(struct inspect *in)
{
    struct inspect_report *rep = &in->report;
    struct store *s = in->s;

    rep->has_state = true;
    rep->records_dropped = in->replay.dropped.count;
    rep->records_named = in->replay.named.count;
    rep->record_last = s->seq_last;
    store_images_walk(s, &(struct store_images){0}, UINT64_MAX, image_note, in);
    if (rep->images_count > 0)
        qsort(in->images, rep->images_count, sizeof(*in->images), image_compare);
    inspect_all(in, image_count);
    rep->images = in->images;
    store_status(s, &rep->status);
}

/* A start writes a block if it has anything to drop, a mark to raise, or a checkpoint to vouch for. */
static void check_room(struct inspect *in)
{
    struct inspect_report *rep = &in->report;
    const struct store_status *st = &rep->status;
    uint64_t starts = rep->records_dropped / RECORD_DROPS_MAX + 1;

    if ((rep->records_dropped > 0 || (rep->mark < rep->record_last && in->replay.has_changes) ||
         in->s->durable_said < rep->checkpoint_published) &&
        st->ring_used_blocks + starts > st->ring_blocks)
        inspect_find(in, INSPECT_LOG_NO_ROOM, INSPECT_NO_PLACE,
                     "the log uses %llu of its %llu blocks, but a start has to write %llu more, so "
                     "it refuses the disk",
                     (unsigned long long)st->ring_used_blocks, (unsigned long long)st->ring_blocks,
                     (unsigned long long)starts);
    if (st->log_free_bytes < st->log_bytes / 10)
        inspect_find(in, INSPECT_LOG_NEARLY_FULL, INSPECT_NO_PLACE,
                     "the records of all objects use %llu of the %llu bytes that they may take in "
                     "the %s: new objects will be refused before the space for data is used up",
                     (unsigned long long)(st->log_bytes - st->log_free_bytes),
                     (unsigned long long)st->log_bytes, st->is_paged ? "index" : "log");
}

static int check_state(struct inspect *in, char *error)
{
    struct inspect_report *rep = &in->report;

    scan_adopt(&in->scan, in->s);
    rep->tail = in->s->tail;
    rep->mark = in->s->mark_durable;
    rep->scrub_at = in->s->scrub_at;
    rep->scrub_since = in->s->scrub_since;
    if (!inspect_load_checkpoint(in))
        return 0;
    replay_begin(&in->replay, rep->tail, rep->end, rep->mark);
    int result = check_records(in);
    if (result == -ENOMEM) {
        snprintf(error, INSPECT_ERROR_MAX,
                 "has more objects than fit into memory: %llu of them need more than %llu MiB",
                 (unsigned long long)in->s->objects_count,
                 (unsigned long long)(in->config.memory_max >> 20));
        return result;
    }
    if (result < 0) {
        inspect_find(in, INSPECT_LOG_BLOCK_LOST, INSPECT_NO_PLACE,
                     "the log reads differently each time: do not trust the device");
        return 0;
    }
    if (replay_end(&in->replay) < 0)
        explain_contradictions(in);
    legacy_note_index(in->s);
    if (rep->verdict != INSPECT_DAMAGED)
        inspect_check_pages(in);
    sum_state(in);
    check_room(in);
    return 0;
}

int inspect_check(struct inspect *in, struct inspect_report *out, char error[INSPECT_ERROR_MAX])
{
    struct inspect_report *rep = &in->report;
    int result = 0;

    check(in->s == NULL);
    in->chunk_count = 0;
    if (check_supers(in) && !in->config.only_supers) {
        inspect_make_index(in);
        in->chunk_count = 0;
        in->no_memory = scan_init(&in->scan, &rep->super) < 0;
        if (!in->no_memory && check_ring(in) && !in->no_memory)
            result = check_state(in, error);
    }
    if (in->no_memory)
        return inspect_error(error, -ENOMEM, "needs more memory for a check than this machine has");
    if (rep->verdict == INSPECT_SOUND && rep->records_dropped > 0)
        rep->verdict = INSPECT_DROPS;
    *out = *rep;
    return result;
}
