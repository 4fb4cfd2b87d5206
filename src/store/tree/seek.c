/*
 * Searches of the B+tree (*seeks*): for the next item, the newest item, or the next page.
 *
 * Each call descends from the root. A seek that has to wait for a read holds the pages on its path
 * in the cache, and records how far it has come. So every read is progress, however small the cache
 * is.
 */

#include <errno.h>

#include "store/tree/internal.h"

enum { SEEK_PAGES_MAX = 128 }; /* of one call; then other tasks get a turn */
enum { PREFETCH_STRIDE = 8 };  /* keys */

/* ---- Waiting and holding ---- */

static void seek_rewind(struct tree_seek *seek)
{
    struct tree_seek_state *state = &seek->state;

    state->from = state->at = seek->from;
    state->end = seek->end;
    state->has_best = seek->has_bad_pages = false;
    memset(state->child, 0, sizeof(state->child));
}

static void seek_release(struct tree_seek *seek)
{
    list_remove(&seek->state.in_frame);
    for (uint32_t level = 0; level < TREE_HEIGHT_MAX; level++) {
        if (seek->state.held[level] != NULL)
            frame_release(seek->state.held[level], seek);
        seek->state.held[level] = NULL;
    }
}

static void seek_begin(struct tree *t, struct tree_seek *seek)
{
    struct tree_seek_state *state = &seek->state;

    check(seek->is_blocking || seek->wake != NULL);
    state->pages = 0;
    if (state->is_active) {
        list_remove(&state->in_frame);
        if (tree_key_compare(&state->from, &seek->from) == 0 &&
            tree_key_compare(&state->end, &seek->end) == 0)
            return;
    } else {
        state->is_active = true;
        list_init(&state->in_frame);
        list_init(&state->in_tree);
        list_push(&t->seeks, &state->in_tree);
    }
    seek_rewind(seek);
}

void tree_cancel(struct tree *t, struct tree_seek *seek)
{
    struct tree_seek_state *state = &seek->state;

    if (!state->is_active)
        return;
    seek_release(seek);
    list_remove(&state->in_tree);
    if (state->is_restarted && --t->restarted_seeks == 0)
        tree_wake(t, t->config.owner);
    state->is_active = state->is_waiting = state->is_restarted = false;
}

static int seek_end(struct tree *t, struct tree_seek *seek, int result)
{
    struct tree_cache_status *status = &t->config.cache->status;

    if (result == -EAGAIN) {
        seek->state.is_waiting = true;
        return result;
    }
    if (seek->state.is_waiting)
        status->misses_total++;
    else
        status->hits_total++;
    tree_cancel(t, seek);
    return result;
}

void seeks_restart(struct tree *t)
{
    list_for_each (l, &t->seeks) {
        struct tree_seek *seek = container_of(l, struct tree_seek, state.in_tree);
        seek_release(seek);
        seek_rewind(seek);
        if (!seek->is_background && !seek->state.is_restarted) {
            seek->state.is_restarted = true;
            t->restarted_seeks++;
        }
        tree_wake(t, seek->wake);
    }
}

bool tree_may_publish(const struct tree *t)
{
    return t->restarted_seeks == 0;
}

static int page_check(const struct tree *t, const struct tree_pointer *p)
{
    return t->config.cache->status.has_failed ? -EIO : damage_check(t, &p->address);
}

static int seek_fetch(struct tree *t, struct tree_seek *seek, const struct tree_pointer *p,
                      const struct tree_page **out)
{
    const int rc = page_check(t, p);

    if (rc < 0)
        return rc;
    if (!seek->is_blocking && ++seek->state.pages > SEEK_PAGES_MAX) {
        tree_wake(t, seek->wake);
        return -EAGAIN;
    }

    struct tree_frame *f = frame_hold(t, p, seek);
    if (seek->state.held[p->level] != NULL)
        frame_release(seek->state.held[p->level], seek);
    seek->state.held[p->level] = f;
    if (f->state == FRAME_QUEUED || f->state == FRAME_BUSY) {
        list_push(&f->waiters, &seek->state.in_frame);
        return -EAGAIN;
    }
    if (f->state == FRAME_STALE)
        return t->config.cache->status.has_failed ? -EIO : -EBADMSG;
    if (p->level == 1) { /* too many for the CPU's caches: overlap the misses of the search */
        for (uint32_t i = 0; i < f->page.count; i += PREFETCH_STRIDE)
            __builtin_prefetch(tree_page_key(&f->page, i));
    }
    if (!tree_page_fits(&f->page, p)) {
        damage_note(t, p, TREE_BAD);
        return -EBADMSG;
    }
    *out = &f->page;
    return 0;
}

