#include "io/sim/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/pool.h"

/*
 * What files hold, and how it gets lost.
 *
 * A page of a file has one durable content and a chain of versions, oldest to newest. Each write
 * that was carried out and not flushed yet has added one, made of the previous version and the
 * bytes written. A read sees the newest version. A flush makes durable the newest version whose
 * write was done (its done() had run) before the flush started, and forgets the versions before it.
 * In a power failure, each page gets one of its contents, or each sector the one of some version.
 *
 * A write takes effect when its time is over. Before that, a read of the same bytes sees the old or
 * the new contents of each sector, and a crash leaves any part of them.
 */

static uint64_t pages_of(uint64_t bytes)
{
    return bytes / SIM_PAGE_BYTES + (bytes % SIM_PAGE_BYTES != 0);
}

/* ---- Pages ---- */

static struct sim_group *group_find(const struct sim_inode *n, uint64_t index)
{
    struct hash_link *l = hash_find(&n->groups, index / SIM_GROUP_PAGES);

    return l == NULL ? NULL : container_of(l, struct sim_group, link);
}

struct sim_page *sim_page_find(const struct sim_inode *n, uint64_t index)
{
    const struct sim_group *g = group_find(n, index);

    return g == NULL ? NULL : g->pages[index % SIM_GROUP_PAGES];
}

struct sim_page *sim_page_get(struct sim_host *h, struct sim_inode *n, uint64_t index)
{
    struct sim_group *g = group_find(n, index);

    if (g == NULL) {
        g = mem_zalloc(sizeof(*g));
        hash_insert(&n->groups, &g->link, index / SIM_GROUP_PAGES);
    }
    struct sim_page *p = g->pages[index % SIM_GROUP_PAGES];
    if (p != NULL)
        return p;
    p = g->pages[index % SIM_GROUP_PAGES] = mem_zalloc(sizeof(*p));
    p->index = index;
    list_init(&p->dirty);
    if (index >= n->reserved_pages) {
        n->charged_pages++;
        h->disk.used_pages++;
    }
    return p;
}

/* Below what is reserved, or above: there each page counts for itself. */
static void page_make_hole(struct sim_host *h, struct sim_inode *n, struct sim_page *p)
{
    if (p->is_hole)
        return;
    p->is_hole = true;
    h->disk.used_pages--;
    if (p->index < n->reserved_pages)
        n->reserved_holes++;
    else
        n->charged_pages--;
}

static void page_fill_hole(struct sim_host *h, struct sim_inode *n, struct sim_page *p)
{
    if (!p->is_hole)
        return;
    p->is_hole = false;
    h->disk.used_pages++;
    if (p->index < n->reserved_pages)
        n->reserved_holes--;
    else
        n->charged_pages++;
}

/* A write to it takes no more. */
static bool page_has_room(const struct sim_inode *n, uint64_t index)
{
    const struct sim_page *p = sim_page_find(n, index);

    return p != NULL ? !p->is_hole : index < n->reserved_pages;
}

static const struct sim_version *page_content(const struct sim_page *p)
{
    if (p == NULL)
        return NULL;
    return p->newest != NULL ? p->newest : p->durable;
}

static void page_free(struct sim_host *h, struct sim_inode *n, struct sim_page *p)
{
    while (p->oldest != NULL) {
        struct sim_version *v = p->oldest;
        p->oldest = v->next;
        sim_version_put(v);
    }
    sim_version_put(p->durable);
    page_fill_hole(h, n, p);
    if (p->index >= n->reserved_pages) {
        n->charged_pages--;
        h->disk.used_pages--;
    }
    list_remove(&p->dirty);
    group_find(n, p->index)->pages[p->index % SIM_GROUP_PAGES] = NULL;
    free(p);
}

/* Version `v` of the chain reaches the medium; the ones before it are of no more use. */
static void page_make_durable(struct sim_page *p, struct sim_version *v)
{
    while (p->oldest != v) {
        struct sim_version *old = p->oldest;
        p->oldest = old->next;
        p->versions_count--;
        sim_version_put(old);
    }
    p->oldest = v->next;
    p->versions_count--;
    if (p->oldest == NULL) {
        p->newest = NULL;
        list_remove(&p->dirty);
    }
    sim_version_put(p->durable);
    p->durable = v;
    sim_mark_put(v->mark);
    v->mark = NULL;
}

