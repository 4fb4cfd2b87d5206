#include "osd/pin.h"

#include <stdlib.h>

#include "base/pool.h"
#include "osd/internal.h"
#include "osd/object_id.h"

static void pin_on_loaded(struct store_pin *pin)
{
    struct osd_pin *p = container_of(pin, struct osd_pin, pin);

    p->result = pin->result;
    loop_wake(p->osd->loop, p->wake);
}

int osd_pin_layers(struct osd *o, struct osd_pin *p, const struct store_id *id,
                   enum store_reach reach, enum osd_pin_kind kind, struct task *wake)
{
    p->osd = o;
    p->wake = wake;
    p->pin = (struct store_pin){.id = *id,
                                .done = pin_on_loaded,
                                .reach = (uint8_t)reach,
                                .is_background = kind == OSD_PIN_BACKGROUND};
    p->result = store_pin(o->store, &p->pin);
    return p->result;
}

int osd_pin(struct osd *o, struct osd_pin *p, const struct store_id *id, enum osd_pin_kind kind,
            struct task *wake)
{
    if (p->osd != NULL && osd_same_object(&p->pin.id, id)) {
        check(p->pin.reach == STORE_ALL_LAYERS);
        p->wake = wake;
        return p->result;
    }
    osd_unpin(p);
    return osd_pin_layers(o, p, id, STORE_ALL_LAYERS, kind, wake);
}

void osd_pin_resident(struct osd *o, struct osd_pin *p, const struct store_id *id)
{
    const int result = osd_pin_layers(o, p, id, STORE_NO_LAYER, OSD_PIN_BACKGROUND, NULL);

    check(result != -EINPROGRESS);
}

void osd_unpin(struct osd_pin *p)
{
    if (p->osd != NULL)
        store_unpin(p->osd->store, &p->pin);
    p->osd = NULL;
    p->result = 0;
}

void osd_pins_start(struct osd *o, struct osd_pins *set, const struct store_id *ids, uint32_t count,
                    struct task *wake)
{
    check(set->items == NULL);
    if (count == 0)
        return;
    *set = (struct osd_pins){.items = mem_zalloc(count * sizeof(*set->items)), .count = count};
    for (uint32_t i = 0; i < count; i++)
        osd_pin(o, &set->items[i], &ids[i], OSD_PIN_BACKGROUND, wake);
}

bool osd_pins_are_ready(struct osd_pins *set)
{
    while (set->loaded < set->count && set->items[set->loaded].result != -EINPROGRESS)
        set->loaded++;
    return set->loaded == set->count;
}

void osd_pins_end(struct osd_pins *set)
{
    for (uint32_t i = 0; i < set->count; i++)
        osd_unpin(&set->items[i]);
    free(set->items);
    *set = (struct osd_pins){0};
}
