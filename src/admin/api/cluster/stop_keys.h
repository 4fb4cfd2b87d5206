/*
 * Checks, before nodes are stopped, that their encrypted disks could be unlocked after a restart.
 * Each of these nodes is asked to fetch its disks' keys and try them.
 */

#ifndef ADMIN_API_STOP_KEYS_H
#define ADMIN_API_STOP_KEYS_H

#include "admin/internal.h"

/* For a route's start(): has the named nodes, and those of the named OSDs, try their keys. No names mean all.
 * Returns false while they do, and start() runs again. The op must then catch up, to see the outcomes. */
bool admin_stop_keys_are_tried(struct admin_op *op, const char *names);

/* If a disk with data would stay locked, answers the request and returns true. */
bool admin_stop_keys_refuse(struct admin_op *op);

/* Writes `other`, which may be NULL, and a warning of keys that did not arrive in time. Returns NULL if there
 * is neither. */
enum { STOP_WARNING_MAX = 2 * STATUS_TEXT_MAX };
const char *admin_stop_keys_warning(const struct admin_op *op, const char *other,
                                    char dst[STOP_WARNING_MAX]);

/* The start() of ok-to-stop. */
void admin_stop_try_keys(struct admin_op *op);

/* Turns its verdict into "no" if a disk would stay locked, and adds that warning. Returns the verdict. */
json_t *admin_stop_judge_keys(const struct admin_op *op, json_t *verdict);

#endif /* ADMIN_API_STOP_KEYS_H */