void sim_page_add(struct sim_inode *n, struct sim_page *p, struct sim_version *v,
                  struct sim_mark *mark)
{
    v->mark = mark;
    mark->refs++;
    if (p->newest == NULL) {
        p->oldest = v;
        list_push(&n->dirty, &p->dirty);
    } else {
        p->newest->next = v;
    }
    p->newest = v;
    p->versions_count++;
    if (p->versions_count > SIM_VERSIONS_MAX)
        page_make_durable(p, p->oldest);
}

/* ---- Inodes ---- */

struct sim_inode *sim_inode_create(struct sim_host *h, bool is_dir)
{
    struct sim_inode *n = mem_zalloc(sizeof(*n));

    n->refs = 1;
    n->number = ++h->disk.inode_last;
    n->is_dir = is_dir;
    hash_init(&n->groups, 16);
    list_init(&n->dirty);
    list_init(&n->writes);
    list_init(&n->in_disk);
    list_push(&h->disk.inodes, &n->in_disk);
    return n;
}

typedef void page_visit(struct sim_host *h, struct sim_inode *n, struct sim_page *p);

static void page_replace_durable(struct sim_page *p, const uint8_t *page)
{
    sim_version_put(p->durable);
    p->durable = sim_version_new(page);
}

/* In an order of no meaning: the visits must not depend on each other. */
static void inode_visit(struct sim_host *h, struct sim_inode *n, uint64_t from, page_visit *visit)
{
    for (uint64_t b = 0; b <= n->groups.mask; b++) {
        for (struct hash_link *l = n->groups.buckets[b]; l != NULL; l = l->next) {
            struct sim_page **pages = container_of(l, struct sim_group, link)->pages;
            for (uint32_t i = 0; i < SIM_GROUP_PAGES; i++) {
                if (pages[i] != NULL && l->key * SIM_GROUP_PAGES + i >= from)
                    visit(h, n, pages[i]);
            }
        }
    }
}

void sim_inode_clear(struct sim_host *h, struct sim_inode *n)
{
    inode_visit(h, n, 0, page_free);
    for (uint64_t b = 0; b <= n->groups.mask; b++) {
        for (struct hash_link *l; (l = n->groups.buckets[b]) != NULL;) {
            hash_remove(&n->groups, l);
            free(container_of(l, struct sim_group, link));
        }
    }
}

void sim_inode_put(struct sim_host *h, struct sim_inode *n)
{
    check(n->refs > 0);
    if (--n->refs > 0)
        return;

    check(list_empty(&n->writes));
    sim_inode_clear(h, n);
    check(n->groups.count == 0 && n->charged_pages == 0 && n->reserved_holes == 0);
    h->disk.used_pages -= n->reserved_pages;
    list_remove(&n->in_disk);
    hash_deinit(&n->groups);
    free(n);
}

static void page_count(struct sim_host *h, struct sim_inode *n, struct sim_page *p)
{
    if (p->is_hole && p->index < n->reserved_pages) {
        n->reserved_holes++;
        h->disk.used_pages--;
    } else if (!p->is_hole && p->index >= n->reserved_pages) {
        n->charged_pages++;
        h->disk.used_pages++;
    }
}

static void inode_reserve(struct sim_host *h, struct sim_inode *n, uint64_t pages)
{
    h->disk.used_pages -= n->reserved_pages + n->charged_pages - n->reserved_holes;
    n->reserved_pages = pages;
    n->charged_pages = 0;
    n->reserved_holes = 0;
    h->disk.used_pages += pages;
    inode_visit(h, n, 0, page_count);
}

static bool disk_has_room(const struct sim_host *h, uint64_t pages)
{
    uint64_t limit = h->sim->config.host_disk_bytes / SIM_PAGE_BYTES;

    if (h->sim->config.host_disk_bytes == 0)
        return true;
    return h->disk.used_pages <= limit && pages <= limit - h->disk.used_pages;
}

/* Bytes of the content in sector `sector` (of the whole file) go to their place in the page. */
static void content_copy_sector(const struct sim_content *c, uint64_t sector, uint8_t *page)
{
    uint64_t from = sector * SIM_SECTOR_BYTES;
    uint64_t to = from + SIM_SECTOR_BYTES;

    if (from < c->offset)
        from = c->offset;
    if (to > c->offset + c->len)
        to = c->offset + c->len;
    if (from < to)
        sim_iov_get(c->iov, c->iov_count, from - c->offset, page + from % SIM_PAGE_BYTES,
                    (size_t)(to - from));
}

