/*
 * Creates and maintains the cluster state's records of missed objects (meta/missed.h). A
 * *returner*, an OSD that has rejoined an erasure-coded PG with fewer than k members, has only
 * *stand-ins* (unreadable blocks) for the objects that were written without it. The activating
 * primary creates the record, and the returner keeps it up to date.
 *
 * A returner finds its stand-ins in its own index, where their checksum is 0. It walks the PG of
 * each of its records in turn, and a walk ends in one of three ways:
 *
 *   stand-ins are left      the record gets their number and images. While k other holders are
 *                           up, the walk has also queued them for repair
 *   the loss is accepted    their images are reported as unreadable, and the record is deleted
 *   none is left            the record is deleted, once its activation can send no more stand-ins
 *
 * The PG's primary removes a record's hold on versions in flight when k witnesses are in the
 * in-sync set, and agree (held.c).
 *
 * Each change of a record names the record that it replaces, so a late change cannot undo that of a
 * later primary.
 */

#include "osd/recovery/missed.h"

#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "meta/loss_command.h"
#include "meta/map/readers.h"
#include "meta/missed.h"
#include "osd/blocks.h"
#include "osd/ec/code.h"
#include "osd/ec/shards.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "osd/recovery/recovery.h"
#include "osd/scrub/repair.h"
#include "osd/split.h"

enum {
    WALK_STEP = 256,     /* objects in one turn of the loop */
    PAUSE_S = 1,         /* between two rounds of walks, and after a failed command */
    PAUSE_PER_WALK = 20, /* … plus so many times as long as the round has spent listing */
    PAUSE_S_MAX = 600,
    COMMAND_TIMEOUT_S = 3,
};

/* A layer in which the walk has found a missed object. */
struct damaged_layer {
    uint64_t id;
    uint64_t image; /* under whose name its objects are logged; 0: none */
};

struct osd_missed {
    uint64_t holds_revision;           /* of the map that `has_holds` describes */
    bool has_holds;                    /* some open record has one */
    uint64_t record_id;                /* of the last record that this round has looked at */
    uint64_t round_ns;                 /* when the round began; 0: none is under way */
    uint64_t round_next_ns;            /* when the next one may */
    uint64_t next_ns;                  /* nothing is done before then … */
    uint64_t revision;                 /* … or with an older map than this */
    uint64_t idle_revision;            /* this map has no record to look after */
    bool has_wishes;                   /* some candidate of ours may wait for a record */
    bool has_queued;                   /* repairs, in this round */
    struct loss_command_memory memory; /* of the command in flight */

    /* The walk. */
    bool is_walking, is_accepted, is_activated, logs;
    struct missed_record was, found; /* when it began, and so far */
    struct store_cursor cursor;
    struct damaged_layer *layers; /* ascending by layer_order() */
    uint32_t layers_count;
    struct store_id untold; /* of an image whose loss is still to be reported; image 0: none */
};

/* ---- What others ask ---- */

bool osd_missed_is_open(const struct osd_pg *pg)
{
    uint32_t count;
    const struct missed_record *records = map_missed_of(pg->osd->map, pg->id, &count);

    for (uint32_t i = 0; i < count; i++) {
        if (missed_is_open(pg->osd->map, &records[i]))
            return true;
    }
    return false;
}

static bool record_holds(const struct map *m, const struct missed_record *r)
{
    return r->hold.witnesses != 0 && missed_is_open(m, r);
}

/* Requests ask this, so it is worked out once for each map. */
bool osd_missed_has_holds(const struct osd *o)
{
    struct osd_missed *m = o->missed;

    if (m->holds_revision == o->map->revision)
        return m->has_holds;
    m->holds_revision = o->map->revision;
    m->has_holds = false;
    for (uint32_t i = 0; i < o->map->missed_count && !m->has_holds; i++)
        m->has_holds = record_holds(o->map, &o->map->missed[i]);
    return m->has_holds;
}

