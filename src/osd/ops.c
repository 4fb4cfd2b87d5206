/*
 * Reports what client operations wait for at this OSD: those in progress, and the most recent slow
 * ones. It uses only times that are measured anyway.
 */

#include "osd/ops.h"

#include "osd/internal.h"
#include "osd/osd.h"
#include "osd/pg.h"
#include "osd/read.h"
#include "osd/write.h"

/* Of a wide code, the longest. */
static void add_wait(struct osd_op *out, uint32_t osd, bool done, uint64_t ns)
{
    struct osd_op_wait *shortest = out->waits;

    if (out->waits_count < OSD_OP_WAITS_MAX) {
        out->waits[out->waits_count++] = (struct osd_op_wait){osd, done, ns};
        return;
    }
    for (uint32_t i = 1; i < OSD_OP_WAITS_MAX; i++)
        shortest = out->waits[i].ns < shortest->ns ? &out->waits[i] : shortest;
    if (shortest->ns < ns)
        *shortest = (struct osd_op_wait){osd, done, ns};
}

static void show_write(const struct osd_write *w, uint64_t now, struct osd_op *out)
{
    *out = (struct osd_op){.kind = w->zero ? OSD_OP_ZERO : OSD_OP_WRITE,
                           .pg = w->pg->id,
                           .image = w->io.image,
                           .object = w->io.object,
                           .offset = w->io.offset,
                           .len = w->io.len,
                           .age_ns = now - w->started_ns};
    out->queued_ns = w->turn_ns == 0 ? out->age_ns : w->turn_ns - w->started_ns;
    if (w->local_started)
        add_wait(out, w->osd->config.id, w->local_done,
                 w->local_done ? w->local_ns : now - w->turn_ns);
    for (uint32_t i = 0; i < w->legs_count; i++) {
        const struct osd_leg *leg = &w->legs[i];
        add_wait(out, leg->osd, leg->acked, leg->acked ? leg->took_ns : now - w->turn_ns);
    }
}

static void show_read(const struct osd_read *r, uint64_t now, struct osd_op *out)
{
    *out = (struct osd_op){.kind = OSD_OP_READ,
                           .pg = r->pg->id,
                           .image = r->io.image,
                           .object = r->io.object,
                           .offset = r->io.offset,
                           .len = r->io.len,
                           .age_ns = now - r->started_ns};
    if (r->begun)
        add_wait(out, r->osd->config.id, r->done, out->age_ns);
    else
        out->queued_ns = out->age_ns;
}

static struct osd_op *note(struct osd *o, uint64_t now)
{
    uint32_t place = o->slow_ops.count++ % OSD_OPS_KEPT;

    o->slow_ops.ended_ns[place] = now;
    return &o->slow_ops.ops[place];
}

void osd_note_slow_write(const struct osd_write *w)
{
    uint64_t now = loop_now(w->osd->loop);
    struct osd_op *op = note(w->osd, now);

    show_write(w, now, op);
    op->is_done = true;
}

void osd_note_slow_read(const struct osd_read *r)
{
    uint64_t now = loop_now(r->osd->loop);
    struct osd_op *op = note(r->osd, now);

    show_read(r, now, op);
    op->is_done = true;
}

uint32_t osd_ops(struct osd *o, struct osd_op *out, uint32_t max)
{
    uint64_t now = loop_now(o->loop);
    uint32_t count = 0, kept = o->slow_ops.count < OSD_OPS_KEPT ? o->slow_ops.count : OSD_OPS_KEPT;

    for (uint32_t i = 0; i < kept && count < max; i++) {
        uint32_t place = (o->slow_ops.count - 1 - i) % OSD_OPS_KEPT;
        out[count] = o->slow_ops.ops[place];
        out[count++].ago_ns = now - o->slow_ops.ended_ns[place];
    }
    list_for_each (pos, &o->pgs_list) {
        struct osd_pg *pg = container_of(pos, struct osd_pg, link);
        list_for_each (at, &pg->writes) {
            if (count < max)
                show_write(container_of(at, struct osd_write, link), now, &out[count++]);
        }
        list_for_each (at, &pg->reads) {
            if (count < max)
                show_read(container_of(at, struct osd_read, link), now, &out[count++]);
        }
    }
    return count;
}
