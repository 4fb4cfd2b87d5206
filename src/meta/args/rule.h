/* The arguments of the commands about access rules. */

#ifndef META_ARGS_RULE_H
#define META_ARGS_RULE_H

#include "meta/map/map_rule.h"

/* Adds, replaces or removes an image's rule for one client: see struct map_rule. */
struct meta_rule_set {
    uint64_t image;
    const char *name;
    uint32_t kind, bits, uid, node, right;
    uint8_t ip[16];
    bool is_kept, removes;
};

/* Removes all rules of an image, and ends its restriction. */
struct meta_rules_clear {
    uint64_t image;
};

enum { META_RULES_BATCH_MAX = 256 };

/* A node hands over kept grants (meta/visits.h). */
struct meta_grants_keep {
    const struct meta_rule_set *changes;
    uint32_t changes_count;
    uint32_t done_by; /* the node, if it owes no more; else 0 */
};

/* The name stays the rule's. */
struct meta_rule_set meta_rule_set_of(const struct map_rule *r, bool removes);
struct map_rule meta_rule_set_row(const struct meta_rule_set *a); /* the number in its ID is 0 */

#endif /* META_ARGS_RULE_H */
