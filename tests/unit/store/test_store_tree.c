/*
 * The B+tree against an array. The device completes transfers in any order, and retired pages are
 * overwritten as soon as their successor is published. SEEDS=n runs more histories.
 */

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/mutant.h"
#include "base/pool.h"
#include "base/prng.h"
#include "store/tree/tree.h"

enum { KEYS = 12000, SLOTS = 2 * KEYS, READERS = 4, VALUE_HEADER = 8, AMPLE = 1 << 30 };
enum slot_state { FREE, PUBLISHED, WRITTEN, RETIRED, ORPHANED /* below a bad page */ };

struct row {
    uint32_t version; /* 0: absent; a multiple of 7: a tombstone */
    uint32_t len;
};

struct reader {
    struct task task;
    struct tree_seek seek;
    uint64_t version_max; /* not 0: it looks for the newest */
    uint32_t results;
    bool is_busy;
};

struct shape {
    uint64_t cache_bytes;
    uint32_t keys, len_min, len_max, fanout, mirrored_from;
};

static struct world {
    struct shape shape;
    struct prng prng;
    struct runq runq;
    struct tree_cache *cache;
    struct tree *tree;
    struct tree_format format;

    uint8_t *pages[SLOTS];
    uint8_t states[SLOTS];
    bool is_broken[SLOTS], is_reached[SLOTS];
    struct tree_io *ios[TREE_READS_MAX + TREE_WRITES_MAX];
    uint32_t ios_count, ios_peak, next_slot;
    uint32_t slots_left, writes_left, misreads;

    struct row rows[KEYS], next_rows[KEYS];
    bool is_changed[KEYS];
    uint32_t version;
    struct reader readers[READERS];

    struct tree_update update;
    uint32_t next_key;
    bool is_updating, is_stalled, stalls, has_lost;
} w;

static uint32_t below(uint32_t limit)
{
    return (uint32_t)prng_below(&w.prng, limit);
}

static const struct tree_cache_status *status(void)
{
    return tree_cache_status(w.cache);
}

/* ---- Items ---- */

static struct tree_key key_of(uint32_t index)
{
    struct tree_key key = {{0}};

    tree_key_put(&key, TREE_KEY - 4, 4, index);
    return key;
}

static uint32_t index_of(const struct tree_key *key)
{
    const uint64_t index = tree_key_get(key, TREE_KEY - 4, 4);

    return index < w.shape.keys ? (uint32_t)index : w.shape.keys;
}

static struct tree_item item_of(const struct row *rows, uint32_t index)
{
    static uint8_t value[TREE_VALUE_MAX];

    memset(value, (int)(index + rows[index].version) & 0xff, rows[index].len);
    put_u64(value, rows[index].version);
    return (struct tree_item){key_of(index), {value, rows[index].len}};
}

static struct tree_summary summarize(const struct tree_item *item)
{
    return (struct tree_summary){get_u64(item->value.base), get_u64(item->value.base) % 7 == 0};
}

static void assert_item(const struct tree_item *item, uint32_t index)
{
    const struct tree_item expected = item_of(w.rows, index);

    assert_int_equal(index_of(&item->key), index);
    assert_int_equal(item->value.len, expected.value.len);
    assert_true(memcmp(item->value.base, expected.value.base, item->value.len) == 0);
}

/* ---- The device ---- */

static int device_read(void *arg, void *page, uint64_t slot)
{
    (void)arg;
    memcpy(page, w.pages[slot], TREE_PAGE);
    if (!w.is_broken[slot] && w.misreads == 0)
        return 0;
    w.misreads -= w.misreads > 0;
    ((uint8_t *)page)[below(TREE_PAGE)] ^= 1;
    return below(2) == 0 ? 0 : -EIO;
}

static int device_write(const struct tree_io *io)
{
    assert_int_equal(w.states[io->slot], WRITTEN);
    if (w.writes_left-- == 0)
        return -EIO;
    w.pages[io->slot] = memcpy(mem_realloc(w.pages[io->slot], TREE_PAGE), io->page, TREE_PAGE);
    w.is_broken[io->slot] = false;
    return 0;
}

