#include <errno.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/crc_pair.h"
#include "store/index/lookup.h"

/*
 *     start --> BLOCKED (data of an overlapping write is on its way) --> READING --> done
 *                                                                           |          ^
 *                                        an error of the device --> ASKING -+----------+
 *
 * READING begins with the decision what is read: version, slots and checksums belong together, and
 * the slots are not reused before the read is over (S1). On flash, runs that lie close behind each other
 * are merged into one transfer. If that fails, all is read again without merging: the error may be of a
 * slot in between, or of any of the runs.
 *
 * ASKING: is it the block that is bad, or is the device gone? One that was pulled out fails reads
 * before anybody else notices. So it is asked for a block at its beginning, in the middle and at the
 * end, until it gives one back. If it gives none, the store has failed.
 */
enum read_state { READ_BLOCKED, READ_READING, READ_ASKING };

enum {
    READ_PLACES = 3,
    READ_MERGE_LOOK = 32, /* blocks behind a run, among which the next one is looked for */
};

static void read_finish(struct store_read *r, int result)
{
    struct store *s = r->store;

    list_remove(&r->link);
    list_remove(&r->starved_link);
    if (r->is_pinned)
        store_unpin(s, &r->pin);
    if (s->freed.count > 0)
        store_wake(s);
    r->result = result;
    r->done(r);
}

static bool read_block_is_intact(const struct store_read *r, uint32_t i, const void *data,
                                 uint32_t *crc)
{
    const bool has_crc2 = r->slots[i] != 0 && r->expected2[i] != 0;

    if (has_crc2 && r->leaves_crc_to_reader) {
        *crc = r->expected[i];
        return block_crc2(data) == r->expected2[i] || MUTANT(store_no_crc2);
    }
    const uint32_t seed = crc32c_block_seed(r->id.image, r->id.object, r->offset / STORE_BLOCK + i);
    if (!has_crc2) {
        *crc = crc32c(seed, data, STORE_BLOCK);
        return r->slots[i] == 0 || *crc == r->expected[i];
    }
    const struct crc_pair found = crc_pair(seed, data);
    *crc = found.castagnoli;
    return *crc == r->expected[i] && crc2_from_jones(found.jones) == r->expected2[i];
}

/* 0, or -EBADMSG and which block. Fills in the zeros that take no slot, and the holes. */
static int read_verify(struct store_read *r)
{
    uint32_t first = r->offset / STORE_BLOCK;

    for (uint32_t i = 0; i < r->len / STORE_BLOCK; i++) {
        uint8_t *data = (uint8_t *)r->buf + (size_t)i * STORE_BLOCK;
        if (!slot_is_real(r->slots[i]))
            memset(data, 0, STORE_BLOCK);
        if (r->slots[i] == 0 && r->crcs == NULL)
            continue;
        uint32_t crc;
        if (!read_block_is_intact(r, i, data, r->crcs != NULL ? &r->crcs[i] : &crc) &&
            !MUTANT(store_no_crc)) {
            r->bad_block = first + i;
            return -EBADMSG;
        }
    }
    return 0;
}

static const struct object *read_object(const struct store_read *r, uint64_t image)
{
    const struct object *o = lookup_object(r->store, &(struct store_id){image, r->id.object});

    return o != NULL && !object_is_hidden(r->store, o) ? o : NULL;
}

/* A repair that waits for its turn has no data yet. A read that was blocked may hold just the one
 * layer, and find it purged. */
static bool read_is_unknown(const struct store_read *r, const struct store_id *id)
{
    if (!r->is_pinned && cache_require(r->store, id) != 0)
        return true;
    const struct object *o = read_object(r, id->image);
    return (o != NULL ? o->gone : r->is_pinned) && unknown_hides(r->store, id, TREE_KEY);
}

static bool read_meets_unknown(struct store_read *r, uint64_t image)
{
    if (!r->store->may_miss || !read_is_unknown(r, &(struct store_id){image, r->id.object}))
        return false;
    r->result = -EBADMSG;
    r->bad_image = image;
    return true;
}

/* Whose block this is, of those that were looked at. */
static uint64_t read_owner(const struct store_read *r, uint32_t block)
{
    uint64_t image = r->id.image, slot;
    uint32_t crc, crc2;

    for (; r->below != NULL && image != 0; image = r->below(r->below_arg, image)) {
        const struct object *o = read_object(r, image);
        if (o == NULL)
            continue;
        const struct work *x = object_work(r->store, o);
        map_read(o->map, o->runs, block, 1, &slot, &crc, &crc2);
        if (slot == r->slots[block - r->offset / STORE_BLOCK] ||
            (r->newest && x != NULL && x->prepared != NULL &&
             bitmap_has(x->prepared->touched, block)))
            return image;
    }
    return r->id.image;
}

