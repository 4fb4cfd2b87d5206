/*
 * Lists the directories of a volume in a restore point, and copies a file or a directory tree out
 * of it. The destination is a *sink*: a live volume (../excerpt/files.c), or a local directory
 * (cli/backup/local_tree.h).
 */

#ifndef BACKUP_BROWSE_TREE_H
#define BACKUP_BROWSE_TREE_H

#include "backup/browse/place.h"

struct tree_node {
    char name[FS_NAME_MAX + 1]; /* never empty, "." or "..", and without a slash */
    struct fs_attr attr;
    uint64_t cookie; /* its position in its directory */
    uint64_t copy;   /* the sink's number for its copy; 0: the sink has left it out */
};

/* Lists up to `max` entries, from behind `cookie` (0: from the first). Free *nodes in any case. */
int tree_list(struct point_volume *v, uint64_t directory, uint64_t cookie, uint32_t max,
              struct tree_node **nodes, size_t *count, bool *is_end, struct problem *p);

int tree_read_link(struct point_volume *v, uint64_t file, char text[FS_LINK_MAX + 1],
                   struct problem *p);

/*
 * The calls are nested like the tree: between make() and finish() of a directory, all calls are
 * about nodes below it. `directory` is the `copy` of the node's parent. The top node gets the
 * sink's `top_directory` and `top_name`.
 */
struct tree_sink {
    /* Creates an empty node, and sets node->copy. `text` is the target of a symbolic link. */
    int (*make)(void *arg, uint64_t directory, struct tree_node *node, const char *text,
                struct problem *p);
    /* Creates another name for node->copy. */
    int (*link)(void *arg, uint64_t directory, const struct tree_node *node, struct problem *p);
    /* Gets a file's data in ascending order, without holes. It must not call the repository. */
    int (*write)(void *arg, const struct tree_node *node, uint64_t offset, struct slice data,
                 struct problem *p);
    /* Sets the node's size, mode and times. */
    int (*finish)(void *arg, const struct tree_node *node, struct problem *p);
    void *arg;
    uint64_t top_directory;
    const char *top_name;

    /* Optional arrays, which get {"path", "why"} for each node that the sink has left out, and for
     * each file with zeros in place of lost data. Without `lost`, lost data is an error. */
    json_t *skipped, *lost;

    /* Optional. Gives a file or directory an extended attribute, directly after make(). The name
     * lacks the prefix "user.". Returns 1 if the destination cannot store it; that needs `skipped`. */
    int (*set_xattr)(void *arg, const struct tree_node *node, struct slice name, struct slice value,
                     struct problem *p);
};

/* Passes data to sink->write(), without its runs of zeros. */
int tree_write_sparse(const struct tree_sink *sink, const struct tree_node *node, uint64_t offset,
                      struct slice data, struct problem *p);

/* Copies a PLACE_NODE. Hard links within the tree stay links. */
int tree_copy(const struct place *from, const struct tree_sink *sink, struct problem *p);

#endif /* BACKUP_BROWSE_TREE_H */
