#include "store/tree/builder.h"

#include <errno.h>
#include <stdlib.h>

/* ---- Drafts ---- */

static size_t draft_unit(const struct draft *d)
{
    return d->level == 0 ? 1 : sizeof(struct branch);
}

static struct draft *draft_make(uint32_t level)
{
    struct draft *d = mem_zalloc(sizeof(*d));

    d->level = level;
    return d;
}

static void draft_deinit(struct draft *d)
{
    for (uint32_t i = 0; d->level > 0 && i < d->size; i++)
        builder_free_draft(d->branches[i].draft);
    free(d->bytes);
}

void builder_free_draft(struct draft *d)
{
    if (d != NULL)
        draft_deinit(d);
    free(d);
}

/* Returns the new part. */
static void *draft_extend(struct draft *d, uint32_t size)
{
    check(size > 0);
    d->size += size;
    if (d->bytes == NULL || d->size > d->capacity) {
        d->capacity += d->size;
        d->bytes = mem_realloc(d->bytes, d->capacity * draft_unit(d));
    }
    return d->bytes + (d->size - size) * draft_unit(d);
}

static void draft_remove(struct draft *d, uint32_t first, uint32_t size)
{
    const size_t unit = draft_unit(d);

    check(first + size <= d->size);
    d->size -= size;
    memmove(d->bytes + first * unit, d->bytes + (first + size) * unit, (d->size - first) * unit);
}

/* From the front of one to the end of the other. */
static void draft_move(struct draft *to, struct draft *from, uint32_t size)
{
    check(to->level == from->level);
    if (size == 0)
        return;
    memcpy(draft_extend(to, size), from->bytes, size * draft_unit(from));
    draft_remove(from, 0, size);
}

static void draft_drop_empty(struct draft *d, uint32_t index)
{
    check(d->branches[index].draft->size == 0);
    builder_free_draft(d->branches[index].draft);
    draft_remove(d, index, 1);
}

/* ---- Pages ---- */

/* In the unit of a draft's size. */
static uint32_t page_capacity(const struct builder *b, uint32_t level)
{
    const struct tree_config *config = &b->tree->config;

    if (level == 0)
        return TREE_PAYLOAD;

    const uint32_t fanout = TREE_PAYLOAD / tree_pointer_size(&config->format, level - 1);
    return config->fanout_max != 0 && config->fanout_max < fanout ? config->fanout_max : fanout;
}

static uint32_t branch_size(const struct builder *b, const struct branch *branch)
{
    const struct tree_pointer *p = &branch->pointer;

    if (branch->draft != NULL)
        return branch->draft->size;
    if (p->level == 0)
        return p->used;
    return p->used / tree_pointer_size(&b->tree->config.format, p->level - 1);
}

static void draft_load(struct draft *d, const struct tree_page *page, const struct tree_key *end)
{
    if (d->level == 0) {
        memcpy(draft_extend(d, page->used), page->bytes + TREE_PAGE_HEADER, page->used);
        return;
    }

    struct branch *branches = draft_extend(d, page->count);
    for (uint32_t i = 0; i < page->count; i++)
        branches[i] = (struct branch){.pointer = tree_page_pointer(page, i, end)};
}

int builder_open(struct builder *b, struct branch *branch)
{
    const struct tree_pointer *p = &branch->pointer;
    const struct tree_page *page = NULL;

    check(!branch->is_written);
    if (branch->draft != NULL)
        return 0;

    const int rc = seek_page(b->tree, &b->seek, p, &page);
    if (rc == -EAGAIN || rc == -EIO)
        return rc;
    branch->draft = draft_make(p->level);
    if (rc == 0)
        draft_load(branch->draft, page, &p->end);
    if (b->update->retires != NULL)
        b->update->retires(b->update, &p->address, rc == 0 ? page : NULL);
    tree_cancel(b->tree, &b->seek);
    tree_retire(b->tree, &p->address);
    b->update->page(b->update, &p->address, -1);
    if (rc == -EBADMSG)
        b->update->lost(b->update, p);
    return 0;
}

