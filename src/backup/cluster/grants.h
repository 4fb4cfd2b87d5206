/*
 * Compares the access rules and exports in two descriptions of an image or a volume (describe.c).
 * The descriptions must be valid, as plan_make() checks. NULL stands for no rules or no exports.
 *
 * Pure.
 */

#ifndef BACKUP_CLUSTER_GRANTS_H
#define BACKUP_CLUSTER_GRANTS_H

#include <jansson.h>
#include <stdbool.h>

/* Returns new rules that give no client more than either set does. They are empty only if both are. */
json_t *grants_common_rules(json_t *then, json_t *now);

/* Returns a new array of the exports that both lists have, with the most specific first. It leaves
 * out an export whose network contains one in which the lists differ. */
json_t *grants_common_exports(const json_t *then, const json_t *now);

/* Whether the description `whole` has all rules and exports of the description `part`. */
bool grants_are_in(const json_t *part, const json_t *whole);

#endif /* BACKUP_CLUSTER_GRANTS_H */
