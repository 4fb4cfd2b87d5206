/*
 * The errors of backup targets and repositories that callers tell apart. Each is stored as the
 * `code` of a struct problem.
 */

#ifndef BACKUP_TARGET_ERROR_H
#define BACKUP_TARGET_ERROR_H

#include "meta/problem.h"

enum backup_error {
    BACKUP_WRONG_KEY,     /* backup_wrong_key */
    BACKUP_FULL,          /* backup_full: no space, or over a quota */
    BACKUP_UNREACHABLE,   /* backup_unreachable: it says nothing about the stored bytes */
    BACKUP_REFUSED,       /* backup_refused: credentials, permissions or a lock */
    BACKUP_NO_REPOSITORY, /* backup_no_repository: no such directory, bucket or marker */
    BACKUP_MISSING,       /* backup_missing: a pack or a point */
    BACKUP_DAMAGED,       /* backup_damaged */
    BACKUP_NEWER_FORMAT,  /* backup_newer_format */
    BACKUP_SUPERSEDED,    /* backup_superseded: a run with a higher number has begun */
    BACKUP_LIMIT,         /* backup_limit: docs/limits.md */
};

/* Sets the problem, with the usual advice as its action. Returns -1. */
int backup_fail(struct problem *p, enum backup_error error, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));

bool backup_error_is(const struct problem *p, enum backup_error error);

/* Missing or damaged: the target answered, and the data is not there. */
bool backup_error_is_loss(const struct problem *p);

#endif /* BACKUP_TARGET_ERROR_H */