static void draft_encode(const struct draft *d, struct tree_page *page)
{
    for (uint32_t i = 0; d->level > 0 && i < d->size; i++)
        tree_page_add_pointer(page, &d->branches[i].pointer);
    while (d->level == 0 && page->used < d->size) {
        const struct tree_item item = tree_item_get(d->bytes + page->used);
        tree_page_add_item(page, &item);
    }
}

static int branch_write_page(struct builder *b, struct branch *branch)
{
    const struct tree_format *f = &b->tree->config.format;
    const bool is_mirrored = branch->draft->level >= f->mirrored_from;
    struct tree_address *a = &branch->pointer.address;
    struct tree_update *u = b->update;
    uint8_t bytes[TREE_PAGE];
    struct tree_page page;

    tree_page_begin(&page, bytes, branch->draft->level);
    draft_encode(branch->draft, &page);
    tree_page_seal(&page, f, u->cut, &branch->pointer);
    a->slot = u->allocate(u, 0);
    if (a->slot != 0 && is_mirrored)
        a->mirror = u->allocate(u, a->slot);
    if (a->slot == 0 || (is_mirrored && a->mirror == 0))
        return -ENOSPC;
    u->page(u, a, 1);
    frame_write(b->tree, &branch->pointer, &page);
    builder_free_draft(branch->draft);
    branch->draft = NULL;
    branch->is_written = true;
    return 0;
}

/* Children first, since their parent holds their checksums. */
static int branch_write(struct builder *b, struct branch *branch)
{
    const struct draft *d = branch->draft;

    if (d == NULL)
        return 0;
    for (uint32_t i = 0; d->level > 0 && i < d->size; i++) {
        const int rc = branch_write(b, &d->branches[i]);
        if (rc < 0)
            return rc;
    }
    return branch_write_page(b, branch);
}

/* ---- Merging ---- */

/* A written page meets a sibling that fits only if a bad page between them has been dropped. The
 * next update of their parent merges them. */
static bool branches_fit(const struct builder *b, const struct branch *left,
                         const struct branch *right)
{
    return !left->is_written && !right->is_written &&
           branch_size(b, left) + branch_size(b, right) <= page_capacity(b, left->pointer.level);
}

static int branches_join(struct builder *b, struct branch *left, struct branch *right)
{
    int rc = builder_open(b, left);

    if (rc == 0)
        rc = builder_open(b, right);
    if (rc == 0)
        draft_move(left->draft, right->draft, right->draft->size);
    return rc;
}

/* Afterwards no draft below `d` is empty, and no adjacent siblings fit into one page. */
static int draft_merge(struct builder *b, struct draft *d)
{
    while (d->level > 0 && d->merged < d->size) {
        struct branch *next = &d->branches[d->merged];
        int rc = next->draft != NULL ? draft_merge(b, next->draft) : 0;
        if (rc < 0)
            return rc;
        if (next->draft != NULL && next->draft->size == 0) {
            draft_drop_empty(d, d->merged);
        } else if (d->merged > 0 && branches_fit(b, next - 1, next)) {
            rc = branches_join(b, next - 1, next);
            if (rc < 0)
                return rc;
            draft_drop_empty(d, d->merged--);
        } else {
            d->merged++;
        }
    }
    return 0;
}

/* ---- Levels ---- */

static void level_add(struct builder *b, const struct branch *branch)
{
    check(b->unsettled == 0 && branch->pointer.level < TREE_HEIGHT_MAX);
    b->unsettled = branch->pointer.level + 1;
    *(struct branch *)draft_extend(&b->levels[b->unsettled], 1) = *branch;
}

/* How much of a level its next page gets: all, half if two pages will do, or as much as fits. */
static uint32_t level_share(const struct builder *b, const struct draft *d)
{
    const uint32_t capacity = page_capacity(b, d->level), half = (d->size + 1) / 2;
    uint32_t size = 0;

    if (d->size <= capacity)
        return d->size;
    if (d->level > 0)
        return half < capacity ? half : capacity;
    while (size < half) {
        const struct tree_item item = tree_item_get(d->bytes + size);
        if (size + tree_item_size(&item) > capacity)
            break;
        size += tree_item_size(&item);
    }
    return size;
}

