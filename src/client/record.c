/*
 * Keeps a hold's *record* up to date: the row in the cluster state that says that the hold's
 * sessions (hold.h) have an image open, whether they write, and whether they may have cached writes
 * (C20 and C21 in README.md).
 */

#include "client/hold.h"

#include <errno.h>

#include "base/mutant.h"

/* After so many changes in a period, a record stays until its sessions have been quiet for a moment.
 * So a client that reconnects in a loop costs a bounded number of maps. */
enum { PERIOD_MS = 1000, PERIOD_CHANGES_MAX = 32, LINGER_MS = 25 };

/* ---- What is wanted ---- */

static enum session_mode mode_of(const struct client_session *s)
{
    if (s->handle->snapshot != 0)
        return SESSION_READ_ONLY;
    if (s->handle->shares_pen && client_session_health(s) != SESSION_OK)
        return SESSION_WRITABLE; /* it cannot write, and no pen shows that */
    if (s->lease == SESSION_LEASE_ASKED || s->lease == SESSION_LEASE_HELD)
        return s->is_exclusive ? SESSION_EXCLUSIVE : SESSION_WRITING;
    return s->is_read_only ? SESSION_READ_ONLY : s->config.mode;
}

/* Only users on this machine get write-back, and NVMe hosts and tools never ask for it. */
static bool writers_may_cache(const struct client_hold *h)
{
    const struct client *c = h->client;
    const struct map_image *row = map_image(c->map, h->key.image);
    const struct map_note *note = map_note(c->map, h->key.image);

    return c->keeper != NULL && h->key.host.node == c->config.home &&
           h->key.via != SESSION_VIA_NVME && h->key.via != SESSION_VIA_TOOL && note != NULL &&
           note->writes_back && row != NULL && !row->many_writers;
}

void record_review(struct client_hold *h)
{
    struct hold_record *r = &h->record;

    r->wanted = (struct record_terms){0};
    list_for_each (pos, &h->sessions) {
        const struct client_session *s = container_of(pos, struct client_session, link);
        if (s->state == SESSION_RELEASING)
            continue;
        r->wanted.is_open = true;
        if (mode_of(s) > r->wanted.mode)
            r->wanted.mode = mode_of(s);
    }
    r->has_cached = (r->wanted.mode >= SESSION_WRITING && writers_may_cache(h)) ||
                    (r->has_cached && client_cache_watch(h->client, h->key.image) &&
                     RULE(record_until_drained));
    if (r->has_cached)
        r->wanted =
            (struct record_terms){.mode = SESSION_WRITING, .is_open = true, .is_dirty = true};
    if (r->changes > 0 && loop_now(h->client->loop) >= r->period_end_ns)
        r->changes = 0;
    r->lingers = r->changes >= PERIOD_CHANGES_MAX &&
                 loop_now(h->client->loop) < h->touched_ns + LINGER_MS * NS_PER_MS;
}

uint64_t record_next_review_ns(const struct client_hold *h)
{
    return h->record.lingers ? h->touched_ns + LINGER_MS * NS_PER_MS : h->record.period_end_ns;
}

/* ---- What the cluster has ---- */

const struct map_session *record_row(const struct client_hold *h)
{
    const struct map_session *row = map_session(h->client->map, h->record.answer.id);

    return row != NULL && row->client == h->client->id && row->serial == h->serial ? row : NULL;
}

static bool is_answer_in_map(const struct client_hold *h)
{
    return h->client->map->revision >= h->record.answer.revision;
}

/* A full table is asked again once in each period. Other refusals last. */
static bool has_to_be_restored(const struct client_hold *h)
{
    const struct hold_record *r = &h->record;
    const struct map_client *self = map_client(h->client->map, h->client->id);

    if (r->client != h->client->id)
        return true;
    if (r->answer.code != 0)
        return r->answer.code == -ENOSPC && r->changes == 0;
    return (record_row(h) == NULL || (self != NULL && self->is_expired)) && RULE(record_restored);
}

static bool covers(struct record_terms a, struct record_terms b)
{
    return a.is_open >= b.is_open && a.mode >= b.mode && a.is_dirty >= b.is_dirty;
}

bool record_is_sufficient(const struct client_hold *h)
{
    const struct hold_record *r = &h->record;

    return !r->wanted.is_open ||
           (is_answer_in_map(h) && covers(r->told, r->wanted) && !has_to_be_restored(h));
}

bool record_allows_cache(const struct client_hold *h)
{
    const struct map_session *row = record_row(h);

    return !RULE(record_before_cache) ||
           (h->record.told.is_dirty && is_answer_in_map(h) && row != NULL && row->is_dirty);
}

/* ---- The difference ---- */

bool record_is_due(const struct client_hold *h)
{
    const struct hold_record *r = &h->record;

    if (!record_is_sufficient(h))
        return is_answer_in_map(h);
    /* A process that exits with a dirty record would strand it. */
    return !covers(r->wanted, r->told) && (!r->lingers || r->told.is_dirty);
}

struct meta_command record_command(struct client_hold *h)
{
    const struct client *c = h->client;
    struct hold_record *r = &h->record;

    if (r->changes++ == 0)
        r->period_end_ns = loop_now(c->loop) + PERIOD_MS * NS_PER_MS;
    r->told = r->wanted;
    r->answer.revision = UINT64_MAX; /* no map shows it yet */
    if (!r->told.is_open)
        return (struct meta_command){
            .kind = META_SESSION_END,
            .session_end = {.client = r->client,
                            .serial = h->serial,
                            .image = h->key.image,
                            .claim = r->client == c->id ? claim_surrender(h) : 0}};
    r->client = c->id;
    struct meta_session_set set = {.client = c->id,
                                   .serial = h->serial,
                                   .image = h->key.image,
                                   .snapshot = h->key.snapshot,
                                   .attachment = h->key.attachment,
                                   .node = c->config.home,
                                   .host_node = h->key.host.node,
                                   .via = h->key.via,
                                   .mode = r->told.mode,
                                   .is_dirty = r->told.is_dirty};
    memcpy(set.host_ip, h->key.host.ip, sizeof(set.host_ip));
    return (struct meta_command){.kind = META_SESSION_SET, .session_set = set};
}
