/*
 * A *scan* is what the recovery of a cluster needs to know of a data disk: its identity, its copy
 * of the cluster's state (rescue/copy.h), and the image layers that it stores. A scan file carries
 * scans from one host to another:
 *
 *   "skerry scan 1\n", an array of disks in msgpack, and the CRC-32C of all that (4 bytes, little-endian)
 *
 *   disk    cluster, UUID, OSD, boots, stamp, head, base, an array of layers
 *   layer   ID, end, PG
 *
 * The copy of the state stays encrypted, so the file holds no secret.
 */

#ifndef RESCUE_SCAN_H
#define RESCUE_SCAN_H

#include "meta/pack.h"
#include "rescue/box.h"
#include "store/inspect/inspect.h"

#define SCAN_MAGIC "skerry scan "

enum { SCAN_FILE_MAX = 1 << 30, SCAN_DISKS_MAX = 16384 };

struct scan_layer {
    uint64_t id;
    uint64_t end; /* behind its last object with data; 0: it has only zeros */
    uint64_t pg;  /* of that object, or else of any */
};

struct scan_disk {
    const char *path; /* NULL: it is on another host */
    uint8_t cluster[16], uuid[16];
    uint32_t osd, boots;
    uint64_t stamp;        /* of the last state that it has acted on; 0: it has no copy */
    struct box head, base; /* as far as they could be read */
    struct scan_layer *layers;
    uint32_t layers_count;
};

/* Zeroed, it is empty. */
struct rescue_scan {
    struct scan_disk *disks;
    uint32_t count;
};

void rescue_scan_free(struct rescue_scan *s);

/* Adds a disk that was checked, and has a state. It reads the whole index. */
void rescue_scan_add_disk(struct rescue_scan *s, struct inspect *in,
                          const struct inspect_report *report, const char *path);

void rescue_scan_encode(const struct rescue_scan *s, struct pack *out);
/* Adds a file's disks. 0; -ENOTSUP: of a newer version; -EBADMSG, and some may have been added. */
int rescue_scan_decode(struct rescue_scan *s, struct slice file);

#endif /* RESCUE_SCAN_H */
