/*
 * Access rules: the rows that say which clients may open an image. client/access.h decides by them.
 *
 * An operator's rule *restricts* its image: from then on, a client that matches no rule is refused,
 * even after the last rule has gone. A *kept grant* is a rule that an upgrade has made for a client
 * that had the image open (meta/visits.h). It admits that client, and restricts nothing.
 *
 * Below META_LEVEL_GRANTS, a rule is the setting "allow/IMAGE/WHO" instead. Pure.
 */

#ifndef META_MAP_MAP_RULE_H
#define META_MAP_MAP_RULE_H

#include "meta/map/map.h"

enum {
    META_IMAGE_RULES_MAX = 8192,
    META_RULE_ROWS_MAX = 1 << 18, /* of a cluster; kept grants may exceed it */
    RULE_NAME_MAX = 65,           /* with the terminator */
    RULE_WHO_MAX = 16 + RULE_NAME_MAX + META_NAME_MAX,
};

/* The numbers of both enums are stored. */
enum access_right { ACCESS_NONE, ACCESS_READ, ACCESS_WRITE };

enum rule_kind {
    RULE_OF_NETWORK,   /* "10.0.0.0/8", or "all" if it has no bits */
    RULE_OF_KEY,       /* "key:NAME", a TLS key (gw/nbd/tls.h) */
    RULE_OF_UID,       /* "user:107@NODE" */
    RULE_OF_USER_NAME, /* "user:NAME@NODE", as that node's name service knows the user */
    RULE_OF_NEXT_USER, /* "next-user:NODE", a kept grant whose user has not come back yet */
    RULE_KIND_LAST = RULE_OF_NEXT_USER
};

/* Whom a rule means. The members that its kind does not use are zero. */
struct rule_who {
    uint8_t kind; /* enum rule_kind */
    struct map_network network;
    char name[RULE_NAME_MAX]; /* of a key or a user */
    uint32_t uid, node;
};

struct map_rule {
    uint64_t id; /* image << 32 | a number that may be reused */
    struct rule_who who;
    uint8_t right; /* enum access_right */
    bool is_kept;
    uint64_t made_ms; /* since 1970 */
};

/* Returns NULL, or why the text means nobody. Without a map, any node's name passes, as node 0. */
const char *rule_who_parse(const struct map *m, const char *text, struct rule_who *out);
void rule_who_format(const struct map *m, const struct rule_who *who, char dst[RULE_WHO_MAX]);
bool rule_who_is_valid(const struct rule_who *who);

static inline bool rule_who_is_user(const struct rule_who *who)
{
    return who->kind >= RULE_OF_UID;
}

static inline bool rule_who_is_all(const struct rule_who *who)
{
    return who->kind == RULE_OF_NETWORK && who->network.bits == 0;
}

/* ---- In a map, at any feature level ---- */

const struct map_rule *map_rules_of(const struct map *m, uint64_t image,
                                    uint32_t *count); /* rows */
/* The image's next rule, as a row or a setting. *cursor begins at 0. False: there are no more. */
bool map_rule_next(const struct map *m, uint64_t image, uint32_t *cursor, struct map_rule *out);
bool map_image_has_operator_rules(const struct map *m, uint64_t image); /* not just kept grants */
bool map_image_is_restricted(const struct map *m, uint64_t image);
/* The rule for the smallest network that has this address. False: there is none. */
bool map_rule_for_address(const struct map *m, uint64_t image, const struct loop_addr *address,
                          struct map_rule *out);
/* Does the setting nbd.allow name this address? */
bool map_allows_address(const struct map *m, const struct loop_addr *address);

/* ---- As settings, and in META_IMAGE_PROVISION, spell them ---- */

/* One word without colons: "10.0.0.0/8", "fd00__/8", "key_NAME" or "user_NODEID_NAME". */
void rule_who_to_word(const struct rule_who *who, char dst[RULE_WHO_MAX]);
bool rule_who_of_word(const char *word, struct rule_who *out);
const char *rule_right_word(enum access_right right); /* "no", "ro" or "rw" */
bool rule_right_of_word(const char *word, enum access_right *out);

void rule_to_setting(const struct map_rule *r, struct map_setting *out); /* leaves its ID at 0 */
/* The number in the rule's ID is 0. False: the setting is no rule. */
bool rule_of_setting(const char *name, const char *value, struct map_rule *out);

#endif /* META_MAP_MAP_RULE_H */
