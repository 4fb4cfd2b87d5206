/* What this node knows about the whole cluster as metrics: the output of `skerry status` in
 * numbers. Pure. */

#ifndef ADMIN_METRICS_METRICS_CLUSTER_H
#define ADMIN_METRICS_METRICS_CLUSTER_H

#include "admin/health/status.h"
#include "base/metric.h"
#include "volume/room.h"

extern const struct metric_table check_metrics;
extern const struct metric_table cluster_metrics; /* of struct status_report */
extern const struct metric_table jobs_metrics;    /* a row for each kind */
extern const struct metric_table backup_metrics;  /* a row for each target */
extern const struct metric_table pgs_metrics;     /* a row for each pool */

void metrics_cluster(struct list *rows, const struct status_input *in);

extern const struct metric_table room_metrics; /* of struct room_of_pool: a row for each pool */

void metrics_room(struct list *rows, const struct room_table *t, const struct map *m);

#endif /* ADMIN_METRICS_METRICS_CLUSTER_H */
