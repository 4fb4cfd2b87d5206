/*
 * Collects the metrics of all event loops of a node into one text for Prometheus. Each loop replies
 * with a copy of its figures. A loop that does not reply is left out and counted, so only its own
 * metrics are missing.
 */

#ifndef ADMIN_METRICS_METRICS_SURVEY_H
#define ADMIN_METRICS_METRICS_SURVEY_H

#include "base/metric.h"
#include "io/survey.h"

enum { METRICS_SOURCES_MAX = 100 };

/* A loop that has figures. */
struct metrics_source {
    struct loop *loop;
    void (*read)(void *arg, struct list *rows); /* there: adds to `rows` (metric_row_add()) */
    void *arg;
};

struct metrics_answers {
    uint32_t count;
    struct metrics_leg {
        struct survey_question question;
        struct metrics_source source;
        struct list rows;
    } legs[METRICS_SOURCES_MAX];
};

extern const struct metric_table metrics_metrics; /* of the collection itself */

void metrics_survey_ask(struct survey *s, struct metrics_answers *a,
                        const struct metrics_source *sources, uint32_t count);
/* In the survey's done(). `tables` are in the order in which they are shown, and end with NULL. free() it. */
char *metrics_survey_text(struct metrics_answers *a, const struct metric_table *const *tables);
/* In its release(). */
void metrics_survey_release(struct metrics_answers *a);

#endif /* ADMIN_METRICS_METRICS_SURVEY_H */
