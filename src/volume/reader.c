#include "volume/reader.h"

#include <errno.h>
#include <stdlib.h>

#include "base/pool.h"
#include "volume/disk.h"

/*
 * The states of a reader, which is one read-only database:
 *
 *   OPENING --> IDLE <--> READING     After an error, its requests are refused and it is freed.
 *      |
 *      +--> CHECKING <--> PAUSED      A paused check waits in the middle of a query.
 */
enum reader_state { READER_OPENING, READER_IDLE, READER_READING, READER_CHECKING, READER_PAUSED };

enum {
    READER_IDLE_S = 30,
    CHECK_STEP_MS = 1000,
    CHECK_PAUSE_S = 15,
    READER_QUEUE_MAX = 64,  /* each holds a place in the net, which all volumes share */
    READER_CACHE = 8 << 20, /* bytes, of a snapshot */
};

struct reader {
    struct readers *all;
    struct list link;
    enum reader_state state;
    uint32_t snapshot; /* 0: a frozen view, which serves one check */
    enum map_volume_kind kind;
    uint64_t cache_bytes;
    struct task task;
    struct loop_timer idle;
    struct list queue;
    uint32_t queue_count;

    struct {
        uint32_t volume;
        uint64_t step_end_ns;
        bool is_dropped;
        struct worker_ask yield;
        struct db_request db; /* a copy: it outlives the requests for its steps */
    } check;

    struct worker_job job;
    bool has_job; /* then the following are the worker's */
    struct reader_request *current;
    struct db_time now; /* for the policies of buckets */
    int result;
    struct db *db;
    struct cluster_disk disk;
};

/* ---- Jobs, on the worker ---- */

static void job_open(struct worker_job *job)
{
    struct reader *r = container_of(job, struct reader, job);

    r->result = db_open(&r->disk.disk, r->kind, (struct db_time){0}, &r->db);
    if (r->result == 0)
        db_set_cache(r->db, r->cache_bytes);
    if (r->result == 0 && r->snapshot != 0)
        r->result = db_prepare_snapshot(r->db);
}

static void job_read(struct worker_job *job)
{
    struct reader *r = container_of(job, struct reader, job);

    r->result = db_execute(r->db, &r->current->db, &(uint32_t){1}, r->now);
}

static int job_yield(void *arg)
{
    struct reader *r = arg;

    return worker_ask(r->disk.worker, &r->check.yield) < 0 || r->check.is_dropped;
}

static void job_check(struct worker_job *job)
{
    struct reader *r = container_of(job, struct reader, job);
    struct db_request *request = &r->check.db;

    db_set_yield(r->db, job_yield, r);
    /* Without an id, it must finish in one step. */
    r->result = request->id != 0 ? db_read_all(r->db, job_yield, r) : 0;
    if (r->result == 0)
        r->result = db_execute(r->db, &request, &(uint32_t){1}, (struct db_time){0});
    db_set_yield(r->db, NULL, NULL);
}

/* ---- One reader ---- */

static void reader_on_job(struct worker_job *job)
{
    struct reader *r = container_of(job, struct reader, job);

    r->has_job = false;
    loop_wake(r->all->loop, &r->task);
}

static void reader_on_idle(struct loop_timer *timer)
{
    struct reader *r = container_of(timer, struct reader, idle);

    loop_wake(r->all->loop, &r->task);
}

static void reader_start_job(struct reader *r, enum reader_state state)
{
    if (state == READER_READING && r->db != NULL)
        db_set_map(r->db, client_map(r->all->client));
    r->state = state;
    r->has_job = true;
    r->job.run = state == READER_OPENING   ? job_open
                 : state == READER_READING ? job_read
                                           : job_check;
    r->job.done = reader_on_job;
    worker_start(r->disk.worker, &r->job);
}

static void reader_free(struct reader *r)
{
    worker_destroy(r->disk.worker);
    r->disk.worker = NULL;
    if (r->db != NULL)
        db_close(r->db);
    cluster_disk_thaw(&r->disk);
    r->all->snapshots_count -= r->snapshot != 0;
    if (r->check.db.reply != r->check.db.room)
        free(r->check.db.reply);
    free((void *)r->check.db.request.base);
    list_remove(&r->link);
    free(r);
}

static void reader_close(struct reader *r)
{
    check(r->state == READER_IDLE && r->queue_count == 0);
    loop_timer_stop(r->all->loop, &r->idle);
    task_cancel(&r->task);
    client_handle_close(r->disk.image);
    reader_free(r);
}

