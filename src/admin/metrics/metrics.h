/*
 * Monitoring over HTTP, for everybody who can reach the port:
 *
 *   GET /metrics   metrics for Prometheus; metrics_survey.h says where they come from
 *   GET /healthz   200 as long as the control loop answers
 *   GET /readyz    200 if the node does its part in the cluster, otherwise 503 and a sentence.
 *                  With ?failed_disks=ignore, a disk that is down does not count: gateways work without it
 *
 * With `has_api`, the admin API is served here, too (admin.h), and at / the console (files.h). Then /metrics needs a user's token.
 *
 * Threading: the control loop. Memory: one allocation per answer, for at most METRICS_ASKED_MAX of
 * them; beyond that, the answer is 503.
 */

#ifndef ADMIN_METRICS_METRICS_H
#define ADMIN_METRICS_METRICS_H

#include "admin/admin.h"
#include "admin/metrics/metrics_survey.h"

enum { METRICS_ASKED_MAX = 16, METRICS_WAIT_MS = 1000 };

struct metrics_config {
    struct loop *loop; /* the control loop */
    struct loop_addr listen;
    bool is_https; /* as in http_config */
    bool has_api;
    const struct metric_table *const *tables; /* in the order in which they are shown; ends with
                                                 NULL */
    /* Whom to ask now; how many. Sources live as long as their loops. */
    uint32_t (*sources)(void *arg, struct metrics_source out[METRICS_SOURCES_MAX]);
    /* False: not, because of `why`. */
    bool (*is_ready)(void *arg, bool ignores_failed_disks, char *why, size_t why_size);
    void *arg;
};

struct metrics;

/* As http_open(). */
int metrics_open(const struct metrics_config *config, struct metrics **out);

/* On its loop, with `has_api`: until then, requests are told to wait. It stays until metrics_close(). */
void metrics_set_api(struct metrics *m, struct admin *api);

/* As http_refuse() and http_idle(): it takes a second at most. */
void metrics_refuse(struct metrics *m);
bool metrics_idle(struct metrics *m);
void metrics_close(struct metrics *m); /* metrics_idle(), and all loops it asked have stopped */

#endif /* ADMIN_METRICS_METRICS_H */
