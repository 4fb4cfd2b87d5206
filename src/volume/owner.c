#include "volume/owner.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "io/allocator.h"
#include "volume/account.h"
#include "volume/admit.h"
#include "volume/bucket/bucket.h"
#include "volume/cache.h"
#include "volume/cut.h"
#include "volume/damage.h"
#include "volume/db.h"
#include "volume/disk.h"
#include "volume/fetch.h"
#include "volume/reader.h"
#include "volume/relief.h"
#include "volume/rewrap.h"
#include "volume/schedule.h"
#include "volume/snapdir.h"
#include "volume/ticket.h"
#include "volume/trash.h"

/*
 * The life of one volume at its owner:
 *
 *   WAITING --it is ours--> FENCING --all older epochs are over--> OPENING --> SERVING
 *      ^  |                    |                                      |         |  ^
 *      |  +--not ours: gone    +----------------refused---------------+         |  +--> RENEWING
 *      |                                                              |         |          |
 *      +-------------------------- CLOSING <--an error, or not ours---+---------+----------+
 *
 * The fence is a compare-and-set on the image epoch of the map that names us as the owner. A later
 * owner fences after the map that names it, so a node with an old map cannot end the new owner's
 * epoch.
 *
 * RENEWING ends our own epoch, to get rid of a WRITE that does not end and is in the way of another
 * one (writes.h). If the fence succeeds, nobody else had the volume meanwhile. So the database
 * stays open, and what is remembered stays true.
 */
enum owned_state {
    OWNED_WAITING,
    OWNED_FENCING,
    OWNED_OPENING,
    OWNED_SERVING,
    OWNED_RENEWING,
    OWNED_CLOSING
};

enum {
    OWNER_BATCH_MAX = 64,
    OWNER_REQUEST_UNIT = 8 << 10, /* bytes of a long request that count as one more */
    OWNER_WAIT_MS =
        10000, /* for a job or a page; then the waiting requests go back to their gateways */
    OWNER_TICKETS_MAX = 1 << 16, /* for one question */
    OWNER_FENCE_MS = 10000,
    OWNER_LEASE_WAIT_MS = DB_LEASE_MS * 11 / 10, /* clocks drift */
    OWNER_AGAIN_MS = 100,
    OWNER_DOUBLINGS_MAX = 6, /* of that, for a database that does not open */
    OWNER_CLEAN_MS = 1000,
    OWNER_CLEAN_BATCHES = 8, /* ... or after so many batches, if there is more to clean */
    OWNER_CLEAN_FULL_S = 30, /* ... but only after so long, if it has found no room */
    OWNER_CLEAN_BATCH = 16,  /* so many requests count as one more */
    OWNER_THREAD_MS = 5000,  /* until we try again to get one */
    OWNER_FROZEN_BYTES =
        256 << 20, /* may be overwritten during a check, and as much as the cache has */
    OWNER_ROOM_MS = 500,
    OWNER_FULL_MS = 5000,
    /* So long a WRITE may be in the way of others before its gateway is asked whether it lives; if
     * it does not answer; and if it does. */
    OWNER_ASK_MS = 100,
    OWNER_WRITE_MS = 1000,
    OWNER_LIVE_MS = 20000,      /* a disk that hangs is known by then */
    OWNER_LIVE_DOUBLINGS = 2,   /* of that, after epochs that ended for it … */
    OWNER_CALM_MS = 300 * 1000, /* … within such a time */
};

struct owner_request {
    struct list link;           /* in one of owned's queues */
    struct owner_request *twin; /* the same one, asked again meanwhile: it gets the same answer */
    struct owners *first;       /* whose memory it is, and on whose loop it is answered */
    struct owners *serving;     /* has it from when it is lent until it is returned */
    struct list taken_link;     /* in first->taken */
    struct loop_msg msg;
    struct account *account; /* the first loop's */
    uint32_t charge;
    struct rpc_request *rpc;
    struct db_request db;
    struct admit admit;
    struct snapdir_call snapdir;
    struct reader_request reading;
    uint64_t parked_ns;
    bool fetch_has_failed;
    bool is_check;    /* of the live database */
    uint8_t body[12]; /* of the answer */
};

struct owned {
    struct owners *owners;
    struct list link;
    uint32_t volume;
    enum map_volume_kind kind;
    enum owned_state state;
    struct task task;
    struct loop_timer timer;

    struct client_fence fence;
    bool is_fenced; /* the fence came back */

    struct client_handle *image; /* in our epoch */
    struct cluster_disk disk;
    struct zeroer zeroer, spiller;
    struct fetcher fetcher;
    struct db_tenure *tenure; /* while the database is closed; or NULL */
    struct db *db;            /* the worker's while a job runs */

    struct worker *worker;
    struct worker_job job;
    bool has_job;
    int result;        /* of the last job */
    uint32_t failures; /* to open the database, one after the other */
    bool cannot_open;  /* the last of these was for damage */
    enum { FINDING_NONE, FINDING_DAMAGED, FINDING_INTACT } finding; /* not yet told */
    struct db_time now;                                             /* for the job: when it began */
    uint32_t level;                                                 /* of the cluster then */
    struct room_of_pool room;                                       /* in its pool */
    uint64_t room_told_ns; /* by what the disks said then */
    uint64_t room_at_ns;   /* when that is looked at again in any case */
    uint64_t quota;        /* that the pool had then */
    bool is_full;
    struct fs_policy policy;
    struct fs_usage usage; /* after the last job */
    bool lifecycle_fails;  /* likewise */
    uint64_t answered_total;
    bool has_more;        /* to clean */
    uint32_t batches;     /* since it was last cleaned */
    bool lacks_room;      /* a commit has failed for that since */
    uint64_t serve_at_ns; /* OPENING: the last owner's lease is over then; 0: not open yet */
    uint64_t clean_at_ns;
    uint64_t upgrade_at_ns; /* of the database, after that has found no space */
    uint64_t returned_ns;   /* when the queues last went back to the gateways */
    uint64_t *written; /* files that had open WRITEs when the last cleaning began; NULL: unknown */
    uint32_t written_count;

    struct cache_share cache;
    uint64_t cache_bytes; /* for the job */
    struct strain strain;

    uint64_t ticket_last; /* that was given out */
    struct rewrap rewrap; /* of buckets */

    struct writes writes; /* of files */
    bool has_to_renew;    /* one of them does not end */
    uint32_t epoch_last;  /* the last one that was ours */
    uint64_t renewed_ns;
    uint32_t renewals; /* one soon after the other */

    struct list queue, long_queue; /* of what may take long */
    struct list parked;            /* until a page is fetched; the oldest first */
    struct owner_request *check;   /* waits for a moment without a job; or NULL */
    uint32_t batch_count, executed_count;
    struct db_request *batch[OWNER_BATCH_MAX];
};

struct gateway {
    uint32_t node, incarnation;
    bool is_gone; /* nobody listens there any more */
};

/* What the first loop knows for all, on its way to another one. */
struct news {
    struct loop_msg msg;
    struct owners *first;
    bool is_lent, is_old; /* the first loop's; old: more is known by now */
    struct places places;
    struct room_table room;
    uint64_t room_told_ns;
};

struct owners {
    struct owners_config config;
    struct loop *loop;
    struct map_feed feed;
    const struct map *map;
    struct task task;
    struct loop_timer again; /* a volume has got no thread */
    struct room room;        /* other loops than the first only have its table and told_ns */
    struct places places;
    struct news news;
    struct list volumes;
    struct readers readers;
    struct list orphans; /* zeroer_abandon() */
    struct damage_teller teller;
    struct rewrap_reporter rewrap_reporter;

