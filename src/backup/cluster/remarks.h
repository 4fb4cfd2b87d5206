/* Sentences for a job's final message (worker_remark()) that name images and volumes. */

#ifndef BACKUP_CLUSTER_REMARKS_H
#define BACKUP_CLUSTER_REMARKS_H

#include "backup/cluster/holes.h"
#include "backup/cluster/plan.h"

/* As many names as a message has space for. Zeroed at first. */
struct remark_names {
    char text[100];
    uint32_t left_out;
};

void remark_names_add(struct remark_names *names, const char *name);
/* Adds "WHAT: a, b and 3 more.", unless there are no names. */
void remark_names(struct worker *w, const char *what, const struct remark_names *names);

enum { REMARK_TIME_SIZE = 40 };
void remark_time(uint64_t time_ms, char dst[REMARK_TIME_SIZE]);

struct holes_total remark_holes_of(const struct plan *plan);
/* Names the items whose data is older than their restore point, and the first hole. */
void remark_on_plan(struct worker *w, const struct plan *plan);

#endif /* BACKUP_CLUSTER_REMARKS_H */
