/*
 * Executes the byte-range lock requests of lock.h: it grants, tests, releases, revokes and lists
 * locks. Unlike other requests, a refused FS_LOCK may have changed rows: it first revokes dead
 * locks, such as those whose lease has expired, which is correct whatever its own result is.
 */

#include "volume/fs/lock.h"

#include <errno.h>

#include "base/check.h"
#include "volume/fs/internal.h"
#include "volume/schema.h"

enum { RESULT_MAX = FS_LOCK_SIZE + 2 * FS_LOCK_TEXT_KEPT };

static const struct lock_range whole_file = {0, UINT64_MAX, LOCK_SHARED};

static struct lock_range range_of(const struct fs_lock *l)
{
    return (struct lock_range){l->first, l->last, l->is_exclusive ? LOCK_EXCLUSIVE : LOCK_SHARED};
}

/* False: the rows were cloned from another volume, and nobody holds them here. */
static int rows_are_current(struct fs *fs, bool *out)
{
    struct lock_counts total;
    uint64_t lineage = 0;
    const int rc = lock_total_get(&fs->locks, &total, &lineage);

    *out = rc == 0 && lineage == fs->policy.lineage;
    return rc;
}

/* ---- Holders ---- */

static int holder_read(struct fs_call *c, uint64_t holder, struct fs_lock *out)
{
    const int rc = lock_holder_get(&c->fs->locks, holder, out);

    if (rc == 0 && out->has_lease)
        out->is_expired = leases_has_expired(&c->fs->leases, out->client, c->req->stamp_ns);
    return rc;
}

static int result_add(struct fs_call *c, uint64_t holder, struct lock_range range)
{
    struct slice *entries = &c->reply->entries;
    struct fs_lock l;
    const int rc = holder_read(c, holder, &l);

    if (rc != 0)
        return rc;
    l.first = range.first;
    l.last = range.last;
    l.is_exclusive = range.mode == LOCK_EXCLUSIVE;
    *entries = (struct slice){c->memory, entries->len + fs_lock_put(c->memory + entries->len, &l)};
    return 0;
}

/* Does the request's holder exist, for its client and for `file` unless that is 0? */
static int holder_check(struct fs_call *c, uint64_t file)
{
    struct fs_lock l;
    bool is_current = false;
    int rc = rows_are_current(c->fs, &is_current);

    if (rc == 0)
        rc = is_current ? holder_read(c, c->req->lock.holder, &l) : FS_REVOKED;
    if (rc != 0)
        return rc;
    return l.client == c->req->lock.client && (file == 0 || l.file == file) ? 0 : FS_REVOKED;
}

int fs_lock_admit(struct fs_call *c)
{
    const struct fs_request *req = c->req;
    const bool needs_holder = req->op == FS_WRITE_CHECK || req->op == FS_READ_CHECK ||
                              req->op == FS_SEEK || req->op == FS_SETATTR || req->op == FS_LOCK ||
                              req->op == FS_UNLOCK;
    struct fs_node n;

    leases_renew(&c->fs->leases, req->lock.client, req->stamp_ns);
    if (!needs_holder || req->lock.holder == 0)
        return 0;
    const int rc = holder_check(c, req->file);
    if (rc != FS_REVOKED)
        return rc;
    const int found = fs_node_get(c->fs, req->file, &n);
    return found != 0 ? found : rc;
}

/* ---- Limits ---- */

static bool counts_reach(struct lock_counts counts, uint64_t max)
{
    return counts.holders >= max || counts.ranges >= max;
}

static int revoke_an_expired_client(struct fs_call *c)
{
    uint64_t client = 0;
    int rc;

    while ((rc = lock_client_next_leased(&c->fs->locks, &client)) == 0 && client != 0) {
        if (leases_has_expired(&c->fs->leases, client, c->req->stamp_ns))
            return lock_holders_revoke(&c->fs->locks, client, 0, UINT64_MAX);
    }
    return rc != 0 ? rc : -ENOLCK;
}

/* 0: the request's client may have more ranges. */
static int limits_check(struct fs_call *c)
{
    struct lock_counts counts;
    uint64_t lineage = 0;
    int rc = lock_client_get(&c->fs->locks, c->req->lock.client, &counts);

    if (rc == 0 && counts_reach(counts, FS_CLIENT_LOCKS_MAX))
        return -ENOLCK;
    while (rc == 0) {
        rc = lock_total_get(&c->fs->locks, &counts, &lineage);
        if (rc != 0 || !counts_reach(counts, FS_VOLUME_LOCKS_MAX))
            break;
        rc = revoke_an_expired_client(c);
    }
    return rc;
}

