/*
 * Writes a file or a directory tree from a backup to a new local path, as a sink of tree.h. It is
 * built in PATH.unready, which only this user can enter, and gets its name when it is complete and
 * durable. Every node is created by one name relative to an open directory, and no symbolic link
 * is followed, so nothing can be written outside it.
 *
 * Only root restores owners, devices, and the set-user-id and set-group-id bits of files.
 */

#ifndef CLI_BACKUP_LOCAL_TREE_H
#define CLI_BACKUP_LOCAL_TREE_H

#include <limits.h>

#include "backup/browse/tree.h"

struct local_tree {
    char path[PATH_MAX], staging_path[PATH_MAX];
    bool is_open;
    bool keeps_owners;
    int staging, directory; /* `directory` is the one that the walk is in */
    uint64_t depth;
    mode_t top_mode;    /* of the top directory, which must stay writable until it is renamed */
    int file;           /* that was last written to, or -1 */
    uint64_t file_copy; /* its tree_node.copy */
};

/* Fails if the path exists. Fills in the sink's functions. Call local_tree_close() in any case. */
int local_tree_open(struct local_tree *t, const char *path, struct tree_sink *sink,
                    struct problem *p);

/* Sets an extended attribute of a file that is not finished, if its file system can store it. */
int local_tree_annotate(struct local_tree *t, const struct tree_node *node, const char *name,
                        struct slice value, struct problem *p);

int local_tree_publish(struct local_tree *t, struct problem *p);

/* Removes what was not published. Accepts a struct of zeros. */
void local_tree_close(struct local_tree *t);

#endif /* CLI_BACKUP_LOCAL_TREE_H */