    /* Only on the first loop. */
    struct task news_task;
    struct trash trash;
    struct relief relief;
    struct schedule schedule;
    struct cut cut;
    struct pool requests; /* of all loops */
    struct list taken;    /* those in use */
    struct ledger ledger; /* of those */
    struct cache_budget cache;
    bool is_finishing;

    struct rpc_call question; /* to a gateway's node: is it there? */
    uint8_t question_body[VOLUMES_HEAD];
    bool is_asking;
    struct gateway asked, silent; /* silent: the last one that gave no answer */
};

static struct owned *owners_find(struct owners *o, uint32_t volume)
{
    list_for_each (pos, &o->volumes) {
        struct owned *v = container_of(pos, struct owned, link);
        if (v->volume == volume)
            return v;
    }
    return NULL;
}

/* ---- Damage ---- */

static void owned_tell_finding(struct owned *v)
{
    struct owners *o = v->owners;

    if (v->finding != FINDING_NONE && damage_tell(&o->teller, o->loop, o->config.meta, o->map,
                                                  v->volume, v->finding == FINDING_DAMAGED))
        v->finding = FINDING_NONE;
}

/* A reader has finished a request, which may have been a check. */
static void request_note_check(const struct owner_request *r, int status)
{
    struct volumes_head head;

    volumes_head_get(r->rpc->body.base, &head);
    struct owned *v = owners_find(r->serving, head.volume);
    if (v == NULL || !r->is_check)
        return;
    if (status == 0)
        status = db_check_result(v->kind, (struct slice){r->db.reply, r->db.reply_len});
    if (status != 0 && !damage_explains(status))
        return;
    v->finding = status == 0 ? FINDING_INTACT : FINDING_DAMAGED;
    owned_tell_finding(v);
}

/* After any later epoch, as of a salvage or a rollback, the database may open again. */
static bool owned_is_unreadable(const struct owned *v)
{
    const struct map_volume *row = map_volume(v->owners->map, v->volume);
    const struct map_image *image = row != NULL ? map_image(v->owners->map, row->image) : NULL;

    return v->cannot_open && v->state == OWNED_WAITING && image != NULL &&
           image->epoch == v->epoch_last;
}

/* ---- WRITEs of files ---- */

/* Clients of a dead gateway have moved elsewhere, or have to. The state of its disks says nothing:
 * a gateway lives on without them. */
static bool gateway_is_dead(const struct map *map, const struct write *w)
{
    const struct map_node *node = map_node(map, w->node);

    return node != NULL && node->incarnation > w->incarnation;
}

static void owners_on_heard(struct rpc_call *call)
{
    struct owners *o = container_of(call, struct owners, question);

    o->is_asking = false;
    o->asked.is_gone = call->status == -ECONNREFUSED;
    if (!call->answered)
        o->silent = o->asked;
    else if (o->silent.node == o->asked.node)
        o->silent = (struct gateway){0};
}

/* Asks about a volume that does not exist: a live gateway answers at once that it does not have
 * it. */
static void owners_ask_gateway(struct owners *o, const struct write *w)
{
    if (o->is_asking || w->node == o->config.node)
        return;
    rpc_call_clear(&o->question);
    o->question.to = net_endpoint_make(NET_VOLUMES, w->node);
    o->question.kind = VOLUMES_REQUEST;
    o->question.body = (struct slice){o->question_body, VOLUMES_HEAD};
    o->question.deadline_ns = loop_now(o->loop) + (OWNER_WRITE_MS - OWNER_ASK_MS) * NS_PER_MS / 2;
    o->question.done = owners_on_heard;
    o->asked = (struct gateway){.node = w->node, .incarnation = w->incarnation};
    o->is_asking = true;
    rpc_call_start(o->config.net, &o->question);
}

/* The next epoch only begins when all disks are done with this one, and until then nobody is
 * served. So a WRITE that is only slow gets some time, and more of it if that was not enough. */
static uint64_t owned_patience_ns(struct owned *v, const struct write *w, uint64_t now)
{
    const struct gateway *silent = &v->owners->silent;

    if (gateway_is_dead(v->owners->map, w))
        return 0;
    if (w->node == silent->node && w->incarnation == silent->incarnation)
        return silent->is_gone ? 0 : OWNER_WRITE_MS * NS_PER_MS;
    if (now - v->renewed_ns > OWNER_CALM_MS * NS_PER_MS)
        v->renewals = 0;
    return OWNER_LIVE_MS * NS_PER_MS << v->renewals;
}

/* Somebody waits for it. If it waits itself, its turn will come. */
static void owned_blame(struct owned *v, const struct write *other, uint64_t now)
{
    if (other->blocked_ns == 0)
        return;
    uint64_t blocked_ns = now - other->blocked_ns;
    if (blocked_ns >= owned_patience_ns(v, other, now))
        v->has_to_renew = true;
    /* Also one that counts as silent: only its answer ends that. */
    if (v->has_to_renew || blocked_ns >= OWNER_ASK_MS * NS_PER_MS)
        owners_ask_gateway(v->owners, other);
}

/* False: a WRITE to the same bytes is under way. The request has to come again; if that WRITE does
 * not end, its epoch will. */
static bool owned_admits(struct owned *v, struct owner_request *r)
{
    const struct rpc_request *rpc = r->rpc;
    uint64_t now = loop_now(v->owners->loop);
    struct volumes_head head;

    if (v->kind != MAP_VOLUME_FILES)
        return true;
    volumes_head_get(rpc->body.base, &head);
    const struct write *other = admit_request(
        &v->writes, &head, rpc->from_node, rpc->from_incarnation, now, &r->db.request, &r->admit);
    if (other == NULL)
        return true;
    owned_blame(v, other, now);
    return false;
}

/* It names contents from before a rollback. They lack bytes, and their numbers are given out again.
 * Or it creates a bucket whose forward may have been rolled back, so that nobody would find it. */
static bool owned_has_undone(const struct owned *v, const struct owner_request *r)
{
    uint32_t forwarder = 0;

    if (v->kind != MAP_VOLUME_BUCKETS)
        return false;
    const struct map *map = client_map(v->owners->config.client);
    const uint64_t epoch = bucket_request_begun_epoch(r->db.request, &forwarder);
    const struct map_volume *other = forwarder != 0 ? map_volume(map, forwarder) : NULL;
    return map_is_rolled_back_since(map, other != NULL ? other->image : client_handle_id(v->image),
                                    epoch);
}

/* A CREATE came back from the database, since it would cut a file that is there. True: now it may,
 * and goes there again. */
static bool owned_lets_cut(struct owned *v, struct owner_request *r)
{
    uint64_t now = loop_now(v->owners->loop);

    if (r->db.wants_cut == 0)
        return false;
    const struct write *other =
        admit_create(&v->writes, r->db.client, r->db.id, r->db.wants_cut, now, &r->admit);
    if (other != NULL) {
        owned_blame(v, other, now);
        return false;
    }
    r->db.may_cut = r->db.wants_cut;
    return true;
}

/* ---- Answers ---- */

static void request_free(struct owner_request *r)
{
    account_refund(r->account, r->charge);
    list_remove(&r->taken_link);
    free(r->snapdir.request);
    if (r->db.reply != r->db.room)
        free(r->db.reply);
    pool_put(&r->first->requests, r);
}

static void request_on_replied(struct rpc_request *rpc, void *arg)
{
    (void)rpc;
    request_free(arg);
}

static void request_on_returned(struct loop_msg *msg)
{
    struct owner_request *r = container_of(msg, struct owner_request, msg);

    r->rpc->replied = request_on_replied;
    r->rpc->replied_arg = r;
    rpc_reply(r->rpc);
}

