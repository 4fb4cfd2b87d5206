/*
 * A *purge* deletes a bucket with all that it holds (../README.md, B15). Cleaning walks the bucket
 * in *passes*, a step at a time, and drops it once it is empty. A pass that has met locked versions
 * is repeated after an hour.
 *
 * A purge is the bucket's setting BUCKET_PURGE_STATE, which is committed with each step's deletions:
 *
 *   0 u8 phase, 1 i64 rank, 9 u64 removed, 17 u64 locked, 25 i64 ended, 33 key
 *
 * It is valid if the phase is one of enum phase, and the key fits. An empty one was cancelled.
 */

#include "volume/bucket/internal.h"

#include <errno.h>

#include "base/check.h"

enum { ROWS_PER_STEP = 250, PASSES_PER_DAY = 24, STATE_HEADER = 33 };

/* A key's latest version goes last, so that no older one ever takes its place. */
enum phase { NONCURRENT, MARKERS, OBJECTS, PHASES };

struct state {
    uint8_t phase;
    int64_t rank;     /* with `key`, the last row that the pass has seen */
    uint64_t removed; /* by all passes; delete markers do not count */
    uint64_t locked;  /* versions that this pass has met */
    int64_t ended_ms; /* 0: the pass is running */
    size_t key_len;
    uint8_t key[BUCKET_KEY_MAX];
};

struct purge {
    struct bucket_call call;
    struct bucket_request request; /* the administrator's; its key is the state's */
    struct state state;
};

static int state_read(struct slice value, struct state *out)
{
    const uint8_t *p = value.base;

    if (value.len < STATE_HEADER || value.len > STATE_HEADER + sizeof(out->key) || p[0] > PHASES)
        return SQLITE_CORRUPT;
    *out = (struct state){.phase = p[0],
                          .rank = (int64_t)get_u64(p + 1),
                          .removed = get_u64(p + 9),
                          .locked = get_u64(p + 17),
                          .ended_ms = (int64_t)get_u64(p + 25),
                          .key_len = value.len - STATE_HEADER};
    memcpy(out->key, p + STATE_HEADER, out->key_len);
    return 0;
}

static int state_write(struct bucket_call *c, const struct state *s)
{
    uint8_t bytes[STATE_HEADER + BUCKET_KEY_MAX] = {s->phase};

    put_u64(bytes + 1, (uint64_t)s->rank);
    put_u64(bytes + 9, s->removed);
    put_u64(bytes + 17, s->locked);
    put_u64(bytes + 25, (uint64_t)s->ended_ms);
    memcpy(bytes + STATE_HEADER, s->key, s->key_len);
    return bucket_setting_write(c, c->bucket.number, BUCKET_PURGE_STATE,
                                (struct slice){bytes, STATE_HEADER + s->key_len});
}

/* ---- Requests ---- */

static int open_for_administrator(struct bucket_call *c)
{
    return c->req->user.len > 0 ? -EACCES : bucket_call_open(c);
}

int bucket_purge_start(struct bucket_call *c)
{
    int rc = open_for_administrator(c);

    if (rc == 0 && c->req->id != c->bucket.number)
        rc = -ENXIO; /* it has come late, and is meant for an earlier bucket of this name */
    if (rc == 0)
        rc = bucket_drop(c);
    if (rc != -ENOTEMPTY)
        return rc;
    c->reply->more = true;
    c->b->purge.ended_ms = 0;
    rc =
        bucket_order_set_gone(c, (struct slice){0}); /* the last step has no ticket to leave (B8) */
    return rc != 0 ? rc : state_write(c, &(struct state){0});
}

int bucket_purge_stop(struct bucket_call *c)
{
    const int rc = open_for_administrator(c);

    return rc != 0 || !c->bucket.is_purged
               ? rc
               : bucket_setting_write(c, c->bucket.number, BUCKET_PURGE_STATE, (struct slice){0});
}

int bucket_purges(struct bucket_call *c)
{
    sqlite3_stmt *st = bucket_query(c->b, BUCKET_PURGE_LIST, 1, (int64_t[]){0});
    size_t len = 0;
    struct state s;
    bool found;
    int rc;

    while ((rc = query_row(st, &found)) == 0 && found &&
           (rc = state_read(query_column_bytes(st, 0), &s)) == 0) {
        struct bucket_entry e = {
            .is_marker = true,
            .objects = query_column(st, 2),
            .object = {.id = s.locked, .size = s.removed, .modified_ns = s.ended_ms != 0}};
        if (bucket_column(st, 1, BUCKET_NAME_MAX, &e.name) == 0)
            len += bucket_entry_put(c->memory + len, BUCKET_LIST_MAX - len, &e);
    }
    sqlite3_reset(st);
    c->reply->entries = (struct slice){c->memory, len};
    return rc;
}

/* ---- One row ---- */

