#include "gw/vhost/inflight.h"

#include <stdlib.h>

#include "base/check.h"

enum { VERSION = 1 };

static_assert(sizeof(struct vhost_inflight_entry) == 16, "as specified");
static_assert(offsetof(struct vhost_inflight, entries) == 16, "as specified");

/* Others read it after our death: no store may be left for later, or done before its turn. */
#define PUT(place, value) __atomic_store_n(&(place), value, __ATOMIC_RELEASE)
#define GET(place)        __atomic_load_n(&(place), __ATOMIC_ACQUIRE)

size_t vhost_inflight_size(uint32_t queue_size)
{
    size_t size = sizeof(struct vhost_inflight) + queue_size * sizeof(struct vhost_inflight_entry);

    return (size + 63) / 64 * 64;
}

bool vhost_inflight_bind(struct vhost_inflight *f, uint64_t image)
{
    if (GET(f->image) == 0)
        PUT(f->image, image);
    return GET(f->image) == image;
}

/* Requests that the used index covers are no longer under way, though we may not have come to say so. */
static void end_batch(struct vhost_inflight *f, uint16_t size, uint16_t count)
{
    uint16_t at = GET(f->batch);

    for (uint16_t i = 0; i < count && at < size; i++) {
        PUT(f->entries[at].is_busy, 0);
        at = GET(f->entries[at].next);
    }
}

struct found {
    uint64_t counter;
    uint16_t head;
};

static int compare(const void *a, const void *b)
{
    const struct found *x = a, *y = b;

    return (x->counter > y->counter) - (x->counter < y->counter);
}

uint32_t vhost_inflight_open(struct vhost_inflight *f, uint16_t size, uint16_t used,
                             uint64_t *counter, uint16_t *heads)
{
    struct found found[VHOST_QUEUE_SIZE_MAX];
    uint32_t count = 0;

    check(size <= VHOST_QUEUE_SIZE_MAX);
    *counter = 0;
    if (GET(f->version) != VERSION || GET(f->size) != size) {
        for (uint16_t i = 0; i < size; i++)
            PUT(f->entries[i].is_busy, 0);
        PUT(f->size, size);
        PUT(f->used, used);
        PUT(f->version, VERSION);
        return 0;
    }
    end_batch(f, size, (uint16_t)(used - GET(f->used)));
    PUT(f->used, used);
    for (uint16_t i = 0; i < size; i++) {
        if (GET(f->entries[i].is_busy) == 0)
            continue;
        found[count++] = (struct found){GET(f->entries[i].counter), i};
    }
    qsort(found, count, sizeof(found[0]), compare);
    for (uint32_t i = 0; i < count; i++)
        heads[i] = found[i].head;
    if (count > 0)
        *counter = found[count - 1].counter + 1;
    return count;
}

void vhost_inflight_begin(struct vhost_inflight *f, uint16_t head, uint64_t counter)
{
    PUT(f->entries[head].counter, counter);
    PUT(f->entries[head].is_busy, 1);
}

void vhost_inflight_use(struct vhost_inflight *f, uint16_t head)
{
    PUT(f->entries[head].next, GET(f->batch));
    PUT(f->batch, head);
}

void vhost_inflight_used(struct vhost_inflight *f, uint16_t size, uint16_t used, uint16_t count)
{
    end_batch(f, size, count);
    PUT(f->used, used);
}
