/*
 * A cursor is a position in an object's index, a B+ tree (page.h): the path from the root to an
 * entry of any level. The caller decides for each subtree whether to skip it or to enter it, so
 * pages that are not needed are not downloaded. Only a caller that enters one subtree after another
 * makes the cursor download the next ones ahead of time.
 */

#ifndef BACKUP_REPO_CURSOR_H
#define BACKUP_REPO_CURSOR_H

#include "backup/repo/page.h"

struct cursor_frame {
    struct index_page page;
    uint32_t at;                 /* the current entry; page.count: past the last */
    uint64_t limit;              /* where the next page of this level begins, or BACKUP_KEY_END */
    uint32_t streak, streak_end; /* so many entries in a row were entered, up to before that one */
};

struct index_cursor {
    struct backup_repo *repo;
    struct cursor_frame *frames; /* the root's first */
    uint32_t depth;
    uint64_t from, end; /* for cursor_peek(); `from` may be raised at any time */
};

/* A NULL index is empty. The cursor needs cursor_deinit() even if it fails. */
int cursor_init(struct index_cursor *c, struct backup_repo *r, const struct backup_index *index,
                uint64_t from, uint64_t end, struct problem *p);
void cursor_deinit(struct index_cursor *c); /* also if it is all zeros */

static inline struct cursor_frame *cursor_frame(const struct index_cursor *c)
{
    return &c->frames[c->depth - 1];
}

static inline uint32_t cursor_level(const struct index_cursor *c)
{
    return cursor_frame(c)->page.level;
}

/* The current entry; NULL: the page has no more. */
const struct page_entry *cursor_entry(const struct index_cursor *c);

/* Where the entry after the current one begins. */
uint64_t cursor_limit(const struct index_cursor *c);

void cursor_skip(struct index_cursor *c);

/* Goes to the first entry of the page below. After a failure the cursor has not moved. */
int cursor_enter(struct index_cursor *c, struct problem *p);

/* Goes back to the entry that was entered. */
void cursor_leave(struct index_cursor *c);

/* Moves on to the first entry that has keys from `from` to before `end`; NULL: there is none. */
const struct page_entry *cursor_peek(struct index_cursor *c);

#endif /* BACKUP_REPO_CURSOR_H */
