/*
 * Applies lifecycle rules. Once an hour a pass walks a bucket's objects, then its other versions,
 * then its uploads, but only under the prefixes that have a rule for them. The cursor is a row of
 * `sweep`, committed with the deletions, so the next owner resumes there. Buckets take turns, a step
 * each, and requests are served between steps.
 */

#include "volume/bucket/internal.h"

#include "base/check.h"
#include "volume/bucket/lifecycle.h"

enum { ROWS_PER_STEP = 250, ROWS_PER_SECOND = 5000, PASSES_PER_DAY = 24 };
enum phase { OBJECTS, VERSIONS, UPLOADS, PHASES };

static const int64_t second_ns = 1000000000;

struct sweep {
    struct bucket_call call;
    struct bucket_request request; /* the administrator's; its key is the cursor's */
    const struct lifecycle *rules;
    int64_t phase, rank, examined, removed;
    uint8_t key[BUCKET_KEY_MAX];
};

static struct lifecycle_subject subject_of(struct slice key, const struct bucket_object_row *row)
{
    const bool is_latest = row->superseded_ns == 0;

    return (struct lifecycle_subject){
        .kind = !is_latest       ? LIFECYCLE_NONCURRENT
                : row->body != 0 ? LIFECYCLE_CURRENT
                                 : LIFECYCLE_LONE_MARKER,
        .key = key,
        .tags = row->attrs.tags,
        .size = row->object.size,
        .since_s = (is_latest ? row->object.modified_ns : row->superseded_ns) / second_ns,
    };
}

void bucket_expiry_tell(struct bucket_call *c, const struct bucket_object_row *row)
{
    const struct lifecycle *rules = bucket_lifecycle(c->b, &c->bucket);

    if (rules == NULL || row->superseded_ns != 0)
        return;
    const struct lifecycle_subject subject = subject_of(c->req->key, row);
    const struct lifecycle_expiry expiry = lifecycle_expiry(rules, &subject, LIFECYCLE_DAY_S);
    c->reply->expires_s = expiry.at_s != INT64_MAX ? expiry.at_s : 0;
    c->reply->expiry_rule = expiry.rule;
}

/* ---- One row ---- */

static bool is_due(const struct sweep *s, const struct lifecycle_subject *subject)
{
    return lifecycle_expiry(s->rules, subject, s->call.b->day_s).at_s <=
           s->call.b->agreed_ms / 1000;
}

static int count_newer(struct bucket_call *c, uint64_t id, uint32_t *count)
{
    const int64_t values[] = {(int64_t)c->bucket.number, (int64_t)id, LIFECYCLE_NEWER_MAX};
    sqlite3_stmt *st = bucket_query(c->b, BUCKET_VERSION_NEWER, COUNT_OF(values), values);
    bool found = false;
    int rc = query_bind_bytes(st, 4, c->req->key);

    if (rc == 0)
        rc = query_row(st, &found);
    *count = found ? (uint32_t)query_column(st, 0) : 0;
    sqlite3_reset(st);
    return rc;
}

static int expire_version(struct sweep *s)
{
    struct bucket_call *c = &s->call;
    struct bucket_object_row row, hidden = {0};
    int rc = s->phase == OBJECTS ? bucket_version_get(c, &c->bucket, c->req->key, 0, &row)
                                 : bucket_version_from(c, (uint64_t)-s->rank, &row);
    struct lifecycle_subject subject = subject_of(c->req->key, &row);

    if (rc == 0 && subject.kind == LIFECYCLE_NONCURRENT)
        rc = count_newer(c, row.object.id, &subject.newer);
    if (rc == 0 && subject.kind == LIFECYCLE_LONE_MARKER)
        rc = bucket_version_from(c, row.object.id - 1, &hidden);
    if (rc != 0 || hidden.object.id != 0 || !is_due(s, &subject) ||
        c->bucket.quarantine == QUARANTINE_SALVAGE ||
        (s->phase == VERSIONS && bucket_lock_may_delete(c, &row) != 0))
        return rc;
    /* A change that was too late for this row stays too late. */
    s->request.ticket = s->request.ticket_now =
        row.ticket < 0 ? -(uint64_t)row.ticket : (uint64_t)row.ticket;
    s->removed++;
    return s->phase == OBJECTS ? bucket_object_delete(c, &row) : bucket_version_delete(c, &row);
}