static void device_submit(struct tree_io *io)
{
    assert_true(w.ios_count < COUNT_OF(w.ios) && (uintptr_t)io->page % TREE_PAGE == 0);
    w.ios[w.ios_count++] = io;
    if (w.ios_count > w.ios_peak)
        w.ios_peak = w.ios_count;
}

static void wake(void *arg, struct task *task)
{
    runq_wake(arg, task);
}

/* False: nothing is left to do. */
static bool step(void)
{
    if ((w.ios_count == 0 || below(4) > 0) && runq_run_one(&w.runq))
        return true;
    if (w.is_stalled) {
        w.is_stalled = false;
        tree_update_resume(w.tree);
        return true;
    }
    if (w.ios_count == 0)
        return false;

    const uint32_t i = below(w.ios_count);
    struct tree_io *io = w.ios[i];
    w.ios[i] = w.ios[--w.ios_count];
    tree_io_done(io, io->is_write ? device_write(io) : device_read(NULL, io->page, io->slot));
    return true;
}

static void settle(void)
{
    while (step())
        continue;
    for (uint32_t i = 0; i < READERS; i++)
        assert_false(w.readers[i].is_busy);
}

static bool is_unreadable(const struct tree_address *a)
{
    return w.is_broken[a->slot] && (a->mirror == 0 || w.is_broken[a->mirror]);
}

/* ---- Readers ---- */

static bool accepts_even(struct tree_seek *seek, const struct tree_item *item)
{
    (void)seek;
    return index_of(&item->key) % 2 == 0;
}

static uint32_t model_next(const struct tree_seek *seek, uint32_t i)
{
    const uint32_t end = index_of(&seek->end);

    for (; i < end; i++) {
        const uint32_t version = w.rows[i].version;
        if (version != 0 && version >= seek->version_min &&
            (!seek->wants_tombstones || version % 7 == 0) && (seek->accepts == NULL || i % 2 == 0))
            return i;
    }
    return KEYS;
}

static int read_next(struct reader *r)
{
    const uint32_t from = index_of(&r->seek.from);
    struct tree_item item;
    const int rc = tree_next(w.tree, &r->seek, &item);

    if (rc == 1)
        assert_item(&item, model_next(&r->seek, from));
    else if (rc == 0)
        assert_int_equal(model_next(&r->seek, from), KEYS);
    else if (rc == -EBADMSG)
        assert_true(tree_next_damage(w.tree, NULL) != NULL &&
                    model_next(&r->seek, from) >= index_of(&item.key));
    else
        assert_int_equal(index_of(&r->seek.from), from);
    r->results += rc == 1;
    return rc;
}

static int read_newest(struct reader *r)
{
    uint64_t version = 0, expected = 0;
    struct tree_key key;
    const int rc = tree_newest(w.tree, &r->seek, r->version_max, &key, &version);

    if (rc < 0)
        return rc;
    for (uint32_t i = index_of(&r->seek.from); (i = model_next(&r->seek, i)) < KEYS; i++) {
        if (w.rows[i].version <= r->version_max && w.rows[i].version > expected)
            expected = w.rows[i].version;
    }
    if (tree_next_damage(w.tree, NULL) == NULL) {
        assert_int_equal(version, expected);
        assert_true(rc == 0 || w.rows[index_of(&key)].version == version);
    } else {
        assert_true(r->seek.has_bad_pages || version >= expected);
    }
    return 0;
}

static void reader_step(struct task *task)
{
    struct reader *r = container_of(task, struct reader, task);

    for (int rc = 0; r->is_busy && rc != -EAGAIN;) {
        rc = r->version_max != 0 ? read_newest(r) : read_next(r);
        assert_true(rc != -EIO || status()->has_failed);
        r->is_busy = rc != 0 && rc != -EIO;
    }
}

