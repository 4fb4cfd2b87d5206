#include "store/paged/cache.h"
#include "store/paged/checkpoint.h"

#include <errno.h>
#include <stdlib.h>

#include "base/state.h"
#include "store/index/lookup.h"
#include "store/paged/key.h"
#include "store/paged/lane_count.h"
#include "store/paged/pages.h"

enum {
    /* The first one copies the objects that were being written at its cut, and the second freezes them. */
    FUTILE_AFTER = 2,
    POLL_NS = 2 * 1000 * 1000,
};

static const uint32_t checkpoint_moves[] = {
    [CHECKPOINT_IDLE] = TO(CHECKPOINT_FREEZING),
    [CHECKPOINT_FREEZING] = TO(CHECKPOINT_OBJECTS),
    [CHECKPOINT_OBJECTS] = TO(CHECKPOINT_SPACE),
    [CHECKPOINT_SPACE] = TO(CHECKPOINT_CATALOG),
    [CHECKPOINT_CATALOG] = TO(CHECKPOINT_PAGE),
    [CHECKPOINT_PAGE] = TO(CHECKPOINT_PAGE) | TO(CHECKPOINT_FLUSHING),
    [CHECKPOINT_FLUSHING] = TO(CHECKPOINT_RELEASING),
    [CHECKPOINT_RELEASING] = TO(CHECKPOINT_IDLE),
};

static void checkpoint_move(struct checkpoint *c, enum checkpoint_state next)
{
    check(state_may_move(checkpoint_moves, c->state, next) && !c->is_waiting && !c->has_copies);
    check((c->cut == 0) == (next == CHECKPOINT_RELEASING || next == CHECKPOINT_IDLE));

    c->state = next;
    c->work_done = 0;
    c->is_waiting = next >= CHECKPOINT_OBJECTS && next <= CHECKPOINT_FLUSHING;
}

static void checkpoint_on_timer(struct loop_timer *t)
{
    store_wake(container_of(t, struct store, checkpoint.timer));
}

/* A timer, unlike a wake-up, lets the loop poll for I/O first. */
static void checkpoint_yield(struct store *s, uint64_t ns)
{
    if (ns == 0 || !loop_timer_is_running(&s->checkpoint.timer))
        loop_timer_start(s->loop, &s->checkpoint.timer, loop_now(s->loop) + ns);
}

void checkpoint_init(struct checkpoint *c)
{
    loop_timer_init(&c->timer, checkpoint_on_timer);
    c->page = mem_alloc_aligned(TREE_PAGE, STORE_BLOCK);
}

void checkpoint_deinit(struct store *s)
{
    free(s->checkpoint.page);
}

void checkpoint_want(struct store *s)
{
    s->checkpoint.is_wanted = true;
    store_wake(s);
}

void checkpoint_retry(struct store *s)
{
    if (s->checkpoint.has_stranded)
        checkpoint_want(s);
}

bool checkpoint_is_idle(const struct store *s)
{
    return s->checkpoint.state == CHECKPOINT_IDLE && !s->checkpoint.is_wanted;
}

bool checkpoint_is_releasing(const struct store *s)
{
    return s->checkpoint.state == CHECKPOINT_RELEASING;
}

void checkpoint_hold_tail(struct store *s, uint64_t block)
{
    if (s->checkpoint.held == 0)
        s->checkpoint.held = block;
}

void checkpoint_copied(struct store *s, uint32_t bytes)
{
    struct checkpoint *c = &s->checkpoint;

    c->uncopied_bytes -= bytes < c->uncopied_bytes ? bytes : c->uncopied_bytes;
}

bool checkpoint_is_futile(const struct store *s)
{
    const struct checkpoint *c = &s->checkpoint;

    return checkpoint_is_idle(s) && c->futile >= FUTILE_AFTER &&
           s->retained_bytes >= c->retained_bytes;
}

