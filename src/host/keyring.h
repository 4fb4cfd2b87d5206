/*
 * Reads and writes the files with which a host authenticates itself and the nodes:
 *
 *   host-key    the seed of the host's own key, in hex (net/host_key.h)
 *   node-keys   the list of the nodes' keys (net/host_list.h)
 *
 * Directories of release 0.3 and earlier have neither. All functions return 0, or -1 with the
 * problem.
 */

#ifndef HOST_KEYRING_H
#define HOST_KEYRING_H

#include "meta/problem.h"
#include "net/host_key.h"
#include "net/host_list.h"

struct own_key {
    bool exists;
    uint8_t seed[HOST_SEED];
};

int keyring_read_key(const char *dir, struct own_key *out, struct problem *p);
int keyring_write_key(const char *dir, const struct own_key *key, struct problem *p);
int keyring_create_key(const char *dir, struct own_key *out, struct problem *p);
int keyring_say_missing(const char *dir, struct problem *p);

/* Makes `tls` show the directory's key, if there is one. */
struct net_tls;
int keyring_use_key(const char *dir, struct net_tls *tls, struct problem *p);

/* `out` is to be freed with host_list_free(). It is empty if there is no file. */
int keyring_read_nodes(const char *dir, struct host_list *out, struct problem *p);
int keyring_write_nodes(const char *dir, const struct host_list *nodes, struct problem *p);

/* Writes both files for the first node of a new or recovered cluster. `is_enforced`: hosts need a
 * key of their own, and the cluster's shared secret alone admits nobody. */
int keyring_found(const char *dir, uint32_t node, const uint8_t seed[HOST_SEED], bool is_enforced,
                  struct problem *p);

#endif /* HOST_KEYRING_H */
