#include "osd/recovery/copy.h"

#include <errno.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "base/state.h"
#include "osd/blocks.h"
#include "osd/ec/ec.h"
#include "osd/ec/shards.h"
#include "osd/internal.h"
#include "osd/layers/layers.h"
#include "osd/member.h"
#include "osd/object.h"
#include "osd/object_id.h"
#include "osd/pg.h"
#include "osd/pin.h"
#include "osd/purge.h"
#include "osd/recovery/recovery.h"
#include "osd/scrub/repair.h"
#include "osd/scrub/scrub.h"
#include "osd/space.h"
#include "osd/split.h"
#include "osd/wire.h"
#include "store/lost.h"

/*
 * One object's whole state, on its way from one OSD to others. One machine has five tasks:
 *
 *   activation, at the candidate   [FETCHING | READING] -> [REPLACING] -> [PUSHING] -> DONE
 *   recovery, at the primary       LOCKING -> READING -> PUSHING -> DONE
 *   repair, at the primary         LOCKING -> FETCHING -> REPLACING -> DONE
 *   mending what compare.c found   as recovery, or as repair
 *   answering a fetch              READING -> ANSWERING
 *   answering a push               REPLACING -> DONE
 *
 * If a repair cannot fetch, READING follows; and if that fails, or a recovery's, SALVAGING may (salvage.c).
 *
 * In a coded PG nobody has what is to be copied: READING makes the shard from the others (rebuild.c). If
 * our own index is not to be trusted, FETCHING comes before that, for the state alone. A held version
 * takes a second push (held.c).
 *
 * Pushes are numbered (epoch, counter). A member applies each once, and none after a later one. So
 * a push of an abandoned round cannot arrive after one of the next round (R8).
 */

static void copy_step(struct task *task);

static const uint32_t copy_moves[] = {
    [OSD_COPY_LOCKING] =
        TO(OSD_COPY_FETCHING) | TO(OSD_COPY_READING) | TO(OSD_COPY_REPLACING) | TO(OSD_COPY_DONE),
    [OSD_COPY_FETCHING] =
        TO(OSD_COPY_READING) | TO(OSD_COPY_REPLACING) | TO(OSD_COPY_PUSHING) | TO(OSD_COPY_DONE),
    [OSD_COPY_READING] = TO(OSD_COPY_SALVAGING) | TO(OSD_COPY_REPLACING) | TO(OSD_COPY_PUSHING) |
                         TO(OSD_COPY_ANSWERING) | TO(OSD_COPY_DONE),
    [OSD_COPY_SALVAGING] =
        TO(OSD_COPY_ANSWERING) | TO(OSD_COPY_REPLACING) | TO(OSD_COPY_PUSHING) | TO(OSD_COPY_DONE),
    [OSD_COPY_REPLACING] = TO(OSD_COPY_PUSHING) | TO(OSD_COPY_DONE),
    [OSD_COPY_PUSHING] = TO(OSD_COPY_PUSHING) | TO(OSD_COPY_DONE),
    [OSD_COPY_ANSWERING] = 0,
    [OSD_COPY_DONE] = 0,
};

static void copy_move(struct osd_copy *c, enum osd_copy_state next)
{
    check(state_may_move(copy_moves, c->state, next));
    c->state = next;
}

static void copy_get_room(struct osd_copy *c)
{
    struct osd *o = c->osd;

    if (c->kind == OSD_COPY_PUSH)
        return;
    if (c->kind == OSD_COPY_RECOVERY) {
        c->data = pool_get(&o->copy_small_pool);
        c->data_size = OSD_SMALL_MAX;
        c->body = c->data + OSD_SMALL_MAX;
        return;
    }
    c->data = pool_get(&o->copy_data_pool);
    c->data_size = STORE_OBJECT_MAX;
    c->body = pool_get(&o->copy_body_pool);
}

static void copy_put_room(struct osd_copy *c)
{
    struct osd *o = c->osd;

    if (c->kind == OSD_COPY_RECOVERY) {
        pool_put(&o->copy_small_pool, c->data);
    } else if (c->kind != OSD_COPY_PUSH) {
        pool_put(&o->copy_data_pool, c->data);
        pool_put(&o->copy_body_pool, c->body);
    }
}

