/* The *toll* delays the replies to clients' writes while merges are behind (fold_toll.c). */

#ifndef OSD_LAYERS_FOLD_TOLL_H
#define OSD_LAYERS_FOLD_TOLL_H

#include "base/list.h"
#include "net/rpc.h"
#include "net/wire_osd.h"

struct osd_pg;
struct osd_write;

struct osd_toll {
    bool is_on;
    uint32_t credit;  /* merged objects that no write has used up */
    uint32_t weight;  /* of all writes */
    struct list line; /* osd_write.link: done, and not acknowledged yet */
};

/* For a client's write that has arrived. False: too many wait for merges, so it must come again. */
bool osd_toll_admit(struct osd_write *w);
void osd_toll_release(struct osd_write *w); /* when it is freed */
/* For a write that could be answered. True: it is woken once it may be. */
bool osd_toll_delays(struct osd_write *w);
/* True: the answer to this write is being delayed, and now goes to `req`. */
bool osd_toll_takes_retry(struct osd_pg *pg, struct rpc_request *req, const struct wire_osd_io *io);

#endif /* OSD_LAYERS_FOLD_TOLL_H */
