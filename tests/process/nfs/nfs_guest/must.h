/* What the programs share that ask a mounted volume for what POSIX says. */

#ifndef TESTS_NFS_GUEST_MUST_H
#define TESTS_NFS_GUEST_MUST_H

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

enum { USER = 1000, GROUP = 1000, FRIENDS = 2000, NOBODY = 65534, BLOCK = 4096 };

static const char *test_name;
static int faults;

static inline void must(bool holds, const char *what, int line)
{
    if (holds)
        return;
    printf("%s, line %d: not so: %s (%s)\n", test_name, line, what, strerror(errno));
    faults++;
}
#define MUST(what) must(what, #what, __LINE__)
/* The call fails, with this error. */
#define REFUSED(error, call) \
    must((errno = 0, (call) == -1) && errno == (error), #error " " #call, __LINE__)

static inline struct stat stat_of(const char *path)
{
    struct stat st = {0};

    MUST(lstat(path, &st) == 0);
    return st;
}

static inline void put(const char *path, int flags, const char *text)
{
    int fd = open(path, O_WRONLY | O_CREAT | flags, 0644);

    MUST(fd >= 0);
    MUST(write(fd, text, strlen(text)) == (ssize_t)strlen(text));
    MUST(close(fd) == 0);
}

static inline bool has(const char *path, const char *text)
{
    char bytes[256] = {0};
    int fd = open(path, O_RDONLY);
    ssize_t len = read(fd, bytes, sizeof(bytes) - 1);

    close(fd);
    return len == (ssize_t)strlen(text) && strcmp(bytes, text) == 0;
}

/* In a process of a user who is in GROUP and FRIENDS. */
static inline void as_user(void (*run)(void))
{
    int status = 0;

    fflush(stdout);
    pid_t pid = fork();
    if (pid == 0) {
        faults = 0;
        MUST(setgroups(1, (gid_t[]){FRIENDS}) == 0 && setgid(GROUP) == 0 && setuid(USER) == 0);
        run();
        fflush(stdout);
        _exit(faults != 0);
    }
    MUST(waitpid(pid, &status, 0) == pid);
    faults += status != 0;
}

#endif /* TESTS_NFS_GUEST_MUST_H */