/* The last touch of the volume's loop. */
static void request_return(struct owner_request *r, int status)
{
    r->rpc->status = status;
    r->msg.run = request_on_returned;
    if (r->serving == r->first)
        request_on_returned(&r->msg);
    else
        loop_post(r->first->loop, &r->msg);
}

static void request_answer(struct owned *v, struct owner_request *r, int status)
{
    struct rpc_request *rpc = r->rpc;
    uint32_t ms[2] = {UINT32_MAX, UINT32_MAX};

    fetch_release(&r->db.attempt);
    status = snapdir_end(&r->snapdir, &r->db, status);
    if (r->twin != NULL) {
        if (status == 0)
            db_reply_copy(&r->twin->db, &r->db);
        request_answer(v, r->twin, status);
    }
    const uint64_t now = loop_now(v->owners->loop);
    const struct write *other = admit_answer(&v->writes, &r->admit, status,
                                             (struct slice){r->db.reply, r->db.reply_len}, now, ms);
    if (other != NULL) {
        owned_blame(v, other, now);
        status = -EAGAIN;
    }
    if (status == 0) {
        put_u32(r->body, client_handle_epoch(v->image));
        put_u32(r->body + 4, ms[0]);
        put_u32(r->body + 8, ms[1]);
        rpc->reply_body = (struct slice){r->body, r->admit.part == ADMIT_BEGINS ? 12 : 4};
        rpc->reply_data = r->db.reply;
        rpc->reply_data_len = r->db.reply_len;
    }
    request_return(r, status);
}

/* A reader may outlive our ownership, so its answer needs nothing of the volume. */
static void request_on_read(struct reader_request *reading, int status)
{
    struct owner_request *r = container_of(reading, struct owner_request, reading);

    request_note_check(r, status);
    status = snapdir_end(&r->snapdir, &r->db, status);
    if (status == 0) {
        r->rpc->reply_body = (struct slice){r->body, 4};
        r->rpc->reply_data = r->db.reply;
        r->rpc->reply_data_len = r->db.reply_len;
    }
    request_return(r, status);
}

static struct reader_request *request_for_reader(const struct owned *v, struct owner_request *r)
{
    put_u32(r->body, client_handle_epoch(v->image));
    r->reading = (struct reader_request){.db = &r->db, .done = request_on_read};
    return &r->reading;
}

static struct list *owned_queue(struct owned *v, const struct owner_request *r)
{
    return db_request_is_long(v->kind, r->db.request) ? &v->long_queue : &v->queue;
}

/* ---- Parked requests (V19) ---- */

/* The twins of a long request are sought in its queue. */
static bool owned_may_park(const struct owned *v, const struct owner_request *r)
{
    return !r->fetch_has_failed && fetcher_has_room(&v->fetcher) &&
           !db_request_is_long(v->kind, r->db.request);
}

/* Parking must be like coming late, so the request takes no part in any WRITE until it is back. */
static void owned_park(struct owned *v, struct owner_request *r)
{
    MARK(request_is_parked_for_a_page);
    MARK_IF(r->admit.part != ADMIT_NO_PART, write_is_parked_for_a_page);
    admit_withdraw(&v->writes, &r->admit, &r->db.request);
    r->db.may_cut = 0;
    r->parked_ns = loop_now(v->owners->loop);
    list_push(&v->parked, &r->link);
    /* Counted now, when no job runs, or a cleaning job would be blamed for them (strain.h). */
    v->disk.misses_total += fetcher_start(&v->fetcher, v->image, &r->db.attempt);
}

/* If its read has failed, the worker repeats that, and draws the conclusions. */
static void owned_resume(struct owned *v, struct owner_request *r, int result)
{
    r->fetch_has_failed = result < 0;
    if (result < 0)
        fetch_release(&r->db.attempt);
    if (owned_admits(v, r))
        list_push(&v->queue, &r->link);
    else
        request_answer(v, r, -EAGAIN);
}

static void owned_unpark(struct owned *v)
{
    const bool has_news = v->fetcher.has_news;

    v->fetcher.has_news = false;
    for (struct list *pos = v->parked.next, *next; pos != &v->parked; pos = next) {
        struct owner_request *r = container_of(pos, struct owner_request, link);
        const int result = fetch_result(&r->db.attempt);
        next = pos->next;
        if (result != -EINPROGRESS) {
            list_remove(pos);
            owned_resume(v, r, result);
        } else if (loop_turn_ns(v->owners->loop) >= r->parked_ns + OWNER_WAIT_MS * NS_PER_MS) {
            list_remove(pos);
            request_answer(v, r, -EAGAIN);
        } else if (!has_news) {
            return;
        }
    }
}

/* ---- Batches ---- */

/* Those that were not executed yet are the next. */
static void owned_answer_batch(struct owned *v)
{
    while (v->result == 0 && v->batch_count > v->executed_count) {
        struct owner_request *r =
            container_of(v->batch[--v->batch_count], struct owner_request, db);
        list_push_front(owned_queue(v, r), &r->link);
    }
    for (uint32_t i = 0; i < v->batch_count; i++) {
        struct owner_request *r = container_of(v->batch[i], struct owner_request, db);
        if (v->result < 0) {
            request_answer(v, r, -EAGAIN);
        } else if (db_request_is_parked(&r->db)) {
            owned_park(v, r);
        } else if (owned_lets_cut(v, r)) {
            list_push_front(&v->queue, &r->link);
        } else {
            v->answered_total++;
            request_answer(v, r, r->db.status);
        }
    }
    v->batch_count = 0;
}

static void owned_refuse_queue(struct owned *v)
{
    struct list *link;

    while ((link = list_pop(&v->queue)) != NULL || (link = list_pop(&v->long_queue)) != NULL ||
           (link = list_pop(&v->parked)) != NULL)
        request_answer(v, container_of(link, struct owner_request, link), -EAGAIN);
}

/* ---- Jobs, on the worker ---- */

static void job_open(struct worker_job *job)
{
    struct owned *v = container_of(job, struct owned, job);

    v->result = db_open(&v->disk.disk, v->kind, v->now, &v->db);
    if (v->result != 0)
        return;
    if (v->tenure != NULL)
        db_resume(v->db, v->tenure);
    v->tenure = NULL;
    db_set_room(v->db, &v->room, v->is_full);
}

/* Cleaning has found no space for its commit. */
static bool owned_cleaning_rests(const struct owned *v, uint64_t now)
{
    return v->clean_at_ns > now + OWNER_CLEAN_MS * NS_PER_MS;
}

/* Raising the database's level takes a commit. If there is no space for it, reads go on at the old level. */
static int owned_upgrade(struct owned *v)
{
    bool is_due = v->now.steady_ns >= v->upgrade_at_ns;

    for (uint32_t i = 0; i < v->batch_count && !is_due; i++)
        is_due = v->batch[i]->changes;
    const int result = is_due ? db_upgrade(v->db, v->level) : 0;
    if (result == -ENOSPC)
        v->upgrade_at_ns = v->now.steady_ns + OWNER_CLEAN_FULL_S * NS_PER_S;
    return result;
}

static void job_execute(struct worker_job *job)
{
    struct owned *v = container_of(job, struct owned, job);

    db_set_room(v->db, &v->room, v->is_full);
    db_set_policy(v->db, &v->policy);
    db_set_cache(v->db, v->cache_bytes);
    v->executed_count = v->batch_count;
    v->result = owned_upgrade(v);
    if (v->result == 0)
        v->result = db_execute(v->db, v->batch, &v->executed_count, v->now);
    if (!owned_cleaning_rests(v, v->now.steady_ns))
        v->has_more = v->has_more || db_has_more(v->db);
    v->batches += 1 + v->executed_count / OWNER_CLEAN_BATCH;
}

