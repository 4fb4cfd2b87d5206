#include "volume/reclaim.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"

/*
 * An item is an extent that is being freed, one piece at a time:
 *
 *   scan --> READY --start--> RUNNING --collect--> ENDED --record--> gone
 *             ^  ^                                  |  |
 *             |  +------------more pieces-----------+  | only pieces that failed are left
 *             +------the next pass------ BLOCKED <-----+
 */

enum {
    RUNNING_MAX = 4 * ZERO_BATCH_MAX,
    BLOCKED_MAX = 1 << 16, /* further items lose their progress */
    WEIGHT_MIN = ZERO_OBJECTS_MAX / ZERO_BATCH_MAX,
    STUCK_MS = 5000, /* then an operation no longer counts as load */
    RETRY_MS = 1000,
    SCAN_ROWS_MAX = 1024, /* in one round */
    /* Passes are a millisecond apart for each extent that was skipped, within these bounds. */
    PAUSE_MS_MIN = 100,
    PAUSE_MS_MAX = 15000,
};

struct item {
    struct hash_link by_tag;
    struct list link;
    struct dead_extent extent;
    uint64_t zeroed_end; /* everything from extent.from to here is zero */
    uint64_t tried_end;  /* further than that if a piece has failed */
    int64_t since_ns;    /* in this state */
    enum reclaim_state state;
    uint32_t weight; /* objects that its operation may touch */
    int error;       /* of the piece at zeroed_end */
    bool is_stray;
    bool is_overtaken; /* by a failed write, so its running operation proves nothing */
};

/* ---- Items ---- */

static uint64_t tag_of(uint64_t file, bool is_stray)
{
    return file << 1 | is_stray;
}

static struct item *item_of(struct list *link)
{
    return container_of(link, struct item, link);
}

static struct item *item_find(const struct reclaim *r, uint64_t tag)
{
    struct hash_link *link = hash_find(&r->by_tag, tag);

    return link != NULL ? container_of(link, struct item, by_tag) : NULL;
}

static struct item *item_add(struct reclaim *r, uint64_t file, bool is_stray)
{
    struct item *it = mem_zalloc(sizeof(*it));

    it->extent.file = file;
    it->is_stray = is_stray;
    hash_insert(&r->by_tag, &it->by_tag, tag_of(file, is_stray));
    list_init(&it->link);
    list_push(&r->items[RECLAIM_READY], &it->link);
    r->counts[RECLAIM_READY]++;
    return it;
}

static void item_move(struct reclaim *r, struct item *it, enum reclaim_state state)
{
    r->counts[it->state]--;
    r->counts[state]++;
    list_remove(&it->link);
    list_push(&r->items[state], &it->link);
    it->state = state;
    it->since_ns = r->ages.now_ns;
}

static void item_free(struct reclaim *r, struct item *it)
{
    r->counts[it->state]--;
    list_remove(&it->link);
    hash_remove(&r->by_tag, &it->by_tag);
    free(it);
}

static bool item_has_waited(const struct reclaim *r, const struct item *it, int64_t ms)
{
    return r->ages.now_ns - it->since_ns >= ms * (int64_t)NS_PER_MS;
}

static void item_rewind(struct item *it)
{
    it->zeroed_end = it->tried_end = it->extent.from;
    it->error = 0;
}

/* The file may have been truncated further, or removed. */
static void item_update(struct item *it, const struct dead_extent *extent)
{
    const bool has_moved = extent->from != it->extent.from;

    it->extent = *extent;
    if (has_moved)
        item_rewind(it);
}

/* ---- Pieces ---- */

static uint64_t object_end(const struct volume_disk *disk, uint64_t offset)
{
    return offset - offset % disk->object_size + disk->object_size;
}

/* Nothing follows an extent, so its last block or EC row goes whole, and need not be read. */
static uint64_t aligned_end(const struct volume_disk *disk, uint64_t end)
{
    const uint64_t in_object = end % disk->object_size;

    return MIN(end - in_object + roundup(in_object, disk->unit), object_end(disk, end));
}

/* Adds the piece at `offset` to the batch. One that has failed is probed with a single object. */
static void piece_add(struct reclaim *r, struct item *it, uint64_t offset)
{
    uint64_t end = aligned_end(r->disk, it->extent.end);

    if (offset >= it->extent.end) {
        it->weight = 0;
        item_move(r, it, RECLAIM_ENDED);
        return;
    }
    if (it->error != 0 && offset == it->zeroed_end)
        end = MIN(end, object_end(r->disk, offset));
    const uint64_t objects = MAX((end - offset) / r->disk->object_size, WEIGHT_MIN);
    it->weight = (uint32_t)MIN(objects, ZERO_OBJECTS_MAX);
    check(r->batch.count < ZERO_BATCH_MAX);
    r->batch.ranges[r->batch.count++] = (struct zero_range){
        .tag = it->by_tag.key, .file = it->extent.file, .offset = offset, .len = end - offset};
    item_move(r, it, RECLAIM_RUNNING);
}

