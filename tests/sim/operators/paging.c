#include "tests/sim/operators/paging.h"

#include "base/mark.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "store/internal.h"
#include "tests/sim/cluster/disks.h"
#include "tests/sim/cluster/view.h"
#include "tests/sim/faults/atlas.h"
#include "tests/sim/faults/faults.h"

enum { STEP_MS = 20, GROW_GAP_MS = 8000, GROWTHS_MAX = 2 };
enum { ROTS_MAX = 8 }; /* per disk: the charge for lost pages would fill its small index */

void paging_init(struct run *r, struct cluster_options *options)
{
    static const uint32_t budgets_kib[] = {16, 16, 64, 64, 64, 256, 1024, 0};
    static const uint32_t windows[] = {1, 2, 8, 0};
    struct paging *g = &r->paging;
    struct prng *p = &g->prng;

    views_reset();
    prng_init(p, mix64(r->result->seed ^ 0x706167696e67ull));
    options->encrypts = run_knob(r, KNOB_ENCRYPTED, prng_chance(p, 1, 10)) != 0;
    options->memory =
        run_knob(r, KNOB_MEMORY_KIB, budgets_kib[prng_below(p, COUNT_OF(budgets_kib))]) << 10;
    options->recovery_window =
        (uint32_t)run_knob(r, KNOB_WINDOW, windows[prng_below(p, COUNT_OF(windows))]);
    options->checks_pins = prng_chance(p, 1, 2);
    options->log_device_pages = prng_chance(p, 1, 2);
    const bool is_free = run_knob(r, KNOB_ONLY, 0) == 0;
    g->grows = run_knob(r, KNOB_GROWTH, prng_chance(p, 1, 5) && is_free) != 0;
    g->rot_gap_ms = run_knob(r, KNOB_PAGE_ROT_MS,
                             prng_chance(p, 1, 3) && is_free && coded_spares_data(r) ? 1500 : 0);
    if (run_knob(r, KNOB_SCATTER, prng_chance(p, 1, 2)) != 0)
        r->scatter = scatter_create(r);
    run_note(r, "the stores: budget in KiB, encrypted", options->memory >> 10, options->encrypts);
}

/* ---- Growth ---- */

static void mark_status(const struct osd_status *st)
{
    MARK_IF(st->store.checkpoints_total > 0, store_makes_a_checkpoint);
    MARK_IF(st->store.throttled_total > 0, write_waits_for_a_checkpoint);
    MARK_IF(st->store.misses_total > 0, look_up_reads_a_page);
    MARK_IF(st->store.logdev_page_bytes > 0, pages_lie_on_the_log_device);
    MARK_IF(st->index_misses_total > st->index_hits_total + 100, most_requests_miss);
}

/* On a loop of its own, like another program: the OSD's loop must not wait for a stuck disk. */
static bool device_resize(const struct cluster_osd *o, uint64_t bytes)
{
    struct loop *loop = sim_loop_create(o->node->host);
    struct loop_file *file;
    int result = loop_file_open(loop, o->path, LOOP_FILE_WRITE, &file);

    if (result == 0) {
        result = loop_file_resize(file, bytes, false);
        loop_file_close(file);
    }
    loop_destroy(loop);
    return result == 0;
}

/* False: it is still growing. */
static bool disk_step(struct run *r, uint32_t place)
{
    struct paging_disk *d = &r->paging.disks[place];
    struct cluster_osd *o = &r->cluster.osds[place];
    struct osd_status st;

    if (!disk_serves(o))
        return true;
    osd_status(o->object, &st);
    mark_status(&st);
    if (d->osd != o->id)
        d->wanted_bytes = 0;
    if (d->wanted_bytes != 0) {
        if (loop_file_size(o->object->store->file) < d->wanted_bytes &&
            !device_resize(o, d->wanted_bytes))
            return false;
        if (osd_grow(o->object, d->wanted_bytes) == 0) {
            MARK(disk_has_grown);
            d->wanted_bytes = 0;
        }
    }
    return d->wanted_bytes == 0;
}

static void grow_a_disk(struct run *r, uint32_t place)
{
    struct paging_disk *d = &r->paging.disks[place];

    if (d->wanted_bytes != 0 || d->growths == GROWTHS_MAX)
        return;
    d->osd = r->cluster.osds[place].id;
    d->wanted_bytes = (uint64_t)CLUSTER_OSD_BYTES * (1 + ++d->growths);
    run_note(r, "a disk grows: osd, MiB", d->osd, d->wanted_bytes >> 20);
}

bool paging_settle(struct run *r)
{
    bool is_settled = true;

    for (uint32_t i = 0; i < CLUSTER_OSDS; i++)
        is_settled = disk_step(r, i) && is_settled;
    return is_settled;
}

/* ---- Damage ---- */

void paging_expect_damage(struct run *r, uint32_t place)
{
    r->paging.has_lost_pages = r->paging.disks[place].may_leak = true;
}

static void rot_a_page(struct run *r, uint32_t place)
{
    struct paging *g = &r->paging;
    struct cluster_osd *o = &r->cluster.osds[place];
    const uint32_t bit = (uint32_t)prng_below(&g->prng, 8ull * STORE_BLOCK);

    if (!disk_serves(o) || !atlas_allows(r, FAULT_DISK) || !disk_can_be_spared(o))
        return;
    if (g->disks[place].rots == ROTS_MAX)
        return;
    const uint64_t slot = view_any_page(o->object->store, &g->prng);
    if (slot == 0 || !view_flip_slot(o, slot, bit))
        return;
    MARK(index_page_rots);
    g->disks[place].rots++;
    run_note(r, "an index page rots: osd, slot", o->id, slot);
    paging_expect_damage(r, place);
    r->rotten_ns = sim_now(r->sim) + 2 * NS_PER_S * CLUSTER_SCRUB_S;
}

bool paging_has_damage(struct run *r)
{
    for (uint32_t i = 0; i < CLUSTER_OSDS; i++) {
        const struct cluster_osd *o = &r->cluster.osds[i];
        if (r->paging.disks[i].may_leak && (!disk_serves(o) || view_is_damaged(o->object->store)))
            return true;
    }
    return false;
}

void paging_step(struct run *r)
{
    struct paging *g = &r->paging;
    const uint32_t place = faults_any_disk(r, &g->prng);

    disk_step(r, place);
    if (g->grows && prng_chance(&g->prng, STEP_MS, GROW_GAP_MS))
        grow_a_disk(r, place);
    if (g->rot_gap_ms != 0 && prng_below(&g->prng, g->rot_gap_ms) < STEP_MS)
        rot_a_page(r, place);
}