struct osd_copy *osd_copy_get(struct osd_pg *pg, enum osd_copy_kind kind)
{
    static const uint32_t most[OSD_COPY_KINDS] = {OSD_COPIES_OWN, OSD_COPIES_RECOVERY,
                                                  OSD_COPIES_FETCH, OSD_COPIES_PUSH};
    struct osd *o = pg->osd;

    if (o->copies[kind] == most[kind])
        return NULL;

    struct osd_copy *c = pool_get(&o->copies_pool);
    check(c != NULL);
    memset(c, 0, offsetof(struct osd_copy, st));
    c->osd = o;
    c->pg = pg;
    c->kind = kind;
    c->serving = kind == OSD_COPY_FETCH || kind == OSD_COPY_PUSH;
    copy_get_room(c);
    memset(&c->st, 0, offsetof(struct osd_state, crcs));
    task_init(&c->task, copy_step);
    list_init(&c->link);
    list_push(&pg->copies, &c->link);
    o->copies[kind]++;
    return c;
}

void osd_copy_put(struct osd_copy *c)
{
    struct osd *o = c->osd;

    o->copies[c->kind]--;
    o->repairs -= c->scrubbed;
    list_remove(&c->link);
    task_cancel(&c->task);
    osd_unpin(&c->pin);
    copy_put_room(c);
    pool_put(&o->copies_pool, c);
}

/* ---- The state ---- */

/* Every block of `data` against its crc. */
static bool state_verify(const struct osd_state *st, const uint8_t *data)
{
    uint32_t n = 0;

    for (uint32_t block = 0; block < STORE_BLOCKS_MAX; block++) {
        if (!osd_has_block(st->present, block))
            continue;
        const uint8_t *at = data + (size_t)n * STORE_BLOCK;
        if (crc32c_block(st->id.image, st->id.object, block, at, STORE_BLOCK) != st->crcs[n] &&
            !store_is_lost(at, &st->id, block, st->crcs[n]))
            return false;
        n++;
    }
    return true;
}

bool osd_copy_has_stand_in(const struct osd_copy *c)
{
    for (uint32_t n = 0, block = 0; n < c->st.blocks; n++, block++) {
        block = osd_next_block(c->st.present, block);
        if (store_is_lost(c->data + (size_t)n * STORE_BLOCK, &c->st.id, block, c->st.crcs[n]))
            return true;
    }
    return false;
}

static void state_add_dedups(struct osd_state *st, const struct store_dedup *add, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        bool have = false;
        for (uint32_t k = 0; k < st->dedups_count && !have; k++)
            have = st->dedups[k].client == add[i].client && st->dedups[k].seq == add[i].seq;
        if (!have && st->dedups_count < OSD_DEDUPS_MAX)
            st->dedups[st->dedups_count++] = add[i];
    }
}

/* ---- Phases ---- */

static void copy_begin_fetch(struct osd_copy *c);
static void copy_begin_read(struct osd_copy *c);
static void copy_begin_replace(struct osd_copy *c);
static void copy_begin_push(struct osd_copy *c);

/* True: the object is in memory, until the copy is put. That of a request already is. */
static bool copy_pin(struct osd_copy *c)
{
    return osd_pin_is_loaded(osd_pin(c->osd, &c->pin, &c->st.id, OSD_PIN_BACKGROUND, &c->task));
}

static bool copy_is_unknown(const struct osd_copy *c)
{
    return store_is_unknown(c->osd->store, &c->st.id);
}

/* What it would replace. False: nothing, or nothing that we know. */
static bool copy_lookup_old(const struct osd_copy *c, struct store_object *out)
{
    return !copy_is_unknown(c) && store_lookup(c->osd->store, &c->st.id, out);
}

static void copy_finish(struct osd_copy *c, int result)
{
    if (c->use.object != NULL)
        osd_use_end(&c->use);
    c->result = result;
    copy_move(c, OSD_COPY_DONE);
    if (!c->serving) {
        c->done(c);
        return;
    }
    struct rpc_request *req = c->req;
    uint8_t body[WIRE_LOAD_SIZE]; /* a body this short is copied by rpc_reply() */
    if (c->kind == OSD_COPY_PUSH && result == 0)
        req->reply_body = wire_load_report_encode(osd_load_report_make(c->osd), body);
    osd_copy_put(c);
    rpc_reply_status(req, result);
}

