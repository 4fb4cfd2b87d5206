#include "osd/ec/shards.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "meta/level.h"
#include "meta/space.h"
#include "osd/listed.h"
#include "osd/recovery/session.h"
#include "osd/scrub/scrub.h"

/*
 * Activation (R6). The new primary of a PG may only serve if every acknowledged write is part of
 * what it serves, and if no other OSD can serve any more:
 *
 *   WAITING     until the last lease that this OSD granted for the PG has run out (a)
 *   ASKING      each member of S that can be reached promises the epoch, and says what its W is and
 *               what it has above W (b)
 *   COPYING     every participant gets the newest version of each object that differs, and all
 *               dedup records, on stable storage (c)
 *   JOINING     if too few of S are left, others are first brought fully up to date (e)
 *   ACTIVATING  ACTIVATE(epoch, S') is with Raft: the view tells what becomes of it (d)
 *
 * Whatever is not above the highest W that a member reports is the same on all of S for ever, and
 * is not looked at (R8). A round that fails begins again at ASKING, unless its ACTIVATE was sent:
 * then S' must not change any more, and only the view ends the wait.
 *
 * After `recover`, nobody has a W since the last activation, so the lists may have most of the PG. Once ours
 * grows long, ASKING begins again and takes three steps (R20):
 *
 *   PROBING     as usual, but the lists are empty: they fence, and tell each member's newest version
 *   MATCHING    those who would now be the participants compare their sums with ours
 *   FILTERING   they list again, without the live objects of the lanes in which all of them are equal
 *
 * What is left out counts for no member's `there`, since finding it would read every changed leaf. It is the same on all, so it
 * shows no lapse. The equal lanes hold only for these members, so no other is asked meanwhile. They hold for any of them too,
 * so one that fails lists again or is left out, as with whole lists.
 *
 * Lists are kept in memory until they are compared. So only a few PGs of an OSD have a *turn* to gather long ones.
 *
 * A coded PG needs k participants, or returners that make up for them (returns.c). Its COPYING lets
 * versions go on or back instead (settle.c).
 *
 * If the participants may lack an acknowledged write that an absent member may hold, the PG is in doubt
 * (meta/doubt.h). No round gets past that until the member is back, or is no longer in S.
 */

enum peering_state {
    PEERING_WAITING,
    PEERING_ASKING,
    PEERING_COPYING,
    PEERING_JOINING,
    PEERING_ACTIVATING,
};

enum lists_state { LISTS_WHOLE, LISTS_PROBING, LISTS_MATCHING, LISTS_FILTERING };

enum peer_state { PEER_IDLE, PEER_QUERIED, PEER_LISTING, PEER_LISTED };

enum {
    PEERING_PATIENCE_MS = 1000,  /* then those who did not answer are left out, if enough did */
    PEERING_JOIN_MS = 1500,      /* then others are brought in, if too few of S answered */
    PEERING_ROTATE_MS = 2500,    /* then somebody else shall try */
    PEERING_SPOILED_ROUNDS = 3,  /* then who does not give back what it alone has is left out */
    PEERING_DEAF_ROUNDS = 2,     /* then who answers but takes no data is not asked for a while */
    PEERING_FAILED_ROUNDS = 6,   /* then the fault may be ours */
    PEERING_JOIN_ROUNDS = 2,     /* in vain, then somebody else is rather brought in */
    PEERING_NEIGHBOUR_TURNS = 2, /* of so many rounds each */
    PEERING_GRACE_S = 10,        /* for absent shards, though those present settle the doubt */
    PEERING_RECHECK_S = 10,      /* between rounds of a PG in doubt: a read error may pass */
    PEERING_SLOWER = 4,          /* times as long as enough others took, a list is waited for */
    PEERING_AGAIN_S = 8,         /* beside a joiner, members that were silent are asked again */
    PEERING_BUSY_S = 120,        /* so long a member may be busy with the lists of other PGs */
    PEERING_LONG_PARTS = 32,   /* a list of one such part of recovery's window is worth the sums */
    PEERING_TURN_PARTS = 4,    /* a list of more than one such part needs a turn */
    PEERING_SUMS_FAILURES = 3, /* then the lists are whole */
};

struct peer {
    struct osd_peering *peering;
    uint32_t osd;
    enum peer_state state;
    uint32_t incarnation; /* that was asked */
    uint64_t stable;      /* its W */
    uint64_t newest;      /* version that it has, of anything */
    uint64_t there;       /* highest not above the highest W, tombstones too, of an image that is
                             not gone ... */
    uint64_t there_image; /* ... and whose that is */
    uint64_t revision;    /* of the map by which it has listed */
    uint64_t retry_ns;
    uint32_t chunks, chunks_most; /* of its list: so far, and in any try of this round */
    uint64_t moved_ns;            /* when it last got further than that, or had to wait its turn */
    uint32_t deaf_rounds;         /* in a row, in which a copy did not reach it, … */
    bool is_deaf;                 /* … and this one */
    bool in_flight;
    bool has_unknown; /* ranges: what it does not list may exist all the same */
    bool logs_stable, there_is_inexact;
    bool chosen;        /* a participant of this round: listed when the asking ended */
    uint32_t life_then; /* by the map; 0: it was down */
    struct store_cursor cursor;
    struct rpc_call call;
    struct osd_lane_match *match; /* NULL: it never had one */
    bool is_matched;              /* its sums count in this round */
    uint8_t body[WIRE_LIST_SIZE_MAX];
    uint8_t *answer; /* OSD_LIST_CHUNK */
    uint8_t *list;   /* its objects, as in LIST's answers, one behind the other */
    size_t list_len, list_capacity;
};

struct peer_object {
    struct osd_by_id by_id;
    struct list link;
    uint64_t newest;
    bool is_deleted; /* in that version */
    uint64_t versions[META_MEMBERS_MAX];
    uint32_t dedups[META_MEMBERS_MAX];
    bool unreadable[META_MEMBERS_MAX]; /* its device did not give it back */
    bool is_of_records;                /* … none did, and all have its version */
    uint32_t union_count;
    struct store_dedup *all;
    struct osd_case *shards; /* of a coded PG */
    enum osd_verdict verdict;
};

/* Who was to be brought in, and in how many rounds that failed. */
struct joiner_record {
    uint32_t osd, failed;
    bool is_full;
};

struct osd_peering {
    struct osd_pg *pg;
    struct list link; /* in osd.peerings_leaving, when given up with calls in flight */
    bool given_up;
    enum peering_state state;
    uint32_t epoch;
    uint64_t round; /* its number, of a coded PG */
    uint64_t asked_ns, rotate_ns;
    uint32_t pauses;     /* after which members were asked again, beside a joiner */
    uint64_t enough_ns;  /* when enough had listed in this round */
    uint64_t lists_ns;   /* since when lists grow; 0: none does */
    bool wants_more;     /* in the last round, those who had listed were too few to decide */
    uint32_t awaited;    /* absent peers that could settle a doubt, a bit for each */
    uint64_t awaited_ns; /* since when one of them has been up; 0: none is */
    uint64_t recheck_ns; /* no round before then, while all of them are down */
    uint64_t grace_ns;   /* when PEERING_GRACE_S ends; 0: it has not begun */
    bool found_doubt;    /* while settling a version in this round */
    uint64_t late_ns;    /* since when each round has waited for our map; 0: the last one has not */
    uint64_t stable;     /* the highest W of the participants */
    uint64_t below;      /* lists begin above this, if it is lower than a member's W */
    uint64_t held_above; /* versions above it may be held: in flight, though below W (E19) */
    enum lists_state lists;
    bool has_turn;
    uint32_t sums_failures;
    uint32_t lanes;           /* of the PG, with LISTS_FILTERING; otherwise 0 */
    struct store_lanes equal; /* of those */
    uint32_t peers_count;
    struct peer peers[META_MEMBERS_MAX];
    struct hash objects;
    struct list todo;
    struct list all;
    uint32_t copies;
    uint32_t joiners_count, joiners_done;
    uint32_t joiners[META_MEMBERS_MAX];
    uint32_t joiners_lives[META_MEMBERS_MAX]; /* in which they were brought up to date */
    uint32_t positions[META_MEMBERS_MAX];     /* that they get */
    struct joiner_record records[META_MEMBERS_MAX];
    bool is_read_only;      /* this round goes on below min_size: all who could join are full */
    uint32_t full_shards;   /* positions that have no space for a version, and cannot be spared */
    uint32_t failed_rounds; /* in a row, in which a copy has failed */
    bool failed;
    bool lapsed; /* a joiner has what we have lost: only one of S may have everything */
    /* 1 + index of who alone has the newest of an object, and does not give it back. */
    uint32_t spoiled;
    uint32_t spoiled_rounds; /* … in so many rounds */
    uint32_t behind;  /* positions that were found to have lost something, in whichever round */
    uint32_t revived; /* participants of this round that have an object again which was deleted */
};

/* Once ACTIVATE is proposed, only the view ends the wait. */
static const uint32_t peering_moves[] = {
    [PEERING_WAITING] = TO(PEERING_ASKING),
    [PEERING_ASKING] = TO(PEERING_ASKING) | TO(PEERING_COPYING),
    [PEERING_COPYING] = TO(PEERING_ASKING) | TO(PEERING_JOINING),
    [PEERING_JOINING] = TO(PEERING_ASKING) | TO(PEERING_ACTIVATING),
    [PEERING_ACTIVATING] = 0,
};

static void peering_move(struct osd_peering *p, enum peering_state next)
{
    check(state_may_move(peering_moves, p->state, next));
    p->state = next;
}

/* ---- What is there ---- */

static void peer_note_there(struct peer *peer, uint64_t version, uint64_t image)
{
    if (version <= peer->there || osd_image_is_gone(peer->peering->pg->osd, image))
        return;
    peer->there = version;
    peer->there_image = image;
}

/* ---- The table of what differs ---- */

static void peering_drop_objects(struct osd_peering *p)
{
    struct list *heads[] = {&p->todo, &p->all};

    for (size_t i = 0; i < COUNT_OF(heads); i++) {
        for (struct list *l = list_pop(heads[i]); l != NULL; l = list_pop(heads[i])) {
            struct peer_object *object = container_of(l, struct peer_object, link);
            hash_remove(&p->objects, &object->by_id.link);
            free(object->all);
            free(object->shards);
            free(object);
        }
    }
}

static struct peer_object *peering_object(struct osd_peering *p, const struct store_id *id)
{
    struct osd_by_id *entry = osd_by_id_find(&p->objects, id);

    if (entry != NULL)
        return container_of(entry, struct peer_object, by_id);
    struct peer_object *object = mem_zalloc(sizeof(*object));
    list_init(&object->link);
    list_push(&p->all, &object->link);
    osd_by_id_add(&p->objects, &object->by_id, id);
    return object;
}

static void object_add_dedup(struct peer_object *object, const struct store_dedup *d)
{
    for (uint32_t i = 0; i < object->union_count; i++) {
        if (object->all[i].client == d->client && object->all[i].seq == d->seq)
            return;
    }
    if (object->union_count == OSD_DEDUPS_MAX)
        return;
    object->all = mem_realloc(object->all, (object->union_count + 1) * sizeof(*object->all));
    object->all[object->union_count++] = *d;
}

