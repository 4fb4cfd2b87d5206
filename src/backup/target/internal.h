/*
 * The constructors of the two kinds of backup target (a directory and an S3 bucket), and their
 * shared helpers for cancellation, rate limits and listings.
 */

#ifndef BACKUP_TARGET_INTERNAL_H
#define BACKUP_TARGET_INTERNAL_H

#include "backup/target/target.h"

struct backup_target *target_open_directory(const char *path);
int target_open_endpoint(const struct backup_target_config *config, struct backup_target **out,
                         struct problem *p);

static inline bool is_given(const char *text)
{
    return text != NULL && text[0] != '\0';
}

/*
 * From now on, the calls that prepare, put, get, list and remove have a deadline (watch.c). They get no
 * versions, and must reach a put's data and a range's buffer only through target_watched_copy().
 */
void target_watch(struct backup_target *t, uint32_t timeout_s);
bool target_watched_copy(void *to, const void *from, size_t len); /* false: the caller has left */

/* These three return false when the target is cancelled. */
bool target_sleep(struct backup_target *t, uint64_t ms);
/* Count bytes, and wait as long as the rate limit asks. */
bool target_sent(struct backup_target *t, size_t len);
bool target_received(struct backup_target *t, size_t len);

int target_cancelled(struct problem *p); /* always -1 */

/* Passes an object on to the listing's callback, unless its name is not one that was asked for, or that
 * Skerry could have written. */
int target_report(const struct backup_listing *l, const struct backup_listed *object,
                  struct problem *p);

#endif /* BACKUP_TARGET_INTERNAL_H */
