#include "admin/metrics/metrics_text.h"

#include <string.h>

static const char *const type_names[] = {
    [METRIC_COUNTER] = "counter", [METRIC_GAUGE] = "gauge", [METRIC_HISTOGRAM] = "histogram"};

/* ---- Samples ---- */

/* Exact, whatever a double would make of it. */
static void text_number(FILE *out, uint64_t value, uint32_t divisor)
{
    if (divisor <= 1) {
        fprintf(out, "%llu", (unsigned long long)value);
        return;
    }
    int digits = 0;
    for (uint32_t d = divisor; d > 1; d /= 10)
        digits++;
    fprintf(out, "%llu.%0*llu", (unsigned long long)(value / divisor), digits,
            (unsigned long long)(value % divisor));
}

static void text_label(FILE *out, const char **before, const char *name, const char *value)
{
    fprintf(out, "%s%s=\"", *before, name);
    for (const char *c = value; *c != '\0'; c++) {
        if (*c == '\n')
            fputs("\\n", out);
        else if (*c == '\\' || *c == '"')
            fprintf(out, "\\%c", *c);
        else
            fputc(*c, out);
    }
    fputc('"', out);
    *before = ",";
}

/* The name of a sample and its labels; `bound`: of a histogram's bucket, NULL: it is none. */
static void text_name(FILE *out, const struct metric_row *row, const struct metric_field *f,
                      const char *suffix, const char *bound)
{
    const char *before = "{";

    fprintf(out, "skerry_%s%s", f->name, suffix);
    for (uint32_t i = 0; i < METRIC_LABELS_MAX && row->labels[i].name != NULL; i++)
        text_label(out, &before, row->labels[i].name, row->labels[i].value);
    if (f->label != NULL)
        text_label(out, &before, f->label, f->value);
    if (bound != NULL)
        text_label(out, &before, "le", bound);
    fputs(before[0] == ',' ? "} " : " ", out);
}

static void text_times(FILE *out, const struct metric_row *row, const struct metric_field *f,
                       const struct metric_times *t)
{
    uint64_t count = 0;

    for (uint32_t i = 0; i <= METRIC_TIME_BOUNDS; i++) {
        char bound[24] = "+Inf";
        uint64_t us = 1ull << (METRIC_TIME_FIRST + i);
        if (i < METRIC_TIME_BOUNDS)
            snprintf(bound, sizeof(bound), "%llu.%06llu", (unsigned long long)us / 1000000,
                     (unsigned long long)us % 1000000);
        count += t->counts[i];
        text_name(out, row, f, "_bucket", bound);
        fprintf(out, "%llu\n", (unsigned long long)count);
    }
    text_name(out, row, f, "_sum", NULL);
    text_number(out, t->sum_ns, 1000000000);
    fputc('\n', out);
    text_name(out, row, f, "_count", NULL);
    fprintf(out, "%llu\n", (unsigned long long)count);
}

static void text_sample(FILE *out, const struct metric_row *row, const struct metric_field *f)
{
    const void *at = (const char *)row->figures + f->offset;
    uint64_t value = 0;

    switch (f->form) {
    case METRIC_TIMES:
        text_times(out, row, f, at);
        return;
    case METRIC_BOOL:
        value = *(const bool *)at;
        break;
    case METRIC_U32:
        value = *(const uint32_t *)at;
        break;
    case METRIC_U64:
        value = *(const uint64_t *)at;
        break;
    }
    text_name(out, row, f, "", NULL);
    if (f->type == METRIC_GAUGE && f->form == METRIC_U64 && value == METRIC_NEVER)
        fputs("+Inf", out);
    else
        text_number(out, value, f->divisor);
    fputc('\n', out);
}

/* ---- Metrics ---- */

/* How many fields from `first` on are one metric. */
static uint32_t metric_width(const struct metric_table *t, uint32_t first)
{
    uint32_t end = first + 1;

    while (end < t->fields_count && strcmp(t->fields[end].name, t->fields[first].name) == 0)
        end++;
    return end - first;
}

static void text_metric(FILE *out, const struct metric_table *t, uint32_t first, uint32_t width,
                        const struct list *rows)
{
    const struct metric_field *f = &t->fields[first];

    fprintf(out, "# HELP skerry_%s %s\n# TYPE skerry_%s %s\n", f->name, f->help, f->name,
            type_names[f->type]);
    list_for_each (link, rows) {
        const struct metric_row *row = container_of(link, struct metric_row, link);
        for (uint32_t i = 0; row->table == t && i < width; i++)
            text_sample(out, row, &f[i]);
    }
}

static bool table_has_rows(const struct metric_table *t, const struct list *rows)
{
    list_for_each (link, rows) {
        if (container_of(link, struct metric_row, link)->table == t)
            return true;
    }
    return false;
}

void metrics_text(FILE *out, const struct metric_table *const tables[], const struct list *rows)
{
    for (uint32_t i = 0; tables[i] != NULL; i++) {
        const struct metric_table *t = tables[i];
        if (!table_has_rows(t, rows))
            continue;
        for (uint32_t first = 0, width; first < t->fields_count; first += width) {
            width = metric_width(t, first);
            text_metric(out, t, first, width, rows);
        }
    }
}

/* ---- For people ---- */

static void reference_metric(FILE *out, const struct metric_table *t, uint32_t first,
                             uint32_t width)
{
    const struct metric_field *f = &t->fields[first];

    fprintf(out, "| `skerry_%s` | %s | ", f->name, type_names[f->type]);
    for (uint32_t i = 0; f->label != NULL && i < width; i++)
        fprintf(out, "%s`%s`", i == 0 ? "" : ", ", f[i].value);
    fprintf(out, " | %s |\n", f->help);
}

void metrics_reference(FILE *out, const struct metric_table *const tables[])
{
    for (uint32_t i = 0; tables[i] != NULL; i++) {
        const struct metric_table *t = tables[i];
        fprintf(out, "\n## %s\n\n", t->about);
        if (t->labels != NULL)
            fprintf(out, "Labels: %s.\n\n", t->labels);
        fprintf(out, "| metric | type | by | |\n|---|---|---|---|\n");
        for (uint32_t first = 0, width; first < t->fields_count; first += width) {
            width = metric_width(t, first);
            reference_metric(out, t, first, width);
        }
    }
}
