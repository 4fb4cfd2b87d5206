/*
 * What `backup browse`, `backup find` and `backup extract --list` show, as JSON: the schemas
 * BackupListing and BackupMatches of the admin API. All names in it are escaped (escape.h).
 */

#ifndef BACKUP_BROWSE_LISTING_H
#define BACKUP_BROWSE_LISTING_H

#include "backup/browse/place.h"

enum { LISTING_ENTRIES_MAX = 1000 };

/*
 * Lists up to `limit` entries of a place, or the place itself if it has none below it. `after` is
 * the previous page's "next", or empty. The entries of the whole point are never paged.
 */
int listing_of_place(const struct place *place, const char *after, uint32_t limit, json_t **out,
                     struct problem *p);

struct listing_search {
    const char *name, *path;
    uint64_t before;     /* only points below this number; 0: all */
    uint32_t limit;      /* of matches */
    uint32_t timeout_ms; /* after which it begins no further point; 0: none */
};

/* Finds the retained points that have a place, newest first. A damaged point gets a row with an
 * "error", since it may have the place too. "next" is the `before` of the next page, or null. */
int listing_find(struct backup_repo *repo, const struct listing_search *search, json_t **out,
                 struct problem *p);

/* If a retained point has the place, it replaces the problem's action by one that names the last. */
void listing_suggest_point(struct backup_repo *repo, const char *name, const char *path,
                           struct problem *p);

#endif /* BACKUP_BROWSE_LISTING_H */