static int expire_upload(struct sweep *s, int64_t begun_ns)
{
    const struct lifecycle_subject subject = {
        .kind = LIFECYCLE_UPLOAD, .key = s->request.key, .since_s = begun_ns / second_ns};

    if (!is_due(s, &subject))
        return 0;
    s->removed++;
    return bucket_upload_drop(s->call.b, s->call.bucket.number, s->request.key, (uint64_t)s->rank);
}

static void cursor_set(struct sweep *s, struct slice key, int64_t rank)
{
    if (key.len > 0)
        memcpy(s->key, key.base, key.len);
    s->request.key = (struct slice){s->key, key.len};
    s->rank = rank;
}

static void cursor_end_phase(struct sweep *s)
{
    s->phase++;
    cursor_set(s, (struct slice){0}, 0);
}

/* True: no rule of this phase is for the cursor's row, and the cursor has moved on to before the next that may have one. */
static bool cursor_skip(struct sweep *s)
{
    static const uint32_t kinds[PHASES] = {1 << LIFECYCLE_CURRENT,
                                           1 << LIFECYCLE_NONCURRENT | 1 << LIFECYCLE_LONE_MARKER,
                                           1 << LIFECYCLE_UPLOAD};
    struct slice first = {0}, next;
    bool found = false;

    for (enum lifecycle_kind kind = LIFECYCLE_CURRENT; kind <= LIFECYCLE_UPLOAD; kind++) {
        if ((kinds[s->phase] >> kind & 1) &&
            lifecycle_seek(s->rules, kind, s->request.key, &next) &&
            (!found || slice_compare(next, first) < 0)) {
            first = next;
            found = true;
        }
    }
    if (!found)
        cursor_end_phase(s);
    else if (!slice_equals(first, s->request.key))
        cursor_set(s, first, INT64_MIN);
    else
        return false;
    return true;
}

static int sweep_row(struct sweep *s)
{
    static const enum bucket_query next[PHASES] = {BUCKET_SWEEP_OBJECT, BUCKET_SWEEP_VERSION,
                                                   BUCKET_SWEEP_UPLOAD};
    sqlite3_stmt *st = bucket_query(s->call.b, next[s->phase], 2,
                                    (int64_t[]){(int64_t)s->call.bucket.number, s->rank});
    struct slice key = {0};
    bool found = false;
    int rc = query_bind_bytes(st, 3, s->request.key);

    if (rc == 0)
        rc = query_row(st, &found);
    if (rc != 0 || !found) {
        cursor_end_phase(s);
        return rc;
    }
    const int64_t made_ns = sqlite3_column_int64(st, 2);
    rc = bucket_column(st, 0, BUCKET_KEY_MAX, &key);
    if (rc == 0)
        cursor_set(s, key, sqlite3_column_int64(st, 1));
    sqlite3_reset(st);
    if (rc != 0 || cursor_skip(s))
        return rc;
    s->examined++;
    return s->phase == UPLOADS ? expire_upload(s, made_ns) : expire_version(s);
}

/* ---- Passes ---- */

static int64_t pause_ms(const struct buckets *b)
{
    return b->day_s * 1000 / PASSES_PER_DAY;
}

static int sweep_save(const struct sweep *s)
{
    const int64_t now_ms = s->call.b->agreed_ms;
    const int64_t values[] = {(int64_t)s->call.bucket.number,
                              now_ms,
                              s->phase == PHASES ? now_ms : 0,
                              s->phase,
                              s->rank,
                              s->examined,
                              s->removed};
    sqlite3_stmt *st = bucket_query(s->call.b, BUCKET_SWEEP_SET, COUNT_OF(values), values);
    int rc = query_bind_bytes(st, COUNT_OF(values) + 1, s->request.key);

    return rc != 0 ? rc : query_run(st);
}

