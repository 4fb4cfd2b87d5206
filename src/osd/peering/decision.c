/*
 * The part of an activation's decision that replicas and shards share: it turns the participants'
 * lists into a table of the objects that may differ. decision.h defines the terms.
 */

#include "osd/peering/decision.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "osd/listed.h"
#include "osd/object_id.h"
#include "osd/peering/shards.h"
#include "osd/wire.h"

/* ---- The table ---- */

void decision_init(struct decision *d)
{
    *d = (struct decision){0};
    hash_init(&d->objects, 64);
    list_init(&d->todo);
    list_init(&d->rest);
}

static void drop_objects(struct decision *d, struct list *objects)
{
    for (struct list *l = list_pop(objects); l != NULL; l = list_pop(objects)) {
        struct decision_object *object = container_of(l, struct decision_object, link);
        hash_remove(&d->objects, &object->by_id.link);
        free(object->dedups);
        free(object->shards);
        free(object);
    }
}

void decision_drop_objects(struct decision *d)
{
    drop_objects(d, &d->todo);
    drop_objects(d, &d->rest);
}

void decision_deinit(struct decision *d)
{
    decision_drop_objects(d);
    hash_deinit(&d->objects);
}

struct decision_object *decision_object(struct decision *d, const struct store_id *id)
{
    struct osd_by_id *entry = osd_by_id_find(&d->objects, id);

    if (entry != NULL)
        return container_of(entry, struct decision_object, by_id);
    struct decision_object *object = mem_zalloc(sizeof(*object));
    if (d->in.code.k != 0) {
        object->shards = mem_zalloc(sizeof(*object->shards));
        object->shards->id = *id;
    }
    list_init(&object->link);
    list_push(&d->rest, &object->link);
    osd_by_id_add(&d->objects, &object->by_id, id);
    return object;
}

uint32_t decision_positions(const struct decision *d, uint32_t members)
{
    uint32_t positions = 0;

    for (; members != 0; members &= members - 1)
        positions |= 1u << decision_position(d, (uint32_t)__builtin_ctz(members));
    return positions;
}

bool decision_lacks_version(const struct decision *d, const struct decision_object *object,
                            uint32_t member)
{
    return object->newest > d->stable && object->versions[member] != object->newest;
}

bool decision_lacks(const struct decision *d, const struct decision_object *object, uint32_t member)
{
    return decision_lacks_version(d, object, member) ||
           object->dedups_listed[member] < object->dedups_count;
}

uint32_t decision_source(const struct decision *d, const struct decision_object *object)
{
    uint32_t source = d->in.members_count;

    for (uint32_t i = 0; i < d->in.members_count; i++) {
        if (!decision_has(d, i) || decision_lacks_version(d, object, i) ||
            (object->unreadable >> i & 1) != 0)
            continue;
        if (i == d->in.self)
            return i;
        source = i;
    }
    return source;
}

/* ---- The first pass through the lists: each participant's newest versions ---- */

static void report_note_stable(const struct decision *d, struct member_report *report,
                               uint64_t version, uint64_t image)
{
    if (version > d->stable || version <= report->newest_stable || decision_is_gone(d, image))
        return;
    report->newest_stable = version;
    report->newest_stable_image = image;
}

static void report_note_item(const struct decision *d, struct member_report *report,
                             const struct osd_listed *item)
{
    if (item->version > report->newest)
        report->newest = item->version;
    /* Only some participants list a live object of an equal lane, and only some have kept a
     * tombstone from before a split. So neither says what the others must have. */
    if (item->is_deleted ? item->version <= d->stable && item->version < d->in.split_version
                         : d->in.lane_is_equal(d->in.arg, &item->id))
        return;
    if (d->in.code.k != 0) {
        const struct shard_state shard = shard_state_of(item);
        if (!shard.was_deleted && RULE(there_below_prepared))
            report_note_stable(d, report, shard.committed, item->id.image);
        if (shard_is_held(d, &shard))
            return;
    }
    report_note_stable(d, report, item->version, item->id.image);
}

