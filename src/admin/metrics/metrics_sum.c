#include "admin/metrics/metrics_sum.h"

#include <stdlib.h>

/* Of times that are no counters, the longest counts: how long something waits now. */
static void add_number(uint64_t *to, uint64_t more, const struct metric_field *f)
{
    if (f->type != METRIC_GAUGE || f->divisor == 0)
        *to += more;
    else if (more > *to)
        *to = more;
}

static void add_times(struct metric_times *to, const struct metric_times *more)
{
    to->sum_ns += more->sum_ns;
    for (uint32_t i = 0; i <= METRIC_TIME_BOUNDS; i++)
        to->counts[i] += more->counts[i];
}

static void add_field(struct metric_row *to, const struct metric_row *more,
                      const struct metric_field *f)
{
    void *at = (char *)to->figures + f->offset;
    const void *from = (const char *)more->figures + f->offset;
    uint64_t sum;

    switch (f->form) {
    case METRIC_TIMES:
        add_times(at, from);
        break;
    case METRIC_BOOL:
        *(bool *)at |= *(const bool *)from;
        break;
    case METRIC_U32:
        sum = *(uint32_t *)at;
        add_number(&sum, *(const uint32_t *)from, f);
        *(uint32_t *)at = (uint32_t)sum;
        break;
    case METRIC_U64:
        add_number(at, *(const uint64_t *)from, f);
        break;
    }
}

static struct metric_row *find_before(const struct list *rows, const struct metric_row *row)
{
    list_for_each (pos, rows) {
        struct metric_row *r = container_of(pos, struct metric_row, link);
        if (r == row)
            break;
        if (r->table == row->table)
            return r;
    }
    return NULL;
}

void metrics_add_up(struct list *rows)
{
    for (struct list *pos = rows->next, *next; pos != rows; pos = next) {
        struct metric_row *row = container_of(pos, struct metric_row, link);
        next = pos->next;
        struct metric_row *first = row->labels[0].name == NULL ? find_before(rows, row) : NULL;
        if (first == NULL)
            continue;
        for (uint32_t i = 0; i < row->table->fields_count; i++)
            add_field(first, row, &row->table->fields[i]);
        list_remove(pos);
        free(row);
    }
}

void metrics_drop_parts(struct list *rows)
{
    for (struct list *pos = rows->next, *next; pos != rows; pos = next) {
        struct metric_row *row = container_of(pos, struct metric_row, link);
        next = pos->next;
        if (row->labels[0].name != NULL)
            continue;
        list_remove(pos);
        free(row);
    }
}
