#include "backup/repo/cursor.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/pool.h"

/* Each subtree of a streak adds so many pages to those that are downloaded ahead. */
enum { AHEAD_GROWTH = 8, AHEAD_MAX = 24 };

int cursor_init(struct index_cursor *c, struct backup_repo *r, const struct backup_index *index,
                uint64_t from, uint64_t end, struct problem *p)
{
    static const struct backup_index empty;

    index = index != NULL ? index : &empty;
    *c = (struct index_cursor){.repo = r, .depth = 1, .from = from, .end = end};
    c->frames = mem_realloc(NULL, (lesser(index->root[0], PAGE_LEVELS) + 1) * sizeof(*c->frames));
    c->frames->at = c->frames->streak = c->frames->streak_end = 0;
    c->frames->limit = BACKUP_KEY_END;
    if (!index_page_of_root(index, &c->frames->page))
        return backup_fail(p, BACKUP_DAMAGED, "the root of an index is not valid");
    return 0;
}

void cursor_deinit(struct index_cursor *c)
{
    if (c->frames != NULL)
        index_page_settle(c->repo, c);
    free(c->frames);
    c->frames = NULL;
}

const struct page_entry *cursor_entry(const struct index_cursor *c)
{
    const struct cursor_frame *f = cursor_frame(c);

    return f->at < f->page.count ? &f->page.entries[f->at] : NULL;
}

uint64_t cursor_limit(const struct index_cursor *c)
{
    const struct cursor_frame *f = cursor_frame(c);

    return f->at + 1 < f->page.count ? f->page.entries[f->at + 1].key : f->limit;
}

void cursor_skip(struct index_cursor *c)
{
    check(cursor_entry(c) != NULL);
    cursor_frame(c)->at++;
}

static void read_ahead(struct index_cursor *c)
{
    struct cursor_frame *f = cursor_frame(c);

    f->streak = f->at == f->streak_end ? f->streak : 0;
    f->streak_end = f->at + 1;
    const uint64_t ahead = lesser((uint64_t)f->streak++ * AHEAD_GROWTH, AHEAD_MAX);
    for (uint32_t i = f->at; i <= f->at + ahead && i < f->page.count; i++) {
        if (f->page.entries[i].key < c->end)
            index_page_prefetch(c->repo, &f->page.entries[i], c);
    }
}

int cursor_enter(struct index_cursor *c, struct problem *p)
{
    struct cursor_frame *below = &c->frames[c->depth];

    check(cursor_entry(c) != NULL && cursor_level(c) > 0);
    read_ahead(c);
    if (index_page_load(c->repo, cursor_entry(c), cursor_level(c) - 1, &below->page, p) < 0)
        return -1;
    below->at = below->streak = below->streak_end = 0;
    below->limit = cursor_limit(c);
    c->depth++;
    return 0;
}

void cursor_leave(struct index_cursor *c)
{
    check(c->depth > 1);
    c->depth--;
}

const struct page_entry *cursor_peek(struct index_cursor *c)
{
    while (c->from < c->end) {
        const struct page_entry *e = cursor_entry(c);
        if (e != NULL && e->last >= c->from)
            return e->key < c->end ? e : NULL;
        if (e == NULL && c->depth == 1)
            break;
        if (e == NULL)
            cursor_leave(c);
        cursor_skip(c);
    }
    return NULL;
}
