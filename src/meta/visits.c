#include "meta/visits.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/log.h"
#include "base/mutant.h"
#include "base/pool.h"

enum {
    STOP_MS = 7000,    /* from a stopping gateway's first session end to its node's last word */
    EARNEST_MS = 3000, /* a session that only reads is no mere probe after this time */
    DAY_MS = 24 * 3600 * 1000,
};

static_assert(sizeof(struct visit_key) == 40, "it has no padding");

/* The last session of a host with an image. In its key, `node` is the gateway if the host is local,
 * and `kind` is an enum session_via. */
struct departure {
    struct visit_key key;
    uint64_t opened_ms, ended_ms;
    uint32_t gateway, attachment;
    uint8_t right;
    bool is_cut_off;
};

/* ---- Sets ---- */

/* The item with this key, which is added if need be. NULL: the set is full. */
static void *set_get(struct visit_set *s, size_t size, const struct visit_key *key)
{
    uint32_t low = 0, high = s->count;

    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        const int order = memcmp(s->items + middle * size, key, sizeof(*key));
        if (order == 0)
            return s->items + middle * size;
        if (order < 0)
            low = middle + 1;
        else
            high = middle;
    }
    if (s->count == VISITS_MAX) {
        log_warn("meta", "too many clients to remember: some get no grant from this node");
        return NULL;
    }
    if (s->count == s->capacity) {
        s->capacity = 2 * s->capacity + 16;
        s->items = mem_realloc(s->items, s->capacity * size);
    }
    uint8_t *item = s->items + low * size;
    memmove(item + size, item, (s->count++ - low) * size);
    memset(item, 0, size);
    memcpy(item, key, sizeof(*key));
    return item;
}

static void set_clear(struct visit_set *s)
{
    free(s->items);
    *s = (struct visit_set){0};
}

static struct departure *departure_at(const struct visits *v, uint32_t n)
{
    return (void *)(v->departures.items + n * sizeof(struct departure));
}

void visits_forget_departures(struct visits *v)
{
    set_clear(&v->departures);
}

void visits_deinit(struct visits *v)
{
    set_clear(&v->pending);
    set_clear(&v->departures);
}

void visits_add(struct visits *v, const struct visit *visit)
{
    struct visit *known = set_get(&v->pending, sizeof(*visit), &visit->key);

    if (known == NULL)
        return;
    known->is_claim |= visit->is_claim;
    if (known->right < visit->right)
        known->right = visit->right;
}

bool visits_take(struct visits *v, struct visit *out)
{
    if (v->pending.count == 0) {
        set_clear(&v->pending);
        return false;
    }
    memcpy(out, v->pending.items + --v->pending.count * sizeof(*out), sizeof(*out));
    return true;
}

/* ---- Departures ---- */

static bool is_at_gateway(const struct map_session *t)
{
    return t->via == SESSION_VIA_NBD || t->via == SESSION_VIA_NVME;
}

static bool is_in_earnest(const struct map_session *t, uint64_t now_ms)
{
    return t->mode >= SESSION_WRITING || now_ms >= t->opened_ms + EARNEST_MS;
}

void visits_see_session_end(struct visits *v, const struct map_session *t, uint64_t time_ms,
                            bool is_cut_off)
{
    struct visit_key key = {.image = t->id >> 32, .node = t->host.node, .kind = t->via};
    const uint8_t right = t->mode == SESSION_READ_ONLY ? ACCESS_READ : ACCESS_WRITE;

    if (!is_at_gateway(t))
        return;
    memcpy(key.ip, t->host.ip, sizeof(key.ip));
    struct departure *d = set_get(&v->departures, sizeof(*d), &key);
    /* A probe such as `qemu-img info` is not the return of the guest that was cut off. */
    if (d == NULL || (d->is_cut_off && !is_in_earnest(t, time_ms) && RULE(probe_is_no_return)))
        return;
    /* A host's sessions with an image and its snapshots end together. */
    const bool keeps_right = d->ended_ms >= v->since_ms || d->ended_ms + STOP_MS >= time_ms;
    *d = (struct departure){.key = key,
                            .opened_ms = t->opened_ms,
                            .ended_ms = time_ms,
                            .gateway = t->node,
                            .attachment = t->attachment,
                            .right = keeps_right && d->right > right ? d->right : right,
                            .is_cut_off = is_cut_off};
}

/* The log does not say who has ended a session. A short one, for its distance from the stop, was a
 * job that had finished by itself. */
void visits_see_node_stop(struct visits *v, uint32_t node, uint64_t time_ms)
{
    for (uint32_t n = 0; n < v->departures.count; n++) {
        struct departure *d = departure_at(v, n);
        const uint64_t gap_ms = time_ms > d->ended_ms ? time_ms - d->ended_ms : 0;
        d->is_cut_off |=
            d->gateway == node && gap_ms <= STOP_MS &&
            (d->opened_ms + gap_ms <= d->ended_ms || !RULE(finished_job_gets_no_grant));
    }
}

/* The node that has this address; 0: none has. */
static uint32_t node_at(const struct map *m, const uint8_t ip[16])
{
    for (uint32_t n = 0; n < m->nodes_count; n++) {
        if (memcmp(m->nodes[n].addr.ip, ip, sizeof(m->nodes[n].addr.ip)) == 0)
            return m->nodes[n].id;
    }
    return 0;
}

