/*
 * The format mark tells any worker that a volume was blank when mkfs began on it, and has not been
 * mounted since. It is stored on the image itself, because workers cannot change the cluster's state.
 *
 * It is one block of 4 KiB, 192 KiB before the image's end: "skerry csi: mkfs has begun on VOLUME\n",
 * then zeros. mkfs.ext4 and mkfs.xfs wipe at most the last 128 KiB, and leave that block alone as free
 * space. A clone has another VOLUME, so its source's mark means nothing to it.
 *
 * The mark alone never condemns a file system: a driver of release 0.4 mounts a finished one without
 * erasing the mark. Both mkfs programs complete the first superblock last, so that is checked too.
 */

#ifndef KUBE_CSI_FORMAT_MARK_H
#define KUBE_CSI_FORMAT_MARK_H

#include <stdbool.h>
#include <stdint.h>

struct format_mark {
    const char *device, *volume;
    int64_t device_size;
};

enum format_state {
    FORMAT_UNMARKED,   /* also if the device cannot be read */
    FORMAT_UNFINISHED, /* the image holds nothing but part of what mkfs writes */
    FORMAT_FINISHED,   /* it is marked, but may hold a file system */
};

enum format_state format_mark_read(const struct format_mark *m);
/* These two are durable, and return 0 or -1 with errno. Erase only a mark that was read. */
int format_mark_write(const struct format_mark *m);
int format_mark_erase(const struct format_mark *m);

int64_t format_mark_offset(const struct format_mark *m); /* negative: the device is too small */

#endif /* KUBE_CSI_FORMAT_MARK_H */
