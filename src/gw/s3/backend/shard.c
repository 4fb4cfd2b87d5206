/*
 * Finds the volume that holds a bucket. Buckets may be spread over several volumes, the *shards*.
 * The first one is the *catalog*, where a search begins.
 *
 * The loops share a cache of bucket locations, which are only hints: a volume that forwards the
 * name replies with the next volume, and one that does not know the name sends us to the catalog.
 * Without a hint, we probe the catalog, and while that does not reply, each shard in turn.
 */

#include <stdlib.h>

#include "base/crc32c.h"
#include "base/pool.h"
#include "gw/s3/internal.h"

enum { PROBE_PATIENCE_MS = 1000, SEARCH_ROUNDS = 15 };

/* Asks one volume for a bucket. It may outlive its request, and then shows that the volume is silent. */
struct probe {
    struct s3_meta meta; /* asker NULL: the search is over */
    struct list link;    /* in s3_carrier.probes */
    uint64_t overdue_ns;
    char bucket[BUCKET_NAME_MAX + 1];
    uint8_t memory[1024];
};

/* The bucket's own among a few places, else a free one, else the last. With hints_lock. */
static struct s3_hint *hint_of(struct s3_server *s, struct slice bucket)
{
    enum { PLACES = 8 };
    const uint32_t first = crc32c(0, bucket.base, bucket.len);
    struct s3_hint *hint = NULL;

    for (uint32_t i = 0; i < PLACES; i++) {
        hint = &s->hints[(first + i) % COUNT_OF(s->hints)];
        if (hint->volume == 0 || s3_slice_is(bucket, hint->bucket))
            break;
    }
    return hint;
}

/* 0: there is no hint. */
static uint64_t hint_get(struct s3_server *s, const struct s3_key *key, struct slice bucket)
{
    if (key->volumes.count <= 1 || !s3_bucket_name_is_valid(bucket))
        return key->volumes.ids[0];
    pthread_mutex_lock(&s->hints_lock);
    const struct s3_hint *hint = hint_of(s, bucket);
    const uint32_t volume = s3_slice_is(bucket, hint->bucket) ? hint->volume : 0;
    pthread_mutex_unlock(&s->hints_lock);
    return volume != 0 && s3_volumes_have(&key->volumes, volume) ? volume : 0;
}

static void hint_set(struct s3_server *s, struct slice bucket, uint64_t volume)
{
    pthread_mutex_lock(&s->hints_lock);
    struct s3_hint *hint = hint_of(s, bucket);
    s3_slice_copy(bucket, hint->bucket, sizeof(hint->bucket));
    hint->volume = (uint32_t)volume;
    pthread_mutex_unlock(&s->hints_lock);
}

uint64_t s3_shard_guess(struct s3_server *s, const struct s3_key *key, struct slice bucket)
{
    const uint64_t volume = hint_get(s, key, bucket);

    return volume != 0 ? volume : key->volumes.ids[0];
}

static void search_end(struct s3_request *r)
{
    loop_timer_stop(r->carrier->loop, &r->search.timer);
    list_for_each (pos, &r->carrier->probes) {
        struct probe *p = container_of(pos, struct probe, link);
        if (p->meta.asker == r)
            p->meta.asker = NULL;
    }
    r->key.volume = s3_shard_guess(r->server, &r->key, r->search.bucket);
    r->search.done(r);
}

static void search_step(struct s3_request *r);

static void probe_on_reply(struct s3_meta *m)
{
    struct probe *p = container_of(m, struct probe, meta);
    struct s3_request *r = m->asker;
    const int status = m->result != 0 ? -EAGAIN : m->reply.status;
    const bool is_found = status == 0 || status == -EREMOTE;
    const uint64_t volume = status == -EREMOTE ? m->reply.number : m->volume;

    list_remove(&p->link);
    free(p);
    if (r == NULL)
        return;
    if (is_found)
        hint_set(r->server, r->search.bucket, volume);
    if (is_found || (status == -ENXIO && volume == r->key.volumes.ids[0]))
        search_end(r);
    else
        search_step(r);
}

