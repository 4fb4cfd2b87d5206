/* What other commands do to access rules (apply_rule.c). Below META_LEVEL_GRANTS, they do nothing. */

#ifndef META_APPLY_APPLY_RULE_H
#define META_APPLY_APPLY_RULE_H

#include "meta/state/state_internal.h"

/* Adds or replaces the rule for `rule->who`. The caller marks the image as restricted. */
void apply_rule_put(struct meta_state *s, uint64_t image, struct map_rule rule, uint64_t time_ms);
/* Refuses if the cluster has no space for so many more. */
bool apply_rules_have_space(struct meta_state *s, uint32_t count, struct meta_result *r);

/* A clone or copy is no more open than its source. The first says whether the second can succeed. */
bool apply_rules_may_inherit(struct meta_state *s, const struct map_image *from,
                             struct meta_result *r);
void apply_rules_inherit(struct meta_state *s, const struct map_image *from, uint64_t image);

void apply_rules_move(struct meta_state *s, uint64_t from, uint64_t to);
void apply_rules_of_removed(struct meta_state *s, uint32_t node);

/* For a META_SETTING_SET that was on its way when the level rose. False: it sets no rule. */
bool apply_rule_setting(struct meta_state *s, const struct meta_command *c, struct meta_result *r);
/* The cluster has just reached META_LEVEL_GRANTS. */
void apply_rules_begin(struct meta_state *s, uint64_t time_ms);

/* Shows a command to `s->visits`, before it is applied (meta/visits.h). */
void apply_visits_see(struct meta_state *s, const struct meta_command *c);

#endif /* META_APPLY_APPLY_RULE_H */
