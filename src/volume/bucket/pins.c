#include "volume/bucket/pins.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/pool.h"
#include "io/loop.h"
#include "volume/bucket/bucket.h"

static const int64_t PIN_NS = BUCKET_PIN_S * NS_PER_S;
static const int64_t STALL_NS = 2 * NS_PER_S; /* in a longer gap, nobody could renew a pin */

struct pin {
    struct hash_link by_body;
    struct list by_age;
    int64_t since_ns; /* of pins.served_ns */
};

static void pins_drop_before(struct pins *p, int64_t served_ns)
{
    for (struct list *pos = p->by_age.next, *next; pos != &p->by_age; pos = next) {
        struct pin *pin = container_of(pos, struct pin, by_age);
        if (pin->since_ns >= served_ns)
            return;
        next = pos->next;
        list_remove(pos);
        hash_remove(&p->by_body, &pin->by_body);
        free(pin);
    }
}

void pins_expire(struct pins *p, int64_t stamp_ns)
{
    if (stamp_ns > p->stamp_ns)
        p->served_ns += MIN(stamp_ns - p->stamp_ns, STALL_NS);
    p->stamp_ns = stamp_ns;
    if (p->served_ns > PIN_NS)
        p->inherited_end = 1;
    pins_drop_before(p, p->served_ns - PIN_NS);
}

void pins_add(struct pins *p, uint64_t body, int64_t stamp_ns)
{
    pins_expire(p, stamp_ns);

    struct hash_link *link = hash_find(&p->by_body, body);
    struct pin *pin =
        link != NULL ? container_of(link, struct pin, by_body) : mem_zalloc(sizeof(*pin));
    if (link == NULL) {
        hash_insert(&p->by_body, &pin->by_body, body);
        list_init(&pin->by_age);
    }
    pin->since_ns = p->served_ns;
    list_remove(&pin->by_age);
    list_push(&p->by_age, &pin->by_age);
}

bool pins_has(const struct pins *p, uint64_t body)
{
    return hash_find(&p->by_body, body) != NULL;
}

void pins_init(struct pins *p)
{
    *p = (struct pins){.inherited_end = INT64_MAX, .stamp_ns = INT64_MAX};
    hash_init(&p->by_body, 0);
    list_init(&p->by_age);
}

void pins_deinit(struct pins *p)
{
    pins_drop_before(p, INT64_MAX);
    hash_deinit(&p->by_body);
}