/* Does a client on this node use the image in earnest, by a session that is not older than `since_ms`? */
static bool node_uses(const struct map *m, uint32_t node, uint64_t image, uint64_t since_ms,
                      uint64_t now_ms)
{
    const struct map_host host = map_host_of_node(m, node);
    uint32_t count;
    const struct map_session *all = map_sessions_of(m, image, &count);

    for (uint32_t n = 0; n < count; n++) {
        if (is_at_gateway(&all[n]) && map_host_is_same(&all[n].host, &host) &&
            map_session_standing(m, &all[n]) == SESSION_LIVE && all[n].opened_ms >= since_ms &&
            is_in_earnest(&all[n], now_ms))
            return true;
    }
    return false;
}

/* The node on which the departure's client may be waiting to reconnect; 0: there is none. */
static uint32_t node_of_missing(const struct map *m, const struct departure *d, uint64_t now_ms)
{
    if (!d->is_cut_off)
        return 0;
    /* An NVMe host that has a secret needs no grant, and one that was detached may have none. */
    const struct map_attachment *a = map_attachment(m, d->key.image, d->attachment);
    if (d->key.kind == SESSION_VIA_NVME && (a == NULL || map_attachment_has_secret(a)))
        return 0;
    const uint32_t node = d->key.node != 0 ? d->key.node : node_at(m, d->key.ip);
    const struct map_image *i = map_image(m, d->key.image);
    if (map_node(m, node) == NULL || i == NULL || !map_image_is_device(i))
        return 0;
    return node_uses(m, node, i->id, 0, now_ms) ? 0 : node;
}

bool visits_miss_client(const struct visits *v, const struct map *m, uint64_t now_ms)
{
    for (uint32_t n = 0; n < v->departures.count; n++) {
        if (node_of_missing(m, departure_at(v, n), now_ms) != 0)
            return true;
    }
    return false;
}

static void departure_resolve(struct visits *v, const struct map *m, const struct departure *d,
                              uint64_t now_ms)
{
    struct visit visit = {.key = d->key, .right = d->right};
    struct loop_addr loopback;

    visit.key.kind = RULE_OF_NETWORK;
    if (d->key.kind == SESSION_VIA_NBD && d->key.node == 0 &&
        (d->is_cut_off || d->ended_ms >= v->since_ms))
        visits_add(v, &visit);
    if (d->key.node != 0) { /* the session has its node's address, but the rules saw this one */
        check(loop_addr_parse("127.0.0.1:1", &loopback));
        memcpy(visit.key.ip, loopback.ip, sizeof(visit.key.ip));
    }
    visit.key.kind = RULE_OF_NEXT_USER;
    visit.key.node = node_of_missing(m, d, now_ms);
    if (visit.key.node != 0 && RULE(idle_guest_keeps_grant))
        visits_add(v, &visit);
}

void visits_resolve(struct visits *v, const struct map *m, uint32_t gateway, uint64_t now_ms)
{
    for (uint32_t n = 0; n < v->departures.count; n++) {
        if (gateway == 0 || departure_at(v, n)->gateway == gateway)
            departure_resolve(v, m, departure_at(v, n), now_ms);
    }
}

/* ---- Grants ---- */

static bool grant_of(const struct map *m, const struct visit *visit, struct map_rule *out)
{
    const struct map_image *i = map_image(m, visit->key.image);
    struct loop_addr address = {.port = 1};
    struct map_rule of_host;

    if (i == NULL || !map_image_is_device(i))
        return false;
    memcpy(address.ip, visit->key.ip, sizeof(address.ip));
    *out = (struct map_rule){
        .id = i->id << 32,
        .who = {.kind = (uint8_t)visit->key.kind, .uid = visit->key.uid, .node = visit->key.node},
        .right = visit->right,
        .is_kept = true};
    if (out->who.kind == RULE_OF_NETWORK) {
        out->who.network.bits = 128;
        memcpy(out->who.network.ip, address.ip, sizeof(address.ip));
        return !i->is_restricted && !i->is_closed && !map_allows_address(m, &address);
    }
    if (!i->is_restricted || visit->is_claim || !RULE(grant_obeys_rules))
        return true;
    /* A rule for all admits the user as it is. */
    if (!map_rule_for_address(m, i->id, &address, &of_host) || rule_who_is_all(&of_host.who))
        return false;
    out->right = of_host.right < out->right ? of_host.right : out->right;
    return out->right != ACCESS_NONE;
}

uint32_t visits_changes(const struct map *m, const struct visit *visit,
                        struct meta_rule_set out[VISIT_CHANGES_MAX])
{
    struct map_rule r;

    if (!grant_of(m, visit, &r))
        return 0;
    out[0] = meta_rule_set_of(&r, false);
    r.who = (struct rule_who){.kind = RULE_OF_NEXT_USER, .node = r.who.node};
    out[1] = meta_rule_set_of(&r, true);
    out[0].name = out[1].name = "";
    return visit->is_claim && RULE(grant_is_claimed_once) ? 2 : 1;
}

bool visits_claim_has_lapsed(const struct map *m, const struct map_rule *r, uint64_t now_ms)
{
    check(r->who.kind == RULE_OF_NEXT_USER);
    return now_ms >= r->made_ms + (uint64_t)VISITS_CLAIM_DAYS * DAY_MS ||
           node_uses(m, r->who.node, r->id >> 32, r->made_ms, now_ms);
}