static void reader_start(struct reader *r, struct tree_seek seek, uint64_t version_max)
{
    tree_cancel(w.tree, &r->seek);
    r->seek = seek;
    r->seek.wake = &r->task;
    r->version_max = version_max;
    r->results = 0;
    r->is_busy = true;
    reader_step(&r->task);
}

static void start_any_reader(void)
{
    const uint32_t from = below(w.shape.keys);
    struct tree_seek seek = {.from = key_of(from)};
    struct reader *r = &w.readers[below(READERS)];

    if (r->is_busy && below(8) > 0)
        return;
    seek.end = key_of(from + below(below(8) == 0 ? w.shape.keys : 20));
    seek.version_min = below(2) == 0 ? below(w.version + 1) : 0;
    seek.accepts = below(4) == 0 ? accepts_even : NULL;
    seek.read_ahead = below(8);
    seek.wants_tombstones = below(4) == 0;
    seek.is_background = below(2) == 0;
    seek.is_blocking = below(16) == 0;
    reader_start(r, seek, below(3) == 0 ? 1 + below(w.version + 1) : 0);
}

/* Returns the page reads that it took. */
static uint64_t read_alone(struct tree_seek seek, uint64_t version_max)
{
    const uint64_t before = status()->reads_total;

    reader_start(&w.readers[0], seek, version_max);
    settle();
    return status()->reads_total - before;
}

static uint64_t look_up(uint32_t index)
{
    return read_alone((struct tree_seek){.from = key_of(index), .end = key_of(index + 1)}, 0);
}

static void empty_cache(void)
{
    tree_cache_set_limit(w.cache, 0);
    settle();
    tree_cache_set_limit(w.cache, w.shape.cache_bytes);
}

/* ---- Updates ---- */

static int on_next(struct tree_update *u, struct tree_change *out)
{
    (void)u;
    if (w.stalls && below(50) == 0) {
        w.is_stalled = true;
        return -EAGAIN;
    }
    for (; w.next_key < w.shape.keys; w.next_key++) {
        const uint32_t i = w.next_key;
        if (!w.is_changed[i] && !(w.stalls && below(500) == 0))
            continue;
        out->item = item_of(w.next_rows, w.next_key++);
        out->kind = w.next_rows[i].version != 0 ? TREE_PUT : TREE_REMOVE;
        if (!w.is_changed[i])
            out->kind = TREE_TOUCH;
        return 1;
    }
    return 0;
}

static uint64_t on_allocate(struct tree_update *u, uint64_t twin)
{
    (void)u;
    assert_true(twin == 0 || w.states[twin] == WRITTEN);
    if (w.slots_left-- == 0)
        return 0;
    while (w.states[++w.next_slot] != FREE)
        assert_true(w.next_slot + 2 < SLOTS);
    w.states[w.next_slot] = WRITTEN;
    return w.next_slot;
}

static void on_page(struct tree_update *u, const struct tree_address *a, int sign)
{
    const uint64_t slots[] = {a->slot, a->mirror};

    (void)u;
    for (uint32_t i = 0; i < 2 && slots[i] != 0; i++) {
        assert_int_equal(w.states[slots[i]], sign > 0 ? WRITTEN : PUBLISHED);
        w.states[slots[i]] = sign > 0 ? WRITTEN : RETIRED;
    }
}

static void lose_next_rows(const struct tree_key *first, const struct tree_key *end)
{
    for (uint32_t i = index_of(first); i < index_of(end); i++) {
        if (!w.is_changed[i])
            w.next_rows[i].version = 0;
    }
}

static void on_lost(struct tree_update *u, const struct tree_pointer *page)
{
    (void)u;
    assert_true(is_unreadable(&page->address));
    lose_next_rows(&page->first, &page->end);
    w.has_lost = true;
}

static void on_done(struct tree_update *u)
{
    (void)u;
    for (uint32_t i = 0; i < w.ios_count; i++)
        assert_false(w.ios[i]->is_write);
    w.is_updating = false;
}

