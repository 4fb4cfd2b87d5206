/*
 * Metrics (base/metric.h) as text: for Prometheus (its text format, version 0.0.4), and for people,
 * as docs/reference/metrics.md. Pure.
 */

#ifndef ADMIN_METRICS_METRICS_TEXT_H
#define ADMIN_METRICS_METRICS_TEXT_H

#include <stdio.h>

#include "base/metric.h"

/* Prints all samples of `rows`, in the order of `tables`, which ends with NULL. A metric without
 * samples is left out. */
void metrics_text(FILE *out, const struct metric_table *const tables[], const struct list *rows);

void metrics_reference(FILE *out, const struct metric_table *const tables[]);

#endif /* ADMIN_METRICS_METRICS_TEXT_H */
