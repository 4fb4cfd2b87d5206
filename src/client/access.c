#include "client/access.h"

#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/mutant.h"
#include "base/text.h"
#include "meta/level.h"

/* A rule for a network weighs its bits, so less than these. */
enum { WEIGHT_NEXT_USER = 200, WEIGHT_USER_NAME, WEIGHT_UID, WEIGHT_KEY };

/* A visitor as the rules see it. */
struct peer {
    struct loop_addr address;
    const char *key;
    const struct ident *ident;
    uint32_t node; /* on which its user is; 0: none */
    bool is_unprivileged;
};

struct verdict {
    enum access_right right;
    bool has_match;
    struct map_rule match;
};

static enum access_right lesser(enum access_right a, enum access_right b)
{
    return a < b ? a : b;
}

static bool is_enforced(const struct map *m, uint32_t home)
{
    return m->level >= META_LEVEL_GRANTS && !access_awaits_grants(m, home);
}

static struct peer host_peer(const struct access_visitor *v)
{
    struct peer p = {.address = v->address, .key = v->key, .ident = &v->ident};

    if (p.address.port == 0)
        loop_addr_parse("127.0.0.1:1", &p.address);
    return p;
}

static struct peer gateway_peer(uint32_t home, const struct access_visitor *v)
{
    struct peer p = host_peer(v);

    if (v->ident.kind != IDENT_REMOTE)
        p.node = v->ident.node != 0 ? v->ident.node : home;
    p.is_unprivileged = v->ident.kind == IDENT_USER && RULE(user_is_not_host);
    return p;
}

/* ---- Rules ---- */

/* The highest counts. -1: the rule does not mean this peer. */
static int weight_of(const struct rule_who *who, const struct peer *p)
{
    if (rule_who_is_user(who) && who->node != p->node)
        return -1;
    switch ((enum rule_kind)who->kind) {
    case RULE_OF_NETWORK:
        return map_network_has(&who->network, &p->address) ? who->network.bits : -1;
    case RULE_OF_KEY:
        return p->key != NULL && strcmp(p->key, who->name) == 0 ? WEIGHT_KEY : -1;
    case RULE_OF_UID:
        return who->uid == p->ident->uid ? WEIGHT_UID : -1;
    case RULE_OF_USER_NAME:
        return strcmp(who->name, p->ident->name) == 0 ? WEIGHT_USER_NAME : -1;
    case RULE_OF_NEXT_USER:
        return p->is_unprivileged ? WEIGHT_NEXT_USER : -1;
    }
    never("an unknown kind of rule");
}

static struct verdict judge(const struct map *m, uint64_t image, const struct peer *p)
{
    struct verdict v = {.right = ACCESS_NONE};
    enum access_right of_all = ACCESS_NONE;
    struct map_rule r;
    int best = -1;

    for (uint32_t cursor = 0; map_rule_next(m, image, &cursor, &r);) {
        const int weight = weight_of(&r.who, p);
        if (rule_who_is_all(&r.who))
            of_all = r.right;
        if (weight > best) {
            best = weight;
            v.match = r;
        }
    }
    v.has_match = best >= 0;
    v.right = v.match.right;
    if (p->is_unprivileged && v.match.who.kind == RULE_OF_NETWORK)
        v.right = lesser(v.right, of_all);
    return v;
}

/* Before attachments are looked at. `has_default`: the peer may open ordinary images. */
static enum access_right rules_right(const struct map *m, uint64_t image, const struct peer *p,
                                     bool has_default)
{
    const struct map_image *row = map_image(m, image);
    const bool has_rules = map_image_has_operator_rules(m, image);
    const bool is_restricted =
        has_rules || (row != NULL && row->is_restricted && RULE(restriction_lasts));

    if (row != NULL && row->is_closed && !has_rules && !p->is_unprivileged)
        return ACCESS_WRITE; /* an attachment is grant enough */
    return has_default && !is_restricted ? ACCESS_WRITE : judge(m, image, p).right;
}

enum access_right access_gateway_rules_right(const struct map *m, uint64_t image, uint32_t home,
                                             const struct access_visitor *v)
{
    struct peer p = gateway_peer(home, v);

    if (!is_enforced(m, home)) {
        p.is_unprivileged = false;
        return rules_right(m, image, &p, true);
    }
    p.is_unprivileged &= !(v->predates_checks && RULE(late_user_stays_connected));
    const bool is_own = v->ident.kind == IDENT_HOST && loop_addr_is_loopback(&p.address);
    const bool is_named = map_allows_address(m, &p.address) || !RULE(host_needs_grant);
    return rules_right(m, image, &p, !p.is_unprivileged && (is_own || is_named));
}

/* ---- Rights ---- */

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

enum access_right access_peer_right(const struct map *m, uint64_t image, uint32_t home,
                                    const struct access_visitor *v)
{
    const struct map_host host = map_host_of_peer(m, home, &v->address);

    return access_attached_right(m, image, &host, access_gateway_rules_right(m, image, home, v));
}

bool access_host_is_read_only(const struct map *m, uint32_t id)
{
    const struct map_host_key *host = map_client_host(m, id);

    return host != NULL && host->read_only;
}