double checkpoint_progress(const struct store *s)
{
    static const struct {
        double begin, share;
    } phases[] = {
        [CHECKPOINT_FREEZING] = {0.03, 0.10},  [CHECKPOINT_OBJECTS] = {0.13, 0.60},
        [CHECKPOINT_SPACE] = {0.73, 0.14},     [CHECKPOINT_CATALOG] = {0.87, 0.02},
        [CHECKPOINT_PAGE] = {0.90, 0},         [CHECKPOINT_FLUSHING] = {0.92, 0},
        [CHECKPOINT_RELEASING] = {0.93, 0.07},
    };
    const struct checkpoint *c = &s->checkpoint;
    double part = c->work_done < c->work_total ? (double)c->work_done / (double)c->work_total : 1;

    check(c->state != CHECKPOINT_IDLE);
    if (c->state == CHECKPOINT_SPACE)
        part = space_update_progress(s);
    return phases[c->state].begin + phases[c->state].share * part;
}

/* ---- A rebuild (T13). The published charge is corrected by as much as the live one. ---- */

static void checkpoint_set_charge(struct store *s, uint64_t charge)
{
    s->checkpoint.roots[TREE_OBJECTS].charge += charge - s->charge;
    s->charge = charge;
}

void checkpoint_recount_begin(struct store *s)
{
    uint64_t charge = 0;

    for (const struct object *o = object_at(s, s->age_first); o != NULL;
         o = object_at(s, o->age_next)) {
        const struct work *x = object_work(s, o);
        charge += object_needs_entry(o) ? object_charge(o) : 0;
        charge += x != NULL && x->prepared != NULL ? prepared_charge(x->prepared) : 0;
    }
    checkpoint_set_charge(s, charge);
    changes_restore_begin(s);
    usage_recount_begin(s);
}

void checkpoint_recount(struct store *s, const struct tree_item *item)
{
    const struct store_id id = key_id(&item->key);
    uint32_t first = 0, end = 0, blocks = 0;
    struct layout l;

    if (key_kind(&item->key) != KEY_ENTRY)
        return;
    changes_restore_marker(s, &item->key);
    if (index_hides(s, &id))
        return;
    const struct entry e = entry_decode(item->value, &l);
    for (uint32_t b = 0; b < l.count; b++) {
        if (l.slots[b] == 0)
            continue;
        first = blocks++ == 0 ? b : first;
        end = b + 1;
    }
    checkpoint_set_charge(s, s->charge + entry_charge(blocks, end - first));
    usage_recount(s, &id, lane_sum_of_entry(&id, &e, &l), usage_kind_of(e.deleted, e.version));
}

/* ---- The cut ---- */

void checkpoint_begin(struct store *s)
{
    struct checkpoint *c = &s->checkpoint;

    checkpoint_move(c, CHECKPOINT_FREEZING);
    c->held = 0;
    c->uncopied_bytes = s->ring_bytes;
    c->has_stranded = false;
    c->work_total = s->objects.count + s->changes.taken.count;
    changes_cut(s);
    budget_cut(s);
}

static inline bool checkpoint_is_due(const struct store *s)
{
    const bool is_blocked = s->deferred_blocked || s->notes_blocked;

    return s->checkpoint.is_wanted || s->budget.is_spent || s->tail_durable <= s->clean_past ||
           (is_blocked && !checkpoint_is_futile(s));
}

/* With the queue empty, every write after the cut has reserved space for a full record (T3). */
static void checkpoint_cut(struct store *s)
{
    struct checkpoint *c = &s->checkpoint;

    check(list_empty(&s->queue) && s->durable_said >= c->published);
    clean_abandon(s);
    c->cut = s->head + 1;
    c->keeps_objects = s->is_unmigrated || (!c->is_wanted && !s->deferred_blocked &&
                                            !s->notes_blocked && budget_may_keep_objects(s));
    c->is_wanted = false;
    c->futile = s->deferred_blocked || s->notes_blocked ? c->futile + 1 : 0;
    c->retained_bytes = s->retained_bytes;
    checkpoint_begin(s);
    store_wake(s);
}

/* ---- Freezing ---- */

