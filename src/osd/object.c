#include "osd/object.h"

#include <errno.h>

#include "base/mutant.h"
#include "base/pool.h"
#include "osd/internal.h"
#include "osd/layers/layers.h"
#include "osd/object_id.h"
#include "osd/pg.h"
#include "osd/read.h"
#include "osd/recovery/copy.h"
#include "osd/write.h"

/*
 * Which uses of one object may be under way together:
 *
 *   READ   with anything but a write of any kind to an overlapping range. Until that write is on every
 *          needed member, no client may see it, because a later one might not (R7). A merge becomes
 *          a write without waiting again, so it keeps reads away from the start
 *   WRITE  with other writes, which take effect in the order of their versions (R2), and with reads
 *          of other ranges
 *   PATCH  as a WRITE, but a later WRITE of its blocks waits until it has its version (edges.c)
 *   MERGE  only with reads of other ranges: what it does depends on what is there
 *   COPY   only with reads: it must be of one version
 *
 * They begin in order of arrival, so none waits for ever. None begins before the object is resident.
 */

/* All layers of an object have one turn: their numbers change under those who wait. */
static struct store_id turn_of(const struct store_id *id)
{
    return (struct store_id){store_layer_root(id->image), id->object};
}

struct osd_object *osd_object_find(struct osd *o, const struct store_id *id)
{
    struct store_id turn = turn_of(id);
    struct osd_by_id *entry = osd_by_id_find(&o->objects, &turn);

    return entry != NULL ? container_of(entry, struct osd_object, by_id) : NULL;
}

bool osd_object_is_written(struct osd *o, const struct store_id *id)
{
    const struct osd_object *object = o->objects.count > 0 ? osd_object_find(o, id) : NULL;

    if (object == NULL)
        return false;
    list_for_each (pos, &object->active) {
        if (container_of(pos, struct osd_use, link)->kind != OSD_USE_READ)
            return true;
    }
    return false;
}

static void object_on_loaded(struct store_pin *pin);

static void object_pin(struct osd_object *object, const struct osd_use *u)
{
    object->pin = (struct store_pin){.id = object->by_id.id,
                                     .done = object_on_loaded,
                                     .reach = u->is_resident ? STORE_NO_LAYER : STORE_ALL_LAYERS,
                                     .is_background = u->kind == OSD_USE_COPY};
    object->pin_result = store_pin(object->pg->osd->store, &object->pin);
}

static struct osd_object *object_get(struct osd_pg *pg, const struct store_id *id,
                                     const struct osd_use *u)
{
    struct osd *o = pg->osd;
    struct osd_object *object = osd_object_find(o, id);

    if (object != NULL) {
        if (!u->is_resident && object->pin.reach != STORE_ALL_LAYERS && RULE(pin_for_each_use)) {
            store_unpin(o->store, &object->pin); /* its layers count as pinned for this turn */
            object_pin(object, u);
        }
        return object;
    }

    object = pool_get(&o->objects_pool);
    if (object == NULL)
        return NULL;
    object->pg = pg;
    list_init(&object->waiting);
    list_init(&object->active);
    struct store_id turn = turn_of(id);
    osd_by_id_add(&o->objects, &object->by_id, &turn);
    object_pin(object, u);
    return object;
}

static void object_put_if_idle(struct osd_object *object)
{
    struct osd *o = object->pg->osd;

    if (!list_empty(&object->waiting) || !list_empty(&object->active))
        return;
    store_unpin(o->store, &object->pin);
    hash_remove(&o->objects, &object->by_id.link);
    pool_put(&o->objects_pool, object);
}

static bool uses_overlap(const struct osd_use *a, const struct osd_use *b)
{
    return a->offset < b->offset + b->len && b->offset < a->offset + a->len;
}

static bool use_is_pipelined(const struct osd_use *u)
{
    return u->kind == OSD_USE_WRITE || u->kind == OSD_USE_PATCH;
}

/* `a` has begun, and `b` wants to. */
static bool use_conflicts(const struct osd_use *a, const struct osd_use *b)
{
    const bool overlap = uses_overlap(a, b);

    if (a->kind == OSD_USE_READ || b->kind == OSD_USE_READ) {
        const struct osd_use *other = a->kind == OSD_USE_READ ? b : a;
        return (use_is_pipelined(other) || other->kind == OSD_USE_MERGE) && overlap;
    }
    if (MUTANT(next_write_at_once) && a->kind == OSD_USE_MERGE && b->kind == OSD_USE_MERGE)
        return overlap;
    if (a->kind == OSD_USE_PATCH && b->kind == OSD_USE_WRITE)
        return overlap;
    return !use_is_pipelined(a) || !use_is_pipelined(b);
}

