/*
 * Updates the copy-on-write B+tree: merges a sorted stream of changes with the published tree, the
 * one that readers see. The update reads the pages that a change or known damage falls into, and
 * passes their items and all other subtrees to the builder (builder.h).
 *
 *   RUNNING --the root is built, or an error--> DRAINING --no write is left--> done()
 *
 * Changes wait in a short queue, where each prefetches and holds the pages on the path to its leaf.
 */

#include <errno.h>
#include <stdlib.h>

#include "store/tree/builder.h"

enum {
    QUEUE_MIN = TREE_BACKGROUND_READS_MAX,
    MOVES_PER_STEP = 256,
};

struct queued_change {
    struct tree *tree;
    struct task task;
    struct tree_seek seek;
    struct tree_change change;
    void *value;
};

/* An opened page of the old tree. */
struct source {
    struct draft *draft; /* NULL: none, or used up */
    uint32_t next;       /* in the unit of its size */
};

struct merge {
    struct tree *tree;
    struct tree_update *update;
    struct task task;
    struct builder builder;

    struct queued_change *queue;
    uint32_t queue_capacity, queue_first, queue_count;
    struct tree_key key_min; /* of the next change */
    bool has_all_changes, awaits_changes;

    struct tree_key *damaged;
    const struct tree_key *next_damaged;

    struct branch root;
    struct source path[TREE_HEIGHT_MAX];
    struct tree_key leaf_end;
    bool has_opened_root, is_in_leaf, is_draining;
};

/* ---- The queue ---- */

static void change_step(struct task *task)
{
    struct queued_change *q = container_of(task, struct queued_change, task);

    seek_path(q->tree, &q->seek);
}

static struct queued_change *queue_at(const struct merge *m, uint32_t index)
{
    return &m->queue[(m->queue_first + index) % m->queue_capacity];
}

static void queue_push(struct merge *m, const struct tree_change *change)
{
    const struct tree_format *f = &m->tree->config.format;
    const struct tree_item *item = &change->item;
    struct queued_change *q = queue_at(m, m->queue_count++);

    check(!tree_key_less(&item->key, &m->key_min) && tree_key_less(&item->key, &tree_key_end));
    m->key_min = tree_key_after(&item->key, TREE_KEY);
    *q = (struct queued_change){
        .tree = m->tree,
        .seek = {.from = item->key, .wake = &q->task, .is_background = true},
        .change = *change,
    };
    if (change->kind == TREE_PUT) {
        check(item->value.len <= TREE_VALUE_MAX);
        check(f->is_valid == NULL ||
              f->is_valid(f->arg, item)); /* or its whole leaf would be bad */
        if (item->value.len > 0)
            q->value =
                memcpy(mem_realloc(NULL, item->value.len), item->value.base, item->value.len);
        q->change.item.value.base = q->value;
    }
    task_init(&q->task, change_step);
    seek_path(m->tree, &q->seek);
}

static void queue_drop(struct merge *m)
{
    struct queued_change *q = queue_at(m, 0);

    task_cancel(&q->task);
    free(q->value);
    m->queue_first = (m->queue_first + 1) % m->queue_capacity;
    m->queue_count--;
}

static void queue_pop(struct merge *m)
{
    tree_cancel(m->tree, &queue_at(m, 0)->seek);
    queue_drop(m);
}

/* 0: the next change is known, or that there is none. */
static int queue_fill(struct merge *m)
{
    while (m->queue_count < m->queue_capacity && !m->has_all_changes && !m->awaits_changes) {
        struct tree_change change = {0};
        const int rc = m->update->next(m->update, &change);
        if (rc > 0)
            queue_push(m, &change);
        else if (rc == 0)
            m->has_all_changes = true;
        else if (rc == -EAGAIN)
            m->awaits_changes = true;
        else
            return rc;
    }
    return m->queue_count > 0 || m->has_all_changes ? 0 : -EAGAIN;
}

static const struct tree_change *change_before(const struct merge *m, const struct tree_key *end)
{
    const struct tree_change *change = &queue_at(m, 0)->change;

    return m->queue_count > 0 && tree_key_less(&change->item.key, end) ? change : NULL;
}

/* ---- The old tree ---- */

static void source_advance(struct source *s, uint32_t size)
{
    s->next += size;
    if (s->next < s->draft->size)
        return;
    builder_free_draft(s->draft);
    *s = (struct source){0};
}

static bool merge_must_open(const struct merge *m, const struct tree_key *end)
{
    return m->update->rewrites_all || change_before(m, end) != NULL ||
           tree_key_less(m->next_damaged, end);
}

static void merge_enter_leaf(struct merge *m, const struct tree_key *end)
{
    m->is_in_leaf = true;
    m->leaf_end = *end;
    while (tree_key_less(m->next_damaged, end))
        m->next_damaged++;
}

/* A bad page of any level counts as an empty leaf. */
static int merge_open(struct merge *m, struct branch *branch)
{
    const int rc = builder_open(&m->builder, branch);
    struct draft *d = branch->draft;

    if (rc < 0)
        return rc;
    branch->draft = NULL;
    if (d->level == 0 || d->size == 0)
        merge_enter_leaf(m, &branch->pointer.end);
    check(m->path[d->level].draft == NULL);
    m->path[d->level].draft = d;
    source_advance(&m->path[d->level], 0);
    return 0;
}

/* Without changes to announce them, the leaves of a full rewrite are read ahead from their parent. */
static void merge_read_ahead(struct merge *m, const struct source *s)
{
    const uint32_t end = s->next + frames_ahead_max(m->tree);

    for (uint32_t i = s->next; i < end && i < s->draft->size; i++)
        frame_read_ahead(m->tree, &s->draft->branches[i].pointer);
}

