#include "meta/map/map_nvme.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/prng.h"
#include "base/text.h"
#include "meta/ref.h"

#define SUBSYSTEM_PREFIX "nqn.2014-08.org.nvmexpress:uuid:"

/* ---- Names ---- */

struct map_subsystem map_subsystem_of(const struct map *m, const struct map_attachment *a)
{
    return (struct map_subsystem){map_image_number(m, a->id >> 32), (uint32_t)a->id};
}

void map_subsystem_uuid(const uint8_t cluster[16], struct map_subsystem s, uint8_t uuid[16])
{
    const uint32_t image = htonl(s.image), attachment = htonl(s.attachment);

    memcpy(uuid, &image, 4);
    memcpy(uuid + 4, cluster + 4, 8);
    memcpy(uuid + 12, &attachment, 4);
    uuid[6] = (uint8_t)(0x80 | (uuid[6] & 0x0f));
    uuid[8] = (uint8_t)(0x80 | (uuid[8] & 0x3f));
}

void map_subsystem_nqn(const uint8_t cluster[16], struct map_subsystem s, char nqn[MAP_NQN_MAX])
{
    uint8_t uuid[16];
    char text[UUID_TEXT];

    map_subsystem_uuid(cluster, s, uuid);
    uuid_encode(uuid, text);
    snprintf(nqn, MAP_NQN_MAX, SUBSYSTEM_PREFIX "%s", text);
}

/* Eight hex digits; 0 if they are anything else. */
static uint32_t number_at(const char *text)
{
    char digits[9] = "";
    uint32_t number;

    memcpy(digits, text, 8);
    return hex_decode(digits, &number, sizeof(number)) ? ntohl(number) : 0;
}

bool map_subsystem_parse(const uint8_t cluster[16], const char *nqn, struct map_subsystem *out)
{
    const size_t len = strlen(nqn);
    char expected[MAP_NQN_MAX];

    if (len != strlen(SUBSYSTEM_PREFIX) + UUID_TEXT - 1)
        return false;
    out->image = number_at(nqn + strlen(SUBSYSTEM_PREFIX));
    out->attachment = number_at(nqn + len - 8);
    map_subsystem_nqn(cluster, *out, expected);
    return out->image != 0 && strcmp(nqn, expected) == 0;
}

bool map_nqn_is_valid(const char *nqn)
{
    const size_t len =
        strspn(nqn, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._:-");

    return strncmp(nqn, "nqn.", 4) == 0 && len > 4 && len < MAP_NQN_MAX && nqn[len] == '\0';
}

/* ---- Access ---- */

/* Parses the first network of *list and moves on to the next, or to NULL. Returns NULL or the error. */
static const char *networks_next(const char **list, struct map_network *out)
{
    const size_t len = strcspn(*list, ",");
    char text[META_NAME_MAX];

    snprintf(text, sizeof(text), "%.*s", (int)len, *list);
    *list = (*list)[len] == ',' ? *list + len + 1 : NULL;
    return map_network_parse(text, out);
}

const char *map_networks_check(const char *list)
{
    const char *error = strlen(list) < META_NAME_MAX ? NULL : "it is longer than 128 characters";
    struct map_network network;

    while (error == NULL && list != NULL)
        error = networks_next(&list, &network);
    return error;
}

bool map_networks_have(const char *list, const struct loop_addr *address)
{
    struct map_network network;

    while (list != NULL) {
        if (networks_next(&list, &network) == NULL && map_network_has(&network, address))
            return true;
    }
    return false;
}

bool map_attachment_admits(const struct map_attachment *a, const char *host_nqn,
                           const struct loop_addr *peer)
{
    return map_attachment_is_nvme(a) && strcmp(a->nqn, host_nqn) == 0 &&
           map_networks_have(a->networks, peer);
}

const struct map_attachment *map_subsystem_attachment(const struct map *m, struct map_subsystem s,
                                                      const char *host_nqn,
                                                      const struct loop_addr *peer)
{
    const struct map_image *image = map_image_by_ref(m, s.image);

    /* The new row of a converted image must not give it a second name. */
    if (image == NULL || map_image_number(m, image->id) != s.image)
        return NULL;
    const struct map_attachment *a = map_attachment(m, image->id, s.attachment);
    return a != NULL && map_attachment_admits(a, host_nqn, peer) ? a : NULL;
}

/* ---- Portals ---- */

/*
 * Higher is better; 0: it cannot be the next portal. The low bits are a rendezvous hash, so a node that
 * comes or goes changes the portals of few subsystems.
 */
static uint64_t portal_rank(const struct map_node *node, bool is_up, struct map_subsystem s,
                            const struct map_node *const *chosen, uint32_t count)
{
    const bool is_remote = !loop_addr_is_loopback(&node->nvme);
    bool is_apart = true, is_in_new_zone = true;

    if (node->nvme.port == 0)
        return 0;
    for (uint32_t n = 0; n < count; n++) {
        if (loop_addr_equal(&chosen[n]->nvme, &node->nvme) ||
            (!is_remote && !loop_addr_is_loopback(&chosen[n]->nvme)))
            return 0;
        is_apart &= !map_domain_is_same(chosen[n]->location, node->location, MAP_DOMAIN_HOST);
        is_in_new_zone &=
            !map_domain_is_same(chosen[n]->location, node->location, MAP_DOMAIN_PARTS);
    }
    const bool merits[] = {is_remote, is_up, !node->leaving, is_in_new_zone, is_apart};
    uint64_t rank = 1;
    for (size_t n = 0; n < COUNT_OF(merits); n++)
        rank = rank << 1 | merits[n];
    return rank << 32 | (uint32_t)mix64((uint64_t)s.image << 32 | node->id);
}

uint32_t map_subsystem_portals(const struct map *m, struct map_subsystem s,
                               bool (*is_up)(void *arg, uint32_t node), void *arg,
                               const struct map_node *out[MAP_PORTALS_MAX])
{
    for (uint32_t count = 0; count < MAP_PORTALS_MAX; count++) {
        uint64_t best = 0;
        for (uint32_t n = 0; n < m->nodes_count; n++) {
            const struct map_node *node = &m->nodes[n];
            const uint64_t rank =
                portal_rank(node, is_up == NULL || is_up(arg, node->id), s, out, count);
            if (rank > best) {
                best = rank;
                out[count] = node;
            }
        }
        if (best == 0)
            return count;
    }
    return MAP_PORTALS_MAX;
}