static int pieces_send(struct reclaim *r)
{
    MARK_IF(r->batch.count > 1, garbage_is_freed_in_a_batch);
    return r->batch.count > 0 ? r->disk->zero_start(r->disk->arg, &r->batch) : 0;
}

static void piece_end(struct reclaim *r, const struct zero_range *piece)
{
    struct item *it = item_find(r, piece->tag);
    const uint64_t end =
        piece->result == -ENODATA ? object_end(r->disk, piece->offset) : piece->offset + piece->len;

    check(it != NULL && it->state == RECLAIM_RUNNING);
    item_move(r, it, RECLAIM_ENDED);
    if (it->is_overtaken) {
        it->is_overtaken = false;
        return;
    }
    it->tried_end = MAX(it->tried_end, end);
    if (piece->offset == it->zeroed_end) {
        it->error = zero_must_wait(piece->result) || piece->result == 0 ? piece->result : -EAGAIN;
        if (piece->result == 0 || MUTANT(failed_piece_counts))
            it->zeroed_end = end;
    }
    if (piece->result == 0 && !it->is_stray) {
        r->tables->freed_lately += piece->len;
        r->freed_ns = r->ages.now_ns;
    }
}

static int pieces_collect(struct reclaim *r, uint64_t awaited)
{
    if (r->counts[RECLAIM_RUNNING] == 0)
        return 0;
    int result = r->disk->zero_collect(r->disk->arg, awaited, &r->batch);
    if (result < 0)
        return result;
    for (uint32_t i = 0; i < r->batch.count; i++) {
        const struct zero_range *piece = &r->batch.ranges[i];
        piece_end(r, piece);
        if (piece->result < 0 && !zero_must_wait(piece->result))
            result = piece->result; /* it may still execute, unless the epoch ends */
    }
    return result;
}

/* ---- A round ---- */

int reclaim_collect(struct reclaim *r, bool waits)
{
    const struct list *running = &r->items[RECLAIM_RUNNING];

    return pieces_collect(r,
                          waits && !list_empty(running) ? item_of(running->prev)->by_tag.key : 0);
}

/* A tail's progress is used once, even if the commit fails: the file may be written there next. */
static int item_record(struct reclaim *r, struct item *it)
{
    const struct fs_trim zeroed = {it->extent.file, it->extent.from, it->zeroed_end};

    if (!it->extent.is_tail)
        return zeroed.end >= it->extent.end ? tables_garbage_done(r->tables, zeroed.file) : 0;
    if (zeroed.end == zeroed.from)
        return 0;
    it->extent.from = zeroed.end;
    if (!it->is_stray)
        return fs_trim_done(r->tables->files, &zeroed);
    MARK(tail_of_a_file_is_zeroed);
    fs_tail_done(r->tables->files, &zeroed);
    return 0;
}

static void item_requeue(struct reclaim *r, struct item *it)
{
    const bool is_done = it->is_stray ? it->error == 0 : it->zeroed_end >= it->extent.end;
    const bool is_blocked = it->error != 0 && (it->is_stray || it->tried_end >= it->extent.end);

    if (is_done || (is_blocked && r->counts[RECLAIM_BLOCKED] >= BLOCKED_MAX))
        item_free(r, it);
    else
        item_move(r, it, is_blocked ? RECLAIM_BLOCKED : RECLAIM_READY);
}

int reclaim_record(struct reclaim *r, bool may_write)
{
    int rc = 0;

    for (struct list *link; rc == 0 && (link = list_pop(&r->items[RECLAIM_ENDED])) != NULL;) {
        struct item *it = item_of(link);
        if (may_write || it->is_stray)
            rc = item_record(r, it);
        item_requeue(r, it);
    }
    return rc;
}

static int queue_from(struct reclaim *r, uint64_t file, struct dead_extent *out)
{
    const struct dead_extent *stranded =
        r->defers_commits ? stranded_from(&r->stranded, file) : NULL;
    const int rc = tables_garbage_from(r->tables, r->ages, file, out);

    if (rc == 0 && stranded != NULL && (out->file == 0 || stranded->file < out->file))
        *out = *stranded;
    return rc;
}

static void scan_visit(struct reclaim *r, const struct dead_extent *extent)
{
    struct item *it = item_find(r, tag_of(extent->file, false));

    if (extent->is_held) {
        r->skipped++;
    } else if (it == NULL && (extent->end > 0 || !r->defers_commits)) {
        item_add(r, extent->file, false);
    } else if (it != NULL && it->state == RECLAIM_BLOCKED) {
        r->skipped++;
        if (item_has_waited(r, it, RETRY_MS))
            item_move(r, it, RECLAIM_READY);
    }
}

