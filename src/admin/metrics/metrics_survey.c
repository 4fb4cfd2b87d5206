#include "admin/metrics/metrics_survey.h"

#include <stdio.h>

#include "admin/metrics/metrics_sum.h"
#include "admin/metrics/metrics_text.h"
#include "base/check.h"

struct metrics_figures {
    uint32_t silent;
};

static const struct metric_field fields[] = {
    {"loop_silent_loops", METRIC_GAUGE, METRIC_OF(struct metrics_figures, silent),
     .help = "Event loops missing from this scrape because they did not respond within a second."},
};

const struct metric_table metrics_metrics = {"This response", NULL, sizeof(struct metrics_figures),
                                             fields, COUNT_OF(fields)};

static void leg_answer(struct survey_question *q)
{
    struct metrics_leg *leg = container_of(q, struct metrics_leg, question);

    leg->source.read(leg->source.arg, &leg->rows);
}

void metrics_survey_ask(struct survey *s, struct metrics_answers *a,
                        const struct metrics_source *sources, uint32_t count)
{
    a->count = count;
    for (uint32_t i = 0; i < count; i++) {
        struct metrics_leg *leg = &a->legs[i];
        leg->source = sources[i];
        list_init(&leg->rows);
        survey_ask(s, &leg->question, leg->source.loop, leg_answer);
    }
}

static void list_append(struct list *to, struct list *from)
{
    struct list *link;

    while ((link = list_pop(from)) != NULL)
        list_push(to, link);
}

/* Is a loop silent that does the same work? */
static bool lacks_others(const struct metrics_answers *a, const struct metrics_leg *leg)
{
    for (uint32_t i = 0; i < a->count; i++) {
        if (!a->legs[i].question.is_back && a->legs[i].source.read == leg->source.read)
            return true;
    }
    return false;
}

char *metrics_survey_text(struct metrics_answers *a, const struct metric_table *const *tables)
{
    struct metrics_figures own = {0};
    struct list rows;
    char *text = NULL;
    size_t len = 0;

    list_init(&rows);
    for (uint32_t i = 0; i < a->count; i++) {
        struct metrics_leg *leg = &a->legs[i];
        if (!leg->question.is_back) {
            own.silent++;
            continue;
        }
        if (lacks_others(a, leg))
            metrics_drop_parts(&leg->rows);
        list_append(&rows, &leg->rows);
    }
    metrics_add_up(&rows);
    metric_row_add(&rows, &metrics_metrics, &own);

    FILE *out = open_memstream(&text, &len);
    check(out != NULL);
    metrics_text(out, tables, &rows);
    check(fclose(out) == 0);
    metric_rows_free(&rows);
    return text;
}

void metrics_survey_release(struct metrics_answers *a)
{
    for (uint32_t i = 0; i < a->count; i++)
        metric_rows_free(&a->legs[i].rows);
}
