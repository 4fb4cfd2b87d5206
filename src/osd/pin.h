/*
 * Pins, which load an object's index entries into memory and keep them there. The store answers a
 * look-up only while those entries are in memory (the object is *resident*), so the OSD pins the
 * object first. There are three ways to get a pin:
 *
 *   a request        is parked until its objects are resident, and then arrives again (park.h)
 *   an object lock   (struct osd_use) begins when its object is resident, and keeps it so
 *                    (object.c)
 *   other work       embeds a struct osd_pin or osd_pins, and is woken
 *
 * A pin covers all layers of the object, except that of a request, which covers only the layers
 * that it needs (osd_layers_needed()). So no client pays for the other clones of its image.
 *
 * A damaged index makes an object *unknown*. It must then not be looked up, or taken for absent.
 */

#ifndef OSD_PIN_H
#define OSD_PIN_H

#include <errno.h>

#include "store/store.h"

struct osd;

/* Zeroed, it holds nothing. It must not move while it is held. */
struct osd_pin {
    struct osd *osd; /* NULL: not held */
    struct task *wake;
    /* 0; -EINPROGRESS: still loading; -EBADMSG: a layer may be unknown; -EIO: the store has failed. */
    int result;
    struct store_pin pin;
};

enum osd_pin_kind {
    OSD_PIN_CLIENT,
    OSD_PIN_BACKGROUND, /* the object is not cached afterwards */
};

/*
 * Returns p->result, and wakes `wake` when -EINPROGRESS ends. It may be called at every step: a pin
 * of the same object is kept, and one of another object is replaced.
 */
int osd_pin(struct osd *o, struct osd_pin *p, const struct store_id *id, enum osd_pin_kind kind,
            struct task *wake);
/* Pins only some layers. `p` need not be initialized. */
int osd_pin_layers(struct osd *o, struct osd_pin *p, const struct store_id *id,
                   enum store_reach reach, enum osd_pin_kind kind, struct task *wake);
/* For a handler that looks at its layers again later. `p` need not be initialized. */
void osd_pin_resident(struct osd *o, struct osd_pin *p, const struct store_id *id);
void osd_unpin(struct osd_pin *p); /* also while it loads, or is not held */

/* Of a result of osd_pin() or store_peek(): store_is_unknown() may be asked. */
static inline bool osd_pin_is_loaded(int result)
{
    return result == 0 || result == -EBADMSG;
}

/* Background pins of several objects, which load in parallel. Zeroed, it holds nothing. */
struct osd_pins {
    struct osd_pin *items; /* in the order of their ids */
    uint32_t count, loaded;
};

void osd_pins_start(struct osd *o, struct osd_pins *set, const struct store_id *ids, uint32_t count,
                    struct task *wake);
bool osd_pins_are_ready(struct osd_pins *set); /* none is still loading */
void osd_pins_end(struct osd_pins *set);       /* also before the store is closed */

#endif /* OSD_PIN_H */
