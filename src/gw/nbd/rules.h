/*
 * Which clients may open an image, and may they write to it? By their address, or by the key that they
 * have shown (tls.h). An image without a rule is for everybody. With one, whoever no rule means is
 * refused. The rule of a key goes first, then that of the smallest network.
 *
 * A rule lies in the replicated state as a setting: "allow/IMAGE/WHO", where IMAGE is a number. It goes
 * with its image. Pure.
 */

#ifndef GW_NBD_RULES_H
#define GW_NBD_RULES_H

#include "meta/map/map.h"

enum nbd_right { NBD_RIGHT_NONE, NBD_RIGHT_READ, NBD_RIGHT_WRITE };

struct nbd_visitor {
    struct loop_addr address; /* port 0: a unix socket, which counts as 127.0.0.1 */
    const char *key;          /* its name; NULL: none was shown */
};

enum { NBD_WHO_MAX = 80 };

struct nbd_rule {
    char who[NBD_WHO_MAX]; /* "10.0.0.0/8", "key:NAME" or "all" */
    enum nbd_right right;
};

/* As it is written everywhere. NULL, or why this means nobody. */
const char *nbd_rule_who(const char *text, char who[NBD_WHO_MAX]);

/* The setting. */
void nbd_rule_name(uint64_t image, const char *who, char name[META_NAME_MAX]);
const char *nbd_rule_value(enum nbd_right right);

/* False: this setting is no rule of that image. */
bool nbd_rule_of(const struct map_setting *t, uint64_t image, struct nbd_rule *out);

enum nbd_right nbd_rules_right(const struct map *m, uint64_t image, const struct nbd_visitor *v);

/* As much of `right` as a closed image leaves to this host. */
enum nbd_right nbd_attached_right(const struct map *m, uint64_t image, const struct map_host *host,
                                  enum nbd_right right);
/* Both of these, for a program on the machine of a node. It needs no attachment for a snapshot. */
enum nbd_right nbd_member_right(const struct map *m, uint64_t image, bool is_snapshot,
                                uint32_t node, const struct nbd_visitor *v);

#endif /* GW_NBD_RULES_H */
