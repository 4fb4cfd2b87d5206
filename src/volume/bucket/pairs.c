#include "volume/bucket/pairs.h"

enum { PAIR_HEADER = 4 };

bool pairs_add(struct pairs *p, struct slice name, struct slice value)
{
    uint8_t *at = p->bytes + p->len;

    if (name.len > UINT16_MAX || value.len > UINT16_MAX ||
        PAIR_HEADER + name.len + value.len > p->size - p->len)
        return false;
    put_u16(at, (uint16_t)name.len);
    put_u16(at + 2, (uint16_t)value.len);
    if (name.len > 0)
        memcpy(at + PAIR_HEADER, name.base, name.len);
    if (value.len > 0)
        memcpy(at + PAIR_HEADER + name.len, value.base, value.len);
    p->len += PAIR_HEADER + name.len + value.len;
    return true;
}

bool pairs_next(struct slice list, size_t *at, struct slice *name, struct slice *value)
{
    if (list.len - *at < PAIR_HEADER)
        return false;
    const uint8_t *p = (const uint8_t *)list.base + *at;
    if (list.len - *at - PAIR_HEADER < (size_t)get_u16(p) + get_u16(p + 2))
        return false;
    *name = (struct slice){p + PAIR_HEADER, get_u16(p)};
    *value = (struct slice){p + PAIR_HEADER + name->len, get_u16(p + 2)};
    *at += PAIR_HEADER + name->len + value->len;
    return true;
}

struct slice pairs_find(struct slice list, struct slice name)
{
    struct slice found, value;

    for (size_t at = 0; pairs_next(list, &at, &found, &value);) {
        if (slice_equals(found, name))
            return value;
    }
    return (struct slice){NULL, 0};
}

uint32_t pairs_count(struct slice list)
{
    struct slice name, value;
    uint32_t count = 0;

    for (size_t at = 0; pairs_next(list, &at, &name, &value);)
        count++;
    return count;
}
