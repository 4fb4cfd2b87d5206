#include "io/disks.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/pool.h"

/*
 * disk_answers(): tests whether a device or file completes a read within a timeout.
 *
 * A read of a hung device cannot be cancelled, so a detached thread makes it, and may stay blocked.
 * Such a probe is a `struct question`. Until its read returns, all callers that ask about the same
 * path wait for that probe, so there is never more than one such thread for each device.
 */

enum { BLOCK = 4096 };

struct question {
    struct question *next; /* in `asked`, until it is answered */
    char *path;
    struct timespec begun;
    uint32_t users; /* its thread, and those who wait */
    bool is_answered;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* of all that follows */
static pthread_cond_t news = PTHREAD_COND_INITIALIZER;
static struct question *asked;

static void question_leave(struct question *q)
{
    if (--q->users > 0)
        return;
    free(q->path);
    free(q);
}

static void question_end(struct question *q)
{
    struct question **at = &asked;

    while (*at != q)
        at = &(*at)->next;
    *at = q->next;
    q->is_answered = true;
    pthread_cond_broadcast(&news);
}

static void read_first_block(const char *path)
{
    void *block = mem_alloc_aligned(BLOCK, BLOCK);
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_DIRECT);

    if (fd < 0 && errno == EINVAL) /* a file in memory */
        fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd >= 0) {
        ssize_t ignored = pread(fd, block, BLOCK, 0);
        (void)ignored;
        close(fd);
    }
    free(block);
}

/* An error is an answer, too. Opening anything but a disk may have side effects. */
static void *question_main(void *arg)
{
    struct question *q = arg;
    struct stat st;

    if (stat(q->path, &st) == 0 && (S_ISREG(st.st_mode) || S_ISBLK(st.st_mode)))
        read_first_block(q->path);
    pthread_mutex_lock(&lock);
    question_end(q);
    question_leave(q);
    pthread_mutex_unlock(&lock);
    return NULL;
}

static struct question *question_find(const char *path)
{
    struct question *q = asked;

    while (q != NULL && strcmp(q->path, path) != 0)
        q = q->next;
    return q;
}

/* NULL: there is no thread for it. */
static struct question *question_begin(const char *path)
{
    struct question *q = mem_zalloc(sizeof(*q));
    pthread_attr_t detached;
    pthread_t thread;

    q->path = mem_strdup(path);
    q->users = 1;
    q->next = asked;
    asked = q;
    clock_gettime(CLOCK_MONOTONIC, &q->begun);
    pthread_attr_init(&detached);
    pthread_attr_setdetachstate(&detached, PTHREAD_CREATE_DETACHED);
    int result = pthread_create(&thread, &detached, question_main, q);
    pthread_attr_destroy(&detached);
    if (result == 0)
        return q;
    question_end(q);
    question_leave(q);
    return NULL;
}

bool disk_answers(const char *path, uint32_t seconds)
{
    bool is_answered = true;

    pthread_mutex_lock(&lock);
    struct question *q = question_find(path);
    if (q == NULL)
        q = question_begin(path);
    if (q != NULL) {
        struct timespec end = {q->begun.tv_sec + seconds, q->begun.tv_nsec};
        q->users++;
        while (!q->is_answered && pthread_cond_clockwait(&news, &lock, CLOCK_MONOTONIC, &end) == 0)
            ;
        is_answered = q->is_answered;
        question_leave(q);
    }
    pthread_mutex_unlock(&lock);
    return is_answered;
}