static struct reader_request *reader_pop(struct reader *r)
{
    r->queue_count--;
    return container_of(list_pop(&r->queue), struct reader_request, link);
}

/* If the snapshot is gone, or the volume has moved, the next attempt finds that in the map. */
static void reader_answer(const struct reader *r, struct reader_request *request)
{
    const bool is_outdated = r->result == -ENOENT || r->result == -EKEYREVOKED ||
                             r->result == -ECANCELED || r->result == -EPERM;
    const int status = r->result < 0 ? r->result : request->db->status;

    request->done(request, is_outdated ? -EAGAIN : status);
}

static void reader_step(struct task *task)
{
    struct reader *r = container_of(task, struct reader, task);

    if (r->has_job)
        return;
    if (r->state == READER_READING)
        reader_answer(r, r->current);
    r->state = READER_IDLE;
    while (r->result < 0 && r->queue_count > 0)
        reader_answer(r, reader_pop(r));
    if (r->queue_count > 0) {
        r->current = reader_pop(r);
        if (r->kind == MAP_VOLUME_BUCKETS)
            r->now.wall_ns = (int64_t)(loop_wall_ms(r->all->loop) * NS_PER_MS);
        reader_start_job(r, READER_READING);
    } else if (r->result < 0 || !loop_timer_is_running(&r->idle)) {
        reader_close(r);
    }
}

/* ---- A check: its requests stay in the queue during a step, beside those that await their turn ---- */

static bool check_is_for(const struct reader *r, const struct reader_request *request)
{
    return request->db->id == r->check.db.id && !r->check.is_dropped;
}

static bool check_is_wanted(const struct reader *r)
{
    list_for_each (pos, &r->queue) {
        if (check_is_for(r, container_of(pos, struct reader_request, link)))
            return true;
    }
    return false;
}

static void check_on_yield(struct worker_ask *ask)
{
    struct reader *r = container_of(ask, struct reader, check.yield);

    r->state = READER_PAUSED;
    loop_wake(r->all->loop, &r->task);
}

static void check_step_paused(struct reader *r)
{
    struct loop *l = r->all->loop;
    const uint64_t now = loop_now(l);

    if (r->check.db.id != 0 && now >= r->check.step_end_ns) {
        while (r->queue_count > 0) {
            struct reader_request *request = reader_pop(r);
            request->done(request, -EINPROGRESS);
        }
        r->check.step_end_ns = UINT64_MAX;
        loop_timer_start(l, &r->idle, now + CHECK_PAUSE_S * NS_PER_S);
    }
    const bool is_wanted = check_is_wanted(r);
    if (!is_wanted && loop_timer_is_running(&r->idle))
        return;
    if (is_wanted && r->check.step_end_ns == UINT64_MAX)
        r->check.step_end_ns = now + CHECK_STEP_MS * NS_PER_MS;
    r->check.is_dropped = !is_wanted;
    r->state = READER_CHECKING;
    worker_answer(&r->check.yield);
}

static void check_finish(struct reader *r)
{
    while (r->queue_count > 0) {
        struct reader_request *request = reader_pop(r);
        if (!check_is_for(r, request)) {
            request->done(request, -EAGAIN);
            continue;
        }
        request->db->status = r->check.db.status;
        if (r->check.db.reply != NULL)
            db_reply_copy(request->db, &r->check.db);
        reader_answer(r, request);
    }
    r->state = READER_IDLE;
    reader_close(r);
}

static void check_step(struct task *task)
{
    struct reader *r = container_of(task, struct reader, task);

    if (r->state == READER_PAUSED)
        check_step_paused(r);
    if (r->has_job)
        return;
    if (r->state == READER_OPENING && r->result == 0) {
        r->disk.frozen->range = db_pages(r->db);
        reader_start_job(r, READER_CHECKING);
    } else {
        check_finish(r);
    }
}

static void check_init(struct reader *r, uint32_t volume, const struct db_request *first)
{
    const size_t len = first->request.len;

    r->check.volume = volume;
    r->check.step_end_ns = loop_now(r->all->loop) + CHECK_STEP_MS * NS_PER_MS;
    r->check.yield.start = check_on_yield;
    r->check.db.id = first->id;
    r->check.db.request = (struct slice){memcpy(mem_zalloc(len), first->request.base, len), len};
    task_init(&r->task, check_step);
}

