#include <errno.h>
#include <stdlib.h>

#include "base/crc32c.h"
#include "store/inspect/inspect_internal.h"

/*
 * Every slot in use is read once and compared. Objects are taken as inspect_objects() lists them.
 * Consecutive slots become one
 * read, even if they belong to several objects. If the device cannot read such a range, its blocks
 * are read one by one: only one of them may be bad.
 */
struct verify_entry {
    struct store_id id;
    uint32_t block, crc, crc2;
    bool prepared;
};

struct verifier;

struct verify_read {
    struct loop_op op;
    struct verifier *r;
    bool is_busy, is_back;
    uint8_t *buf;
    uint64_t first; /* slot */
    uint32_t count;
    struct verify_entry entries[INSPECT_READ_BLOCKS];
};

struct verifier {
    struct inspect_verify *v;
    struct inspect *in;
    struct task task;
    struct verify_read reads[INSPECT_READS];

    /* Where it is: this block of this object, of what is or of the prepared version. */
    struct inspect_cursor cursor;
    const struct layout *layout;
    uint32_t block;
};

/* ---- The next slot ---- */

/* False: there are no more. Else r->block of r->layout has a slot. */
static bool verify_find(struct verifier *r)
{
    const struct inspect_view *view = &r->cursor.view;

    for (;; r->block = 0) {
        while (r->block < r->layout->count && !slot_is_real(r->layout->slots[r->block]))
            r->block++;
        if (r->block < r->layout->count)
            return true;
        if (r->layout == &view->now)
            r->layout = &view->changes;
        else if (inspect_cursor_next(&r->cursor))
            r->layout = &view->now;
        else
            return false;
    }
}

/* ---- Reading ---- */

static void verify_on_read(struct loop_op *op)
{
    struct verify_read *read = container_of(op, struct verify_read, op);

    read->is_back = true;
    loop_wake(read->r->in->config.loop, &read->r->task);
}

static bool verify_start_read(struct verifier *r, struct verify_read *read)
{
    read->count = 0;
    while (read->count < INSPECT_READ_BLOCKS && verify_find(r)) {
        uint64_t slot = r->layout->slots[r->block];
        if (read->count == 0)
            read->first = slot;
        else if (slot != read->first + read->count)
            break;
        read->entries[read->count++] = (struct verify_entry){
            .id = r->cursor.view.object.id,
            .block = r->block,
            .crc = r->layout->crcs[r->block],
            .crc2 = r->layout->crcs2[r->block],
            .prepared = r->layout == &r->cursor.view.changes,
        };
        r->block++;
    }
    if (read->count == 0)
        return false;
    read->is_busy = true;
    read->is_back = false;
    loop_op_init(&read->op, verify_on_read);
    loop_read(r->in->config.loop, &read->op, r->in->file, read->buf,
              (size_t)read->count * STORE_BLOCK, read->first * STORE_BLOCK);
    return true;
}

/* ---- Comparing ---- */

static void verify_block(struct verifier *r, struct verify_read *read, uint32_t i, int error)
{
    const struct verify_entry *e = &read->entries[i];
    struct inspect_bad bad = {
        .id = e->id,
        .block = e->block,
        .slot = read->first + i,
        .prepared = e->prepared,
        .error = error,
        .expected = e->crc,
    };

    r->v->blocks_done++;
    if (error == 0) {
        const uint8_t *data = read->buf + (size_t)i * STORE_BLOCK;
        bad.found = crc32c_block(e->id.image, e->id.object, e->block, data, STORE_BLOCK);
        if (bad.found == e->crc && e->crc2 != 0) {
            bad.expected = e->crc2;
            bad.found = block_crc2(data);
        }
        if (bad.found == bad.expected)
            return;
        bad.error = -EBADMSG;
    }
    r->v->blocks_bad++;
    r->v->bad(r->v, &bad);
}

static void verify_end_read(struct verifier *r, struct verify_read *read)
{
    bool whole = read->op.result == (int64_t)read->count * STORE_BLOCK;

    read->is_busy = false;
    for (uint32_t i = 0; i < read->count; i++) {
        int64_t got = STORE_BLOCK;
        if (!whole)
            got = loop_read_now(r->in->file, read->buf + (size_t)i * STORE_BLOCK, STORE_BLOCK,
                                (read->first + i) * STORE_BLOCK);
        logdev_overlay(r->in->logdev, read->first + i, 1, read->buf + (size_t)i * STORE_BLOCK);
        verify_block(r, read, i, got == STORE_BLOCK ? 0 : got < 0 ? (int)got : -EIO);
    }
}

static void verify_end(struct verifier *r)
{
    struct inspect_verify *v = r->v;

    for (uint32_t i = 0; i < INSPECT_READS; i++)
        free(r->reads[i].buf);
    free(r);
    v->done(v);
}

static void verify_step(struct task *task)
{
    struct verifier *r = container_of(task, struct verifier, task);
    bool is_busy = false;

    for (uint32_t i = 0; i < INSPECT_READS; i++) {
        struct verify_read *read = &r->reads[i];
        if (read->is_busy && read->is_back)
            verify_end_read(r, read);
        if (!read->is_busy)
            verify_start_read(r, read);
        is_busy = is_busy || read->is_busy;
    }
    r->v->progress(r->v);
    if (!is_busy)
        verify_end(r);
}

void inspect_verify_start(struct inspect_verify *v)
{
    struct verifier *r = mem_zalloc(sizeof(*r));
    struct store *s = v->in->s;

    check(s != NULL && v->in->report.has_state);
    r->v = v;
    r->in = v->in;
    inspect_cursor_init(&r->cursor, v->in);
    r->layout = &r->cursor.view.changes;
    for (uint32_t i = 0; i < INSPECT_READS; i++) {
        r->reads[i].r = r;
        r->reads[i].buf = mem_alloc_aligned((size_t)INSPECT_READ_BLOCKS * STORE_BLOCK, STORE_BLOCK);
    }
    v->blocks_total = s->slots_live;
    v->blocks_done = 0;
    v->blocks_bad = 0;
    task_init(&r->task, verify_step);
    loop_wake(v->in->config.loop, &r->task);
}
