/*
 * Properties of an activation's decision (osd/peering/decision.h), in histories drawn from seeds.
 *
 * A history is a sequence of writes, of which the model knows which members have each, and which were
 * acknowledged. At most one member is faulty: its disk has reverted, or its start has dropped a write.
 * The lists are made from the history, and the decision is judged by the history alone.
 */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/prng.h"
#include "osd/peering/decision.h"
#include "osd/peering/shards.h"
#include "osd/version.h"
#include "osd/wire.h"

enum { SEEDS = 4000, IMAGE = 7, EPOCH = 3, OBJECTS = 5, WRITES_MAX = 16, MEMBERS_MAX = 6 };
enum { ITEM_MAX = WIRE_LIST_ITEM + WIRE_LIST_PREPARED + WIRE_DEDUP_SIZE * WRITES_MAX };
enum fault { NO_FAULT, REVERTED, DROPPED, FAULTS };

/* ---- Histories. Write w has the version (EPOCH, w), and 0 stands for none. ---- */

struct write {
    uint32_t object;
    bool deletes, is_acked;
    uint32_t holders; /* a bit for each member */
};

struct history {
    uint64_t seed;
    struct prng prng;
    struct code code;
    uint32_t members_count, writes_count;
    struct write writes[1 + WRITES_MAX];
    uint32_t stable[MEMBERS_MAX];    /* the W that each member reports */
    uint32_t committed[MEMBERS_MAX]; /* the W that it has acted on, and may have forgotten */
    bool logs_stable;
    uint32_t faulty, dropped; /* a bit for the member; the write that it has reported */
    uint32_t set, participants;
};

