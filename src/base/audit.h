/*
 * The audit log: one line for each change, secret read and refusal (docs/reference/audit-log.md).
 *
 *     audit_log(&(struct audit_record){.type = AUDIT_REFUSAL,
 *                                      .actor = {.via = "nvme", .from = address, .claim = nqn},
 *                                      .action = "connect",
 *                                      .target = image,
 *                                      .result = "not_attached"});
 *
 * Any text may be NULL or come from a stranger: it is redacted (base/redact.h), quoted, escaped and
 * truncated here. A caller leaves out the secrets that it knows of. The log level does not apply.
 *
 * Only refusals are rate-limited, per source, so that one client's flood does not hide another's.
 *
 * Threading: any thread. The sink has the line before the call returns.
 */

#ifndef BASE_AUDIT_H
#define BASE_AUDIT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    AUDIT_LINE_MAX = 4096, /* PIPE_BUF, so that the lines of two threads never mix */
    AUDIT_WINDOW_S = 10,
    AUDIT_REFUSALS_MAX = 20, /* lines per source and window */
    AUDIT_SOURCES_MAX = 64,  /* per window; further ones count as one */
};

enum audit_type {
    AUDIT_CHANGE,  /* a request for a change, successful or not */
    AUDIT_COMMIT,  /* a Raft command, as a replica applies it */
    AUDIT_SECRET,  /* a secret was requested */
    AUDIT_ACCESS,  /* stored data was opened, read or written */
    AUDIT_REFUSAL, /* for lack of credentials or rights */
};

struct audit_actor {
    const char *via;   /* the interface: "socket", "api", "native", "s3", "nbd", "nvme", ... */
    const char *user;  /* who it has proved to be */
    const char *claim; /* who it says it is */
    const char *from;  /* its address, with or without a port */
};

struct audit_record {
    enum audit_type type;
    struct audit_actor actor;
    const char *action, *target;
    const char *result; /* an error code; NULL: "ok" */
    const char *detail;
    uint64_t index; /* in the Raft log, or 0 */
};

struct log_sink;

/* Records are dropped until there is a sink. Set it before any thread starts. */
void audit_set_sink(struct log_sink *to);
bool audit_is_enabled(void);

void audit_log(const struct audit_record *r);

/* Logs the counts of suppressed refusals, once their window has ended. Call it every few seconds. */
void audit_tick(void);
/* The same at once, before the process exits. */
void audit_flush(void);

/* A record's `detail` under construction. Start with a zeroed one. */
struct audit_detail {
    char text[1536];
    size_t len;
};

/* Appends an item, such as "size=4096". What does not fit is dropped. */
void audit_detail_add(struct audit_detail *d, const char *fmt, ...)
    __attribute__((format(printf, 2, 3)));

#endif /* BASE_AUDIT_H */
