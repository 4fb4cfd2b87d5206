#include "io/sim/internal.h"

#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "base/check.h"
#include "base/pool.h"

/*
 * Contents of pages: most of what a world remembers. Most pages are nearly all zeros, so a version
 * keeps only the lines that are not, and never changes. Its memory belongs to the process, not to a
 * world, because images carry contents from one world to another. It comes in chunks that the
 * kernel may back with huge pages, moves between use and a free list, and is never returned.
 * Nothing depends on the address of a version.
 */

enum { CHUNK_BYTES = 32 << 20, CHUNK_ALIGN = 2 << 20 };
enum { LINES = 64, LINE_BYTES = SIM_PAGE_BYTES / LINES };

static struct {
    struct sim_version *free[LINES + 1]; /* by their number of lines */
    uint64_t chunks_count;
    uint8_t *fresh; /* of the last chunk */
    size_t fresh_bytes;
} memory;

static struct sim_version *version_take(uint8_t count)
{
    struct sim_version *v = memory.free[count];
    const size_t bytes = sizeof(*v) + (size_t)count * LINE_BYTES;

    if (v != NULL) {
        memory.free[count] = v->next;
        return v;
    }
    if (memory.fresh_bytes < bytes) {
        memory.fresh = mem_alloc_aligned(CHUNK_BYTES, CHUNK_ALIGN);
        memory.fresh_bytes = CHUNK_BYTES;
        memory.chunks_count++;
        madvise(memory.fresh, CHUNK_BYTES, MADV_HUGEPAGE); /* if it can */
    }
    v = (struct sim_version *)(void *)memory.fresh;
    memory.fresh += bytes;
    memory.fresh_bytes -= bytes;
    return v;
}

uint64_t sim_contents_bytes(void)
{
    return memory.chunks_count * CHUNK_BYTES;
}

static bool line_is_zeros(const uint8_t *line)
{
    typedef uint64_t pair __attribute__((vector_size(LINE_BYTES / 4), aligned(1), may_alias));
    const pair *p = (const pair *)line;
    const pair any = p[0] | p[1] | p[2] | p[3];

    return (any[0] | any[1]) == 0;
}

struct sim_version *sim_version_new(const uint8_t *page)
{
    uint64_t lines = 0;
    uint8_t count = 0;

    for (size_t i = 0; page != NULL && i < LINES; i++) {
        const bool is_kept = !line_is_zeros(page + i * LINE_BYTES);
        lines |= (uint64_t)is_kept << i;
        count = (uint8_t)(count + is_kept);
    }

    struct sim_version *v = version_take(count);
    *v = (struct sim_version){.refs = 1, .lines_count = count, .lines = lines};
    for (uint8_t *to = v->bytes; lines != 0; lines &= lines - 1, to += LINE_BYTES)
        memcpy(to, page + (size_t)__builtin_ctzll(lines) * LINE_BYTES, LINE_BYTES);
    return v;
}

void sim_version_read(const struct sim_version *v, uint8_t *page)
{
    uint64_t lines = v != NULL ? v->lines : 0;

    if (lines != UINT64_MAX)
        explicit_bzero(page, SIM_PAGE_BYTES); /* gcc makes a slow `rep stos` of memset() */
    for (size_t at = 0; lines != 0; lines &= lines - 1, at += LINE_BYTES)
        memcpy(page + (size_t)__builtin_ctzll(lines) * LINE_BYTES, v->bytes + at, LINE_BYTES);
}

struct sim_version *sim_version_mix(const struct sim_version *const sectors[SIM_PAGE_SECTORS])
{
    uint8_t page[SIM_PAGE_BYTES], other[SIM_PAGE_BYTES];

    sim_version_read(sectors[0], page);
    for (size_t i = 1; i < SIM_PAGE_SECTORS; i++) {
        if (sectors[i] == sectors[0])
            continue;
        sim_version_read(sectors[i], other);
        memcpy(page + i * SIM_SECTOR_BYTES, other + i * SIM_SECTOR_BYTES, SIM_SECTOR_BYTES);
    }
    return sim_version_new(page);
}

void sim_version_put(struct sim_version *v)
{
    if (v == NULL || --v->refs > 0)
        return;
    sim_mark_put(v->mark);
    v->next = memory.free[v->lines_count];
    memory.free[v->lines_count] = v;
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
