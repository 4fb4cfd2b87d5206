#include "meta/map/watch.h"

#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/pool.h"
#include "meta/level.h"
#include "meta/map/view.h"
#include "meta/state/tables.h"

struct watcher {
    struct list link; /* waiting or free */
    struct rpc_request *req;
    uint64_t until_ns;
    uint64_t since;
    bool all;
    uint32_t table;
    uint64_t key;
};

enum {
    TICK_MS = 250,
    RULE_KEY_FIRST = 1 << 30, /* far beyond the IDs of real settings */
    WATCHERS_RESERVED = 256,  /* so that client hosts cannot keep the map from nodes */
};

/* ---- Rows of a map ---- */

/* ---- Chunks ---- */

struct chunk {
    uint32_t level;          /* of who reads it */
    const struct view *view; /* of a client host; NULL: it sees everything */
    bool is_first;           /* the reader has no rows yet, and needs no deletions */
    struct pack rows;
    uint32_t table; /* of the last row in it */
    uint64_t key;
    bool more;
};

/* False: there is no room for it. */
static bool chunk_put(struct chunk *c, const struct map *m, struct meta_row *row)
{
    if (c->rows.len + META_ROW_MAX > WATCH_ROWS_MAX) {
        c->more = true;
        return false;
    }
    if (c->view != NULL)
        view_filter(c->view, m, row);
    if (c->is_first && !row->present)
        return true;
    meta_row_put(&c->rows, row, c->level);
    c->table = row->table;
    c->key = row->key;
    return true;
}

static bool chunk_add(struct chunk *c, const struct map *m, uint32_t table, uint64_t key)
{
    struct meta_row row;

    if (table_level(&meta_tables[table]) > c->level)
        return true;
    if (c->view != NULL && view_rule_of((enum meta_table)table) <= VIEW_NO_ROWS)
        return true;
    map_row_get(m, (enum meta_table)table, key, &row);
    return chunk_put(c, m, &row);
}

/* Programs of release 0.5 look for access rules among the settings. These keys hold for one map
 * only, so such a reader starts over whenever a rule changes. */
static bool chunk_rules_as_settings(struct chunk *c, const struct map *m, const struct watcher *w)
{
    const bool is_resumed = w->table == META_TABLE_SETTING && w->key >= RULE_KEY_FIRST;

    if (c->level >= META_LEVEL_GRANTS || w->table > META_TABLE_SETTING)
        return true;
    for (uint64_t n = is_resumed ? w->key - RULE_KEY_FIRST + 1 : 0; n < m->rules_count; n++) {
        struct meta_row row = {META_TABLE_SETTING, RULE_KEY_FIRST + n, .present = true};
        rule_to_setting(&m->rules[n], &row.setting);
        if (!m->rules[n].is_kept && !chunk_put(c, m, &row))
            return false;
    }
    return true;
}

/* First place of the table behind the asker's cursor. */
static uint32_t first_place(const struct map *m, uint32_t table, const struct watcher *w)
{
    uint32_t low = 0, high = map_rows_count(m, (enum meta_table)table);

    if (table < w->table)
        return high;
    if (table > w->table)
        return 0;
    while (low < high) {
        uint32_t mid = low + (high - low) / 2;
        if (map_row_key(m, (enum meta_table)table, mid) <= w->key)
            low = mid + 1;
        else
            high = mid;
    }
    return low;
}

static void chunk_all(struct chunk *c, const struct map *m, const struct watcher *w)
{
    for (uint32_t table = META_TABLE_CLUSTER; table <= META_TABLE_LAST; table++) {
        uint32_t count = map_rows_count(m, (enum meta_table)table);
        for (uint32_t i = first_place(m, table, w); i < count; i++) {
            if (!chunk_add(c, m, table, map_row_key(m, (enum meta_table)table, i)))
                return;
        }
        if (table == META_TABLE_SETTING && !chunk_rules_as_settings(c, m, w))
            return;
    }
}

static int touched_compare(const void *a, const void *b)
{
    const struct watch_touched *x = a, *y = b;

    if (x->table != y->table)
        return x->table < y->table ? -1 : 1;
    return x->key < y->key ? -1 : x->key > y->key;
}

