/*
 * Decides who may open an image, and whether they may write to it.
 *
 * A1 An *ordinary* image is neither restricted nor closed. It opens to programs that have a host
 *    key, to a node's privileged users over loopback or the unix socket, to the hosts in the setting
 *    nbd.allow, and to clients with a kept grant (meta/map/map_rule.h).
 * A2 An unprivileged user of a node is not its host. Of the rules for networks, only `all` admits
 *    such a user, and to no more than it leaves to the host.
 * A3 An image that has had a rule is *restricted*. It opens only to clients that match one: that for
 *    their key, else for their user, else for the smallest network. A *closed* image needs an
 *    attachment of the client's host as well, which is enough for the host while there is no rule.
 * A4 A clone or copy inherits the rules and both states (meta/apply/apply_provision.c).
 *
 * Until a node has handed over its grants (meta/visits.h), every client is a host, and may open
 * every ordinary image. All functions are pure.
 */

#ifndef CLIENT_ACCESS_H
#define CLIENT_ACCESS_H

#include "io/ident.h"
#include "meta/map/map_rule.h"
#include "meta/visits.h"

struct access_visitor {
    struct loop_addr address; /* port 0: a unix socket, which counts as 127.0.0.1 */
    const char *key;          /* its name; NULL: none was shown */
    struct ident ident;       /* its user, if it runs on a node */
    /* It was admitted during the upgrade, when its node could not name its user. So it goes on
     * counting as that host, and its user earns a grant once it is named. */
    bool predates_checks;
};

/* For a client of the NBD gateway of node `home`. */
enum access_right access_peer_right(const struct map *m, uint64_t image, uint32_t home,
                                    const struct access_visitor *v);

/* The same without looking for an attachment of the client's host. */
enum access_right access_gateway_rules_right(const struct map *m, uint64_t image, uint32_t home,
                                             const struct access_visitor *v);

/* For a program with the key of a node or client host. It needs no attachment for a snapshot. */
enum access_right access_member_right(const struct map *m, uint64_t image, bool is_snapshot,
                                      uint32_t node, const struct access_visitor *v);

/* Whether the image's rules refuse such a program, so that no attachment would let it in. */
bool access_rules_refuse_member(const struct map *m, uint64_t image,
                                const struct access_visitor *v);

/* As much of `right` as a closed image leaves to this host. */
enum access_right access_attached_right(const struct map *m, uint64_t image,
                                        const struct map_host *host, enum access_right right);

/* Is it a client host that may only read? */
bool access_host_is_read_only(const struct map *m, uint32_t id);

enum { ACCESS_ADVICE_MAX = 640 };

/*
 * The command that would admit a client whom access_peer_right() refuses; empty if none would.
 * `export` is the valid name or ref that it asked for, so that it learns no other.
 */
void access_advise(const struct map *m, uint64_t image, const char *export, uint32_t home,
                   const struct access_visitor *v, char dst[ACCESS_ADVICE_MAX]);

/* The cluster has the level of grants, but this node has not handed over its own yet. */
bool access_awaits_grants(const struct map *m, uint32_t home);

/* The grant that a client earns by opening an image with this right. False: it earns none. */
bool access_visit(const struct map *m, uint64_t image, uint32_t home,
                  const struct access_visitor *v, enum access_right right, struct visit *out);

#endif /* CLIENT_ACCESS_H */