static void put(uint32_t index)
{
    const uint32_t spread = w.shape.len_max - w.shape.len_min;
    const uint32_t len = w.shape.len_min + below(1 + (below(2) == 0 ? spread : spread / 16));

    w.version += below(4) > 0 || w.version == 0;
    w.next_rows[index] = (struct row){w.version, len};
    w.is_changed[index] = true;
}

static void remove_key(uint32_t index)
{
    w.next_rows[index].version = 0;
    w.is_changed[index] = true;
}

static void update_start(void)
{
    w.next_key = w.next_slot = 0;
    w.is_updating = true;
    w.update.cut++;
    tree_update_start(w.tree, &w.update);
}

/* ---- What the device holds, read without the tree's own searches ---- */

struct census {
    uint64_t bytes, slots, pages;
    uint32_t next_key;
};

static bool is_marked_lost(const struct tree_address *a)
{
    for (const struct tree_damage *d = NULL; (d = tree_next_damage(w.tree, d)) != NULL;) {
        if (d->state == TREE_LOST && tree_address_equal(&d->address, a))
            return true;
    }
    return false;
}

static struct tree_page open_page(const struct tree_pointer *p)
{
    struct tree_page page;

    assert_int_equal(tree_page_open(&page, &w.format, w.pages[p->address.slot]), 0);
    assert_true(tree_page_fits(&page, p));
    return page;
}

static uint32_t payload_max(uint32_t level)
{
    if (level == 0 || w.shape.fanout == 0)
        return TREE_PAYLOAD;
    return w.shape.fanout * tree_pointer_size(&w.format, level - 1);
}

static void count_page(struct census *c, const struct tree_pointer *p)
{
    const struct tree_seek all = {.end = tree_key_end};
    const struct tree_page page = open_page(p);
    uint32_t used_before = TREE_PAYLOAD;

    assert_int_equal(p->address.mirror != 0, p->level >= w.shape.mirrored_from);
    assert_false(w.is_reached[p->address.slot]);
    w.is_reached[p->address.slot] = w.is_reached[p->address.mirror] = true;
    c->pages++;
    c->slots += p->address.mirror != 0 ? 2 : 1;
    if (is_marked_lost(&p->address))
        return;
    for (uint32_t i = 0; i < page.count && p->level == 0; i++) {
        const struct tree_item item = tree_page_item(&page, i);
        c->next_key = model_next(&all, c->next_key);
        assert_true(c->next_key < KEYS);
        assert_item(&item, c->next_key++);
        c->bytes += tree_item_size(&item);
    }
    for (uint32_t i = 0; i < page.count && p->level > 0; i++) {
        const struct tree_pointer child = tree_page_pointer(&page, i, &p->end);
        assert_true(w.has_lost || used_before + child.used > payload_max(child.level));
        used_before = child.used;
        count_page(c, &child);
    }
}

static struct tree_pointer page_of(uint32_t index, uint32_t level)
{
    const struct tree_root *root = tree_root(w.tree);
    const struct tree_key key = key_of(index);
    struct tree_pointer p = {
        .end = tree_key_end, .address = root->address, .level = root->height - 1};

    while (p.level > level && !is_marked_lost(&p.address)) {
        const struct tree_page page = open_page(&p);
        p = tree_page_pointer(&page, tree_page_search(&page, &key), &p.end);
    }
    return p;
}

static struct census verify(void)
{
    const struct tree_seek all = {.end = tree_key_end};
    struct census c = {0};

    memset(w.is_reached, 0, sizeof(w.is_reached));
    if (tree_root(w.tree)->height > 0) {
        const struct tree_pointer root = page_of(0, TREE_HEIGHT_MAX);
        assert_true(root.level == w.shape.mirrored_from || open_page(&root).count > 1 ||
                    w.has_lost);
        assert_true(root.address.mirror != 0);
        count_page(&c, &root);
    }
    assert_int_equal(model_next(&all, c.next_key), KEYS);
    for (uint32_t slot = 1; slot < SLOTS && w.pages[slot] != NULL; slot++) {
        if (w.has_lost && w.states[slot] == PUBLISHED && !w.is_reached[slot])
            w.states[slot] = ORPHANED;
        assert_int_equal(w.is_reached[slot],
                         w.states[slot] == PUBLISHED || w.states[slot] == WRITTEN);
    }
    if (w.shape.fanout == 0)
        assert_true(c.slots <= tree_pages_max(c.bytes) * (w.shape.mirrored_from == 0 ? 2 : 1));
    return c;
}

