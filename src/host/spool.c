#include "host/spool.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/log.h"
#include "base/pool.h"
#include "base/redact.h"
#include "host/nodedir.h"

/* Root may run this in a directory of the node's user, so it follows no link. -errno on failure. */
static int spool_open(const char *dir, const char *name, int flags, int lock, struct stat *st)
{
    char path[NODEDIR_PATH_MAX];

    if (!nodedir_path(dir, name, path, sizeof(path)))
        return -ENAMETOOLONG;
    const int fd = open(path, flags | O_RDWR | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0600);
    if (fd < 0)
        return -errno;
    if (flock(fd, lock) == 0 && fstat(fd, st) == 0 && S_ISREG(st->st_mode) && st->st_nlink == 1)
        return fd;
    close(fd);
    return -EINVAL;
}

static int append_line(const char *dir, const char *name, const char *line)
{
    struct stat st = {0}, owner;
    const int fd = spool_open(dir, name, O_CREAT | O_APPEND, LOCK_EX, &st);
    int error = 0;

    if (fd < 0)
        return fd;
    /* The newline comes first, so that a torn record does not spoil the next. */
    if ((size_t)st.st_size + strlen(line) >= SPOOL_MAX)
        error = -EFBIG;
    else if (dprintf(fd, "\n%s", line) < 0 || fsync(fd) < 0 || stat(dir, &owner) < 0 ||
             (geteuid() == 0 && fchown(fd, owner.st_uid, owner.st_gid) < 0))
        error = -errno;
    close(fd);
    return error;
}

int spool_append(const char *dir, const char *name, json_t *record)
{
    char *line = json_dumps(record, JSON_COMPACT);

    json_decref(record);
    if (line == NULL)
        return -EINVAL;
    redact(line);
    const int error = append_line(dir, name, line);
    free(line);
    return error;
}

bool spool_parse(const char *text, size_t len, spool_consumer *consume, void *arg)
{
    bool is_consumed = true;

    for (size_t at = 0; at < len && is_consumed; at++) {
        const char *end = memchr(text + at, '\n', len - at);
        const size_t line_len = end != NULL ? (size_t)(end - text) - at : len - at;
        if (line_len > 0) {
            json_t *record = json_loadb(text + at, line_len, 0, NULL);
            is_consumed = consume(arg, record);
            json_decref(record);
        }
        at += line_len;
    }
    return is_consumed;
}

void spool_drain(const char *dir, const char *name, spool_consumer *consume, void *arg)
{
    struct stat st = {0};
    const int fd = spool_open(dir, name, 0, LOCK_EX | LOCK_NB, &st);

    if (fd < 0)
        return;
    if (st.st_size > 0) {
        char *text = mem_realloc(NULL, SPOOL_MAX);
        const ssize_t len = read(fd, text, SPOOL_MAX);
        if (len < 0 || (spool_parse(text, (size_t)len, consume, arg) && ftruncate(fd, 0) < 0))
            log_error("node", "cannot empty %s error=%d", name, errno);
        free(text);
    }
    close(fd);
}