static void read_submit(struct store_read *r);

static void read_submit_all(struct store_read *r, bool may_merge)
{
    r->may_merge = may_merge;
    r->has_merge_failed = false;
    memset(r->merged, 0, sizeof(r->merged));
    r->next = 0;
    r->ops_left = 1; /* until all is submitted */
    read_submit(r);
}

/* What comes takes the place of the bad block, in the caller's memory too. Slot 0 would be a hole. */
static void read_ask(struct store_read *r)
{
    uint64_t last = r->store->super.blocks - 1;

    r->state = READ_ASKING;
    r->result = 0;
    memset(r->slots, 0, r->len / STORE_BLOCK * sizeof(*r->slots));
    r->slots[r->bad_block - r->offset / STORE_BLOCK] =
        1 + (last - 1) * r->asked++ / (READ_PLACES - 1);
    read_submit_all(r, false);
}

static void read_step_asking(struct store_read *r)
{
    struct store *s = r->store;

    if (r->result != 0 && s->failed == 0 && r->asked < READ_PLACES) {
        read_ask(r);
        return;
    }
    if (r->result != 0)
        store_fail(s, -ENODEV, "the device gives nothing back");
    read_finish(r, -EIO);
}

static void read_step(struct task *task)
{
    struct store_read *r = container_of(task, struct store_read, task);
    struct store *s = r->store;
    int result = s->failed != 0 ? -EIO : r->result;

    check(r->state != READ_BLOCKED && r->ops_left == 0 && list_empty(&r->starved_link));
    if (r->state == READ_ASKING) {
        read_step_asking(r);
        return;
    }
    if (result == 0 && r->has_merge_failed) {
        read_submit_all(r, false);
        return;
    }
    if (result == 0 || result == -ENOENT) {
        int verified = read_verify(r);
        if (verified != 0) {
            result = verified;
            s->counters.crc_errors_total++;
        }
    }
    if (r->bad_image == 0 && (result == -EBADMSG || result == -EIO))
        r->bad_image = read_owner(r, r->bad_block);
    if (result == -EIO && s->failed == 0)
        read_ask(r);
    else
        read_finish(r, result);
}

/* True: the disk may not have this block yet, and it is taken from memory. */
static bool read_from_logdev(struct store_read *r, uint32_t i)
{
    const struct logdev *j = r->store->logdev;
    const uint8_t *block =
        j != NULL && r->state != READ_ASKING ? logdev_find(j, r->slots[i]) : NULL;

    if (block != NULL)
        memcpy((uint8_t *)r->buf + (size_t)i * STORE_BLOCK, block, STORE_BLOCK);
    return block != NULL;
}

/* Blocks from `i` on that the disk has in a row. */
static inline uint32_t read_run(struct store_read *r, uint32_t i)
{
    uint32_t run = 1;

    while (i + run < r->len / STORE_BLOCK && r->slots[i + run] == r->slots[i] + run &&
           !read_from_logdev(r, i + run))
        run++;
    return run;
}

static void transfer_add_part(struct transfer *t, void *buf, uint32_t blocks)
{
    t->parts[t->parts_count++] = (struct iovec){buf, (size_t)blocks * STORE_BLOCK};
    t->count += blocks;
}

/* Adds later runs that follow on the device: typically what overwrites, or a layer above, have left of one run. */
static void read_merge(struct store_read *r, struct transfer *t)
{
    uint32_t last = r->next;

    for (uint32_t i = last; i < least_of(r->len / STORE_BLOCK, last + READ_MERGE_LOOK); i++) {
        const uint64_t gap = r->slots[i] - (r->slots[t->first] + t->count);
        if (gap > STORE_GAP_BLOCKS || !slot_is_real(r->slots[i]) || bitmap_has(r->merged, i))
            continue;
        if (t->parts_count + 1 + (gap > 0) > STORE_GATHER)
            return;
        if (gap > 0) {
            void *buf = pool_get(&r->store->gaps_pool);
            if (buf == NULL)
                return;
            t->gaps |= 1u << t->parts_count;
            transfer_add_part(t, buf, (uint32_t)gap);
        }
        const uint32_t run = read_run(r, i);
        transfer_add_part(t, (uint8_t *)r->buf + (size_t)i * STORE_BLOCK, run);
        bitmap_set(r->merged, i, run);
        last = i + run;
    }
}

