#include "net/elastic.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/pool.h"
#include "io/loop.h"

#define ELASTIC_PERIOD_NS NS_PER_S

enum { ELASTIC_ALIGN = 64 };

void elastic_init(struct elastic *e, uint32_t size_max)
{
    check(size_max >= ELASTIC_SIZE_MIN);
    *e = (struct elastic){.bytes = mem_alloc_aligned(ELASTIC_SIZE_MIN, ELASTIC_ALIGN),
                          .size = ELASTIC_SIZE_MIN,
                          .size_max = size_max};
}

void elastic_deinit(struct elastic *e)
{
    free(e->bytes);
    e->bytes = NULL;
}

void elastic_resize(struct elastic *e, uint32_t size, uint32_t held)
{
    check(held <= e->size && held <= size && size <= e->size_max);
    if (size == e->size)
        return;
    uint8_t *bytes = mem_alloc_aligned(size, ELASTIC_ALIGN);
    memcpy(bytes, e->bytes, held);
    free(e->bytes);
    e->bytes = bytes;
    e->size = size;
}

void elastic_review(struct elastic *e, uint32_t held, uint64_t now_ns)
{
    const bool is_due = now_ns >= e->review_ns;

    e->peak = MAX(e->peak, held);
    if (held == e->size)
        elastic_resize(e, e->size_max, held);
    else if (is_due && e->peak <= e->size / 4)
        elastic_resize(e, MAX(2 * e->peak, ELASTIC_SIZE_MIN), held);
    if (is_due) {
        e->peak = 0;
        e->review_ns = now_ns + ELASTIC_PERIOD_NS;
    }
}
