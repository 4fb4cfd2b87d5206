#include "meta/map/map_rule.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/text.h"
#include "meta/level.h"
#include "meta/map/map_nvme.h"
#include "meta/record_kind.h"

enum { USER_NAME_MAX = 32 }; /* without the terminator, as useradd has it */

/* What follows the prefix, or NULL if the text lacks it. */
static const char *after(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : NULL;
}

/* ---- Whom a rule means ---- */

static bool user_name_is_valid(const char *name)
{
    const size_t len =
        strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-");

    return name[len] == '\0' && len <= USER_NAME_MAX && name[0] != '-' &&
           strspn(name, "0123456789") < len;
}

static const char *parse_key(const char *name, struct rule_who *out)
{
    out->kind = RULE_OF_KEY;
    if (name_is_valid(name) && str_copy(out->name, sizeof(out->name), name))
        return NULL;
    return "the name of a key starts with a letter or digit, and continues with up to 63 of "
           "A-Z a-z 0-9 . _ / -";
}

static const char *parse_network(const char *text, struct rule_who *out)
{
    out->kind = RULE_OF_NETWORK;
    return strcmp(text, "all") == 0 ? NULL : map_network_parse(text, &out->network);
}

/* Root is recognized by its uid alone, without the name service. */
static const char *parse_user(const char *user, struct rule_who *out)
{
    uint64_t uid = 0;

    if (strcmp(user, "root") == 0 || (str_to_u64(user, &uid) && uid < UINT32_MAX)) {
        out->kind = RULE_OF_UID;
        out->uid = (uint32_t)uid;
        return NULL;
    }
    out->kind = RULE_OF_USER_NAME;
    if (user_name_is_valid(user) && str_copy(out->name, sizeof(out->name), user))
        return NULL;
    return "a user is a uid, or a name of up to 32 of A-Z a-z 0-9 . _ -";
}

static const char *parse_node(const struct map *m, const char *name, struct rule_who *out)
{
    for (uint32_t n = 0; m != NULL && n < m->nodes_count; n++) {
        if (strcmp(m->nodes[n].name, name) == 0)
            out->node = m->nodes[n].id;
    }
    return m == NULL || out->node != 0 ? NULL : "it does not end with the name of a node";
}

static const char *parse_user_at_node(const struct map *m, const char *text, struct rule_who *out)
{
    const size_t len = strcspn(text, "@");
    char user[RULE_NAME_MAX];

    if (text[len] == '\0')
        return "a user belongs to one node, as in user:qemu@node1";
    snprintf(user, sizeof(user), "%.*s", (int)(len < sizeof(user) ? len : sizeof(user)), text);
    const char *why = parse_user(user, out);
    return why != NULL ? why : parse_node(m, text + len + 1, out);
}

const char *rule_who_parse(const struct map *m, const char *text, struct rule_who *out)
{
    const char *key = after(text, "key:"), *user = after(text, "user:");
    const char *node = after(text, "next-user:");

    *out = (struct rule_who){0};
    if (key != NULL)
        return parse_key(key, out);
    if (user != NULL)
        return parse_user_at_node(m, user, out);
    if (node == NULL)
        return parse_network(text, out);
    out->kind = RULE_OF_NEXT_USER;
    return parse_node(m, node, out);
}

static void format_user(const struct rule_who *who, char dst[RULE_NAME_MAX])
{
    if (who->kind == RULE_OF_UID)
        snprintf(dst, RULE_NAME_MAX, "%u", who->uid);
    else
        str_copy(dst, RULE_NAME_MAX, who->name);
}

void rule_who_format(const struct map *m, const struct rule_who *who, char dst[RULE_WHO_MAX])
{
    const struct map_node *node = rule_who_is_user(who) ? map_node(m, who->node) : NULL;
    const char *node_name = node != NULL ? node->name : "?";
    char user[RULE_NAME_MAX];

    format_user(who, user);
    if (rule_who_is_all(who))
        str_copy(dst, RULE_WHO_MAX, "all");
    else if (who->kind == RULE_OF_NETWORK)
        map_network_format(&who->network, dst, RULE_WHO_MAX);
    else if (who->kind == RULE_OF_KEY)
        snprintf(dst, RULE_WHO_MAX, "key:%s", who->name);
    else if (who->kind == RULE_OF_NEXT_USER)
        snprintf(dst, RULE_WHO_MAX, "next-user:%s", node_name);
    else
        snprintf(dst, RULE_WHO_MAX, "user:%s@%s", user, node_name);
}

bool rule_who_is_valid(const struct rule_who *who)
{
    const bool has_valid_name = who->kind == RULE_OF_KEY         ? name_is_valid(who->name)
                                : who->kind == RULE_OF_USER_NAME ? user_name_is_valid(who->name)
                                                                 : who->name[0] == '\0';

    return who->kind <= RULE_KIND_LAST && has_valid_name && map_network_is_valid(&who->network) &&
           (who->kind == RULE_OF_NETWORK || who->network.bits == 0) &&
           (who->kind == RULE_OF_UID ? who->uid != UINT32_MAX : who->uid == 0) &&
           rule_who_is_user(who) == (who->node != 0);
}

/* ---- As settings spell them ---- */

static void replace(char *text, char from, char to)
{
    for (char *at = text; (at = strchr(at, from)) != NULL;)
        *at = to;
}