#define expect(h, condition)                                                      \
    do {                                                                          \
        if (!(condition))                                                         \
            fail_msg("seed %llu: %s", (unsigned long long)(h)->seed, #condition); \
    } while (0)

static uint32_t count_of(uint32_t bits)
{
    return (uint32_t)__builtin_popcount(bits);
}

static bool has(uint32_t bits, uint32_t member)
{
    return (bits >> member & 1) != 0;
}

static uint32_t draw(struct history *h, uint32_t limit)
{
    return (uint32_t)prng_below(&h->prng, limit);
}

static uint64_t version_of(uint32_t w)
{
    return w != 0 ? osd_version(EPOCH, w) : 0;
}

/* The object's last write before `end` that one of these members has. */
static uint32_t last_write(const struct history *h, uint32_t members, uint32_t object, uint32_t end)
{
    uint32_t w = end - 1;

    while (w > 0 && (h->writes[w].object != object || (h->writes[w].holders & members) == 0))
        w--;
    return w;
}

static uint32_t newest_write(const struct history *h, uint32_t members, uint32_t object)
{
    return last_write(h, members, object, h->writes_count + 1);
}

static uint32_t newest_acked(const struct history *h, uint32_t object)
{
    uint32_t w = h->writes_count;

    while (w > 0 && (h->writes[w].object != object || !h->writes[w].is_acked))
        w--;
    return w;
}

/* Replicas apply an object's writes in order. Shards get one only when all have the one before. */
static void draw_writes(struct history *h)
{
    uint32_t stable = 0;

    for (uint32_t tries = draw(h, WRITES_MAX + 1); tries > 0; tries--) {
        const uint32_t object = draw(h, OBJECTS), before = newest_write(h, h->set, object);
        uint32_t holders = before != 0 ? h->writes[before].holders : h->set;
        if (h->code.k != 0 && holders != h->set)
            continue;
        if (tries <= 5 && draw(h, 2) == 0)
            holders &= draw(h, h->set + 1);
        if (holders == 0)
            continue;
        h->writes[++h->writes_count] = (struct write){
            .object = object,
            .deletes = before != 0 && !h->writes[before].deletes && draw(h, 5) == 0,
            .is_acked = holders == h->set,
            .holders = holders,
        };
        if (holders == h->set && stable + 1 == h->writes_count)
            stable++;
    }
    for (uint32_t m = 0; m < h->members_count; m++) {
        h->committed[m] = draw(h, stable + 1);
        h->stable[m] = draw(h, 4) == 0 ? 0 : h->committed[m];
    }
}

static void draw_fault(struct history *h, enum fault fault)
{
    const uint32_t m = draw(h, h->members_count);
    uint32_t first = 1 + draw(h, h->writes_count + 1); /* that it loses */

    if (fault == DROPPED)
        first = h->dropped = newest_write(h, 1u << m, draw(h, OBJECTS));
    if (fault == NO_FAULT || first == 0)
        return;
    for (uint32_t w = first; w <= (fault == DROPPED ? first : h->writes_count); w++) {
        h->writes[w].holders &= ~(1u << m);
        if (fault == DROPPED || h->writes[w].is_acked) /* or it might never have got the write */
            h->faulty = 1u << m;
    }
    h->committed[m] = h->committed[m] < first ? h->committed[m] : first - 1;
    h->stable[m] = h->stable[m] < first ? h->stable[m] : first - 1;
}

/* Enough members take part to activate, and one of them is sound. */
static struct history draw_history(uint64_t seed, bool is_ec, enum fault fault)
{
    struct history h = {.seed = seed};

    prng_init(&h.prng, seed);
    if (is_ec) {
        h.code.k = 2 + draw(&h, 3);
        h.code.n = h.code.k + 1 + draw(&h, 2);
    }
    h.members_count = is_ec ? h.code.n : 2 + draw(&h, 4);
    h.set = (1u << h.members_count) - 1;
    h.logs_stable = draw(&h, 2) == 0;
    draw_writes(&h);
    draw_fault(&h, fault);
    do {
        h.participants = draw(&h, h.set + 1);
        h.participants |= draw(&h, h.set + 1);
    } while (count_of(h.participants) < h.code.k || (h.participants & ~h.faulty) == 0);
    return h;
}

/* ---- What the members list. Member m is OSD m + 1, and has position m. ---- */

static size_t list_object(const struct history *h, uint32_t m, uint32_t object, uint64_t above,
                          struct member_report *report, uint8_t *out)
{
    const uint32_t w = newest_write(h, 1u << m, object),
                   before = last_write(h, 1u << m, object, w + !w);
    struct store_dedup dedups[WRITES_MAX];
    struct osd_listed item = {
        .id = {IMAGE, object}, .version = version_of(w), .is_deleted = h->writes[w].deletes};

    if (item.version <= above) {
        if (item.version > report->newest)
            report->newest = report->newest_stable = item.version;
        return 0;
    }
    if (h->code.k != 0 && w > h->committed[m]) {
        item.is_prepared = true;
        item.committed = version_of(before);
        item.was_deleted = before == 0 || h->writes[before].deletes;
        item.rows = (struct code_rows){0, 1};
    }
    for (uint32_t i = w; version_of(i) > above; i = last_write(h, 1u << m, object, i))
        dedups[item.dedups_count++] =
            (struct store_dedup){.client = 1, .seq = i, .version = version_of(i)};
    osd_listed_encode(item, dedups, out);
    return osd_listed_size(&item);
}

static bool image_is_gone(const void *arg, uint64_t image)
{
    (void)arg;
    return image != IMAGE;
}

static bool version_is_held(const void *arg, uint64_t version)
{
    (void)arg;
    (void)version;
    return false;
}

static bool lane_is_equal(const void *arg, const struct store_id *id)
{
    (void)arg;
    (void)id;
    return false;
}

struct round {
    struct decision d;
    struct map_pg view;
    uint8_t lists[MEMBERS_MAX][OBJECTS * ITEM_MAX];
};

static void add_member(struct history *h, struct round *r, struct decision_input *in, uint32_t m)
{
    const uint32_t index = in->members_count++, first = draw(h, OBJECTS);
    const uint64_t stable = osd_version(EPOCH, h->stable[m]);
    struct decision_member *member = &in->members[index];
    size_t len = 0;

    *member = (struct decision_member){
        .osd = m + 1,
        .is_participant = has(h->participants, m),
        .report = {.stable = stable, .newest_stable_image = IMAGE, .logs_stable = h->logs_stable},
    };
    for (uint32_t i = 0; i < OBJECTS; i++)
        len += list_object(h, m, (first + i) % OBJECTS,
                           stable < in->list_above ? stable : in->list_above, &member->report,
                           r->lists[m] + len);
    member->list = (struct slice){r->lists[m], len};
    if (has(h->faulty, m) && h->dropped != 0)
        r->view.stale[r->view.stale_count++] =
            (struct map_stale){m + 1, version_of(h->dropped) - 1};
    if (has(h->participants & ~h->faulty, m))
        in->self = index;
}

/* The members and their lists come in a random order. Absent members list too, which must not count. */
static void decide_once(struct history *h, struct round *r, uint64_t list_above)
{
    struct decision_input in = {
        .view = &r->view,
        .code = h->code,
        .replicas = h->members_count,
        .held_above = UINT64_MAX,
        .can_wait = h->participants != h->set,
        .list_above = list_above,
        .image_is_gone = image_is_gone,
        .version_is_held = version_is_held,
        .lane_is_equal = lane_is_equal,
    };

    r->view = (struct map_pg){.activated = EPOCH, .holders_count = (uint8_t)h->code.n};
    for (uint32_t p = 0; p < h->code.n; p++)
        r->view.holders[p] = p + 1;
    for (uint32_t left = h->set; left != 0;) {
        const uint32_t m = draw(h, h->members_count);
        if (has(left, m))
            add_member(h, r, &in, m);
        left &= ~(1u << m);
    }
    decision_init(&r->d);
    if (h->code.k != 0)
        decide_shards(&r->d, &in);
    else
        decide_replicas(&r->d, &in);
}

/* Lists deeper if the decision asks for that. The caller ends with decision_deinit(). */
static void decide(struct history *h, struct round *r)
{
    decide_once(h, r, UINT64_MAX);
    if (r->d.outcome == DECISION_LIST_DEEPER) {
        decision_deinit(&r->d);
        decide_once(h, r, r->d.list_above);
    }
    expect(h, r->d.outcome != DECISION_LIST_DEEPER && r->d.outcome != DECISION_RETRY);
}

/* Also removes whoever it expels, and decides again. */
static void decide_and_expel(struct history *h, struct round *r)
{
    for (decide(h, r); r->d.outcome == DECISION_EXPEL; decide(h, r)) {
        const uint32_t bit = 1u << (r->d.in.members[r->d.expelled].osd - 1);
        h->set &= ~bit;
        h->participants &= ~bit;
        expect(h, (h->participants & ~h->faulty) != 0 && count_of(h->participants) >= h->code.k);
        decision_deinit(&r->d);
    }
}

/* Turns a set of the decision's indexes into a set of the model's members. */
static uint32_t members_of(const struct decision *d, uint32_t indexes)
{
    uint32_t members = 0;

    for (uint32_t i = 0; i < d->in.members_count; i++)
        members |= (uint32_t)has(indexes, i) << (d->in.members[i].osd - 1);
    return members;
}

static const struct decision_object *object_of(struct decision *d, uint32_t object)
{
    return decision_object(d, &(struct store_id){IMAGE, object});
}

/* ---- Carrying the actions out ---- */

/* Returns the write that each participant ends with, by member. */
static void apply_action(const struct history *h, struct decision *d, uint32_t object,
                         uint32_t result[MEMBERS_MAX])
{
    const struct decision_object *o = object_of(d, object);

    for (uint32_t i = 0; i < d->in.members_count; i++) {
        const uint32_t m = d->in.members[i].osd - 1;
        result[m] = newest_write(h, 1u << m, object);
        if (!decision_has(d, i))
            continue;
        if (o->action == OBJECT_COPY && decision_lacks(d, o, i))
            result[m] = newest_write(h, members_of(d, 1u << decision_source(d, o)), object);
        if (o->action == OBJECT_ROLL_FORWARD && has(o->shards->lacking, m))
            result[m] = newest_write(h, o->shards->having, object);
        if (o->action == OBJECT_ROLL_BACK && has(o->shards->having, m))
            result[m] = last_write(h, 1u << m, object, result[m]);
    }
}

/* A known limit (osd/README.md): below a version that rolls back, a lost deletion is left to scrub. */
static bool hides_deletion(const struct history *h, struct decision *d, uint32_t object)
{
    const struct write *acked = &h->writes[newest_acked(h, object)];

    return object_of(d, object)->action == OBJECT_ROLL_BACK && acked->deletes &&
           (acked->holders & h->faulty) == 0;
}

/* The participants end with the same version, which is not older than the last acknowledged write, and
 * which there were enough shards to read. */
static void expect_nothing_lost(const struct history *h, struct decision *d)
{
    for (uint32_t object = 0; object < OBJECTS; object++) {
        const uint32_t members = h->participants & ~(hides_deletion(h, d, object) ? h->faulty : 0);
        uint32_t result[MEMBERS_MAX] = {0};
        apply_action(h, d, object, result);
        const uint32_t w = result[__builtin_ctz(members)];
        for (uint32_t m = 0; m < h->members_count; m++)
            expect(h, !has(members, m) || result[m] == w);
        expect(h, w >= newest_acked(h, object));
        expect(h, w == 0 || h->writes[w].deletes ||
                      count_of(h->writes[w].holders & h->participants) >= h->code.k);
    }
}

static bool has_rollback_in_doubt(struct decision *d)
{
    for (uint32_t object = 0; object < OBJECTS; object++) {
        if (shards_rollback_risk(d, object_of(d, object)) == ROLLBACK_IN_DOUBT)
            return true;
    }
    return false;
}

static uint32_t highest_stable(const struct history *h)
{
    uint32_t stable = 0;

    for (uint32_t m = 0; m < h->members_count; m++) {
        if (has(h->participants, m) && h->stable[m] > stable)
            stable = h->stable[m];
    }
    return stable;
}

/* ---- Properties ---- */

static void replicas_lose_no_acknowledged_write(void **state)
{
    uint32_t copies = 0;
    struct round r;

    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct history h = draw_history(seed, false, (enum fault)(seed % FAULTS));
        decide_and_expel(&h, &r);
        expect(&h, r.d.outcome == DECISION_RECONCILE);
        expect_nothing_lost(&h, &r.d);
        copies += !list_empty(&r.d.todo);
        decision_deinit(&r.d);
    }
    assert_true(copies > SEEDS / 10);
}