static void job_clean(struct worker_job *job)
{
    struct owned *v = container_of(job, struct owned, job);

    db_set_room(v->db, &v->room, v->is_full);
    db_set_policy(v->db, &v->policy);
    db_set_cache(v->db, v->cache_bytes);
    db_set_written(v->db, v->written, v->written_count);
    v->result = v->lacks_room ? db_make_room(v->db, v->now) : 0;
    v->lacks_room = v->has_more = false;
    if (v->result == 0)
        v->result = db_clean(v->db, v->now, &v->has_more);
    v->batches = 0;
}

static void job_close(struct worker_job *job)
{
    struct owned *v = container_of(job, struct owned, job);

    v->tenure = db_suspend(v->db);
    v->db = NULL;
    v->result = 0;
}

static void owned_note_strain(struct owned *v);

static void owned_on_job(struct worker_job *job)
{
    struct owned *v = container_of(job, struct owned, job);

    v->has_job = false;
    if (damage_explains(v->result) || (v->db != NULL && db_take_damage(v->db)))
        v->finding = FINDING_DAMAGED;
    v->usage = v->db != NULL ? db_usage(v->db) : (struct fs_usage){0};
    v->lifecycle_fails = v->db != NULL && db_lifecycle_fails(v->db);
    owned_note_strain(v);
    loop_wake(v->owners->loop, &v->task);
}

/* What the disks say. Until they have: what those that are up can hold, as if nothing but this
 * volume were there. */
static void owned_look_at_room(struct owned *v, uint64_t now)
{
    const struct map *map = v->owners->map;
    uint64_t bytes = 0, told_ns = v->owners->room.told_ns;
    const struct map_volume *row = map_volume(map, v->volume);
    const struct map_image *image = row != NULL ? map_image(map, row->image) : NULL;
    const struct map_pool *pool = image != NULL ? map_pool(map, image->pool) : NULL;

    if (row != NULL)
        v->policy = (struct fs_policy){row->id, row->bytes_max, row->files_max};
    if (pool == NULL ||
        (now < v->room_at_ns && told_ns == v->room_told_ns && pool->quota == v->quota))
        return;
    if (v->quota != 0 && (pool->quota == 0 || pool->quota > v->quota))
        v->disk.full_ns = 0; /* what was refused under a lower one says nothing */
    v->quota = pool->quota;
    v->room_told_ns = told_ns;
    v->room_at_ns = now + OWNER_ROOM_MS * NS_PER_MS;
    if (room_of_pool(&v->owners->room.table, map, pool->id, &v->room))
        return;
    for (uint32_t i = 0; i < map->osds_count; i++)
        bytes += map->osds[i].up ? map->osds[i].size : 0;
    v->room = (struct room_of_pool){
        .total = pool->replicas != 0 ? bytes / pool->replicas * map_pool_parts(pool) : 0,
        .left = UINT64_MAX,
        .small_left = UINT64_MAX};
}

/* After a write that took of the reserve, until the disks have said that there is room again; if they say
 * nothing, for a while. */
static bool owned_is_full(const struct owned *v, uint64_t now)
{
    const uint64_t full_ns = v->disk.full_ns;

    if (full_ns == 0)
        return false;
    return v->room.left == 0 ||
           (now < full_ns + OWNER_FULL_MS * NS_PER_MS && v->owners->room.told_ns <= full_ns);
}

static struct db_time owners_time(const struct owners *o)
{
    return (struct db_time){(int64_t)(loop_wall_ms(o->loop) * NS_PER_MS), loop_now(o->loop)};
}

static uint64_t owners_cache_bytes(const struct owners *o)
{
    return o->config.host_memory / 100 * map_config(o->map, SETTING_VOLUME_CACHE);
}

/* Objects expire by their dates, so a wrong clock must not even stamp them. */
static void owned_agree_on_time(struct owned *v, uint64_t now)
{
    const int64_t agreed_ms = meta_agreed_ms(v->owners->config.meta, now);
    const uint64_t day_ns = map_config(v->owners->map, SETTING_S3_LIFECYCLE_DAY);
    const uint64_t compliance_ns = map_config(v->owners->map, SETTING_S3_COMPLIANCE_MAX);

    db_set_agreed_time(v->db, agreed_ms, (int64_t)(day_ns / NS_PER_S),
                       (int64_t)(compliance_ns / NS_PER_MS));
    db_pause_lifecycle(v->db, map_config(v->owners->map, SETTING_PAUSE_LIFECYCLE) != 0);
    db_set_map(v->db, v->owners->map);
    if (agreed_ms != 0 && llabs(v->now.wall_ns / (int64_t)NS_PER_MS - agreed_ms) > CLOCKS_OFF_MS)
        v->now.wall_ns = agreed_ms * (int64_t)NS_PER_MS;
}

static void owned_follow_keys(struct owned *v)
{
    struct owners *o = v->owners;

    rewrap_follow_map(&v->rewrap, o->map, o->config.keys, v->volume);
    if (!v->rewrap.keys.current.is_known)
        return;
    db_set_rewrap(v->db, &v->rewrap);
    if (v->state == OWNED_SERVING)
        rewrap_report(&v->rewrap, &o->rewrap_reporter, o->loop, o->config.meta, v->volume,
                      client_handle_epoch(v->image));
}

static void owned_start_job(struct owned *v, void (*run)(struct worker_job *job))
{
    v->now = owners_time(v->owners);
    const uint64_t now = v->now.steady_ns;

    v->level = v->owners->map->level;
    if (v->kind == MAP_VOLUME_BUCKETS && v->db != NULL) {
        owned_agree_on_time(v, now);
        if (v->owners->map->master_keys_count > 0)
            owned_follow_keys(v);
    }
    owned_look_at_room(v, now);
    v->is_full = owned_is_full(v, now);
    v->cache_bytes = cache_share_update(&v->cache, owners_cache_bytes(v->owners), now);
    if (v->owners->config.cache_bytes != 0)
        v->cache_bytes = v->owners->config.cache_bytes;
    strain_begin_job(&v->strain, v->disk.misses_total);
    v->has_job = true;
    v->job.run = run;
    v->job.done = owned_on_job;
    worker_start(v->worker, &v->job);
}

/* ---- The machine ---- */

static bool owned_is_ours(const struct owned *v)
{
    const struct map_volume *row = map_volume(v->owners->map, v->volume);
    return row != NULL && row->owner == v->owners->config.node;
}

static void owned_wait(struct owned *v)
{
    struct loop *l = v->owners->loop;

    v->state = OWNED_WAITING;
    loop_timer_start(l, &v->timer,
                     loop_now(l) + ((uint64_t)OWNER_AGAIN_MS << v->failures) * NS_PER_MS);
}

static void owned_on_timer(struct loop_timer *t)
{
    struct owned *v = container_of(t, struct owned, timer);

    loop_wake(v->owners->loop, &v->task);
}

static void owned_on_fence(struct client_fence *f)
{
    struct owned *v = container_of(f, struct owned, fence);

    v->is_fenced = true;
    loop_wake(v->owners->loop, &v->task);
}

static void owned_start_fence(struct owned *v, uint64_t image, uint32_t epoch)
{
    v->is_fenced = false;
    v->fence = (struct client_fence){
        .image = image,
        .epoch = epoch,
        .deadline_ns = loop_now(v->owners->loop) + OWNER_FENCE_MS * NS_PER_MS,
        .done = owned_on_fence,
    };
    client_fence_start(v->owners->config.client, &v->fence);
}

