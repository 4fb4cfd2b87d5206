/*
 * Commands that lock an image for one host: the claims on an image with `--writers one`, and an
 * operator's reservations.
 *
 * A gateway *claims* such an image for the host that opens it, and releases the claim when that
 * host's last connection is gone. The same host may have claims through several gateways, and
 * through programs that need no gateway: the image is free when all these claims have ended. A
 * gateway's claims end with its client ID, so a gateway that dies leaves nothing behind. The write
 * lease (R15 in docs/design/DESIGN.md) decides who writes. A claim only tells a second host, before
 * it begins, that there is a first one.
 *
 * The claim of a program whose sessions have expired lapses, but stays in the state: it counts
 * again if the program returns before another host claims the image (C22 in client/README.md).
 *
 * An operator may reserve any image for a host. The reservation outlasts all claims.
 */

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/mutant.h"
#include "base/text.h"
#include "meta/level_replay.h"
#include "meta/state/state_internal.h"

static bool image_of_lock(struct meta_state *s, uint64_t image, struct map_image *i,
                          struct meta_result *r)
{
    if (state_image_get(s, image, i) && map_image_is_device(i))
        return true;
    meta_refuse(r, -ENOENT, REASON_IMAGE_MISSING, "there is no image with number %llu",
                (unsigned long long)image);
    return false;
}

/* `node`: that the gateway is on, or "". */
static bool claim_lives(struct meta_state *s, uint64_t image, const struct map_claim *claim,
                        char node[META_NAME_MAX])
{
    struct state_client client;
    struct state_node row;

    node[0] = '\0';
    if (!state_client_get(s, claim->client, &client) || client.map.fenced ||
        apply_claim_has_lapsed(s, image, claim->client))
        return false;
    if (state_node_get(s, client.map.node, &row))
        str_copy(node, META_NAME_MAX, row.map.name);
    return true;
}

static void claims_cut(struct map_note *n, uint8_t kept)
{
    memset(&n->claims[kept], 0, (size_t)(META_CLAIMS_MAX - kept) * sizeof(n->claims[0]));
    n->claims_count = kept;
}

/* Without those whose gateway is gone. It may live on all the same, so the caller sees to what it
 * writes: lock_take_over(). */
static void claims_drop_dead(struct meta_state *s, struct map_note *n)
{
    char node[META_NAME_MAX];
    uint8_t kept = 0;

    for (uint8_t i = 0; i < n->claims_count; i++) {
        const struct map_claim claim = n->claims[i];
        if (claim_lives(s, n->id, &claim, node))
            n->claims[kept++] = claim;
    }
    claims_cut(n, kept);
}

static void claims_end(struct map_note *n, const struct map_claim *over)
{
    uint8_t kept = 0;

    for (uint8_t i = 0; i < n->claims_count; i++) {
        const struct map_claim claim = n->claims[i];
        if (claim.client != over->client || claim.number != over->number)
            n->claims[kept++] = claim;
    }
    claims_cut(n, kept);
}

static bool claims_have(const struct map_note *n, const struct map_claim *claim)
{
    bool is_there = false;

    for (uint8_t i = 0; i < n->claims_count; i++)
        is_there |= n->claims[i].client == claim->client && n->claims[i].number == claim->number;
    return is_there;
}

static void say_holder(const struct map_image *i, const struct map_note *n, const char *node,
                       struct meta_result *r)
{
    time_t since = (time_t)(n->held_ms / 1000);
    char text[32] = "?";
    struct tm tm;

    if (gmtime_r(&since, &tm) != NULL)
        strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%SZ", &tm);
    meta_refuse(r, -EBUSY, REASON_LOCKED, "%.40s has %.30s since %s%s%.20s", n->holder, i->name,
                text, node[0] != '\0' ? ", through " : "", node);
}

/* The host that had it is gone with its gateways. One of these may live on without the others
 * hearing of it, and let that host write: whoever writes next has to come again, and claim. */
static bool lock_take_over(struct meta_state *s, struct map_image *i, struct map_note *n,
                           struct meta_result *r)
{
    if (!i->many_writers && RULE(takeover_ends_epoch)) {
        if (!apply_image_begin_anew(i, r))
            return false;
        state_image_put(s, i);
    }
    memset(n->holder, 0, sizeof(n->holder));
    n->held_ms = 0;
    return true;
}

/* False: another host has it. */
static bool lock_is_free(struct meta_state *s, const struct meta_image_lock *a, struct map_image *i,
                         struct map_note *n, struct meta_result *r)
{
    char node[META_NAME_MAX] = "";

    if (n->holder[0] == '\0' || strcmp(n->holder, a->holder) == 0)
        return true;
    claims_drop_dead(s, n);
    if (!n->is_reserved && n->claims_count == 0)
        return lock_take_over(s, i, n, r);
    if (n->claims_count > 0)
        claim_lives(s, n->id, &n->claims[0], node);
    say_holder(i, n, node, r);
    return false;
}

/* The list is full. One claim of a gateway that is gone has to stay, so that another host begins with a
 * new epoch. If it is the only one, the epoch ends now. */
