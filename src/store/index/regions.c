#include "store/index/regions.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "base/prng.h"
#include "store/store.h"

/* A treap: a search tree by number, and a heap by rank. Ranks are random, which keeps it shallow. */
struct region {
    uint64_t number;
    uint32_t objects, rank;
    struct region *lower, *higher;
};

enum { FILE_OBJECTS = 1 << STORE_FILE_SHIFT, MALLOC_OVERHEAD = 16 };

static_assert(HEAD_OBJECTS <= REGION_OBJECTS, "a head lies in one region");

static bool is_in_head(uint64_t object)
{
    return object >= FILE_OBJECTS && object % FILE_OBJECTS < HEAD_OBJECTS;
}

/* It points to NULL if there is no such region. */
static struct region **link_of(struct regions *r, uint64_t number)
{
    struct region **link = &r->top;

    while (*link != NULL && (*link)->number != number)
        link = number < (*link)->number ? &(*link)->lower : &(*link)->higher;
    return link;
}

/* It takes the place of the first region of a lower rank, and splits that one's subtree. */
static struct region *region_insert(struct regions *r, uint64_t number)
{
    struct region *region = mem_zalloc(sizeof(*region));
    struct region **link = &r->top, **lower = &region->lower, **higher = &region->higher;

    region->number = number;
    region->rank = (uint32_t)mix64(++r->draws);
    while (*link != NULL && (*link)->rank > region->rank)
        link = number < (*link)->number ? &(*link)->lower : &(*link)->higher;
    for (struct region *rest = *link; rest != NULL;) {
        if (rest->number < number) {
            *lower = rest;
            lower = &rest->higher;
            rest = rest->higher;
        } else {
            *higher = rest;
            higher = &rest->lower;
            rest = rest->lower;
        }
    }
    *lower = *higher = NULL;
    *link = region;
    return region;
}

/* Its two subtrees are joined in its place. */
static void region_delete(struct region **link)
{
    struct region *lower = (*link)->lower, *higher = (*link)->higher;

    free(*link);
    while (lower != NULL && higher != NULL) {
        if (lower->rank > higher->rank) {
            *link = lower;
            link = &lower->higher;
            lower = lower->higher;
        } else {
            *link = higher;
            link = &higher->lower;
            higher = higher->lower;
        }
    }
    *link = lower != NULL ? lower : higher;
}

bool regions_add(struct regions *r, uint64_t object)
{
    if (is_in_head(object)) {
        r->heads++;
        return false;
    }
    struct region *region = *link_of(r, object / REGION_OBJECTS);
    if (region == NULL)
        region = region_insert(r, object / REGION_OBJECTS);
    return region->objects++ == 0;
}

bool regions_remove(struct regions *r, uint64_t object)
{
    if (is_in_head(object)) {
        check(r->heads > 0);
        r->heads--;
        return false;
    }
    struct region **link = link_of(r, object / REGION_OBJECTS);
    check(*link != NULL);
    if (--(*link)->objects > 0)
        return false;
    region_delete(link);
    return true;
}

void regions_clear(struct regions *r)
{
    while (r->top != NULL)
        region_delete(&r->top);
    r->heads = 0;
}

uint64_t regions_bytes(uint64_t count)
{
    return count * (sizeof(struct region) + MALLOC_OVERHEAD);
}

bool regions_find(const struct regions *r, uint64_t object, struct region_span *out)
{
    const struct region *next = NULL;

    for (const struct region *at = r->top; at != NULL;) {
        const bool is_behind =
            at->number < object / REGION_OBJECTS + MUTANT(store_paged_run_skips_own_region);
        next = is_behind ? next : at;
        at = is_behind ? at->higher : at->lower;
    }
    /* After the last file, this wraps around to 0. */
    const uint64_t head = (object / FILE_OBJECTS + !is_in_head(object)) * FILE_OBJECTS;
    const bool has_head = r->heads > 0 && head != 0 && !MUTANT(store_paged_run_skips_heads);

    if (has_head && (next == NULL || head < next->number * REGION_OBJECTS))
        *out = (struct region_span){head, head + HEAD_OBJECTS - 1};
    else if (next != NULL)
        *out = (struct region_span){next->number * REGION_OBJECTS,
                                    next->number * REGION_OBJECTS + REGION_OBJECTS - 1};
    return has_head || next != NULL;
}
