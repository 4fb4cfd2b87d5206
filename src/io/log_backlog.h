/*
 * Writes log lines to stderr, and queues them while its reader is behind. Otherwise a stalled journal
 * would block every loop that logs, and all voters log each commit.
 *
 * Lines keep their order, and none is dropped: when the backlog is full, writers wait. Any thread.
 */

#ifndef IO_LOG_BACKLOG_H
#define IO_LOG_BACKLOG_H

#include <stdbool.h>
#include <stdint.h>

enum { LOG_BACKLOG_MAX = 8 << 20 };

/* Starts the thread that empties the backlog. Without it, every write waits for the reader. */
int log_backlog_start(void);

/* At most PIPE_BUF bytes, so that it is one write(), which a writable stderr takes at once. */
void log_backlog_write(const char *line, uint32_t len);

/* A source of many lines should pause until it is. */
bool log_backlog_is_empty(void);

/* Waits until the backlog is empty, as before an exit. */
void log_backlog_wait(void);

#endif /* IO_LOG_BACKLOG_H */