static bool use_may_begin(const struct osd_object *object, const struct osd_use *u)
{
    if (u->kind == OSD_USE_READ && MUTANT(read_during_write))
        return true;

    list_for_each (pos, &object->active) {
        if (use_conflicts(container_of(pos, struct osd_use, link), u))
            return false;
    }
    return true;
}

/* Refuses the waiting uses that must not look the object up. False: it is not resident yet. */
static bool object_check_pin(struct osd_object *object)
{
    if (object->pin_result == -EINPROGRESS)
        return false;
    /* It may be repaired. */
    const int result =
        store_peek_layers(object->pg->osd->store, &object->pin.id, object->pin.reach);
    for (struct list *pos = object->waiting.next, *next; pos != &object->waiting; pos = next) {
        struct osd_use *u = container_of(pos, struct osd_use, link);
        next = pos->next;
        if (result == 0 || (result == -EBADMSG && u->accepts_unknown))
            continue;
        list_remove(pos);
        u->object = NULL;
        u->refuse(u, result == -EBADMSG ? -EBADMSG : -EAGAIN);
    }
    return true;
}

/* Begin from the front for as long as nothing stands in the way. */
static void object_advance(struct osd_object *object)
{
    if (object->pin_result != 0 && !object_check_pin(object))
        return;
    while (!list_empty(&object->waiting)) {
        struct osd_use *u = container_of(object->waiting.next, struct osd_use, link);
        if (!use_may_begin(object, u))
            return;
        list_remove(&u->link);
        list_push(&object->active, &u->link);
        u->begun = true;
        u->begin(u);
    }
}

static void object_on_loaded(struct store_pin *pin)
{
    struct osd_object *object = container_of(pin, struct osd_object, pin);

    object->pin_result = pin->result;
    object_advance(object);
    object_put_if_idle(object);
}

int osd_use_start(struct osd_pg *pg, const struct store_id *id, struct osd_use *u)
{
    struct osd_object *object = object_get(pg, id, u);

    if (object == NULL)
        return -EBUSY;

    u->object = object;
    u->begun = false;
    list_init(&u->link);
    list_push(&object->waiting, &u->link);
    object_advance(object);
    if (u->object == NULL) /* it was refused */
        object_put_if_idle(object);
    return 0;
}

static void use_wake_later_patches(const struct osd_use *u)
{
    for (struct list *pos = u->link.next; pos != &u->object->active; pos = pos->next) {
        struct osd_use *later = container_of(pos, struct osd_use, link);
        if (later->kind == OSD_USE_PATCH && uses_overlap(u, later))
            later->begin(later);
    }
}

void osd_use_has_version(struct osd_use *u)
{
    check(u->begun);
    use_wake_later_patches(u);
    if (u->kind == OSD_USE_WRITE)
        return;
    u->kind = OSD_USE_WRITE;
    object_advance(u->object);
}

void osd_use_end(struct osd_use *u)
{
    struct osd_object *object = u->object;

    check(object != NULL);
    if (u->begun)
        use_wake_later_patches(u);
    list_remove(&u->link);
    u->object = NULL;
    object_advance(object);
    object_put_if_idle(object);
}

/* refuse() only wakes, so the list is not changed under the loop by anybody else. */
static void object_refuse(struct osd_object *object, int status)
{
    for (struct list *l = list_pop(&object->waiting); l != NULL; l = list_pop(&object->waiting)) {
        struct osd_use *u = container_of(l, struct osd_use, link);
        u->object = NULL;
        u->refuse(u, status);
    }
    object_put_if_idle(object);
}

void osd_uses_refuse(struct osd_pg *pg, int status)
{
    list_for_each (pos, &pg->writes) {
        struct osd_write *w = container_of(pos, struct osd_write, link);
        if (w->use.object != NULL && !w->use.begun)
            object_refuse(w->use.object, status);
    }
    list_for_each (pos, &pg->reads) {
        struct osd_read *r = container_of(pos, struct osd_read, link);
        if (r->use.object != NULL && !r->use.begun)
            object_refuse(r->use.object, status);
    }
    list_for_each (pos, &pg->copies) {
        struct osd_copy *c = container_of(pos, struct osd_copy, link);
        if (c->use.object != NULL && !c->use.begun)
            object_refuse(c->use.object, status);
    }
    osd_folds_refuse(pg, object_refuse, status);
    osd_flattens_refuse(pg, object_refuse, status);
}