static void copy_on_fetch(struct rpc_call *call)
{
    struct osd_copy *c = container_of(call, struct osd_copy, fetch);

    c->waits--;
    c->is_fetching = false;
    c->result = call->status;
    loop_wake(c->osd->loop, &c->task);
}

/* Of all blocks, to the beginning of c->data. */
static void copy_prepare_fetch(struct osd_copy *c, uint32_t from, struct wire_fetch m)
{
    struct osd *o = c->osd;

    c->waits = 1;
    c->is_fetching = true;
    c->fetch = (struct rpc_call){
        .to = net_endpoint_make(NET_OSD, from),
        .kind = WIRE_FETCH,
        .pg = c->pg->id,
        .epoch = c->pg->view.epoch,
        .to_incarnation = osd_incarnation_of(o, from),
        .revision = c->pg->view_revision,
        .body = wire_fetch_encode(m, c->body),
        .deadline_ns = loop_now(o->loop) + 2 * NS_PER_S,
        .body_buf = c->body + WIRE_FETCH_BLOCK_SIZE,
        .body_buf_size = OSD_STATE_BYTES_MAX,
        .data_buf = c->data,
        .data_buf_size = STORE_OBJECT_MAX,
        .done = copy_on_fetch,
    };
}

static void copy_begin_fetch(struct osd_copy *c)
{
    const struct wire_fetch m = {.id = c->st.id,
                                 .dedup_above = c->st.dedup_above,
                                 .has_block = c->gives_up && c->shard == 0,
                                 .block = WIRE_FETCH_STAND_INS};

    copy_move(c, OSD_COPY_FETCHING);
    copy_prepare_fetch(c, c->from, m);
    rpc_call_start(c->osd->net, &c->fetch);
}

void osd_copy_fetch_block(struct osd_copy *c, uint32_t osd, uint32_t block)
{
    const struct wire_fetch m = {
        .id = c->st.id, .dedup_above = UINT64_MAX, .has_block = true, .block = block};

    copy_prepare_fetch(c, osd, m);
    c->fetch.body_buf_size = (uint32_t)wire_state_size(1, 0);
    c->fetch.data_buf = c->data + (size_t)block * STORE_BLOCK;
    c->fetch.data_buf_size = STORE_BLOCK;
    rpc_call_start(c->osd->net, &c->fetch);
}

static int copy_take_fetched(struct osd_copy *c)
{
    struct store_id id = c->st.id;

    if (c->result != 0)
        return c->result;
    if (!wire_state_decode(c->fetch.reply_body, &c->st) || !osd_same_id(&c->st.id, &id) ||
        c->fetch.reply_data_len != c->st.blocks * STORE_BLOCK)
        return -EPROTO;
    return state_verify(&c->st, c->data) ? 0 : -EBADMSG;
}

/* A repair takes only what our own store should hold, and in this PG. A mend replaces only what was judged. */
static bool copy_is_wanted(const struct osd_copy *c)
{
    struct store_object own;
    uint64_t version;

    if (c->restores) /* a shard must not commit a version that may still be rolled back */
        return copy_is_unknown(c) && osd_restore_holds(c->pg, c->epoch, c->expect) &&
               (c->shard == 0 || c->st.version <= osd_pg_settled(c->pg));
    if ((c->repair || c->mend) && copy_is_unknown(c))
        return false;
    if (!c->repair)
        return !c->mend || !c->replace || osd_digest(c->pg, &c->st.id, &version) == c->expect;
    if (c->shard != 0 && store_digest(c->osd->store, &c->st.id, &version) == STORE_DIGEST_BUSY)
        return false; /* it would take the place of what is prepared, or waits to be */
    return store_lookup(c->osd->store, &c->st.id, &own) && own.version == c->st.version &&
           own.pg == c->pg->id && osd_pg_is_sorted(c->pg);
}

static void copy_on_read(struct store_read *sr)
{
    struct osd_copy *c = container_of(sr, struct osd_copy, sr);

    c->waits--;
    c->result = sr->result;
    loop_wake(c->osd->loop, &c->task);
}

