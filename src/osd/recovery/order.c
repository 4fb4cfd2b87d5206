/*
 * Keeps a merge from taking data away from a joiner (L12 in docs/design/DESIGN.md). A merge writes
 * an object to the lower layer, and then deletes it from the upper one. A replica that got only the
 * deletion would show older data if it inherited the PG before its recovery had ended. So the joiner
 * gets the lower object first.
 *
 * A window lists an object's lower layer before its upper one. So if the upper object is in the
 * session's table and the lower one is not, the joiner has the lower one.
 */

#include "osd/recovery/session.h"

#include "base/mark.h"
#include "base/mutant.h"
#include "osd/internal.h"
#include "osd/layers/layers.h"
#include "osd/pg.h"
#include "osd/recovery/recovery.h"

static bool is_being_merged(const struct osd_recovery *r, const struct store_id *id)
{
    const struct map_layer *l = map_layer(r->pg->osd->map, store_layer_number(id->image));

    return l != NULL && map_layer_moves_down(l) && r->pg->code.k == 0 && RULE(lower_object_first);
}

/* The object below, if the joiner has yet to get it. */
static struct recovery_object *pending_lower(const struct osd_recovery *r,
                                             const struct store_id *upper)
{
    const struct store_id id = {osd_layer_below(r->pg->osd, upper->image), upper->object};
    struct recovery_object *lower = is_being_merged(r, upper) ? recovery_find(r, &id) : NULL;

    return lower != NULL && (lower->state == RECOVERY_OBJECT_DIFFERS ||
                             lower->state == RECOVERY_OBJECT_RUNNING)
               ? lower
               : NULL;
}

bool order_needs_data_first(const struct osd_recovery *r, const struct recovery_object *object)
{
    return is_being_merged(r, &object->by_id.id);
}

bool order_postpones(struct osd_recovery *r, struct recovery_object *object)
{
    struct recovery_object *lower = pending_lower(r, &object->by_id.id);

    if (lower == NULL)
        return false;
    MARK(upper_object_waits_for_the_lower_one);
    list_remove(&object->link);
    list_push(&r->todo, &object->link);
    if (lower->state == RECOVERY_OBJECT_DIFFERS) {
        list_remove(&lower->link);
        list_push_front(&r->todo, &lower->link);
    }
    return true;
}

bool osd_recovery_allows_deletion(struct osd_pg *pg, const struct store_id *upper)
{
    struct osd_recovery *r = pg->recovery;

    if (r == NULL || pending_lower(r, upper) == NULL)
        return true;
    osd_recovery_written(pg, upper, true);
    struct recovery_object *object = recovery_find(r, upper);
    if (object != NULL && object->state == RECOVERY_OBJECT_COPIED) {
        recovery_object_move(r, object, RECOVERY_OBJECT_DIFFERS);
        object->bytes = 0;
    }
    return object == NULL || object->state != RECOVERY_OBJECT_RUNNING;
}
