/* Brings an OSD that the cluster has declared dead back as its next incarnation (rejoin.c). */

#ifndef OSD_RECOVERY_REJOIN_H
#define OSD_RECOVERY_REJOIN_H

#include "store/store.h"

struct osd;

/* What it waits for. */
enum osd_rejoin_state {
    OSD_REJOIN_NONE,
    OSD_REJOIN_ENDING,   /* whatever this incarnation has in flight, and a pause */
    OSD_REJOIN_RENEWING, /* the store, to begin a new incarnation */
};

struct osd_rejoin {
    enum osd_rejoin_state state;
    uint32_t times;    /* lately: each pause is twice as long */
    uint64_t begun_ns; /* when this incarnation was registered */
    uint64_t next_ns;  /* the end of the pause */
    bool renewed;
    struct store_renew renew;
};

void osd_rejoin_start(struct osd *o);
void osd_rejoin_step(struct osd *o);

#endif /* OSD_RECOVERY_REJOIN_H */
