/* Percent-encoded parts of a URL, and the query parameters that filter and page a list. Pure. */

#ifndef ADMIN_QUERY_H
#define ADMIN_QUERY_H

#include "admin/problem.h"
#include "meta/map/map.h"

enum { QUERY_LIMIT_MAX = 10000 };

/* An empty text filters nothing. */
struct query {
    bool is_given; /* there is at least one parameter */
    char prefix[META_NAME_MAX], pool[META_NAME_MAX], label[META_LABELS_MAX];
    char search[META_NAME_MAX];   /* part of the name or labels, in any case */
    char image[MAP_SUBJECT_MAX];  /* whose snapshots */
    char snapshot[META_NAME_MAX]; /* their name, after the @ */
    char after[META_NAME_MAX];    /* the last row of the previous page */
    uint32_t limit;               /* UINT32_MAX: none */
    bool with_usage;              /* ask the disks how much space each row takes */
};

/* False: it is too long, has a zero byte, or a percent sign without two digits. */
bool url_decode(const char *text, size_t text_len, char *dst, size_t dst_size);

/* `text` is what follows the question mark. */
bool query_parse(const char *text, struct query *out, struct problem *p);

#endif /* ADMIN_QUERY_H */