/* A retry must find its dedup record on whichever member is the primary then. */
static void replicas_get_just_the_writes_and_dedup_records_that_they_lack(void **state)
{
    struct round r;

    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct history h = draw_history(seed, false, NO_FAULT);
        decide_and_expel(&h, &r);
        for (uint32_t object = 0; object < OBJECTS; object++) {
            const struct decision_object *o = object_of(&r.d, object);
            uint32_t lacking = 0, targets = 0, seqs = 0, copied_seqs = 0;
            for (uint32_t w = highest_stable(&h) + 1; w <= h.writes_count; w++) {
                if (h.writes[w].object != object || (h.writes[w].holders & h.participants) == 0)
                    continue;
                lacking |= h.participants & ~h.writes[w].holders;
                seqs |= 1u << w;
            }
            for (uint32_t i = 0; i < r.d.in.members_count; i++)
                targets |= (uint32_t)(decision_has(&r.d, i) && decision_lacks(&r.d, o, i)) << i;
            for (uint32_t i = 0; i < o->dedups_count; i++)
                copied_seqs |= 1u << o->dedups[i].seq;
            expect(&h, o->action == (lacking != 0 ? OBJECT_COPY : OBJECT_KEEP));
            expect(&h, members_of(&r.d, targets) == lacking);
            expect(&h, lacking == 0 || copied_seqs == seqs);
        }
        decision_deinit(&r.d);
    }
}

