#include "store/paged/trees.h"

#include <errno.h>

#include "store/index/lookup.h"
#include "store/paged/pages.h"

enum {
    READ_ATTEMPTS = 2,
    START_CACHE_BYTES = 1 << 20, /* for read-ahead, until the budget is divided */
};

static void trees_on_io(struct loop_op *op)
{
    tree_io_done(container_of(op, struct tree_io, op), op->result == TREE_PAGE ? 0 : -EIO);
}

static void trees_submit(struct tree_io *io)
{
    loop_op_init(&io->op, trees_on_io);
    if (io->is_write)
        pages_write(io->arg, &io->op, io->page, io->slot, 1);
    else
        pages_read(io->arg, &io->op, io->page, io->slot, 1);
}

static int trees_read_now(void *arg, void *page, uint64_t slot)
{
    return pages_read_now(arg, page, slot);
}

static void trees_wake(void *arg, struct task *task)
{
    const struct store *s = arg;

    if (s->loop != NULL) /* an inspection has none */
        loop_wake(s->loop, task);
}

/* A checkpoint rewrites a page that has lost one copy, before it loses the other. */
static void trees_on_news(struct task *task)
{
    struct store *s = container_of(task, struct store, trees_task);

    for (uint32_t i = 0; i < TREE_COUNT; i++) {
        for (const struct tree_damage *d = NULL; (d = tree_next_damage(s->trees[i], d)) != NULL;) {
            if (d->state == TREE_DEGRADED)
                checkpoint_want(s);
        }
    }
    if (tree_cache_status(s->tree_cache)->has_failed)
        store_fail(s, -EIO, "read of the index");
    unknown_wake(s);
    store_wake(s);
}

void trees_open(struct store *s)
{
    const struct tree_format formats[TREE_COUNT] = {
        [TREE_OBJECTS] = entry_tree_format(s->super.nonce, &s->super.blocks),
        [TREE_CATALOG] = {.nonce = s->super.nonce, .id = TREE_CATALOG},
    };

    task_init(&s->trees_task, trees_on_news);
    s->tree_cache = tree_cache_open(&(struct tree_cache_config){
        .submit = trees_submit,
        .read_now = trees_read_now,
        .wake = trees_wake,
        .arg = s,
        .bytes = s->config.memory != 0 ? least_of(s->config.memory / 4, START_CACHE_BYTES)
                                       : START_CACHE_BYTES,
        .checks_mirrors = s->loop == NULL,
    });
    for (uint32_t i = 0; i < TREE_COUNT; i++)
        s->trees[i] = tree_open(&(struct tree_config){
            .cache = s->tree_cache, .format = formats[i], .owner = &s->trees_task});
}

void trees_halt(struct store *s)
{
    if (s->tree_cache == NULL)
        return;
    tree_cache_halt(s->tree_cache);
    task_cancel(&s->trees_task);
}

void trees_close(struct store *s)
{
    if (s->tree_cache == NULL)
        return;
    for (uint32_t i = 0; i < TREE_COUNT; i++)
        tree_close(s->trees[i]);
    tree_cache_close(s->tree_cache);
}

static bool trees_read_roots(struct store *s, uint64_t slot)
{
    struct checkpoint *c = &s->checkpoint;
    uint64_t cut;

    for (uint32_t i = 0; i < READ_ATTEMPTS; i++) {
        if (pages_read_now(s, c->page, slot) == 0 && tree_address_matches(&c->address, c->page))
            return tree_roots_decode(c->page, s->super.nonce, &cut, c->roots) == 0 &&
                   cut <= s->tail;
    }
    return false;
}

int trees_load_roots(struct store *s)
{
    struct checkpoint *c = &s->checkpoint;

    if (c->address.slot == 0)
        return 0;
    const bool has_first = trees_read_roots(s, c->address.slot);
    const bool has_mirror = trees_read_roots(s, c->address.mirror);
    if (!has_first && !has_mirror)
        return -EBADMSG;
    c->is_wanted = !has_first || !has_mirror;
    s->charge = c->roots[TREE_OBJECTS].charge;
    for (uint32_t i = 0; i < TREE_COUNT; i++)
        tree_set_root(s->trees[i], &c->roots[i]);
    return pages_found(s, &c->address);
}

static int trees_load_page(struct store *s, const struct tree_pointer *pointer,
                           const struct tree_page *page)
{
    int result = pages_found(s, &pointer->address);

    for (uint32_t i = 0; page->level == 0 && i < page->count && result >= 0; i++) {
        const struct tree_item row = tree_page_item(page, i);
        result = space_load_row(s, &row);
        if (result == 0)
            result = catalog_load_row(s, &row);
    }
    return result;
}

int trees_load_catalog(struct store *s, struct tree_seek *seek)
{
    struct tree_pointer pointer;
    const struct tree_page *page;
    int result;

    seek->end = tree_key_end;
    seek->read_ahead = TREE_BACKGROUND_READS_MAX;
    while ((result = tree_next_page(s->trees[TREE_CATALOG], seek, &pointer, &page)) == 1) {
        if (trees_load_page(s, &pointer, page) < 0)
            return -EBADMSG;
    }
    if (result == 0)
        lookup_published(s);
    return result == 0 ? catalog_loaded(s) : result;
}