void sim_content_copy_page(const struct sim_content *c, uint64_t index, unsigned sectors,
                           uint8_t *page)
{
    uint64_t start = index * SIM_PAGE_BYTES;

    if (sectors == SIM_SECTORS_ALL) {
        uint64_t from = start > c->offset ? start : c->offset;
        uint64_t to = start + SIM_PAGE_BYTES;
        if (to > c->offset + c->len)
            to = c->offset + c->len;
        sim_iov_get(c->iov, c->iov_count, from - c->offset, page + (from - start),
                    (size_t)(to - from));
        return;
    }
    for (unsigned i = 0; i < SIM_PAGE_SECTORS; i++) {
        if (sectors & (1u << i))
            content_copy_sector(c, index * SIM_PAGE_SECTORS + i, page);
    }
}

/* Where a page's bytes from `pos` on lie, if they are in one piece; else NULL. */
static uint8_t *iov_page(const struct iovec *iov, int iov_count, uint64_t pos)
{
    for (int i = 0; i < iov_count; pos -= iov[i++].iov_len) {
        if (pos < iov[i].iov_len)
            return iov[i].iov_len - pos >= SIM_PAGE_BYTES ? (uint8_t *)iov[i].iov_base + pos : NULL;
    }
    return NULL;
}

static void inode_put_page(struct sim_host *h, struct sim_inode *n, const struct sim_content *c,
                           uint64_t index, unsigned sectors, struct sim_mark *mark)
{
    struct sim_page *p = sim_page_get(h, n, index);
    uint64_t end = (index + 1) * SIM_PAGE_BYTES;
    bool is_whole = sectors == SIM_SECTORS_ALL && c->offset <= end - SIM_PAGE_BYTES &&
                    end <= c->offset + c->len;
    const uint8_t *bytes =
        is_whole ? iov_page(c->iov, c->iov_count, end - SIM_PAGE_BYTES - c->offset) : NULL;
    uint8_t page[SIM_PAGE_BYTES];

    if (bytes == NULL) {
        if (!is_whole)
            sim_version_read(page_content(p), page);
        sim_content_copy_page(c, index, sectors, page);
        bytes = page;
    }
    page_fill_hole(h, n, p);
    sim_page_add(n, p, sim_version_new(bytes), mark);
    if (end > c->offset + c->len)
        end = c->offset + c->len;
    if (n->size < end)
        n->size = end;
}

int sim_inode_write(struct sim_host *h, struct sim_inode *n, const struct sim_content *c,
                    struct sim_mark *mark)
{
    uint64_t first = c->offset / SIM_PAGE_BYTES;
    uint64_t end = pages_of(c->offset + c->len);
    uint64_t missing = 0;

    for (uint64_t i = first; i < end; i++)
        missing += !page_has_room(n, i);
    if (!disk_has_room(h, missing))
        return -ENOSPC;
    for (uint64_t i = first; i < end; i++)
        inode_put_page(h, n, c, i, SIM_SECTORS_ALL, mark);
    return 0;
}

/* Which sectors of a page made it: none, all, or any. */
static unsigned sectors_pick(struct sim *s)
{
    switch (prng_below(&s->world, 3)) {
    case 0:
        return 0;
    case 1:
        return SIM_SECTORS_ALL;
    default:
        return (unsigned)prng_below(&s->world, SIM_SECTORS_ALL + 1);
    }
}

/* A write that failed or was cut short. */
void sim_inode_write_part(struct sim_host *h, struct sim_inode *n, const struct sim_content *c,
                          struct sim_mark *mark)
{
    uint64_t end = pages_of(c->offset + c->len);

    for (uint64_t i = c->offset / SIM_PAGE_BYTES; i < end; i++) {
        unsigned sectors = sectors_pick(h->sim);
        bool fits = page_has_room(n, i) || disk_has_room(h, 1);
        if (sectors != 0 && fits)
            inode_put_page(h, n, c, i, sectors, mark);
    }
}

/* The newest version that was done before the flush began. */
static struct sim_version *page_covered(const struct sim_page *p, uint64_t seq)
{
    struct sim_version *covered = NULL;

    for (struct sim_version *v = p->oldest; v != NULL; v = v->next) {
        if (!v->lost && v->mark->seq <= seq)
            covered = v;
    }
    return covered;
}

void sim_inode_flush(struct sim_host *h, struct sim_inode *n, uint64_t seq)
{
    struct list *next;

    for (struct list *pos = n->dirty.next; pos != &n->dirty; pos = next) {
        struct sim_page *p = container_of(pos, struct sim_page, dirty);
        next = pos->next;
        struct sim_version *v = page_covered(p, seq);
        if (v == NULL)
            continue;
        page_make_durable(p, v);
        if (p->newest == NULL && p->index >= pages_of(n->size))
            page_free(h, n, p);
    }
    n->size_durable = n->size;
}