static uint32_t peer_position(const struct peer *peer)
{
    return map_pg_position(&peer->peering->pg->view, peer->osd);
}

static struct osd_seen shard_seen(const struct osd_listed *l)
{
    struct osd_seen seen = {.version = l->version, .is_deleted = l->is_deleted};

    seen.committed = seen.version;
    seen.was_deleted = seen.is_deleted;
    if (l->is_prepared) {
        seen.committed = l->committed;
        seen.was_deleted = l->was_deleted;
        seen.makes_holes = l->makes_holes;
        seen.rows.first = l->rows.first % CODE_ROWS_MAX;
        seen.rows.count = l->rows.count % (CODE_ROWS_MAX - seen.rows.first + 1);
    }
    return seen;
}

static struct slice peer_list(const struct peer *peer)
{
    return (struct slice){peer->list, peer->list_len};
}

static bool peering_holds(const struct osd_peering *p, const struct osd_seen *seen)
{
    return seen->version > p->held_above && seen->version != seen->committed && !seen->is_deleted &&
           osd_missed_witnesses(p->pg->osd, p->pg->id, seen->version) != 0;
}

/* The live objects of such a lane are the same on all, and some participants may not list them. */
static bool peering_finds_equal(const struct osd_peering *p, const struct store_id *id)
{
    return p->lists == LISTS_FILTERING &&
           store_lanes_hold(p->pg->osd->store, p->pg->id, &p->equal, id);
}

/* How far it has come. */
static void peer_read_list(struct peer *peer)
{
    const struct osd_peering *p = peer->peering;
    const uint64_t graves = osd_pg_graves(p->pg);
    struct osd_listed l;
    size_t at = 0;

    while (osd_listed_next(peer_list(peer), &at, &l)) {
        const bool is_grave = l.is_deleted && l.version <= p->stable && l.version < graves;
        bool is_held = false;
        if (l.version > peer->newest)
            peer->newest = l.version;
        if (!l.is_deleted && peering_finds_equal(p, &l.id))
            continue;
        if (p->pg->code.k != 0 && !is_grave) {
            const struct osd_seen seen = shard_seen(&l);
            is_held = peering_holds(p, &seen);
            if (seen.committed <= p->stable && !seen.was_deleted && RULE(there_below_prepared))
                peer_note_there(peer, seen.committed, l.id.image);
        }
        if (l.version <= p->stable && !is_grave && !is_held)
            peer_note_there(peer, l.version, l.id.image);
    }
}

static void peering_enter(struct osd_peering *p, uint32_t index, const struct osd_listed *l)
{
    struct peer_object *object = peering_object(p, &l->id);

    object->versions[index] = l->version;
    if (p->pg->code.k != 0) {
        if (object->shards == NULL)
            object->shards = mem_zalloc(sizeof(*object->shards));
        object->shards->seen[peer_position(&p->peers[index])] = shard_seen(l);
    }
    if (l->version > object->newest && (object->newest == 0 || RULE(newest_wins))) {
        object->newest = l->version;
        object->is_deleted = l->is_deleted;
    }
    for (uint32_t i = 0; i < l->dedups_count; i++) {
        const struct store_dedup dedup = osd_listed_dedup(l, i);
        if (dedup.version <= p->stable)
            continue;
        object->dedups[index]++;
        object_add_dedup(object, &dedup);
    }
}

static const struct peer *peering_alone_ahead(const struct osd_peering *p, uint64_t *next);

/* Only what may differ, or may be a leftover (peering_bars_leftovers()). */
static void peering_enter_lists(struct osd_peering *p, const struct osd_agreement *agreement)
{
    struct osd_listed l;
    uint64_t next;
    const bool wants_stable = peering_alone_ahead(p, &next) != NULL;

    for (uint32_t i = 0; i < p->peers_count; i++) {
        const struct peer *peer = &p->peers[i];
        for (size_t at = 0; peer->chosen && osd_listed_next(peer_list(peer), &at, &l);) {
            if (!osd_agreement_holds(agreement, &l.id) || (wants_stable && l.version <= p->stable))
                peering_enter(p, i, &l);
        }
    }
}

/* A live object of an equal lane was listed only by those who have dedup records of it. All have that version. */
static void peering_enter_unlisted(struct osd_peering *p, struct peer_object *object)
{
    if (object->newest <= p->stable || object->is_deleted ||
        !peering_finds_equal(p, &object->by_id.id))
        return;
    for (uint32_t i = 0; i < p->peers_count; i++) {
        if (!p->peers[i].chosen || object->versions[i] != 0 || MUTANT(equal_lane_lacks_unlisted))
            continue;
        MARK(object_of_an_equal_lane_is_listed_by_some);
        peering_enter(p, i,
                      &(struct osd_listed){.id = object->by_id.id, .version = object->newest});
    }
}

static bool object_lacks(const struct peer_object *object, uint64_t stable, uint32_t index)
{
    if (object->newest > stable && object->versions[index] != object->newest)
        return true;
    return object->dedups[index] < object->union_count;
}

static uint32_t peering_positions(const struct osd_peering *p)
{
    uint32_t positions = 0;

    for (const struct peer *peer = p->peers; peer < p->peers + p->peers_count; peer++)
        positions |= (uint32_t)peer->chosen << peer_position(peer);
    return positions;
}

/* The positions of the participants that may have objects which they do not list. */
static uint32_t peering_unsure(const struct osd_peering *p)
{
    uint32_t unsure = 0;

    for (const struct peer *peer = p->peers; peer < p->peers + p->peers_count; peer++)
        unsure |= (uint32_t)peer->has_unknown << peer_position(peer);
    return unsure;
}

static enum osd_verdict peering_judge(struct osd_peering *p, struct peer_object *object)
{
    struct osd_case *c = object->shards;

    if (osd_image_is_gone(p->pg->osd, object->by_id.id.image))
        return OSD_SETTLED;
    c->id = object->by_id.id;
    c->behind = p->behind;
    c->parts = peering_positions(p);
    const enum osd_verdict verdict = osd_settle_judge(&p->pg->code, c, p->stable);
    if (c->newest.version <= p->stable && peering_holds(p, &c->newest) &&
        (c->lacking & ~peering_unsure(p)) != 0) {
        MARK(held_version_goes_back);
        return OSD_GOES_BACK;
    }
    for (uint32_t i = 0; i < object->union_count; i++) {
        if (object->all[i].version == c->newest.version)
            c->request = object->all[i];
    }
    p->behind |= c->behind;
    if (verdict == OSD_GOES_ON && (c->lacking & p->full_shards) != 0 &&
        !osd_settle_may_be_acked(p->pg, c)) {
        MARK(version_without_space_goes_back);
        return OSD_GOES_BACK;
    }
    return verdict;
}

/* So many shards agree that nothing could be read without them. */
static bool peering_shards_outvote(const struct osd_peering *p, uint32_t count)
{
    const uint32_t k = p->pg->code.k;

    return count >= k && p->peers_count - count < k;
}

/* Of a shard only what is committed was surely on all of S. */
static bool object_counts_at(const struct osd_peering *p, const struct peer_object *object,
                             uint32_t index)
{
    if (object->shards == NULL)
        return object->versions[index] > p->stable;
    const struct osd_seen *seen = &object->shards->seen[peer_position(&p->peers[index])];
    return seen->committed > p->stable && !seen->was_deleted;
}

/* A W from a log covers only the tombstones that its own disk has trimmed (stable.c). */
static bool peering_may_have_forgotten(const struct osd_peering *p)
{
    const uint64_t activated = osd_version(p->pg->view.activated, 0);
    bool one_has_none = false;

    for (const struct peer *peer = p->peers; peer < p->peers + p->peers_count; peer++) {
        if (peer->chosen && peer->stable > activated && !peer->logs_stable)
            return false;
        one_has_none =
            one_has_none || (peer->chosen && peer->stable <= activated && !peer->logs_stable);
    }
    return one_has_none || p->stable <= activated;
}

/*
 * If all have forgotten W, an object that the others have deleted and trimmed looks like the newest thing on a disk that
 * was put back. But then they have something newer than all that this disk has. Else it was in flight, and is missed by
 * nobody; still, one copy accuses no two. Shards may also outvote it.
 * Returns a bit for each participant that has it so.
 */
static uint32_t object_find_revived(const struct osd_peering *p, const struct peer_object *object)
{
    const uint32_t k = p->pg->code.k;
    uint32_t having = 0, without = 0;
    uint64_t newest_having = 0, newest_without = 0;

    if (object->is_deleted || osd_image_is_gone(p->pg->osd, object->by_id.id.image))
        return 0;
    for (uint32_t i = 0; i < p->peers_count; i++) {
        const struct peer *peer = &p->peers[i];
        if (!peer->chosen || (peer->has_unknown && object->versions[i] == 0))
            continue;
        if (object->versions[i] == 0) {
            without++;
            if (osd_pg_stale_of(p->pg, peer->osd) == 0 && peer->newest > newest_without)
                newest_without = peer->newest; /* who is in doubt may have dropped it */
        } else if (object_counts_at(p, object, i)) {
            having |= 1u << i;
            newest_having = peer->newest > newest_having ? peer->newest : newest_having;
        } else {
            return 0;
        }
    }
    const bool is_outvoted = k != 0 && peering_shards_outvote(p, without);
    const bool is_outdated = peering_may_have_forgotten(p) && newest_without > newest_having &&
                             (k != 0 || (uint32_t)__builtin_popcount(having) <= without);
    return (is_outdated || is_outvoted) && RULE(revival_check) ? having : 0;
}

static bool object_differs(struct osd_peering *p, struct peer_object *object)
{
    const uint32_t revived = object_find_revived(p, object);
    bool differs = false;

    if (revived != 0) {
        MARK(participant_has_what_was_deleted);
        p->revived |= revived;
        for (uint32_t i = 0; object->shards != NULL && i < p->peers_count; i++)
            p->behind |= (revived >> i & 1) << peer_position(&p->peers[i]);
        return false;
    }
    if (object->shards != NULL) {
        object->verdict = peering_judge(p, object);
        return object->verdict != OSD_SETTLED;
    }
    for (uint32_t i = 0; i < p->peers_count; i++)
        differs = differs || (p->peers[i].chosen && object_lacks(object, p->stable, i));
    return differs;
}

static void peer_drop_list(struct peer *peer)
{
    free(peer->list);
    peer->list = NULL;
    peer->list_len = peer->list_capacity = 0;
}