static bool object_fits_into_tree(struct store *s, const struct object *o)
{
    const uint64_t charge =
        s->checkpoint.roots[TREE_OBJECTS].charge + s->changes.charge + object_charge(o);

    return placement_matches(s, o) &&
           (charge <= pages_charge_max(s) || MUTANT(store_paged_tree_exceeds_quota));
}

/* No record of it is queued or in flight. True: it is frozen. False: it waits for its copy. */
static bool checkpoint_freeze_or_copy(struct store *s, struct object *o)
{
    struct work *x = object_work_make(s, o);

    if (MUTANT(store_paged_freeze_dedups))
        dedup_drop_above(s, o, 0, true);
    o->is_stranded = !o->trimmed && !object_fits_into_tree(s, o);
    if (!s->checkpoint.keeps_objects && !o->is_stranded && !o->trimmed && x->prepared == NULL &&
        dedups_applied(x) == 0 && (!x->is_linked || MUTANT(store_share_paged_freeze_linked))) {
        changes_freeze(s, o);
        return true;
    }
    s->checkpoint.has_stranded |= o->is_stranded;
    object_account_retained(s, o, x);
    list_push(&s->wanted, &x->in_wanted);
    return false;
}

/*
 * Goes through the oldest objects; those that are frozen or copied leave that end of the list. Copies wait for
 * a full group or the last one, since the reserve allows for few partly filled blocks. True: nothing is left.
 */
static bool checkpoint_freeze(struct store *s)
{
    struct checkpoint *c = &s->checkpoint;
    const uint64_t work_end = c->work_done + CHECKPOINT_STEP;
    uint64_t copy_bytes = 0;
    bool has_busy = false;

    for (struct object *o = object_at(s, s->age_first), *next;
         o != NULL && object_precedes_cut(s, o); o = next) {
        const struct work *x = object_work(s, o);
        next = object_at(s, o->age_next);
        if (next != NULL) {
            object_prefetch_map(next);
            prefetch_range(object_at(s, next->age_next), sizeof(*next));
        }
        if (x != NULL && (!list_empty(&x->waiting) || !list_empty(&x->records))) {
            has_busy = true;
            continue;
        }
        if (x == NULL || list_empty(&x->in_wanted)) {
            if (c->work_done == work_end) {
                checkpoint_yield(s, 0);
                return false;
            }
            c->work_done++;
            if (checkpoint_freeze_or_copy(s, o))
                continue;
        }
        copy_bytes += o->trimmed ? OBJECT_BYTES : object_bytes(s, o);
        if (copy_bytes >= PAGED_GROUP_BYTES)
            break;
    }
    if (has_busy && copy_bytes < PAGED_GROUP_BYTES)
        return false;
    c->has_copies = copy_bytes > 0 || notes_oldest(s, c->cut) != NULL;
    if (c->has_copies)
        store_wake(s);
    return !c->has_copies;
}

/* ---- Writing pages ---- */

static void checkpoint_on_done(struct store *s, int result)
{
    s->checkpoint.is_waiting = false;
    if (result < 0)
        store_fail(s, result, "checkpoint of the index");
    store_wake(s);
}

static struct store *update_store(struct tree_update *u)
{
    return container_of(u, struct store, checkpoint.update);
}

static int update_next_object(struct tree_update *u, struct tree_change *out)
{
    struct store *s = update_store(u);

    s->checkpoint.work_done = s->changes.merged;
    return changes_next(s, out);
}

static int update_next_row(struct tree_update *u, struct tree_change *out)
{
    struct store *s = update_store(u);
    struct checkpoint *c = &s->checkpoint;

    c->work_done++;
    c->has_space_rows = c->has_space_rows && space_next_change(s, out);
    return c->has_space_rows ? 1 : catalog_next_change(s, out);
}

static uint64_t update_allocate(struct tree_update *u, uint64_t twin)
{
    return pages_allocate(update_store(u), twin);
}

static void update_on_page(struct tree_update *u, const struct tree_address *address, int sign)
{
    struct store *s = update_store(u);

    pages_account(s, s->checkpoint.state == CHECKPOINT_OBJECTS ? PAGE_OF_OBJECTS : PAGE_OF_CATALOG,
                  address, sign);
}

