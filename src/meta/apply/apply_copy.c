/*
 * Protects the destination of a background image copy from other commands. The job's *order*
 * (meta/copy.h) says what is to be copied, and how far it has come.
 *
 * Until the copy is complete, its image has a temporary name and belongs to the job: the state
 * allows only the change that the order needs next. The final name is reserved meanwhile. So an
 * image that was changed from outside never gets that name.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/text.h"
#include "meta/convert.h"
#include "meta/copy.h"
#include "meta/level_replay.h"
#include "meta/loss.h"
#include "meta/state/state_internal.h"

static bool order_find(struct meta_state *s, const char *name, struct copy_order *out)
{
    char setting[COPY_SETTING_MAX];
    struct map_setting t;

    copy_setting_name(name, setting);
    return s->cluster.feature_level >= META_LEVEL_SETTINGS &&
           state_setting_by_name(s, setting, &t) && copy_order_read(&t, out);
}

static bool order_of(struct meta_state *s, const char *image, struct copy_order *out)
{
    char name[META_NAME_MAX];

    return copy_final_name(image, name) && order_find(s, name, out) && copy_order_names(out, image);
}

static bool refuse(const struct map_image *i, struct meta_result *r)
{
    meta_refuse(r, -EINPROGRESS, REASON_COPY_IN_PROGRESS,
                "%.64s is a copy that is not complete yet", i->name);
    return false;
}

bool apply_copy_spares(struct meta_state *s, const struct map_image *i, struct meta_result *r)
{
    struct copy_order o;

    return !order_of(s, i->name, &o) || refuse(i, r);
}

bool apply_copy_spares_name(struct meta_state *s, const char *name, uint64_t image,
                            struct meta_result *r)
{
    char unready[META_NAME_MAX];
    struct copy_order o;
    struct map_image i;

    if (order_of(s, name, &o)) { /* J1: a job that is over would go on, with another image */
        meta_refuse(r, -EINVAL, REASON_NAME_NOT_VALID,
                    "%.64s is a name that only `image copy` gives", name);
        return false;
    }
    if (!order_find(s, name, &o))
        return true;
    copy_unready_name(&o, unready);
    if (!state_image_by_name(s, unready, &i) || i.id == image)
        return true;
    meta_refuse(r, -EINPROGRESS, REASON_COPY_IN_PROGRESS, "a copy named %.64s is being made", name);
    return false;
}

/* Nothing keeps the name free between the making of the image and of its order. */
bool apply_copy_allows_setting(struct meta_state *s, const struct meta_command *c,
                               struct meta_result *r)
{
    struct map_setting t = {0};
    struct copy_order o, before;
    struct map_image i;

    str_copy(t.name, sizeof(t.name), c->setting_set.name);
    str_copy(t.value, sizeof(t.value), c->setting_set.value);
    if (!copy_order_read(&t, &o) || (order_find(s, o.name, &before) && before.number == o.number) ||
        !state_image_by_name(s, o.name, &i))
        return true;
    meta_refuse(r, -EEXIST, REASON_NAME_TAKEN, "an image named %.64s already exists", o.name);
    return false;
}

static bool may_be_named(const struct copy_order *o, const char *name)
{
    char dropped[META_NAME_MAX];

    copy_dropped_name(o, dropped);
    return strcmp(name, dropped) == 0 ||
           (copy_is_complete(o) && !o->has_lost_data && strcmp(name, o->name) == 0);
}

bool apply_copy_allows_change(struct meta_state *s, const struct map_image *i,
                              const struct meta_image_change *a, struct meta_result *r)
{
    struct map_snapshot moment;
    struct copy_order o;

    if (!order_of(s, i->name, &o))
        return true;
    if (a->new_name[0] != '\0' && !may_be_named(&o, a->new_name))
        return refuse(i, r);
    return a->size == 0 || (state_snapshot_get(s, o.moment, &moment) && a->size == moment.size) ||
           refuse(i, r);
}

/* A complete copy needs its write lease no more, so it may get its source's --writers many. */
bool apply_copy_allows_update(struct meta_state *s, const struct map_image *i,
                              const struct meta_image_update *u, struct meta_result *r)
{
    struct copy_order o;

    if (!order_of(s, i->name, &o))
        return true;
    return (s->cluster.feature_level >= META_LEVEL_GRANTS && copy_is_complete(&o) &&
            u->set == META_IMAGE_MANY_WRITERS && u->properties_count == 0) ||
           refuse(i, r);
}

/* J4. The pool of the copy may be converted meanwhile. */
bool apply_copy_allows_snapshot(struct meta_state *s, const struct map_image *i, const char *name,
                                struct meta_result *r)
{
    struct map_snapshot moment;
    struct copy_order o;

    if (!order_of(s, i->name, &o) || convert_owns_snapshot(name))
        return true;
    return (o.with_snapshots && state_snapshot_get(s, o.moment, &moment) && o.done >= moment.size &&
            strcmp(name, moment.name) == 0) ||
           refuse(i, r);
}

/* A copy writes nothing before its first turn. A running one fails at its next compare-and-set (J2). */
void apply_copy_data_is_lost(struct meta_state *s, uint32_t pool)
{
    uint32_t count;
    uint64_t *images = state_images_in(s, pool, &count);
    struct map_setting t;
    struct copy_order o;
    struct map_image i;

    for (uint32_t n = 0; n < count; n++) {
        if (!state_image_get(s, images[n], &i) || !order_of(s, i.name, &o) || o.turn == 0)
            continue;
        o.has_lost_data = true;
        str_copy(o.trouble, sizeof(o.trouble), POOL_LOSS_TEXT ": cancel it, and copy again");
        copy_order_write(&o, &t);
        apply_setting_put(s, &(struct meta_setting_set){.name = t.name, .value = t.value}, 0);
    }
    free(images);
}
