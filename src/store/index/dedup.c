#include <stdlib.h>

#include "base/prng.h"
#include "store/internal.h"

/*
 * Dedup records (R10) are found in two ways: by object, for the log record that carries them; and by
 * client and PG, to recognize a retry, and to drop those below the client's floor, which nobody asks
 * for any more. A search may walk a client's whole list. The OSD bounds that: it admits only requests
 * within WIRE_OSD_WINDOW of the client's floor.
 */

static uint64_t client_key(uint64_t pg, uint64_t id)
{
    return mix64(pg) ^ id;
}

static struct dedup_client *client_find(struct store *s, uint64_t pg, uint64_t id)
{
    for (struct hash_link *l = hash_find(&s->clients, client_key(pg, id)); l != NULL;
         l = hash_next(l)) {
        struct dedup_client *c = container_of(l, struct dedup_client, by_id);
        if (c->pg == pg && c->id == id)
            return c;
    }
    return NULL;
}

static struct dedup_client *client_get(struct store *s, uint64_t pg, uint64_t id)
{
    struct dedup_client *c = client_find(s, pg, id);

    if (c == NULL) {
        c = mem_realloc(NULL, sizeof(*c));
        *c = (struct dedup_client){.pg = pg, .id = id};
        list_init(&c->dedups);
        hash_insert(&s->clients, &c->by_id, client_key(pg, id));
    }
    return c;
}

static void client_put(struct store *s, struct dedup_client *c)
{
    if (!list_empty(&c->dedups))
        return;
    hash_remove(&s->clients, &c->by_id);
    free(c);
}

void dedup_free_clients(struct store *s)
{
    check(s->dedups_count == 0 && s->clients.count == 0);
}

static struct dedup *dedup_at(struct list *in_client)
{
    return container_of(in_client, struct dedup, in_client);
}

/*
 * The link that a new record with this `seq` would follow. Requests come nearly in order, so that is near the end of the
 * list. Somebody who copies an object may send its records with the newest first; then it is the list's head.
 */
static struct list *client_place(struct dedup_client *c, uint64_t seq)
{
    struct list *last = c->dedups.prev;

    if (last == &c->dedups || dedup_at(last)->seq <= seq)
        return last;
    if (dedup_at(c->dedups.next)->seq > seq)
        return &c->dedups;
    while (dedup_at(last)->seq > seq)
        last = last->prev;
    return last;
}

/* The record of this request in `o`, or in any object if that is NULL. `c` may be NULL too. */
static struct dedup *client_record(struct dedup_client *c, uint64_t seq, const struct object *o)
{
    if (c == NULL)
        return NULL;
    for (struct list *l = client_place(c, seq); l != &c->dedups && dedup_at(l)->seq == seq;
         l = l->prev) {
        if (o == NULL || dedup_at(l)->object == o)
            return dedup_at(l);
    }
    return NULL;
}

static void dedup_link(struct dedup *d, struct dedup_client *c)
{
    d->client = c;
    list_push_front(client_place(c, d->seq), &d->in_client);
}

static void dedup_unlink(struct store *s, struct dedup *d)
{
    list_remove(&d->in_client);
    client_put(s, d->client);
}

struct dedup *dedup_find_in(struct store *s, const struct object *o, uint64_t client, uint64_t seq)
{
    return client_record(client_find(s, object_pg(s, o), client), seq, o);
}

const struct dedup *dedup_oldest(struct store *s, uint64_t pg, uint64_t client)
{
    const struct dedup_client *c = client_find(s, pg, client);

    return c != NULL ? dedup_at(c->dedups.next) : NULL;
}

struct dedup *dedup_add(struct store *s, struct object *o, const struct store_dedup *add)
{
    struct dedup_client *c = client_get(s, object_pg(s, o), add->client);
    struct dedup *d = client_record(c, add->seq, o);

    if (d != NULL) {
        d->version = add->version;
        return d;
    }
    d = mem_realloc(NULL, sizeof(*d));
    *d = (struct dedup){.object = o, .seq = add->seq, .version = add->version};
    list_init(&d->in_object);
    list_init(&d->in_client);
    struct work *x = object_work_make(s, o);
    list_push(&x->dedups, &d->in_object);
    dedup_link(d, c);
    x->dedups_count++;
    s->dedups_count++;
    return d;
}

static void dedup_remove(struct store *s, struct dedup *d)
{
    dedup_unlink(s, d);
    list_remove(&d->in_object);
    object_work(s, d->object)->dedups_count--;
    s->dedups_count--;
    free(d);
}

/* The write that was to take it was refused after all. */
void dedup_undo(struct store *s, struct object *o, uint64_t client, uint64_t seq)
{
    struct dedup *d = dedup_find_in(s, o, client, seq);

    if (d != NULL && d->deferred)
        dedup_remove(s, d);
}

uint32_t dedups_applied(const struct work *x)
{
    uint32_t count = 0;

    list_for_each (l, &x->dedups)
        count += !container_of(l, struct dedup, in_object)->deferred;
    return count;
}

/* The record of a deferred write stays, here and below. The write comes after this one, and until
 * it has come, a retry must be told that its request is known. */