int bucket_sweep_restart(struct bucket_call *c, bool has_rules)
{
    return has_rules ? sweep_save(&(struct sweep){.call = *c})
                     : bucket_run(c->b, BUCKET_SWEEP_DROP, c->bucket.number);
}

/* Of the buckets that are due, the one that has waited longest. */
static int sweep_load(struct sweep *s, bool *found)
{
    struct buckets *b = s->call.b;
    const int64_t recent[] = {b->agreed_ms - pause_ms(b), b->agreed_ms + pause_ms(b)};
    sqlite3_stmt *st = bucket_query(b, BUCKET_SWEEP_DUE, COUNT_OF(recent), recent);
    struct slice key;
    int rc = query_row(st, found);

    if (rc != 0 || !*found)
        return rc;
    rc = bucket_column(st, 5, BUCKET_KEY_MAX, &key);
    if (rc == 0 && query_column(st, 1) < PHASES) {
        s->phase = sqlite3_column_int64(st, 1);
        cursor_set(s, key, sqlite3_column_int64(st, 2));
        s->examined = sqlite3_column_int64(st, 3);
        s->removed = sqlite3_column_int64(st, 4);
    }
    if (rc == 0)
        rc = bucket_call_keep(&s->call, st, 6, BUCKET_NAME_MAX, &s->request.bucket);
    sqlite3_reset(st);
    return rc != 0 ? rc : bucket_find(&s->call, s->request.bucket, &s->call.bucket);
}

void buckets_pause_lifecycle(struct buckets *b, bool is_paused)
{
    b->sweep_is_paused = is_paused;
}

int bucket_sweep(struct buckets *b, struct ages ages, bool *has_more)
{
    struct bucket_reply reply = {0};
    /* Expiry depends on what is there, like a conditional deletion. */
    struct sweep s = {
        .request = {.op = BUCKET_REMOVE, .if_match_any = true, .now_ns = b->agreed_ms * 1000000}};

    *has_more = false;
    if (b->sweep_second != ages.now_ns / second_ns)
        b->sweep_rows = 0;
    b->sweep_second = ages.now_ns / second_ns;
    if (b->sweep_is_paused || b->agreed_ms == 0 || b->sweep_rows >= ROWS_PER_SECOND)
        return 0;
    s.call = (struct bucket_call){.b = b, .req = &s.request, .reply = &reply};
    int rc = sweep_load(&s, has_more);
    if (rc != 0 || !*has_more)
        return rc;
    s.rules = bucket_lifecycle(b, &s.call.bucket);
    b->sweep_rows += ROWS_PER_STEP;
    const size_t kept = s.call.kept;
    for (int i = 0; i < ROWS_PER_STEP && s.phase < PHASES && rc == 0; i++) {
        s.call.kept = kept;
        rc = sweep_row(&s);
    }
    return rc != 0 ? rc : sweep_save(&s);
}

int bucket_sweeps(struct bucket_call *c)
{
    sqlite3_stmt *st = c->b->queries[BUCKET_SWEEP_LIST];
    size_t len = c->reply->entries.len;
    bool found;
    int rc;

    while ((rc = query_row(st, &found)) == 0 && found) {
        const int64_t ended_ms = sqlite3_column_int64(st, 0);
        struct bucket_entry e = {.objects = query_column(st, 1),
                                 .object.size = query_column(st, 2)};
        e.object.modified_ns = ended_ms == 0 ? 0 : (ended_ms + pause_ms(c->b)) * 1000000;
        if (bucket_column(st, 3, BUCKET_NAME_MAX, &e.name) == 0)
            len += bucket_entry_put(c->memory + len, BUCKET_LIST_MAX - len, &e);
    }
    c->reply->entries = (struct slice){c->memory, len};
    return rc;
}
