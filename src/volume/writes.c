#include "volume/writes.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/prng.h"
#include "io/loop.h"

/*
 * WRITEs are indexed by their file and the MiB in which they begin. None with data is longer than a MiB,
 * so one that overlaps a range begins in a MiB of that range or in the one before. Truncations
 * ("cuts") and longer WRITEs of zeros are *wide*, and are indexed by their file.
 *
 * Finished WRITEs are kept in blocks, in the order in which they ended. The oldest are dropped
 * first.
 */

enum { BLOCK_COUNT = 1000 };

struct done {
    struct hash_link by_call;
    uint64_t at_ns, conn_ns, gateway;
    uint32_t number, range;
};

struct block {
    struct list link;
    uint32_t first, end; /* of what is still there */
    struct done items[BLOCK_COUNT];
};

static uint64_t key_of_place(uint64_t file, uint64_t mib)
{
    return mix64(file) ^ mib;
}

static uint64_t key_of_wide(uint64_t file)
{
    return key_of_place(file, UINT64_MAX);
}

static bool is_wide(const struct write *write)
{
    return write->cuts || write->range.len > WRITES_LEN_MAX;
}

static uint64_t key_of_write(const struct write *write)
{
    return is_wide(write) ? key_of_wide(write->range.file)
                          : key_of_place(write->range.file, write->range.offset / WRITES_LEN_MAX);
}

static uint64_t key_of_name(uint64_t gateway, uint64_t number)
{
    return gateway ^ number;
}

/* ---- Waiting and open ---- */

static struct write *find_by_name(const struct writes *w, const struct write *write)
{
    for (struct hash_link *l = hash_find(&w->names, key_of_name(write->gateway, write->number));
         l != NULL; l = hash_next(l)) {
        struct write *found = container_of(l, struct write, by_name);
        if (found->gateway == write->gateway && found->number == write->number &&
            found->cuts == write->cuts)
            return found;
    }
    return NULL;
}

static void end(struct writes *w, struct write *write)
{
    list_remove(&write->link);
    hash_remove(&w->places, &write->by_place);
    hash_remove(&w->names, &write->by_name);
    pool_put(&w->pool, write);
}

static bool overlaps(const struct write_range *a, const struct write_range *b)
{
    return a->file == b->file && a->offset < b->offset + b->len && b->offset < a->offset + a->len;
}

/* It is open, or its turn comes first. */
static bool is_before(const struct write *other, const struct write *write)
{
    return (other->is_open || other->turn < write->turn) && overlaps(&other->range, &write->range);
}

/* Of two that are in the way, the open one counts. */
static struct write *find_before(const struct writes *w, uint64_t key, const struct write *write,
                                 struct write *found)
{
    for (struct hash_link *l = hash_find(&w->places, key);
         l != NULL && (found == NULL || !found->is_open); l = hash_next(l)) {
        struct write *other = container_of(l, struct write, by_place);
        if (is_before(other, write))
            found = other;
    }
    return found;
}

static struct write *find_before_write(const struct writes *w, const struct write *write)
{
    const struct write_range *range = &write->range;
    const uint64_t first = range->offset / WRITES_LEN_MAX;
    const uint64_t last = (range->offset + range->len - 1) / WRITES_LEN_MAX;
    struct write *found = NULL;

    for (uint64_t mib = first > 0 ? first - 1 : 0; mib <= last; mib++)
        found = find_before(w, key_of_place(range->file, mib), write, found);
    return find_before(w, key_of_wide(range->file), write, found);
}

/* Wide ones are rare: all are looked at. A cut does not wait for another. */
static struct write *find_before_wide(const struct writes *w, const struct write *wide)
{
    const struct list *lists[] = {&w->open, &w->waiting};

    for (int i = 0; i < 2; i++) {
        list_for_each (pos, lists[i]) {
            struct write *other = container_of(pos, struct write, link);
            if (!(other->cuts && wide->cuts) && is_before(other, wide))
                return other;
        }
    }
    return NULL;
}

static const struct write *is_in_the_way(struct write *write, uint64_t now_ns)
{
    if (write->blocked_ns == 0 && write->is_open && !write->cuts)
        write->blocked_ns = now_ns;
    return write;
}

/* A few at a time, so that none has to wait for many. */
static void forget_silent(struct writes *w, uint64_t now_ns)
{
    for (int i = 0; i < 4 && !list_empty(&w->waiting); i++) {
        struct write *first = container_of(w->waiting.next, struct write, link);
        if (now_ns - first->asked_ns <= WRITES_WAIT_MS * NS_PER_MS)
            return;
        end(w, first);
    }
}

/* At the end of the queue. NULL: there is no room. */
static struct write *add(struct writes *w, const struct write *write)
{
    struct write *own = pool_get(&w->pool);