/* An HDD needs seconds for the transfers of a few fragmented reads, and would keep writes waiting. */
static inline bool disk_has_enough_reads(const struct store *s)
{
    return s->slots.has_arm && s->for_any.ops - s->for_writes.ops >= STORE_HDD_READS_MAX &&
           s->transfers_pool.used - s->transfers_writing >= STORE_HDD_READS_MIN;
}

/* Give the device as much as there are transfers for. */
static void read_submit(struct store_read *r)
{
    struct store *s = r->store;
    uint32_t blocks = r->len / STORE_BLOCK;

    while (r->next < blocks) {
        const uint32_t i = r->next;
        if (!slot_is_real(r->slots[i]) || bitmap_has(r->merged, i) || read_from_logdev(r, i)) {
            r->next++;
            continue;
        }
        struct transfer *t = disk_has_enough_reads(s) ? NULL : transfer_get(s, DEVICE_READS);
        if (t == NULL) {
            if (list_empty(&r->starved_link))
                list_push(&s->reads_starved, &r->starved_link);
            return;
        }
        t->read = r;
        t->first = i;
        t->count = t->parts_count = t->gaps = 0;
        transfer_add_part(t, (uint8_t *)r->buf + (size_t)i * STORE_BLOCK, read_run(r, i));
        r->next += t->count;
        if (r->next < blocks && r->may_merge)
            read_merge(r, t);
        r->ops_left++;
        s->counters.read_transfers_total++;
        loop_op_init(&t->op, transfer_read_done);
        loop_readv(s->loop, &t->op, s->file, t->parts, (int)t->parts_count,
                   r->slots[i] * STORE_BLOCK);
    }
    r->ops_left--; /* read_submit_all()'s own */
    if (r->ops_left == 0)
        loop_wake(s->loop, &r->task);
}

static bool read_is_blocked(const struct store_read *r, const struct work *x)
{
    list_for_each (l, &x->writing) {
        const struct store_write *w = container_of(l, struct store_write, data_link);
        if (w->kind == STORE_REPLACE ||
            (w->offset < r->offset + r->len && r->offset < w->offset + w->len))
            return true;
    }
    return false;
}

static bool read_is_of_prepared(const struct store_read *r, const struct work *x)
{
    return r->newest && x != NULL && x->prepared != NULL;
}

static void read_find_prepared(const struct store_read *r, const struct object *o, uint64_t *slots,
                               uint32_t *crcs, uint32_t *crcs2)
{
    const uint32_t first = r->offset / STORE_BLOCK;
    struct layout l;

    prepared_read(o, object_work(r->store, o)->prepared, &l);
    for (uint32_t i = 0; i < r->len / STORE_BLOCK; i++) {
        slots[i] = layout_slot(&l, first + i);
        crcs[i] = l.crcs[first + i];
        crcs2[i] = l.crcs2[first + i];
    }
}

/* Where its blocks lie; 0, or -ENOENT. */
static int read_find(struct store_read *r, const struct object *o, const struct work *x)
{
    uint32_t first = r->offset / STORE_BLOCK, count = r->len / STORE_BLOCK;

    if (!r->prepared && !read_is_of_prepared(r, x)) {
        map_read(o->map, o->runs, first, count, r->slots, r->expected, r->expected2);
        r->version = o->version; /* not that of writes that wait for room: this is not their data */
        if (x != NULL && MUTANT(store_read_version))
            r->version = x->version_visible;
        return 0;
    }
    if (x == NULL || x->prepared == NULL)
        return -ENOENT;
    read_find_prepared(r, o, r->slots, r->expected, r->expected2);
    r->version = x->prepared->version;
    return 0;
}

static bool read_must_wait(const struct store_read *r, const struct work *x)
{
    return x != NULL && r->store->failed == 0 && read_is_blocked(r, x) && !MUTANT(store_read_ahead);
}

static bool read_has_holes(const struct store_read *r)
{
    for (uint32_t i = 0; i < r->len / STORE_BLOCK; i++) {
        if (r->slots[i] == 0)
            return true;
    }
    return false;
}

/* So many of its blocks come from this layer. */
static inline void read_note_layer(const struct store_read *r, const struct object *o,
                                   uint32_t blocks)
{
    if (r->prompts_defrag && (blocks >= DEFRAG_READ_BLOCKS || r->store->config.defrags_reads))
        defrag_note_read(r->store, o, r->offset / STORE_BLOCK, r->len / STORE_BLOCK);
}