static void chunk_since(struct chunk *c, const struct watch *w, const struct watcher *asker)
{
    uint64_t kept = w->log_count < WATCH_LOG_MAX ? w->log_count : WATCH_LOG_MAX;
    struct watch_touched *found = mem_zalloc((kept + 1) * sizeof(*found));
    size_t count = 0;

    for (uint64_t i = w->log_count - kept; i < w->log_count; i++) {
        const struct watch_touched *t = &w->log[i % WATCH_LOG_MAX];
        bool behind = t->table > asker->table || (t->table == asker->table && t->key > asker->key);
        if (t->revision > asker->since && behind)
            found[count++] = *t;
    }
    qsort(found, count, sizeof(*found), touched_compare);
    for (size_t i = 0; i < count; i++) {
        if (i > 0 && touched_compare(&found[i - 1], &found[i]) == 0)
            continue;
        if (!chunk_add(c, w->map, found[i].table, found[i].key))
            break;
    }
    free(found);
}

/* ---- Answers ---- */

static void answer(struct watch *w, const struct watcher *asker, struct chunk *c, bool reset)
{
    struct pack p;

    pack_init_growing(&p);
    pack_array(&p, 6);
    pack_u64(&p, w->leader);
    pack_u64(&p, w->map == NULL ? 0 : w->map->revision);
    pack_bool(&p, reset);
    pack_bool(&p, c->more);
    pack_u64(&p, c->table);
    pack_u64(&p, c->key);
    pack_raw(&p, c->rows.base, c->rows.len);
    w->rows_sent += c->rows.len;
    replies_send(&w->replies, asker->req, 0, (struct slice){p.base, p.len});
    pack_deinit(&p);
}

/* Is there something to say that the asker does not know? */
static bool has_news(const struct watch *w, const struct watcher *asker)
{
    return w->map != NULL && (asker->all || w->map->revision > asker->since || asker->table != 0);
}

/* Then rows may have entered or left its view without being touched. */
static bool scope_has_changed(const struct watch *w, uint32_t host, uint64_t since)
{
    for (uint64_t n = w->log_count; n > 0 && w->log_count - n < WATCH_LOG_MAX; n--) {
        const struct watch_touched *t = &w->log[(n - 1) % WATCH_LOG_MAX];
        if (t->revision <= since)
            break;
        if (t->table == META_TABLE_HOST && t->key == host)
            return true;
    }
    return since < w->pools_revision;
}

static bool rules_have_changed(const struct watch *w, uint64_t since)
{
    for (uint64_t n = w->log_count; n > 0 && w->log_count - n < WATCH_LOG_MAX; n--) {
        const struct watch_touched *t = &w->log[(n - 1) % WATCH_LOG_MAX];
        if (t->revision <= since)
            break;
        if (t->table == META_TABLE_RULE)
            return true;
    }
    return false;
}

static void serve(struct watch *w, const struct watcher *asker)
{
    struct chunk c = {.level = asker->req->version, .is_first = asker->all};
    const uint32_t from = asker->req->from_host;
    struct view view;
    bool reset = false;

    if (host_is_client(from)) {
        const struct map_host_key *host = w->map != NULL ? map_host_key(w->map, from) : NULL;
        if (host == NULL) {
            rpc_reply_status(asker->req, -EACCES);
            return;
        }
        view = (struct view){scope_of_host(host), host->read_only};
        c.view = &view;
    }
    /* A node would pass on a map without the newer tables, in which layers look deleted. */
    if (net_endpoint_kind(asker->req->from) == NET_CONTROL && w->map != NULL &&
        c.level < w->map->level) {
        rpc_reply_status(asker->req, -EAGAIN);
        return;
    }
    pack_init_growing(&c.rows);
    if (has_news(w, asker)) {
        if (asker->all)
            chunk_all(&c, w->map, asker);
        else if (asker->since < w->floor ||
                 (c.level < META_LEVEL_GRANTS && rules_have_changed(w, asker->since)) ||
                 (c.view != NULL && scope_has_changed(w, from, asker->since)))
            reset = true;
        else
            chunk_since(&c, w, asker);
    }
    answer(w, asker, &c, reset);
    pack_deinit(&c.rows);
}

static void release(struct watch *w, struct watcher *asker)
{
    asker->req = NULL;
    list_remove(&asker->link);
    list_push(&w->free, &asker->link);
    w->waiting_count--;
}

