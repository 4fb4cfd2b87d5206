/* `skerry volume salvage`: runs volume/salvage/ against the cluster, in the calling process. */

#ifndef TRANSFER_VOLUME_SALVAGE_H
#define TRANSFER_VOLUME_SALVAGE_H

#include "transfer/transfer.h"
#include "volume/salvage/salvage.h"

struct salvage_order {
    const char *owner; /* as in struct salvage */
    bool is_dry;
    bool ignores_down_disks;

    /* When all is done and the volume is served again: first this, and then each loss.
     * `unfinished` is NULL, or a warning: buckets on shards are not relinked, or space not freed. */
    void (*on_findings)(void *arg, const struct salvage_findings *findings,
                        const struct problem *unfinished);
    void (*on_loss)(void *arg, const struct salvage_loss *loss);
    void *arg;
};

/* Salvages the volume `t->from`. */
int volume_salvage(const struct transfer *t, const struct salvage_order *order, struct problem *p);

#endif /* TRANSFER_VOLUME_SALVAGE_H */