static void peering_build(struct osd_peering *p)
{
    struct osd_agreement agreement;
    size_t longest = 0;

    p->stable = 0;
    p->revived = 0;
    for (uint32_t i = 0; i < p->peers_count; i++) {
        p->peers[i].chosen = p->peers[i].state == PEER_LISTED;
        p->peers[i].life_then = osd_incarnation_of(p->pg->osd, p->peers[i].osd);
        if (p->peers[i].chosen && p->peers[i].stable > p->stable)
            p->stable = p->peers[i].stable;
    }
    for (uint32_t i = 0; i < p->peers_count; i++) {
        if (p->peers[i].chosen)
            peer_read_list(&p->peers[i]);
        longest = p->peers[i].list_len > longest ? p->peers[i].list_len : longest;
    }
    osd_agreement_init(&agreement, longest);
    for (uint32_t i = 0; i < p->peers_count; i++) {
        if (p->peers[i].chosen)
            osd_agreement_add(&agreement, peer_list(&p->peers[i]),
                              p->stable < p->held_above ? p->stable : p->held_above);
    }
    peering_enter_lists(p, &agreement);
    osd_agreement_deinit(&agreement);
    for (uint32_t i = 0; i < p->peers_count; i++)
        peer_drop_list(&p->peers[i]);
    for (struct list *pos = p->all.next, *next; pos != &p->all; pos = next) {
        struct peer_object *object = container_of(pos, struct peer_object, link);
        next = pos->next;
        peering_enter_unlisted(p, object);
        if (!MUTANT(no_reconcile) && object_differs(p, object)) {
            list_remove(&object->link);
            list_push(&p->todo, &object->link);
        }
    }
}

/* ---- Asking ---- */

static void peer_send_query(struct peer *peer);
static void peer_send_list(struct peer *peer);
static void peering_free(struct osd_peering *p);

/* Of a split, others hear a moment after us, if at all. */
static void peer_retry(struct peer *peer)
{
    const struct osd_pg *pg = peer->peering->pg;
    uint64_t ms = pg->view.split == pg->view.epoch ? 10 : 100;

    peer->state = PEER_IDLE;
    peer_drop_list(peer);
    peer->chunks = 0;
    peer->has_unknown = false;
    peer->retry_ns = loop_now(pg->osd->loop) + ms * NS_PER_MS;
}

static void peer_append(struct peer *peer, const uint8_t *p, size_t len)
{
    if (len == 0)
        return;
    if (peer->list_len + len > peer->list_capacity) {
        peer->list_capacity = 2 * (peer->list_len + len);
        peer->list = mem_realloc(peer->list, peer->list_capacity);
    }
    memcpy(peer->list + peer->list_len, p, len);
    peer->list_len += len;
}

static void peer_has_more(struct peer *peer)
{
    if (++peer->chunks <= peer->chunks_most)
        return;
    peer->chunks_most = peer->chunks;
    peer->moved_ns = loop_now(peer->peering->pg->osd->loop);
}

/* A chunk of the list came. What follows is decided in the PG's step. */
static void peer_take_chunk(struct peer *peer, struct slice answer)
{
    struct osd_list_chunk chunk;

    if (!osd_list_chunk_decode(answer, &peer->cursor, &chunk)) {
        peer_retry(peer);
        return;
    }
    peer->has_unknown = peer->has_unknown || (chunk.has_unknown && RULE(unknown_abstains));
    peer->logs_stable = chunk.logs_stable;
    peer->there_is_inexact = chunk.there_is_inexact;
    if (chunk.below > peer->newest)
        peer->newest = chunk.below;
    peer_note_there(peer, chunk.below, chunk.below_image);
    peer_append(peer, chunk.items.base, chunk.items.len);
    if (chunk.has_more)
        peer_has_more(peer);
    else
        peer->state = PEER_LISTED;
}

static void peer_take_sums(struct peer *peer, struct slice answer)
{
    const struct osd_peering *p = peer->peering;

    if (p->lists == LISTS_MATCHING && osd_match_take(peer->match, p->pg, answer))
        peer->moved_ns = loop_now(p->pg->osd->loop);
    else
        peer_retry(peer);
}

static void peer_on_answer(struct rpc_call *call)
{
    struct peer *peer = container_of(call, struct peer, call);
    struct osd_peering *p = peer->peering;
    struct wire_query_reply reply;

    peer->in_flight = false;
    if (p->given_up) {
        MARK(answer_to_an_activation_given_up);
        peering_free(p);
        return;
    }
    /* Of many lists at once, or long ones; it goes on where it was. */
    const bool is_lost = call->status == -ETIMEDOUT || call->status == -EPIPE;
    if (call->status == -EBUSY || (is_lost && peer->chunks > 0)) {
        const uint64_t now = loop_now(p->pg->osd->loop);
        peer->retry_ns = now + 10 * NS_PER_MS;
        if (call->status == -EBUSY && now < p->asked_ns + PEERING_BUSY_S * NS_PER_S)
            peer->moved_ns = now;
    } else if (call->status != 0 || !osd_pg_knows_split(p->pg, call)) {
        peer_retry(peer);
    } else if (call->kind == WIRE_SUMS) {
        peer_take_sums(peer, call->reply_body);
    } else if (peer->state == PEER_QUERIED && wire_query_reply_decode(call->reply_body, &reply)) {
        peer->stable = reply.stable;
        peer->state = PEER_LISTING;
        peer->cursor = (struct store_cursor){.pg = p->pg->id};
    } else if (peer->state == PEER_LISTING) {
        peer->revision = call->reply_revision;
        peer_take_chunk(peer, call->reply_body);
    } else {
        peer_retry(peer);
    }
    osd_pg_wake(p->pg);
}

static void peer_call(struct peer *peer, uint16_t kind, struct slice body)
{
    struct osd_pg *pg = peer->peering->pg;
    struct osd *o = pg->osd;

    peer->in_flight = true;
    peer->call = (struct rpc_call){
        .to = net_endpoint_make(NET_OSD, peer->osd),
        .kind = kind,
        .pg = pg->id,
        .epoch = peer->peering->epoch,
        .to_incarnation = peer->incarnation,
        .revision = pg->view_revision,
        .body = body,
        .deadline_ns = loop_now(o->loop) + NS_PER_S,
        .body_buf = peer->answer,
        .body_buf_size = OSD_LIST_CHUNK,
        .done = peer_on_answer,
    };
    rpc_call_start(o->net, &peer->call);
}

static void peer_send_query(struct peer *peer)
{
    peer->state = PEER_QUERIED;
    peer->list_len = 0;
    peer->newest = peer->there = 0;
    peer->incarnation = osd_incarnation_of(peer->peering->pg->osd, peer->osd);
    const struct wire_query m = {.round = peer->peering->round};
    peer_call(peer, WIRE_QUERY, wire_query_encode(m, peer->body));
}

static uint64_t peer_lists_above(const struct peer *peer)
{
    if (peer->peering->lists == LISTS_PROBING)
        return UINT64_MAX - 1;
    return peer->stable < peer->peering->below ? peer->stable : peer->peering->below;
}

static void peer_send_list(struct peer *peer)
{
    const struct osd_peering *p = peer->peering;
    struct osd_list_question q = osd_list_question_at(&peer->cursor, peer_lists_above(peer));

    q.number = p->round != 0 ? p->round : osd_pg_push_number(p->pg);
    osd_list_question_skip(&q, p->lanes, &p->equal);
    peer_call(peer, WIRE_LIST, osd_list_question_encode(&q, peer->body));
}

/* Our own part, once nothing of the PG is on its way to our device; a chunk a turn, as others give
 * theirs. */
static void peer_list_self(struct peer *peer)
{
    struct osd_pg *pg = peer->peering->pg;
    bool more;

    if (peer->state != PEER_LISTING) {
        if (pg->store_busy > 0 || !osd_pg_is_sorted(pg))
            return;
        peer->stable = osd_pg_known(pg);
        peer->cursor = osd_pg_cursor(pg);
        peer->cursor.wake = &pg->task;
        peer->newest = peer->there = 0;
        peer->state = PEER_LISTING;
    }
    uint32_t len = osd_list_encode(pg, peer_lists_above(peer), osd_version(pg->view.epoch, 0),
                                   &peer->cursor, peer->answer, OSD_LIST_CHUNK, &more);
    peer_take_chunk(peer, (struct slice){peer->answer, len});
    if (more ? !peer->cursor.is_waiting : peer->peering->lists == LISTS_FILTERING)
        osd_pg_walk_on(pg);
}

/* Takes a turn if the list needs one. True: none is free. */
static bool peer_awaits_turn(struct peer *peer)
{
    struct osd_peering *p = peer->peering;
    struct osd *o = p->pg->osd;

    if (p->has_turn || peer->list_len / WIRE_LIST_ITEM <= window_size(o) / PEERING_TURN_PARTS)
        return false;
    if (o->long_listings == OSD_LONG_LISTINGS_MAX)
        return true;
    o->long_listings++;
    p->has_turn = true;
    return false;
}

static void peering_end_turn(struct osd_peering *p)
{
    p->pg->osd->long_listings -= p->has_turn;
    p->has_turn = false;
}

static void peering_ask(struct osd_peering *p, uint64_t now)
{
    struct osd *o = p->pg->osd;

    for (uint32_t i = 0; i < p->peers_count; i++) {
        struct peer *peer = &p->peers[i];
        if (peer->in_flight || peer->state == PEER_LISTED || now < peer->retry_ns ||
            (p->lists == LISTS_FILTERING && !peer->is_matched))
            continue;
        if (peer_awaits_turn(peer))
            peer->moved_ns = now;
        else if (peer->osd == o->config.id)
            peer_list_self(peer);
        else if (peer->state == PEER_LISTING)
            peer_send_list(peer);
        else if (osd_is_up(o, peer->osd))
            peer_send_query(peer);
    }
}

/* ---- Copying ---- */

/* The copies of this round have no owner from here on: what they bring counts for no later one. */
static void peering_restart(struct osd_peering *p)
{
    MARK(activation_round_begins_again);
    if (RULE(end_of_round))
        osd_copies_reset(p->pg, false);
    osd_recovery_stop(p->pg);
    p->copies = 0;
    p->joiners_count = p->joiners_done = 0;
    p->failed = p->found_doubt = false;
    p->round = p->pg->code.k != 0 ? osd_pg_push_number(p->pg) : 0;
    p->lists = LISTS_WHOLE;
    p->lanes = 0;
    peering_drop_objects(p);
    for (uint32_t i = 0; i < p->peers_count; i++) {
        struct peer *peer = &p->peers[i];
        peer_retry(peer);
        peer->is_matched = false;
        peer->chunks_most = 0;
        peer->moved_ns = 0;
        peer->deaf_rounds = peer->is_deaf ? peer->deaf_rounds + 1 : 0;
        peer->is_deaf = false;
        if (peer->deaf_rounds >= PEERING_DEAF_ROUNDS)
            peer->retry_ns += PEERING_ROTATE_MS * NS_PER_MS;
    }
    peering_move(p, PEERING_ASKING);
    p->asked_ns = loop_now(p->pg->osd->loop);
    p->enough_ns = p->lists_ns = 0;
}

/* Who can give the newest version: ourselves, if we can. peers_count: nobody. */
static uint32_t peering_source(const struct osd_peering *p, const struct peer_object *object)
{
    uint32_t source = p->peers_count;

    for (uint32_t i = 0; i < p->peers_count; i++) {
        bool has = object->newest <= p->stable || object->versions[i] == object->newest;
        if (!p->peers[i].chosen || !has || object->unreadable[i])
            continue;
        if (p->peers[i].osd == p->pg->osd->config.id)
            return i;
        source = i;
    }
    return source;
}