/* The blocks of the state; 0, or why they will not come. */
static int copy_read_blocks(struct osd_copy *c)
{
    struct osd_state *st = &c->st;
    const uint32_t first = c->only != 0 ? c->only - 1 : 0;
    uint32_t last = 0;

    for (uint32_t block = 0; block < STORE_BLOCKS_MAX; block++)
        last = osd_has_block(st->present, block) ? block : last;
    if ((last + 1) * STORE_BLOCK > c->data_size)
        return -EFBIG; /* no client of its pool wrote that */
    c->sr = (struct store_read){
        .id = st->id,
        .offset = first * STORE_BLOCK,
        .len = (last + 1 - first) * STORE_BLOCK,
        .buf = c->data + (size_t)first * STORE_BLOCK,
        .crcs = st->crcs + first,
        .newest = true,
        .done = copy_on_read,
    };
    if (c->shard != 0)
        return osd_rebuild_start(c);
    store_read_start(c->osd->store, &c->sr);
    return 0;
}

static void copy_await_blocks(struct osd_copy *c)
{
    c->st.shard = c->shard != 0 ? c->shard : c->st.shard;
    c->result = c->st.blocks > 0 ? copy_read_blocks(c) : 0;
    c->waits = c->st.blocks > 0 && c->result == 0;
    if (c->waits == 0)
        loop_wake(c->osd->loop, &c->task);
}

static void state_keep_block(struct osd_state *st, uint32_t block)
{
    const uint64_t is_there = osd_has_block(st->present, block);

    memset(st->present, 0, sizeof(st->present));
    st->present[block / 64] = is_there << (block % 64);
}

static void copy_begin_read(struct osd_copy *c)
{
    struct osd *o = c->osd;
    struct store_object object = {.id = c->st.id};
    struct osd_state *st = &c->st;
    /* The other shards may be gone already. */
    const bool is_over = c->shard != 0 && osd_image_is_gone(o, st->id.image);

    copy_move(c, OSD_COPY_READING);
    c->result = 0;
    st->version = 0;
    st->deleted = true;
    memset(st->present, 0, sizeof(st->present));
    if (copy_is_unknown(c) && !MUTANT(unknown_is_absent)) {
        c->result = -EBADMSG;
        c->salvages = false;
        loop_wake(o->loop, &c->task);
        return;
    }
    if (copy_lookup_old(c, &object) && (!is_over || object.deleted)) {
        if (object.waits) { /* this version's blocks are not there yet */
            c->result = -EAGAIN;
            loop_wake(o->loop, &c->task);
            return;
        }
        st->version = object.version;
        st->deleted = object.deleted || object.version == 0;
        st->shard = object.shard;
        memcpy(st->present, object.present, sizeof(st->present));
    }
    if (c->is_of_records)
        memset(st->present, 0, sizeof(st->present));
    if (c->only != 0)
        state_keep_block(st, c->only - 1);
    st->dedups_count = osd_dedups_newest(o, &st->id, st->dedup_above, st->dedups, OSD_DEDUPS_MAX);
    if (c->how == WIRE_PUSH_RECOVERY && MUTANT(records_not_brought))
        st->dedups_count = 0;
    st->blocks = osd_count_blocks(st->present);
    copy_await_blocks(c);
}

/* Only the blocks there are, one behind the other, and their crcs. */
static int copy_take_read(struct osd_copy *c)
{
    struct osd_state *st = &c->st;
    uint32_t n = 0;

    if (c->result != 0)
        return c->result;
    if (st->blocks == 0)
        return 0;
    if (c->sr.version != st->version) {
        MARK(sub_write_overtakes_a_fetch);
        return -EAGAIN; /* whoever asks, asks again */
    }
    for (uint32_t block = 0; n < st->blocks; block++) {
        if (!osd_has_block(st->present, block))
            continue;
        if (n != block)
            memcpy(c->data + (size_t)n * STORE_BLOCK, c->data + (size_t)block * STORE_BLOCK,
                   STORE_BLOCK);
        st->crcs[n++] = st->crcs[block];
    }
    return 0;
}

static void copy_on_store(struct store_write *sw)
{
    struct osd_copy *c = container_of(sw, struct osd_copy, sw);

    c->waits--;
    c->result = sw->result;
    osd_pg_store_done(c->pg);
    loop_wake(c->osd->loop, &c->task);
}