/* ---- LOCK and TEST ---- */

/* As with Linux's server, whoever may open a file may take either kind of lock. */
static int file_check(struct fs_call *c)
{
    const struct fs_request *req = c->req;
    struct fs_node n;

    const int rc = fs_node_get(c->fs, req->file, &n);
    if (rc != 0)
        return rc;
    if (n.attr.type != FS_FILE)
        return n.attr.type == FS_FOLDER ? -EISDIR : -EINVAL;
    if (req->lock.client == 0 || req->lock.first > req->lock.last)
        return -EINVAL;
    const bool may_open = req->cred.uid == n.attr.uid || fs_may(&req->cred, &n.attr, FS_READ) ||
                          fs_may(&req->cred, &n.attr, FS_WRITE);
    return may_open ? 0 : -EACCES;
}

/* Revokes expired holders that are in the way. FS_LOCKED: a live one is, and is the result. */
static int conflicts_check(struct fs_call *c)
{
    for (;;) {
        struct lock_range range;
        struct fs_lock other;
        uint64_t holder = 0;
        int rc = lock_conflict_find(&c->fs->locks, c->req->file, &c->req->lock, &holder, &range);
        if (rc != 0 || holder == 0)
            return rc;
        rc = holder_read(c, holder, &other);
        if (rc != 0)
            return rc;
        rc = other.is_expired ? lock_holder_revoke(&c->fs->locks, holder, other.file)
                              : result_add(c, holder, range);
        if (rc != 0 || !other.is_expired)
            return rc != 0 ? rc : FS_LOCKED;
    }
}

/* A revoked holder may still have WRITEs under way. The next lock waits for them as a truncation does. */
static int fence_check(struct fs_call *c)
{
    const struct fs_request *req = c->req;
    bool is_fenced = false;
    const int rc = lock_fence_get(&c->fs->locks, req->file, &is_fenced);

    if (rc != 0 || !is_fenced)
        return rc;
    if (!req->asks_to_cut || req->may_cut == req->file)
        return lock_fence_drop(&c->fs->locks, req->file);
    c->reply->attr.file = req->file;
    return -EAGAIN;
}

/* Takes the request's range from a holder. One without a lease goes with its last range. */
static int holder_unlock(struct fs_call *c, uint64_t holder, bool may_split)
{
    struct lock_rows *t = &c->fs->locks;
    struct lock_range range = {c->req->lock.first, c->req->lock.last, LOCK_NONE};
    struct fs_lock l;
    int rc = lock_range_set(t, holder, range, may_split);

    if (rc == 0)
        rc = lock_range_find(t, holder, whole_file, &range);
    if (rc == 0)
        rc = lock_holder_get(t, holder, &l);
    if (rc != 0)
        return rc;
    if (l.has_lease)
        return lock_holder_touch(t, holder);
    return range.mode == LOCK_NONE ? lock_holder_drop(t, holder) : 0;
}

/* Finds or adds the holder for a lock. What its owner asks for itself replaces what it was offered. */
static int holder_choose(struct fs_call *c, uint64_t *out)
{
    const struct fs_request *req = c->req;
    uint64_t holder = 0;
    bool is_offer = false;
    int rc = 0;

    while (rc == 0 && !req->lock.is_offer) {
        rc = lock_holder_next(&c->fs->locks, req->file, &req->lock, &holder, &is_offer);
        if (holder == 0)
            break;
        if (is_offer)
            rc = holder_unlock(c, holder, true);
        else
            *out = holder;
    }
    if (rc == 0 && *out != 0 && req->lock.has_lease)
        rc = lock_holder_set_open(&c->fs->locks, *out, req->lock.open);
    if (rc != 0 || *out != 0)
        return rc;
    if (req->lock.has_lease)
        leases_start(&c->fs->leases, req->lock.client, req->stamp_ns);
    return lock_holder_add(&c->fs->locks, req->file, &req->lock, req->stamp_ns, out);
}

static int grant(struct fs_call *c)
{
    const struct lock_range range = range_of(&c->req->lock);
    uint64_t holder = c->req->lock.holder;
    int rc = holder == 0 ? holder_choose(c, &holder) : 0;

    if (rc == 0)
        rc = lock_range_set(&c->fs->locks, holder, range, true);
    if (rc == 0)
        rc = lock_holder_touch(&c->fs->locks, holder);
    return rc != 0 ? rc : result_add(c, holder, range);
}