int seek_page(struct tree *t, struct tree_seek *seek, const struct tree_pointer *p,
              const struct tree_page **out)
{
    seek_begin(t, seek);
    return seek_fetch(t, seek, p, out);
}

void seek_path(struct tree *t, struct tree_seek *seek)
{
    const struct tree_page *page = NULL;

    if (t->root.height == 0)
        return;
    seek_begin(t, seek);

    struct tree_pointer p = tree_root_pointer(t);
    while (seek_fetch(t, seek, &p, &page) == 0 && p.level > 0)
        p = tree_page_pointer(page, tree_page_search(page, &seek->from), &p.end);
}

/* ---- Filters ---- */

static bool seek_is_empty(const struct tree *t, const struct tree_seek *seek)
{
    return t->root.height == 0 || !tree_key_less(&seek->from, &seek->end);
}

static bool seek_reaches(const struct tree_seek *seek, const struct tree_page *page, uint32_t index)
{
    return index < page->count && tree_key_less(tree_page_key(page, index), &seek->end);
}

/* Does the item match, or may something below the pointer? */
static bool seek_wants(const struct tree *t, struct tree_seek *seek, const struct tree_page *page,
                       uint32_t index)
{
    const struct tree_summary summary = tree_page_summary(page, &t->config.format, index);

    if (summary.newest < seek->version_min || (seek->wants_tombstones && !summary.has_tombstones))
        return false;
    if (page->level > 0 || seek->accepts == NULL)
        return true;

    const struct tree_item item = tree_page_item(page, index);
    return seek->accepts(seek, &item);
}

static void seek_read_ahead(struct tree *t, struct tree_seek *seek, const struct tree_pointer *p,
                            const struct tree_page *page, uint32_t index)
{
    const uint32_t limit = frames_ahead_max(t);
    uint32_t left = seek->read_ahead < limit ? seek->read_ahead : limit;

    for (; left > 0 && seek_reaches(seek, page, index); index++) {
        if (!seek_wants(t, seek, page, index))
            continue;
        const struct tree_pointer child = tree_page_pointer(page, index, &p->end);
        frame_read_ahead(t, &child);
        left--;
    }
}

/* ---- The next item ---- */

static int next_below(struct tree *t, struct tree_seek *seek, const struct tree_pointer *p,
                      struct tree_item *out)
{
    const struct tree_page *page = NULL;
    int rc = seek_fetch(t, seek, p, &page);

    if (rc == -EBADMSG) {
        *out = (struct tree_item){.key = tree_key_less(&seek->from, &p->first) ? p->first
                                                                               : seek->from};
        seek->from = tree_key_less(&p->end, &seek->end) ? p->end : seek->end;
    }
    if (rc < 0)
        return rc == -ENOENT ? 0 : rc;
    for (uint32_t i = tree_page_search(page, &seek->state.at); seek_reaches(seek, page, i); i++) {
        if (!seek_wants(t, seek, page, i))
            continue;
        if (p->level == 0) {
            *out = tree_page_item(page, i);
            seek->from = tree_key_after(&out->key, TREE_KEY);
            seek->is_at_last = !tree_key_less(
                i + 1 < page->count ? tree_page_key(page, i + 1) : &p->end, &seek->end);
            return 1;
        }
        const struct tree_pointer child = tree_page_pointer(page, i, &p->end);
        rc = next_below(t, seek, &child, out);
        if (rc == -EAGAIN && child.level == 0)
            seek_read_ahead(t, seek, p, page, i + 1);
        if (rc != 0)
            return rc;
        seek->state.at = child.end;
    }
    return 0;
}

int tree_next(struct tree *t, struct tree_seek *seek, struct tree_item *out)
{
    if (seek_is_empty(t, seek))
        return seek_end(t, seek, 0);

    const struct tree_pointer root = tree_root_pointer(t);
    seek_begin(t, seek);
    return seek_end(t, seek, next_below(t, seek, &root, out));
}

/* ---- The newest item: branch and bound ---- */

static void newest_in_leaf(struct tree *t, struct tree_seek *seek, const struct tree_page *page,
                           uint64_t version_max)
{
    struct tree_seek_state *state = &seek->state;

    for (uint32_t i = tree_page_search(page, &seek->from); seek_reaches(seek, page, i); i++) {
        const uint64_t version = tree_page_summary(page, &t->config.format, i).newest;
        if (version > version_max || (state->has_best && version <= state->best) ||
            !seek_wants(t, seek, page, i))
            continue;
        state->has_best = true;
        state->best = version;
        state->at = *tree_page_key(page, i);
    }
}

/* A child that exceeds the limit says nothing about its other items. It comes last, when a good bound
 * spares most of its pages. */
static uint64_t newest_rank(uint64_t version, uint64_t version_max)
{
    return version <= version_max ? version : 0;
}