static void a_version_rolls_forward_from_k_shards_and_otherwise_back(void **state)
{
    uint32_t counts[OBJECT_ROLL_BACK + 1] = {0};
    struct round r;

    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct history h = draw_history(seed, true, NO_FAULT);
        decide(&h, &r);
        expect(&h, r.d.outcome == DECISION_RECONCILE && !has_rollback_in_doubt(&r.d));
        for (uint32_t object = 0; object < OBJECTS; object++) {
            const uint32_t w = newest_write(&h, h.participants, object);
            const uint32_t having = h.writes[w].holders & h.participants;
            const struct decision_object *o = object_of(&r.d, object);
            enum object_action action = OBJECT_KEEP;
            if (w != 0 && having != h.participants)
                action = h.writes[w].deletes            ? OBJECT_COPY
                         : count_of(having) >= h.code.k ? OBJECT_ROLL_FORWARD
                                                        : OBJECT_ROLL_BACK;
            expect(&h, o->action == action);
            expect(&h, action != OBJECT_ROLL_FORWARD || o->shards->request.seq == w);
            counts[action]++;
        }
        expect_nothing_lost(&h, &r.d);
        decision_deinit(&r.d);
    }
    for (size_t i = 0; i < COUNT_OF(counts); i++)
        assert_true(counts[i] > SEEDS / 50);
}