void sim_inode_write_through(struct sim_inode *n, const struct sim_content *c,
                             const struct sim_mark *mark)
{
    uint64_t end = pages_of(c->offset + c->len);

    for (uint64_t i = c->offset / SIM_PAGE_BYTES; i < end; i++) {
        struct sim_page *p = sim_page_find(n, i);
        struct sim_version *v = p == NULL ? NULL : p->oldest;
        while (v != NULL && v->mark != mark)
            v = v->next;
        if (v != NULL)
            page_make_durable(p, v);
    }
}

static void page_discard(struct sim_host *h, struct sim_inode *n, struct sim_page *p,
                         struct sim_mark *mark)
{
    enum { STAYS, ZEROS, GARBAGE, OUTCOMES };
    struct sim *s = h->sim;
    uint64_t how = prng_below(&s->world, OUTCOMES);

    if (!h->disk.has_info || !h->disk.info.is_device)
        page_make_hole(h, n, p);
    if (how == STAYS)
        return;
    uint8_t garbage[SIM_PAGE_BYTES];
    for (uint32_t at = 0; how == GARBAGE && at < SIM_PAGE_BYTES; at += sizeof(uint64_t)) {
        uint64_t x = prng_next(&s->world);
        memcpy(garbage + at, &x, sizeof(x));
    }
    sim_page_add(n, p, sim_version_new(how == GARBAGE ? garbage : NULL), mark);
}

/* A page that was neither written nor reserved is a hole already. */
void sim_inode_discard(struct sim_host *h, struct sim_inode *n, uint64_t offset, uint64_t len,
                       struct sim_mark *mark, bool is_part)
{
    for (uint64_t i = offset / SIM_PAGE_BYTES; i < (offset + len) / SIM_PAGE_BYTES; i++) {
        if (sim_page_find(n, i) == NULL && i >= n->reserved_pages)
            continue;
        if (!is_part || prng_chance(&h->sim->world, 1, 2))
            page_discard(h, n, sim_page_get(h, n, i), mark);
    }
}

bool sim_inode_is_sparse(const struct sim_inode *n)
{
    return n->reserved_pages - n->reserved_holes + n->charged_pages < pages_of(n->size);
}

/*
 * After a failed flush, the kernel considers the pages clean: some of them were written, and no
 * later flush will write the others. They can still be read until the power fails.
 */
void sim_inode_flush_fail(struct sim_host *h, struct sim_inode *n, uint64_t seq)
{
    struct list *next;

    for (struct list *pos = n->dirty.next; pos != &n->dirty; pos = next) {
        struct sim_page *p = container_of(pos, struct sim_page, dirty);
        next = pos->next;
        struct sim_version *covered = page_covered(p, seq);
        if (covered != NULL && prng_chance(&h->sim->world, 1, 2)) {
            page_make_durable(p, covered);
            continue;
        }
        for (struct sim_version *v = p->oldest; v != NULL; v = v->next) {
            if (v->mark->seq <= seq)
                v->lost = true;
        }
    }
}

void sim_inode_read(const struct sim_inode *n, const struct iovec *iov, int iov_count,
                    uint64_t offset, uint64_t len)
{
    for (uint64_t pos = 0; pos < len;) {
        uint64_t at = offset + pos;
        uint64_t in_page = at % SIM_PAGE_BYTES;
        uint64_t part = SIM_PAGE_BYTES - in_page < len - pos ? SIM_PAGE_BYTES - in_page : len - pos;
        const struct sim_version *v = page_content(sim_page_find(n, at / SIM_PAGE_BYTES));
        uint8_t *whole = part == SIM_PAGE_BYTES ? iov_page(iov, iov_count, pos) : NULL;
        uint8_t page[SIM_PAGE_BYTES];
        sim_version_read(v, whole != NULL ? whole : page);
        if (whole == NULL)
            sim_iov_put(iov, iov_count, pos, page + in_page, part);
        pos += part;
    }
}

uint64_t sim_inode_readable(const struct sim_inode *n, uint64_t offset, uint64_t len)
{
    if (offset >= n->size)
        return 0;
    return len < n->size - offset ? len : n->size - offset;
}

/* ---- Power loss ---- */

static const struct sim_version *page_candidate(const struct sim_page *p, uint64_t i)
{
    const struct sim_version *v = p->oldest;

    if (i == 0)
        return p->durable;
    for (; i > 1; i--)
        v = v->next;
    return v;
}

enum { OLD, NEW, BETWEEN, TORN, HOWS };