/* Children are visited by falling rank, then by position. They count from 1 here; 0 is none. */
static uint8_t newest_next_child(struct tree *t, struct tree_seek *seek,
                                 const struct tree_page *page, uint32_t last, uint64_t version_max)
{
    const struct tree_format *f = &t->config.format;
    const struct tree_seek_state *state = &seek->state;
    const uint64_t last_rank =
        last == 0 ? UINT64_MAX
                  : newest_rank(tree_page_summary(page, f, last - 1).newest, version_max);
    uint64_t next_rank = 0;
    uint32_t next = 0;

    for (uint32_t i = tree_page_search(page, &seek->from); seek_reaches(seek, page, i); i++) {
        const uint64_t version = tree_page_summary(page, f, i).newest;
        const uint64_t rank = newest_rank(version, version_max);
        const bool is_visited = rank > last_rank || (rank == last_rank && i < last);
        const bool is_beaten =
            state->has_best && (state->best >= version || state->best == version_max);
        if (!is_visited && !is_beaten && (next == 0 || rank > next_rank) &&
            seek_wants(t, seek, page, i)) {
            next_rank = rank;
            next = i + 1;
        }
    }
    return (uint8_t)next;
}

static int newest_below(struct tree *t, struct tree_seek *seek, const struct tree_pointer *p,
                        uint64_t version_max)
{
    struct tree_seek_state *state = &seek->state;
    uint8_t *current = &state->child[p->level];
    const struct tree_page *page = NULL;
    int rc = seek_fetch(t, seek, p, &page);

    seek->has_bad_pages |= rc == -EBADMSG;
    if (rc < 0)
        return rc == -EBADMSG || rc == -ENOENT ? 0 : rc;
    if (p->level == 0) {
        newest_in_leaf(t, seek, page, version_max);
        return 0;
    }
    if (*current == 0)
        *current = newest_next_child(t, seek, page, 0, version_max);
    for (; *current != 0; *current = newest_next_child(t, seek, page, *current, version_max)) {
        const struct tree_pointer child = tree_page_pointer(page, *current - 1u, &p->end);
        rc = newest_below(t, seek, &child, version_max);
        if (rc < 0)
            return rc;
        memset(state->child, 0, p->level);
    }
    return 0;
}

int tree_newest(struct tree *t, struct tree_seek *seek, uint64_t version_max, struct tree_key *key,
                uint64_t *version)
{
    seek_begin(t, seek);
    if (seek_is_empty(t, seek) || version_max < seek->version_min)
        return seek_end(t, seek, 0);

    const struct tree_pointer root = tree_root_pointer(t);
    const int rc = newest_below(t, seek, &root, version_max);
    if (rc < 0 || !seek->state.has_best)
        return seek_end(t, seek, rc);
    *key = seek->state.at;
    *version = seek->state.best;
    return seek_end(t, seek, 1);
}

/* ---- The next page ---- */

/* The position is `from`, and the level of the last inner page that was returned on the way there. */
static int walk_below(struct tree *t, struct tree_seek *seek, const struct tree_pointer *p,
                      struct tree_pointer *out, const struct tree_page **out_page)
{
    const uint32_t lowest_read = seek->skips_leaves ? 1 : 0, walked = seek->state.walked;
    const struct tree_page *page = NULL;
    int rc = p->level < lowest_read ? page_check(t, p) : seek_fetch(t, seek, p, &page);

    if (rc == -EAGAIN || rc == -EIO)
        return rc;
    *out = *p;
    *out_page = page;
    if (page == NULL || p->level == 0) {
        seek->from = p->end;
        seek->state.walked = 0;
        seek->wants_path = false;
        return rc < 0 ? -EBADMSG : 1;
    }
    if ((walked == 0 || p->level < walked) &&
        (seek->wants_path || !tree_key_less(&p->first, &seek->from))) {
        seek->state.walked = (uint8_t)p->level;
        return 1;
    }

    const uint32_t index = tree_page_search(page, &seek->from);
    if (!seek_reaches(seek, page, index)) {
        seek->from = seek->end;
        seek->state.walked = 0;
        return 0;
    }
    const struct tree_pointer child = tree_page_pointer(page, index, &p->end);
    rc = walk_below(t, seek, &child, out, out_page);
    if (rc == -EAGAIN && child.level == lowest_read)
        seek_read_ahead(t, seek, p, page, index + 1);
    return rc;
}

int tree_next_page(struct tree *t, struct tree_seek *seek, struct tree_pointer *out,
                   const struct tree_page **page)
{
    if (seek_is_empty(t, seek))
        return seek_end(t, seek, 0);

    const struct tree_pointer root = tree_root_pointer(t);
    seek_begin(t, seek);
    return seek_end(t, seek, walk_below(t, seek, &root, out, page));
}
