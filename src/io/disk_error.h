/*
 * Maps the kernel's errors of disk operations to the few that the rest of the program handles.
 * Every back end passes its errors through here, the simulator too.
 *
 *   -EIO         the device or its file system has failed, whatever name the kernel has for it: a
 *                medium error is ENODATA, a lost path ENOLINK, a time-out ETIMEDOUT, and so on
 *                (blk_status_to_errno() in Linux); a device that was made read-only is EPERM
 *   -ENOSPC      a write finds no space: the file system or the thin pool below it is full, a quota
 *                or limit is reached, or the device has shrunk
 *   -EAGAIN      the disk is healthy, but the kernel was briefly short of a resource: the back end
 *                retries, and the caller never sees this
 *   -EOPNOTSUPP  a discard is not supported here
 *
 * Operations on paths and sizes (DISK_NAME: opening, resizing, renaming, …) also have errors that
 * concern the path or the caller, such as -ENOENT and -EACCES. Those are passed on unchanged, and
 * nothing is retried.
 *
 * -EBADF and -ECANCELED are passed on unchanged too: the operation never reached the disk.
 */

#ifndef IO_DISK_ERROR_H
#define IO_DISK_ERROR_H

#include <stdbool.h>

enum disk_call { DISK_READ, DISK_WRITE, DISK_FLUSH, DISK_DISCARD, DISK_NAME };

/* `error` is -errno. */
int disk_error(int error, enum disk_call call, bool is_device);

#endif /* IO_DISK_ERROR_H */