/*
 * Make the own store hold the state. In an activation the newer version wins and dedup records are
 * united; in recovery what is here counts for nothing (R8).
 */
static void copy_begin_replace(struct osd_copy *c)
{
    struct osd *o = c->osd;
    struct store_object object = {.version = 0};
    bool known = copy_lookup_old(c, &object);
    bool activation = c->how == WIRE_PUSH_ACTIVATION;
    bool ours_wins = activation && known && object.version >= c->st.version;
    bool nothing = c->st.version == 0 && c->st.dedups_count == 0;

    if (c->is_of_records && !ours_wins) { /* it would empty the object */
        copy_finish(c, -EAGAIN);
        return;
    }
    MARK_IF(ours_wins, push_brings_nothing_newer);
    MARK_IF(!activation && known && object.version > c->st.version, leftover_is_replaced);
    MARK_IF(nothing && known, leftover_is_dropped);
    MARK_IF(!nothing && c->st.deleted, tombstone_is_copied);
    if (osd_image_is_gone(o, c->st.id.image)) /* what this brings back goes with the next pass */
        osd_want_purge(o);
    copy_move(c, OSD_COPY_REPLACING);
    c->result = 0;
    c->waits = 1;
    c->sw = (struct store_write){
        .kind = ours_wins ? STORE_DEDUP
                : nothing ? STORE_PURGE
                          : STORE_REPLACE,
        .id = c->st.id,
        .pg = c->pg->id,
        .version = c->st.version,
        .data = c->data,
        .crcs = c->st.crcs,
        .deleted = c->st.deleted,
        .covers = store_layer_number(c->st.id.image) != 0 || c->st.shard != 0,
        .shard = c->st.shard,
        .dedups = c->st.dedups,
        .dedups_count = c->st.dedups_count,
        .dedup_above = activation || MUTANT(records_stay) ? UINT64_MAX : c->st.dedup_above,
        .done = copy_on_store,
    };
    memcpy(c->sw.present, c->st.present, sizeof(c->sw.present));
    c->pg->store_busy++;
    if ((ours_wins && c->st.dedups_count == 0) || (nothing && !known)) {
        copy_on_store(&c->sw); /* nothing to change; its result is 0 */
        return;
    }
    store_write_start(o->store, &c->sw);
}

static void copy_begin_prepare(struct osd_copy *c)
{
    copy_move(c, OSD_COPY_REPLACING);
    c->waits = 1;
    c->sw.done = copy_on_store;
    osd_held_push_describe(c);
    c->pg->store_busy++;
    store_write_start(c->osd->store, &c->sw);
}

static void copy_on_leg(struct rpc_call *call)
{
    struct osd_copy_leg *leg = container_of(call, struct osd_copy_leg, call);
    struct wire_load_report report;

    if (call->status == 0 && wire_load_report_decode(call->reply_body, &report))
        osd_load_report_take(leg->copy->osd, leg->osd, report);
    leg->result = call->status;
    leg->copy->waits--;
    loop_wake(leg->copy->osd->loop, &leg->copy->task);
}

static void copy_begin_push(struct osd_copy *c)
{
    struct osd *o = c->osd;

    copy_move(c, OSD_COPY_PUSHING);
    c->waits = c->legs_count;
    const struct wire_push m = {
        .number = osd_pg_push_number(c->pg),
        .how = c->how,
        .is_of_records = c->is_of_records,
        .expect = c->expect,
        .rows = c->held.rows,
        .state = &c->st,
    };
    const struct slice body = wire_push_encode(m, c->body);
    c->iov = (struct iovec){c->data, (size_t)c->st.blocks * STORE_BLOCK};
    for (uint32_t i = 0; i < c->legs_count; i++) {
        struct osd_copy_leg *leg = &c->legs[i];
        leg->copy = c;
        leg->result = 1;
        leg->call = (struct rpc_call){
            .to = net_endpoint_make(NET_OSD, leg->osd),
            .kind = WIRE_PUSH,
            .pg = c->pg->id,
            .epoch = c->pg->view.epoch,
            .to_incarnation = osd_incarnation_of(o, leg->osd),
            .revision = c->pg->view_revision,
            .body = body,
            .data = c->st.blocks > 0 ? &c->iov : NULL,
            .data_count = c->st.blocks > 0 ? 1 : 0,
            .deadline_ns = loop_now(o->loop) + 2 * NS_PER_S,
            .done = copy_on_leg,
        };
        rpc_call_start(o->net, &leg->call);
    }
}

