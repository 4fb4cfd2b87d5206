/*
 * Metrics. Each part of the program counts in a plain struct, and a constant table beside the
 * struct says what each member is called and means. Code that shows metrics (admin/metrics/metrics.h) reads
 * only the tables, and includes nothing of the parts that count.
 *
 * A struct belongs to one loop, which counts with plain additions. Nobody else reads the struct:
 * the loop is asked, and hands out a copy. So counting costs an instruction or two and needs no
 * atomics.
 *
 * Memory: a table is constant; a row belongs to its receiver until metric_rows_free().
 */

#ifndef BASE_METRIC_H
#define BASE_METRIC_H

#include <stddef.h>
#include <stdint.h>

#include "base/list.h"

/* ---- How long things take ---- */

enum { METRIC_TIME_FIRST = 4, METRIC_TIME_BOUNDS = 21 };

/* counts[i]: those that took up to 2^(METRIC_TIME_FIRST + i) us, 16 us to 16.8 s, and more than the
 * bound before; the last: longer ones. */
struct metric_times {
    uint64_t sum_ns;
    uint64_t counts[METRIC_TIME_BOUNDS + 1];
};

static inline uint32_t metric_time_place(uint64_t ns)
{
    /* The last microsecond that has begun: a bound is part of what lies below it. */
    uint64_t us = (ns > 0 ? ns - 1 : 0) / 1000 >> METRIC_TIME_FIRST;
    uint32_t place = 63 - (uint32_t)__builtin_clzll(2 * us + 1);

    return place < METRIC_TIME_BOUNDS ? place : METRIC_TIME_BOUNDS;
}

static inline void metric_time(struct metric_times *t, uint64_t ns)
{
    t->sum_ns += ns;
    t->counts[metric_time_place(ns)]++;
}

/* ---- What the members of a struct are ---- */

enum metric_type {
    METRIC_COUNTER, /* only goes up; begins at 0 with the process */
    METRIC_GAUGE,
    METRIC_HISTOGRAM, /* a struct metric_times */
};

enum metric_form { METRIC_BOOL, METRIC_U32, METRIC_U64, METRIC_TIMES };

/* A gauge of 64 bits that no number tells: what would last for ever. */
static const uint64_t METRIC_NEVER = UINT64_MAX;

struct metric_field {
    const char *name; /* SUBSYSTEM_NAME_UNIT, as in "osd_used_bytes"; "skerry_" goes before it */
    enum metric_type type;
    enum metric_form form;
    size_t offset;
    uint32_t divisor; /* of what is stored: 10^9 for ns shown as seconds; 0: 1 */
    /* Members that are one metric, told apart by a label, follow each other. The first has the
     * help. */
    const char *label, *value;
    const char *help;
};

/* .form and .offset of a member. */
#define METRIC_OF(type, member)                        \
    .form = _Generic(((const type *)0)->member, bool   \
                     : METRIC_BOOL, uint32_t           \
                     : METRIC_U32, uint64_t            \
                     : METRIC_U64, struct metric_times \
                     : METRIC_TIMES),                  \
    .offset = offsetof(type, member)

struct metric_table {
    const char *about;  /* a heading for people */
    const char *labels; /* of its rows, for people: "osd"; NULL: none */
    size_t size;        /* of the struct */
    const struct metric_field *fields;
    uint32_t fields_count;
};

/* ---- Copies ---- */

enum { METRIC_LABELS_MAX = 2, METRIC_VALUE_MAX = 160 };

struct metric_label {
    const char *name; /* a constant; NULL: none */
    char value[METRIC_VALUE_MAX];
};

struct metric_row {
    struct list link;
    const struct metric_table *table;
    struct metric_label labels[METRIC_LABELS_MAX];
    uint64_t figures[]; /* the struct */
};

/* Add a copy of `figures`, the struct that `table` is about. */
struct metric_row *metric_row_add(struct list *rows, const struct metric_table *table,
                                  const void *figures);

/* A label all of whose values together tell the rows of a table apart. */
void metric_row_label(struct metric_row *row, const char *name, const char *value);
void metric_row_label_number(struct metric_row *row, const char *name, uint64_t value);

void metric_rows_free(struct list *rows);

#endif /* BASE_METRIC_H */