static void owned_end_tenure(struct owned *v)
{
    zeroer_abandon(&v->zeroer, &v->owners->orphans);
    zeroer_abandon(&v->spiller, &v->owners->orphans);
    db_tenure_free(v->tenure);
    v->tenure = NULL;
}

static void owned_free(struct owned *v)
{
    cache_share_deinit(&v->cache);
    writes_deinit(&v->writes);
    worker_destroy(v->worker);
    owned_end_tenure(v);
    fetcher_deinit(&v->fetcher);
    free(v->written);
    v->disk.worker = NULL;
    cluster_disk_thaw(&v->disk);
    if (v->db != NULL)
        db_close(v->db);
    rewrap_free(&v->rewrap);
    list_remove(&v->link);
    free(v);
    allocator_request_trim();
}

static void owned_step_waiting(struct owned *v)
{
    const struct map *map = v->owners->map;

    if (!owned_is_ours(v)) {
        loop_timer_stop(v->owners->loop, &v->timer);
        owned_free(v);
        return;
    }
    const struct map_image *image = map_image(map, map_volume(map, v->volume)->image);
    if (image == NULL || map_image_is_held(image) || loop_timer_is_running(&v->timer))
        return;
    if (damage_is_marked(map, DAMAGE_SALVAGING, v->volume, loop_wall_ms(v->owners->loop))) {
        v->failures = 0;
        owned_wait(v);
        return;
    }
    v->state = OWNED_FENCING;
    owned_start_fence(v, image->id, image->epoch);
}

/* The epoch after the fence is ours. False: it is not, or not known to be. */
static bool owned_take_epoch(struct owned *v)
{
    struct client *client = v->owners->config.client;
    struct client_handle *image;

    if (v->fence.result < 0 || client_volume_open(client, v->volume, &image) < 0)
        return false;
    if (client_handle_epoch(image) != v->fence.epoch_next &&
        RULE(epoch_of_owner)) { /* ended already */
        client_handle_close(image);
        return false;
    }
    v->image = image;
    writes_end_all(&v->writes);
    v->writes.epoch = v->fence.epoch_next;
    if (v->fence.epoch != v->epoch_last) {
        writes_forget(&v->writes, loop_now(v->owners->loop));
        owned_end_tenure(v);
    }
    v->epoch_last = v->fence.epoch_next;
    v->has_to_renew = false;
    return true;
}

static void owned_step_fencing(struct owned *v)
{
    struct client *client = v->owners->config.client;

    if (!v->is_fenced)
        return;
    if (!owned_take_epoch(v)) {
        owned_wait(v);
        return;
    }
    cluster_disk_init(&v->disk, v->worker, v->owners->loop, client, v->image);
    v->state = OWNED_OPENING;
    v->serve_at_ns = 0;
    rewrap_restart(&v->rewrap);
    owned_start_job(v, job_open);
}

/* Whatever level our map shows: the last owner's may be newer. */
static bool owned_awaits_lease(struct owned *v)
{
    struct loop *l = v->owners->loop;

    if (v->serve_at_ns == 0)
        v->serve_at_ns = loop_now(l) + OWNER_LEASE_WAIT_MS * NS_PER_MS;
    if (v->kind != MAP_VOLUME_FILES || loop_now(l) >= v->serve_at_ns || !RULE(wait_for_last_owner))
        return false;
    loop_timer_start(l, &v->timer, v->serve_at_ns);
    return true;
}

static void owned_step_opening(struct owned *v)
{
    struct owners *o = v->owners;

    if (v->has_job)
        return;
    if (v->cannot_open && v->result == 0 && v->finding == FINDING_NONE)
        v->finding = FINDING_INTACT; /* a disk has returned, or the volume was rolled back */
    v->cannot_open = damage_explains(v->result);
    if (v->result < 0) {
        log_warn("volume", "not taken over volume=%u: %s", v->volume,
                 v->result == -EPROTONOSUPPORT
                     ? "a newer version of skerry wrote it: upgrade this node"
                 : v->cannot_open ? "its database is damaged: see skerry volume salvage --help"
                                  : strerror(-v->result));
        client_handle_close(v->image);
        v->failures += v->failures < OWNER_DOUBLINGS_MAX;
        owned_wait(v);
        return;
    }
    if (owned_awaits_lease(v))
        return;
    v->failures = 0;
    v->ticket_last = ticket_of_epoch(client_handle_epoch(v->image));
    log_debug("volume", "taken over volume=%u epoch=%u", v->volume, client_handle_epoch(v->image));
    v->state = OWNED_SERVING;
    if (v->clean_at_ns < loop_now(o->loop) + OWNER_CLEAN_MS * NS_PER_MS)
        v->clean_at_ns = loop_now(o->loop) + OWNER_CLEAN_MS * NS_PER_MS;
    loop_wake(o->loop, &v->task);
}

/* Gateways ask again after some seconds. At the end of the queue that would be answered last,
 * though the first one may be done already. */
static struct owner_request *owned_find_twin(struct owned *v, const struct owner_request *r)
{
    for (uint32_t i = 0; i < v->batch_count; i++) {
        if (v->batch[i]->client == r->db.client && v->batch[i]->id == r->db.id)
            return container_of(v->batch[i], struct owner_request, db);
    }
    list_for_each (pos, &v->long_queue) {
        struct owner_request *other = container_of(pos, struct owner_request, link);
        if (other->db.client == r->db.client && other->db.id == r->db.id)
            return other;
    }
    return NULL;
}

/* A call from this node can neither time out nor be cancelled while we hold it. */
static void owned_await_job(struct owned *v)
{
    const uint64_t now = loop_now(v->owners->loop);
    uint64_t since_ns = v->returned_ns > v->now.steady_ns ? v->returned_ns : v->now.steady_ns;

    if (now >= since_ns + OWNER_WAIT_MS * NS_PER_MS) {
        if (v->check != NULL)
            request_return(v->check, -EAGAIN);
        v->check = NULL;
        owned_refuse_queue(v);
        since_ns = v->returned_ns = now;
    }
    if (!loop_timer_is_running(&v->timer))
        loop_timer_start(v->owners->loop, &v->timer, since_ns + OWNER_WAIT_MS * NS_PER_MS);
}

static void owned_enqueue(struct owned *v, struct owner_request *r)
{
    struct list *queue = owned_queue(v, r);
    struct owner_request *twin =
        queue == &v->long_queue && r->db.changes ? owned_find_twin(v, r) : NULL;

    if (twin == NULL) {
        list_push(queue, &r->link);
        return;
    }
    r->twin = twin->twin;
    twin->twin = r;
}

static bool owned_has_requests(const struct owned *v)
{
    return !list_empty(&v->queue) || !list_empty(&v->long_queue);
}

/* Handing a look-up to the worker and back takes longer than doing it, and there it would wait for a commit.
 * True: it was answered, or parked. */
static bool owned_tries_cache(struct owned *v, struct owner_request *r)
{
    r->db.may_park = owned_may_park(v, r);
    if (v->has_job || v->result < 0 || r->admit.part == ADMIT_ENDS ||
        !db_execute_cached(v->db, &r->db, owners_time(v->owners)))
        return false;
    if (db_request_is_parked(&r->db)) {
        owned_park(v, r);
    } else {
        v->answered_total++;
        request_answer(v, r, 0);
    }
    return true;
}

/* Requests that are under way together have no order. Those that may take long come last, so that
 * the others do not wait for all of them. But one of them always comes, so that they do not wait
 * for ever. */