uint32_t osd_missed_witnesses(const struct osd *o, uint64_t pg, uint64_t version)
{
    uint32_t count = 0;
    const struct missed_record *records =
        osd_missed_has_holds(o) ? map_missed_of(o->map, pg, &count) : NULL;

    for (uint32_t i = 0; i < count; i++) {
        if (record_holds(o->map, &records[i]) && missed_hold_covers(&records[i].hold, version))
            return records[i].hold.witnesses;
    }
    return 0;
}

uint64_t osd_missed_held_above(const struct osd_pg *pg)
{
    const struct osd *o = pg->osd;
    uint64_t above = UINT64_MAX;
    uint32_t count = 0;
    const struct missed_record *records =
        osd_missed_has_holds(o) ? map_missed_of(o->map, pg->id, &count) : NULL;

    for (uint32_t i = 0; i < count; i++) {
        if (record_holds(o->map, &records[i]) && records[i].hold.above < above)
            above = records[i].hold.above;
    }
    return above;
}

/* A witness that is up still has to join before a held version is decided. */
bool osd_missed_awaits_return(const struct osd_pg *pg)
{
    return osd_missed_is_open(pg) && RULE(wait_for_missed) &&
           (missed_awaited(pg->osd->map, &pg->view) != 0 ||
            osd_missed_held_above(pg) != UINT64_MAX);
}

bool osd_missed_record(struct osd_pg *pg, uint32_t osd, uint64_t above, struct missed_hold hold)
{
    const struct missed_record *r = map_missed(pg->osd->map, pg->id, osd);
    const bool is_open = r != NULL && missed_is_open(pg->osd->map, r);

    if (is_open && r->epoch == pg->view.epoch && r->above <= above &&
        (hold.witnesses == 0 || (r->hold.epoch == hold.epoch && r->hold.above <= hold.above)))
        return true;
    /* A record has one hold. That of an earlier activation has other witnesses, and must end first. */
    if (is_open && hold.witnesses != 0 && r->hold.witnesses != 0 &&
        r->hold.epoch <= pg->view.activated)
        return false;
    pg->missed_wish = (struct osd_missed_wish){osd, pg->view.epoch, above, hold};
    pg->osd->missed->has_wishes = true;
    loop_wake(pg->osd->loop, &pg->osd->task);
    return false;
}

/* ---- Commands ---- */

static void command_on_done(struct meta_call *call)
{
    struct osd *o = container_of(call, struct osd, propose_call);

    o->proposing = false;
    if (call->result.code == 0)
        o->missed->revision = call->result.revision;
    else
        o->missed->next_ns = loop_now(o->loop) + PAUSE_S * NS_PER_S;
    loop_wake(o->loop, &o->task);
}

/* Replaces `was` (NULL: there is no record yet) by `r` (NULL: deletes it). */
static void command_send(struct osd *o, const struct missed_record *was,
                         const struct missed_record *r)
{
    o->proposing = true;
    o->propose_call = (struct meta_call){
        .loop = o->loop,
        .command = loss_command_missed(o->map, was, r, &o->missed->memory),
        .deadline_ns = loop_now(o->loop) + COMMAND_TIMEOUT_S * NS_PER_S,
        .done = command_on_done,
    };
    o->config.meta->submit(o->config.meta, &o->propose_call);
}

/* An earlier record of the returner is extended, since its stand-ins may still be there. */
static void wish_send(struct osd_pg *pg)
{
    const struct osd_missed_wish *wish = &pg->missed_wish;
    struct osd *o = pg->osd;
    const struct missed_record *old = map_missed(o->map, pg->id, wish->osd);
    struct missed_record r = {.id = missed_id(pg->id, wish->osd),
                              .pg = pg->id,
                              .osd = wish->osd,
                              .epoch = wish->epoch,
                              .above = wish->above,
                              .hold = wish->hold};

    if (old != NULL && old->above < r.above)
        r.above = old->above;
    if (old != NULL && record_holds(o->map, old)) {
        if (r.hold.witnesses == 0)
            r.hold = old->hold;
        else if (old->hold.above < r.hold.above)
            r.hold.above = old->hold.above;
    }
    o->missed->is_walking = false; /* its record may change: the next round repeats it */
    command_send(o, old, &r);
}

