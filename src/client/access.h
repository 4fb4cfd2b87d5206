/*
 * Access rules: which clients may open an image, and whether they may write to it. A rule names
 * clients by their network address, or by the TLS key that they presented (gw/nbd/tls.h). An image
 * without rules is open to everybody. Once it has a rule, a client that matches none is refused. A
 * rule for the client's key takes precedence, and then the rule for the smallest network.
 *
 * A rule is stored in the cluster state as the setting "allow/IMAGE/WHO", where IMAGE is the
 * image's ID, and is deleted with its image. All functions are pure.
 */

#ifndef CLIENT_ACCESS_H
#define CLIENT_ACCESS_H

#include "io/ident.h"
#include "meta/map/map.h"

enum access_right { ACCESS_NONE, ACCESS_READ, ACCESS_WRITE };

struct access_visitor {
    struct loop_addr address; /* port 0: a unix socket, which counts as 127.0.0.1 */
    const char *key;          /* its name; NULL: none was shown */
    struct ident ident;       /* its user, if it runs on a node */
};

enum { ACCESS_WHO_MAX = 80 };

struct access_rule {
    char who[ACCESS_WHO_MAX]; /* "10.0.0.0/8", "key:NAME" or "all" */
    enum access_right right;
};

/* As it is written everywhere. NULL, or why this means nobody. */
const char *access_rule_who(const char *text, char who[ACCESS_WHO_MAX]);

/* The setting. */
void access_rule_name(uint64_t image, const char *who, char name[META_NAME_MAX]);
const char *access_rule_value(enum access_right right);

/* False: this setting is no rule of that image. */
bool access_rule_of(const struct map_setting *t, uint64_t image, struct access_rule *out);

enum access_right access_rules_right(const struct map *m, uint64_t image,
                                     const struct access_visitor *v);

/* As much of `right` as a closed image leaves to this host. */
enum access_right access_attached_right(const struct map *m, uint64_t image,
                                        const struct map_host *host, enum access_right right);
/* Both of these, for a program on the machine of a node. It needs no attachment for a snapshot. */
enum access_right access_member_right(const struct map *m, uint64_t image, bool is_snapshot,
                                      uint32_t node, const struct access_visitor *v);

/* Is it a client host that may only read? */
bool access_host_is_read_only(const struct map *m, uint32_t id);

#endif /* CLIENT_ACCESS_H */
