/*
 * Helpers and limits that the backup routes (backup_target.c, backup_job.c) share with each other,
 * and with the worker processes that run backup jobs.
 */

#ifndef ADMIN_API_BACKUP_H
#define ADMIN_API_BACKUP_H

#include <jansson.h>

#include "meta/map/map_backup.h"

/* A target's sealed text is its key in so many hex digits, followed by the S3 secret, if any. */
enum { BACKUP_KEY_DIGITS = 64, BACKUP_SECRET_MAX = 128 };

/* Before a bucket's name, where an image or a volume could be named too. */
#define BACKUP_BUCKET_PREFIX "bucket:"

/* Before the name of a right that a restore is to bring back (backup/cluster/rights.h). */
#define BACKUP_USER_PREFIX    "user:"
#define BACKUP_KEY_PREFIX     "key:"
#define BACKUP_SETTING_PREFIX "setting:"
#define BACKUP_ACCESS_PREFIX  "access:" /* and an image, or volume:NAME */

/* What follows one of these prefixes; NULL if the name, which may be NULL, has none. */
const char *backup_right_subject(const char *name);

/* Whether a restore asks for one path or bucket (backup/excerpt/), and not for whole volumes. */
bool backup_spec_is_excerpt(const json_t *spec);

/* Whether two jobs' specifications, which are JSON, ask for the same. */
bool backup_specs_are_equal(const char *a, const char *b);

json_t *admin_json_backup_job(const struct map *m, const struct map_backup_job *j, uint64_t now_ms);

struct admin_op;
/* The one that the path names. NULL: the request is answered, or will start again. */
const struct map_backup_target *admin_backup_target(struct admin_op *op);
/* Answers with the job that the command has made. */
void admin_backup_job_added(struct admin_op *op);
/* False: it is too long, and the request is answered. */
bool admin_backup_encode(struct admin_op *op, const json_t *object, char dst[MAP_BACKUP_JSON_SIZE]);

#endif /* ADMIN_API_BACKUP_H */
