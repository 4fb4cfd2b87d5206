/* Percent-encoded parts of a URL, and the query parameters that filter and page a list. Pure. */

#ifndef ADMIN_QUERY_H
#define ADMIN_QUERY_H

#include "admin/field.h"
#include "meta/problem.h"
#include "meta/map/map.h"

enum { QUERY_LIMIT_MAX = 10000 };

/* An empty text filters nothing. */
struct query {
    json_t *values; /* all parameters, to be read like a body; it owns the texts below */
    const char *prefix, *pool, *label;
    const char *search;   /* part of the name or labels, in any case */
    const char *image;    /* whose snapshots */
    const char *snapshot; /* their name, after the @ */
    const char *after;    /* the last row of the previous page */
    uint32_t limit;       /* UINT32_MAX: none */
    bool is_given;        /* there is at least one parameter */
    bool with_usage;      /* ask the disks how much space each row takes */
};

/* False: it is too long, has a zero byte, or a percent sign without two digits. */
bool url_decode(const char *text, size_t text_len, char *dst, size_t dst_size);

/* `text` is what follows the question mark. The caller releases out->values, also after a failure. */
bool query_parse(const char *text, const struct field *fields, struct query *out,
                 struct problem *p);

#endif /* ADMIN_QUERY_H */