/* A participant lacks its newest version: that was acknowledged to nobody. */
static bool peering_is_nobodys_promise(const struct osd_peering *p,
                                       const struct peer_object *object)
{
    for (uint32_t i = 0; i < p->peers_count; i++) {
        if (p->peers[i].chosen && object->newest > p->stable &&
            object->versions[i] != object->newest)
            return true;
    }
    return false;
}

/* Nobody gives it back. If all have its version, only records of requests are to be copied: no bad block keeps that back. */
static bool peering_do_without(struct osd_peering *p, struct peer_object *object, uint32_t last)
{
    if (peering_is_nobodys_promise(p, object)) {
        p->spoiled = last + 1;
        return false;
    }
    if (object->is_of_records || !osd_salvage_is_known(p->pg))
        return false;
    MARK(activation_does_without_a_block);
    object->is_of_records = true;
    memset(object->unreadable, 0, sizeof(object->unreadable));
    return true;
}

/* Bit rot under the one who was to give it: somebody else may have it whole. */
static bool peering_try_another(struct osd_peering *p, const struct store_id *id)
{
    struct peer_object *object = peering_object(p, id);
    uint32_t source = peering_source(p, object);

    if (source == p->peers_count)
        return false;
    object->unreadable[source] = true;
    if (peering_source(p, object) == p->peers_count && !peering_do_without(p, object, source))
        return false;
    MARK(activation_takes_another_source);
    list_remove(&object->link);
    list_push(&p->todo, &object->link);
    return true;
}

bool osd_is_deaf_by(int result)
{
    return result == -ETIMEDOUT || result == -EPIPE || result == -ENOSPC;
}

/* The copy has waited for `osd` in vain, or found no room there. */
static bool copy_fails_at(const struct osd_copy *c, uint32_t osd)
{
    for (const struct osd_copy_leg *leg = c->legs; leg < c->legs + c->legs_count; leg++) {
        if (leg->osd == osd && osd_is_deaf_by(leg->result))
            return true;
    }
    return c->from == osd && c->fetch.status == -ETIMEDOUT;
}

static void peering_on_copy(struct osd_copy *c)
{
    struct osd_peering *p = c->owner;

    p->copies--;
    for (uint32_t i = 0; i < p->peers_count; i++)
        p->peers[i].is_deaf |= copy_fails_at(c, p->peers[i].osd);
    if (c->result != 0 && (!osd_is_unreadable(c->result) || !peering_try_another(p, &c->st.id)))
        p->failed = true;
    osd_copy_put(c);
    osd_pg_wake(p->pg);
}

static void peering_copy(struct osd_peering *p, struct peer_object *object, struct osd_copy *c)
{
    uint32_t source = peering_source(p, object), self = 0;

    check(source < p->peers_count);
    c->st.id = object->by_id.id;
    c->st.dedup_above = p->stable;
    c->how = WIRE_PUSH_ACTIVATION;
    c->done = peering_on_copy;
    c->owner = p;
    for (uint32_t i = 0; i < p->peers_count; i++) {
        if (p->peers[i].osd == p->pg->osd->config.id)
            self = i;
        else if (p->peers[i].chosen && object_lacks(object, p->stable, i))
            osd_copy_target(c, p->peers[i].osd);
    }
    bool behind = object->newest > p->stable && object->versions[self] != object->newest;
    MARK_IF(behind, candidate_lacks_the_newest);
    MARK_IF(c->legs_count > 0, participant_lacks_the_newest);
    c->from = source != self ? p->peers[source].osd : 0;
    c->replace = behind;
    c->is_of_records = object->is_of_records;
    if (behind || object->dedups[self] < object->union_count) {
        c->add = object->all;
        c->add_count = object->union_count;
    }
    osd_copy_start(c);
}

/* False: too much is under way. */
static bool peering_start_object(struct osd_peering *p, struct peer_object *object)
{
    if (object->verdict == OSD_GOES_ON || object->verdict == OSD_GOES_BACK)
        return osd_settle_start(p->pg, object->shards, object->verdict, p->round);
    struct osd_copy *c = osd_copy_get(p->pg, OSD_COPY_OWN);
    if (c != NULL)
        peering_copy(p, object, c);
    return c != NULL;
}

static void peering_copy_some(struct osd_peering *p)
{
    while (!list_empty(&p->todo) && p->copies < OSD_COPIES_PER_PG) {
        if (!peering_start_object(p, container_of(p->todo.next, struct peer_object, link)))
            return; /* the tick tries again */
        list_push(&p->all, list_pop(&p->todo));
        p->copies++;
    }
}

bool osd_peering_is_in(const struct osd_pg *pg, uint64_t round)
{
    return pg->peering != NULL && pg->peering->round == round && pg->promised <= pg->view.epoch;
}

/* A full shard is left out if the others are enough. If not, the next round rolls the version back. */
static void peering_note_full(struct osd_peering *p, uint32_t positions)
{
    const struct osd_pg *pg = p->pg;
    struct osd_group others = {0};

    for (const struct peer *peer = p->peers; peer < p->peers + p->peers_count; peer++) {
        if (peer->chosen && !peer->is_deaf)
            osd_group_add(&others, peer->osd);
    }
    if (positions == 0) /* our own store has refused it */
        p->full_shards |= 1u << map_pg_position(&pg->view, pg->osd->config.id);
    else if (!osd_pg_are_enough(pg, &others))
        p->full_shards |= positions;
}

void osd_peering_settled(struct osd_pg *pg, int result, uint32_t behind, uint32_t deaf)
{
    struct osd_peering *p = pg->peering;

    for (uint32_t i = 0; i < p->peers_count; i++)
        p->peers[i].is_deaf |= (deaf >> peer_position(&p->peers[i]) & 1) != 0;
    if (result == -ENOSPC)
        peering_note_full(p, deaf);
    p->copies--;
    p->failed = p->failed || result != 0;
    p->found_doubt = p->found_doubt || result == -ENOTRECOVERABLE;
    p->behind |= behind;
    osd_pg_wake(pg);
}

static const struct peer *peering_peer(const struct osd_peering *p, uint32_t osd)
{
    const struct peer *peer = p->peers;

    while (peer->osd != osd)
        peer++;
    return peer;
}

bool osd_peering_is_alone(const struct osd_pg *pg)
{
    for (uint32_t i = 0; i < pg->peering->peers_count; i++) {
        if (pg->peering->peers[i].chosen && pg->peering->peers[i].osd != pg->osd->config.id)
            return false;
    }
    return true;
}

bool osd_peering_is_short(const struct osd_pg *pg)
{
    const struct osd_peering *p = pg->peering;
    uint32_t chosen = 0;

    if (p == NULL || p->state < PEERING_COPYING)
        return false;
    for (uint32_t i = 0; i < p->peers_count; i++)
        chosen += p->peers[i].chosen;
    return chosen < pg->code.k;
}

bool osd_peering_is_overtaken(const struct osd_pg *pg)
{
    for (uint32_t i = 0; i < pg->peering->peers_count; i++) {
        if (!pg->peering->peers[i].chosen && osd_is_up(pg->osd, pg->peering->peers[i].osd))
            return true;
    }
    return false;
}

uint64_t osd_peering_stable(const struct osd_pg *pg)
{
    return pg->peering->stable;
}

/* Of a member of S. */
bool osd_peering_has(const struct osd_pg *pg, uint32_t osd)
{
    const struct peer *peer = peering_peer(pg->peering, osd);

    return pg->peering->state <= PEERING_ASKING ? peer->state == PEER_LISTED : peer->chosen;
}

uint32_t osd_peering_incarnation(const struct osd_pg *pg, uint32_t osd)
{
    return peering_peer(pg->peering, osd)->incarnation;
}

/* ---- Deciding ---- */

static uint32_t peering_listed(const struct osd_peering *p)
{
    uint32_t listed = 0;

    for (uint32_t i = 0; i < p->peers_count; i++)
        listed += p->peers[i].state == PEER_LISTED;
    return listed;
}

static bool peering_all_listed(const struct osd_peering *p)
{
    for (uint32_t i = 0; i < p->peers_count; i++) {
        if (p->peers[i].state != PEER_LISTED && osd_is_up(p->pg->osd, p->peers[i].osd))
            return false;
    }
    return true;
}

static bool peering_self_listed(const struct osd_peering *p)
{
    for (uint32_t i = 0; i < p->peers_count; i++) {
        if (p->peers[i].osd == p->pg->osd->config.id)
            return p->peers[i].state == PEER_LISTED;
    }
    return false; /* a primary is a member of S */
}

/* Too few of S can be reached from here, or we have not all that there was: let another member of S
 * try, if there is one. */
static void peering_rotate(struct osd_peering *p, uint64_t now)
{
    const uint64_t since = p->late_ns != 0 ? p->late_ns : p->asked_ns;

    if ((now < since + PEERING_ROTATE_MS * NS_PER_MS && !p->lapsed) || now < p->rotate_ns)
        return;
    p->rotate_ns = now + PEERING_ROTATE_MS * NS_PER_MS;
    for (uint32_t i = 0; i < p->peers_count; i++) {
        if (p->peers[i].osd != p->pg->osd->config.id && osd_is_up(p->pg->osd, p->peers[i].osd)) {
            MARK(activation_gets_nowhere);
            osd_pg_rotate(p->pg);
            return;
        }
    }
}

/* Placement may want more OSDs in turn than there are records: the last one is used again. */
static struct joiner_record *peering_record(struct osd_peering *p, uint32_t osd)
{
    struct joiner_record *r = p->records;

    while (r->osd != 0 && r->osd != osd && r < p->records + META_MEMBERS_MAX - 1)
        r++;
    if (r->osd != osd)
        *r = (struct joiner_record){.osd = osd};
    return r;
}

static bool peering_is_joiner(const struct osd_peering *p, uint32_t osd)
{
    for (uint32_t i = 0; i < p->joiners_count; i++) {
        if (p->joiners[i] == osd)
            return true;
    }
    return false;
}

/* Those who have answered, with the first `joiners` of the joiners. */
static struct osd_group peering_group(const struct osd_peering *p, uint32_t joiners)
{
    struct osd_group g = {0};

    for (uint32_t i = 0; i < p->peers_count; i++) {
        if (p->peers[i].state == PEER_LISTED)
            osd_group_add(&g, p->peers[i].osd);
    }
    for (uint32_t i = 0; i < joiners; i++)
        osd_group_add(&g, p->joiners[i]);
    return g;
}

static bool peering_has_enough(const struct osd_peering *p, uint32_t joiners)
{
    const struct osd_group g = peering_group(p, joiners);

    return osd_pg_are_enough(p->pg, &g);
}

static bool peering_gains_place(const struct osd_peering *p, uint32_t osd)
{
    const struct osd_group g = peering_group(p, p->joiners_count);

    return osd_pg_adds_place(p->pg, &g, osd);
}

