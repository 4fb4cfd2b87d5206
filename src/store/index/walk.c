#include "store/index/walk.h"

#include <errno.h>

#include "store/index/lookup.h"

static void walk_end_wait(struct object_walk *w)
{
    w->is_waiting = false;
    w->done(w);
}

static void walk_on_listed(struct task *task)
{
    struct object_walk *w = container_of(task, struct object_walk, task);

    if (w->is_waiting && !w->has_pin)
        walk_end_wait(w);
}

static void walk_on_pinned(struct store_pin *pin)
{
    walk_end_wait(container_of(pin, struct object_walk, pin));
}

static void walk_set_object(struct object_walk *w, const struct store_id *id)
{
    w->pin = (struct store_pin){.id = *id, .done = walk_on_pinned, .is_background = true};
}

void object_walk_init(struct object_walk *w, struct store *s, void (*done)(struct object_walk *w))
{
    *w = (struct object_walk){.s = s, .done = done};
    task_init(&w->task, walk_on_listed);
}

void object_walk_deinit(struct object_walk *w)
{
    store_cancel_wake(w->s, &w->task);
    task_cancel(&w->task);
}

void object_walk_rewind(struct object_walk *w)
{
    check(!w->is_waiting);
    w->place = 0;
    w->has_pg = w->has_ended = false;
}

const struct object *object_walk_next(struct object_walk *w)
{
    struct store_object listed;

    check(!w->is_waiting && !w->has_ended);
    object_walk_unpin(w);
    if (!w->has_pg) {
        w->cursor = (struct store_cursor){.wake = &w->task};
        w->has_pg = store_next_pg(w->s, &w->place, &w->cursor.pg);
        w->has_ended = !w->has_pg;
        return NULL;
    }
    const uint32_t count = store_list(w->s, w->cursor.pg, 0, &w->cursor, &listed, 1);
    w->has_pg = !w->cursor.ended;
    w->is_waiting = count == 0 && w->cursor.is_waiting;
    if (count == 0 || (listed.prepared == 0 && bitmap_end(listed.present) == 0))
        return NULL;
    walk_set_object(w, &listed.id);
    return lookup_object(w->s, &listed.id);
}

void object_walk_pin(struct object_walk *w)
{
    check(!w->has_pin && !w->is_waiting);
    w->has_pin = true;
    w->is_waiting = store_pin(w->s, &w->pin) == -EINPROGRESS;
}

void object_walk_pin_other(struct object_walk *w, const struct store_id *id)
{
    object_walk_unpin(w);
    walk_set_object(w, id);
    object_walk_pin(w);
}

void object_walk_unpin(struct object_walk *w)
{
    if (w->has_pin)
        store_unpin(w->s, &w->pin);
    w->has_pin = false;
}

const struct object *object_walk_pinned(const struct object_walk *w)
{
    check(w->has_pin && !w->is_waiting);
    return store_is_unknown(w->s, &w->pin.id) ? NULL : lookup_object(w->s, &w->pin.id);
}
