/*
 * A *head* is the whole state of a repository: its objects, its retained restore points and its
 * table of packs (data files). Each restore point, and each checkpoint of an unfinished backup run,
 * is stored as a head (docs/reference/backup-format.md).
 *
 * An *object* is a backed-up image or volume. A *draft* is an object's new contents, which a run
 * has uploaded in part or in full, but which have not replaced the object yet.
 */

#ifndef BACKUP_REPO_HEAD_H
#define BACKUP_REPO_HEAD_H

#include "backup/repo/table.h"

enum {
    HEAD_JSON_MAX = 64 << 20,
    HEAD_HEADER = 24,
    HEAD_MAX = HEAD_HEADER + HEAD_JSON_MAX + TABLE_ROWS_MAX * TABLE_ROW_SIZE,
    HEAD_OBJECTS_MAX = 1 << 16,
    HEAD_RETAINED_MAX = 1 << 16,
};

struct repo_head {
    struct rank rank; /* the run and step that name its file; zeros: no head is stored yet */
    struct backup_point point, drafts;
    struct backup_points retained;
    struct pack_table packs;
    uint32_t objects_numbered;     /* the highest number that an object has had */
    int64_t marker_locked_until_s; /* the object lock on the file that identifies the repository */
};

struct repo_head *head_new(void);
void head_free(struct repo_head *h); /* NULL is fine */

/* ---- Its objects and drafts, which own their `info` ---- */

struct backup_object *head_find(const struct backup_point *list, const char *name);
/* Adds the object, or replaces the one of that name. Takes a new reference to its `info`. */
void head_put(struct backup_point *list, const struct backup_object *object);
void head_remove(struct backup_point *list, const char *name); /* if it is there */

/* ---- Its plain bytes (head.c) ---- */

/* Encodes the head, with only those packs that the caller has marked `is_saved`. The caller frees
 * the result. Returns NULL, with BACKUP_LIMIT, if the head is too large. */
uint8_t *head_encode(const struct repo_head *h, size_t *len, struct problem *p);

enum head_verdict { HEAD_VALID, HEAD_INVALID, HEAD_NEWER };
enum head_verdict head_decode(struct slice bytes, struct repo_head **out);

/* ---- Its file (head_file.c) ---- */

/* Encodes it, decodes that again, and uploads it under the name of its rank. */
int head_store(struct backup_repo *r, const struct repo_head *h, int64_t lock_until_s,
               struct problem *p);

/* Downloads the head of this rank. `files` is a listing that includes its file, if that exists. */
int head_load(struct backup_repo *r, const struct stored_files *files, struct rank rank,
              struct repo_head **out, struct problem *p);
/* The same with a listing of its own. */
int head_fetch(struct backup_repo *r, struct rank rank, struct repo_head **out, struct problem *p);

/*
 * The newest head that can be read, of a listing of `runs/`; an empty one if there is none. It fills in
 * all of `retained`, and adds the newer points that are listed or expected to it, as lost.
 */
int head_load_newest(struct backup_repo *r, const struct stored_files *files,
                     struct repo_head **out, struct problem *p);
/* The same with a listing of its own, and with more if files seem lost: a run may have pruned
 * them meanwhile, or the target may have answered wrongly. */
int head_fetch_newest(struct backup_repo *r, struct repo_head **out, struct problem *p);

/* Brings `stored_bytes` up to date, and marks the points that use damaged packs. */
void head_summarize(struct repo_head *h);

#endif /* BACKUP_REPO_HEAD_H */