/* That another one's device has failed, or the push was damaged on its way, must not look as if the object could not
 * be read. */
static int copy_push_result(const struct osd_copy *c)
{
    for (uint32_t i = 0; i < c->legs_count; i++) {
        if (c->legs[i].result != 0)
            return osd_is_unreadable(c->legs[i].result) ? -EAGAIN : c->legs[i].result;
    }
    return 0;
}

static void copy_on_replied(struct rpc_request *req, void *arg)
{
    (void)req;
    osd_copy_put(arg);
}

static void copy_answer_fetch(struct osd_copy *c)
{
    struct rpc_request *req = c->req;

    copy_move(c, OSD_COPY_ANSWERING);
    req->status = 0;
    req->reply_body = wire_state_encode(&c->st, c->body);
    req->reply_data = c->data;
    req->reply_data_len = c->st.blocks * STORE_BLOCK;
    req->replied = copy_on_replied;
    req->replied_arg = c;
    rpc_reply(req);
}

/* ---- The machine ---- */

/* Own copies end with the reign; those we do for others end with their epoch (R3). */
static bool copy_is_void(const struct osd_copy *c)
{
    if (c->serving)
        return c->req->epoch < c->pg->promised;
    return c->refused || c->pg->promised > c->pg->view.epoch;
}

static void copy_have_state(struct osd_copy *c)
{
    state_add_dedups(&c->st, c->add, c->add_count);
    if (c->replace || c->add_count > 0)
        copy_begin_replace(c);
    else if (c->legs_count > 0)
        copy_begin_push(c);
    else
        copy_finish(c, 0);
}

static void copy_have_blocks(struct osd_copy *c, int result)
{
    if (result != 0) {
        copy_finish(c, result);
    } else if (c->state == OSD_COPY_FETCHING && c->shard != 0) {
        copy_move(c, OSD_COPY_READING);
        copy_await_blocks(c);
    } else if (!copy_is_wanted(c)) {
        copy_finish(c, -EAGAIN);
    } else if (c->serving) {
        copy_answer_fetch(c);
    } else {
        copy_have_state(c);
    }
}

static void copy_step_locking(struct osd_copy *c)
{
    if (!copy_pin(c) || (c->use.object != NULL && !c->use.begun) ||
        (c->repair && !copy_is_unknown(c) && osd_repair_awaits_commit(c)))
        return;
    if (c->from != 0)
        copy_begin_fetch(c);
    else
        copy_begin_read(c);
}

static void copy_step_fetching(struct osd_copy *c)
{
    if (c->salvages && osd_is_unreadable(c->result)) {
        c->from = 0;
        copy_begin_read(c);
    } else {
        copy_have_blocks(c, copy_take_fetched(c));
    }
}

static void copy_step_reading(struct osd_copy *c)
{
    if (c->state == OSD_COPY_SALVAGING) {
        c->result = osd_salvage_step(c);
    } else if (c->salvages && osd_is_unreadable(c->result)) {
        copy_move(c, OSD_COPY_SALVAGING);
        c->result = osd_salvage_start(c);
    }
    if (c->waits == 0)
        copy_have_blocks(c, copy_take_read(c));
}

static void copy_step_pushing(struct osd_copy *c)
{
    const int result = copy_push_result(c);

    if (result != 0 || c->held.version == 0) {
        copy_finish(c, result);
        return;
    }
    osd_held_copy_prepared(c);
    copy_begin_push(c);
}

static void copy_step_phase(struct osd_copy *c)
{
    switch (c->state) {
    case OSD_COPY_LOCKING:
        copy_step_locking(c);
        return;
    case OSD_COPY_FETCHING:
        copy_step_fetching(c);
        return;
    case OSD_COPY_READING:
    case OSD_COPY_SALVAGING:
        copy_step_reading(c);
        return;
    case OSD_COPY_REPLACING:
        if (c->result == 0 && !c->serving && c->legs_count > 0)
            copy_begin_push(c);
        else
            copy_finish(c, c->result);
        return;
    case OSD_COPY_PUSHING:
        copy_step_pushing(c);
        return;
    case OSD_COPY_ANSWERING:
    case OSD_COPY_DONE:
        return;
    }
}