static void update_on_retired(struct tree_update *u, const struct tree_address *address,
                              const struct tree_page *page)
{
    lane_count_retire(update_store(u), address, page);
}

static void update_on_lost(struct tree_update *u, const struct tree_pointer *page)
{
    struct store *s = update_store(u);

    if (s->checkpoint.state == CHECKPOINT_OBJECTS)
        unknown_note_lost(s, page);
    else
        store_fail(s, -EBADMSG, "read of the index's catalog");
}

static void update_on_done(struct tree_update *u)
{
    checkpoint_on_done(update_store(u), u->result);
}

static void checkpoint_on_space(struct space_op *op)
{
    checkpoint_on_done(container_of(op, struct store, checkpoint.space_op), op->result);
}

static void checkpoint_on_op(struct loop_op *op)
{
    checkpoint_on_done(container_of(op, struct store, checkpoint.op),
                       op->result < 0 ? (int)op->result : 0);
}

static void checkpoint_update(struct store *s, enum tree_id id)
{
    s->checkpoint.update = (struct tree_update){
        .next = id == TREE_OBJECTS ? update_next_object : update_next_row,
        .allocate = update_allocate,
        .page = update_on_page,
        .retires = id == TREE_OBJECTS ? update_on_retired : NULL,
        .lost = update_on_lost,
        .done = update_on_done,
        .cut = s->checkpoint.cut,
        .rewrites_all = s->open != NULL && (s->config.moves_pages || space_has_clashes(s)),
    };
    tree_update_start(s->trees[id], &s->checkpoint.update);
}

static void checkpoint_write_objects(struct store *s)
{
    struct checkpoint *c = &s->checkpoint;

    check(list_empty(&s->wanted));
    if (!pages_are_ready(s)) {
        checkpoint_yield(s, POLL_NS);
        return;
    }
    checkpoint_move(c, CHECKPOINT_OBJECTS);
    changes_restore_end(s);
    c->work_total = 2 * s->changes.heap_count;
    checkpoint_update(s, TREE_OBJECTS);
}

static void checkpoint_write_space(struct store *s)
{
    struct checkpoint *c = &s->checkpoint;

    c->next_roots[TREE_OBJECTS] = c->update.root;
    c->next_roots[TREE_OBJECTS].charge = c->roots[TREE_OBJECTS].charge + s->changes.charge;
    checkpoint_move(c, CHECKPOINT_SPACE);
    c->space_op.done = checkpoint_on_space;
    space_update_start(s, &c->space_op);
}

static void checkpoint_write_catalog(struct store *s)
{
    checkpoint_move(&s->checkpoint, CHECKPOINT_CATALOG);
    s->checkpoint.has_space_rows = true;
    s->checkpoint.work_total = s->super.blocks / ROW_SLOTS;
    catalog_seal(s);
    checkpoint_update(s, TREE_CATALOG);
}

static void checkpoint_write_copy(struct store *s, uint64_t slot)
{
    struct checkpoint *c = &s->checkpoint;

    checkpoint_move(c, CHECKPOINT_PAGE);
    c->pages_written++;
    loop_op_init(&c->op, checkpoint_on_op);
    pages_write(s, &c->op, c->page, slot, 1);
}

static void checkpoint_write_page(struct store *s)
{
    struct checkpoint *c = &s->checkpoint;

    c->next_roots[TREE_CATALOG] = c->update.root;
    tree_roots_encode(c->page, s->super.nonce, c->cut, c->next_roots);
    tree_address_seal(&c->next_address, c->page);
    c->next_address.slot = pages_allocate(s, 0);
    c->next_address.mirror = pages_allocate(s, c->next_address.slot);
    if (c->next_address.slot == 0 || c->next_address.mirror == 0) {
        checkpoint_on_done(s, -ENOSPC);
        return;
    }
    pages_account(s, PAGE_OF_CATALOG, &c->next_address, 1);
    if (c->address.slot != 0)
        pages_account(s, PAGE_OF_CATALOG, &c->address, -1);
    c->pages_written = 0;
    checkpoint_write_copy(s, c->next_address.slot);
}

