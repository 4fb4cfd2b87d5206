#include "kube/csi/format_mark.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum {
    BLOCK = 4096,
    MARK_FROM_END = 192 << 10,
    XFS_IN_PROGRESS_AT = 126, /* sb_inprogress, which mkfs.xfs clears last */
};

static const char zeros[BLOCK];

int64_t format_mark_offset(const struct format_mark *m)
{
    return m->device_size / BLOCK * BLOCK - MARK_FROM_END;
}

static void mark_encode(const struct format_mark *m, char block[BLOCK])
{
    memset(block, 0, BLOCK);
    snprintf(block, BLOCK, "skerry csi: mkfs has begun on %s\n", m->volume);
}

/* mkfs.ext4 leaves the first block zero until its end. The kernel mounts neither kind. */
static bool superblock_is_unfinished(const char block[BLOCK])
{
    return memcmp(block, zeros, BLOCK) == 0 ||
           (memcmp(block, "XFSB", 4) == 0 && block[XFS_IN_PROGRESS_AT] == 1);
}

enum format_state format_mark_read(const struct format_mark *m)
{
    const int fd = open(m->device, O_RDONLY | O_CLOEXEC);
    enum format_state state = FORMAT_UNMARKED;
    char mark[BLOCK], block[BLOCK];

    if (fd < 0)
        return state;
    mark_encode(m, mark);
    if (pread(fd, block, BLOCK, format_mark_offset(m)) == BLOCK &&
        memcmp(block, mark, BLOCK) == 0 && pread(fd, block, BLOCK, 0) == BLOCK)
        state = superblock_is_unfinished(block) ? FORMAT_UNFINISHED : FORMAT_FINISHED;
    close(fd);
    return state;
}

static int write_block(const struct format_mark *m, const char block[BLOCK])
{
    const int fd = open(m->device, O_WRONLY | O_DSYNC | O_CLOEXEC);

    if (fd < 0)
        return -1;
    const ssize_t written = pwrite(fd, block, BLOCK, format_mark_offset(m));
    const int error = written < 0 ? errno : EIO;
    close(fd);
    errno = error;
    return written == BLOCK ? 0 : -1;
}

int format_mark_write(const struct format_mark *m)
{
    char mark[BLOCK];

    mark_encode(m, mark);
    return write_block(m, mark);
}

int format_mark_erase(const struct format_mark *m)
{
    return write_block(m, zeros);
}