void dedup_drop_above(struct store *s, struct object *o, uint64_t above, bool all)
{
    struct work *x = object_work(s, o);

    bool forgets = MUTANT(store_forget_request);

    if (x == NULL)
        return;
    for (struct list *l = x->dedups.next, *next; l != &x->dedups; l = next) {
        struct dedup *d = container_of(l, struct dedup, in_object);
        next = l->next;
        if ((!d->deferred || forgets) && (all || d->version > above))
            dedup_remove(s, d);
    }
}

void dedup_free_all(struct store *s, struct work *x)
{
    while (!list_empty(&x->dedups))
        dedup_remove(s, container_of(x->dedups.next, struct dedup, in_object));
}

/* The request was not answered, and what it did is undone: as if it had never come. */
void dedup_drop_version(struct store *s, struct object *o, uint64_t version)
{
    struct work *x = object_work(s, o);

    for (struct list *l = x->dedups.next, *next; l != &x->dedups; l = next) {
        struct dedup *d = container_of(l, struct dedup, in_object);
        next = l->next;
        if (!d->deferred && d->version == version)
            dedup_remove(s, d);
    }
}

/* The object moves to another PG (R14): its records go with it. */
void dedup_rekey(struct store *s, struct object *o, uint64_t pg)
{
    const struct work *x = object_work(s, o);

    if (x == NULL)
        return;
    list_for_each (l, &x->dedups) {
        struct dedup *d = container_of(l, struct dedup, in_object);
        uint64_t client = d->client->id;
        dedup_unlink(s, d);
        dedup_link(d, client_get(s, pg, client));
    }
}

uint32_t store_dedup_list(struct store *s, const struct store_id *id, uint64_t above,
                          struct store_dedup *out, uint32_t out_max)
{
    const struct object *o = object_find(s, id);
    const struct work *x = o == NULL ? NULL : object_work(s, o);
    uint32_t count = 0;

    if (x == NULL)
        return 0;
    list_for_each (l, &x->dedups) {
        const struct dedup *d = container_of(l, struct dedup, in_object);
        if (d->version <= above)
            continue;
        if (count < out_max)
            out[count] = (struct store_dedup){d->client->id, d->seq, d->version};
        count++;
    }
    return count;
}

bool store_dedup_find(struct store *s, uint64_t pg, uint64_t client, uint64_t seq,
                      uint64_t *version)
{
    const struct dedup *d = client_record(client_find(s, pg, client), seq, NULL);

    if (d != NULL)
        *version = d->version;
    return d != NULL;
}

uint64_t dedup_floor_of(struct store *s, uint64_t pg, uint64_t client, uint64_t seq)
{
    const struct dedup_client *c = client_find(s, pg, client);

    return c == NULL ? seq + 1 : c->floor; /* nothing is left of it: a floor has passed it */
}

/* With `replay`, the number of records that a restart may find of the object also drops, since the
 * restart will meet the same floor. */
static void client_drop_below(struct store *s, struct dedup_client *c, uint64_t floor, bool replay)
{
    for (struct list *l = c->dedups.next, *next; l != NULL; l = next) {
        struct dedup *d = dedup_at(l);
        struct object *o = d->object;
        bool last = l->next == &c->dedups;
        next = last ? NULL : l->next;
        if (d->seq >= floor + MUTANT(store_floor_takes) && floor != UINT64_MAX)
            return;
        if (d->deferred)
            continue;
        dedup_remove(s, d); /* with the last one, `c` goes */
        if (replay) {
            struct work *x = object_work(s, o);
            x->ring_dedups = x->next_dedups = x->dedups_count;
        }
        object_account(s, o);
        object_rest(s, o);
    }
}

void store_dedup_floor(struct store *s, uint64_t pg, uint64_t client, uint64_t floor)
{
    struct dedup_client *c = client_find(s, pg, client);

    if (c == NULL)
        return;
    if (floor > c->floor && floor < STORE_SEQ_MAX)
        c->floor = floor;
    client_drop_below(s, c, floor, false);
}

/* Between two requests, a client that has nothing else here is forgotten, together with its floor.
 * So each request brings the floor along. */
void dedup_hear_floor(struct dedup *d, uint64_t floor)
{
    if (floor > d->client->floor && floor <= d->seq)
        d->client->floor = floor;
}

uint32_t store_dedup_clients(struct store *s, uint64_t *cursor, struct store_client *out,
                             uint32_t out_max)
{
    uint32_t count = 0, looked = 0;

    for (; *cursor <= s->clients.mask && looked < STORE_LIST_STEP; (*cursor)++, looked++) {
        uint32_t before = count;
        const struct hash_link *l = s->clients.buckets[*cursor];
        for (; l != NULL && count < out_max; l = l->next) {
            const struct dedup_client *c = container_of(l, struct dedup_client, by_id);
            out[count++] = (struct store_client){c->pg, c->id};
        }
        if (l != NULL && before > 0) /* this bucket next time, whole */
            return before;
    }
    if (*cursor > s->clients.mask)
        *cursor = 0;
    return count;
}

void dedup_replay_floor(struct store *s, uint64_t pg, uint64_t client, uint64_t floor)
{
    struct dedup_client *c = client_find(s, pg, client);

    if (c == NULL || floor <= c->floor)
        return;
    c->floor = floor;
    client_drop_below(s, c, floor, true);
}