static void copy_step(struct task *task)
{
    struct osd_copy *c = container_of(task, struct osd_copy, task);

    if (c->waits > 0 || c->state == OSD_COPY_DONE || c->state == OSD_COPY_ANSWERING)
        return;
    MARK_IF(copy_is_void(c), copy_outlives_its_reign);
    if (copy_is_void(c))
        copy_finish(c, -EAGAIN);
    else
        copy_step_phase(c);
}

static void copy_on_begin(struct osd_use *u)
{
    struct osd_copy *c = container_of(u, struct osd_copy, use);

    loop_wake(c->osd->loop, &c->task);
}

static void copy_on_refuse(struct osd_use *u, int status)
{
    struct osd_copy *c = container_of(u, struct osd_copy, use);

    (void)status;
    c->refused = true;
    loop_wake(c->osd->loop, &c->task);
}

void osd_copy_target(struct osd_copy *c, uint32_t osd)
{
    check(c->legs_count < OSD_MEMBERS_MAX);
    c->legs[c->legs_count++].osd = osd;
}

void osd_copy_start(struct osd_copy *c)
{
    check(c->done != NULL);

    if (c->locked && RULE(copy_lock)) {
        c->use = (struct osd_use){
            .kind = OSD_USE_COPY,
            .len = STORE_OBJECT_MAX,
            .accepts_unknown = true,
            .begin = copy_on_begin,
            .refuse = copy_on_refuse,
        };
        if (osd_use_start(c->pg, &c->st.id, &c->use) != 0)
            copy_on_refuse(&c->use, -EBUSY);
    } else {
        copy_step_locking(c);
    }
}

static void copy_orphaned(struct osd_copy *c)
{
    osd_copy_put(c);
}

/* Whoever started them is going: they end as soon as nothing holds their memory, and nobody hears
 * of it. */
void osd_copies_reset(struct osd_pg *pg, bool reign_is_over)
{
    for (struct list *pos = pg->copies.next, *next; pos != &pg->copies; pos = next) {
        struct osd_copy *c = container_of(pos, struct osd_copy, link);
        next = pos->next;
        if (c->serving || ((c->repair || c->mend) && !reign_is_over))
            continue;
        if (c->state == OSD_COPY_DONE) {
            osd_copy_put(c);
            continue;
        }
        c->refused = true;
        if (!c->mend) { /* its owner stays, and waits for it */
            c->done = copy_orphaned;
            c->owner = NULL;
        }
        if (c->is_fetching)
            rpc_call_cancel(c->osd->net, &c->fetch);
        for (uint32_t i = 0; c->state == OSD_COPY_PUSHING && i < c->legs_count; i++) {
            if (c->legs[i].result == 1)
                rpc_call_cancel(c->osd->net, &c->legs[i].call);
        }
        loop_wake(c->osd->loop, &c->task);
    }
}

/* ---- For others ---- */

void osd_fetch_handle(struct osd *o, struct osd_pg *pg, struct rpc_request *req)
{
    struct wire_fetch m;

    (void)o;
    if (!wire_fetch_decode(req->body, &m) || (m.block == WIRE_FETCH_STAND_INS && pg->code.k != 0)) {
        rpc_reply_status(req, -EINVAL);
        return;
    }
    struct osd_copy *c = osd_copy_get(pg, OSD_COPY_FETCH);
    if (c == NULL) {
        rpc_reply_status(req, -EBUSY);
        return;
    }
    c->req = req;
    c->st.id = m.id;
    c->st.dedup_above = m.dedup_above;
    c->salvages = m.block == WIRE_FETCH_STAND_INS;
    c->only = m.has_block && !c->salvages ? 1 + (uint32_t)m.block : 0;
    if (copy_pin(c))
        copy_begin_read(c);
    else
        copy_finish(c, -EAGAIN);
}

