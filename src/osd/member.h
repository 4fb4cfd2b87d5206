/* A member's side of its primary's requests: SUB_WRITE, QUERY and LIST (member.c). */

#ifndef OSD_MEMBER_H
#define OSD_MEMBER_H

#include "base/list.h"
#include "io/loop.h"
#include "net/rpc.h"
#include "osd/wire.h"
#include "store/store.h"

struct osd;
struct osd_pg;

enum {
    OSD_SUBS_MAX = 2048,
    OSD_LIST_CHUNK = 64 << 10, /* bytes of a LIST's reply */
};

/* One chunk of a LIST, which may wait for pages. */
struct osd_listing {
    struct osd_list_question question;
    struct store_cursor cursor;
    struct loop_timer timer;
    bool is_overdue;
};

/* One of these requests, while it is handled. */
struct osd_sub {
    struct osd *osd;
    struct osd_pg *pg;
    struct task task;
    struct list link; /* in pg.subs */
    struct rpc_request *req;
    struct osd_change *change; /* of parity (ec/change.c) */
    union {
        struct store_write sw;
        struct osd_listing listing;
    };
    struct wire_sub_write message;
    union {
        uint32_t crcs[STORE_BLOCKS_MAX];
        struct wire_adoption adoption;
    };
};

void osd_sub_handle(struct osd *o, struct osd_pg *pg, struct rpc_request *req);
void osd_query_handle(struct osd *o, struct osd_pg *pg, struct rpc_request *req);
void osd_list_handle(struct osd *o, struct osd_pg *pg, struct rpc_request *req);
/* Our store has no write of the PG left, so the requests that wait for that may be answered. */
void osd_queries_drained(struct osd_pg *pg);
/* The newest dedup records of an object above a version, at most `max`; returns how many. */
uint32_t osd_dedups_newest(struct osd *o, const struct store_id *id, uint64_t above,
                           struct store_dedup *out, uint32_t max);
/* Encodes the next chunk of our own list, and returns its length. A version that it lists as prepared
 * is committed once W has reached both that version and `due`. */
uint32_t osd_list_encode(struct osd_pg *pg, uint64_t above, uint64_t due,
                         struct store_cursor *cursor, uint8_t *out, uint32_t out_max, bool *more);

#endif /* OSD_MEMBER_H */
