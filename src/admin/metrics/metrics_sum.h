/*
 * Sums metrics across event loops. Loops that share a task each report a row of the same table of
 * metrics (base/metric.h). If the table's rows have no labels, they are merged into one. Pure.
 */

#ifndef ADMIN_METRICS_METRICS_SUM_H
#define ADMIN_METRICS_METRICS_SUM_H

#include "base/metric.h"

void metrics_add_up(struct list *rows);

/* One of these loops is silent, so there is no sum: it would go back, as if the node had started anew. */
void metrics_drop_parts(struct list *rows);

#endif /* ADMIN_METRICS_METRICS_SUM_H */
