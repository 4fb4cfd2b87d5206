/*
 * Trees whose pages have the right checksums and say anything. Every search ends and returns rising
 * keys, and an update that rewrites all pages leaves a sound tree.
 */

#include <errno.h>

#include "store/tree/tree.h"

enum { SLOTS = 2048, FANOUT = 4, LEVELS = 4, CHANGES_MAX = 32 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static uint8_t pages[SLOTS][TREE_PAGE];
static const uint8_t zeros[TREE_VALUE_MAX];

static struct fuzz {
    const uint8_t *data;
    size_t size;
    struct tree_format format;
    struct runq runq;
    uint64_t last_slot, last_key;
    uint32_t changes;
    bool is_updated;
} f;

static uint32_t take(void)
{
    if (f.size == 0)
        return 0;
    f.size--;
    return *f.data++;
}

static struct tree_item next_item(void)
{
    struct tree_item item = {.value = {zeros, (size_t)take() * 3}};

    f.last_key += 1 + take() % 16;
    tree_key_put(&item.key, 0, 2, f.last_key);
    return item;
}

static struct tree_summary summarize(const struct tree_item *item)
{
    return (struct tree_summary){item->value.len, item->value.len % 2 != 0};
}

static void mangle(uint8_t *bytes, uint32_t len)
{
    while (take() >= 224) {
        const uint32_t high = take(), offset = (high << 8 | take()) % len;
        bytes[offset] = (uint8_t)take();
    }
}

static struct tree_pointer forge(uint32_t level)
{
    const uint64_t slot = ++f.last_slot;
    struct tree_pointer pointer;
    struct tree_page page;

    tree_page_begin(&page, pages[slot], level);
    for (uint32_t count = 1 + take() % FANOUT; count > 0; count--) {
        if (level == 0) {
            const struct tree_item item = next_item();
            tree_page_add_item(&page, &item);
        } else {
            const struct tree_pointer child = forge(level - 1);
            tree_page_add_pointer(&page, &child);
        }
    }
    tree_page_seal(&page, &f.format, 1, &pointer);
    mangle(page.bytes, TREE_PAGE_HEADER + page.used);
    tree_address_seal(&pointer.address, page.bytes);
    pointer.address.slot = slot;
    if (level >= f.format.mirrored_from) {
        pointer.address.mirror = ++f.last_slot;
        memcpy(pages[f.last_slot], page.bytes, TREE_PAGE);
    }
    return pointer;
}

static bool forge_root(struct tree_root roots[TREE_COUNT])
{
    const struct tree_pointer top = forge(take() % LEVELS);
    uint64_t cut;

    roots[0] = (struct tree_root){top.address, .height = top.level + 1};
    tree_roots_encode(pages[0], f.format.nonce, 1, roots);
    mangle(pages[0], 2 * TREE_PAGE_HEADER);
    return tree_roots_decode(pages[0], f.format.nonce, &cut, roots) == 0;
}

/* ---- The tree's owner ---- */

static int read_now(void *arg, void *page, uint64_t slot)
{
    (void)arg;
    if (slot > f.last_slot)
        return -EIO;
    memcpy(page, pages[slot], TREE_PAGE);
    return 0;
}

static void submit(struct tree_io *io)
{
    if (io->is_write)
        memcpy(pages[io->slot], io->page, TREE_PAGE);
    tree_io_done(io, io->is_write ? 0 : read_now(NULL, io->page, io->slot));
}

static void wake(void *arg, struct task *task)
{
    runq_wake(arg, task);
}

static int on_next(struct tree_update *u, struct tree_change *out)
{
    (void)u;
    out->item = next_item();
    out->kind = (enum tree_change_kind)(take() % 3);
    return f.changes-- > 0;
}

static uint64_t on_allocate(struct tree_update *u, uint64_t twin)
{
    (void)u;
    check(twin <= f.last_slot && f.last_slot + 1 < SLOTS);
    return ++f.last_slot;
}

static void on_page(struct tree_update *u, const struct tree_address *address, int sign)
{
    (void)u;
    check(address->slot != 0 && (sign < 0 || address->slot <= f.last_slot));
}

static void on_lost(struct tree_update *u, const struct tree_pointer *page)
{
    (void)u;
    check(tree_key_less(&page->first, &page->end));
}

static void on_done(struct tree_update *u)
{
    f.is_updated = u->result == 0;
}

static void update(struct tree *t, bool rewrites_all)
{
    struct tree_update u = {
        .next = on_next,
        .allocate = on_allocate,
        .page = on_page,
        .lost = on_lost,
        .done = on_done,
        .cut = 1 + tree_generation(t),
        .rewrites_all = rewrites_all,
    };

    f.last_key = 0;
    f.changes = take() % CHANGES_MAX;
    f.is_updated = false;
    tree_update_start(t, &u);
    while (runq_run_one(&f.runq))
        continue;
    check(f.is_updated);
    tree_set_root(t, &u.root);
}

static void search(struct tree *t)
{
    const struct tree_seek all = {.end = tree_key_end, .version_min = take(), .is_blocking = true};
    struct tree_seek seek = all;
    const struct tree_page *page;
    struct tree_pointer pointer;
    struct tree_item item;
    uint64_t version;

    check(tree_newest(t, &seek, take(), &item.key, &version) >= 0);
    for (struct tree_key from = seek.from; tree_next(t, &seek, &item) != 0; from = seek.from)
        check(!tree_key_less(&item.key, &from) && tree_key_less(&item.key, &seek.from));
    seek = all;
    for (uint32_t count = 0; tree_next_page(t, &seek, &pointer, &page) != 0; count++)
        check(count < SLOTS);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct tree_root roots[TREE_COUNT] = {0};

    f = (struct fuzz){data, size, .format.summarize = summarize};
    f.format.mirrored_from = take() % 3;
    runq_init(&f.runq);
    if (!forge_root(roots))
        return 0;

    struct tree_cache *cache = tree_cache_open(&(struct tree_cache_config){
        submit, read_now, wake, &f.runq, .bytes = (uint64_t)take() * TREE_PAGE});
    struct tree *t = tree_open(&(struct tree_config){cache, f.format, .fanout_max = FANOUT});
    tree_set_root(t, &roots[0]);
    if (take() % 2 == 0)
        search(t);
    update(t, false);
    search(t);
    update(t, true);
    search(t);
    check(tree_next_damage(t, NULL) == NULL);
    tree_close(t);
    tree_cache_close(cache);
    return 0;
}
