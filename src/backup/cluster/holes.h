/*
 * A *hole* is a 4 KiB block of an image or a file that no disk could read during a backup. The
 * restore point has the previous point's bytes in its place, or zeros, and the object's description
 * lists it:
 *
 *     "unreadable": {"bytes": N, "ranges": [{"file": N, "offset": N, "length": N, "path": TEXT}]}
 *
 * `bytes` also counts the holes for which the list had no space. A repair of the source need not show
 * in a diff of snapshots, so the next run reads these ranges again. Until that run has finished the
 * object, its draft has them as "reread".
 */

#ifndef BACKUP_CLUSTER_HOLES_H
#define BACKUP_CLUSTER_HOLES_H

#include "backup/cluster/file_path.h"

/* The holes that one pass through a snapshot finds. */
struct holes {
    struct worker *w;
    json_t *info;                 /* the pass's own description of the object */
    struct backup_index previous; /* of the same data in the last point; or empty */
    struct file_paths paths;
};

/* `before`: the object of that name in the last point, or NULL. */
void holes_open(struct holes *h, struct worker *w, uint64_t image, const json_t *info,
                const struct backup_object *before);
void holes_close(struct holes *h);

/* Does the work of chunk_source.lost. A block of a volume's database is an error. */
int holes_add(struct holes *h, uint64_t key, uint32_t blocks, uint8_t *data, struct problem *p);

/* Fills these blocks of a chunk with what the index has for them, if anything. */
int holes_patch(struct worker *w, const struct backup_index *index, uint64_t key, uint32_t blocks,
                uint8_t *data, struct problem *p);

/* Notes the holes of a diff's base for reading again. False: only a full pass finds them all. */
bool holes_inherit(json_t *info, const json_t *base_info);
/* The first chunk from this key on that is to be read again; or BACKUP_KEY_END. */
uint64_t holes_next_reread(const struct holes *h, uint64_t key);
void holes_end_reread(struct holes *h);

/* Whether these bytes of a file or an image may have a hole. They may if the list is incomplete. */
bool holes_overlap(const json_t *info, uint64_t file, uint64_t offset, uint64_t len);

/* The holes of several objects. Zeroed at first. */
struct holes_total {
    uint64_t bytes;
    char first[200]; /* where the first one is; no path, because viewers can read jobs */
};

void holes_count(struct holes_total *total, const char *name, const json_t *info);
struct holes_total holes_of_point(const struct backup_point *point);
/* Names them in the job's final message, if there are any. */
void holes_remark(struct worker *w, const struct holes_total *total);
/* Ends a job whose restore point has holes, with PROBLEM_PARTIAL and w->result as the message. */
int holes_fail(struct worker *w, uint32_t point, struct problem *p);

#endif /* BACKUP_CLUSTER_HOLES_H */
