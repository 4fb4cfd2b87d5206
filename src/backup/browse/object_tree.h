/*
 * Copies S3 objects out of a restore point as files, into a sink of tree.h. Slashes in the keys
 * become directories. An object that cannot be a file is left out and reported: its key has an
 * empty or overlong component, "." or "..", or is also the prefix of other keys; or it is encrypted
 * with a customer's key.
 */

#ifndef BACKUP_BROWSE_OBJECT_TREE_H
#define BACKUP_BROWSE_OBJECT_TREE_H

#include "backup/browse/tree.h"

struct object_tree_options {
    const struct backup_key *repository_key;
    uint32_t mode; /* of directories; files get it without the execute bits */
    uint32_t uid, gid;
    /* Optional: gets each stored header of an object before its file is finished. */
    int (*annotate)(void *sink_arg, const struct tree_node *node, struct slice name,
                    struct slice value, struct problem *p);
};

/* A PLACE_OBJECT becomes one file, and a PLACE_PREFIX a directory. */
int object_tree_copy(const struct place *from, const struct tree_sink *sink,
                     const struct object_tree_options *options, struct problem *p);

#endif /* BACKUP_BROWSE_OBJECT_TREE_H */