/* False: no candidate waits for a record. */
static bool wishes_step(struct osd *o)
{
    list_for_each (pos, &o->ours) {
        struct osd_pg *pg = container_of(pos, struct osd_pg, ours_link);
        if (pg->peering == NULL || pg->missed_wish.epoch != pg->view.epoch)
            continue;
        wish_send(pg);
        pg->missed_wish.epoch = 0;
        return true;
    }
    return false;
}

/* ---- One walk ---- */

static bool has_stand_in(struct osd *o, const struct store_object *object)
{
    uint32_t crc;

    for (uint32_t row = 0; !object->deleted && row < CODE_ROWS_MAX; row++) {
        if (osd_has_block(object->present, row) &&
            store_block_crc(o->store, &object->id, row, &crc) && crc == 0)
            return true;
    }
    return false;
}

/* Keeps the layers of one root together. */
static uint64_t layer_order(uint64_t layer)
{
    return store_layer_root(layer) << 32 | store_layer_number(layer);
}

/* Where the layer is among the walk's, or belongs. */
static uint32_t layer_index(const struct osd_missed *m, uint64_t layer)
{
    uint32_t low = 0, high = m->layers_count;

    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        if (layer_order(m->layers[middle].id) < layer_order(layer))
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static bool layer_has_root(const struct osd_missed *m, uint32_t index, uint64_t root)
{
    return index < m->layers_count && store_layer_root(m->layers[index].id) == root;
}

/* Logs the layer's readers but the first, and returns that one. A line for each object and clone would be too many. */
static uint64_t log_readers(const struct osd *o, uint64_t layer)
{
    struct readers readers = readers_find(o->map, &layer, 1);
    const struct map_image *first = readers.count > 0 ? readers.images[0] : NULL;
    char first_name[READERS_NAME_MAX], name[READERS_NAME_MAX];

    readers_name(o->map, first, first_name);
    for (uint32_t i = 1; i < readers.count; i++) {
        readers_name(o->map, readers.images[i], name);
        log_error(o->name, "a clone shares missing objects image=%s with=%s", name, first_name);
    }
    readers_free(&readers);
    return first != NULL ? first->id : 0;
}

/* Adds the object's layer to the walk's, if it is new. An accepted loss is reported once for each root. */
static const struct damaged_layer *walk_note_layer(struct osd *o, const struct store_id *id)
{
    struct osd_missed *m = o->missed;
    const uint32_t at = layer_index(m, id->image);
    const uint64_t root = store_layer_root(id->image);

    if (at < m->layers_count && m->layers[at].id == id->image)
        return &m->layers[at];
    if (m->is_accepted && !layer_has_root(m, at, root) &&
        (at == 0 || !layer_has_root(m, at - 1, root)))
        m->untold = *id;
    m->layers = mem_realloc(m->layers, (m->layers_count + (size_t)1) * sizeof(*m->layers));
    memmove(m->layers + at + 1, m->layers + at, (m->layers_count++ - at) * sizeof(*m->layers));
    m->layers[at] = (struct damaged_layer){id->image, m->logs ? log_readers(o, id->image) : 0};
    return &m->layers[at];
}

static void walk_record_images(struct osd *o)
{
    struct osd_missed *m = o->missed;
    uint64_t *layers = mem_zalloc((m->layers_count + (size_t)1) * sizeof(*layers));

    for (uint32_t i = 0; i < m->layers_count; i++)
        layers[i] = m->layers[i].id;
    struct readers readers = readers_find(o->map, layers, m->layers_count);
    for (uint32_t i = 0; i < readers.count; i++)
        missed_record_add_image(&m->found, (uint32_t)readers.images[i]->id);
    readers_free(&readers);
    free(layers);
}

static void log_object(const struct osd_pg *pg, const struct store_id *id, uint64_t image_id)
{
    const struct map *m = pg->osd->map;
    const struct map_image *image = map_image(m, image_id);
    const uint64_t file = image != NULL && image->volume != 0 ? id->object >> META_FILE_SHIFT : 0;
    const uint64_t offset = (id->object - (file << META_FILE_SHIFT)) * pg->object_size;
    char subject[READERS_NAME_MAX];

    readers_name(m, image, subject);
    log_error(pg->osd->name, "an object is missing image=%s file=%llu offset=%llu bytes=%u",
              subject, (unsigned long long)file, (unsigned long long)offset, pg->object_size);
}

static bool can_repair(const struct osd_pg *pg)
{
    uint32_t up = 0;

    for (uint32_t p = 0; p < pg->code.n; p++)
        up += osd_is_up(pg->osd, pg->view.holders[p]);
    return up > pg->code.k && pg->view.active && osd_pg_in_set(pg, pg->osd->config.id) &&
           RULE(repair_of_missed);
}

static void walk_meet(struct osd_pg *pg, const struct store_object *object)
{
    struct osd *o = pg->osd;
    struct osd_missed *m = o->missed;
    const bool is_held = !object->deleted && missed_hold_covers(&m->found.hold, object->prepared);

    if (osd_image_is_gone(o, object->id.image) || !(is_held || has_stand_in(o, object)))
        return;
    const struct damaged_layer *layer = walk_note_layer(o, &object->id);
    m->found.objects++;
    if (m->logs)
        log_object(pg, &object->id, layer->image);
    if (!is_held && can_repair(pg)) {
        MARK(missed_object_is_repaired);
        m->has_queued = true;
        osd_repair_note(o, &object->id, pg->id);
    }
}

/* While an activation rolls a held version back, we may be the only member that has done so. */
static bool hold_is_needless(const struct osd_pg *pg, const struct missed_record *r)
{
    return r->hold.witnesses == 0 ||
           (pg->view.active && pg->promised <= pg->view.epoch && osd_pg_in_set(pg, r->osd));
}

static void walk_end(struct osd_pg *pg)
{
    struct osd *o = pg->osd;
    struct osd_missed *m = o->missed;

    walk_record_images(o);
    m->is_walking = false;
    if (m->is_accepted ||
        (m->found.objects == 0 && m->is_activated && hold_is_needless(pg, &m->found)))
        command_send(o, &m->was, NULL);
    else if (loss_command_changes_missed(o->map, &m->was, &m->found))
        command_send(o, &m->was, &m->found);
    else
        osd_walk_on(o);
}

static void walk_step(struct osd *o)
{
    struct osd_missed *m = o->missed;
    struct osd_pg *pg = osd_pg_find(o, m->found.pg);
    struct store_object object;

    m->is_walking = pg != NULL && osd_pg_is_sorted(pg);
    for (uint32_t i = 0; m->is_walking && i < WALK_STEP; i++) {
        if (m->untold.image != 0 && !osd_repair_tell_loss(o, &m->untold))
            return; /* the tick tries again */
        m->untold.image = 0;
        if (o->rotten_count >= OSD_ROTTEN_MAX / 2 && can_repair(pg))
            return; /* the end of a repair wakes us */
        if (store_list(o->store, pg->id, m->found.above, &m->cursor, &object, 1) == 1) {
            walk_meet(pg, &object);
        } else if (m->cursor.ended) {
            walk_end(pg);
            return;
        } else if (m->cursor.is_waiting) {
            return;
        }
    }
    osd_walk_on(o);
}

static void walk_begin(struct osd *o, const struct missed_record *r, const struct map_pg *pg)
{
    struct osd_missed *m = o->missed;
    const uint64_t acceptance = map_acceptance(o->map, (uint32_t)(r->pg >> 32), LOSS_OF_MISSED);

    m->is_walking = true;
    m->is_accepted = missed_is_accepted(r, acceptance);
    m->is_activated = pg->activated >= r->epoch;
    m->logs = r->epoch != 0 && (m->is_activated || m->is_accepted); /* once */
    m->was = *r;
    m->found = (struct missed_record){.id = r->id,
                                      .pg = r->pg,
                                      .osd = r->osd,
                                      .epoch = m->is_activated ? 0 : r->epoch,
                                      .above = r->above,
                                      .acceptance = acceptance,
                                      .hold = r->hold};
    m->cursor = (struct store_cursor){.pg = r->pg, .wake = &o->task};
    m->layers_count = 0;
    m->untold.image = 0;
    osd_walk_on(o);
}

/* ---- A round ---- */

/* Its OSD has lost its position, and may never run again. So the primary deletes it. */
static bool record_is_void(const struct missed_record *r, const struct map_pg *pg)
{
    return map_pg_position(pg, r->osd) == pg->holders_count;
}

/*
 * With k witnesses, the held versions are decided as any others are (E9). An activation that needs a joiner
 * cannot end before the hold does, but must not overlook a member that has joined without such a version.
 */
static bool hold_can_end(const struct missed_hold *h, const struct osd_pg *pg)
{
    if (h->witnesses == 0 || pg == NULL || !pg->mine || !osd_held_has_k_witnesses(pg, h->witnesses))
        return false;
    if (pg->view.active)
        return osd_pg_acting(pg);
    const uint32_t absent = h->witnesses & osd_positions_of_set(pg) & ~pg->agreed;
    return pg->peering != NULL && !pg->has_refuted &&
           (absent == 0 || h->epoch > pg->view.activated);
}

static void hold_end(struct osd_pg *pg, const struct missed_record *r)
{
    struct missed_record released = *r;

    if (pg->has_refuted && RULE(activation_for_refuted)) {
        osd_pg_rotate(pg);
        return;
    }
    MARK(hold_ends);
    released.hold = (struct missed_hold){.witnesses = 0};
    command_send(pg->osd, r, &released);
}

/* Begins with the next record that is ours, or that we are to change as primary. False: there is none. */
static bool round_step(struct osd *o)
{
    struct osd_missed *m = o->missed;

    for (uint32_t i = map_missed_after(o->map, m->record_id); i < o->map->missed_count; i++) {
        const struct missed_record *r = &o->map->missed[i];
        const struct map_pg *pg = map_pg(o->map, r->pg);
        if (pg == NULL)
            continue;
        const bool is_void = record_is_void(r, pg);
        struct osd_pg *own = osd_pg_find(o, r->pg);
        const bool ends_hold = !is_void && hold_can_end(&r->hold, own);
        if (is_void ? pg->primary != o->config.id : r->osd != o->config.id && !ends_hold)
            continue;
        m->record_id = r->id;
        if (is_void)
            command_send(o, r, NULL);
        else if (ends_hold)
            hold_end(own, r);
        else
            walk_begin(o, r, pg);
        return true;
    }
    return false;
}

/* The wait may last for days, so walks take only a small part of the time. */
static void round_end(struct osd *o, uint64_t now)
{
    struct osd_missed *m = o->missed;
    const uint64_t pause_ns = m->has_queued ? 0 : PAUSE_PER_WALK * (now - m->round_ns);

    m->idle_revision = m->record_id == 0 && !osd_missed_has_holds(o) ? o->map->revision : 0;
    m->round_next_ns = now + PAUSE_S * NS_PER_S +
                       (pause_ns < PAUSE_S_MAX * NS_PER_S ? pause_ns : PAUSE_S_MAX * NS_PER_S);
    m->record_id = 0;
    m->round_ns = 0;
    m->has_queued = false;
}

void osd_missed_step(struct osd *o, uint64_t now)
{
    struct osd_missed *m = o->missed;

    check(!m->is_walking || (m->round_ns != 0 && m->found.osd == o->config.id));
    if (o->proposing || now < m->next_ns || o->map->revision < m->revision)
        return;
    m->has_wishes = m->has_wishes && wishes_step(o);
    if (m->has_wishes || now < m->round_next_ns || o->map->revision == m->idle_revision)
        return;
    if (m->round_ns == 0)
        m->round_ns = now;
    if (m->is_walking)
        walk_step(o);
    else if (!round_step(o))
        round_end(o, now);
}

void osd_missed_open(struct osd *o)
{
    o->missed = mem_zalloc(sizeof(*o->missed));
}

void osd_missed_close(struct osd *o)
{
    if (o->missed == NULL)
        return;
    free(o->missed->layers);
    free(o->missed);
}