static void watch_step(struct task *task)
{
    struct watch *w = container_of(task, struct watch, task);
    uint64_t now = loop_now(w->loop);

    for (struct list *pos = w->waiting.next, *next; pos != &w->waiting; pos = next) {
        struct watcher *asker = container_of(pos, struct watcher, link);
        next = pos->next;
        if (!has_news(w, asker) && now < asker->until_ns)
            continue;
        serve(w, asker);
        release(w, asker);
    }
    if (list_empty(&w->waiting))
        loop_timer_stop(w->loop, &w->timer);
    else if (!loop_timer_is_running(&w->timer))
        loop_timer_start(w->loop, &w->timer, now + TICK_MS * NS_PER_MS);
}

static void on_tick(struct loop_timer *t)
{
    struct watch *w = container_of(t, struct watch, timer);
    loop_wake(w->loop, &w->task);
}

static bool read_request(struct rpc_request *req, struct watcher *out)
{
    struct unpack u;

    unpack_init(&u, req->body);
    unpack_array_exact(&u, 4);
    out->since = unpack_u64(&u, UINT64_MAX);
    out->all = unpack_bool(&u);
    out->table = (uint32_t)unpack_u64(&u, META_TABLE_LAST);
    out->key = unpack_u64(&u, UINT64_MAX);
    return !u.failed && unpack_left(&u) == 0;
}

void watch_handle(struct watch *w, struct rpc_request *req)
{
    struct watcher asked;

    if (!read_request(req, &asked)) {
        rpc_reply_status(req, -EPROTO);
        return;
    }
    const bool is_reserved =
        host_is_client(req->from_host) && w->waiting_count >= WATCHERS_MAX - WATCHERS_RESERVED;
    struct list *link = is_reserved ? NULL : list_pop(&w->free);
    if (link == NULL) {
        rpc_reply_status(req, -EBUSY);
        return;
    }
    struct watcher *asker = container_of(link, struct watcher, link);
    *asker = asked;
    list_init(&asker->link);
    asker->req = req;
    asker->until_ns = loop_now(w->loop) + WATCH_WAIT_MS * NS_PER_MS;
    list_push(&w->waiting, &asker->link);
    w->waiting_count++;
    loop_wake(w->loop, &w->task);
}

/* ---- News ---- */

static void log_add(void *arg, enum meta_table table, uint64_t key)
{
    struct watch *w = arg;
    struct watch_touched *t = &w->log[w->log_count % WATCH_LOG_MAX];

    if (w->log_count >= WATCH_LOG_MAX)
        w->floor = t->revision;
    *t = (struct watch_touched){w->map->revision, (uint32_t)table, key};
    w->log_count++;
}

static void log_row(struct watch *w, const struct map *old, const struct meta_row *row)
{
    const struct map *m = w->map;

    log_add(w, row->table, row->key);
    if (old == NULL || m->hosts_count == 0 || !host_is_client(m->hosts[m->hosts_count - 1].id))
        return; /* nobody has a view */
    if (row->table == META_TABLE_IMAGE)
        view_each_dependent(old, m, row->key, log_add, w);
    else if (row->table == META_TABLE_POOL && view_pool_has_changed(old, m, (uint32_t)row->key))
        w->pools_revision = m->revision;
}

void watch_publish(struct watch *w, const struct map *map, struct slice rows, bool whole)
{
    struct unpack u;
    struct meta_row row;
    const struct map *old = w->map;

    w->map = map;
    if (whole) {
        w->floor = map->revision;
        w->log_count = 0;
    } else {
        unpack_init(&u, rows);
        while (unpack_left(&u) > 0 && meta_row_get(&u, &row) == 0)
            log_row(w, old, &row);
    }
    loop_wake(w->loop, &w->task);
}

void watch_set_leader(struct watch *w, uint32_t leader)
{
    w->leader = leader;
}

void watch_init(struct watch *w, struct loop *loop)
{
    memset(w, 0, sizeof(*w));
    w->loop = loop;
    list_init(&w->waiting);
    list_init(&w->free);
    replies_init(&w->replies);
    w->watchers = mem_zalloc(WATCHERS_MAX * sizeof(*w->watchers));
    for (uint32_t i = 0; i < WATCHERS_MAX; i++) {
        list_init(&w->watchers[i].link);
        list_push(&w->free, &w->watchers[i].link);
    }
    w->log = mem_zalloc(WATCH_LOG_MAX * sizeof(*w->log));
    loop_timer_init(&w->timer, on_tick);
    task_init(&w->task, watch_step);
}

void watch_deinit(struct watch *w)
{
    replies_deinit(&w->replies);
    free(w->watchers);
    free(w->log);
}