static void checkpoint_flush(struct store *s)
{
    struct checkpoint *c = &s->checkpoint;

    checkpoint_move(c, CHECKPOINT_FLUSHING);
    loop_op_init(&c->op, checkpoint_on_op);
    if (MUTANT(store_paged_publish_unflushed))
        checkpoint_on_done(s, 0);
    else
        pages_flush(s, &c->op);
}

/* ---- Publication ---- */

static bool checkpoint_may_publish(const struct store *s)
{
    return ring_needed_from(s, s->head + 1) >= s->checkpoint.cut &&
           tree_may_publish(s->trees[TREE_OBJECTS]);
}

/* Look-ups use the new tree at once. It shows the same as the old one, since resident objects hide the difference. */
static void checkpoint_publish(struct store *s)
{
    struct checkpoint *c = &s->checkpoint;

    c->cut = 0;
    c->published = s->head + 1;
    c->address = c->next_address;
    checkpoint_move(c, CHECKPOINT_RELEASING);
    c->work_total = s->changes.removed.count + s->changes.frozen.count;
    for (uint32_t i = 0; i < TREE_COUNT; i++) {
        c->roots[i] = c->next_roots[i];
        tree_set_root(s->trees[i], &c->roots[i]);
    }
    space_published(s);
    lookup_published(s);
    while (MUTANT(store_paged_pages_reused_early) && !pages_release(s))
        continue;
    store_wake(s);
}

static void checkpoint_release(struct store *s)
{
    struct checkpoint *c = &s->checkpoint;
    const uint64_t cost = budget_index_cost(s);
    const bool has_more = !changes_release(s), is_vouched = s->durable_said >= c->published;

    c->work_done += CHECKPOINT_STEP;
    budget_release(s, cost - budget_index_cost(s));
    if (has_more || (is_vouched && !pages_release(s))) {
        checkpoint_yield(s, 0);
    } else if (is_vouched) {
        checkpoint_move(c, CHECKPOINT_IDLE);
        s->counters.checkpoints_total++;
        budget_end(s);
        lane_count_checkpoint_ended(s);
        store_wake(s);
    }
}

/* ---- The machine ---- */

static void checkpoint_advance(struct store *s)
{
    struct checkpoint *c = &s->checkpoint;

    switch (c->state) {
    case CHECKPOINT_IDLE:
        if (checkpoint_is_due(s) && list_empty(&s->queue) && !clean_must_hurry(s))
            checkpoint_cut(s);
        break;
    case CHECKPOINT_FREEZING:
        if (!changes_gather(s)) {
            c->work_done += CHECKPOINT_STEP;
            checkpoint_yield(s, 0);
        } else if (!c->has_copies && checkpoint_freeze(s)) {
            checkpoint_write_objects(s);
        }
        break;
    case CHECKPOINT_OBJECTS:
        checkpoint_write_space(s);
        break;
    case CHECKPOINT_SPACE:
        checkpoint_write_catalog(s);
        break;
    case CHECKPOINT_CATALOG:
        checkpoint_write_page(s);
        break;
    case CHECKPOINT_PAGE:
        if (c->pages_written == 1)
            checkpoint_write_copy(s, c->next_address.mirror);
        else
            checkpoint_flush(s);
        break;
    case CHECKPOINT_FLUSHING:
        if (checkpoint_may_publish(s))
            checkpoint_publish(s);
        break;
    case CHECKPOINT_RELEASING:
        if (s->head_durable >= c->published)
            checkpoint_release(s);
        break;
    }
}

void checkpoint_step(struct store *s)
{
    if (s->checkpoint.state == CHECKPOINT_IDLE && s->head < s->budget.review_head &&
        !checkpoint_is_due(s))
        return;
    budget_review(s);
    if (!s->checkpoint.is_waiting)
        checkpoint_advance(s);
    if (s->budget.is_throttled && !list_empty(&s->deferred))
        checkpoint_yield(s, POLL_NS); /* progress wakes nobody */
}
