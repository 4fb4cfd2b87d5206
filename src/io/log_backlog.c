#include "io/log_backlog.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/list.h"
#include "base/pool.h"

struct queued_line {
    struct list link;
    uint32_t len;
    char text[];
};

static struct {
    atomic_bool has_thread;
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    struct list lines;
    size_t len; /* of those, and of the one that the thread is writing */
} backlog = {.mutex = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};

/* A lost log line cannot be reported. */
static void stderr_write(const char *line, uint32_t len)
{
    while (write(STDERR_FILENO, line, len) < 0 && errno == EINTR)
        continue;
}

/* Also true if a write would fail at once. */
static bool stderr_is_ready(void)
{
    return poll(&(struct pollfd){.fd = STDERR_FILENO, .events = POLLOUT}, 1, 0) > 0;
}

static _Noreturn void *backlog_main(void *arg)
{
    (void)arg;
    pthread_mutex_lock(&backlog.mutex);
    for (;;) {
        while (list_empty(&backlog.lines))
            pthread_cond_wait(&backlog.changed, &backlog.mutex);
        struct queued_line *line = container_of(list_pop(&backlog.lines), struct queued_line, link);
        pthread_mutex_unlock(&backlog.mutex);
        stderr_write(line->text, line->len);
        pthread_mutex_lock(&backlog.mutex);
        backlog.len -= line->len;
        free(line);
        pthread_cond_broadcast(&backlog.changed);
    }
}

int log_backlog_start(void)
{
    pthread_t thread;

    list_init(&backlog.lines);
    const int error = pthread_create(&thread, NULL, backlog_main, NULL);
    if (error != 0)
        return -error;
    pthread_setname_np(thread, "log");
    pthread_detach(thread);
    backlog.has_thread = true;
    return 0;
}

static void backlog_append(const char *text, uint32_t len)
{
    while (backlog.len + len > LOG_BACKLOG_MAX)
        pthread_cond_wait(&backlog.changed, &backlog.mutex);
    struct queued_line *line = mem_zalloc(sizeof(*line) + len);
    line->len = len;
    memcpy(line->text, text, len);
    list_init(&line->link);
    list_push(&backlog.lines, &line->link);
    backlog.len += len;
    pthread_cond_broadcast(&backlog.changed);
}

void log_backlog_write(const char *line, uint32_t len)
{
    pthread_mutex_lock(&backlog.mutex);
    if (backlog.has_thread && (backlog.len > 0 || !stderr_is_ready()))
        backlog_append(line, len);
    else
        stderr_write(line, len);
    pthread_mutex_unlock(&backlog.mutex);
}

bool log_backlog_is_empty(void)
{
    pthread_mutex_lock(&backlog.mutex);
    const bool is_empty = backlog.len == 0;
    pthread_mutex_unlock(&backlog.mutex);
    return is_empty;
}

void log_backlog_wait(void)
{
    pthread_mutex_lock(&backlog.mutex);
    while (backlog.len > 0)
        pthread_cond_wait(&backlog.changed, &backlog.mutex);
    pthread_mutex_unlock(&backlog.mutex);
}