static int revoke_leftovers(struct fs_call *c)
{
    const struct fs_lock *l = &c->req->lock;
    bool is_current = false;
    const int rc = rows_are_current(c->fs, &is_current);

    if (rc != 0)
        return rc;
    if (!is_current)
        return lock_rows_reset(&c->fs->locks, c->fs->policy.lineage);
    if (l->has_lease || l->holder != 0 || l->boot == 0)
        return 0;
    return lock_holders_revoke(&c->fs->locks, l->client, 1, l->boot - 1);
}

int fs_lock(struct fs_call *c)
{
    int (*const steps[])(struct fs_call *) = {file_check,   revoke_leftovers, conflicts_check,
                                              limits_check, fence_check,      grant};
    int rc = 0;

    for (size_t i = 0; i < COUNT_OF(steps) && rc == 0; i++)
        rc = steps[i](c);
    return rc;
}

int fs_lock_test(struct fs_call *c)
{
    bool is_current = false;
    int rc = file_check(c);

    if (rc == 0)
        rc = rows_are_current(c->fs, &is_current);
    return is_current ? conflicts_check(c) : rc;
}

/* ---- Releasing ---- */

int fs_unlock(struct fs_call *c)
{
    const struct fs_lock *l = &c->req->lock;
    uint64_t holder = l->holder;
    bool is_offer = false;

    if (l->client == 0 || l->first > l->last)
        return -EINVAL;
    int rc = limits_check(c);
    const bool may_split = rc == 0;
    if (rc > 0)
        return rc;
    if (holder != 0) {
        rc = holder_unlock(c, holder, may_split);
        return rc != 0 ? rc : result_add(c, holder, range_of(l));
    }
    do {
        rc = lock_holder_next(&c->fs->locks, c->req->file, l, &holder, &is_offer);
        if (holder != 0)
            rc = holder_unlock(c, holder, may_split);
    } while (rc == 0 && holder != 0);
    return rc;
}

/* An accepted offer stays an offer. It cannot be meant: a request for exactly what is held never blocks. */
int fs_lock_cancel(struct fs_call *c)
{
    const struct fs_lock *l = &c->req->lock;
    const struct lock_range asked = range_of(l);
    uint64_t holder = 0;
    bool is_offer = false;
    int rc;

    do {
        struct lock_range r = {.mode = LOCK_NONE};
        rc = lock_holder_next(&c->fs->locks, c->req->file, l, &holder, &is_offer);
        if (is_offer && (l->holder == 0 || l->holder == holder))
            rc = lock_range_find(&c->fs->locks, holder, whole_file, &r);
        if (r.mode == asked.mode && r.first == asked.first && r.last == asked.last)
            rc = lock_holder_drop(&c->fs->locks, holder);
    } while (rc == 0 && holder != 0);
    return rc;
}

int fs_lock_free(struct fs_call *c)
{
    struct lock_range range;
    int rc = holder_check(c, 0);

    if (rc == 0)
        rc = lock_range_find(&c->fs->locks, c->req->lock.holder, whole_file, &range);
    if (rc != 0)
        return rc;
    return range.mode != LOCK_NONE ? FS_LOCKED
                                   : lock_holder_drop(&c->fs->locks, c->req->lock.holder);
}

/* A client that has given up on its unlock may have given up on WRITEs too, so ranges are revoked. */
int fs_lock_close(struct fs_call *c)
{
    struct lock_rows *t = &c->fs->locks;
    struct lock_range range;
    uint64_t holder = 0;
    int rc;

    do {
        rc = lock_holder_of_open(t, c->req->file, &c->req->lock, &holder);
        if (holder == 0)
            break;
        rc = lock_range_find(t, holder, whole_file, &range);
        if (rc == 0)
            rc = range.mode == LOCK_NONE ? lock_holder_drop(t, holder)
                                         : lock_holder_revoke(t, holder, c->req->file);
    } while (rc == 0);
    return rc != 0 ? rc : fs_opens_end(c->fs, c->req);
}

/* The request names no client, since that would renew the lease of its other locks. */
int fs_lock_break(struct fs_call *c)
{
    struct lock_rows *t = &c->fs->locks;
    struct lock_counts before, after = {0};
    struct fs_lock l;
    uint64_t lineage = 0;
    int rc = lock_total_get(t, &before, &lineage);

    if (rc != 0 || lineage != c->fs->policy.lineage)
        return rc;
    rc = lock_holder_get(t, c->req->cookie, &l);
    if (rc != 0)
        return rc == FS_REVOKED ? 0 : rc;
    rc = lock_holder_revoke(t, l.holder, l.file);
    if (rc == 0)
        rc = lock_total_get(t, &after, &lineage);
    c->reply->files_total = before.ranges - after.ranges;
    return rc;
}