/* R13: those who have listed may go on below min_size, if nobody has space to join them. */
static bool peering_may_be_read_only(const struct osd_peering *p)
{
    const struct map *map = p->pg->osd->map;

    for (const struct peer *peer = p->peers; peer < p->peers + p->peers_count; peer++) {
        const struct map_osd *osd = map_osd(map, peer->osd);
        if (!osd_peering_has(p->pg, peer->osd) && (osd == NULL || !space_osd_is_written_off(osd)))
            return false;
    }
    return map->level >= META_LEVEL_READ_ONLY && peering_listed(p) < p->pg->min_size;
}

/*
 * Whom placement wants, who is up and not in S; 0: nobody. That it is up does not say that we reach
 * it: after some rounds in vain others go first. Not after one, for they may lack much more.
 * Who adds no place lets others have some more turns.
 */
static uint32_t peering_next_joiner(struct osd_peering *p, uint32_t taken)
{
    const struct osd_pg *pg = p->pg;
    uint32_t best = 0, best_failed = UINT32_MAX;

    for (uint32_t i = 0; i < pg->view.target_count; i++) {
        uint32_t osd = pg->view.target[i];
        if (osd_pg_in_set(pg, osd) || !osd_is_up(pg->osd, osd) || peering_is_joiner(p, osd) ||
            (pg->code.k != 0 && osd_position_for(pg, osd, taken) == pg->code.n))
            continue;
        if (peering_record(p, osd)->is_full && peering_may_be_read_only(p))
            continue;
        /* Who comes back to its position goes before who might take it. */
        const bool is_new = pg->code.k != 0 && map_pg_position(&pg->view, osd) == pg->code.n;
        const uint32_t turns = peering_record(p, osd)->failed / PEERING_JOIN_ROUNDS +
                               (peering_gains_place(p, osd) ? 0 : PEERING_NEIGHBOUR_TURNS);
        const uint32_t failed = 2 * turns + is_new;
        if (failed < best_failed) {
            best = osd;
            best_failed = failed;
        }
    }
    return best;
}

/* The returner that left last has missed least. One that keeps failing lets the others try. 0: none is left. */
static uint32_t peering_next_returner(struct osd_peering *p, const struct osd_group *returners)
{
    uint32_t best = 0, best_turns = UINT32_MAX;

    for (uint32_t i = 0; i < returners->count; i++) {
        const uint32_t osd = returners->osds[i];
        const uint32_t turns = peering_record(p, osd)->failed / PEERING_JOIN_ROUNDS;
        const bool is_newer = osd_pg_stale_of(p->pg, osd) > osd_pg_stale_of(p->pg, best);
        if (!peering_is_joiner(p, osd) &&
            (turns < best_turns || (turns == best_turns && is_newer))) {
            best = osd;
            best_turns = turns;
        }
    }
    return best;
}

/* E18: returners make k with the participants, whether or not placement wants them. False: they are too few. */
static bool peering_choose_returners(struct osd_peering *p, uint32_t *taken)
{
    const struct osd_group returners = osd_returners(p->pg);
    const uint32_t listed = peering_listed(p);

    if (!peering_all_listed(p) || listed + returners.count < p->pg->code.k)
        return false;
    MARK(activation_needs_returners);
    while (listed + p->joiners_count < p->pg->code.k) {
        const uint32_t osd = peering_next_returner(p, &returners);
        p->positions[p->joiners_count] = map_pg_position(&p->pg->view, osd);
        *taken |= 1u << p->positions[p->joiners_count];
        p->joiners[p->joiners_count++] = osd;
    }
    return true;
}

/* (e) As many as it takes, or none if they are full. False: there are too few. */
static bool peering_choose_joiners(struct osd_peering *p, uint64_t now)
{
    const uint32_t most = p->pg->code.k != 0 ? p->pg->code.n : META_REPLICAS_MAX;
    uint32_t listed = peering_listed(p), osd, taken = 0;

    p->joiners_count = p->joiners_done = 0;
    const bool is_short = listed < p->pg->code.k;
    if (now < p->asked_ns + PEERING_JOIN_MS * NS_PER_MS ||
        (is_short && !peering_choose_returners(p, &taken)))
        return false;
    while (!peering_has_enough(p, p->joiners_count) && listed + p->joiners_count < most &&
           (osd = peering_next_joiner(p, taken)) != 0) {
        p->positions[p->joiners_count] = osd_position_for(p->pg, osd, taken);
        taken |= 1u << p->positions[p->joiners_count];
        p->joiners[p->joiners_count++] = osd;
    }
    if (peering_has_enough(p, p->joiners_count))
        return true;
    p->joiners_count = 0; /* enough members may answer next, and then nobody is to join */
    for (uint32_t i = 0; i < COUNT_OF(p->records) && !p->is_read_only && !is_short; i++)
        p->is_read_only = p->records[i].is_full && peering_may_be_read_only(p);
    return p->is_read_only;
}

/* Its start has dropped a write, and that is not above anybody's W: it was acknowledged. */
static bool peer_has_dropped(const struct osd_peering *p, const struct peer *peer)
{
    uint64_t sound = osd_pg_stale_of(p->pg, peer->osd);

    return sound != 0 && sound < p->stable && RULE(drop_check);
}

/* The participant that has the newest thing up to W. */
static const struct peer *peering_ahead(const struct osd_peering *p)
{
    const struct peer *ahead = NULL;

    for (const struct peer *peer = p->peers; peer < p->peers + p->peers_count; peer++) {
        if (peer->chosen && (ahead == NULL || peer->there > ahead->there))
            ahead = peer;
    }
    check(ahead != NULL); /* we are one */
    return ahead;
}

/*
 * How many have nothing as new as that one, which has nothing since the last split. They may have deleted it, and
 * the split has taken the proof (osd_pg_graves()). So its disk may have been put back as well as theirs.
 */
static uint32_t peering_count_in_dispute(const struct osd_peering *p)
{
    const struct peer *ahead = peering_ahead(p);
    uint32_t count = 0;

    if (ahead->newest >= osd_pg_graves(p->pg))
        return 0;
    for (const struct peer *peer = p->peers; peer < p->peers + p->peers_count; peer++)
        count += peer->chosen && peer->newest < ahead->there && !peer_has_dropped(p, peer);
    return count;
}

/* So many seem to have lost something. Is it rather the one ahead whose disk has brought something back? */
static bool peering_outvote(const struct osd_peering *p, uint32_t older)
{
    const uint32_t k = p->pg->code.k;
    /* S is larger than the pool asks while the PG moves. */
    const uint32_t copies = p->peers_count < p->pg->replicas ? p->peers_count : p->pg->replicas;

    if (k != 0)
        return peering_shards_outvote(p, older);
    return older >= 2 && 2 * older > copies &&
           peering_count_in_dispute(p) + 1 == peering_listed(p) && RULE(split_majority);
}

/*
 * What is not above anybody's W is on all of S, or something newer. Of tombstones the newest stays
 * for this (store_trim()): who has deleted what another one still has has not lost it. A
 * participant whose newest is older than that has lost the end of what it had: its device was put
 * back to an earlier state, or lied. Returns a bit for each of them.
 */
static uint32_t peering_lapsed(const struct osd_peering *p)
{
    const uint32_t k = p->pg->code.k;
    const struct peer *ahead = peering_ahead(p);
    uint32_t older = 0, lapsed = p->revived;

    for (uint32_t i = 0; i < p->peers_count; i++) {
        const struct peer *peer = &p->peers[i];
        const bool is_older = peer->chosen && peer->newest < ahead->there && osd_sees_lapses();
        const bool is_behind = k != 0 && (p->behind >> peer_position(peer) & 1) != 0;
        older += is_older;
        if (is_older || (peer->chosen && (is_behind || peer_has_dropped(p, peer))))
            lapsed |= 1u << i;
    }
    return peering_outvote(p, older) ? 1u << (ahead - p->peers) : lapsed;
}

/*
 * What we have is not all. If the others are gone before one of them leads, that must not be forgotten:
 * the state is told, as of what a start has dropped (doubt.c), for we may start again meanwhile.
 * False: it knows.
 */
bool osd_peering_tell_lapse(struct osd_pg *pg, uint64_t newest)
{
    const uint64_t activated = osd_version(pg->view.activated, 0);
    struct meta_pg_change c;

    pg->lapsed = pg->view.activated;
    if (osd_pg_stale_of(pg, pg->osd->config.id) != 0)
        return false;
    MARK(lapse_is_told);
    osd_pg_change_fill(pg, META_PG_DOUBT, &c);
    c.set_count = 1;
    c.set[0] = pg->osd->config.id;
    c.osd_incarnation = pg->osd->incarnation;
    c.version = newest < activated ? newest + 1 : activated; /* below what is on all of S */
    if (c.version < 2) /* the row has the version below, and 0 is none */
        c.version = 2;
    osd_pg_propose(pg, &c);
    return true;
}

/* It leaves S; are we that ourselves, another one leads, and finds out. */
static void peering_expel(struct osd_peering *p, uint32_t lapsed)
{
    struct osd_pg *pg = p->pg;
    uint32_t osd = p->peers[lapsed].osd;
    bool self = osd == pg->osd->config.id;
    struct meta_pg_change c;

    MARK_IF(self, candidate_has_lost_what_is_stable);
    MARK_IF(!self, participant_has_lost_what_is_stable);
    log_warn(pg->osd->name, "osd.%u has lost writes of pg %u.%x", osd, (uint32_t)(pg->id >> 32),
             (uint32_t)pg->id);
    if (self && osd_peering_tell_lapse(pg, p->peers[lapsed].newest))
        return;
    osd_pg_change_fill(pg, self ? META_PG_ROTATE : META_PG_EXPEL, &c);
    if (!self) {
        c.set_count = 1;
        c.set[0] = osd;
    }
    osd_pg_propose(pg, &c);
}

/*
 * It alone has the newest version of an object, not on all of S and so never acknowledged, and does
 * not give it back, however often it is asked: what the others have is what counts.
 */
static void peering_drop_spoiled(struct osd_peering *p)
{
    if (p->spoiled == 0)
        return;
    if (++p->spoiled_rounds >= PEERING_SPOILED_ROUNDS) {
        MARK(participant_has_spoiled_the_newest);
        peering_expel(p, p->spoiled - 1);
    }
    p->spoiled = 0;
}

static bool peering_lacks_members(const struct osd_peering *p)
{
    return peering_listed(p) < p->peers_count;
}

/* Going on could lose an acknowledged write. False: no member is absent, so waiting cannot help. */
static bool peering_await_absent(struct osd_peering *p, uint64_t now)
{
    const struct osd_pg *pg = p->pg;

    if (!peering_lacks_members(p) ||
        (MUTANT(doubt_times_out) && now > pg->epochs_ns[0] + 10 * NS_PER_S))
        return false;
    MARK(pg_in_doubt_waits);
    if (p->awaited == 0)
        log_info(pg->osd->name, "pg %u.%x may lack acknowledged writes: waiting for absent members",
                 (uint32_t)(pg->id >> 32), (uint32_t)pg->id);
    p->awaited = 0;
    for (uint32_t i = 0; i < p->peers_count; i++)
        p->awaited |= (uint32_t)(p->peers[i].state != PEER_LISTED) << i;
    p->wants_more = true;
    p->recheck_ns = now + PEERING_RECHECK_S * NS_PER_S;
    if (p->awaited_ns != 0 && now >= p->awaited_ns + PEERING_ROTATE_MS * NS_PER_MS)
        osd_pg_rotate(p->pg); /* another member may reach it */
    return true;
}

