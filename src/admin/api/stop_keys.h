/* The part of ok-to-stop that asks whether the disks would open again. */

#ifndef ADMIN_API_STOP_KEYS_H
#define ADMIN_API_STOP_KEYS_H

#include "admin/internal.h"

/* The route's start(): has the named nodes, and those of the named OSDs, try their keys. Then it catches
 * up, so that the map has the outcomes. */
void admin_stop_try_keys(struct admin_op *op);

/* Turns a verdict into "no" if a disk with data would stay locked, or may. Returns the verdict. */
json_t *admin_stop_judge_keys(const struct admin_op *op, json_t *verdict);

#endif /* ADMIN_API_STOP_KEYS_H */