static void replace_states(enum slot_state from, enum slot_state to)
{
    for (uint8_t *state = w.states;
         (state = memchr(state, (int)from, (size_t)(w.states + SLOTS - state))) != NULL;) {
        *state = (uint8_t)to;
        w.is_broken[state - w.states] |= to == FREE;
    }
}

static struct census publish(void)
{
    assert_false(w.is_updating);
    assert_int_equal(w.update.result, 0);
    tree_set_root(w.tree, &w.update.root);
    memcpy(w.rows, w.next_rows, sizeof(w.rows));
    memset(w.is_changed, 0, sizeof(w.is_changed));
    replace_states(RETIRED, FREE);

    const struct census c = verify();
    replace_states(WRITTEN, PUBLISHED);
    return c;
}

static struct census commit(void)
{
    update_start();
    settle();
    return publish();
}

static void world_open(uint64_t seed, struct shape shape)
{
    memset(&w, 0, sizeof(w));
    w.shape = shape;
    w.slots_left = w.writes_left = UINT32_MAX;
    prng_init(&w.prng, seed);
    runq_init(&w.runq);
    w.format = (struct tree_format){
        .nonce = seed, .mirrored_from = shape.mirrored_from, .summarize = summarize};
    w.cache = tree_cache_open(&(struct tree_cache_config){.submit = device_submit,
                                                          .read_now = device_read,
                                                          .wake = wake,
                                                          .arg = &w.runq,
                                                          .bytes = shape.cache_bytes});
    w.tree = tree_open(&(struct tree_config){w.cache, w.format, .fanout_max = shape.fanout});
    w.update = (struct tree_update){.next = on_next,
                                    .allocate = on_allocate,
                                    .page = on_page,
                                    .lost = on_lost,
                                    .done = on_done};
    for (uint32_t i = 0; i < READERS; i++)
        task_init(&w.readers[i].task, reader_step);
}

/* With eight items in a leaf, as on an aged disk. */
static struct census world_fill(uint32_t keys, uint64_t cache_bytes)
{
    world_open(1, (struct shape){cache_bytes, keys, 468, 468, .mirrored_from = 2});
    for (uint32_t i = 0; i < keys; i++)
        put(i);

    const struct census c = commit();
    empty_cache();
    return c;
}

static int world_close(void **state)
{
    (void)state;
    tree_close(w.tree);
    tree_cache_close(w.cache);
    for (uint32_t slot = 0; slot < SLOTS; slot++)
        free(w.pages[slot]);
    return 0;
}

/* ---- Random histories ---- */

static void change_any(void)
{
    for (uint32_t runs = 1 + below(3); runs > 0; runs--) {
        const uint32_t first = below(2) == 0 ? 0 : below(w.shape.keys);
        const uint32_t end = first + (w.shape.keys >> below(5));
        const uint32_t removals = below(3); /* none, half or all */
        const uint32_t percent = (const uint32_t[]){1, 10, 90, 98, 100}[below(5)];
        for (uint32_t i = first; i < end && i < w.shape.keys; i++) {
            if (below(100) < percent)
                (below(2) < removals ? remove_key : put)(i);
        }
    }
}

static void break_any(void)
{
    const uint32_t level = below(4);

    if (tree_root(w.tree)->height == 0)
        return;

    const struct tree_pointer p = page_of(below(w.shape.keys), level);
    w.is_broken[p.address.slot] = true;
    w.is_broken[p.address.mirror] |= below(3) == 0;
    if (below(2) == 0)
        tree_report_damage(w.tree, &p);
}