/* Among only k shards, one that has reverted without reporting it can go unnoticed (osd/README.md). */
static void shards_lose_no_acknowledged_write_without_knowing(void **state)
{
    uint32_t doubts = 0, activations = 0;
    struct round r;

    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct history h = draw_history(seed, true, seed % 2 == 0 ? REVERTED : DROPPED);
        const bool is_spare = count_of(h.participants & ~h.faulty) >= h.code.k;
        if (!is_spare && h.dropped == 0)
            continue;
        decide_and_expel(&h, &r);
        if (r.d.outcome == DECISION_RECONCILE && (is_spare || !has_rollback_in_doubt(&r.d))) {
            expect_nothing_lost(&h, &r.d);
            activations++;
        } else {
            expect(&h, !is_spare && decision_count(&r.d) == h.code.k);
            expect(&h, r.d.outcome == DECISION_RECONCILE || r.d.outcome == DECISION_WAIT);
            doubts++;
        }
        decision_deinit(&r.d);
    }
    assert_true(activations > SEEDS / 2 && doubts > SEEDS / 100);
}

/* The faulty participant has reported the loss of a write up to W. Or a sound one still has such a
 * write as an object's newest, and the faulty one has nothing as new. */
static bool fault_is_evident(const struct history *h)
{
    const uint32_t stable = highest_stable(h);
    uint32_t evidence = 0, faulty_newest = 0;

    for (uint32_t object = 0; object < OBJECTS; object++) {
        const uint32_t own = newest_write(h, h->faulty, object);
        faulty_newest = own > faulty_newest ? own : faulty_newest;
        for (uint32_t m = 0; m < h->members_count; m++) {
            const uint32_t w = newest_write(h, h->participants & 1u << m, object);
            evidence = w <= stable && w > evidence ? w : evidence;
        }
    }
    return (h->faulty & h->participants) != 0 &&
           ((h->dropped != 0 && h->dropped <= stable) || faulty_newest < evidence);
}