/* ---- All readers ---- */

/* Takes `image` in any case. NULL: there is no thread for it. */
static struct reader *reader_create(struct readers *all, struct client_handle *image)
{
    struct worker *worker;

    if (worker_create(all->loop, "volume.reader", &worker) < 0) {
        client_handle_close(image);
        return NULL;
    }
    struct reader *r = mem_zalloc(sizeof(*r));
    r->all = all;
    cluster_disk_init(&r->disk, worker, all->loop, all->client, image);
    r->disk.disk.write = NULL;
    list_init(&r->link);
    list_init(&r->queue);
    task_init(&r->task, reader_step);
    loop_timer_init(&r->idle, reader_on_idle);
    return r;
}

static void reader_push(struct reader *r, struct reader_request *request)
{
    request->db->changes = false;
    request->db->floor = 0;
    list_init(&request->link);
    list_push(&r->queue, &request->link);
    r->queue_count++;
    list_remove(&r->link);
    list_push(&r->all->all, &r->link);
    loop_wake(r->all->loop, &r->task);
}

static struct reader *readers_of_snapshot(struct readers *all, const struct map_snapshot *snapshot,
                                          enum map_volume_kind kind)
{
    struct reader *unused = NULL;
    struct client_handle *image;

    list_for_each (pos, &all->all) {
        struct reader *r = container_of(pos, struct reader, link);
        if (r->snapshot == snapshot->id)
            return r;
        if (unused == NULL && r->state == READER_IDLE && r->queue_count == 0)
            unused = r;
    }
    if (all->snapshots_count == READERS_SNAPSHOTS_MAX && unused != NULL)
        reader_close(unused);
    if (all->snapshots_count == READERS_SNAPSHOTS_MAX ||
        client_moment_open(all->client, snapshot->image, snapshot->id, &image) < 0)
        return NULL;
    struct reader *r = reader_create(all, image);
    if (r == NULL)
        return NULL;
    all->snapshots_count++;
    r->snapshot = snapshot->id;
    r->kind = kind;
    r->cache_bytes = READER_CACHE;
    reader_start_job(r, READER_OPENING);
    return r;
}

bool readers_ask_snapshot(struct readers *all, const struct map_snapshot *snapshot,
                          enum map_volume_kind kind, struct reader_request *r)
{
    struct reader *reader = readers_of_snapshot(all, snapshot, kind);

    if (reader == NULL || reader->queue_count == READER_QUEUE_MAX)
        return false;
    loop_timer_start(all->loop, &reader->idle, loop_now(all->loop) + READER_IDLE_S * NS_PER_S);
    reader_push(reader, r);
    return true;
}

/* It reads in the owner's epoch, so it fails once anybody else may write. */
bool readers_ask_check(struct readers *all, const struct reader_check *what,
                       struct reader_request *r)
{
    struct reader *reader = NULL;
    struct client_handle *image;

    if (client_volume_open(all->client, what->volume, &image) == 0) {
        if (client_handle_epoch(image) == what->epoch)
            reader = reader_create(all, image);
        else
            client_handle_close(image);
    }
    if (reader == NULL) {
        frozen_release(what->frozen);
        return false;
    }
    reader->kind = what->kind;
    reader->cache_bytes = what->cache_bytes;
    reader->disk.frozen = what->frozen;
    check_init(reader, what->volume, r->db);
    reader_start_job(reader, READER_OPENING);
    reader_push(reader, r);
    return true;
}

bool readers_join_check(struct readers *all, uint32_t volume, struct reader_request *r)
{
    list_for_each (pos, &all->all) {
        struct reader *reader = container_of(pos, struct reader, link);
        if (reader->snapshot != 0 || reader->check.volume != volume)
            continue;
        const uint32_t max = check_is_for(reader, r) ? READER_QUEUE_MAX : READER_QUEUE_MAX / 2;
        if (r->db->id == 0 || reader->queue_count >= max)
            r->done(r, -EAGAIN);
        else
            reader_push(reader, r);
        return true;
    }
    return false;
}

void readers_init(struct readers *all, struct loop *loop, struct client *client)
{
    *all = (struct readers){.loop = loop, .client = client};
    list_init(&all->all);
}

void readers_deinit(struct readers *all)
{
    struct list *link;

    while ((link = list_pop(&all->all)) != NULL)
        reader_free(container_of(link, struct reader, link));
}