static void probe_start(struct s3_request *r, uint64_t volume, uint64_t overdue_ns)
{
    struct probe *p = mem_zalloc(sizeof(*p));

    s3_slice_copy(r->search.bucket, p->bucket, sizeof(p->bucket));
    p->overdue_ns = overdue_ns;
    p->meta = (struct s3_meta){.volume = volume,
                               .request = {.op = BUCKET_HEAD, .bucket = s3_slice(p->bucket)},
                               .memory = p->memory,
                               .memory_size = sizeof(p->memory),
                               .asker = r,
                               .done = probe_on_reply};
    list_init(&p->link);
    list_push(&r->carrier->probes, &p->link);
    r->carrier->backend->ask(r->carrier->backend, &p->meta);
}

/* Such a volume is skipped, so that probes do not pile up. */
static bool is_silent(struct s3_carrier *c, uint64_t volume)
{
    list_for_each (pos, &c->probes) {
        const struct probe *p = container_of(pos, struct probe, link);
        if (p->meta.volume == volume)
            return p->overdue_ns <= loop_now(c->loop);
    }
    return false;
}

/* Probes the next volume, or pauses after the last one. */
static void search_step(struct s3_request *r)
{
    const struct s3_volumes *all = &r->key.volumes;
    const uint64_t overdue_ns = loop_now(r->carrier->loop) + PROBE_PATIENCE_MS * NS_PER_MS;

    if (r->is_gone || r->is_abandoned || r->search.rounds == SEARCH_ROUNDS ||
        !s3_charge_slot(r, 0)) {
        search_end(r);
        return;
    }
    loop_timer_stop(r->carrier->loop, &r->search.timer);
    loop_timer_start(r->carrier->loop, &r->search.timer, overdue_ns);
    while (r->search.next < all->count && is_silent(r->carrier, all->ids[r->search.next]))
        r->search.next++;
    if (r->search.next < all->count) {
        probe_start(r, all->ids[r->search.next++], overdue_ns);
        return;
    }
    r->search.next = 0;
    r->search.rounds++;
}

static void search_on_timer(struct loop_timer *timer)
{
    search_step(container_of(timer, struct s3_request, search.timer));
}

void s3_shard_find(struct s3_request *r, struct slice bucket, void (*done)(struct s3_request *r))
{
    r->key.volume = hint_get(r->server, &r->key, bucket);
    if (r->key.volume != 0 || r->key.volumes.count == 0) {
        done(r);
        return;
    }
    r->search = (struct s3_search){.bucket = bucket, .done = done};
    loop_timer_init(&r->search.timer, search_on_timer);
    search_step(r);
}

void s3_shard_close(struct s3_carrier *c)
{
    for (struct list *link; (link = list_pop(&c->probes)) != NULL;)
        free(container_of(link, struct probe, link));
}

bool s3_shard_follow(struct s3_server *s, uint64_t catalog, struct s3_meta *m)
{
    const uint64_t asked = m->volume;

    /* Numbers of contents and objects mean nothing elsewhere. */
    if (m->result != 0 || m->request.contents_count > 0 || m->request.id != 0 ||
        m->hops > MAP_BUCKET_VOLUMES_MAX)
        return false;
    if (m->reply.status == -EREMOTE)
        m->volume = m->reply.number;
    else if (m->reply.status == -ENXIO && m->hops == 0 && m->volume != catalog)
        m->volume = catalog;
    else
        return false;
    if (m->request.op == BUCKET_MAKE)
        bucket_make_follow(&m->request, &m->reply, asked, m->owner_epoch);
    m->hops++;
    hint_set(s, m->request.bucket, m->volume != catalog ? m->volume : 0);
    return true;
}
