/* Starts a store's reads and writes as an OSD does: once their object is pinned. */

#ifndef BENCH_STORE_PINNED_H
#define BENCH_STORE_PINNED_H

#include <errno.h>

#include "base/check.h"
#include "store/store.h"

/* For one operation at a time, and zero at first. Its pin is held until the next one starts. */
struct pinned {
    struct store_pin pin;
    struct store *store;
    struct store_write *write;
    struct store_read *read;
};

static inline void pinned_on_pin(struct store_pin *pin)
{
    struct pinned *p = container_of(pin, struct pinned, pin);

    check(pin->result == 0);
    if (p->write != NULL)
        store_write_start(p->store, p->write);
    else
        store_read_start(p->store, p->read);
}

/* Either `write` or `read` is NULL. */
static inline void pinned_start(struct pinned *p, struct store *store, struct store_write *write,
                                struct store_read *read)
{
    if (p->store != NULL)
        store_unpin(p->store, &p->pin);
    *p = (struct pinned){
        {.id = write != NULL ? write->id : read->id, .done = pinned_on_pin}, store, write, read};
    p->pin.result = store_pin(store, &p->pin);
    if (p->pin.result != -EINPROGRESS)
        pinned_on_pin(&p->pin);
}

#endif /* BENCH_STORE_PINNED_H */
