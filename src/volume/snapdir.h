/*
 * The directory `.snapshot` in the root of a file system. LOOKUP finds it, but listings hide it. It
 * has a read-only subdirectory for each snapshot of the volume.
 *
 * Gateways need no knowledge of it. A file in a snapshot keeps its file number, with a *tag* for
 * the snapshot in the 28 bits above, so it has its own handle and inode number. These functions
 * route a request to the live database or a snapshot's, and translate the file numbers in the
 * request and its reply.
 *
 * Buckets have no such directory. Instead, an access key names the snapshot, and the numbers of its
 * contents (the files that hold object data) get the same tag.
 */

#ifndef VOLUME_SNAPDIR_H
#define VOLUME_SNAPDIR_H

#include "volume/db.h"
#include "volume/fs/fs.h"
#include "volume/volume.h"

enum snapdir_route {
    SNAPDIR_LIVE,     /* to the volume's database */
    SNAPDIR_SNAPSHOT, /* to that of a snapshot */
    SNAPDIR_ANSWERED, /* it has its reply */
    SNAPDIR_LATER,    /* our map is too old */
};

/* What is to be done to a reply. */
enum snapdir_fix {
    SNAPDIR_FIX_NONE,
    SNAPDIR_FIX_FIND,   /* the root has `.snapshot`, unless it has a real file of that name */
    SNAPDIR_FIX_INSIDE, /* numbers get their tag */
    SNAPDIR_FIX_ENTRY,  /* ... and a GETATTR of a root becomes a LOOKUP in `.snapshot` */
    SNAPDIR_FIX_PARENT, /* ... and ".." of a snapshot's root becomes `.snapshot` */
    SNAPDIR_FIX_BUCKET, /* contents get their tag */
};

/* Of one request; zeroed at first. */
struct snapdir_call {
    enum snapdir_fix fix;
    uint64_t tag;
    struct fs_attr folder; /* `.snapshot` */
    uint8_t *request;      /* as it was translated, for the caller to free() */
};

static inline bool snapdir_has(uint64_t file)
{
    return file > VOLUME_FILES_MAX;
}

/* The snapshot that such a file is in. -ENOENT: it was deleted. -EAGAIN: the map is too old. */
int snapdir_snapshot_of(const struct map *map, uint64_t image, uint64_t file,
                        const struct map_snapshot **out);

/* May replace r->request. *snapshot is for SNAPDIR_SNAPSHOT. */
enum snapdir_route snapdir_begin(struct snapdir_call *call, const struct map *map, uint64_t image,
                                 struct db_request *r, const struct map_snapshot **snapshot);

enum snapdir_route snapdir_begin_bucket(struct snapdir_call *call, const struct map *map,
                                        uint64_t image, struct db_request *r,
                                        const struct map_snapshot **snapshot);

/* Call it once, before the answer. May replace r->reply; returns the status to answer with. */
int snapdir_end(const struct snapdir_call *call, struct db_request *r, int status);

#endif /* VOLUME_SNAPDIR_H */
