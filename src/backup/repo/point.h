/*
 * Lists and loads a repository's restore points. Each point is complete in itself, and is
 * identified by the number of the backup run that made it.
 *
 * The JSON values are the caller's own: the repository stores them, encrypted, and gives them back.
 * Those that it returns are never NULL, and last as long as the struct that holds them.
 */

#ifndef BACKUP_REPO_POINT_H
#define BACKUP_REPO_POINT_H

#include "backup/repo/repo.h"

enum { BACKUP_NAME_SIZE = 256, BACKUP_ROOT_SIZE = 49 };

/* The root of an object's index: a plain value, valid while a retained point has it. All zeros is the
 * empty index. Equal bytes mean equal contents. */
struct backup_index {
    uint8_t root[BACKUP_ROOT_SIZE];
};

/* How many chunks it has. */
uint64_t backup_index_chunks(const struct backup_index *index);

/* What the caller says about an object. */
struct backup_description {
    bool is_image; /* `backup extract` can write it to a file */
    uint64_t size; /* of an image, in bytes; at most INT64_MAX */
    json_t *info;
};

struct backup_object {
    char name[BACKUP_NAME_SIZE]; /* UTF-8 */
    struct backup_description description;
    struct backup_index index;
    uint64_t next_key; /* BACKUP_KEY_END, except in an unfinished draft (run.h) */
    uint32_t number;   /* marks its packs; it stays when the object is renamed */
};

struct backup_point {
    uint64_t run;
    int64_t time_ms; /* since 1970 */
    json_t *config;
    struct backup_object *objects; /* sorted by name */
    size_t objects_count;
};

/* A line in the list of retained points. */
struct backup_retained {
    uint64_t run;
    int64_t time_ms;
    json_t *summary;
    bool is_damaged; /* it is lost, or uses a pack in which a run has found damage */
    bool is_lost;    /* its own file is missing or damaged */
    /* Not 0: the list was continued without reading this point, so the table of packs lacks some
     * of its packs. All packs of the runs from this number to `run` are kept for it. */
    uint64_t unread_from;
};

struct backup_points {
    struct backup_retained *points; /* by run, oldest first */
    size_t count;
    uint64_t last_run;     /* the highest number that any run has used, finished or not */
    uint64_t stored_bytes; /* in the packs that are still needed */
    uint32_t unreadable;   /* files of runs that seem lost, and that no run has recorded as lost */
};

/*
 * Tells the repository which points the caller has seen in it before, and takes over the list. If
 * the repository has gone back to before some of them, lists and runs retain those as lost.
 */
void backup_points_expect(struct backup_repo *r, struct backup_points *seen);

/* The retained points, in two requests. A new repository has none. If the newest points cannot be
 * read, they are listed as lost, so that nobody takes an older one for the newest. */
int backup_points_list(struct backup_repo *r, struct backup_points *out, struct problem *p);
/* One request: the list's `last_run`. */
int backup_points_last_run(struct backup_repo *r, uint64_t *run, struct problem *p);
void backup_points_deinit(struct backup_points *list);

/* The last one that was made at or before this time; or NULL. */
const struct backup_retained *backup_points_at(const struct backup_points *list, int64_t time_ms);

/* One request. *run: the newest point if its number is above `after`, or else 0. That may be a
 * superseded run's, which is never listed: use only what backup_points_list() has. It may also
 * be an expected point that is lost. */
int backup_points_poll(struct backup_repo *r, uint64_t after, uint64_t *run, struct problem *p);

/* BACKUP_MISSING: it was pruned, or never made. */
int backup_point_load(struct backup_repo *r, uint64_t run, struct backup_point **out,
                      struct problem *p);

/* The last point at or before this time that is still stored, even if it is no longer retained: a lock
 * keeps it after an intruder has had it pruned. It reads every newer one. */
int backup_point_load_unlisted(struct backup_repo *r, int64_t time_ms, struct backup_point **out,
                               struct problem *p);
void backup_point_free(struct backup_point *point); /* NULL is fine */

const struct backup_object *backup_point_find(const struct backup_point *point, const char *name);

#endif /* BACKUP_REPO_POINT_H */
