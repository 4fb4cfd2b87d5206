/*
 * The table of the health codes that `skerry status` reports, each with its meaning, causes and
 * remedy. `skerry health explain`, the man page and docs/reference/health.md are generated from it.
 * Pure.
 */

#ifndef ADMIN_HEALTH_HEALTH_H
#define ADMIN_HEALTH_HEALTH_H

#include <stdio.h>

#include "meta/problem.h"

enum status_severity { STATUS_OK, STATUS_WARN, STATUS_ERROR };

struct health_code {
    const char *name; /* UPPER_SNAKE, stable */
    enum status_severity severity;
    /* Sentences. Commands are between backticks. */
    const char *meaning, *causes, *action;
};

extern const struct health_code health_codes[]; /* ends with an empty one */

/* In any case of letters; NULL: there is none. */
const struct health_code *health_code_find(const char *name);
/* There is none of this name. Returns -1. */
int health_code_unknown(const char *name, struct problem *p);

void health_reference(FILE *out); /* Markdown */

#endif /* ADMIN_HEALTH_HEALTH_H */
