/*
 * Lists of names and values, as they are stored and sent: headers, tags, grants, settings.
 * Each pair is u16 bytes of name, u16 bytes of value, name, value. A list ends before the first
 * pair that is not whole.
 */

#ifndef VOLUME_BUCKET_PAIRS_H
#define VOLUME_BUCKET_PAIRS_H

#include <stdbool.h>

#include "base/bytes.h"

/* A list that is being written. */
struct pairs {
    uint8_t *bytes;
    size_t len, size;
};

bool pairs_add(struct pairs *p, struct slice name, struct slice value); /* false: it is full */

/* False: there are no more. `at` begins at 0. */
bool pairs_next(struct slice list, size_t *at, struct slice *name, struct slice *value);
struct slice pairs_find(struct slice list, struct slice name); /* base NULL: not there */
uint32_t pairs_count(struct slice list);

static inline struct slice pairs_slice(const struct pairs *p)
{
    return (struct slice){p->bytes, p->len};
}

static inline struct slice text_slice(const char *text)
{
    return (struct slice){text, text != NULL ? strlen(text) : 0};
}

/* As memcmp(): the order in which SQLite sorts keys. */
static inline int slice_compare(struct slice a, struct slice b)
{
    size_t len = a.len < b.len ? a.len : b.len;
    int order = len > 0 ? memcmp(a.base, b.base, len) : 0;

    return order != 0 ? order : (a.len > b.len) - (a.len < b.len);
}

static inline bool slice_starts_with(struct slice s, struct slice prefix)
{
    return s.len >= prefix.len && (prefix.len == 0 || memcmp(s.base, prefix.base, prefix.len) == 0);
}

static inline bool slice_equals(struct slice a, struct slice b)
{
    return a.len == b.len && slice_starts_with(a, b);
}

#endif /* VOLUME_BUCKET_PAIRS_H */
