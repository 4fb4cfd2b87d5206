/*
 * Decides which properties a pool may have, and whether its disks can meet them. Apply judges
 * commands by these pure functions, and the admin API a change that is only planned.
 *
 * Each returns false after it has put a refusal into `r`.
 */

#ifndef META_POOL_RULE_H
#define META_POOL_RULE_H

#include "meta/command.h"
#include "meta/leader/placement.h"

/* Of a pool that is created at this feature level. */
uint8_t pool_usual_teams(uint32_t level);

/* Fills `p`, apart from its ID. */
bool pool_rule_create(const struct meta_pool_define *c, uint32_t level, struct map_pool *p,
                      struct meta_result *r);

/* Fills `p`, but leaves the number of PGs and min_size as they are, since those change gradually. */
bool pool_rule_change(const struct meta_pool_define *c, const struct map_pool *old,
                      struct map_pool *p, uint32_t *min_size, struct meta_result *r);

/* Sets the class and tags of a pool or an OSD, unless the new ones are META_TEXT_KEPT. */
bool pool_rule_take_class(const char *new_class, const char *new_tags, char class[META_CLASS_MAX],
                          char tags[META_NAME_MAX], struct meta_result *r);

/* What the OSDs that are up offer a pool. */
struct pool_offer {
    uint32_t places; /* members that a PG can have */
    uint32_t domains;
    bool has_lead;
};

struct pool_offer pool_offer_of(const struct map_pool *p, const struct placement_osd *osds,
                                uint32_t count);

bool pool_rule_allows_new(const struct map_pool *p, struct pool_offer offer, struct meta_result *r);
bool pool_rule_allows_change(const struct map_pool *old, struct pool_offer old_offer,
                             const struct map_pool *p, struct pool_offer offer,
                             struct meta_result *r);

#endif /* META_POOL_RULE_H */
