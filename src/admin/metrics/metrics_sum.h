/*
 * Loops that share their work each have a row of its metrics (base/metric.h). Those of a table whose rows have no labels
 * become one here. Pure.
 */

#ifndef ADMIN_METRICS_METRICS_SUM_H
#define ADMIN_METRICS_METRICS_SUM_H

#include "base/metric.h"

void metrics_add_up(struct list *rows);

/* One of these loops is silent, so there is no sum: it would go back, as if the node had started anew. */
void metrics_drop_parts(struct list *rows);

#endif /* ADMIN_METRICS_METRICS_SUM_H */