static void owned_take_batch(struct owned *v)
{
    const uint32_t first = OWNER_BATCH_MAX - !list_empty(&v->long_queue);

    while (v->batch_count < OWNER_BATCH_MAX) {
        struct list *link = v->batch_count < first ? list_pop(&v->queue) : NULL;
        if (link == NULL)
            link = list_pop(&v->long_queue);
        if (link == NULL)
            return;
        struct owner_request *r = container_of(link, struct owner_request, link);
        if (owned_tries_cache(v, r))
            continue;
        r->db.ticket_now = r->db.changes ? ++v->ticket_last : 0;
        v->batch[v->batch_count++] = &r->db;
    }
}

static void owned_give_up(struct owned *v, const char *why)
{
    log_info("volume", "given up volume=%u: %s", v->volume, why);
    owned_refuse_queue(v);
    v->state = OWNED_CLOSING;
    owned_start_job(v, job_close);
}

/* What is asked meanwhile comes again, and begins in the next epoch. */
static void owned_renew(struct owned *v)
{
    log_info("volume", "a write is in the way of others: its epoch ends volume=%u epoch=%u",
             v->volume, client_handle_epoch(v->image));
    owned_refuse_queue(v);
    v->state = OWNED_RENEWING;
    owned_start_fence(v, client_handle_id(v->image), client_handle_epoch(v->image));
}

static void owned_step_renewing(struct owned *v)
{
    struct client_handle *last = v->image;

    if (!v->is_fenced || !fetcher_is_idle(&v->fetcher))
        return;
    if (!owned_take_epoch(v)) {
        owned_give_up(v, "its epoch could not be renewed");
        return;
    }
    client_handle_close(last);
    v->renewed_ns = loop_now(v->owners->loop);
    v->renewals += v->renewals < OWNER_LIVE_DOUBLINGS;
    v->disk.image = v->image;
    db_see_new_epoch(v->db);
    v->state = OWNED_SERVING;
    loop_wake(v->owners->loop, &v->task);
}

/* By a conversion or a rollback. The disks would say so only to a request that gets as far. */
static bool owned_epoch_is_over(const struct owned *v)
{
    const struct map *m = v->owners->map;
    const struct map_image *image = map_image(m, map_volume(m, v->volume)->image);

    return image != NULL && image->epoch > client_handle_epoch(v->image);
}

/* Opened again, the same job would end the same way. So the other one comes first: cleaning may make room, and requests
 * that only read need none. */
static void owned_plan_without_room(struct owned *v)
{
    v->lacks_room = true;
    v->has_more = v->job.run == job_execute;
    if (v->has_more)
        v->batches = OWNER_CLEAN_BATCHES;
    else
        v->clean_at_ns = loop_now(v->owners->loop) + OWNER_CLEAN_FULL_S * NS_PER_S;
}

/* A removed file gets no new WRITEs. */
static void owned_clean(struct owned *v)
{
    free(v->written);
    v->written = writes_open_files(&v->writes, &v->written_count);
    v->clean_at_ns = loop_now(v->owners->loop) + OWNER_CLEAN_MS * NS_PER_MS;
    owned_start_job(v, job_clean);
}

/* No write is in flight, so the disk can be frozen (V16). One check runs at a time. */
static void owned_start_check(struct owned *v)
{
    struct owner_request *r = v->check;

    v->check = NULL;
    if (v->result < 0 || v->disk.frozen != NULL) {
        request_return(r, -EAGAIN);
        return;
    }
    v->disk.frozen = frozen_create(OWNER_FROZEN_BYTES + v->cache_bytes);
    const struct reader_check what = {.volume = v->volume,
                                      .epoch = client_handle_epoch(v->image),
                                      .kind = v->kind,
                                      .cache_bytes = v->cache_bytes,
                                      .frozen = v->disk.frozen};
    if (!readers_ask_check(&v->owners->readers, &what, request_for_reader(v, r)))
        request_return(r, -EAGAIN);
}

static uint64_t owned_cleaning_due_ns(const struct owned *v)
{
    return v->zeroer.due_ns < v->clean_at_ns && !owned_cleaning_rests(v, loop_now(v->owners->loop))
               ? v->zeroer.due_ns
               : v->clean_at_ns;
}

static void owned_step_serving(struct owned *v)
{
    struct loop *l = v->owners->loop;

    owned_unpark(v);
    if (v->has_job) {
        owned_await_job(v);
        return;
    }
    bool is_due = loop_now(l) >= owned_cleaning_due_ns(v) || v->has_more;
    owned_answer_batch(v);
    if (v->disk.frozen != NULL && v->disk.frozen->error == -ECANCELED) /* the check has ended */
        cluster_disk_thaw(&v->disk);
    if (v->check != NULL)
        owned_start_check(v);
    if (v->result == -ENOSPC)
        owned_plan_without_room(v);
    if (v->result < 0 || !owned_is_ours(v)) {
        owned_give_up(v, v->result < 0 ? strerror(-v->result) : "another node owns it");
    } else if (owned_epoch_is_over(v)) {
        owned_give_up(v, "its epoch has ended");
    } else if (v->has_to_renew) {
        owned_renew(v);
    } else if (owned_has_requests(v) && (!is_due || v->batches < OWNER_CLEAN_BATCHES)) {
        owned_take_batch(v);
        if (v->batch_count > 0)
            owned_start_job(v, job_execute);
        else
            loop_wake(l, &v->task);
    } else if (is_due) {
        owned_clean(v);
    } else {
        loop_timer_start(l, &v->timer, owned_cleaning_due_ns(v));
    }
}

/* While a job runs, the database and the result are the worker's. */
static void owned_check(const struct owned *v)
{
    bool has_db = !v->has_job && v->db != NULL;

    check(v->state == OWNED_SERVING || list_empty(&v->parked));
    switch (v->state) {
    case OWNED_WAITING:
    case OWNED_FENCING:
        check(!v->has_job && !has_db && v->batch_count == 0 && !owned_has_requests(v));
        break;
    case OWNED_OPENING:
        check(v->batch_count == 0 && !owned_has_requests(v));
        break;
    case OWNED_SERVING:
        check(v->has_job || has_db);
        break;
    case OWNED_RENEWING:
        check(has_db && v->batch_count == 0 && !owned_has_requests(v));
        break;
    case OWNED_CLOSING:
        check(!has_db && v->batch_count == 0 && !owned_has_requests(v));
        break;
    }
}

static void owned_step(struct task *task)
{
    struct owned *v = container_of(task, struct owned, task);

    owned_check(v);
    owned_tell_finding(v);
    switch (v->state) {
    case OWNED_WAITING:
        owned_step_waiting(v);
        return;
    case OWNED_FENCING:
        owned_step_fencing(v);
        return;
    case OWNED_OPENING:
        owned_step_opening(v);
        return;
    case OWNED_SERVING:
        owned_step_serving(v);
        return;
    case OWNED_RENEWING:
        owned_step_renewing(v);
        return;
    case OWNED_CLOSING:
        if (v->has_job || !fetcher_is_idle(&v->fetcher))
            return;
        client_handle_close(v->image);
        owned_wait(v);
        return;
    }
}

/* ---- All of them ---- */

