#include "io/disk_error.h"

#include <errno.h>

static int transfer_error(int error, enum disk_call call, bool is_device)
{
    switch (error) {
    case -EBADF:
    case -ECANCELED:
        return error;
    case -EINTR:
    case -EAGAIN:
    case -EBUSY:
    case -ENOMEM:
        /* What a flush was to save may be lost once it has failed: a second one would hide that. */
        return call == DISK_FLUSH ? -EIO : -EAGAIN;
    case -ENOSPC:
    case -EDQUOT:
    case -EFBIG:
        return call == DISK_READ || (call == DISK_FLUSH && is_device) ? -EIO : -ENOSPC;
    default:
        return -EIO;
    }
}

/* Of a device that is open elsewhere, -EBUSY lasts. */
static int discard_error(int error)
{
    if (error == -EOPNOTSUPP || error == -EBADF || error == -ECANCELED)
        return error;
    return error == -EINTR || error == -EAGAIN || error == -ENOMEM ? -EAGAIN : -EIO;
}

/* What a disk says of itself here is what blk_status_to_errno() has, and a damaged file system. */
static int name_error(int error)
{
    switch (error) {
    case -EDQUOT:
    case -EFBIG:
        return -ENOSPC;
    case -ENODATA:
    case -EREMOTEIO:
    case -ETIMEDOUT:
    case -ETIME:
    case -ENOLINK:
    case -EILSEQ:
    case -EBADE:
    case -EBADMSG:
    case -EUCLEAN:
    case -EOVERFLOW:
    case -EPROTO:
        return -EIO;
    default:
        return error;
    }
}

int disk_error(int error, enum disk_call call, bool is_device)
{
    if (call == DISK_NAME)
        return name_error(error);
    return call == DISK_DISCARD ? discard_error(error) : transfer_error(error, call, is_device);
}
