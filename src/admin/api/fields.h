/* Descriptions of request fields (admin/field.h) that the routes of several files share. */

#ifndef ADMIN_API_FIELDS_H
#define ADMIN_API_FIELDS_H

#include "admin/field.h"

enum {
    SCHEDULE_EVERY_MAX_S = 366 * 86400,
    SCHEDULE_KEEP_MAX = 200, /* an image has 255 layers at most */
};

#define EXIST_OK_FIELD                                                              \
    "exist_ok", FIELD_BOOLEAN, .text = "succeed if it already exists as requested", \
                               .flag = "--exist-ok"

#define POOL_FIELD                                                                            \
    "pool", FIELD_STRING, .text = "pool to store it in (default: default)", .flag = "--pool", \
                          .value = "POOL"

#define LABELS_FIELD \
    "labels", FIELD_STRING, .text = "comma-separated labels, such as team=web", .flag = "--labels"

#define DESCRIPTION_FIELD                                                                  \
    "description", FIELD_STRING, .text = "free-form description", .flag = "--description", \
                                 .value = "TEXT"

#define READ_ONLY_FIELD                                                      \
    "read_only", FIELD_BOOLEAN, .text = "refuse writes", .flag = "--access", \
                                .value = "read|write", .help = "read: make it read-only"

#define WRITERS_FIELD                                                                    \
    "writers", FIELD_STRING,                                                             \
        .choices = "turns|one|many", .code = "invalid_writers",                          \
        .action = "use many for a cluster file system, and one to refuse a second host", \
        .flag = "--writers", .value = "turns|one|many"

#define SNAPSHOT_EVERY_FIELD                                                            \
    "snapshot_every_seconds", FIELD_INTEGER,                                            \
        .max = SCHEDULE_EVERY_MAX_S,                                                    \
        .text = "interval of scheduled snapshots, at least 60; 0 removes the schedule", \
        .flag = "--every", .value = "TIME", .form = FLAG_PERIOD, .is_separate = true,   \
        .help = "interval, such as 1h or 1d; none removes the schedule"

#define SNAPSHOTS_KEPT_FIELD                                                                  \
    "snapshots_kept", FIELD_INTEGER, .max = SCHEDULE_KEEP_MAX,                                \
                                     .text = "number of snapshots to keep", .flag = "--keep", \
                                     .value = "N", .form = FLAG_LIMIT, .is_separate = true

#define USAGE_FIELD                                                                         \
    "usage", FIELD_BOOLEAN,                                                                 \
        .text = "ask the disks for used_bytes and own_bytes (default: only without limit)", \
        .flag = "--no-usage", .form = FLAG_NEGATED, .help = "skip computing the space used"

#endif /* ADMIN_API_FIELDS_H */
