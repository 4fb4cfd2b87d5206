#include "backup/repo/cursor.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/pool.h"

int cursor_init(struct index_cursor *c, struct backup_repo *r, const struct backup_index *index,
                uint64_t from, uint64_t end, struct problem *p)
{
    static const struct backup_index empty;

    index = index != NULL ? index : &empty;
    *c = (struct index_cursor){.repo = r, .depth = 1, .from = from, .end = end};
    c->frames = mem_realloc(NULL, (lesser(index->root[0], PAGE_LEVELS) + 1) * sizeof(*c->frames));
    c->frames->at = 0;
    c->frames->limit = BACKUP_KEY_END;
    if (!index_page_of_root(index, &c->frames->page))
        return backup_fail(p, BACKUP_DAMAGED, "the root of an index is not valid");
    return 0;
}

void cursor_deinit(struct index_cursor *c)
{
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

int cursor_enter(struct index_cursor *c, struct problem *p)
{
    struct cursor_frame *below = &c->frames[c->depth];

    check(cursor_entry(c) != NULL && cursor_level(c) > 0);
    if (index_page_load(c->repo, cursor_entry(c), cursor_level(c) - 1, &below->page, p) < 0)
        return -1;
    below->at = 0;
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