    if (own == NULL)
        return NULL;
    *own = *write;
    own->blocked_ns = 0;
    own->is_open = own->is_allowed = own->is_repeated = false;
    own->questions = 0;
    own->turn = ++w->turn_last;
    list_init(&own->link);
    hash_insert(&w->places, &own->by_place, key_of_write(own));
    hash_insert(&w->names, &own->by_name, key_of_name(own->gateway, own->number));
    return own;
}

/* The open WRITE that `write` repeats, now under its number; or NULL. */
static struct write *take_repeated(struct writes *w, const struct write *write)
{
    const struct write_range *range = &write->range;
    const uint64_t key = key_of_write(write);

    for (struct hash_link *l = hash_find(&w->places, key); l != NULL; l = hash_next(l)) {
        struct write *old = container_of(l, struct write, by_place);
        if (!old->is_repeated || old->gateway != write->gateway ||
            memcmp(&old->range, range, sizeof(*range)) != 0 ||
            (int32_t)(write->number - old->number) < 0)
            continue;
        hash_remove(&w->names, &old->by_name);
        old->number = write->number;
        old->is_repeated = false;
        hash_insert(&w->names, &old->by_name, key_of_name(old->gateway, old->number));
        return old;
    }
    return NULL;
}

const struct write *writes_begin(struct writes *w, const struct write *write, uint64_t now_ns)
{
    check(write->cuts || write->range.len > 0);

    forget_silent(w, now_ns);
    struct write *own = find_by_name(w, write);
    if (own == NULL)
        own = take_repeated(w, write);
    if (own == NULL)
        own = add(w, write);
    if (own == NULL) {
        const struct list *oldest = list_empty(&w->open) ? w->waiting.next : w->open.next;
        return is_in_the_way(container_of(oldest, struct write, link), now_ns);
    }
    if (!own->is_open) { /* else the answer was lost */
        struct write *other = is_wide(own) ? find_before_wide(w, own) : find_before_write(w, own);
        own->is_open = other == NULL;
        own->asked_ns = now_ns;
        list_remove(&own->link);
        list_push(own->is_open ? &w->open : &w->waiting, &own->link);
        if (other != NULL)
            return is_in_the_way(other, now_ns);
    }
    own->questions++;
    return NULL;
}

struct write writes_cut(uint64_t client, uint64_t id, uint64_t file, uint64_t size)
{
    return (struct write){
        .gateway = client, .number = id, .cuts = true, .range = {file, size, UINT64_MAX - size}};
}

void writes_answer(struct writes *w, const struct write *write, bool is_allowed)
{
    struct write *own = find_by_name(w, write);

    if (own == NULL || !own->is_open)
        return;
    own->questions--;
    own->is_allowed = own->is_allowed || is_allowed;
    if (own->questions == 0 && !own->is_allowed)
        end(w, own);
}

void writes_defer(struct writes *w, const struct write *write)
{
    struct write *own = find_by_name(w, write);

    if (own != NULL && own->is_open)
        own->questions--;
}

const struct write *writes_find_in_hole(struct writes *w, const struct write *write, uint64_t size,
                                        uint64_t now_ns)
{
    const struct write *own = write->range.offset > size ? find_by_name(w, write) : NULL;

    if (own == NULL)
        return NULL;
    const struct write_range hole = {own->range.file, size, own->range.offset - size};
    list_for_each (pos, &w->open) {
        struct write *other = container_of(pos, struct write, link);
        if (other == own)
            break;
        if (other->gateway != own->gateway && overlaps(&other->range, &hole))
            return is_in_the_way(other, now_ns);
    }
    return NULL;
}

void writes_repeat(struct writes *w, uint64_t gateway, uint32_t number)
{
    struct write *write = find_by_name(w, &(struct write){.gateway = gateway, .number = number});

    if (write != NULL)
        write->is_repeated = write->is_allowed;
}

bool writes_is_allowed(const struct writes *w, uint64_t gateway, uint32_t number, uint32_t epoch)
{
    const struct write *write =
        find_by_name(w, &(struct write){.gateway = gateway, .number = number});

    return epoch == w->epoch && write != NULL && write->is_allowed && !write->is_repeated;
}

uint64_t *writes_open_files(const struct writes *w, uint32_t *count)
{
    uint64_t *files = mem_zalloc(((size_t)w->pool.used + 1) * sizeof(*files));

    *count = 0;
    list_for_each (pos, &w->open)
        files[(*count)++] = container_of(pos, struct write, link)->range.file;
    return files;
}

void writes_end(struct writes *w, uint64_t gateway, uint32_t number)
{
    struct write *write = find_by_name(w, &(struct write){.gateway = gateway, .number = number});

    if (write != NULL)
        end(w, write);
}