/* The wait may last for days, and each round lists the PG. */
static bool peering_pauses_in_doubt(struct osd_peering *p, uint64_t now)
{
    if (p->awaited == 0)
        return false;
    if ((p->awaited & ~doubt_members_down(p->pg->osd->map, &p->pg->view)) != 0) {
        p->awaited_ns = p->awaited_ns != 0 ? p->awaited_ns : now;
        return false;
    }
    p->awaited_ns = 0;
    if (now >= p->recheck_ns)
        return false;
    p->asked_ns = now;
    return true;
}

uint32_t osd_peering_awaited(const struct osd_pg *pg)
{
    return pg->peering != NULL ? pg->peering->awaited : 0;
}

/* We have lost something, or our start has dropped writes, and no other member is here to say
 * whether they were acknowledged. */
static bool peering_waits_in_doubt(struct osd_peering *p, uint64_t now)
{
    const struct osd_pg *pg = p->pg;
    const bool is_suspect = osd_pg_has_lapsed(pg) || osd_pg_stale_of(pg, pg->osd->config.id) != 0;

    if (p->lapsed && !peering_has_enough(p, 0)) { /* a joiner would inherit the loss */
        peering_await_absent(p, now);
        return true;
    }
    const bool waits = is_suspect && peering_listed(p) == 1 && peering_await_absent(p, now);
    MARK_IF(waits, candidate_in_doubt_waits_for_another);
    return waits;
}

/* Two shards that lack a version settle it: a power cut tears a write on many disks, but two do not
 * corrupt it at once. In case both ignore flushes, a host that is only slow to boot still gets its chance. */
static bool peering_grants_grace(struct osd_peering *p, uint64_t now)
{
    if (p->grace_ns == 0)
        p->grace_ns = now + PEERING_GRACE_S * NS_PER_S;
    return peering_lacks_members(p) && now < p->grace_ns;
}

/* E10: a version would be rolled back although it may have been acknowledged. */
static bool peering_waits_for_shards(struct osd_peering *p, uint64_t now)
{
    const uint32_t unsure = peering_unsure(p);

    if (!RULE(wait_for_shards))
        return false;
    list_for_each (pos, &p->todo) {
        const struct peer_object *object = container_of(pos, struct peer_object, link);
        if (object->verdict != OSD_GOES_BACK)
            continue;
        struct osd_case witnesses = *object->shards;
        witnesses.lacking &= ~unsure;
        if (!osd_settle_may_be_acked(p->pg, &witnesses))
            continue;
        const bool is_settled = __builtin_popcount(witnesses.lacking) >= 2;
        if (is_settled ? peering_grants_grace(p, now) : peering_await_absent(p, now)) {
            MARK(version_in_doubt_waits_for_more_shards);
            return true;
        }
    }
    return false;
}

static void peering_note_lapse(const struct osd_peering *p, const struct peer *peer)
{
    struct osd_pg *pg = p->pg;
    const uint64_t row = osd_pg_stale_of(pg, peer->osd);
    uint64_t sound = row != 0 && row < peer->newest ? row : peer->newest;

    if (sound == 0 || (p->behind >> peer_position(peer) & 1) != 0)
        sound = 1; /* a row that vouches for nothing; 0 is none */
    if (sound < pg->lapsed_from || pg->lapsed_from < 2)
        pg->lapsed_from = sound + 1;
    osd_group_add(&pg->lapsed_shards, peer->osd);
}

/*
 * No shard can be spared: without who has lapsed nothing could be read, and with it all but a few objects.
 * So it stays, but does not lead while another one can, for a primary's index says what there is.
 * Writes wait until S has one more, and another activation has expelled it.
 */
static bool peering_bars_among_k(struct osd_peering *p, uint32_t lapsed, uint64_t now)
{
    struct osd_pg *pg = p->pg;
    const uint32_t self = (uint32_t)(peering_peer(p, pg->osd->config.id) - p->peers);

    MARK(shard_that_lapsed_cannot_be_spared);
    if ((lapsed >> self & 1) != 0 && (uint32_t)__builtin_popcount(lapsed) < peering_listed(p)) {
        peering_expel(p, self);
        return true;
    }
    if (peering_await_absent(p, now))
        return true;
    if (pg->lapsed_shards.count == 0) /* else an earlier round may have hidden what it has found */
        pg->lapsed_from = p->stable;
    for (; lapsed != 0; lapsed &= lapsed - 1)
        peering_note_lapse(p, &p->peers[__builtin_ctz(lapsed)]);
    log_error(
        pg->osd->name,
        "writes of pg %u.%x may be lost: too few shards have them; new ones wait for another shard",
        (uint32_t)(pg->id >> 32), (uint32_t)pg->id);
    return false;
}

/* Since it was listed: some may have dropped it already, and what else there is counts. */
static bool peering_counts_what_is_gone(const struct osd_peering *p)
{
    for (uint32_t i = 0; i < p->peers_count; i++) {
        const struct peer *peer = &p->peers[i];
        if (peer->chosen && peer->there != 0 && osd_image_is_gone(p->pg->osd, peer->there_image))
            return true;
    }
    return false;
}

/* Somebody may have dropped an image of whose end we have not heard. */
static bool peering_is_late(const struct osd_peering *p)
{
    for (uint32_t i = 0; i < p->peers_count; i++) {
        if (p->peers[i].chosen && p->peers[i].revision > p->pg->osd->map->revision)
            return true;
    }
    return false;
}

/* Who alone has the newest thing up to W, beside two or more; `next` is the newest of these. NULL:
 * nobody. */
static const struct peer *peering_alone_ahead(const struct osd_peering *p, uint64_t *next)
{
    const struct peer *ahead = peering_ahead(p);

    if (p->pg->code.k != 0 || peering_listed(p) < 3 || !RULE(list_below_stable))
        return NULL;
    *next = 0;
    for (const struct peer *peer = p->peers; peer < p->peers + p->peers_count; peer++) {
        if (peer->chosen && peer != ahead && (peer->has_unknown || peer->there_is_inexact))
            return NULL;
        if (peer->chosen && peer != ahead && peer->there > *next)
            *next = peer->there;
    }
    return ahead->there > *next ? ahead : NULL;
}

/*
 * Nobody has lost its end, but one has something up to W that is newer than all that the others have
 * up to W. Mostly they have overwritten it. If not, it was never on all of S: it is the leftover of a
 * write that was not answered, and its disk was put back to before a recovery removed that.
 * True: the round begins again, to list what lies between, or without that member.
 */
static bool peering_bars_leftovers(struct osd_peering *p)
{
    uint64_t next;
    const struct peer *ahead = peering_alone_ahead(p, &next);

    if (ahead == NULL)
        return false;
    if (p->below > next) {
        MARK(activation_lists_below_what_is_stable);
        p->below = next;
        return true;
    }
    const struct list *heads[] = {&p->todo, &p->all};
    for (size_t i = 0; i < COUNT_OF(heads); i++) {
        list_for_each (pos, heads[i]) {
            const struct peer_object *object = container_of(pos, struct peer_object, link);
            if (object->newest <= next || object->newest > p->stable || object->is_deleted ||
                osd_image_is_gone(p->pg->osd, object->by_id.id.image) ||
                peering_finds_equal(p, &object->by_id.id))
                continue;
            MARK(participant_has_a_leftover);
            if (!peering_is_late(p))
                peering_expel(p, (uint32_t)(ahead - p->peers));
            return true;
        }
    }
    return false;
}

/* Whoever has lost something is no participant, while another one of S may have it. */
static bool peering_bars_who_lapsed(struct osd_peering *p, uint64_t now)
{
    const struct osd_pg *pg = p->pg;

    if (peering_counts_what_is_gone(p))
        return true;
    uint32_t lapsed = peering_lapsed(p);
    if (lapsed == 0)
        return peering_bars_leftovers(p);
    if (peering_is_late(p))
        return true;
    if (peering_count_in_dispute(p) > 0 && RULE(split_witness) && peering_await_absent(p, now))
        return true;
    if (peering_listed(p) <= pg->code.k)
        return peering_bars_among_k(p, lapsed, now);
    if (p->peers_count == 1) {
        log_error(pg->osd->name, "writes of pg %u.%x are lost: there is no other copy",
                  (uint32_t)(pg->id >> 32), (uint32_t)pg->id);
        return false;
    }
    if (peering_listed(p) > 1) {
        peering_expel(p, (uint32_t)__builtin_ctz(lapsed));
    } else { /* it is us, and no other one answers */
        MARK(candidate_alone_has_dropped_what_is_stable);
        p->lapsed = true;
        peering_await_absent(p, now);
        peering_rotate(p, now);
    }
    return true;
}

/* If our map stays behind those of the others, one of them is to lead. */
static void peering_watch_map(struct osd_peering *p, bool is_awaited, uint64_t now)
{
    if (!is_awaited)
        p->late_ns = 0;
    else if (p->late_ns == 0)
        p->late_ns = now;
    else
        peering_rotate(p, now);
}

static bool peering_lists_grow(const struct osd_peering *p, uint64_t now)
{
    for (const struct peer *peer = p->peers; peer < p->peers + p->peers_count; peer++) {
        if (peer->state == PEER_LISTING && peer->moved_ns != 0 &&
            osd_is_up(p->pg->osd, peer->osd) &&
            now < peer->moved_ns + PEERING_ROTATE_MS * NS_PER_MS)
            return true;
    }
    return false;
}

/* A large PG takes longer to list than we wait for who is silent, and would for the next candidate too.
 * But who is much slower than enough others does not hold it up. */
static bool peering_waits_for_lists(struct osd_peering *p, uint64_t now)
{
    if (p->enough_ns == 0 && peering_self_listed(p) && peering_has_enough(p, 0))
        p->enough_ns = now;
    if (!peering_lists_grow(p, now)) {
        p->lists_ns = 0;
        return false;
    }
    if (p->lists_ns == 0)
        p->lists_ns = now;
    if (p->enough_ns == 0 || p->wants_more)
        return true;
    return p->enough_ns > p->lists_ns &&
           now - p->lists_ns < PEERING_SLOWER * (p->enough_ns - p->lists_ns);
}

/* Joiners are filled by the candidate's index, which cannot be repaired before the PG is active. */
static bool peering_yields_to_intact(struct osd_peering *p)
{
    if (p->joiners_count == 0 || osd_pg_unknown(p->pg) == 0)
        return false;
    for (const struct peer *peer = p->peers; peer < p->peers + p->peers_count; peer++) {
        if (peer->chosen && !peer->has_unknown && peer->osd != p->pg->osd->config.id &&
            !osd_group_has(&p->pg->lapsed_shards, peer->osd)) {
            osd_pg_switch(p->pg, peer->osd);
            return true;
        }
    }
    return false;
}

