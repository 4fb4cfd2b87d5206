/*
 * Audit records of commands that only use a node's directory, and so work while the node is stopped.
 * A command appends its record to the file `audit-spool` (host/spool.h), and the node moves it to its own log.
 *
 * A record is {"is_secret", "uid", "claim", "action", "target", "time_ms"}, and may have a "detail".
 * A line that cannot be read is reported in the log, and dropped.
 */

#ifndef HOST_AUDIT_SPOOL_H
#define HOST_AUDIT_SPOOL_H

#include "base/audit.h"

/* `type`: AUDIT_CHANGE or AUDIT_SECRET. A failure is only a warning on stderr, since a full disk must
 * not prevent a recovery. */
void audit_spool_add_detailed(const char *dir, enum audit_type type, const char *action,
                              const char *target, const char *detail);

static inline void audit_spool_add(const char *dir, enum audit_type type, const char *action,
                                   const char *target)
{
    audit_spool_add_detailed(dir, type, action, target, NULL);
}

/* Logs the records, and empties the file. */
void audit_spool_drain(const char *dir);
/* Its parser. */
void audit_spool_log(const char *text, size_t len);

#endif /* HOST_AUDIT_SPOOL_H */
