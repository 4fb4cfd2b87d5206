#include <errno.h>
#include <stdlib.h>

#include "base/log.h"
#include "store/paged/space_internal.h"

/*
 * The step of a checkpoint that updates the on-disk allocation map. It applies the deltas (delta.h)
 * to the stored space rows (row.h). Several jobs run at a time, each for one row:
 *
 *     IDLE --a stored row--> READING --> WRITING --> IDLE
 *
 * A new row needs no read, and an empty one no write. A row that cannot be read is marked as
 * invalid, until space_repair.c recomputes it (rule T13 in src/store/paged/README.md).
 */

enum {
    UPDATE_JOBS = 32,
    UPDATE_STEP = 256, /* changed rows that one step looks at */
    READS_MAX = 2,
};

enum job_state { JOB_IDLE, JOB_READING, JOB_WRITING };

struct row_job {
    struct loop_op op;
    struct space_update *update;
    uint8_t *page;
    struct tree_address written;
    struct row_id id;
    enum job_state state;
    uint32_t reads;
    uint16_t used; /* slots of the written row */
    bool is_waiting;
};

struct space_update {
    struct space *sp;
    struct space_op *op;
    struct task task;
    struct loop_timer timer;
    struct row_id next;
    uint64_t rows_total;
    uint8_t *pages;
    struct row_job jobs[UPDATE_JOBS];
};

static void job_on_done(struct loop_op *op)
{
    struct row_job *j = container_of(op, struct row_job, op);

    j->is_waiting = false;
    loop_wake(j->update->sp->s->loop, &j->update->task);
}

static struct loop_op *job_await(struct row_job *j, enum job_state state)
{
    j->state = state;
    j->is_waiting = true;
    loop_op_init(&j->op, job_on_done);
    return &j->op;
}

/* The row is now in j->written, if that is a page. */
static void job_finish(struct space *sp, struct row_job *j, bool is_invalid)
{
    struct row_ref *ref = space_ref(sp, j->id);
    const struct tree_address old = row_ref_address(ref);

    if (old.slot != 0)
        pages_account(sp->s, PAGE_OF_CATALOG, &old, -1);
    *ref = (struct row_ref){.slot = j->written.slot,
                            .crc = j->written.crc,
                            .crc2 = j->written.crc2,
                            .used = j->used,
                            .is_invalid = is_invalid,
                            .is_doubtful = ref->is_doubtful,
                            .is_changed = true};
    delta_drop(&sp->tables[j->id.table].changes, j->id.number);
    j->state = JOB_IDLE;
}

static void job_invalidate(struct space *sp, struct row_job *j)
{
    log_warn("store", "a page of the space map is damaged; scrub will repair it osd=%u row=%llu",
             sp->s->super.osd, (unsigned long long)space_row_number(sp, j->id));
    sp->s->counters.bad_rows_total++;
    sp->wants_repair = true;
    job_finish(sp, j, !MUTANT(store_paged_bad_row_is_free));
}

static void job_write(struct space *sp, struct row_job *j, const struct row *row)
{
    struct store *s = sp->s;

    if (!row_is_consistent(row)) {
        job_invalidate(sp, j);
        return;
    }
    if (row_is_empty(row)) {
        job_finish(sp, j, false);
        return;
    }
    j->written.slot = pages_allocate(s, 0);
    if (j->written.slot == 0) {
        store_fail(s, -ENOSPC, "write of the index");
        return;
    }
    j->used = row_used_slots(row);
    row_encode(row, sp->tables[j->id.table].kind, space_row_number(sp, j->id), j->page);
    tree_address_seal(&j->written, j->page);
    pages_account(s, PAGE_OF_CATALOG, &j->written, 1);
    s->counters.page_writes_total++;
    pages_write(s, job_await(j, JOB_WRITING), j->page, j->written.slot, 1);
}

static void job_read(struct space *sp, struct row_job *j)
{
    j->reads++;
    pages_read(sp->s, job_await(j, JOB_READING), j->page, space_ref(sp, j->id)->slot, 1);
}

static void job_take_read(struct space *sp, struct row_job *j)
{
    struct row row;

    if (j->op.result == STORE_BLOCK && space_open_row(sp, j->id, j->page, &row)) {
        delta_apply(&sp->tables[j->id.table].changes, j->id.number, &row);
        job_write(sp, j, &row);
    } else if (j->reads < READS_MAX) {
        job_read(sp, j);
    } else {
        job_invalidate(sp, j);
    }
}