void rule_who_to_word(const struct rule_who *who, char dst[RULE_WHO_MAX])
{
    char user[RULE_NAME_MAX];

    if (rule_who_is_user(who)) {
        format_user(who, user);
        snprintf(dst, RULE_WHO_MAX, "user_%u_%s", who->node, user);
    } else {
        rule_who_format(NULL, who, dst);
        replace(dst, ':', '_');
    }
}

static bool user_of_word(const char *word, struct rule_who *out)
{
    const size_t len = strcspn(word, "_");
    char digits[16];
    uint64_t node;

    if (word[len] == '\0' || len >= sizeof(digits))
        return false;
    snprintf(digits, sizeof(digits), "%.*s", (int)len, word);
    if (!str_to_u64(digits, &node) || node == 0 || node > UINT32_MAX)
        return false;
    out->node = (uint32_t)node;
    return parse_user(word + len + 1, out) == NULL;
}

bool rule_who_of_word(const char *word, struct rule_who *out)
{
    const char *key = after(word, "key_"), *user = after(word, "user_");
    char network[MAP_NETWORK_STR];

    *out = (struct rule_who){0};
    if (key != NULL)
        return parse_key(key, out) == NULL;
    if (user != NULL)
        return user_of_word(user, out);
    if (!str_copy(network, sizeof(network), word))
        return false;
    replace(network, '_', ':');
    return parse_network(network, out) == NULL;
}

const char *rule_right_word(enum access_right right)
{
    static const char *const words[] = {"no", "ro", "rw"};

    check(right <= ACCESS_WRITE);
    return words[right];
}

bool rule_right_of_word(const char *word, enum access_right *out)
{
    for (*out = ACCESS_WRITE; *out > ACCESS_NONE; --*out) {
        if (strcmp(word, rule_right_word(*out)) == 0)
            return true;
    }
    return strcmp(word, rule_right_word(ACCESS_NONE)) == 0;
}

void rule_to_setting(const struct map_rule *r, struct map_setting *out)
{
    char word[RULE_WHO_MAX];

    *out = (struct map_setting){0};
    rule_who_to_word(&r->who, word);
    snprintf(out->name, sizeof(out->name), RULE_SETTING_PREFIX "%u/%.100s", (uint32_t)(r->id >> 32),
             word);
    str_copy(out->value, sizeof(out->value), rule_right_word(r->right));
}

/* Returns the image, and the word that follows it. 0: the setting is no rule. */
static uint64_t image_of_setting(const char *name, const char **word)
{
    const char *rest = after(name, RULE_SETTING_PREFIX);
    char *end;

    if (rest == NULL)
        return 0;
    const uint64_t image = strtoull(rest, &end, 10);
    if (*end != '/' || image > UINT32_MAX)
        return 0;
    *word = end + 1;
    return image;
}

bool rule_of_setting(const char *name, const char *value, struct map_rule *out)
{
    const char *word = NULL;
    enum access_right right;

    *out = (struct map_rule){.id = image_of_setting(name, &word) << 32};
    out->right = (uint8_t)(rule_right_of_word(value, &right) ? right : ACCESS_NONE);
    return out->id != 0 && rule_who_of_word(word, &out->who);
}

/* ---- In a map ---- */

bool map_rule_next(const struct map *m, uint64_t image, uint32_t *cursor, struct map_rule *out)
{
    const char *word;
    uint32_t count;

    if (m->level >= META_LEVEL_GRANTS) {
        const struct map_rule *all = map_rules_of(m, image, &count);
        if (*cursor >= count)
            return false;
        *out = all[(*cursor)++];
        return true;
    }
    while (*cursor < m->settings_count) {
        const struct map_setting *t = &m->settings[(*cursor)++];
        if (image_of_setting(t->name, &word) == image && rule_of_setting(t->name, t->value, out))
            return true;
    }
    return false;
}

bool map_image_has_operator_rules(const struct map *m, uint64_t image)
{
    struct map_rule r;

    for (uint32_t cursor = 0; map_rule_next(m, image, &cursor, &r);) {
        if (!r.is_kept)
            return true;
    }
    return false;
}

bool map_image_is_restricted(const struct map *m, uint64_t image)
{
    const struct map_image *row = map_image(m, image);
    uint32_t cursor = 0;

    if (m->level < META_LEVEL_GRANTS)
        return map_rule_next(m, image, &cursor, &(struct map_rule){0});
    return row != NULL && row->is_restricted;
}

bool map_rule_for_address(const struct map *m, uint64_t image, const struct loop_addr *address,
                          struct map_rule *out)
{
    struct map_rule r;
    bool is_found = false;

    for (uint32_t cursor = 0; map_rule_next(m, image, &cursor, &r);) {
        if (r.who.kind != RULE_OF_NETWORK || !map_network_has(&r.who.network, address) ||
            (is_found && r.who.network.bits <= out->who.network.bits))
            continue;
        *out = r;
        is_found = true;
    }
    return is_found;
}

bool map_allows_address(const struct map *m, const struct loop_addr *address)
{
    const char *list = m->config.networks;

    return map_config(m, SETTING_NBD_ALLOW) != 0 &&
           (strcmp(list, "all") == 0 || map_networks_have(list, address));
}
