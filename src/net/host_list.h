/*
 * A list of the host keys that the cluster accepts, as pairs of a host ID and a fingerprint. It is
 * built from the cluster's map, and the entries of nodes are saved as text:
 *
 *   version = 1
 *   revision = N          of the map
 *   enforced = 0|1
 *   node = ID FINGERPRINT once for each key
 */

#ifndef NET_HOST_LIST_H
#define NET_HOST_LIST_H

#include "net/host_id.h"
#include "net/removed.h"

enum { HOST_LIST_SAVED_MAX = 3 * NET_NODES_MAX, HOST_LIST_TEXT_MAX = 1 << 20 };

/* All zero is an empty one. */
struct host_list {
    uint64_t revision;
    bool is_enforced;     /* the shared secret alone admits nobody */
    uint64_t client_last; /* a client host up to this ID that is not listed was removed */
    uint32_t count, capacity;
    struct host_entry {
        uint32_t host;
        uint8_t key[HOST_FINGERPRINT];
    } * entries;
};

void host_list_add(struct host_list *l, uint32_t host, const uint8_t key[HOST_FINGERPRINT]);
void host_list_merge(struct host_list *l,
                     const struct host_list *more); /* the keys that it lacks */
void host_list_free(struct host_list *l);

uint32_t host_list_find(const struct host_list *l, const uint8_t key[HOST_FINGERPRINT]); /* or 0 */
const uint8_t *host_list_key_of(const struct host_list *l, uint32_t host); /* or NULL */
bool host_list_admits_same(const struct host_list *a, const struct host_list *b);

/* Of a list of nodes; free() it. */
char *host_list_format(const struct host_list *l);
/* Changes `text`, which has a terminator at `len`. False: it is malformed, and `out` is empty. */
bool host_list_parse(char *text, size_t len, struct host_list *out);

#endif /* NET_HOST_LIST_H */