static int purge_version(struct purge *p)
{
    struct bucket_call *c = &p->call;
    struct bucket_object_row row, older = {0};
    int rc = p->state.phase == OBJECTS ? bucket_version_get(c, &c->bucket, c->req->key, 0, &row)
                                       : bucket_version_from(c, -(uint64_t)p->state.rank, &row);
    const bool is_latest = row.superseded_ns == 0;

    if (rc != 0 || is_latest == (p->state.phase == NONCURRENT))
        return rc;
    if (bucket_lock_may_delete(c, &row) != 0) {
        p->state.locked++;
        return 0;
    }
    if (is_latest && bucket_has_versions(&c->bucket))
        rc = bucket_version_from(c, row.object.id - 1, &older);
    if (rc != 0 || older.object.id != 0)
        return rc;
    /* A change that was too late for this row stays too late. */
    p->request.ticket = p->request.ticket_now =
        row.ticket < 0 ? -(uint64_t)row.ticket : (uint64_t)row.ticket;
    p->state.removed += row.body != 0;
    return bucket_version_delete(c, &row);
}

static int purge_row(struct purge *p)
{
    struct state *s = &p->state;
    sqlite3_stmt *st =
        bucket_query(p->call.b, s->phase == OBJECTS ? BUCKET_SWEEP_OBJECT : BUCKET_SWEEP_VERSION, 2,
                     (int64_t[]){(int64_t)p->call.bucket.number, s->rank});
    struct slice key;
    bool found = false;
    int rc = query_bind_bytes(st, 3, (struct slice){s->key, s->key_len});

    if (rc == 0)
        rc = query_row(st, &found);
    if (rc != 0 || !found) {
        s->phase++;
        s->key_len = 0;
        s->rank = 0;
        return rc;
    }
    rc = bucket_column(st, 0, BUCKET_KEY_MAX, &key);
    s->key_len = rc == 0 ? key.len : 0;
    if (s->key_len > 0)
        memcpy(s->key, key.base, s->key_len);
    s->rank = sqlite3_column_int64(st, 1);
    sqlite3_reset(st);
    p->request.key = (struct slice){s->key, s->key_len};
    return rc != 0 ? rc : purge_version(p);
}

/* ---- Passes ---- */

/* The clock may have been set back. No retention ends while the time is unknown. */
static bool is_due(const struct buckets *b, int64_t ended_ms)
{
    const int64_t pause_ms = b->day_s * 1000 / PASSES_PER_DAY;

    return ended_ms == 0 || (b->agreed_ms != 0 && (ended_ms <= b->agreed_ms - pause_ms ||
                                                   ended_ms > b->agreed_ms + pause_ms));
}

/* The next one in turn that is due. If there is none, notes when to look again. */
static int purge_load(struct purge *p, bool *found)
{
    struct buckets *b = p->call.b;
    sqlite3_stmt *st = bucket_query(b, BUCKET_PURGE_LIST, 1, (int64_t[]){(int64_t)b->purge.bucket});
    int64_t ended_ms = INT64_MAX;
    int rc;

    while ((rc = query_row(st, found)) == 0 && *found &&
           (rc = state_read(query_column_bytes(st, 0), &p->state)) == 0 &&
           !is_due(b, p->state.ended_ms))
        ended_ms = p->state.ended_ms < ended_ms ? p->state.ended_ms : ended_ms;
    if (rc == 0 && *found)
        rc = bucket_call_keep(&p->call, st, 1, BUCKET_NAME_MAX, &p->request.bucket);
    sqlite3_reset(st);
    b->purge.ended_ms = rc != 0 || *found ? 0 : ended_ms;
    return rc != 0 || !*found ? rc : bucket_find(&p->call, p->request.bucket, &p->call.bucket);
}

/* Without locks, what is left was changed behind the pass. The next one then starts with the next
 * cleaning, and not at once, in case a damaged count keeps the bucket from ever being empty. */
static int pass_end(struct purge *p, bool *has_more)
{
    const int64_t now_ms = p->call.b->agreed_ms;

    p->request = (struct bucket_request){.op = BUCKET_DROP, .bucket = p->request.bucket};
    const int rc = bucket_drop(&p->call);
    *has_more = *has_more || rc == 0 || p->state.locked > 0; /* for other purges */
    if (rc != -ENOTEMPTY)
        return rc;
    if (p->state.locked > 0)
        p->state.ended_ms = now_ms != 0 ? now_ms : 1;
    else
        p->state = (struct state){.removed = p->state.removed};
    return state_write(&p->call, &p->state);
}

int bucket_purge(struct buckets *b, bool *has_more)
{
    struct bucket_reply reply = {0};
    /* Like a conditional deletion, it depends on what is there. */
    struct purge p = {.request = {.op = BUCKET_REMOVE, .if_match_any = true}};
    bool found;

    if (b->sweep_is_paused || b->purge.ended_ms == INT64_MAX || !is_due(b, b->purge.ended_ms))
        return 0;
    p.call = (struct bucket_call){.b = b, .req = &p.request, .reply = &reply};
    int rc = purge_load(&p, &found);
    if (rc != 0 || !found)
        return rc;
    b->purge.bucket = p.call.bucket.number;
    if (p.state.phase == PHASES)
        p.state = (struct state){.removed = p.state.removed};
    const size_t kept = p.call.kept;
    for (int i = 0; i < ROWS_PER_STEP && p.state.phase < PHASES && rc == 0; i++) {
        rc = purge_row(&p);
        p.call.kept = kept;
    }
    if (rc != 0)
        return rc;
    if (p.state.phase == PHASES)
        return pass_end(&p, has_more);
    *has_more = true;
    return state_write(&p.call, &p.state);
}