/* ---- Sums, after `recover` ---- */

/* Only lists that begin at the last activation are long. Held versions (E19) need whole ones. */
static bool peer_suits_sums(const struct peer *peer)
{
    const struct osd_peering *p = peer->peering;

    return peer->stable == osd_version(p->pg->view.activated, 0) && peer->stable <= p->held_above;
}

static bool peering_wants_sums(const struct osd_peering *p)
{
    const struct osd *o = p->pg->osd;
    const struct peer *self = peering_peer(p, o->config.id);

    return p->lists == LISTS_WHOLE && p->sums_failures < PEERING_SUMS_FAILURES &&
           self->list_len / WIRE_LIST_ITEM > window_size(o) / PEERING_LONG_PARTS &&
           peer_suits_sums(self) && osd_sums_pay(p->pg);
}

static void peering_fail_sums(struct osd_peering *p, bool is_final)
{
    p->sums_failures = is_final ? PEERING_SUMS_FAILURES : p->sums_failures + 1;
    peering_restart(p);
}

static void peering_begin_matching(struct osd_peering *p, uint64_t now)
{
    p->lists = LISTS_MATCHING;
    p->joiners_count = 0;
    for (struct peer *peer = p->peers; peer < p->peers + p->peers_count; peer++) {
        peer->is_matched = peer->state == PEER_LISTED;
        if (!peer->is_matched) {
            peer_retry(peer); /* so that no late answer counts */
            continue;
        }
        if (!peer_suits_sums(peer)) {
            peering_fail_sums(p, true);
            return;
        }
        if (peer->match == NULL)
            peer->match = mem_zalloc(sizeof(*peer->match));
        osd_match_init(peer->match, p->pg, OSD_MATCH_NOW, peer_position(peer));
        peer->moved_ns = now;
    }
    osd_pg_wake(p->pg);
}

/* It keeps `newest` from its probe, which stands for the objects that it now leaves out. */
static void peer_begin_filtered(struct peer *peer)
{
    struct osd_peering *p = peer->peering;

    peer->state = PEER_LISTING;
    peer->cursor = osd_pg_cursor(p->pg);
    peer->cursor.wake = &p->pg->task;
    peer->cursor.equal_lanes = &p->equal;
    peer->list_len = peer->chunks = 0;
    peer->newest = RULE(newest_of_probe) ? peer->newest : 0;
    peer->there = 0;
}

static void peering_begin_filtering(struct osd_peering *p, uint64_t now)
{
    MARK(activation_skips_equal_lanes);
    p->lists = LISTS_FILTERING;
    p->lanes = store_pg_lanes(p->pg->osd->store, p->pg->id);
    for (struct peer *peer = p->peers; peer < p->peers + p->peers_count; peer++) {
        if (!peer->is_matched)
            continue;
        peer_begin_filtered(peer);
        peer->chunks_most = 0;
        peer->moved_ns = now;
    }
    osd_pg_wake(p->pg);
}

static void peering_match(struct osd_peering *p, uint64_t now)
{
    const uint32_t lanes = store_pg_lanes(p->pg->osd->store, p->pg->id);
    uint32_t equal_count = lanes;
    bool is_done = true;
    struct slice body;

    memset(&p->equal, UINT8_MAX, sizeof(p->equal));
    for (struct peer *peer = p->peers; peer < p->peers + p->peers_count; peer++) {
        if (!peer->is_matched || peer->osd == p->pg->osd->config.id)
            continue;
        const enum osd_match_next next = peer->in_flight || now < peer->retry_ns
                                             ? OSD_MATCH_WAIT
                                             : osd_match_step(peer->match, p->pg, &body);
        if (next == OSD_MATCH_ASK)
            peer_call(peer, WIRE_SUMS, body);
        else if (next == OSD_MATCH_DONE)
            equal_count = osd_match_intersect(peer->match, &p->equal);
        is_done &= next == OSD_MATCH_DONE;
        if (next == OSD_MATCH_DONE)
            peer->moved_ns = now;
    }
    if (is_done && equal_count == 0) /* whole lists are no longer, and let any member take part */
        peering_fail_sums(p, true);
    else if (is_done)
        peering_begin_filtering(p, now);
}

static bool peer_is_silent(const struct peer *peer, uint64_t now)
{
    const struct osd_peering *p = peer->peering;

    return peer->osd != p->pg->osd->config.id &&
           (now >= peer->moved_ns + PEERING_ROTATE_MS * NS_PER_MS ||
            !osd_is_up(p->pg->osd, peer->osd));
}

/* True: all whose sums count have listed, or are silent. */
static bool peering_step_sums(struct osd_peering *p, uint64_t now)
{
    bool has_listed = p->lists == LISTS_FILTERING;

    for (struct peer *peer = p->peers; peer < p->peers + p->peers_count; peer++) {
        if (!peer->is_matched)
            continue;
        const bool has_failed = peer->state < PEER_LISTING, is_silent = peer_is_silent(peer, now);
        if (peer->has_unknown || (p->lists == LISTS_MATCHING && (has_failed || is_silent))) {
            peering_fail_sums(p, false);
            return false;
        }
        if (has_failed)
            peer_begin_filtered(peer);
        has_listed &= peer->state == PEER_LISTED || is_silent;
    }
    if (p->lists == LISTS_MATCHING)
        peering_match(p, now);
    else if (!has_listed)
        peering_ask(p, now);
    return has_listed;
}

/* True: those who have listed may go on. */
static bool peering_gathers_lists(struct osd_peering *p, uint64_t now)
{
    if (p->lists >= LISTS_MATCHING && !peering_step_sums(p, now))
        return false;
    peering_ask(p, now);
    if (peering_wants_sums(p)) {
        peering_restart(p);
        p->lists = LISTS_PROBING;
        return false;
    }
    if (peering_waits_for_lists(p, now))
        return false;
    const bool patient = now < p->asked_ns + PEERING_PATIENCE_MS * NS_PER_MS;
    if (peering_self_listed(p) && (peering_all_listed(p) || !patient) &&
        (peering_has_enough(p, 0) || peering_choose_joiners(p, now)) &&
        !peering_waits_in_doubt(p, now))
        return true;
    p->joiners_count = 0;
    peering_rotate(p, now);
    if (p->lists == LISTS_FILTERING) /* it waits for others, who are not asked in this round */
        peering_fail_sums(p, false);
    return false;
}

static void peering_step_asking(struct osd_peering *p, uint64_t now)
{
    p->is_read_only = false;
    const bool has_lists = !peering_pauses_in_doubt(p, now) && peering_gathers_lists(p, now);
    if (has_lists || !peering_lists_grow(p, now)) /* it may wait for a member for days */
        peering_end_turn(p);
    if (!has_lists)
        return;
    if (p->lists == LISTS_PROBING) {
        peering_begin_matching(p, now);
        return;
    }
    MARK_IF(!peering_all_listed(p), activation_leaves_out_who_is_silent);
    MARK_IF(!peering_has_enough(p, 0), activation_needs_joiners);
    peering_build(p);
    const bool is_barred = peering_bars_who_lapsed(p, now);
    peering_watch_map(p, is_barred && peering_is_late(p), now);
    if (is_barred || peering_waits_for_shards(p, now) || peering_yields_to_intact(p)) {
        p->wants_more = peering_lacks_members(p);
        peering_restart(p);
        return;
    }
    MARK_IF(list_empty(&p->todo), activation_finds_nothing_that_differs);
    peering_move(p, PEERING_COPYING);
    osd_pg_wake(p->pg);
}

/* What we have is not to be what counts: whoever is brought up to date by us would lose it too. */
static void peering_admit_lapse(struct osd_peering *p)
{
    struct osd_pg *pg = p->pg;

    MARK(candidate_lacks_what_a_joiner_has);
    log_warn(pg->osd->name, "osd.%u has lost writes of pg %u.%x: it waits for another copy",
             pg->osd->config.id, (uint32_t)(pg->id >> 32), (uint32_t)pg->id);
    p->lapsed = true;
    osd_peering_tell_lapse(pg, 0);
}

/* The state is not told: the next activation with another one of S finds out. */
static void peering_suspect_lapse(struct osd_peering *p)
{
    const struct osd_pg *pg = p->pg;

    log_warn(pg->osd->name, "osd.%u may have lost writes of pg %u.%x: it waits for another copy",
             pg->osd->config.id, (uint32_t)(pg->id >> 32), (uint32_t)pg->id);
    p->lapsed = true;
}

/* To fill a joiner may take hours. So members that are up, and would make enough, are asked again: at once if one has
 * come up, else after pauses that double. What the joiner has by then stays. */
static bool peering_asks_again(struct osd_peering *p)
{
    struct osd_group up = {0};
    uint32_t chosen = 0;
    bool has_come = false;

    for (const struct peer *peer = p->peers; peer < p->peers + p->peers_count; peer++) {
        const uint32_t life = osd_incarnation_of(p->pg->osd, peer->osd);
        if (!peer->chosen && life == 0)
            continue;
        osd_group_add(&up, peer->osd);
        chosen += peer->chosen;
        has_come = has_come || (!peer->chosen && life != peer->life_then);
    }
    const uint64_t pause_ns = PEERING_AGAIN_S * NS_PER_S << p->pauses;
    const bool is_time = loop_now(p->pg->osd->loop) >= p->asked_ns + pause_ns;
    if (up.count == chosen || !(has_come || is_time) || !osd_pg_are_enough(p->pg, &up))
        return false;
    p->pauses += !has_come;
    return true;
}

/* If we reach neither joiners nor a member that is up, that member may reach them. */
static void peering_fail_joiner(struct osd_peering *p, uint32_t joiner, int error)
{
    peering_record(p, joiner)->is_full = error == -ENOSPC;
    if (++peering_record(p, joiner)->failed % (2 * PEERING_JOIN_ROUNDS) != 0)
        return;
    for (uint32_t i = 0; i < p->peers_count; i++) {
        if (!p->peers[i].chosen && osd_is_up(p->pg->osd, p->peers[i].osd)) {
            osd_pg_rotate(p->pg);
            return;
        }
    }
}

static void peering_step_joining(struct osd_peering *p)
{
    if (p->joiners_done < p->joiners_count && peering_asks_again(p)) {
        MARK(activation_leaves_its_joiner);
        peering_restart(p);
        return;
    }
    while (p->joiners_done < p->joiners_count) {
        uint32_t life = osd_recovery_incarnation(p->pg);
        uint32_t joiner = p->joiners[p->joiners_done];
        int result = osd_recovery_for_activation(p->pg, joiner, p->positions[p->joiners_done]);
        if (result == -ESTALE)
            peering_admit_lapse(p);
        else if (result == -EUCLEAN)
            peering_suspect_lapse(p);
        else if (result < 0 && result != -EINPROGRESS)
            peering_fail_joiner(p, joiner, result);
        if (result < 0)
            peering_restart(p);
        if (result <= 0)
            return;
        MARK(joiner_is_up_to_date);
        p->joiners_lives[p->joiners_done] = life;
        p->joiners_done++;
    }
    peering_move(p, PEERING_ACTIVATING);
}