/* The range of an orphan may have new items by now. */
static void mark_losses(void)
{
    for (const struct tree_damage *d = NULL; (d = tree_next_damage(w.tree, d)) != NULL;) {
        assert_true(d->state == TREE_DEGRADED || is_unreadable(&d->address));
        if (d->state != TREE_BAD || w.states[d->address.slot] == ORPHANED)
            continue;
        tree_mark_lost(w.tree, &d->address, &d->first, &d->end);
        for (uint32_t i = index_of(&d->first); i < index_of(&d->end); i++)
            w.rows[i].version = 0;
        lose_next_rows(&d->first, &d->end);
        w.has_lost = true;
    }
}

static void run_update(bool has_faults)
{
    change_any();
    w.update.rewrites_all = below(20) == 0;
    update_start();
    for (uint32_t after = below(30); w.is_updating || after-- > 0;) {
        if (below(12) == 0)
            start_any_reader();
        if (has_faults && below(100) == 0)
            (below(2) == 0 ? break_any : mark_losses)();
        assert_true(step() || !w.is_updating);
    }
    if (w.update.rewrites_all && !w.has_lost)
        assert_null(memchr(w.states, PUBLISHED, SLOTS));
    publish();
    assert_true(has_faults || tree_next_damage(w.tree, NULL) == NULL);
}

static void run_histories(bool has_faults)
{
    const char *text = getenv("SEEDS");
    const uint64_t seeds = text != NULL ? strtoull(text, NULL, 10) : 24;
    uint32_t height_max = 0;

    for (uint64_t seed = 0; seed < seeds; seed++) {
        const uint64_t r = mix64(seed + 1);
        world_open(seed, (struct shape){
                             .cache_bytes = (const uint64_t[]){0, 100000, AMPLE}[r % 3],
                             .keys = 100u << (r >> 8) % 5,
                             .len_min = VALUE_HEADER,
                             .len_max = (const uint32_t[]){100, 1000, TREE_VALUE_MAX,
                                                           TREE_VALUE_MAX}[(r >> 16) % 4],
                             .fanout = (const uint32_t[]){0, 4, 4, 7}[(r >> 24) % 4],
                             .mirrored_from = (uint32_t)((r >> 32) % 3),
                         });
        w.stalls = true;
        for (uint32_t i = 0; i < 30; i++) {
            run_update(has_faults);
            if (tree_root(w.tree)->height > height_max)
                height_max = tree_root(w.tree)->height;
        }
        settle();
        assert_true(status()->bytes <= w.shape.cache_bytes);
        if (seed + 1 < seeds)
            world_close(NULL);
    }
    assert_true(height_max >= 6);
}

static int name_the_seed(void **state)
{
    print_message("last seed: %llu\n", (unsigned long long)w.format.nonce);
    return world_close(state);
}

static void readers_see_the_published_tree_and_no_page_leaks(void **state)
{
    (void)state;
    run_histories(false);
}

static void damage_loses_only_the_ranges_that_are_reported(void **state)
{
    (void)state;
    run_histories(true);
}

/* ---- Costs ---- */

static void thinning_one_parent_at_a_time_leaves_no_small_pages(void **state)
{
    (void)state;
    assert_in_range(world_fill(KEYS, AMPLE).pages, KEYS / 8, KEYS / 8 + 20);
    for (uint32_t first = 0; first < KEYS;) {
        const struct tree_pointer parent = page_of(first + 8, 1);
        while (++first < index_of(&parent.end))
            remove_key(first);
        commit();
    }
    assert_in_range(verify().pages, 3, 8);
}

