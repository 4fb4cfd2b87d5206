/* `skerry volume salvage`: rebuilds a volume's damaged database in the calling process. It runs
 * the code of volume/salvage/ against the cluster. */

#ifndef TRANSFER_VOLUME_SALVAGE_H
#define TRANSFER_VOLUME_SALVAGE_H

#include "transfer/transfer.h"
#include "volume/salvage/salvage.h"

struct salvage_options {
    const char *owner; /* the user for buckets that have lost their owner; NULL: a new user */
    bool is_dry;
    bool ignores_down_disks;

    /* When the salvage is done and the volume is served again, on_findings() is called once, and
     * then on_loss() for each loss. `unfinished` is NULL, or a warning that buckets on shards were
     * not relinked, or that space was not freed. */
    void (*on_findings)(void *arg, const struct salvage_findings *findings,
                        const struct problem *unfinished);
    void (*on_loss)(void *arg, const struct salvage_loss *loss);
    void *arg;
};

/* Salvages the volume `t->from`. */
int volume_salvage(const struct transfer *t, const struct salvage_options *options,
                   struct problem *p);

#endif /* TRANSFER_VOLUME_SALVAGE_H */
