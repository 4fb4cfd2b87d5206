/*
 * The leader's part in replacing the master keys during a CA rotation (meta/master_key.h has the
 * steps). Each call proposes what the map lacks, so any leader can go on.
 *
 * Threading: the control loop.
 */

#ifndef NODE_SECURITY_MASTER_KEYS_H
#define NODE_SECURITY_MASTER_KEYS_H

#include "meta/master_key.h"
#include "meta/meta.h"

enum { MASTER_KEY_KINDS = 2 };

struct node;

/* A command that is on its way, with its texts. */
struct master_key_change {
    struct meta_call call;
    bool is_busy;
    char sealed[SEAL_TEXT], rotation[KEYS_PRINT];
};

/* `rotation` is the fingerprint of the new CA secret. Both return true when the map shows it done. */

/* Once this node shows that secret. */
bool node_master_keys_prepare(struct node *n, const struct map *map, const char *rotation);
/* Once every node has seen a map in which they are prepared. */
bool node_master_keys_switch(struct node *n, const struct map *map, const char *rotation);

/* admin's recovery_key_is_stored. Every node directory has the keys of backup targets, so no rotation
 * keeps an old one from the disks if such a key is the recovery key too. */
bool node_recovery_key_is_stored(void *node);

#endif /* NODE_SECURITY_MASTER_KEYS_H */
