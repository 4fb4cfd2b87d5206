/*
 * The OSD's internal interface for nearly full disks (R13 in docs/design/DESIGN.md). A disk keeps a
 * reserve, which is divided into *tiers*, and an operation's tier says how much of the reserve it
 * may use.
 *
 * Blocks and the log each have a reserve. Of each, a write takes nothing, *borrows* or *allocates*. Only
 * allocation depends on who asks, and only a client's counts against a quota. Nobody allocates from the
 * last tier, so merges, trims and EC overwrites can always borrow it. Volume metadata may grow slightly
 * beyond a quota, so that deletions always succeed.
 *
 * Members report their tiers, and a window that bounds each primary's bytes in flight. So a burst cannot
 * overrun the reserve before the primaries hear of it. If an indispensable shard has no space for a write
 * all the same, an activation rolls the write back, and the retry gets -ENOSPC.
 */

#ifndef OSD_SPACE_H
#define OSD_SPACE_H

#include "net/rpc.h"
#include "net/wire_osd.h"
#include "osd/wire/report.h"
#include "store/store.h"

struct osd;
struct osd_pg;
struct osd_write;

/* Each tier may go deeper into the reserve than the one before. These numbers are sent. */
enum osd_tier {
    OSD_TIER_CLIENT,    /* new data: none of the reserve, and quotas apply */
    OSD_TIER_REPAIR,    /* half of it */
    OSD_TIER_METADATA,  /* WIRE_OSD_RESERVE: three quarters */
    OSD_TIER_TRANSIENT, /* it gives back what it takes: all but one object's worth */
    OSD_TIER_NONE,      /* it takes nothing */
};

/* Of an operation, the tiers that it draws on. Of a disk, the first ones that still have space. */
struct osd_tiers {
    uint8_t blocks, log;
};

static inline struct osd_tiers osd_tiers_at(enum osd_tier tier)
{
    return (struct osd_tiers){(uint8_t)tier, (uint8_t)tier};
}

static inline bool osd_tiers_allow(struct osd_tiers disk, struct osd_tiers need)
{
    return disk.blocks <= need.blocks && disk.log <= need.log;
}

/* What a write does to the blocks and the log of a member. */
struct osd_cost {
    enum { OSD_FREE, OSD_BORROWS, OSD_ALLOCATES } blocks, log;
};

/* What a write was admitted with. */
struct osd_space_grant {
    struct osd_tiers need;
    bool is_exact; /* its worst case did not fit, so `need` depends on what the object holds */
};

/* What is known of a disk's space. All zeros: there is plenty. */
struct osd_disk_space {
    uint64_t patient_ns; /* it ran out of blocks just now: until then, they may come back */
    uint32_t window;     /* bytes that we may have in flight to it; 0: any number */
    uint32_t in_flight;
    struct osd_tiers tiers;
};

/* Space for a PG that is being copied to this disk. The primary renews it until all is copied. */
struct osd_reservation {
    uint64_t pg, bytes;
    uint64_t received; /* of these bytes */
    uint64_t end_ns;
    uint8_t priority; /* WIRE_RESERVE_* */
};

enum {
    OSD_RESERVATIONS_MAX = 128,
    OSD_RESERVATION_S = 5,
    OSD_WRITE_RECORD_BYTES = 512,   /* of the log, that are set aside for each write in flight */
    OSD_OBJECT_RECORD_BYTES = 4096, /* … that one write takes at most */
};

/* ---- room.c: our own disk ---- */

/* As it will be when the admitted writes are done; and without them. */
struct osd_tiers osd_disk_tiers(struct osd *o);
struct osd_tiers osd_disk_tiers_now(struct osd *o);
bool osd_disk_has_space(struct osd *o, enum osd_tier tier);
/* The bytes of blocks that this tier must leave free. */
uint64_t osd_disk_floor(const struct osd *o, const struct store_space *space, enum osd_tier tier);
/* A queue of writes of this size would fill it, so primaries cannot wait for the next lease to hear. */
bool osd_disk_report_is_due(struct osd *o, uint32_t write_bytes);
struct wire_space_report osd_disk_report_make(struct osd *o);
void osd_disk_report_take(struct osd *o, uint32_t from, struct wire_space_report report);
void osd_room_handle(struct osd *o, struct rpc_request *req);
void osd_usage_handle(struct osd *o, struct rpc_request *req);

/* ---- space.c: writes ---- */

/* On every member, by their last reports. */
bool osd_pg_has_space(const struct osd_pg *pg, enum osd_tier tier);
/* Likewise, whether their logs still admit the new records of clients. */
bool osd_pg_has_log_space(const struct osd_pg *pg);
/* Whether background work that holds so many bytes for a moment may take more, without touching a reserve. */
bool osd_pg_can_lend(const struct osd_pg *pg, uint32_t bytes);
/* 0; -ENOSPC; -EBUSY: that is not certain yet. */
int osd_space_admit(struct osd_pg *pg, const struct rpc_request *req, const struct wire_osd_io *io,
                    struct osd_space_grant *grant);
/* The same for osd_write_own(). */
int osd_space_admit_own(struct osd_write *w, bool has_space);
/* Just before it gets a version, after which no store may refuse it. */
int osd_space_confirm(struct osd_write *w);
/* Deletions free little of a full log while their tombstones are kept for an absent member. This gives
 * up its stale row, at the price of a full comparison if it returns. */
void osd_space_release_tombstones(struct osd_pg *pg);
/* How many blocks of its range the object has. */
uint32_t osd_blocks_there(const struct store_object *object, const struct wire_osd_io *io);

/* ---- recovery/reservation.c: copies ---- */

void osd_reserve_handle(struct osd_pg *pg, struct rpc_request *req);
/* A copy that makes an object larger has arrived. False: there is no space for it. */
bool osd_reservation_draw(struct osd_pg *pg, uint32_t bytes);

#endif /* OSD_SPACE_H */