static void owners_add(struct owners *o, uint32_t volume, enum map_volume_kind kind)
{
    struct owned *v = mem_zalloc(sizeof(*v));
    char name[16];

    snprintf(name, sizeof(name), "volume.%u", volume % 10000000);
    int result = worker_create(o->loop, name, &v->worker);
    if (result < 0) {
        loop_timer_start(o->loop, &o->again, loop_now(o->loop) + OWNER_THREAD_MS * NS_PER_MS);
        log_error("volume", "no thread for volume=%u: %s", volume, strerror(-result));
        free(v);
        return;
    }
    v->owners = o;
    v->volume = volume;
    v->kind = kind;
    list_init(&v->link);
    list_init(&v->queue);
    list_init(&v->long_queue);
    list_init(&v->parked);
    writes_init(&v->writes, loop_now(o->loop));
    cache_share_init(&v->cache, o->config.index == 0 ? &o->cache : &o->news.first->cache);
    v->zeroer = v->spiller = (struct zeroer){
        .loop = o->loop, .client = o->config.client, .task = &v->task, .volume = volume};
    zeroer_init(&v->zeroer);
    zeroer_init(&v->spiller);
    v->fetcher = (struct fetcher){.loop = o->loop, .client = o->config.client, .task = &v->task};
    fetcher_init(&v->fetcher);
    v->disk.zeroer = &v->zeroer;
    v->disk.spiller = &v->spiller;
    task_init(&v->task, owned_step);
    loop_timer_init(&v->timer, owned_on_timer);
    list_push(&o->volumes, &v->link);
}

static void owners_step(struct task *task)
{
    struct owners *o = container_of(task, struct owners, task);
    const uint32_t others = o->config.others_count;

    if (o->config.index == 0 && places_update(&o->places, o->map, o->config.node, others + 1) &&
        others > 0)
        loop_wake(o->loop, &o->news_task);
    for (uint32_t i = 0; i < o->map->volumes_count; i++) {
        const struct map_volume *row = &o->map->volumes[i];
        if (row->owner == o->config.node &&
            places_loop_of(&o->places, row->id) == o->config.index &&
            owners_find(o, row->id) == NULL)
            owners_add(o, row->id, row->kind);
    }
    list_for_each (pos, &o->volumes)
        loop_wake(o->loop, &container_of(pos, struct owned, link)->task);
}

static void owners_on_timer(struct loop_timer *t)
{
    struct owners *o = container_of(t, struct owners, again);

    loop_wake(o->loop, &o->task);
}

static void owners_on_map(struct map_feed *feed, const struct map *map)
{
    struct owners *o = container_of(feed, struct owners, feed);

    o->map = map;
    if (o->config.index == 0)
        room_take_map(&o->room, map);
    loop_wake(o->loop, &o->task);
}

/* ---- News, for the other loops ---- */

static void news_send(struct owners *to);

static void news_on_returned(struct loop_msg *msg)
{
    struct owners *to = container_of(msg, struct owners, news.msg);

    to->news.is_lent = false;
    if (to->news.is_old)
        news_send(to);
}

static void news_on_arrived(struct loop_msg *msg)
{
    struct owners *o = container_of(msg, struct owners, news.msg);
    struct news *news = &o->news;

    places_free(&o->places);
    room_table_free(&o->room.table);
    o->places = news->places;
    o->room.table = news->room;
    o->room.told_ns = news->room_told_ns;
    news->places = (struct places){0};
    news->room = (struct room_table){0};
    if (o->map != NULL)
        loop_wake(o->loop, &o->task);
    msg->run = news_on_returned;
    loop_post(news->first->loop, msg);
}

/* On the first loop. While the message is under way, the next one waits for it. */
static void news_send(struct owners *to)
{
    struct news *news = &to->news;

    news->is_old = news->is_lent;
    if (news->is_lent)
        return;
    news->is_lent = true;
    places_copy(&news->places, &news->first->places);
    room_table_copy(&news->room, &news->first->room.table);
    news->room_told_ns = news->first->room.told_ns;
    news->msg.run = news_on_arrived;
    loop_post(to->loop, &news->msg);
}

static void news_step(struct task *task)
{
    struct owners *o = container_of(task, struct owners, news_task);

    for (uint32_t i = 0; i < o->config.others_count; i++)
        news_send(o->config.others[i]);
}

/* ---- Requests ---- */

/* From memory: whether we still own the volume is seen when something comes of it (ticket.h). */
static void owned_give_tickets(struct owned *v, struct owner_request *r, uint64_t count)
{
    if (count > OWNER_TICKETS_MAX) {
        request_answer(v, r, -EPROTO);
        return;
    }
    r->db.reply = r->db.room;
    r->db.reply_len = 8;
    put_u64(r->db.room, v->ticket_last + 1);
    v->ticket_last += count;
    request_answer(v, r, 0);
}

/* False: the request is for the live database. */
static bool owned_serves_snapdir(struct owned *v, struct owner_request *r)
{
    const struct map_snapshot *snapshot = NULL;
    struct owners *o = v->owners;
    const uint64_t image = client_handle_id(v->image);
    const enum snapdir_route route =
        v->kind == MAP_VOLUME_FILES
            ? snapdir_begin(&r->snapdir, o->map, image, &r->db, &snapshot)
            : snapdir_begin_bucket(&r->snapdir, o->map, image, &r->db, &snapshot);

    if (route == SNAPDIR_LIVE)
        return false;
    if (route != SNAPDIR_SNAPSHOT ||
        !readers_ask_snapshot(&o->readers, snapshot, v->kind, request_for_reader(v, r)))
        request_answer(v, r, route == SNAPDIR_ANSWERED ? 0 : -EAGAIN);
    return true;
}

/* On the volume's loop. */
static void request_on_lent(struct loop_msg *msg)
{
    struct owner_request *r = container_of(msg, struct owner_request, msg);
    struct volumes_head head;

    volumes_head_get(r->rpc->body.base, &head);
    struct owned *v = owners_find(r->serving, head.volume);
    if (v == NULL || v->state != OWNED_SERVING || head.level > v->owners->map->level) {
        const bool is_hopeless =
            v != NULL && owned_is_unreadable(v) && db_request_is_check(v->kind, r->db.request);
        request_return(r, is_hopeless ? -EUCLEAN : -EAGAIN);
        return;
    }
    if (r->db.request.len == 0) {
        owned_give_tickets(v, r, head.ticket);
        return;
    }
    if (owned_has_undone(v, r)) {
        request_return(r, -ECANCELED);
        return;
    }
    if (owned_serves_snapdir(v, r))
        return;
    v->cache.used_ns = loop_turn_ns(v->owners->loop);
    list_init(&r->link);
    const bool is_check = r->is_check = db_request_is_check(v->kind, r->db.request);
    if (is_check && readers_join_check(&v->owners->readers, v->volume, request_for_reader(v, r)))
        return;
    if (is_check && v->check == NULL)
        v->check = r;
    else if (is_check || !owned_admits(v, r))
        request_answer(v, r, -EAGAIN);
    else if (!owned_tries_cache(v, r))
        owned_enqueue(v, r);
    loop_wake(v->owners->loop, &v->task);
}

