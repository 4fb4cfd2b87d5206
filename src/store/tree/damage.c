/*
 * Tracks the damaged pages of a B+tree, from their discovery until a tree without them is
 * published. README.md describes their states, under "Damage".
 */

#include <errno.h>
#include <stdlib.h>

#include "store/tree/internal.h"

struct damage {
    struct tree_damage page;
    struct hash_link by_slot;
    struct list link;
    bool is_obsolete; /* the result of the last update lacks the page */
};

static struct damage *damage_find(const struct tree *t, const struct tree_address *a)
{
    if (list_empty(&t->damage))
        return NULL;
    for (struct hash_link *l = hash_find(&t->damage_by_slot, a->slot); l != NULL;
         l = hash_next(l)) {
        struct damage *d = container_of(l, struct damage, by_slot);
        if (tree_address_equal(&d->page.address, a))
            return d;
    }
    return NULL;
}

static struct damage *damage_add(struct tree *t, const struct tree_pointer *p)
{
    struct damage *d = mem_zalloc(sizeof(*d));

    d->page = (struct tree_damage){p->first, p->end, p->address, p->summary.newest, TREE_DEGRADED};
    d->is_obsolete = tree_has_retired(t, p->address.slot);
    hash_insert(&t->damage_by_slot, &d->by_slot, p->address.slot);
    list_init(&d->link);
    list_push(&t->damage, &d->link);
    if (t->damage_by_slot.count > TREE_DAMAGE_MAX)
        tree_cache_fail(t->config.cache);
    return d;
}

int damage_check(const struct tree *t, const struct tree_address *a)
{
    const struct damage *d = damage_find(t, a);

    if (d == NULL || d->page.state == TREE_DEGRADED)
        return 0;
    return d->page.state == TREE_LOST ? -ENOENT : -EBADMSG;
}

void damage_note(struct tree *t, const struct tree_pointer *p, enum tree_damage_state state)
{
    struct damage *d = damage_find(t, &p->address);

    check(state == TREE_DEGRADED || state == TREE_BAD);
    if (d == NULL)
        d = damage_add(t, p);
    else if (d->page.state != TREE_DEGRADED || state == TREE_DEGRADED)
        return;
    if (state == TREE_BAD) {
        d->page.end = p->end;
        d->page.state = tree_has_retired(t, p->address.slot) ? TREE_REPLACED : TREE_BAD;
    }
    tree_wake(t, t->config.owner);
}

void tree_mark_lost(struct tree *t, const struct tree_address *address,
                    const struct tree_key *first, const struct tree_key *end)
{
    const struct tree_pointer p = {*first, *end, *address, .summary.newest = UINT64_MAX};
    struct damage *d = damage_find(t, address);

    if (d == NULL)
        d = damage_add(t, &p);
    check(d->page.state != TREE_REPLACED);
    d->page.state = TREE_LOST;
}

void tree_report_damage(struct tree *t, const struct tree_pointer *page)
{
    damage_note(t, page, TREE_DEGRADED);
    frame_read_ahead(t, page);
}

const struct tree_damage *tree_next_damage(const struct tree *t, const struct tree_damage *after)
{
    struct list *next = after == NULL ? t->damage.next : ((const struct damage *)after)->link.next;

    return next == &t->damage ? NULL : &container_of(next, struct damage, link)->page;
}

static int compare_keys(const void *a, const void *b)
{
    return tree_key_compare(a, b);
}

struct tree_key *damage_take_on(struct tree *t)
{
    struct tree_key *keys = mem_zalloc((t->damage_by_slot.count + 1) * sizeof(*keys));
    size_t count = 0;

    list_for_each (l, &t->damage) {
        struct damage *d = container_of(l, struct damage, link);
        if (d->page.state == TREE_REPLACED) { /* by an update that was dropped */
            d->page.state = TREE_BAD;
            tree_wake(t, t->config.owner);
        }
        d->is_obsolete = true;
        keys[count++] = d->page.first;
    }
    qsort(keys, count, sizeof(*keys), compare_keys);
    keys[count] = tree_key_end;
    return keys;
}

void damage_retire(struct tree *t, const struct tree_address *a)
{
    struct damage *d = damage_find(t, a);

    if (d != NULL)
        d->is_obsolete = true;
}

void damage_forget(struct tree *t, bool only_obsolete)
{
    for (struct list *l = t->damage.next; l != &t->damage;) {
        struct damage *d = container_of(l, struct damage, link);
        l = l->next;
        if (only_obsolete && !d->is_obsolete)
            continue;
        hash_remove(&t->damage_by_slot, &d->by_slot);
        list_remove(&d->link);
        free(d);
    }
}
