/*
 * A connection's buffer, whose size follows its traffic. Most connections of a large cluster carry
 * only pings, and a few need every byte.
 *
 * It grows to its limit as soon as it has been full. If it has stayed three quarters empty for a
 * second, it shrinks to twice the most that it held. So it is reallocated at most twice a second, and
 * never under a steady load. It has no timer: it is looked at between transfers, and pings provide those.
 */

#ifndef NET_ELASTIC_H
#define NET_ELASTIC_H

#include <stdint.h>

enum { ELASTIC_SIZE_MIN = 2048 };

struct elastic {
    uint8_t *bytes;
    uint32_t size, size_max;
    uint32_t peak; /* the most that it has held since the last review */
    uint64_t review_ns;
};

void elastic_init(struct elastic *e, uint32_t size_max);
void elastic_deinit(struct elastic *e);

/* The following may move the first `held` bytes, and drop the rest: no op may be using the buffer. */

void elastic_resize(struct elastic *e, uint32_t size, uint32_t held);
void elastic_review(struct elastic *e, uint32_t held, uint64_t now_ns);

/* After each transfer. */
static inline void elastic_adapt(struct elastic *e, uint32_t held, uint64_t now_ns)
{
    if (held > e->peak || now_ns >= e->review_ns)
        elastic_review(e, held, now_ns);
}

#endif /* NET_ELASTIC_H */