/* ---- Moves: each returns 0 after some progress ---- */

static int merge_root(struct merge *m)
{
    int rc = 0;

    if (!merge_must_open(m, &tree_key_end))
        m->is_draining = true;
    else if (m->tree->root.height == 0)
        merge_enter_leaf(m, &tree_key_end);
    else
        rc = merge_open(m, &m->root);
    m->has_opened_root = rc == 0;
    return rc;
}

static int merge_branch(struct merge *m, struct source *s)
{
    struct branch *branch = &s->draft->branches[s->next];
    const int rc = merge_must_open(m, &branch->pointer.end)
                       ? merge_open(m, branch)
                       : builder_add_subtree(&m->builder, &branch->pointer);

    if (rc == 0)
        source_advance(s, 1);
    else if (rc == -EAGAIN && m->update->rewrites_all && s->draft->level == 1)
        merge_read_ahead(m, s);
    return rc;
}

static int merge_item(struct merge *m)
{
    const struct tree_change *change = change_before(m, &m->leaf_end);
    struct source *leaf = &m->path[0];
    struct tree_item old = {.key = tree_key_end};
    int rc = 0;

    if (leaf->draft != NULL)
        old = tree_item_get(leaf->draft->bytes + leaf->next);
    if (leaf->draft != NULL && (change == NULL || tree_key_less(&old.key, &change->item.key))) {
        rc = builder_add_item(&m->builder, &old);
        if (rc == 0)
            source_advance(leaf, tree_item_size(&old));
        return rc;
    }
    if (change == NULL) {
        m->is_in_leaf = false;
        return 0;
    }
    if (change->kind == TREE_PUT)
        rc = builder_add_item(&m->builder, &change->item);
    if (rc < 0)
        return rc;
    if (leaf->draft != NULL && change->kind != TREE_TOUCH &&
        tree_key_compare(&old.key, &change->item.key) == 0)
        source_advance(leaf, tree_item_size(&old));
    queue_pop(m);
    m->update->applied++;
    return 0;
}

static int merge_move(struct merge *m)
{
    int rc = m->tree->config.cache->status.has_failed ? -EIO : queue_fill(m);

    if (rc < 0)
        return rc;
    if (m->tree->writes >= TREE_WRITES_MAX)
        return -EAGAIN;
    if (!m->has_opened_root)
        return merge_root(m);
    if (m->is_in_leaf)
        return merge_item(m);
    for (uint32_t level = 1; level < TREE_HEIGHT_MAX; level++) {
        if (m->path[level].draft != NULL)
            return merge_branch(m, &m->path[level]);
    }
    check(m->queue_count == 0 && m->has_all_changes);
    rc = builder_finish(&m->builder, &m->update->root);
    m->is_draining = rc == 0;
    return rc;
}

/* ---- The operation ---- */

static void merge_run(struct merge *m)
{
    int rc = 0;

    m->awaits_changes = false;
    for (uint32_t i = 0; i < MOVES_PER_STEP && rc == 0 && !m->is_draining; i++)
        rc = merge_move(m);
    if (rc == 0) {
        tree_wake(m->tree, &m->task);
    } else if (rc != -EAGAIN) {
        m->update->result = rc;
        m->is_draining = true;
    }
}

static void merge_finish(struct merge *m)
{
    struct tree_update *u = m->update;
    struct tree *t = m->tree;

    while (m->queue_count > 0)
        queue_pop(m);
    tree_cancel(t, &m->builder.seek);
    tree_update_free(t);
    if (t->config.cache->status.has_failed)
        u->result = -EIO;
    t->has_next_root = u->result == 0;
    t->next_root = u->root;
    u->done(u);
}

static void merge_step(struct task *task)
{
    struct merge *m = container_of(task, struct merge, task);

    if (!m->is_draining)
        merge_run(m);
    if (m->is_draining && m->tree->writes == 0)
        merge_finish(m);
}

void tree_update_start(struct tree *t, struct tree_update *u)
{
    struct merge *m = mem_zalloc(sizeof(*m));
    const uint32_t ahead = frames_ahead_max(t);

    check(t->merge == NULL && t->writes == 0);
    tree_forget_update(t);
    t->merge = m;
    m->tree = t;
    m->update = u;
    task_init(&m->task, merge_step);
    builder_init(&m->builder, t, u, &m->task);
    m->queue_capacity = ahead > QUEUE_MIN ? ahead : QUEUE_MIN;
    m->queue = mem_zalloc(m->queue_capacity * sizeof(*m->queue));
    m->next_damaged = m->damaged = damage_take_on(t);
    if (t->root.height > 0)
        m->root.pointer = tree_root_pointer(t);
    u->root = t->root;
    u->applied = 0;
    u->result = 0;
    tree_wake(t, &m->task);
}

void tree_update_resume(struct tree *t)
{
    if (t->merge != NULL)
        tree_wake(t, &t->merge->task);
}

void tree_update_free(struct tree *t)
{
    struct merge *m = t->merge;

    if (m == NULL)
        return;
    while (m->queue_count > 0)
        queue_drop(m);
    for (uint32_t level = 0; level < TREE_HEIGHT_MAX; level++)
        builder_free_draft(m->path[level].draft);
    builder_deinit(&m->builder);
    task_cancel(&m->task);
    free(m->damaged);
    free(m->queue);
    free(m);
    t->merge = NULL;
}
