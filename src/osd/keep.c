/*
 * Writes the disk's copy of the cluster state (keep.h), as a state machine:
 *
 *   LOOKING --> BASE --> HEAD --> SWEEPING --> IDLE
 *
 * It looks at the existing head, writes the base, writes the head, and deletes obsolete objects.
 * Each state goes through its objects one by one, and waits until an object is pinned in memory
 * (pin.h) and then for its write. Only a new base needs BASE and SWEEPING. If space runs out, the
 * sweep removes the whole copy, beginning with the head.
 */

#include "osd/keep.h"

#include <stdlib.h>

#include "base/crc32c.h"
#include "base/pool.h"
#include "osd/internal.h"
#include "osd/pin.h"
#include "osd/space.h"

enum keep_state { KEEP_IDLE, KEEP_LOOKING, KEEP_BASE, KEEP_HEAD, KEEP_SWEEPING };

struct osd_keeper {
    struct osd *osd;
    struct task task;
    enum keep_state state;
    struct osd_keep *request;
    uint64_t base_serial; /* of the base on `side`; 0: unknown */
    uint32_t side, next;  /* `next`: the object that the state has come to */
    bool is_used, is_new_base, is_writing;
    struct osd_pin pin;
    struct store_write write;
    uint32_t crcs[STORE_BLOCKS_MAX];
};

static uint32_t base_objects(const struct osd_keep *k)
{
    return (uint32_t)((k->base.len + STORE_OBJECT_MAX - 1) / STORE_OBJECT_MAX);
}

static void keep_move(struct osd_keeper *k, enum keep_state state)
{
    k->state = state;
    k->next = 0;
}

static void keep_finish(struct osd_keeper *k)
{
    struct osd_keep *request = k->request;

    if (request->result != 0)
        k->base_serial = 0;
    osd_unpin(&k->pin);
    k->request = NULL;
    keep_move(k, KEEP_IDLE);
    request->done(request);
}

/* ---- One object, which is pinned ---- */

static void keep_on_written(struct store_write *w)
{
    struct osd_keeper *k = container_of(w, struct osd_keeper, write);

    k->is_writing = false;
    loop_wake(k->osd->loop, &k->task);
}

static void keep_submit(struct osd_keeper *k, enum store_write_kind kind)
{
    k->write.kind = kind;
    k->write.id = k->pin.pin.id;
    k->write.pg = (uint64_t)KEEP_POOL << 32;
    k->write.done = keep_on_written;
    k->is_writing = true;
    store_write_start(k->osd->store, &k->write);
}

/* It goes deeper into the reserve than any client, but leaves what merges and trims borrow. */
static bool keep_has_space(struct osd *o, size_t len)
{
    const struct store_space space = store_space(o->store);

    return space.free_bytes > osd_disk_floor(o, &space, OSD_TIER_METADATA) / 2 + len;
}

static void keep_replace(struct osd_keeper *k, struct slice bytes, size_t offset)
{
    const size_t len =
        bytes.len - offset < STORE_OBJECT_MAX ? bytes.len - offset : STORE_OBJECT_MAX;
    const uint8_t *data = (const uint8_t *)bytes.base + offset;
    const struct store_id *id = &k->pin.pin.id;

    k->write = (struct store_write){
        .version = k->request->stamp << 1 | k->side, .data = data, .crcs = k->crcs};
    if (!keep_has_space(k->osd, bytes.len - offset)) {
        k->write.result = -ENOSPC;
        return;
    }
    for (uint32_t b = 0; b < len / STORE_BLOCK; b++) {
        k->crcs[b] =
            crc32c_block(id->image, id->object, b, data + (size_t)b * STORE_BLOCK, STORE_BLOCK);
        k->write.present[b / 64] |= (uint64_t)1 << b % 64;
    }
    keep_submit(k, STORE_REPLACE);
}

static bool keep_look(const struct osd_keeper *k, struct store_object *out)
{
    struct store *store = k->osd->store;

    return !store_is_unknown(store, &k->pin.pin.id) && store_lookup(store, &k->pin.pin.id, out);
}

/* ---- The states ---- */