/* Most of a base's slots return with the frozen object, so many deltas cancel out. */
static void job_begin(struct space *sp, struct row_job *j, struct row_id id)
{
    struct delta *changes = &sp->tables[id.table].changes;
    const struct row_ref *ref = space_ref(sp, id);
    struct row row;

    j->id = id;
    j->reads = j->used = 0;
    j->written = (struct tree_address){0};
    if (sp->is_rebuilt && id.table == TABLE_DATA)
        space_rebuild_row(sp, id.number, &row);
    else if (ref->must_rewrite && ref->draft != 0)
        space_repair_row(sp, id, &row);
    else
        delta_read(changes, id.number, &row);
    if (!ref->must_rewrite && (ref->is_invalid || row_is_empty(&row)))
        delta_drop(changes, id.number);
    else if (ref->slot == 0 || sp->is_rebuilt)
        job_write(sp, j, &row);
    else
        job_read(sp, j);
}

static bool update_find_row(struct space_update *u)
{
    const struct space *sp = u->sp;

    for (; space_find_row(sp, &u->next); u->next.number++) {
        const struct row_ref *ref = space_ref(sp, u->next);
        check(!ref->must_rewrite || ref->slot != 0 || ref->draft != 0 || sp->is_rebuilt);
        if (ref->must_rewrite || delta_has(&sp->tables[u->next.table].changes, u->next.number))
            return true;
    }
    return false;
}

static uint64_t rows_left(const struct space *sp)
{
    uint64_t count = 0;

    for (uint32_t i = 0; i < TABLES; i++)
        count += sp->tables[i].changes.count;
    return count;
}

static void update_finish(struct space *sp)
{
    struct space_op *op = sp->update->op;

    op->result = sp->s->failed != 0 ? -EIO : 0;
    check(op->result < 0 || rows_left(sp) == 0);
    sp->is_rebuilt = false;
    sp->next_change = (struct row_id){0};
    space_update_free(sp);
    op->done(op);
}

static void update_step(struct task *task)
{
    struct space_update *u = container_of(task, struct space_update, task);
    struct space *sp = u->sp;
    const struct store *s = sp->s;
    uint32_t begun = 0, waiting = 0;

    for (struct row_job *j = u->jobs; j < u->jobs + UPDATE_JOBS; j++) {
        const bool may_act = !j->is_waiting && s->failed == 0;
        if (may_act && j->state == JOB_READING)
            job_take_read(sp, j);
        else if (may_act && j->state == JOB_WRITING)
            job_finish(sp, j, false);
        for (; j->state == JOB_IDLE && s->failed == 0 && begun < UPDATE_STEP && update_find_row(u);
             begun++) {
            job_begin(sp, j, u->next);
            u->next.number++;
        }
        waiting += j->is_waiting;
    }
    if (begun == UPDATE_STEP)
        loop_timer_start(s->loop, &u->timer, loop_now(s->loop));
    else if (waiting == 0)
        update_finish(sp);
}

static void update_on_timer(struct loop_timer *t)
{
    struct space_update *u = container_of(t, struct space_update, timer);

    loop_wake(u->sp->s->loop, &u->task);
}

void space_update_start(struct store *s, struct space_op *op)
{
    struct space_update *u = mem_zalloc(sizeof(*u));

    check(s->space->update == NULL && s->space->load == NULL);
    s->space->update = u;
    u->sp = s->space;
    u->op = op;
    space_repair_schedule(u->sp);
    u->rows_total = rows_left(u->sp);
    u->pages = mem_alloc_aligned((size_t)UPDATE_JOBS * STORE_BLOCK, STORE_BLOCK);
    for (size_t i = 0; i < UPDATE_JOBS; i++)
        u->jobs[i] = (struct row_job){.update = u, .page = u->pages + i * STORE_BLOCK};
    task_init(&u->task, update_step);
    loop_timer_init(&u->timer, update_on_timer);
    loop_wake(s->loop, &u->task);
}

double space_update_progress(const struct store *s)
{
    const struct space_update *u = s->space->update;

    return u == NULL || u->rows_total == 0 ? 1
                                           : 1 - (double)rows_left(u->sp) / (double)u->rows_total;
}

void space_update_free(struct space *sp)
{
    struct space_update *u = sp->update;

    if (u == NULL)
        return;
    sp->update = NULL;
    loop_timer_stop(sp->s->loop, &u->timer);
    task_cancel(&u->task);
    free(u->pages);
    free(u);
}

bool space_next_change(struct store *s, struct tree_change *out)
{
    struct space *sp = s->space;
    struct row_id *id = &sp->next_change;

    while (space_find_row(sp, id) && !space_ref(sp, *id)->is_changed)
        id->number++;
    if (id->table == TABLES)
        return false;
    struct row_ref *ref = space_ref(sp, *id);
    const struct tree_address address = row_ref_address(ref);
    ref->is_changed = false;
    tree_address_put(sp->change_value, &address);
    *out = (struct tree_change){
        .item.key = row_key(sp->tables[id->table].kind, space_row_number(sp, *id)),
        .item.value = {sp->change_value, ref->slot != 0 ? TREE_ADDRESS_BYTES : 0},
        .kind = ref->slot != 0 || ref->is_invalid ? TREE_PUT : TREE_REMOVE,
    };
    return true;
}