static void work_follows_the_changes(void **state)
{
    (void)state;
    world_fill(KEYS, 1 << 20);
    const struct tree_cache_status before = *status();
    const uint32_t old = w.version++;

    for (uint32_t i = 500; i < KEYS; i += 2000)
        put(i);
    commit();
    assert_int_equal(status()->reads_total - before.reads_total, 1 + 2 * 6);
    assert_int_equal(status()->writes_total - before.writes_total, 2 + 2 * 6);
    commit();
    assert_int_equal(status()->writes_total - before.writes_total, 2 + 2 * 6);

    empty_cache();
    assert_int_equal(read_alone((struct tree_seek){.end = tree_key_end, .version_min = old + 1}, 0),
                     1 + 2 * 6);
    assert_int_equal(read_alone((struct tree_seek){.end = tree_key_end}, old), 2);
    empty_cache();
    assert_int_equal(read_alone((struct tree_seek){.end = tree_key_end}, UINT64_MAX), 3);
    assert_int_equal(look_up(1500), 2);
    assert_int_equal(look_up(1500), 0);
}

static void a_background_scan_reads_ahead_and_spares_the_cache(void **state)
{
    (void)state;
    const struct census c = world_fill(KEYS, 1 << 20);
    const struct tree_seek scan = {.end = tree_key_end, .read_ahead = 16, .is_background = true};

    assert_int_equal(look_up(7), 3);
    w.ios_peak = 0;
    assert_int_equal(read_alone(scan, 0), c.pages - 3);
    assert_int_equal(w.readers[0].results, KEYS);
    assert_int_equal(w.ios_peak, TREE_BACKGROUND_READS_MAX);
    assert_int_equal(look_up(7), 0);
}

static void a_walk_meets_each_page_once(void **state)
{
    (void)state;
    const struct census c = world_fill(4000, 1 << 20);

    for (uint32_t skips = 0; skips < 2; skips++) {
        struct tree_seek seek = {.end = tree_key_end,
                                 .wake = &w.readers[0].task,
                                 .read_ahead = 8,
                                 .skips_leaves = skips};
        const uint64_t reads = status()->reads_total;
        const struct tree_page *page;
        struct tree_pointer p;
        for (int rc; (rc = tree_next_page(w.tree, &seek, &p, &page)) != 0; step()) {
            if (rc == -EAGAIN)
                continue;
            assert_true(rc == 1 && w.is_reached[p.address.slot]);
            assert_int_equal(page == NULL, skips && p.level == 0);
            w.is_reached[p.address.slot] = w.is_reached[p.address.mirror] = false;
        }
        assert_null(memchr(w.is_reached, true, SLOTS));
        assert_int_equal(status()->reads_total - reads, c.pages - (skips ? 4000 / 8 : 0));
        verify();
        empty_cache();
    }
}

/* ---- Faults ---- */

static void a_page_is_bad_after_two_reads_and_is_not_read_again(void **state)
{
    (void)state;
    world_fill(100, AMPLE);
    w.misreads = 1;
    assert_int_equal(look_up(0), 4);
    assert_null(tree_next_damage(w.tree, NULL));

    w.misreads = 2;
    assert_int_equal(look_up(20), 2);
    assert_int_equal(look_up(20), 0);
    const struct tree_damage *d = tree_next_damage(w.tree, NULL);
    assert_true(d->state == TREE_BAD && index_of(&d->first) == 16 && index_of(&d->end) == 24);
    assert_int_equal(d->newest, w.rows[23].version);
    read_alone((struct tree_seek){.end = tree_key_end}, 0);
    assert_int_equal(w.readers[0].results, 100 - 8);
}

static void a_page_is_rewritten_from_its_mirror_or_the_cache(void **state)
{
    (void)state;
    world_fill(100, AMPLE);
    const struct tree_pointer root = page_of(0, 2), leaf = page_of(50, 0);

    w.is_broken[root.address.slot] = true;
    assert_int_equal(look_up(50), 2 + 3);
    assert_int_equal(tree_next_damage(w.tree, NULL)->state, TREE_DEGRADED);
    w.is_broken[leaf.address.slot] = true;
    tree_report_damage(w.tree, &leaf);
    commit();
    assert_true(w.states[root.address.slot] == FREE && w.states[leaf.address.slot] == FREE);
    assert_false(w.has_lost);
    assert_null(tree_next_damage(w.tree, NULL));
}