void owners_handle(struct owners *o, struct rpc_request *rpc)
{
    struct volumes_head head;

    check(o->config.index == 0);
    if (rpc->kind != VOLUMES_REQUEST || rpc->body.len < VOLUMES_HEAD) {
        rpc_reply_status(rpc, -EINVAL);
        return;
    }
    volumes_head_get(rpc->body.base, &head);
    struct account *account = volume_account(&o->ledger, o->map, head.volume);
    const uint32_t charge = 1 + (uint32_t)(rpc->body.len / OWNER_REQUEST_UNIT);
    if (o->is_finishing || !account_allows(account, charge)) {
        rpc_reply_status(rpc, -EAGAIN);
        return;
    }
    account_charge(account, charge);
    struct owner_request *r = pool_get(&o->requests);
    const uint32_t index = places_loop_of(&o->places, head.volume);
    *r = (struct owner_request){
        .first = o,
        .serving = index == 0 || index == PLACES_NONE ? o : o->config.others[index - 1],
        .msg.run = request_on_lent,
        .account = account,
        .charge = charge,
        .rpc = rpc,
        .db = {.client = head.client,
               .id = head.id,
               .floor = head.floor,
               .changes = head.changes,
               .ticket = head.ticket,
               .asks_to_cut = true,
               .needs_proof = head.needs_proof || rpc->from_node == o->config.node,
               .request = {(const uint8_t *)rpc->body.base + VOLUMES_HEAD,
                           rpc->body.len - VOLUMES_HEAD}},
    };
    list_init(&r->taken_link);
    list_push(&o->taken, &r->taken_link);
    if (r->serving == o)
        request_on_lent(&r->msg);
    else
        loop_post(r->serving->loop, &r->msg);
}

const struct room *owners_room(const struct owners *o)
{
    return &o->room;
}

/* ---- Metrics ---- */

struct volume_figures {
    bool is_serving;
    uint32_t waiting;
    uint64_t requests_total, cache_bytes;
};

#define OF(member) METRIC_OF(struct volume_figures, member)

static const struct metric_field fields[] = {
    {"volume_serving", METRIC_GAUGE, OF(is_serving),
     .help =
         "1 if this node serves the volume's database; 0 if it cannot, or is still taking over."},
    {"volume_requests_waiting", METRIC_GAUGE, OF(waiting), .help = "Pending database requests."},
    {"volume_requests_total", METRIC_COUNTER, OF(requests_total),
     .help = "Completed database requests."},
    {"volume_cache_max_bytes", METRIC_GAUGE, OF(cache_bytes),
     .help = "The volume's share of the setting `volume.cache`."},
};

const struct metric_table volume_metrics = {"Volumes that this node owns", "volume",
                                            sizeof(struct volume_figures), fields,
                                            COUNT_OF(fields)};

static uint32_t count_of(const struct list *queue)
{
    uint32_t count = 0;

    list_for_each (pos, queue)
        count++;
    return count;
}

static uint32_t owned_waiting(const struct owned *v)
{
    return v->batch_count + count_of(&v->queue) + count_of(&v->long_queue) + count_of(&v->parked);
}

static void owned_note_strain(struct owned *v)
{
    const struct strain_job job = {
        .begun_ns = v->now.steady_ns,
        .ended_ns = loop_now(v->owners->loop),
        .is_for_requests = v->job.run == job_execute,
        .waiting = owned_waiting(v),
        .requests_total = v->answered_total,
        .misses_total = v->disk.misses_total,
        .cache_bytes = v->cache_bytes,
        .measure = v->db != NULL ? db_measure(v->db) : (struct measure){0},
    };

    strain_end_job(&v->strain, &job, map_config(v->owners->map, SETTING_HEALTH_VOLUME_LOAD));
}

void owners_add_strained_volumes(const struct owners *o, struct strained_volumes *all)
{
    list_for_each (pos, &o->volumes) {
        const struct owned *v = container_of(pos, struct owned, link);
        if (v->state == OWNED_SERVING || v->state == OWNED_RENEWING)
            strained_volumes_consider(all, v->volume, &v->strain, &v->cache, o->config.host_memory);
    }
}

/* False: it is no file system, or has not been measured yet. */
static bool owned_fullness(const struct owned *v, struct fullness *out)
{
    const struct map_volume *row = map_volume(v->owners->map, v->volume);

    if (row == NULL || v->usage.files == 0)
        return false;
    *out = (struct fullness){v->usage.bytes, v->usage.files, row->bytes_max, row->files_max};
    return true;
}

void owners_add_full_volumes(const struct owners *o, struct full_volumes *full)
{
    list_for_each (pos, &o->volumes) {
        const struct owned *v = container_of(pos, struct owned, link);
        struct fullness fullness;
        if (owned_fullness(v, &fullness))
            full_volumes_consider(full, v->volume, &fullness);
    }
}

void owners_add_obstacles(const struct owners *o, struct obstacles *set)
{
    list_for_each (pos, &o->volumes) {
        const struct owned *v = container_of(pos, struct owned, link);
        if (v->lifecycle_fails)
            obstacles_add(set, o->map, (struct obstacle){v->volume, OBSTACLE_CLEANING_FAILS});
    }
}

void owners_metrics(const struct owners *o, struct list *rows)
{
    list_for_each (pos, &o->volumes) {
        const struct owned *v = container_of(pos, struct owned, link);
        const struct map_volume *row = map_volume(o->map, v->volume);
        if (row == NULL)
            continue;
        struct volume_figures f = {
            .is_serving = v->state == OWNED_SERVING || v->state == OWNED_RENEWING,
            .waiting = owned_waiting(v),
            .cache_bytes = v->cache_bytes,
            .requests_total = v->answered_total,
        };
        metric_row_label(metric_row_add(rows, &volume_metrics, &f), "volume", row->name);
        strain_add_metrics(&v->strain, v->disk.misses_total, row->name, rows);
        struct fullness fullness;
        if (owned_fullness(v, &fullness))
            metric_row_label(metric_row_add(rows, &fullness_metrics, &fullness), "volume",
                             row->name);
    }
}

bool owners_finish(struct owners *o)
{
    o->is_finishing = true;
    return o->requests.used == 0;
}

static void owners_open_first(struct owners *o)
{
    const struct owners_config *config = &o->config;

    pool_init(&o->requests, OWNERS_REQUESTS_MAX, sizeof(struct owner_request), 64);
    ledger_init(&o->ledger, OWNERS_REQUESTS_MAX);
    list_init(&o->taken);
    task_init(&o->news_task, news_step);
    for (uint32_t i = 0; i < config->others_count; i++)
        config->others[i]->news.first = o;
    if (config->others_count > 0)
        o->room.on_told = &o->news_task;
    trash_open(&o->trash, &o->room, config->client, config->meta, config->node);
    relief_open(&o->relief, &o->room, config->meta, config->node);
    cut_open(&o->cut, o->loop, config->client, config->meta, config->node);
    schedule_open(&o->schedule, o->loop, config->client, config->meta, config->node);
}

int owners_open(const struct owners_config *config, struct owners **out)
{
    check(config->index <= config->others_count && config->others_count < OWNERS_LOOPS_MAX);

    struct owners *o = mem_zalloc(sizeof(*o));

    o->config = *config;
    o->loop = config->loop;
    list_init(&o->volumes);
    list_init(&o->orphans);
    readers_init(&o->readers, o->loop, config->client);
    task_init(&o->task, owners_step);
    loop_timer_init(&o->again, owners_on_timer);
    room_open(&o->room, o->loop, config->net);
    if (config->index == 0)
        owners_open_first(o);
    o->feed.loop = o->loop;
    o->feed.on_map = owners_on_map;
    config->meta->feed_add(config->meta, &o->feed);
    *out = o;
    return 0;
}

void owners_close(struct owners *o)
{
    readers_deinit(&o->readers);
    while (!list_empty(&o->volumes))
        owned_free(container_of(o->volumes.next, struct owned, link));
    zeroer_free_orphans(&o->orphans);
    if (o->config.index == 0) {
        while (!list_empty(&o->taken))
            request_free(container_of(o->taken.next, struct owner_request, taken_link));
        ledger_deinit(&o->ledger);
        pool_deinit(&o->requests);
        trash_close(&o->trash);
        relief_close(&o->relief);
    }
    places_free(&o->news.places);
    room_table_free(&o->news.room);
    places_free(&o->places);
    room_close(&o->room);
    free(o);
}
