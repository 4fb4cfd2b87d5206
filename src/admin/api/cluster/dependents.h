/*
 * Lets route handlers find the clients that depend on a node, image or the like
 * (admin/dependents.h).
 */

#ifndef ADMIN_API_DEPENDENTS_H
#define ADMIN_API_DEPENDENTS_H

#include "admin/dependents.h"

struct admin_op;

/* False: the nodes are being asked, and the route's finish() must call this again. */
bool admin_has_surveyed_clients(struct admin_op *op, enum dependents_of of);
/* A new report. Without that survey, it has only what the map knows. */
json_t *admin_dependents(const struct admin_op *op, const struct dependents_subject *subject);
json_t *admin_dependents_of_node(const struct admin_op *op, const struct map_node *n);

#endif /* ADMIN_API_DEPENDENTS_H */
