/*
 * What a kernel may answer to a call for a disk, in the few meanings that the rest of the program
 * knows. Every back end passes its errors through here, the simulator too.
 *
 *   -EIO         the device or its file system has failed, whatever name the kernel has for it: a
 *                medium error is ENODATA, a lost path ENOLINK, a time-out ETIMEDOUT, and so on
 *                (blk_status_to_errno() in Linux); a device that was made read-only is EPERM
 *   -ENOSPC      a write finds no room: the file system or the thin pool below it is full, a quota or
 *                limit is reached, or the device has shrunk
 *   -EAGAIN      nothing is wrong with the disk, the kernel was short of something for a moment: the
 *                back end tries again, and the caller never sees this
 *   -EOPNOTSUPP  of a discard: there is none here
 *
 * Calls that deal with names and sizes (DISK_NAME: opening, resizing, renaming, …) also have errors
 * that say something about the name or the caller, such as -ENOENT and -EACCES. Those stay what they
 * are, and nothing is tried again.
 *
 * -EBADF and -ECANCELED stay what they are: the disk was not asked.
 */

#ifndef IO_DISK_ERROR_H
#define IO_DISK_ERROR_H

#include <stdbool.h>

enum disk_call { DISK_READ, DISK_WRITE, DISK_FLUSH, DISK_DISCARD, DISK_NAME };

/* `error` is -errno. */
int disk_error(int error, enum disk_call call, bool is_device);

#endif /* IO_DISK_ERROR_H */
