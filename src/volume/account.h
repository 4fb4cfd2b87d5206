/*
 * Finds a volume's account in a ledger of shared resources (base/ledger.h). Gateways, and the node
 * that serves the volume, charge its requests to that account.
 */

#ifndef VOLUME_ACCOUNT_H
#define VOLUME_ACCOUNT_H

#include "base/ledger.h"
#include "meta/map/map.h"

/* `map` may be NULL. */
static inline struct account *volume_account(struct ledger *l, const struct map *map,
                                             uint32_t volume)
{
    const struct map_volume *row = map != NULL ? map_volume(map, volume) : NULL;
    const struct map_image *image = row != NULL ? map_image(map, row->image) : NULL;

    return ledger_account(l, image != NULL ? image->pool : 0, volume);
}

#endif /* VOLUME_ACCOUNT_H */