static bool claims_make_room(struct meta_state *s, struct map_image *i, struct map_note *n,
                             struct meta_result *r)
{
    char node[META_NAME_MAX];
    uint8_t at = 0;

    while (at < n->claims_count && claim_lives(s, n->id, &n->claims[at], node))
        at++;
    if (at == n->claims_count)
        return true;
    const struct map_claim dead = n->claims[at];
    claims_drop_dead(s, n);
    if (n->claims_count == META_CLAIMS_MAX - 1)
        return lock_take_over(s, i, n, r);
    n->claims[n->claims_count++] = dead;
    return true;
}

/* C23, for the claims that `after` no longer has. True: one was of an expired program. */
static bool claims_replace(struct meta_state *s, const struct map_note *before,
                           const struct map_note *after)
{
    bool has_replaced = false;

    for (uint8_t i = 0; i < before->claims_count; i++) {
        if (!claims_have(after, &before->claims[i]))
            has_replaced |= apply_client_replace(s, before->claims[i].client);
    }
    return has_replaced;
}

void apply_image_lock(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_image_lock *a = &c->image_lock;
    const struct map_claim claim = {a->client, a->claim};
    struct map_image i;
    struct map_note n;

    if (!image_of_lock(s, a->image, &i, r))
        return;
    if (a->holder[0] == '\0' || strlen(a->holder) >= sizeof(n.holder)) {
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "a host has a name of 1 to %d bytes",
                    META_NAME_MAX - 1);
        return;
    }
    if (i.is_closed) { /* attachments decide, so a gateway's claim is not recorded */
        if (a->client == 0)
            meta_refuse(r, -EINVAL, REASON_CLOSED, "%.64s is closed: use skerry image attach",
                        i.name);
        return;
    }
    state_note_get(s, i.id, &n);
    const struct map_note before = n;
    if (!lock_is_free(s, a, &i, &n, r))
        return;
    r->id = i.id;
    if (a->client != 0 && !i.one_host) /* it is only reserved, or the gateway's map is old */
        return;
    const bool is_new = a->client != 0 && !claims_have(&n, &claim);
    if (is_new && n.claims_count == META_CLAIMS_MAX && !claims_make_room(s, &i, &n, r))
        return;
    if (is_new && n.claims_count == META_CLAIMS_MAX) {
        meta_refuse(r, -EBUSY, REASON_LIMIT_REACHED,
                    "%.40s has %.30s open in %d programs, which is the limit", n.holder, i.name,
                    META_CLAIMS_MAX);
        return;
    }
    n.held_ms = n.held_ms != 0 ? n.held_ms : c->time_ms;
    memset(n.holder, 0, sizeof(n.holder));
    str_copy(n.holder, sizeof(n.holder), a->holder);
    if (a->client == 0)
        n.is_reserved = true;
    else if (is_new)
        n.claims[n.claims_count++] = claim;
    state_note_put(s, &n);
    claims_replace(s, &before, &n);
}

void apply_claims_end(struct meta_state *s, struct map_note *n)
{
    claims_cut(n, 0);
    if (!n->is_reserved) {
        memset(n->holder, 0, sizeof(n->holder));
        n->held_ms = 0;
    }
    state_note_put(s, n);
}

void apply_image_unlock(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_image_unlock *a = &c->image_unlock;
    const struct map_claim claim = {a->client, a->claim};
    struct map_image i;
    struct map_note n;

    if (!image_of_lock(s, a->image, &i, r))
        return;
    r->id = i.id;
    if (!state_note_get(s, i.id, &n) || (a->client != 0 && !claims_have(&n, &claim)))
        return;
    if (a->client == 0 && i.epoch < UINT32_MAX && claims_replace(s, &n, &(struct map_note){0}) &&
        apply_image_begin_anew(&i, r))
        state_image_put(s, &i);
    claims_end(&n, &claim);
    if (a->client == 0)
        n.is_reserved = false;
    if (a->client == 0 || n.claims_count == 0)
        apply_claims_end(s, &n);
    else
        state_note_put(s, &n);
}

static bool is_address_of_a_node(struct meta_state *s, const uint8_t ip[16])
{
    struct state_node node;

    for (uint32_t id = 1; id <= s->cluster.node_last; id++) {
        if (state_node_get(s, id, &node) &&
            memcmp(node.map.addr.ip, ip, sizeof(node.map.addr.ip)) == 0)
            return true;
    }
    return false;
}

void apply_locks_follow(struct meta_state *s, const struct map_node *old,
                        const struct map_node *now)
{
    char holder[MAP_NETWORK_STR];
    struct map_note n;
    uint32_t count;

    if (s->cluster.feature_level < META_LEVEL_SESSIONS || is_address_of_a_node(s, old->addr.ip))
        return;
    map_ip_format(old->addr.ip, holder);
    uint64_t *ids = state_notes_of_holder(s, holder, &count);
    for (uint32_t i = 0; i < count && state_note_get(s, ids[i], &n); i++) {
        map_ip_format(now->addr.ip, n.holder);
        state_note_put(s, &n);
    }
    free(ids);
}
