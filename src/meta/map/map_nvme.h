/*
 * What the cluster map says about NVMe/TCP: the names of subsystems, which host may use one, and
 * through which nodes. All functions are pure.
 *
 * Each attachment of an image or snapshot is a subsystem with one namespace. A detached host keeps its
 * controllers, with their queued writes, and tries to reconnect. If it is attached again, those must not
 * come back to life, so the new attachment has new names. The namespace's UUID (version 8) is
 *
 *     bytes  0 to  3   the number in the image's ref, big-endian
 *     bytes  4 to 11   the same bytes of the cluster's id, except for the version and variant bits
 *     bytes 12 to 15   the attachment's number
 *
 * and the subsystem's NQN is "nqn.2014-08.org.nvmexpress:uuid:" followed by that UUID. Hosts store
 * both, so this is a format. Like refs, they survive a rename and a pool conversion.
 */

#ifndef META_MAP_MAP_NVME_H
#define META_MAP_MAP_NVME_H

#include "meta/map/map.h"

enum { MAP_PORTALS_MAX = 3 }; /* offered for one subsystem: each costs a connection per host CPU */

struct map_subsystem {
    uint32_t image; /* the number in its ref (meta/ref.h) */
    uint32_t attachment;
};

struct map_subsystem map_subsystem_of(const struct map *m, const struct map_attachment *a);
void map_subsystem_uuid(const uint8_t cluster[16], struct map_subsystem s, uint8_t uuid[16]);
void map_subsystem_nqn(const uint8_t cluster[16], struct map_subsystem s, char nqn[MAP_NQN_MAX]);
/* False: no subsystem of this cluster can have that name. */
bool map_subsystem_parse(const uint8_t cluster[16], const char *nqn, struct map_subsystem *out);

/* Is this an attachment of the NVMe host with that name, and may the host connect from `peer`? */
bool map_attachment_admits(const struct map_attachment *a, const char *host_nqn,
                           const struct loop_addr *peer);
/* NULL: the host may not use the subsystem, or there is no such subsystem. */
const struct map_attachment *map_subsystem_attachment(const struct map *m, struct map_subsystem s,
                                                      const char *host_nqn,
                                                      const struct loop_addr *peer);

/*
 * The nodes that a host should connect to, best first; returns how many. They differ between images,
 * to spread the load. Any other node with a portal works too. `is_up` may be NULL.
 */
uint32_t map_subsystem_portals(const struct map *m, struct map_subsystem s,
                               bool (*is_up)(void *arg, uint32_t node), void *arg,
                               const struct map_node *out[MAP_PORTALS_MAX]);

/* Stricter than the specification, so that an NQN needs no quoting in a shell or in connect options. */
bool map_nqn_is_valid(const char *nqn);
/* Checks a comma-separated list of networks. NULL, or what is wrong with it. */
const char *map_networks_check(const char *list);
bool map_networks_have(const char *list, const struct loop_addr *address);

#endif /* META_MAP_MAP_NVME_H */