/* The front of a level becomes a page of the level above. */
static int level_emit(struct builder *b, struct draft *d)
{
    if (d->level == TREE_HEIGHT_MAX)
        return -EFBIG;

    const struct branch branch = {.pointer.level = d->level, .draft = draft_make(d->level)};
    draft_move(branch.draft, d, level_share(b, d));
    branch.draft->merged = branch.draft->size;
    d->merged = d->size;
    level_add(b, &branch);
    return 0;
}

static bool level_overflows(const struct builder *b, const struct draft *d)
{
    return d->size > 2 * page_capacity(b, d->level);
}

/* Merges the newest branch, writes the one that it encloses, and carries any overflow upwards. */
static int levels_settle(struct builder *b)
{
    int rc = 0;

    while (b->unsettled != 0 && rc == 0) {
        struct draft *d = &b->levels[b->unsettled];
        rc = draft_merge(b, d);
        if (rc < 0)
            return rc;
        b->unsettled = 0;
        if (d->size > 2)
            rc = branch_write(b, &d->branches[d->size - 2]);
        if (rc == 0 && level_overflows(b, d))
            rc = level_emit(b, d);
    }
    return rc;
}

/* Emits pages until the level has no more than `size` left. */
static int level_drain(struct builder *b, uint32_t level, uint32_t size)
{
    int rc = levels_settle(b);

    while (rc == 0 && b->levels[level].size > size) {
        rc = level_emit(b, &b->levels[level]);
        if (rc == 0)
            rc = levels_settle(b);
    }
    return rc;
}

int builder_add_item(struct builder *b, const struct tree_item *item)
{
    const int rc = level_drain(b, 0, 2 * TREE_PAYLOAD);

    if (rc == 0)
        tree_item_put(draft_extend(&b->levels[0], tree_item_size(item)), item);
    return rc;
}

int builder_add_subtree(struct builder *b, const struct tree_pointer *p)
{
    for (uint32_t level = 0; level <= p->level; level++) {
        const int rc = level_drain(b, level, 0);
        if (rc < 0)
            return rc;
    }
    level_add(b, &(struct branch){.pointer = *p});
    return 0;
}

/* ---- The root ---- */

static uint32_t branches_from(const struct builder *b, uint32_t level)
{
    uint32_t count = 0;

    for (; level <= TREE_HEIGHT_MAX; level++)
        count += b->levels[level].size;
    return count;
}

/* A root with one child gives way to it, as long as that has a mirror. */
static int root_shorten(struct builder *b, struct branch *root)
{
    while (root->pointer.level > b->tree->config.format.mirrored_from && !root->is_written &&
           branch_size(b, root) == 1) {
        const int rc = builder_open(b, root);
        struct draft *d = root->draft;
        if (rc < 0 || d->size == 0)
            return rc;
        *root = d->branches[--d->size];
        builder_free_draft(d);
    }
    return 0;
}

int builder_finish(struct builder *b, struct tree_root *root)
{
    const uint32_t mirrored_from = b->tree->config.format.mirrored_from;
    uint32_t level = 0;
    int rc = 0;

    while (rc == 0 && (level <= mirrored_from || branches_from(b, level) > 1))
        rc = level_drain(b, level++, 0);
    if (rc < 0)
        return rc;
    root->address = (struct tree_address){0};
    root->height = 0;
    if (branches_from(b, level) == 0)
        return 0;
    while (b->levels[level].size == 0)
        level++;

    struct branch *top = b->levels[level].branches;
    rc = root_shorten(b, top);
    if (rc < 0 || (top->draft != NULL && top->draft->size == 0))
        return rc;
    rc = branch_write(b, top);
    root->address = top->pointer.address;
    root->height = top->pointer.level + 1;
    return rc;
}

void builder_init(struct builder *b, struct tree *t, struct tree_update *u, struct task *task)
{
    *b = (struct builder){.tree = t, .update = u, .seek = {.wake = task, .is_background = true}};
    for (uint32_t level = 0; level <= TREE_HEIGHT_MAX; level++)
        b->levels[level].level = level;
}

void builder_deinit(struct builder *b)
{
    for (uint32_t level = 0; level <= TREE_HEIGHT_MAX; level++)
        draft_deinit(&b->levels[level]);
}
