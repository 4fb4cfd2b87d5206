/*
 * Read-modify-write in a replicated PG: a write that covers its first or last block only in part needs the rest of these
 * edges. Such writes are pipelined like aligned ones, so that they share flushes:
 *
 * - An edge is copied from an earlier write that our store has not finished yet. Any other is read from the store.
 * - A write gets its version after all earlier ones that share a block with it. Later aligned writes wait likewise (object.c).
 *
 * So nothing changes an edge between its read and its write. No member stores the copied bytes without the write that they
 * came from, since members apply an object's versions in order (R2).
 */

#include "osd/edges.h"

#include <errno.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "net/wire_osd.h"
#include "osd/fence.h"
#include "osd/internal.h"
#include "osd/layers/layers.h"
#include "osd/object.h"
#include "osd/write.h"

static void edge_on_read(struct store_read *r)
{
    struct osd_write *w = r->priv;

    if (r->result != 0 && r->result != -ENOENT) {
        w->merge_result = r->result;
        w->merge_bad = r->bad_image;
    }
    w->merges_left--;
    loop_wake(w->osd->loop, &w->task);
}

/* A snapshot may have been taken while `w` waited, and earlier writes may have gone to the new head. */
static int current_head(const struct osd_write *w, struct store_id *head)
{
    struct wire_osd_io io = w->io;
    uint64_t revision = w->revision;
    const int result = osd_fence_check_again(w->pg, w->req, &io, &revision);

    if (result == 0)
        *head = osd_head_id(w->osd, &io);
    return result;
}

static void edge_read(struct osd_write *w, struct store_read *r, uint32_t offset)
{
    struct store_id id;

    if (current_head(w, &id) != 0) {
        w->merge_result = -EAGAIN; /* unless write.c finds the refusal too */
        return;
    }
    *r = (struct store_read){
        .id = id,
        .offset = offset,
        .len = STORE_BLOCK,
        .buf = w->merge + (offset - w->block_offset),
        .below =
            store_layer_number(id.image) != 0 && RULE(merge_of_layers) ? osd_layer_below : NULL,
        .below_arg = w->osd,
        .done = edge_on_read,
        .priv = w,
    };
    w->merges_left++;
    store_read_start(w->osd->store, r);
}

/*
 * Of the writes to this range that began before `w`, the one that takes effect last, or NULL.
 * False: that is not decided yet, or one of them goes to another layer, whose versions have no order with ours.
 */
static bool find_predecessor(const struct osd_write *w, uint32_t offset, uint32_t len,
                             const struct osd_write **last)
{
    *last = NULL;
    for (struct list *pos = w->use.object->active.next; pos != &w->use.link; pos = pos->next) {
        const struct osd_use *u = container_of(pos, struct osd_use, link);
        if (u->kind == OSD_USE_READ || u->offset >= offset + len || offset >= u->offset + u->len)
            continue;
        check(u->kind == OSD_USE_WRITE || u->kind == OSD_USE_PATCH);
        const struct osd_write *other = container_of(u, const struct osd_write, use);
        if (other->version == 0 && MUTANT(edge_before_predecessor))
            continue;
        if (other->version == 0 || other->id.image != w->id.image)
            return false;
        if (*last == NULL || other->version > (*last)->version)
            *last = other;
    }
    return true;
}

/* False: not yet. */
static bool edge_fetch(struct osd_write *w, struct store_read *r, uint32_t offset)
{
    uint8_t *block = w->merge + (offset - w->block_offset);
    const struct osd_write *from;

    if (!find_predecessor(w, offset, STORE_BLOCK, &from))
        return false;
    if (from != NULL && from->local_done) /* a newer write may have finished before it */
        from = NULL;
    MARK_IF(from != NULL, edge_comes_from_a_write_in_flight);
    if (from == NULL)
        edge_read(w, r, offset);
    else if (from->zero)
        memset(block, 0, STORE_BLOCK);
    else
        memcpy(block, from->data + (offset - from->block_offset), STORE_BLOCK);
    return true;
}

void osd_edges_start(struct osd_write *w)
{
    const bool is_one_block = w->block_len == STORE_BLOCK;

    check(w->partial && w->merges_left == 0);
    w->lacks_edge[0] = is_one_block || w->io.offset % STORE_BLOCK != 0;
    w->lacks_edge[1] = !is_one_block && (w->io.offset + w->io.len) % STORE_BLOCK != 0;
}

bool osd_edges_step(struct osd_write *w)
{
    const uint32_t offsets[] = {w->block_offset, w->block_offset + w->block_len - STORE_BLOCK};
    const struct osd_write *last;

    for (size_t i = 0; i < COUNT_OF(offsets); i++) {
        if (w->lacks_edge[i] && edge_fetch(w, &w->edge[i], offsets[i]))
            w->lacks_edge[i] = false;
    }
    return w->merges_left == 0 && find_predecessor(w, w->block_offset, w->block_len, &last);
}

static bool is_zero(const uint8_t *p, size_t len)
{
    return p[0] == 0 && memcmp(p, p + 1, len - 1) == 0;
}

void osd_edges_apply(struct osd_write *w)
{
    uint8_t *at = w->merge + (w->io.offset - w->block_offset);

    if (w->zero)
        memset(at, 0, w->io.len);
    else
        memcpy(at, w->req->data, w->io.len);
    w->zero = w->zero && is_zero(w->merge, w->block_len);
    w->covers = w->zero && osd_layers_have(w->osd, &w->id, &w->io);
    if (w->zero) /* nothing is left of these blocks */
        return;
    w->data = w->merge;
    for (uint32_t i = 0; i < w->block_len / STORE_BLOCK; i++)
        w->crcs[i] = crc32c_block(w->id.image, w->id.object, w->block_offset / STORE_BLOCK + i,
                                  w->data + (size_t)i * STORE_BLOCK, STORE_BLOCK);
}