/* By how many slots the copy is bigger than what it replaces, if zeros take none. */
static int32_t push_growth(struct osd *o, const struct osd_state *st)
{
    int32_t growth = 0;
    uint32_t crc, n = 0;

    for (uint32_t block = 0; block < STORE_BLOCKS_MAX; block++) {
        if (osd_has_block(st->present, block))
            growth += osd_takes_slot(&st->id, st->shard != 0, block, st->crcs[n++]);
        if (store_block_crc(o->store, &st->id, block, &crc))
            growth -= osd_takes_slot(&st->id, st->shard != 0, block, crc);
    }
    return growth;
}

/* Recovery must not use up what writes that were let in need. */
static bool push_fits(struct osd_pg *pg, const struct osd_copy *c)
{
    struct osd *o = pg->osd;
    struct store_object own;

    if (c->how == WIRE_PUSH_ACTIVATION || c->st.deleted)
        return true;
    if (copy_lookup_old(c, &own) && c->st.blocks <= osd_count_blocks(own.present) &&
        (osd_disk_has_space(o, OSD_TIER_CLIENT) || push_growth(o, &c->st) <= 0))
        return true;
    return osd_reservation_draw(pg, c->st.blocks * STORE_BLOCK);
}

/* A push that comes late, when clients have written meanwhile, changes nothing. */
static bool push_meets_what_it_expects(const struct osd_pg *pg, const struct osd_copy *c,
                                       uint64_t digest)
{
    uint64_t version;

    return osd_digest(pg, &c->st.id, &version) == digest;
}

/* A retry must not rely on what the first attempt has yet to make durable. */
static bool push_is_early(const struct osd_pg *pg, const struct osd_copy *c)
{
    if (c->how != WIRE_PUSH_RECOVERY || c->st.version != 0) /* the store keeps writes in order */
        return false;
    list_for_each (pos, &pg->copies) {
        const struct osd_copy *other = container_of(pos, struct osd_copy, link);
        if (other->state == OSD_COPY_REPLACING && osd_same_id(&other->st.id, &c->st.id))
            return true;
    }
    return false;
}

static int push_parse(struct osd_pg *pg, struct rpc_request *req, struct osd_copy *c)
{
    struct wire_push m = {.state = &c->st};

    if (!wire_push_decode(req->body, &m) || req->data_len != c->st.blocks * STORE_BLOCK ||
        c->st.shard > pg->code.n || (pg->code.k != 0 && c->st.shard == 0 && c->st.blocks > 0))
        return -EINVAL;
    c->how = m.how;
    c->is_of_records = m.is_of_records;
    c->expect = m.expect;
    c->held.rows = m.rows;
    if (c->how == WIRE_PUSH_PREPARE && !osd_held_push_is_valid(c))
        return -EINVAL;
    if (!state_verify(&c->st, req->data))
        return -EBADMSG;
    if (!copy_pin(c) || push_is_early(pg, c))
        return -EAGAIN;
    if (c->how == WIRE_PUSH_RECOVERY && pg->osd->copies[OSD_COPY_PUSH] > OSD_COPIES_PUSHED)
        return -EBUSY;
    if (c->how == WIRE_PUSH_MEND && !push_meets_what_it_expects(pg, c, c->expect))
        return -EAGAIN;
    if (m.number <= pg->push_last && RULE(push_numbers)) {
        MARK(push_behind_a_later_one_is_refused);
        return -EAGAIN;
    }
    if (!push_fits(pg, c))
        return -ENOSPC;
    pg->push_last = m.number;
    return 0;
}

void osd_push_handle(struct osd *o, struct osd_pg *pg, struct rpc_request *req)
{
    struct osd_copy *c = osd_copy_get(pg, OSD_COPY_PUSH);

    (void)o;
    if (c == NULL) {
        rpc_reply_status(req, -EBUSY);
        return;
    }
    int result = push_parse(pg, req, c);
    bool settled = c->how == WIRE_PUSH_ACTIVATION && c->st.version <= pg->stable &&
                   RULE(push_age); /* R8: long done */
    MARK_IF(settled, push_of_long_ago);
    if (result != 0 || settled) {
        osd_copy_put(c);
        rpc_reply_status(req, result);
        return;
    }
    c->req = req;
    if (c->how == WIRE_PUSH_RECOVERY)
        osd_pg_joins(pg, req->epoch);
    c->data = req->data;
    if (c->how == WIRE_PUSH_PREPARE)
        copy_begin_prepare(c);
    else
        copy_begin_replace(c);
}