/* What is above hides what is below. False: data is on its way there. */
static bool read_find_below(struct store_read *r)
{
    const uint32_t first = r->offset / STORE_BLOCK, count = r->len / STORE_BLOCK;
    uint64_t image = r->id.image, slots[STORE_BLOCKS_MAX];
    uint32_t crcs[STORE_BLOCKS_MAX], crcs2[STORE_BLOCKS_MAX];

    while (read_has_holes(r) && (image = r->below(r->below_arg, image)) != 0) {
        if (r->is_pinned && r->store->may_miss)
            cache_require_held(r->store, &(struct store_id){image, r->id.object});
        if (read_meets_unknown(r, image))
            break;
        const struct object *o = read_object(r, image);
        if (o == NULL)
            continue;
        if (read_must_wait(r, object_work(r->store, o)))
            return false;
        if (read_is_of_prepared(r, object_work(r->store, o)))
            read_find_prepared(r, o, slots, crcs, crcs2);
        else
            map_read(o->map, o->runs, first, count, slots, crcs, crcs2);
        uint32_t shown = 0;
        for (uint32_t i = 0; i < count; i++) {
            if (r->slots[i] == 0) {
                shown += slots[i] != 0;
                r->slots[i] = slots[i];
                r->expected[i] = crcs[i];
                r->expected2[i] = crcs2[i];
            }
        }
        read_note_layer(r, o, shown);
        r->result = 0;
    }
    return true;
}

static void read_begin(struct store_read *r)
{
    struct store *s = r->store;
    const bool is_unknown = read_meets_unknown(r, r->id.image);
    const struct object *o = read_object(r, r->id.image);
    const struct work *x = o == NULL ? NULL : object_work(s, o);
    bool waits = read_must_wait(r, x);

    if (!waits) {
        r->version = 0;
        r->result = is_unknown ? -EBADMSG : o != NULL ? read_find(r, o, x) : -ENOENT;
        if (r->result != 0)
            memset(r->slots, 0, r->len / STORE_BLOCK * sizeof(*r->slots));
        else
            read_note_layer(r, o, r->len / STORE_BLOCK);
        waits = r->below != NULL && !is_unknown && !read_find_below(r);
    }
    if ((waits || (s->may_miss && r->below != NULL)) && !r->is_pinned) { /* it looks again later */
        r->pin.id = r->id;
        r->is_pinned = true;
        cache_hold(s, &r->pin);
    }
    if (waits) {
        list_push(&s->reads_blocked, &r->starved_link);
        return;
    }
    r->state = READ_READING;
    r->number = ++s->read_number;
    list_push(&s->reads, &r->link);
    read_submit_all(r, !s->slots.has_arm && s->logdev == NULL);
}

void store_read_start(struct store *s, struct store_read *r)
{
    check(r->done != NULL && r->len > 0 && r->len % STORE_BLOCK == 0);
    check(r->offset % STORE_BLOCK == 0 && r->offset <= STORE_OBJECT_MAX &&
          r->len <= STORE_OBJECT_MAX - r->offset);

    r->store = s;
    r->state = READ_BLOCKED;
    r->result = 0;
    r->asked = 0;
    r->bad_image = 0;
    r->is_pinned = false;
    r->bad_block = r->offset / STORE_BLOCK;
    list_init(&r->link);
    list_init(&r->starved_link);
    task_init(&r->task, read_step);
    s->counters.reads_total++;
    read_begin(r);
}

void reads_unblock(struct store *s)
{
    struct list *last = s->reads_blocked.prev;

    while (!list_empty(&s->reads_blocked)) {
        struct list *l = list_pop(&s->reads_blocked);
        read_begin(container_of(l, struct store_read, starved_link));
        if (l == last)
            return;
    }
}

/* A failed store reads no more; what was submitted comes back. */
void reads_submit_starved(struct store *s)
{
    struct list *last = s->reads_starved.prev;

    while (!list_empty(&s->reads_starved)) {
        struct list *l = list_pop(&s->reads_starved);
        struct store_read *r = container_of(l, struct store_read, starved_link);
        if (s->failed != 0)
            r->next = r->len / STORE_BLOCK;
        read_submit(r);
        if (!list_empty(l)) { /* it keeps its place, so that reads end in order */
            list_remove(l);
            list_push_front(&s->reads_starved, l);
            return;
        }
        if (l == last)
            return;
    }
}