void decision_begin(struct decision *d, const struct decision_input *in)
{
    struct osd_listed item;

    check(d->objects.count == 0 && in->members[in->self].is_participant);
    d->in = *in;
    d->participants = d->lapsed = 0;
    d->stable = 0;
    d->lapsed_shards = in->lapsed_shards;
    d->list_above = in->list_above;
    for (uint32_t i = 0; i < in->members_count; i++) {
        if (!in->members[i].is_participant)
            continue;
        d->participants |= 1u << i;
        if (in->members[i].report.stable > d->stable)
            d->stable = in->members[i].report.stable;
    }
    for (uint32_t i = 0; i < in->members_count; i++) {
        struct decision_member *member = &d->in.members[i];
        for (size_t at = 0; decision_has(d, i) && osd_listed_next(member->list, &at, &item);)
            report_note_item(d, &member->report, &item);
    }
}

/* ---- The second pass: the objects that may differ ---- */

static void object_add_dedup(struct decision_object *object, const struct store_dedup *dedup)
{
    for (uint32_t i = 0; i < object->dedups_count; i++) {
        if (object->dedups[i].client == dedup->client && object->dedups[i].seq == dedup->seq)
            return;
    }
    if (object->dedups_count == OSD_DEDUPS_MAX)
        return;
    object->dedups = mem_realloc(object->dedups, (object->dedups_count + 1) * sizeof(*dedup));
    object->dedups[object->dedups_count++] = *dedup;
}

static void enter_item(struct decision *d, uint32_t member, const struct osd_listed *item)
{
    struct decision_object *object = decision_object(d, &item->id);

    object->versions[member] = item->version;
    if (object->shards != NULL)
        object->shards->states[decision_position(d, member)] = shard_state_of(item);
    if (item->version > object->newest && (object->newest == 0 || RULE(newest_wins))) {
        object->newest = item->version;
        object->is_deleted = item->is_deleted;
    }
    for (uint32_t i = 0; i < item->dedups_count; i++) {
        const struct store_dedup dedup = osd_listed_dedup(item, i);
        if (dedup.version <= d->stable)
            continue;
        object->dedups_listed[member]++;
        object_add_dedup(object, &dedup);
    }
}

/* All participants have the same version of a live object in an equal lane, but only those with
 * dedup records of it have listed it. */
static void enter_unlisted(struct decision *d, struct decision_object *object)
{
    if (object->newest <= d->stable || object->is_deleted ||
        !d->in.lane_is_equal(d->in.arg, &object->by_id.id))
        return;
    for (uint32_t i = 0; i < d->in.members_count; i++) {
        if (!decision_has(d, i) || object->versions[i] != 0 || MUTANT(equal_lane_lacks_unlisted))
            continue;
        MARK(object_of_an_equal_lane_is_listed_by_some);
        enter_item(d, i, &(struct osd_listed){.id = object->by_id.id, .version = object->newest});
    }
}

/* The lists may have millions of objects that are the same everywhere, and those get no entry. */
static void find_agreement(const struct decision *d, struct osd_agreement *agreement)
{
    const uint64_t above = d->stable < d->in.held_above ? d->stable : d->in.held_above;
    size_t longest = 0;

    for (uint32_t i = 0; i < d->in.members_count; i++) {
        if (decision_has(d, i) && d->in.members[i].list.len > longest)
            longest = d->in.members[i].list.len;
    }
    osd_agreement_init(agreement, longest);
    for (uint32_t i = 0; i < d->in.members_count; i++) {
        if (decision_has(d, i))
            osd_agreement_add(agreement, d->in.members[i].list, above);
    }
}