void writes_end_all(struct writes *w)
{
    while (!list_empty(&w->open))
        end(w, container_of(w->open.next, struct write, link));
}

/* ---- Done ---- */

static void forget_first(struct writes *w)
{
    struct block *b = container_of(w->blocks.next, struct block, link);

    w->since_ns = b->items[b->first].at_ns;
    hash_remove(&w->done, &b->items[b->first++].by_call);
    w->done_count--;
    if (b->first == BLOCK_COUNT) {
        list_remove(&b->link);
        free(b);
    }
}

/* A few at a time, so that none has to wait for many. */
static void forget_old(struct writes *w, uint64_t now_ns)
{
    for (int i = 0; i < 2 && w->done_count > 0; i++) {
        const struct block *b = container_of(w->blocks.next, struct block, link);
        bool is_old = now_ns - b->items[b->first].at_ns > WRITES_DONE_S * NS_PER_S;
        if (!is_old && w->done_count < WRITES_DONE_MAX)
            return;
        forget_first(w);
    }
}

static struct block *last_block(struct writes *w)
{
    struct block *b = container_of(w->blocks.prev, struct block, link);

    if (!list_empty(&w->blocks) && b->end < BLOCK_COUNT)
        return b;
    b = mem_zalloc(sizeof(*b));
    list_init(&b->link);
    list_push(&w->blocks, &b->link);
    return b;
}

/* A WRITE that is mistaken for a copy would be lost, so 64 bits are too few to tell them apart. */
static uint32_t range_digest(const struct write_range *range)
{
    return (uint32_t)mix64(mix64(mix64(range->file) ^ range->offset) ^ range->len);
}

void writes_done(struct writes *w, uint64_t call, const struct write_range *range, uint64_t gateway,
                 uint32_t number, uint64_t conn_ns, uint64_t now_ns)
{
    forget_old(w, now_ns);
    struct block *b = last_block(w);
    struct done *d = &b->items[b->end++];
    d->at_ns = now_ns;
    d->conn_ns = conn_ns;
    d->gateway = gateway;
    d->number = number;
    d->range = range_digest(range);
    hash_insert(&w->done, &d->by_call, call);
    w->done_count++;
}

bool writes_has_done(const struct writes *w, uint64_t call, uint64_t gateway, uint32_t number)
{
    for (struct hash_link *l = hash_find(&w->done, call); l != NULL; l = hash_next(l)) {
        const struct done *d = container_of(l, struct done, by_call);
        if (d->gateway == gateway && d->number == number)
            return true;
    }
    return false;
}

uint64_t writes_known_ago(const struct writes *w, uint64_t now_ns)
{
    uint64_t ago = now_ns - w->since_ns;

    return ago > WRITES_DONE_S * NS_PER_S ? UINT64_MAX : ago;
}

uint64_t writes_copy_ago(const struct writes *w, uint64_t call, uint64_t now_ns)
{
    uint64_t ago = UINT64_MAX;

    for (struct hash_link *l = hash_find(&w->done, call); l != NULL; l = hash_next(l)) {
        uint64_t this_ago = now_ns - container_of(l, struct done, by_call)->conn_ns;
        ago = this_ago < ago ? this_ago : ago;
    }
    return ago;
}

uint32_t writes_copy_outcome(const struct writes *w, uint64_t call, const struct write_range *range)
{
    uint32_t outcome = WRITES_COPY_NONE;

    for (struct hash_link *l = hash_find(&w->done, call); l != NULL; l = hash_next(l)) {
        const struct done *d = container_of(l, struct done, by_call);
        if (d->range != range_digest(range))
            continue;
        if (d->number != 0)
            return WRITES_COPY_WRITTEN;
        outcome = WRITES_COPY_FAILED;
    }
    return outcome;
}

void writes_forget(struct writes *w, uint64_t now_ns)
{
    while (w->done_count > 0)
        forget_first(w);
    w->since_ns = now_ns;
}

/* ---- All ---- */

void writes_init(struct writes *w, uint64_t now_ns)
{
    pool_init(&w->pool, WRITES_OPEN_MAX, sizeof(struct write), 64);
    list_init(&w->open);
    list_init(&w->waiting);
    w->turn_last = 0;
    w->epoch = 0;
    hash_init(&w->places, 0);
    hash_init(&w->names, 0);
    hash_init(&w->done, 0);
    list_init(&w->blocks);
    w->done_count = 0;
    w->since_ns = now_ns;
}

void writes_deinit(struct writes *w)
{
    struct list *link;

    while ((link = list_pop(&w->blocks)) != NULL)
        free(container_of(link, struct block, link));
    hash_deinit(&w->done);
    hash_deinit(&w->names);
    hash_deinit(&w->places);
    pool_deinit(&w->pool);
}