static void a_page_that_the_update_has_read_returns_with_the_publication(void **state)
{
    (void)state;
    world_fill(100, 0);
    put(0);
    update_start();
    settle();
    w.is_broken[page_of(0, 0).address.slot] = true;
    look_up(1);
    assert_int_equal(tree_next_damage(w.tree, NULL)->state, TREE_REPLACED);
    publish();
    look_up(1);
    assert_int_equal(w.readers[0].results, 1);
    assert_null(tree_next_damage(w.tree, NULL));
}

static void publish_during_a_read(void)
{
    put(0);
    update_start();
    settle();
    reader_start(&w.readers[0], (struct tree_seek){.end = key_of(1)}, 0);
    while (w.ios_count == 0)
        assert_true(step());
    assert_true(tree_may_publish(w.tree));
    publish();
}

static void a_restarted_look_up_delays_the_next_publication(void **state)
{
    (void)state;
    world_fill(100, 0);
    publish_during_a_read();
    assert_false(tree_may_publish(w.tree));
    settle();
    assert_true(tree_may_publish(w.tree));
    assert_int_equal(status()->bad_reads_total, 0);
}

static void without_t8_a_reused_slot_passes_for_damage(void **state)
{
    (void)state;
    world_fill(100, 0);
    tree_close(w.tree);
    w.tree = tree_open(&(struct tree_config){.cache = w.cache, .format = w.format});
    tree_set_root(w.tree, &w.update.root);
    assert_true(mutant_set("store_tree_stale_reads", true));
    publish_during_a_read();
    settle();
    mutant_set("store_tree_stale_reads", false);
    assert_non_null(tree_next_damage(w.tree, NULL));
}

static void an_update_ends_whichever_allocation_or_write_fails(void **state)
{
    (void)state;
    for (uint32_t n = 0; n < 2 * 16; n++) {
        if (n > 0)
            world_close(NULL);
        world_fill(100, 0);
        *(n % 2 == 0 ? &w.slots_left : &w.writes_left) = n / 2;
        w.update.rewrites_all = true;
        update_start();
        read_alone((struct tree_seek){.end = tree_key_end}, 0);
        assert_false(w.is_updating);
        assert_int_equal(w.update.result, n % 2 == 0 ? -ENOSPC : -EIO);
        assert_null(tree_next_damage(w.tree, NULL));
        replace_states(WRITTEN, FREE);
        replace_states(RETIRED, PUBLISHED);
        if (n % 2 == 0)
            commit();
    }
}

static void a_tree_can_be_closed_in_the_middle_of_an_update(void **state)
{
    (void)state;
    world_fill(1000, 0);
    for (uint32_t i = 0; i < 1000; i += 5)
        put(i);
    update_start();
    while (w.update.applied < 100)
        assert_true(step());
    reader_start(&w.readers[0], (struct tree_seek){.end = tree_key_end}, 0);
    assert_true(w.is_updating && w.readers[0].is_busy);
}

#define TEST(name) cmocka_unit_test_teardown(name, world_close)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(readers_see_the_published_tree_and_no_page_leaks, name_the_seed),
        cmocka_unit_test_teardown(damage_loses_only_the_ranges_that_are_reported, name_the_seed),
        TEST(thinning_one_parent_at_a_time_leaves_no_small_pages),
        TEST(work_follows_the_changes),
        TEST(a_background_scan_reads_ahead_and_spares_the_cache),
        TEST(a_walk_meets_each_page_once),
        TEST(a_page_is_bad_after_two_reads_and_is_not_read_again),
        TEST(a_page_is_rewritten_from_its_mirror_or_the_cache),
        TEST(a_page_that_the_update_has_read_returns_with_the_publication),
        TEST(a_restarted_look_up_delays_the_next_publication),
        TEST(without_t8_a_reused_slot_passes_for_damage),
        TEST(an_update_ends_whichever_allocation_or_write_fails),
        TEST(a_tree_can_be_closed_in_the_middle_of_an_update),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
