/* Lists what a loss damages, before the operator accepts it. A refusal has space for only some of the names. */

#ifndef CLI_CLUSTER_DAMAGE_H
#define CLI_CLUSTER_DAMAGE_H

#include <jansson.h>

/* Both are arrays of names, or NULL. `cause` begins a sentence: "Without osd.2". */
void cli_print_damage(const char *cause, const json_t *certain, const json_t *possible);

#endif /* CLI_CLUSTER_DAMAGE_H */