/* With W forgotten, a sound replica that alone has a write in flight may be taken for a revived one. */
static void an_evident_lapse_is_found_and_no_sound_member_is_accused(void **state)
{
    uint32_t found = 0;
    struct round r;

    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct history h = draw_history(seed, seed % 2 == 0, (enum fault)(seed % FAULTS));
        if (highest_stable(&h) == 0)
            continue;
        decide(&h, &r);
        const uint32_t lapsed = members_of(&r.d, r.d.lapsed);
        expect(&h, (lapsed & ~h.faulty) == 0);
        expect(&h, lapsed == h.faulty || !fault_is_evident(&h));
        if (lapsed != 0)
            expect(&h, r.d.outcome ==
                           (count_of(h.participants) > h.code.k ? DECISION_EXPEL : DECISION_WAIT));
        found += lapsed != 0;
        decision_deinit(&r.d);
    }
    assert_true(found > SEEDS / 20);
}

/* In both histories member 0 has an object's first write, member 1 lacks it, member 2 is absent, and
 * no W covers it. So even a write without a predecessor needs its second phase. */
static void only_its_commit_tells_a_lost_first_write_from_a_torn_one(void **state)
{
    struct history torn = {
        .code = {.k = 2, .n = 3},
        .members_count = 3,
        .writes_count = 1,
        .writes = {[1] = {.holders = 0x1}},
        .logs_stable = true,
        .set = 0x7,
        .participants = 0x3,
    };
    struct round r;

    (void)state;
    prng_init(&torn.prng, torn.seed);
    struct history lost = torn;
    lost.writes[1] = (struct write){.is_acked = true, .holders = 0x5};
    lost.committed[0] = 1;
    lost.faulty = 0x2;

    decide(&torn, &r);
    assert_int_equal(r.d.outcome, DECISION_RECONCILE);
    assert_int_equal(object_of(&r.d, 0)->action, OBJECT_ROLL_BACK);
    assert_false(has_rollback_in_doubt(&r.d));
    decision_deinit(&r.d);

    decide(&lost, &r);
    assert_int_equal(r.d.outcome, DECISION_WAIT);
    assert_int_equal(object_of(&r.d, 0)->action, OBJECT_KEEP);
    assert_int_equal(members_of(&r.d, r.d.lapsed), lost.faulty);
    decision_deinit(&r.d);
}

static void the_order_of_members_and_of_lists_does_not_matter(void **state)
{
    struct round a, b;

    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct history h = draw_history(seed, seed % 2 == 0, (enum fault)(seed % FAULTS));
        decide(&h, &a);
        decide(&h, &b);
        expect(&h, a.d.outcome == b.d.outcome && a.d.stable == b.d.stable);
        expect(&h, members_of(&a.d, a.d.lapsed) == members_of(&b.d, b.d.lapsed));
        for (uint32_t object = 0; a.d.outcome == DECISION_RECONCILE && object < OBJECTS; object++) {
            uint32_t result_a[MEMBERS_MAX] = {0}, result_b[MEMBERS_MAX] = {0};
            apply_action(&h, &a.d, object, result_a);
            apply_action(&h, &b.d, object, result_b);
            expect(&h, object_of(&a.d, object)->action == object_of(&b.d, object)->action);
            expect(&h, memcmp(result_a, result_b, sizeof(result_a)) == 0);
        }
        decision_deinit(&a.d);
        decision_deinit(&b.d);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(replicas_lose_no_acknowledged_write),
        cmocka_unit_test(replicas_get_just_the_writes_and_dedup_records_that_they_lack),
        cmocka_unit_test(a_version_rolls_forward_from_k_shards_and_otherwise_back),
        cmocka_unit_test(shards_lose_no_acknowledged_write_without_knowing),
        cmocka_unit_test(an_evident_lapse_is_found_and_no_sound_member_is_accused),
        cmocka_unit_test(only_its_commit_tells_a_lost_first_write_from_a_torn_one),
        cmocka_unit_test(the_order_of_members_and_of_lists_does_not_matter),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