/* Old, new, one between, or of every sector any. */
static void page_power_loss(struct sim_host *h, struct sim_page *p)
{
    struct sim *s = h->sim;
    uint64_t candidates = (uint64_t)p->versions_count + 1;
    uint64_t how = prng_below(&s->world, HOWS);
    uint64_t whole = how == OLD   ? 0
                     : how == NEW ? candidates - 1
                                  : prng_below(&s->world, candidates);

    const struct sim_version *sectors[SIM_PAGE_SECTORS];
    for (unsigned i = 0; i < SIM_PAGE_SECTORS; i++)
        sectors[i] = page_candidate(p, how == TORN ? prng_below(&s->world, candidates) : whole);
    struct sim_version *kept = sim_version_mix(sectors);
    kept->mark = sim_mark_new(0);
    p->newest->next = kept;
    p->newest = kept;
    p->versions_count++;
    page_make_durable(p, kept);
}

static void page_zero_tail(struct sim_inode *n)
{
    struct sim_page *p = sim_page_find(n, n->size / SIM_PAGE_BYTES);
    uint64_t in_page = n->size % SIM_PAGE_BYTES;
    uint8_t page[SIM_PAGE_BYTES];

    if (p == NULL || p->durable == NULL)
        return;
    sim_version_read(p->durable, page);
    memset(page + in_page, 0, SIM_PAGE_BYTES - in_page);
    page_replace_durable(p, page);
}

void sim_inode_power_loss(struct sim_host *h, struct sim_inode *n)
{
    while (!list_empty(&n->dirty))
        page_power_loss(h, container_of(n->dirty.next, struct sim_page, dirty));
    if (n->size != n->size_durable && prng_chance(&h->sim->world, 1, 2))
        n->size = n->size_durable;
    n->size_durable = n->size;
    inode_visit(h, n, pages_of(n->size), page_free);
    page_zero_tail(n);
    if (n->reserved_pages > pages_of(n->size))
        inode_reserve(h, n, pages_of(n->size));
}

/* ---- Faults and sizes ---- */

void sim_inode_flip(struct sim_host *h, struct sim_inode *n, uint64_t bit)
{
    struct sim_page *p = sim_page_get(h, n, bit / 8 / SIM_PAGE_BYTES);
    uint8_t page[SIM_PAGE_BYTES];

    sim_version_read(p->durable, page);
    page[bit / 8 % SIM_PAGE_BYTES] ^= (uint8_t)(1u << bit % 8);
    page_replace_durable(p, page);
}

static void page_truncate(struct sim_host *h, struct sim_inode *n, struct sim_page *p)
{
    uint64_t start = p->index * SIM_PAGE_BYTES;
    uint64_t keep = n->size > start ? n->size - start : 0;
    uint8_t page[SIM_PAGE_BYTES];

    sim_version_read(page_content(p), page);
    memset(page + keep, 0, SIM_PAGE_BYTES - keep);
    struct sim_mark *mark = sim_mark_new(++h->disk.seq);
    sim_page_add(n, p, sim_version_new(page), mark);
    sim_mark_put(mark);
}

/* The bytes cut off come back as zeros, or perhaps as what they were after a power failure. Pages
 * are visited in order, because that becomes the order of the dirty list. */
static void inode_shrink(struct sim_host *h, struct sim_inode *n, uint64_t size)
{
    uint64_t end = pages_of(n->size);

    n->size = size;
    for (uint64_t i = size / SIM_PAGE_BYTES; i < end; i++) {
        struct sim_page *p = sim_page_find(n, i);
        if (p != NULL)
            page_truncate(h, n, p);
    }
    if (n->reserved_pages > pages_of(size))
        inode_reserve(h, n, pages_of(size));
}

static uint64_t inode_unreserved(const struct sim_inode *n, uint64_t pages)
{
    uint64_t missing = 0;

    for (uint64_t i = n->reserved_pages; i < pages; i++)
        missing += !page_has_room(n, i);
    return missing + n->reserved_holes;
}

static void page_fill_reserved(struct sim_host *h, struct sim_inode *n, struct sim_page *p)
{
    if (p->index < pages_of(n->size))
        page_fill_hole(h, n, p);
}

int sim_inode_resize(struct sim_host *h, struct sim_inode *n, uint64_t size, bool reserve)
{
    if (reserve && !disk_has_room(h, inode_unreserved(n, pages_of(size))))
        return -ENOSPC;
    if (size < n->size)
        inode_shrink(h, n, size);
    n->size = size;
    if (reserve) {
        inode_visit(h, n, 0, page_fill_reserved);
        inode_reserve(h, n,
                      n->reserved_pages > pages_of(size) ? n->reserved_pages : pages_of(size));
    }
    return 0;
}