void decision_enter_objects(struct decision *d, bool with_stable)
{
    struct osd_agreement agreement;
    struct osd_listed item;

    find_agreement(d, &agreement);
    for (uint32_t i = 0; i < d->in.members_count; i++) {
        struct decision_member *member = &d->in.members[i];
        for (size_t at = 0; decision_has(d, i) && osd_listed_next(member->list, &at, &item);) {
            if (!osd_agreement_holds(&agreement, &item.id) ||
                (with_stable && item.version <= d->stable))
                enter_item(d, i, &item);
        }
        member->list = (struct slice){NULL, 0};
    }
    osd_agreement_deinit(&agreement);
    list_for_each (pos, &d->rest)
        enter_unlisted(d, container_of(pos, struct decision_object, link));
}

void decision_choose_actions(struct decision *d,
                             enum object_action (*choose)(struct decision *d,
                                                          struct decision_object *object))
{
    for (struct list *pos = d->rest.next, *next; pos != &d->rest; pos = next) {
        struct decision_object *object = container_of(pos, struct decision_object, link);
        next = pos->next;
        object->action = MUTANT(no_reconcile) ? OBJECT_KEEP : choose(d, object);
        if (object->action != OBJECT_KEEP) {
            list_remove(&object->link);
            list_push(&d->todo, &object->link);
        }
    }
}

/* ---- Invariants ---- */

static void check_object(const struct decision *d, const struct decision_object *object)
{
    const struct shard_object *shards = object->shards;

    /* I5: only participants count. R6c: the newest of their versions wins. */
    for (uint32_t i = 0; i < d->in.members_count; i++) {
        check(decision_has(d, i) || (object->versions[i] == 0 && object->dedups_listed[i] == 0));
        check(object->versions[i] <= object->newest || !RULE(newest_wins));
    }
    check((shards != NULL) == (d->in.code.k != 0));
    if (object->action != OBJECT_ROLL_FORWARD && object->action != OBJECT_ROLL_BACK)
        return;
    check(shards != NULL && (shards->having & shards->lacking) == 0);
    check(((shards->having | shards->lacking) & ~shards->participants) == 0);
    /* E9: no deletion and nothing committed is undone, and a version needs k shards to go forward. */
    check(!shards->newest.is_deleted && shards->newest.committed != shards->newest.version);
    check(object->action == OBJECT_ROLL_BACK || MUTANT(newest_of_anybody) ||
          (uint32_t)__builtin_popcount(shards->having) >= d->in.code.k);
}

static size_t check_objects(const struct decision *d, const struct list *objects)
{
    size_t count = 0;

    list_for_each (pos, objects) {
        const struct decision_object *object = container_of(pos, struct decision_object, link);
        check(objects != &d->todo || object->action != OBJECT_KEEP);
        check_object(d, object);
        count++;
    }
    return count;
}

void decision_check(const struct decision *d)
{
    check(decision_has(d, d->in.self) && (d->lapsed & ~d->participants) == 0);
    for (uint32_t i = 0; i < d->in.members_count; i++)
        check(!decision_has(d, i) || d->in.members[i].report.stable <= d->stable);
    check(check_objects(d, &d->todo) + check_objects(d, &d->rest) == d->objects.count);
    switch (d->outcome) {
    case DECISION_RECONCILE:
        check(d->lapsed == 0);
        break;
    case DECISION_RECONCILE_WITH_LOSS:
        check(d->lapsed != 0 && !d->in.can_wait);
        break;
    case DECISION_RETRY:
        break;
    case DECISION_LIST_DEEPER: /* so the rounds end */
        check(d->list_above < d->in.list_above);
        break;
    case DECISION_EXPEL: /* somebody remains, and no image's deletion can explain the evidence */
        check((d->lapsed >> d->expelled & 1) != 0);
        check(decision_count(d) > 1 && !d->in.map_is_behind);
        break;
    case DECISION_WAIT:
        check(d->lapsed != 0 && d->in.can_wait);
        break;
    case DECISION_STEP_DOWN:
        check(d->lapsed == d->participants && d->in.members_count > 1);
        break;
    }
}