static void keep_step_looking(struct osd_keeper *k)
{
    struct store_object head;
    const bool has_head = keep_look(k, &head);

    if (has_head && keep_is_ahead_of_origin(head.version >> 1, k->request->origin)) {
        osd_fail(k->osd, -ESTALE, "the disk has a newer state than the cluster was recovered from");
        return;
    }
    k->is_new_base = !has_head || k->base_serial != k->request->base_serial;
    k->side = has_head ? (uint32_t)(head.version & 1) ^ k->is_new_base : 0;
    k->base_serial = k->request->base_serial;
    if (k->request->head.len == 0)
        k->write.result = -ENOSPC;
    else if (k->request->is_repeat && !k->is_new_base)
        keep_finish(k);
    else
        keep_move(k, k->is_new_base ? KEEP_BASE : KEEP_HEAD);
}

static void keep_step_sweeping(struct osd_keeper *k)
{
    const uint64_t first = keep_base_id(k->side, 0).object, object = k->next++;
    const bool is_needed =
        object == 0 || (object >= first && object < first + base_objects(k->request));
    struct store_object found;

    if ((is_needed && k->request->result == 0) || !keep_look(k, &found))
        return;
    k->write = (struct store_write){0};
    keep_submit(k, STORE_PURGE);
}

/* Takes the result of the last write, and leaves a state that is done. False: all is done. */
static bool keep_advance(struct osd_keeper *k)
{
    const int result = k->write.result;

    k->write.result = 0;
    if (k->osd->failed || k->osd->stopping || (result != 0 && result != -ENOSPC)) {
        k->request->result = -ENODEV;
        return false;
    }
    if (result == -ENOSPC && k->state != KEEP_SWEEPING) {
        k->request->result = -ENOSPC;
        keep_move(k, KEEP_SWEEPING);
    } else if (k->state == KEEP_BASE && k->next == base_objects(k->request)) {
        keep_move(k, KEEP_HEAD);
    } else if (k->state == KEEP_HEAD && k->next == 1) {
        keep_move(k, KEEP_SWEEPING);
        return k->is_new_base;
    }
    return k->state != KEEP_SWEEPING || k->next <= 2 * KEEP_BASE_OBJECTS;
}

static void keep_step(struct task *task)
{
    struct osd_keeper *k = container_of(task, struct osd_keeper, task);

    while (k->state != KEEP_IDLE && !k->is_writing) {
        if (!keep_advance(k)) {
            keep_finish(k);
            return;
        }
        const struct store_id id = k->state == KEEP_BASE ? keep_base_id(k->side, k->next)
                                                         : (struct store_id){KEEP_IMAGE, k->next};
        const int pinned = osd_pin(k->osd, &k->pin, &id, OSD_PIN_CLIENT, &k->task);
        if (pinned == -EINPROGRESS)
            return;
        if (!osd_pin_is_loaded(pinned))
            k->write.result = pinned;
        else if (k->state == KEEP_LOOKING)
            keep_step_looking(k);
        else if (k->state == KEEP_SWEEPING)
            keep_step_sweeping(k);
        else
            keep_replace(k, k->state == KEEP_BASE ? k->request->base : k->request->head,
                         (size_t)k->next++ * STORE_OBJECT_MAX);
    }
}

bool osd_keep_start(struct osd *o, struct osd_keep *request)
{
    struct osd_keeper *k = o->keeper;

    check(k->state == KEEP_IDLE && request->base_serial != 0 && request->stamp != 0);
    check(request->head.len <= STORE_OBJECT_MAX && base_objects(request) <= KEEP_BASE_OBJECTS);
    if (!o->opened || o->failed)
        return false;
    store_set_pool(o->store, KEEP_POOL, 1, 1, 0);
    request->result = 0;
    k->request = request;
    k->is_used = true;
    keep_move(k, KEEP_LOOKING);
    loop_wake(o->loop, &k->task);
    return true;
}

void osd_keep_open(struct osd *o)
{
    o->keeper = mem_zalloc(sizeof(*o->keeper));
    o->keeper->osd = o;
    task_init(&o->keeper->task, keep_step);
}

void osd_keep_close(struct osd *o)
{
    task_cancel(&o->keeper->task);
    free(o->keeper);
}

bool osd_keep_is_busy(const struct osd *o)
{
    return o->keeper->state != KEEP_IDLE;
}

bool osd_keep_distrust(struct osd *o)
{
    o->keeper->base_serial = 0;
    return o->keeper->is_used;
}