enum access_right access_member_right(const struct map *m, uint64_t image, bool is_snapshot,
                                      uint32_t node, const struct access_visitor *v)
{
    const struct peer p = host_peer(v);
    const struct map_host host = map_host_of_node(m, node);
    enum access_right right = rules_right(m, image, &p, true);

    if (right == ACCESS_WRITE && access_host_is_read_only(m, node))
        right = ACCESS_READ;
    /* On a restricted image, only an attachment that exists can stand in for a rule. */
    if (is_snapshot && !(map_image_is_restricted(m, image) && !judge(m, image, &p).has_match))
        return right;
    return access_attached_right(m, image, &host, right);
}

bool access_rules_refuse_member(const struct map *m, uint64_t image, const struct access_visitor *v)
{
    const struct peer p = host_peer(v);

    return map_image_has_operator_rules(m, image) && judge(m, image, &p).right == ACCESS_NONE;
}

/* ---- Advice ---- */

static struct rule_who who_of_address(const struct loop_addr *address)
{
    struct rule_who who = {.kind = RULE_OF_NETWORK, .network.bits = 128};

    memcpy(who.network.ip, address->ip, sizeof(who.network.ip));
    return who;
}

/* The narrowest rule that outweighs whatever refuses the peer now. False: no rule can name it. */
static bool who_to_allow(const struct map *m, uint64_t image, const struct peer *p,
                         struct rule_who *out)
{
    const struct verdict v = judge(m, image, p);

    *out = (struct rule_who){.kind = RULE_OF_KEY};
    if (p->key != NULL && str_copy(out->name, sizeof(out->name), p->key) && rule_who_is_valid(out))
        return true;
    if (p->is_unprivileged || (v.has_match && rule_who_is_user(&v.match.who)))
        *out = (struct rule_who){.kind = RULE_OF_UID, .uid = p->ident->uid, .node = p->node};
    else
        *out = who_of_address(&p->address);
    return rule_who_is_valid(out);
}

static bool has_writer(const struct map *m, uint64_t image)
{
    uint32_t count;
    const struct map_attachment *all = map_attachments_of(m, image, &count);

    for (uint32_t n = 0; n < count; n++) {
        if (!all[n].read_only)
            return true;
    }
    return false;
}

void access_advise(const struct map *m, uint64_t image, const char *export, uint32_t home,
                   const struct access_visitor *v, char dst[ACCESS_ADVICE_MAX])
{
    const struct peer p = gateway_peer(home, v);
    const struct map_host host = map_host_of_peer(m, home, &v->address);
    const int name_len = (int)strcspn(export, "@");
    const char *read_only = export[name_len] == '@' ? " --read-only" : "";
    char text[RULE_WHO_MAX];
    struct rule_who who;
    int len = 0;

    dst[0] = '\0';
    if (name_len >= META_NAME_MAX) /* a ref with many leading zeros */
        return;
    if (access_gateway_rules_right(m, image, home, v) == ACCESS_NONE) {
        if (!who_to_allow(m, image, &p, &who))
            return;
        rule_who_format(m, &who, text);
        len = snprintf(dst, ACCESS_ADVICE_MAX, "skerry image allow %.*s %s%s", name_len, export,
                       text, read_only);
    }
    if (access_attached_right(m, image, &host, ACCESS_WRITE) != ACCESS_NONE)
        return;
    if (map_host_title(m, host.node) != NULL)
        str_copy(text, sizeof(text), map_host_title(m, host.node));
    else
        map_ip_format(host.ip, text);
    snprintf(dst + len, ACCESS_ADVICE_MAX - (size_t)len, "%sskerry image attach %.*s %s%s",
             len > 0 ? " && " : "", name_len, export, text,
             read_only[0] == '\0' && has_writer(m, image) ? " --shared" : read_only);
}

/* ---- The upgrade ---- */

bool access_awaits_grants(const struct map *m, uint32_t home)
{
    const struct map_node *node = map_node(m, home);

    return node != NULL && node->owes_grants && RULE(closing_awaits_grants);
}

bool access_visit(const struct map *m, uint64_t image, uint32_t home,
                  const struct access_visitor *v, enum access_right right, struct visit *out)
{
    const struct peer p = gateway_peer(home, v);
    const bool has_uid = p.is_unprivileged && v->ident.uid != IDENT_NO_UID;

    *out =
        (struct visit){.key = {.image = image, .kind = RULE_OF_NETWORK}, .right = (uint8_t)right};
    memcpy(out->key.ip, p.address.ip, sizeof(out->key.ip));
    if (p.is_unprivileged) {
        out->key.kind = has_uid ? RULE_OF_UID : RULE_OF_NEXT_USER;
        out->key.node = p.node;
        out->key.uid = has_uid ? v->ident.uid : 0;
    }
    if (!is_enforced(m, home))
        return p.is_unprivileged || !loop_addr_is_loopback(&p.address);
    out->is_claim = judge(m, image, &p).match.who.kind == RULE_OF_NEXT_USER;
    return has_uid && (out->is_claim || v->predates_checks);
}