static void peering_activate(struct osd_peering *p)
{
    struct meta_pg_change c;

    for (uint32_t i = 0; i < p->joiners_count; i++) {
        if (map_osd_is_removed(p->pg->osd->map, p->joiners[i])) { /* that makes no epoch */
            osd_pg_rotate(p->pg);
            return;
        }
    }
    if (p->is_read_only && !peering_may_be_read_only(p)) { /* nor does a member's return */
        osd_pg_rotate(p->pg);
        return;
    }
    osd_pg_change_fill(p->pg, META_PG_ACTIVATE, &c);
    for (uint32_t i = 0; i < p->peers_count; i++) {
        if (p->peers[i].chosen)
            c.set[c.set_count++] = p->peers[i].osd;
    }
    for (uint32_t i = 0; i < p->joiners_count; i++) {
        c.set[c.set_count++] = p->joiners[i];
        c.joiners[c.joiners_count++] = p->joiners[i];
        if (p->pg->code.k != 0)
            c.positions[c.positions_count++] = p->positions[i];
    }
    c.version = MUTANT(row_after_reconciling) ? osd_version(p->epoch, 0) : p->stable;
    osd_pg_propose(p->pg, &c);
}

/* I5: only participants count in the table, and the newest of their versions wins (R6c). */
static size_t peering_audit_objects(const struct osd_peering *p, const struct list *objects)
{
    size_t count = 0;

    list_for_each (pos, objects) {
        const struct peer_object *object = container_of(pos, struct peer_object, link);
        for (uint32_t i = 0; i < p->peers_count; i++) {
            check(p->peers[i].chosen || (object->versions[i] == 0 && object->dedups[i] == 0));
            check(object->versions[i] <= object->newest || !RULE(newest_wins));
        }
        /* E9: a version is rolled forward only from k shards. */
        if (object->verdict == OSD_GOES_ON)
            check((uint32_t)__builtin_popcount(object->shards->having) >= p->pg->code.k ||
                  MUTANT(newest_of_anybody));
        count++;
    }
    return count;
}

/* The proposed S has no OSD twice. If it has shards, they cover at least k positions. */
static void peering_audit_joiners(const struct osd_peering *p)
{
    const uint32_t k = p->pg->code.k;
    uint32_t positions = k != 0 ? peering_positions(p) : 0;

    for (uint32_t i = 0; i < p->joiners_count; i++) {
        check(!osd_pg_in_set(p->pg, p->joiners[i]));
        for (uint32_t other = 0; other < i; other++)
            check(p->joiners[other] != p->joiners[i]);
        positions |= k != 0 ? 1u << p->positions[i] : 0;
    }
    check((uint32_t)__builtin_popcount(positions) >= k);
}

static void peering_audit(const struct osd_peering *p)
{
    uint32_t copies = 0;

    if (p->state < PEERING_COPYING)
        return;
    check(peering_audit_objects(p, &p->todo) + peering_audit_objects(p, &p->all) ==
          p->objects.count);
    peering_audit_joiners(p);
    list_for_each (pos, &p->pg->copies)
        copies += container_of(pos, struct osd_copy, link)->owner == p;
    /* R6d: each copy is waited for. p->copies also counts versions of shards that are being settled. */
    check(copies == p->copies || (copies < p->copies && p->pg->code.k != 0) || !RULE(end_of_round));
}

/* I5: the participants are fixed, have listed everything, and include us. Returns their number. */
static uint32_t peering_check_participants(const struct osd_peering *p)
{
    uint32_t chosen = 0;
    bool has_self = false;

    for (const struct peer *peer = p->peers; peer < p->peers + p->peers_count; peer++) {
        if (!peer->chosen)
            continue;
        check(peer->state == PEER_LISTED && !peer->in_flight);
        check(p->lists == LISTS_WHOLE || peer->is_matched); /* R20 */
        check(peer->stable <= p->stable);                   /* R8: the highest W counts */
        has_self = has_self || peer->osd == p->pg->osd->config.id;
        chosen++;
    }
    check(has_self);
    return chosen;
}

/* What is true of an activation in each state. */
static void peering_check(const struct osd_peering *p)
{
    const struct osd_pg *pg = p->pg;

    check(!p->given_up && p->epoch == pg->view.epoch);
    check(p->joiners_done <= p->joiners_count);
    check(!p->has_turn || p->state == PEERING_ASKING);
    check(pg->recovery == NULL || p->state == PEERING_JOINING);
    if (p->state >=
        PEERING_COPYING) { /* min_size rises only while all of the pool's PGs are active */
        const uint32_t members = peering_check_participants(p) + p->joiners_count;
        check(members >= pg->min_size || p->is_read_only);
    }
    switch (p->state) {
    case PEERING_WAITING: /* R6a: nobody is asked while an old primary may still hold a lease */
        for (uint32_t i = 0; i < p->peers_count; i++)
            check(p->peers[i].state == PEER_IDLE && !p->peers[i].in_flight);
        break;
    case PEERING_ASKING: /* nothing of an earlier round counts */
        check(p->objects.count == 0 && p->joiners_count == 0);
        check((p->copies == 0 && !p->failed) || !RULE(end_of_round));
        break;
    case PEERING_COPYING:
        check(p->joiners_done == 0);
        break;
    case PEERING_JOINING: /* R6e: joiners are filled one by one, from a state that is settled */
        check(p->copies == 0 && list_empty(&p->todo) && !p->failed);
        check(pg->recovery == NULL || (p->joiners_done < p->joiners_count &&
                                       osd_recovery_member(pg) == p->joiners[p->joiners_done]));
        break;
    case PEERING_ACTIVATING: /* R6d: all of the proposed S has everything */
        check(p->copies == 0 && list_empty(&p->todo) && !p->failed);
        check(p->joiners_done == p->joiners_count);
        break;
    }
    if (OSD_AUDITS)
        peering_audit(p);
}

/* A member that lacks a spoiled version may have been restored from an old image. Then the version was
 * acknowledged, and an absent member has it intact. */
static void peering_fail_round(struct osd_peering *p, uint64_t now)
{
    const bool is_in_doubt = p->found_doubt || (p->spoiled != 0 && RULE(spoiled_witness));

    if (is_in_doubt && peering_await_absent(p, now)) {
        p->spoiled = 0;
    } else {
        peering_drop_spoiled(p);
        if (++p->failed_rounds % PEERING_FAILED_ROUNDS == 0)
            osd_pg_rotate(p->pg);
    }
    peering_restart(p);
}

void osd_peering_step(struct osd_pg *pg)
{
    struct osd_peering *p = pg->peering;
    uint64_t now = loop_now(pg->osd->loop);

    peering_check(p);
    switch (p->state) {
    case PEERING_WAITING:
        if (now < osd_grants_end(pg)) {
            MARK(candidate_waits_for_leases_to_run_out);
            return;
        }
        MARK(activation_asks);
        peering_move(p, PEERING_ASKING);
        p->asked_ns = now;
        peering_step_asking(p, now);
        return;
    case PEERING_ASKING:
        peering_step_asking(p, now);
        return;
    case PEERING_COPYING:
        if (p->failed) {
            peering_fail_round(p, now);
            return;
        }
        peering_copy_some(p);
        if ((p->copies > 0 && RULE(wait_for_copies)) || !list_empty(&p->todo))
            return;
        p->failed_rounds = 0;
        pg->agreed = peering_positions(p);
        p->awaited = 0;
        peering_move(p, PEERING_JOINING);
        osd_pg_wake(pg);
        return;
    case PEERING_JOINING:
        peering_step_joining(p);
        if (p->state == PEERING_ACTIVATING)
            peering_activate(p);
        return;
    case PEERING_ACTIVATING:
        if (MUTANT(round_after_activate))
            peering_restart(p);
        else
            peering_activate(p);
        return;
    }
}

void osd_peering_admit(struct osd_peering *p)
{
    for (uint32_t i = 0; i < p->peers_count; i++) {
        if (p->peers[i].chosen)
            osd_pg_admit(p->pg, p->peers[i].osd, p->peers[i].incarnation);
    }
    for (uint32_t i = 0; i < p->joiners_count; i++)
        osd_pg_admit(p->pg, p->joiners[i], p->joiners_lives[i]);
    /* Until their first leases say otherwise, so that the same write is not let in again. */
    for (uint32_t left = p->full_shards; left != 0; left &= left - 1) {
        const uint32_t osd = p->pg->view.holders[__builtin_ctz(left)];
        if (osd != p->pg->osd->config.id)
            osd_peer(p->pg->osd, osd)->space.tiers = osd_tiers_at(OSD_TIER_NONE);
    }
}

void osd_peering_start(struct osd_pg *pg)
{
    struct osd_peering *p = mem_zalloc(sizeof(*p));

    check(pg->peering == NULL);
    pg->peering = p;
    pg->lapsed_shards.count = 0;
    p->pg = pg;
    p->epoch = pg->view.epoch;
    p->below = p->held_above = osd_missed_held_above(pg);
    pg->agreed = 0;
    pg->has_refuted = false;
    p->round = pg->code.k != 0 ? osd_pg_push_number(pg) : 0;
    list_init(&p->link);
    list_init(&p->todo);
    list_init(&p->all);
    hash_init(&p->objects, 64);
    p->peers_count = pg->view.set_count;
    for (uint32_t i = 0; i < p->peers_count; i++) {
        p->peers[i].peering = p;
        p->peers[i].osd = pg->view.set[i];
        p->peers[i].answer = mem_alloc_aligned(OSD_LIST_CHUNK, 64);
    }
    osd_pg_wake(pg);
}

/* When its last call has come back. */
static void peering_free(struct osd_peering *p)
{
    for (uint32_t i = 0; i < p->peers_count; i++) {
        if (p->peers[i].in_flight)
            return;
    }
    list_remove(&p->link);
    peering_drop_objects(p);
    hash_deinit(&p->objects);
    for (uint32_t i = 0; i < p->peers_count; i++) {
        free(p->peers[i].answer);
        free(p->peers[i].list);
        free(p->peers[i].match);
    }
    free(p);
}

void osd_peering_stop(struct osd_pg *pg)
{
    struct osd_peering *p = pg->peering;

    if (p == NULL)
        return;
    pg->peering = NULL;
    p->given_up = true;
    peering_end_turn(p);
    list_push(&pg->osd->peerings_leaving, &p->link);
    osd_copies_reset(pg, false);
    osd_recovery_stop(pg);
    for (uint32_t i = 0; i < p->peers_count; i++) {
        if (p->peers[i].in_flight)
            rpc_call_cancel(pg->osd->net, &p->peers[i].call);
    }
    peering_free(p);
}

void osd_peerings_free(struct osd *o)
{
    for (struct list *l = list_pop(&o->peerings_leaving); l != NULL;
         l = list_pop(&o->peerings_leaving)) {
        struct osd_peering *p = container_of(l, struct osd_peering, link);
        for (uint32_t i = 0; i < p->peers_count; i++)
            p->peers[i].in_flight = false;
        peering_free(p);
    }
}
