#include "admin/bystanders.h"

#include <stdio.h>
#include <string.h>

#include "client/access.h"
#include "meta/level.h"
#include "meta/map/map_session.h"
#include "net/host_id.h"

enum { NAMED_MAX = 4 };

/* A privileged user at this address. */
static struct access_visitor visitor_at(const uint8_t ip[16])
{
    struct access_visitor v = {.address.port = 1, .ident.kind = IDENT_HOST};

    memcpy(v.address.ip, ip, sizeof(v.address.ip));
    return v;
}

/* `right` is what the address may do now. False: it keeps that right, or the rule names it. */
static bool add_if_cut_off(const struct map *m, const struct map_rule *rule,
                           const struct loop_addr *address, enum access_right right,
                           struct bystanders *b)
{
    struct map_rule kept, grant = {.id = rule->id,
                                   .who = {.kind = RULE_OF_NETWORK, .network.bits = 128},
                                   .right = (uint8_t)right,
                                   .is_kept = true};

    if (right == ACCESS_NONE ||
        (rule->who.kind == RULE_OF_NETWORK && map_network_has(&rule->who.network, address)) ||
        (map_rule_for_address(m, rule->id >> 32, address, &kept) && kept.right >= right))
        return false;
    memcpy(grant.who.network.ip, address->ip, sizeof(address->ip));
    for (struct map_rule *g = b->grants; g < b->grants + b->count; g++) {
        if (map_network_has(&g->who.network, address)) {
            g->right = g->right > grant.right ? g->right : grant.right;
            return true;
        }
    }
    if (b->count < BYSTANDERS_MAX)
        b->grants[b->count++] = grant;
    else
        b->has_more = true;
    return true;
}

/* A node records a client that has come over loopback as the node itself. */
static void add_nbd_client(const struct map *m, const struct map_rule *rule,
                           const struct map_session *t, struct bystanders *b)
{
    struct access_visitor v = visitor_at(t->host.ip);

    if (t->host.node == t->node)
        loop_addr_parse("127.0.0.1:1", &v.address);
    add_if_cut_off(m, rule, &v.address, access_gateway_rules_right(m, t->id >> 32, t->node, &v), b);
}

/* A rule for a client host's address also admits its users, who lack its key, at the NBD port. */
static void add_program(const struct map *m, const struct map_rule *rule,
                        const struct map_session *t, struct bystanders *b)
{
    const uint64_t image = t->id >> 32;
    const struct map_host host = map_host_of_node(m, t->node);
    const struct access_visitor v = visitor_at(host.ip);
    const enum access_right right = access_member_right(m, image, t->snapshot != 0, t->node, &v);

    if (add_if_cut_off(m, rule, &v.address, right, b) && host_is_client(t->node))
        b->opens_port |= !map_image(m, image)->is_closed && !map_allows_address(m, &v.address);
}

void bystanders_find(const struct map *m, const struct map_rule *rule, struct bystanders *out)
{
    uint32_t count;
    const struct map_session *all = map_sessions_of(m, rule->id >> 32, &count);

    memset(out, 0, sizeof(*out));
    if (m->level < META_LEVEL_GRANTS || map_image_has_operator_rules(m, rule->id >> 32))
        return;
    for (uint32_t n = 0; n < count; n++) {
        const struct map_session *t = &all[n];
        if (map_session_standing(m, t) != SESSION_LIVE)
            continue;
        if (t->via == SESSION_VIA_NBD)
            add_nbd_client(m, rule, t, out);
        else if (t->via == SESSION_VIA_MAP || t->via == SESSION_VIA_VHOST ||
                 t->via == SESSION_VIA_LIBRARY)
            add_program(m, rule, t, out);
    }
}

void bystanders_describe(const struct bystanders *b, const char *image, struct consent_loss *loss,
                         char text[PROBLEM_TEXT_MAX])
{
    char names[NAMED_MAX * (MAP_NETWORK_STR + 2)] = "", address[MAP_NETWORK_STR];
    size_t len = 0;

    for (uint32_t n = 0; n < b->count; n++) {
        const uint8_t *ip = b->grants[n].who.network.ip;
        consent_cover(loss, b->grants[n].id);
        consent_cover_bytes(loss, ip, sizeof(b->grants[n].who.network.ip));
        map_ip_format(ip, address);
        if (n < NAMED_MAX)
            len += (size_t)snprintf(names + len, sizeof(names) - len, "%s%s", n > 0 ? ", " : "",
                                    address);
    }
    consent_describe(loss, "this rule disconnects clients");
    snprintf(text, PROBLEM_TEXT_MAX,
             "the first rule restricts %.64s, and disconnects its clients at %.190s%s%s", image,
             names, b->count > NAMED_MAX ? " and others" : "",
             b->has_more ? "" : " (--keep-clients lets them stay)");
}