static void scan_end(struct reclaim *r)
{
    const uint64_t pause_ms = r->skipped < PAUSE_MS_MIN ? 0 : MIN(r->skipped, PAUSE_MS_MAX);

    r->next_pass_ns = r->ages.now_ns + (int64_t)(pause_ms * NS_PER_MS);
    r->cursor = r->skipped = 0;
}

static bool scan_can_go_on(const struct reclaim *r)
{
    return r->cursor != 0 && r->counts[RECLAIM_READY] < ZERO_BATCH_MAX;
}

int reclaim_scan(struct reclaim *r)
{
    int rc = 0;

    if (r->cursor == 0 && !r->defers_commits && r->ages.now_ns >= r->next_pass_ns)
        r->cursor = 1;
    for (uint32_t i = 0; i < SCAN_ROWS_MAX && scan_can_go_on(r); i++) {
        struct dead_extent extent;
        rc = queue_from(r, r->cursor, &extent);
        if (extent.file == 0) {
            scan_end(r);
        } else {
            r->cursor = extent.file + 1;
            scan_visit(r, &extent);
        }
    }
    return rc;
}

/* Objects that the disks are working on for us. */
static uint32_t load_of(const struct reclaim *r)
{
    uint32_t load = 0;

    list_for_each (pos, &r->items[RECLAIM_RUNNING])
        load += item_has_waited(r, item_of(pos), STUCK_MS) ? 0 : item_of(pos)->weight;
    return load;
}

static bool can_start(const struct reclaim *r, uint32_t load)
{
    return r->counts[RECLAIM_READY] > 0 && r->counts[RECLAIM_RUNNING] < RUNNING_MAX &&
           load < ZERO_OBJECTS_MAX;
}

static uint64_t unrecorded_bytes(const struct list *items)
{
    uint64_t bytes = 0;

    list_for_each (pos, items)
        bytes += item_of(pos)->zeroed_end - item_of(pos)->extent.from;
    return bytes;
}

int reclaim_start(struct reclaim *r)
{
    uint32_t load = load_of(r);
    int rc = 0;

    r->batch.count = 0;
    while (rc == 0 && can_start(r, load)) {
        struct item *it = item_of(list_pop(&r->items[RECLAIM_READY]));
        struct dead_extent extent;
        rc = queue_from(r, it->extent.file, &extent);
        if (extent.file != it->extent.file || extent.is_held) {
            item_free(r, it);
            continue;
        }
        item_update(it, &extent);
        piece_add(r, it, it->tried_end < extent.end ? it->tried_end : it->zeroed_end);
        load += it->weight;
    }
    r->tables->freed_in_part =
        unrecorded_bytes(&r->items[RECLAIM_READY]) + unrecorded_bytes(&r->items[RECLAIM_RUNNING]);
    if (r->cursor == 0 && load == 0)
        r->defers_commits = false;
    const int result = pieces_send(r);
    return result < 0 ? result : rc;
}

bool reclaim_has_more(const struct reclaim *r)
{
    return r->counts[RECLAIM_ENDED] > 0 || scan_can_go_on(r) ||
           (r->counts[RECLAIM_READY] > 0 && can_start(r, load_of(r)));
}

/* ---- Out of turn ---- */

void reclaim_defer_commits(struct reclaim *r)
{
    if (!r->defers_commits)
        r->cursor = 1;
    r->defers_commits = true;
}

void reclaim_restart(struct reclaim *r, uint64_t file)
{
    struct item *it = item_find(r, tag_of(file, false));

    if (it == NULL || !RULE(restart_of_zeroing))
        return;
    item_rewind(it);
    it->is_overtaken = it->state == RECLAIM_RUNNING;
}

int reclaim_expedite(struct reclaim *r, const struct dead_extent *extent, bool is_stray,
                     int *outcome)
{
    struct item *it = item_find(r, tag_of(extent->file, is_stray));

    check(extent->is_tail && !extent->is_held);
    if (it == NULL)
        it = item_add(r, extent->file, is_stray);
    r->batch.count = 0;
    if (it->state != RECLAIM_RUNNING) {
        item_update(it, extent);
        piece_add(r, it, it->zeroed_end);
    }
    int result = pieces_send(r);
    if (result == 0)
        result = pieces_collect(r, it->by_tag.key);
    /* While a retry runs, a lost block is still lost, but there may be space by now. */
    *outcome = it->state == RECLAIM_RUNNING && it->error != -ENODATA ? -EAGAIN : it->error;
    return result;
}

void reclaim_init(struct reclaim *r)
{
    hash_init(&r->by_tag, 0);
    for (int state = 0; state < RECLAIM_STATES; state++)
        list_init(&r->items[state]);
}

void reclaim_deinit(struct reclaim *r)
{
    for (int state = 0; state < RECLAIM_STATES; state++) {
        for (struct list *link; (link = list_pop(&r->items[state])) != NULL;)
            item_free(r, item_of(link));
    }
    hash_deinit(&r->by_tag);
    stranded_clear(&r->stranded);
}
