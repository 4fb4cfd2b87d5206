/*
 * The parts of a merge on an OSD (L6 in docs/design/DESIGN.md). The code calls merging *folding*.
 *
 *   fold.c          schedules: which layers and objects, and when a PG has finished a layer
 *   fold_window.c   how many objects are merged at once
 *   fold_toll.c     slows clients down while merges are behind
 *   fold_object.c   merges one object
 *   adopt.c         decides whether replicas can do that without copying data
 *   fold_report.c   reports on many layers at once, to the node that commits their merges
 */

#ifndef OSD_LAYERS_FOLD_H
#define OSD_LAYERS_FOLD_H

#include "net/arena.h"
#include "osd/object.h"
#include "osd/write.h"

struct osd;
struct osd_pg;

/* ---- fold_object.c ---- */

enum fold_state {
    FOLD_WAITING,
    FOLD_READING,
    FOLD_ADOPTING,
    FOLD_WRITING,
    FOLD_DELETING,
    FOLD_ENDING
};

struct fold_object {
    /* Set by the caller, who zeroes the rest. */
    struct osd_pg *pg;
    struct store_id from; /* in the upper layer */
    struct arena *memory; /* for its data; if it is zeroed, the first copy allocates it */
    void (*done)(struct fold_object *f);

    /*
     * Valid in done(). 0: every member has the data in the lower layer, and not in the upper one.
     * -ENOENT: the upper layer no longer had the object. Otherwise the merge must be tried again.
     */
    int result;
    uint64_t slowest_ns;  /* the time that its longest read or write took */
    uint64_t advanced_ns; /* valid at any time: when it entered its current wait */

    /* Private. */
    struct task task;
    enum fold_state state;
    struct store_id to;
    struct osd_use use;
    bool is_refused, is_waiting;
    bool may_grow;      /* there was space when it began: its end gives back what it takes */
    uint32_t next, end; /* rows */
    uint64_t present[STORE_BLOCKS_MAX / 64];
    uint8_t *data;
    uint32_t data_first, data_end; /* blocks: those of its rows, also if they are not read */
    struct osd_adoption adoption;
    struct store_read read;
    uint32_t crcs[STORE_BLOCKS_MAX];
};

/* The memory that merging this object needs, which is also the measure of its cost. */
uint32_t fold_object_bytes(const struct osd_pg *pg, const struct store_object *object);
void fold_object_start(struct fold_object *f);
/* The primary's reign has ended. `refuse` is called if the merge still waits for the object's lock. */
void fold_object_refuse(struct fold_object *f,
                        void (*refuse)(struct osd_object *object, int status), int status);

/* ---- fold_window.c ---- */

enum {
    FOLD_OBJECTS_MIN = 4, /* at once, however slow they are */
    FOLD_OBJECTS_MAX = 256,
    FOLD_OBJECTS_BESIDE_CLIENTS = 16,
    FOLD_OBJECTS_PER_RIVAL = 4,
    FOLD_WINDOW_BYTES_MAX = 4 << 20,
};

/* A zeroed window has its smallest size. */
struct fold_window {
    uint32_t objects, bytes; /* in flight */
    uint32_t bytes_max;
    uint64_t halved_ns;    /* 0: never */
    uint32_t rival_writes; /* set by the caller: clients' writes in flight to keep pace with */
};

/* How the merge of one object went. */
struct fold_sample {
    uint32_t bytes;
    uint64_t started_ns, ended_ns, slowest_ns;
    bool is_merged, has_clients;
};

bool fold_window_is_open(const struct fold_window *w, bool has_clients);
void fold_window_enter(struct fold_window *w, uint32_t bytes);
void fold_window_leave(struct fold_window *w, const struct fold_sample *sample);

/* ---- fold_toll.c ---- */

enum {
    FOLD_TOLL_OBJECTS = 3, /* are merged for each one that a client creates */
    FOLD_TOLL_WAIT_S = 10, /* for an answer, at most */
};

void fold_toll_note_merged(struct osd *o);
/* Lets the answers go that are due: all of them unless `is_on`. */
void fold_toll_step(struct osd *o, bool is_on);

/* ---- fold.c ---- */

/* Whether a write to this layer is queued or in flight. The store does not show all of those: a
 * PREPARE that waits for space is not listed yet, and a deletion may be undone. */
bool fold_layer_is_written(const struct osd_pg *pg, uint64_t layer);

#endif /* OSD_LAYERS_FOLD_H */