static int client_counts(struct fs_call *c, struct lock_counts *out)
{
    bool is_current = false;
    const int rc = rows_are_current(c->fs, &is_current);

    *out = (struct lock_counts){0};
    return is_current ? lock_client_get(&c->fs->locks, c->req->lock.client, out) : rc;
}

int fs_lock_revoke(struct fs_call *c)
{
    const struct fs_lock *l = &c->req->lock;
    struct lock_counts before, after = {0};
    int rc = client_counts(c, &before);

    if (rc == 0) /* boot 0 wraps around, and so covers all */
        rc = lock_holders_revoke(&c->fs->locks, l->client, 0, l->boot - 1);
    if (rc == 0 && l->boot < UINT64_MAX && !c->req->plus)
        rc = lock_holders_revoke(&c->fs->locks, l->client, l->boot + 1, UINT64_MAX);
    if (rc == 0)
        rc = client_counts(c, &after);
    c->reply->files_total = before.ranges - after.ranges;
    return rc;
}

/* The statd at a client's address may be a NAT router's, and a private address may be another host for each node. So
 * a higher number means a reboot only if the same node has once seen the client's own there. */
int fs_lock_observe(struct fs_call *c)
{
    const struct fs_lock *l = &c->req->lock;
    struct lock_counts counts = {0};
    uint64_t confirmed = 0;

    if (c->fs->level < SCHEMA_LEVEL_OPENS)
        return -ENOLCK;
    if (l->client == 0 || l->boot == 0)
        return -EINVAL;
    int rc = lock_statd_get(&c->fs->locks, l->client, c->req->cookie, &confirmed);
    if (rc == 0 && confirmed != 0 && confirmed < l->boot)
        rc = lock_holders_revoke(&c->fs->locks, l->client, confirmed, confirmed);
    if (rc == 0 && c->req->plus && confirmed != l->boot)
        rc = lock_statd_set(&c->fs->locks, l->client, c->req->cookie, l->boot);
    if (rc == 0)
        rc = client_counts(c, &counts);
    c->reply->files_total = counts.holders;
    return rc;
}

/* ---- Looking ---- */

int fs_lock_state(struct fs_call *c)
{
    const int rc = holder_check(c, 0);

    return rc != 0 ? rc : result_add(c, c->req->lock.holder, whole_file);
}

int fs_lock_renew(struct fs_call *c)
{
    struct lock_counts counts;
    const int rc = client_counts(c, &counts);

    for (size_t at = 0; at + 8 <= c->req->text.len; at += 8)
        leases_renew(&c->fs->leases, get_u64((const uint8_t *)c->req->text.base + at),
                     c->req->stamp_ns);
    if (counts.holders > 0)
        leases_start(&c->fs->leases, c->req->lock.client, c->req->stamp_ns);
    c->reply->files_total = counts.holders;
    return rc;
}

static bool has_space_for_result(const struct fs_call *c)
{
    const size_t len = c->reply->entries.len + RESULT_MAX;

    return len <= c->req->count && len <= FS_REPLY_MAX / 2;
}

int fs_lock_list(struct fs_call *c)
{
    struct lock_range range = {.last = c->req->offset};
    uint64_t holder = c->req->cookie;
    bool has_more = false;
    int rc = rows_are_current(c->fs, &has_more);

    while (rc == 0 && has_more && has_space_for_result(c)) {
        rc = lock_range_next(&c->fs->locks, &holder, &range);
        has_more = holder != 0;
        if (has_more)
            rc = result_add(c, holder, range);
    }
    c->reply->end = !has_more;
    return rc;
}

int fs_lock_clients(struct fs_call *c)
{
    uint64_t client = c->req->cookie, holder = 0;
    bool has_more = false;
    int rc = rows_are_current(c->fs, &has_more);

    while (rc == 0 && has_more && has_space_for_result(c)) {
        rc = lock_client_next_unleased(&c->fs->locks, &client, &holder);
        has_more = client != 0;
        if (has_more)
            rc = result_add(c, holder, whole_file);
    }
    c->reply->end = !has_more;
    return rc;
}

/* A new owner starts all leases at once, so that a dead client's runs out before anybody asks. */
int fs_tick(struct fs *fs, int64_t stamp_ns)
{
    uint64_t client = 0;
    int rc;

    leases_tick(&fs->leases, stamp_ns);
    if (fs->leases.knows_all)
        return 0;
    while ((rc = lock_client_next_leased(&fs->locks, &client)) == 0 && client != 0)
        leases_add(&fs->leases, client);
    fs->leases.knows_all = rc == 0;
    return rc;
}
