/*
 * Builds a new B+tree from left to right, out of items and of unchanged subtrees of the old tree.
 *
 * Each level collects up to two pages' worth, so that a long run of items fills its pages and a
 * short one splits evenly. Adjacent siblings that fit into one page are merged, which bounds the
 * tree's size and makes siblings of their children. So a page stays in memory, as a *draft*, until
 * it has a sibling on each side.
 *
 * Calls return 0, -EAGAIN (repeat it when the task runs), or an error that ends the update.
 */

#ifndef STORE_TREE_BUILDER_H
#define STORE_TREE_BUILDER_H

#include "store/tree/internal.h"

struct branch {
    struct tree_pointer pointer; /* of a draft, only the level counts */
    struct draft *draft;         /* NULL: it is on the device */
    bool is_written;             /* by this update */
};

/* The contents of a page, or of up to three while a level collects them. */
struct draft {
    uint32_t level;
    uint32_t size;     /* bytes of a leaf; otherwise branches */
    uint32_t capacity; /* likewise */
    uint32_t merged;   /* so many branches need no more merging */
    union {
        uint8_t *bytes;
        struct branch *branches;
    };
};

struct builder {
    struct tree *tree;
    struct tree_update *update;
    struct tree_seek seek;
    struct draft levels[TREE_HEIGHT_MAX + 1];
    uint32_t unsettled; /* the level that has just gained a branch; 0: none */
};

void builder_init(struct builder *b, struct tree *t, struct tree_update *u, struct task *task);
void builder_deinit(struct builder *b);

/* Reads and retires a page of the old tree, and gives the branch a draft: an empty one if the page is bad. */
int builder_open(struct builder *b, struct branch *branch);
void builder_free_draft(struct draft *d);

int builder_add_item(struct builder *b, const struct tree_item *item);
int builder_add_subtree(struct builder *b, const struct tree_pointer *p);
/* Starts the last writes, and sets the root's address and height. */
int builder_finish(struct builder *b, struct tree_root *root);

#endif /* STORE_TREE_BUILDER_H */
