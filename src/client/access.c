#include "client/access.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/text.h"
#include "meta/record_kind.h"

#define KEY "key:"

enum { KEY_NAME_MAX = 64, WEIGHT_KEY = 1000 };

const char *access_rule_who(const char *text, char who[ACCESS_WHO_MAX])
{
    struct map_network n;

    if (strncmp(text, KEY, strlen(KEY)) == 0) {
        const char *name = text + strlen(KEY);
        if (!name_is_valid(name) || strlen(name) > KEY_NAME_MAX)
            return "the name of a key starts with a letter or digit, and continues with up to 63 "
                   "of "
                   "A-Z a-z 0-9 . _ / -";
        str_copy(who, ACCESS_WHO_MAX, text);
        return NULL;
    }
    if (strcmp(text, "all") == 0)
        text = "::/0";
    const char *why = map_network_parse(text, &n);
    if (why != NULL)
        return why;
    if (n.bits == 0)
        str_copy(who, ACCESS_WHO_MAX, "all");
    else
        map_network_format(&n, who, ACCESS_WHO_MAX);
    return NULL;
}

/* A setting's name has no colons. */
static void replace(char *text, char from, char to)
{
    for (char *at = text; (at = strchr(at, from)) != NULL;)
        *at = to;
}

void access_rule_name(uint64_t image, const char *who, char name[META_NAME_MAX])
{
    snprintf(name, META_NAME_MAX, RULE_SETTING_PREFIX "%llu/%s", (unsigned long long)image, who);
    replace(name, ':', '_');
}

const char *access_rule_value(enum access_right right)
{
    static const char *const values[] = {"no", "ro", "rw"};

    check(right <= ACCESS_WRITE);
    return values[right];
}

/* All rules of all images are looked at for each visitor, so this has to be quick. */
static const char *who_of_name(const char *name, uint64_t image)
{
    char *end;

    if (strncmp(name, RULE_SETTING_PREFIX, strlen(RULE_SETTING_PREFIX)) != 0)
        return NULL;
    return strtoull(name + strlen(RULE_SETTING_PREFIX), &end, 10) == image && *end == '/' ? end + 1
                                                                                          : NULL;
}

bool access_rule_of(const struct map_setting *t, uint64_t image, struct access_rule *out)
{
    const char *who = who_of_name(t->name, image);

    if (who == NULL || !str_copy(out->who, sizeof(out->who), who))
        return false;
    if (strncmp(out->who, "key_", strlen(KEY)) == 0)
        out->who[strlen(KEY) - 1] = ':';
    else
        replace(out->who, '_', ':');
    out->right = ACCESS_NONE;
    for (int right = ACCESS_READ; right <= ACCESS_WRITE; right++) {
        if (strcmp(t->value, access_rule_value((enum access_right)right)) == 0)
            out->right = (enum access_right)right;
    }
    return true;
}

/* -1: the rule does not mean this client. The highest counts. */
static int weight_of(const struct access_rule *r, const struct access_visitor *v)
{
    struct loop_addr address = v->address;
    struct map_network n;

    if (strcmp(r->who, "all") == 0)
        return 0;
    if (strncmp(r->who, KEY, strlen(KEY)) == 0)
        return v->key != NULL && strcmp(v->key, r->who + strlen(KEY)) == 0 ? WEIGHT_KEY : -1;
    if (address.port == 0)
        loop_addr_parse("127.0.0.1:1", &address);
    return map_network_parse(r->who, &n) == NULL && map_network_has(&n, &address) ? n.bits : -1;
}

enum access_right access_rules_right(const struct map *m, uint64_t image,
                                     const struct access_visitor *v)
{
    enum access_right right = ACCESS_WRITE;
    bool has_rules = false;
    int best = -1;

    for (uint32_t i = 0; i < m->settings_count; i++) {
        struct access_rule r;
        if (!access_rule_of(&m->settings[i], image, &r))
            continue;
        if (!has_rules)
            right = ACCESS_NONE;
        has_rules = true;
        const int weight = weight_of(&r, v);
        if (weight <= best)
            continue;
        best = weight;
        right = r.right;
    }
    return right;
}

enum access_right access_attached_right(const struct map *m, uint64_t image,
                                        const struct map_host *host, enum access_right right)
{
    const struct map_image *row = map_image(m, image);

    if (row == NULL || !row->is_closed || right == ACCESS_NONE)
        return right;
    const struct map_attachment *a = map_attachment_for(m, image, host);
    if (a == NULL)
        return ACCESS_NONE;
    return a->read_only ? ACCESS_READ : right;
}

bool access_host_is_read_only(const struct map *m, uint32_t id)
{
    const struct map_host_key *host = map_client_host(m, id);

    return host != NULL && host->read_only;
}

enum access_right access_member_right(const struct map *m, uint64_t image, bool is_snapshot,
                                      uint32_t node, const struct access_visitor *v)
{
    enum access_right right = access_rules_right(m, image, v);
    const struct map_host host = map_host_of_node(m, node);

    if (right == ACCESS_WRITE && access_host_is_read_only(m, node))
        right = ACCESS_READ;
    return is_snapshot ? right : access_attached_right(m, image, &host, right);
}
