#include "io/sim/internal.h"

#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "base/check.h"
#include "base/pool.h"

/*
 * Contents of pages: most of what a world remembers. Their memory belongs to the process, not to a
 * world, because images carry contents from one world to another. It comes in chunks that the
 * kernel may back with huge pages, moves between use and a free list, and is never returned.
 * Nothing depends on the address of a page. Pages of zeros need no memory: a discarded disk has
 * thousands.
 */

enum { CHUNK_BYTES = 32 << 20, CHUNK_ALIGN = 2 << 20 };

const uint8_t sim_zeros[SIM_PAGE_BYTES];

struct free_page {
    struct free_page *next;
};

static struct {
    struct free_page *pages;
    struct sim_version *versions;
    uint64_t chunks_count;
    uint8_t *fresh, *fresh_end; /* of the last chunk */
} memory;

static uint8_t *page_take(void)
{
    struct free_page *page = memory.pages;

    if (page != NULL) {
        memory.pages = page->next;
        return (uint8_t *)page;
    }
    if (memory.fresh == memory.fresh_end) {
        memory.fresh = mem_alloc_aligned(CHUNK_BYTES, CHUNK_ALIGN);
        memory.fresh_end = memory.fresh + CHUNK_BYTES;
        memory.chunks_count++;
        madvise(memory.fresh, CHUNK_BYTES, MADV_HUGEPAGE); /* if it can */
    }
    memory.fresh += SIM_PAGE_BYTES;
    return memory.fresh - SIM_PAGE_BYTES;
}

static void page_give(uint8_t *bytes)
{
    struct free_page *page = (struct free_page *)(void *)bytes;

    page->next = memory.pages;
    memory.pages = page;
}

uint64_t sim_contents_bytes(void)
{
    return memory.chunks_count * CHUNK_BYTES;
}

struct sim_version *sim_version_new(const uint8_t *content)
{
    struct sim_version *v = memory.versions;

    if (v != NULL)
        memory.versions = v->next;
    else
        v = mem_zalloc(sizeof(*v));
    *v = (struct sim_version){.refs = 1};
    if (content == sim_zeros) {
        v->data = sim_zeros;
        return v;
    }
    v->own = page_take();
    v->data = v->own;
    if (content != NULL)
        memcpy(v->own, content, SIM_PAGE_BYTES);
    return v;
}

uint8_t *sim_version_change(struct sim_version *v)
{
    check(v->refs == 1);
    if (v->own == NULL) {
        v->own = page_take();
        memset(v->own, 0, SIM_PAGE_BYTES);
        v->data = v->own;
    }
    return v->own;
}

void sim_version_put(struct sim_version *v)
{
    if (v == NULL || --v->refs > 0)
        return;
    sim_mark_put(v->mark);
    if (v->own != NULL)
        page_give(v->own);
    v->next = memory.versions;
    memory.versions = v;
}

struct sim_mark *sim_mark_new(uint64_t seq)
{
    struct sim_mark *m = mem_zalloc(sizeof(*m));

    *m = (struct sim_mark){.seq = seq, .refs = 1};
    return m;
}

void sim_mark_put(struct sim_mark *m)
{
    if (m != NULL && --m->refs == 0)
        free(m);
}
