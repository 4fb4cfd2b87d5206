/* What the commands about PGs, layers and OSDs record about absent disks (apply_absent.c). */

#ifndef META_APPLY_APPLY_ABSENT_H
#define META_APPLY_APPLY_ABSENT_H

#include "meta/state/state_internal.h"

/* After S has changed from that of `before`, and before `g` is written. */
void apply_absent_see_set(struct meta_state *s, struct map_pg *g, const struct map_pg *before);
/* Before the stale row of an OSD outside S is forgotten. */
void apply_absent_forget_row(struct meta_state *s, struct map_pg *g, uint32_t osd);
/* After `skerry recover` has taken the missing disks out of `before`, with their rows. */
void apply_absent_see_rebuild(struct meta_state *s, struct map_pg *g, const struct map_pg *before);
void apply_absent_remove(struct map_pg *g, uint32_t osd);

/* A merge or flatten has filled this layer. */
void apply_layer_filled(struct meta_state *s, uint64_t root, uint32_t number);
/* A conversion has filled all layers of this root. */
void apply_root_filled(struct meta_state *s, uint64_t root);
bool apply_layer_is_damaged(struct meta_state *s, uint64_t root, uint32_t number);
bool apply_layer_lies_on_damage(struct meta_state *s, const struct map_layer *l);

/* Before a lost OSD is removed: records what its heirs lack. `is_lost` is indexed like `osds`. */
void apply_damage_of_heirs(struct meta_state *s, uint32_t lost, const struct map_osd *osds,
                           const bool *is_lost, uint32_t osds_count);

/* In apply_flatten.c: detaches the layer. False: it is not being flattened. */
bool apply_flatten_commit(struct meta_state *s, uint32_t number);

#endif /* META_APPLY_APPLY_ABSENT_H */
