/*
 * Object locks. Whatever needs an object, such as a client's request or a copy for recovery, is a *use*
 * of it. The uses of one object begin in order of arrival, and object.c says which may overlap.
 */

#ifndef OSD_OBJECT_H
#define OSD_OBJECT_H

#include "base/list.h"
#include "osd/object_id.h"
#include "store/store.h"

struct osd;
struct osd_pg;

enum { OSD_OBJECTS_MAX = 4096 }; /* in use at once */

enum osd_use_kind {
    OSD_USE_READ,  /* never of a range with a write in flight */
    OSD_USE_WRITE, /* of whole blocks: it may be pipelined behind other writes */
    OSD_USE_PATCH, /* of part of a block: it becomes a WRITE once it has the rest (edges.c) */
    /* Zeros or EC rows, which depend on what the object holds, and then become a WRITE; or a deletion,
     * which stays alone. */
    OSD_USE_MERGE,
    OSD_USE_COPY, /* of one version, so it excludes writes */
};

struct osd_use {
    enum osd_use_kind kind;
    uint32_t offset, len;
    struct osd_object *object;
    struct list link; /* in object.waiting or object.active */
    bool begun;
    bool is_resident;     /* its layers are pinned when it starts, so no others are loaded */
    bool accepts_unknown; /* otherwise it is refused with -EBADMSG if a layer may be unknown */
    void (*begin)(struct osd_use *u);              /* its turn has come; this only wakes a task */
    void (*refuse)(struct osd_use *u, int status); /* the reign ended while it waited; likewise */
};

/* An object that has uses. */
struct osd_object {
    struct osd_by_id by_id;
    struct osd_pg *pg;
    struct list waiting;
    struct list active;
    struct store_pin pin;
    int pin_result;
};

/* Queues a use. begin() or refuse() is called once, perhaps before this returns. A PATCH gets another
 * begin() whenever an earlier use of its blocks gets its version or ends. -EBUSY: too many objects
 * are in use. */
int osd_use_start(struct osd_pg *pg, const struct store_id *id, struct osd_use *u);
/* The use becomes a WRITE in flight, and lets later writes begin. */
void osd_use_has_version(struct osd_use *u);
void osd_use_end(struct osd_use *u);
/* The reign has ended: refuses all uses that wait. */
void osd_uses_refuse(struct osd_pg *pg, int status);
/* NULL: nothing uses the object, or waits for it. */
struct osd_object *osd_object_find(struct osd *o, const struct store_id *id);
/* A use other than a read is under way. */
bool osd_object_is_written(struct osd *o, const struct store_id *id);

#endif /* OSD_OBJECT_H */
