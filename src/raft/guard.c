#include "raft/guard.h"

#include <assert.h>
#include <string.h>

#include "base/check.h"
#include "base/mark.h"
#include "raft/conf.h"
#include "raft/election.h"

enum { GUARD_HUNG_MS = 3000, GUARD_STUCK_MS = 10000 };

/* The guard reads the public structs of exactly this library: Debian's 0.15, soname
 * libraft.so.2. */
static_assert(sizeof(struct raft) == 656, "libraft 0.15 (libraft.so.2)");
static_assert(sizeof(struct raft_io) == 408, "libraft 0.15 (libraft.so.2)");
static_assert(sizeof(struct raft_message) == 88, "libraft 0.15 (libraft.so.2)");
static_assert(offsetof(struct raft_guard, io) == 0, "io is the guard");

struct guard_append {
    struct raft_io_append inner;
    struct raft_io_append *outer;
    raft_io_append_cb cb;
    struct raft_guard *guard;
};

struct guard_put {
    struct raft_io_snapshot_put inner;
    struct raft_io_snapshot_put *outer;
    raft_io_snapshot_put_cb cb;
    struct raft_guard *guard;
    struct raft_buffer *bufs; /* of an installation: the core's array of one */
    bool install;
};

static struct raft_guard *guard_of(struct raft_io *io)
{
    return container_of(io, struct raft_guard, io);
}

static struct raft_guard *guard_of_inner(struct raft_io *inner)
{
    return inner->data;
}

static void guard_fatal(struct raft_guard *g, const char *what, int error)
{
    if (g->stopped)
        return;
    g->stopped = true;
    g->fatal(g->arg, what, error);
}

/* If a call fails, the core shows the message of its backend. */
static int guard_result(struct raft_guard *g, int rv)
{
    if (rv != 0)
        memcpy(g->io.errmsg, g->inner->errmsg, sizeof(g->io.errmsg));
    return rv;
}

/* ---- G1 ---- */

static void guard_on_barrier(struct raft_barrier *req, int status)
{
    struct raft_guard *g = req->data;

    g->barrier_busy = false;
    if (status == 0 && g->barrier_applied != NULL)
        g->barrier_applied(g->arg, g->barrier_term);
}

static void guard_propose_barrier(struct raft_guard *g)
{
    MARK(leader_begins_with_a_barrier);
    PROBE(term_is_led, g->raft);
    g->led_term = g->raft->current_term;
    g->barrier_term = g->led_term;
    g->barrier.data = g;
    g->barrier_busy = true;
    g->barrier_index = raft_last_index(g->raft) + 1;

    int rv = raft_barrier(g->raft, &g->barrier, guard_on_barrier);
    if (rv != 0) {
        g->barrier_busy = false;
        guard_fatal(g, "barrier of a new leader", rv);
    }
}

/* ---- After each step of the core ---- */

void raft_guard_poll(struct raft_guard *g)
{
    if (g->stopped || g->closing)
        return;
    if (raft_state(g->raft) == RAFT_UNAVAILABLE) {
        guard_fatal(g, "the consensus core gave up", RAFT_SHUTDOWN);
        return;
    }
    raft_election_end_hand_over(g->raft);
    if (g->patience > 0 && g->raft->commit_index > g->patient_commit)
        raft_election_end_patience(g);
    if (g->raft->configuration_uncommitted_index == 0)
        raft_rollback_note(&g->rollback, &g->raft->configuration, g->raft->configuration_index);
    if (raft_state(g->raft) == RAFT_LEADER && g->led_term != g->raft->current_term &&
        !g->barrier_busy && raft_election_of_only_voter(g) == 0)
        guard_propose_barrier(g);
    if (g->polled != NULL)
        g->polled(g->arg);
}

static bool guard_result_counts(const struct raft_guard *g)
{
    return g->led_term == g->raft->current_term && g->raft->last_stored >= g->barrier_index;
}

/* ---- G2, G3 ---- */

static void guard_match_term(struct raft_guard *g)
{
    if (g->match_term == g->raft->current_term)
        return;
    g->match_term = g->raft->current_term;
    g->match_index = 0;
}

/* The core has accepted the message that is being handled: entries up to `index` are the
 * leader's. */
static void guard_verified(struct raft_guard *g, raft_index index)
{
    guard_match_term(g);
    if (index > g->match_index)
        g->match_index = index;
}

static void guard_cap_commit(struct raft_guard *g, struct raft_append_entries *a)
{
    raft_index cap = a->prev_log_index + a->n_entries;

    g->message_index = cap;
    if (g->match_term == a->term && g->match_index > cap)
        cap = g->match_index;
    if (a->leader_commit > cap) {
        MARK(commit_is_capped);
        a->leader_commit = cap;
        g->commit_capped++;
    }
}

/* ---- G6 ---- */

enum { GUARD_PROGRESS_PROBE, GUARD_PROGRESS_PIPELINE, GUARD_PROGRESS_SNAPSHOT };

/*
 * The core leaves snapshot mode when an answer raises the match index. From there it only ever goes
 * downwards. A follower with a later snapshot of its own has cut its log further than we did. It
 * refuses all that, answers our snapshot with what is known already, and would get it again for
 * ever. So we begin at the top again: the follower has everything up to its own snapshot, and so do
 * we.
 */
static void guard_leave_snapshot_mode(struct raft_guard *g, const struct raft_message *m)
{
    struct raft *r = g->raft;

    for (unsigned i = 0; i < r->configuration.n; i++) {
        struct raft_progress *p = &r->leader_state.progress[i];
        if (r->configuration.servers[i].id != m->server_id)
            continue;
        if (p->state != GUARD_PROGRESS_SNAPSHOT || p->match_index < p->snapshot_index ||
            m->append_entries_result.rejected != 0)
            return;
        MARK(snapshot_mode_is_left);
        p->state = GUARD_PROGRESS_PROBE;
        p->next_index = raft_last_index(r) + 1;
        p->snapshot_index = 0;
    }
}

/* ---- Whose log takes nothing ---- */

/* We lead, and that server has answered, or it is ourselves. Who was silent for a while begins anew. */
static void guard_watch_log(struct raft_guard *g, raft_id id)
{
    struct raft *r = g->raft;
    const raft_time now = g->inner->time(g->inner);

    for (unsigned i = 0; i < r->configuration.n && i < RAFT_SERVERS_MAX; i++) {
        struct raft_guard_log *log = &g->logs[i];
        const raft_index stored = r->leader_state.progress[i].match_index;
        if (r->configuration.servers[i].id != id)
            continue;
        if (stored == raft_last_index(r) || stored != log->stored ||
            now - log->seen_ms > GUARD_HUNG_MS)
            log->since_ms = now;
        log->stored = stored;
        log->seen_ms = now;
    }
}

bool raft_guard_is_stuck(const struct raft_guard *g, unsigned place)
{
    const struct raft_guard_log *log = &g->logs[place];

    return g->raft->state == RAFT_LEADER && log->seen_ms - log->since_ms > GUARD_STUCK_MS &&
           g->inner->time(g->inner) - log->seen_ms <= GUARD_HUNG_MS;
}

/* ---- What comes in ---- */

static void guard_free_message(struct raft_message *m)
{
    if (m->type == RAFT_IO_APPEND_ENTRIES) {
        for (unsigned i = 0; i < m->append_entries.n_entries; i++) {
            struct raft_entry *e = &m->append_entries.entries[i];
            if (e->batch == NULL)
                raft_free(e->buf.base);
        }
        if (m->append_entries.n_entries > 0)
            raft_free(m->append_entries.entries[0].batch);
        raft_free(m->append_entries.entries);
    } else if (m->type == RAFT_IO_INSTALL_SNAPSHOT) {
        raft_configuration_close(&m->install_snapshot.conf);
        raft_free(m->install_snapshot.data.base);
    }
}

static void guard_make_heartbeat(struct raft_message *m)
{
    guard_free_message(m);
    m->append_entries.entries = NULL;
    m->append_entries.n_entries = 0;
}

/* G15. Nothing but entries of a newer term cuts the log. */
static void guard_hold_back_entries(const struct raft_guard *g, struct raft_message *m)
{
    if (g->appends_count > 0 && m->append_entries.term > g->append_term)
        guard_make_heartbeat(m);
}

/* G16. What our snapshot covers is committed, so the leader has it, too. */
static void guard_skip_to_snapshot(const struct raft_log *log, struct raft_message *m)
{
    struct raft_append_entries *a = &m->append_entries;

    if (log->offset == 0 || a->prev_log_index > log->offset ||
        a->prev_log_index == log->snapshot.last_index)
        return;
    guard_make_heartbeat(m);
    a->prev_log_index = log->snapshot.last_index;
    a->prev_log_term = log->snapshot.last_term;
}

/* G17. The core is shown a term that makes it install; guard_snapshot_put() puts that right. */
static void guard_insist_on_snapshot(struct raft_guard *g, struct raft_install_snapshot *s)
{
    const struct raft_entry *own = raft_entry_at(&g->raft->log, s->last_index);

    g->snapshot_term = s->last_term;
    if (own != NULL && own->term > s->last_term)
        s->last_term = own->term + 1;
}

/* G18 */
static void guard_withhold_commit(struct raft_guard *g, struct raft_append_entries *a)
{
    const raft_index most = g->raft->commit_index + RAFT_APPLY_BATCH;

    if (a->leader_commit > most) {
        g->withheld_commit = a->leader_commit;
        a->leader_commit = most;
    }
}

/* A term has one leader. A peer that claims our own term is broken, and the core would consider it
 * impossible. */
static bool guard_is_impossible(const struct raft_guard *g, raft_term term)
{
    return raft_state(g->raft) == RAFT_LEADER && term == g->raft->current_term;
}

static bool guard_admits(struct raft_guard *g, struct raft_message *m)
{
    switch (m->type) {
    case RAFT_IO_APPEND_ENTRIES_RESULT:
        if (raft_state(g->raft) == RAFT_LEADER && !guard_result_counts(g)) {
            MARK(answer_before_the_barrier_is_dropped);
            g->dropped++;
            return false;
        }
        if (raft_state(g->raft) == RAFT_LEADER) {
            guard_leave_snapshot_mode(g, m);
            guard_watch_log(g, m->server_id);
        }
        return true;
    case RAFT_IO_REQUEST_VOTE:
        return !raft_election_would_vote_twice(g->raft, &m->request_vote);
    case RAFT_IO_TIMEOUT_NOW:
        MARK_IF(g->appends_count > 0 || g->installs_count > 0, hand_over_meets_writes);
        return g->appends_count == 0 && g->installs_count == 0;
    case RAFT_IO_APPEND_ENTRIES:
        return !guard_is_impossible(g, m->append_entries.term);
    case RAFT_IO_INSTALL_SNAPSHOT:
        return !guard_is_impossible(g, m->install_snapshot.term);
    default:
        return true;
    }
}

static void guard_recv(struct raft_io *inner, struct raft_message *m)
{
    struct raft_guard *g = guard_of_inner(inner);

    if (g->stopped || g->closing || !guard_admits(g, m)) {
        guard_free_message(m);
        return;
    }
    if (m->type == RAFT_IO_APPEND_ENTRIES) {
        guard_hold_back_entries(g, m);
        guard_skip_to_snapshot(&g->raft->log, m);
        guard_cap_commit(g, &m->append_entries);
        guard_withhold_commit(g, &m->append_entries);
        /* The core's refusal of an old term looks like a success if the message begins the log. */
        g->in_message = m->append_entries.term >= g->raft->current_term;
    } else if (m->type == RAFT_IO_INSTALL_SNAPSHOT) {
        guard_insist_on_snapshot(g, &m->install_snapshot);
        g->message_index = m->install_snapshot.last_index;
        g->in_message = true;
    }
    if (m->type == RAFT_IO_REQUEST_VOTE_RESULT)
        raft_election_see_vote(g, &m->request_vote_result);
    g->truncated = 0;
    raft_rollback_lend(&g->rollback, g->raft);
    if (m->type == RAFT_IO_REQUEST_VOTE)
        raft_election_recv_vote(g, m);
    else
        g->recv(&g->io, m);
    if (raft_rollback_end(&g->rollback, g->raft, g->truncated) != 0)
        guard_fatal(g, "taking back a change of members", RAFT_NOMEM);
    g->in_message = false;
    raft_guard_poll(g);
}

static void guard_tick(struct raft_io *inner)
{
    struct raft_guard *g = guard_of_inner(inner);

    if (g->stopped || g->closing)
        return;
    if (raft_state(g->raft) == RAFT_FOLLOWER && (g->appends_count > 0 || g->installs_count > 0)) {
        MARK(election_waits_for_the_disk);
        g->ticks_skipped++;
        return;
    }
    raft_election_see_own_vote(g);
    raft_election_ask_before_next_term(g);
    if (raft_state(g->raft) == RAFT_LEADER)
        guard_watch_log(g, g->raft->id);
    g->tick(&g->io);
    raft_guard_poll(g);
}

/* ---- What is committed ---- */

static void guard_on_told(struct raft_io_send *req, int status)
{
    (void)status; /* if it is lost, the next heartbeat says the same */
    raft_free(req);
}

/* A heartbeat like the core's. Whoever has all that is committed has an entry of this term there:
 * the barrier (G1), or a later one. */
static void guard_tell_server(struct raft_guard *g, const struct raft_server *server,
                              raft_index match_index)
{
    struct raft_io_send *req = raft_calloc(1, sizeof(*req));
    const struct raft_message m = {
        .type = RAFT_IO_APPEND_ENTRIES,
        .server_id = server->id,
        .server_address = server->address,
        .append_entries = {.term = g->raft->current_term,
                           .prev_log_index = match_index,
                           .prev_log_term = g->raft->current_term,
                           .leader_commit = g->raft->commit_index},
    };

    if (req != NULL && g->io.send(&g->io, req, &m, guard_on_told) != 0)
        raft_free(req);
}

void raft_guard_tell(struct raft_guard *g)
{
    const struct raft *r = g->raft;

    if (g->stopped || g->closing || r->state != RAFT_LEADER || g->led_term != r->current_term ||
        r->commit_index < g->barrier_index)
        return;
    for (unsigned i = 0; i < r->configuration.n && i < RAFT_SERVERS_MAX; i++) {
        const struct raft_progress *p = &r->leader_state.progress[i];
        if (r->configuration.servers[i].id == r->id || g->told[i] >= r->commit_index ||
            p->state != GUARD_PROGRESS_PIPELINE || p->match_index < r->commit_index)
            continue;
        MARK(commit_is_told_at_once);
        guard_tell_server(g, &r->configuration.servers[i], p->match_index);
    }
}

/* ---- G18 ---- */

/* The last entry that is committed, stored here, and known to be the leader's. */
static raft_index guard_backlog_end(const struct raft_guard *g)
{
    const raft_index stored = g->raft->last_stored;
    const raft_index verified = g->match_index < stored ? g->match_index : stored;

    return g->withheld_commit < verified ? g->withheld_commit : verified;
}

bool raft_guard_has_backlog(const struct raft_guard *g)
{
    const struct raft *r = g->raft;

    return r->state == RAFT_FOLLOWER && r->follower_state.current_leader.id != 0 &&
           g->match_term == r->current_term && g->installs_count == 0 &&
           guard_backlog_end(g) > r->commit_index;
}

/* The core applies only in response to a message: this is a heartbeat that the leader could have sent. */
void raft_guard_apply_batch(struct raft_guard *g)
{
    const raft_index end = guard_backlog_end(g);
    const struct raft_entry *last =
        raft_guard_has_backlog(g) ? raft_entry_at(&g->raft->log, end) : NULL;
    char address[RAFT_ADDRESS_SIZE];

    if (last == NULL)
        return;
    struct raft_message m = {
        .type = RAFT_IO_APPEND_ENTRIES,
        .server_id = g->raft->follower_state.current_leader.id,
        .server_address = address,
        .append_entries = {.term = g->raft->current_term,
                           .prev_log_index = end,
                           .prev_log_term = last->term,
                           .leader_commit = g->withheld_commit},
    };
    raft_conf_address((uint32_t)m.server_id, address);
    guard_recv(g->inner, &m);
}

/* ---- What goes out ---- */

static void guard_note_told(struct raft_guard *g, const struct raft_message *m)
{
    const struct raft_configuration *conf = &g->raft->configuration;

    for (unsigned i = 0; i < conf->n && i < RAFT_SERVERS_MAX; i++) {
        if (conf->servers[i].id == m->server_id)
            g->told[i] = m->append_entries.leader_commit;
    }
}

/* G8. Its log takes nothing any more. */
bool raft_guard_is_hung(struct raft_guard *g)
{
    return g->appends_count > 0 && g->inner->time(g->inner) - g->append_ms > GUARD_HUNG_MS;
}

static void guard_mute_if_hung(struct raft_guard *g, struct raft_message *m)
{
    if (!raft_guard_is_hung(g))
        return;
    MARK(leader_with_a_hung_disk_is_mute);
    m->server_id = 0; /* nobody: a message that is lost */
}

/* G2 */
static void guard_cap_answer(struct raft_guard *g, struct raft_append_entries_result *a)
{
    if (a->rejected != 0)
        return;
    /* A success that is answered while a message is handled is about that message. */
    if (g->in_message)
        guard_verified(g, g->message_index);
    guard_match_term(g);

    const raft_index stored = g->raft->last_stored;
    const raft_index most = g->match_index < stored ? g->match_index : stored;
    if (a->last_log_index > most) {
        MARK(answer_is_capped);
        a->last_log_index = most;
        g->capped++;
    }
}

static int guard_send(struct raft_io *io, struct raft_io_send *req, const struct raft_message *m,
                      raft_io_send_cb cb)
{
    struct raft_guard *g = guard_of(io);
    struct raft_message changed = *m;

    if (m->type == RAFT_IO_APPEND_ENTRIES) {
        guard_note_told(g, m);
        guard_mute_if_hung(g, &changed);
    } else if (m->type == RAFT_IO_APPEND_ENTRIES_RESULT) {
        guard_cap_answer(g, &changed.append_entries_result);
    } else if (m->type == RAFT_IO_REQUEST_VOTE_RESULT) {
        raft_election_tell_term(g, &changed.request_vote_result);
    }
    return guard_result(g, g->inner->send(g->inner, req, &changed, cb));
}

/* ---- What is written ---- */

static void guard_on_append(struct raft_io_append *req, int status)
{
    struct guard_append *a = req->data;
    struct raft_guard *g = a->guard;

    g->appends_count--;
    g->append_ms = g->inner->time(g->inner);
    if (status != 0 && status != RAFT_CANCELED && !g->closing) {
        guard_fatal(g, "append", status);
        return; /* `a` stays with the core's request: closing frees both */
    }
    a->outer->cb = a->cb;
    a->cb(a->outer, status);
    raft_free(a);
    raft_guard_poll(g);
}

static int guard_append(struct raft_io *io, struct raft_io_append *req,
                        const struct raft_entry entries[], unsigned n, raft_io_append_cb cb)
{
    struct raft_guard *g = guard_of(io);
    struct guard_append *a = raft_calloc(1, sizeof(*a));

    if (a == NULL)
        return RAFT_NOMEM;
    /* Entries that are appended while a message is handled have passed the check that the logs
     * match. */
    if (g->in_message)
        guard_verified(g, g->message_index);
    *a = (struct guard_append){.outer = req, .cb = cb, .guard = g};
    a->inner.data = a;

    g->append_term = g->raft->current_term;
    if (g->appends_count++ == 0)
        g->append_ms = g->inner->time(g->inner);
    int rv = guard_result(g, g->inner->append(g->inner, &a->inner, entries, n, guard_on_append));
    if (rv != 0) {
        g->appends_count--;
        raft_free(a);
        guard_fatal(g, "append", rv);
    }
    return rv;
}

static void guard_on_put(struct raft_io_snapshot_put *req, int status)
{
    struct guard_put *p = req->data;
    struct raft_guard *g = p->guard;

    if (p->install)
        g->installs_count--;
    if (p->install && status != 0 && status != RAFT_CANCELED)
        guard_fatal(g, "installation of a snapshot", status);

    /* The core forgets the array when it is closing. */
    struct raft_buffer *bufs = g->closing && p->install ? p->bufs : NULL;
    p->outer->cb = p->cb;
    p->cb(p->outer, status);
    if (p->install && status == 0)
        g->raft->configuration_uncommitted_index = 0; /* G9: it went with the log */
    raft_free(bufs);
    raft_free(p);
    raft_guard_poll(g);
}

static int guard_snapshot_put(struct raft_io *io, unsigned trailing,
                              struct raft_io_snapshot_put *req,
                              const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
    struct raft_guard *g = guard_of(io);
    struct guard_put *p = raft_calloc(1, sizeof(*p));

    if (p == NULL)
        return RAFT_NOMEM;
    *p = (struct guard_put){
        .outer = req, .cb = cb, .guard = g, .bufs = snapshot->bufs, .install = trailing == 0};
    p->inner.data = p;
    if (p->install) {
        MARK(snapshot_is_installed);
        g->installs_count++;
        ((struct raft_snapshot *)(uintptr_t)snapshot)->term = g->snapshot_term;
        g->raft->log.snapshot.last_term = g->snapshot_term;
        if (g->in_message)
            guard_verified(g, snapshot->index);
    }

    bool install = p->install;
    int rv = guard_result(
        g, g->inner->snapshot_put(g->inner, trailing, &p->inner, snapshot, guard_on_put));
    if (rv != 0) {
        raft_free(p);
        if (install) {
            g->installs_count--;
            guard_fatal(g, "installation of a snapshot", rv);
        }
    }
    return rv;
}

/* ---- G5: what is synchronous ---- */

static int guard_truncate(struct raft_io *io, raft_index index)
{
    struct raft_guard *g = guard_of(io);

    g->truncated = index;
    int rv = guard_result(g, g->inner->truncate(g->inner, index));

    if (rv != 0)
        guard_fatal(g, "truncate", rv);
    return rv;
}

static int guard_set_term(struct raft_io *io, raft_term term)
{
    struct raft_guard *g = guard_of(io);
    int rv = guard_result(g, g->inner->set_term(g->inner, term));

    if (rv != 0)
        guard_fatal(g, "set_term", rv);
    return rv;
}

static int guard_set_vote(struct raft_io *io, raft_id id)
{
    struct raft_guard *g = guard_of(io);

    g->has_voted = true;
    g->voted_ms = g->inner->time(g->inner);
    int rv = guard_result(g, g->inner->set_vote(g->inner, id));
    if (rv != 0)
        guard_fatal(g, "set_vote", rv);
    return rv;
}

/* ---- What only passes through ---- */

static int guard_init(struct raft_io *io, raft_id id, const char *address)
{
    struct raft_guard *g = guard_of(io);
    return guard_result(g, g->inner->init(g->inner, id, address));
}

static void guard_on_close(struct raft_io *inner)
{
    struct raft_guard *g = guard_of_inner(inner);
    g->close(&g->io);
}

static void guard_close(struct raft_io *io, raft_io_close_cb cb)
{
    struct raft_guard *g = guard_of(io);

    g->closing = true;
    g->close = cb;
    g->inner->close(g->inner, guard_on_close);
}

static int guard_load(struct raft_io *io, raft_term *term, raft_id *voted_for,
                      struct raft_snapshot **snapshot, raft_index *start_index,
                      struct raft_entry *entries[], size_t *n_entries)
{
    struct raft_guard *g = guard_of(io);
    int rv = guard_result(
        g, g->inner->load(g->inner, term, voted_for, snapshot, start_index, entries, n_entries));

    if (rv == 0 && *snapshot != NULL)
        raft_rollback_note(&g->rollback, &(*snapshot)->configuration,
                           (*snapshot)->configuration_index);
    return rv;
}

/* G19. Not in guard_load(): until the entries are in its log, the core can free only batches. */
static void guard_unbatch_log(struct raft_log *log)
{
    for (size_t i = log->front; i != log->back; i = (i + 1) % log->size) {
        check(log->entries[i].batch == log->entries[i].buf.base);
        log->entries[i].batch = NULL;
    }
}

static int guard_start(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick,
                       raft_io_recv_cb recv)
{
    struct raft_guard *g = guard_of(io);

    guard_unbatch_log(&g->raft->log);
    g->tick = tick;
    g->recv = recv;
    return guard_result(g, g->inner->start(g->inner, msecs, guard_tick, guard_recv));
}

static int guard_bootstrap(struct raft_io *io, const struct raft_configuration *conf)
{
    struct raft_guard *g = guard_of(io);
    return guard_result(g, g->inner->bootstrap(g->inner, conf));
}

static int guard_recover(struct raft_io *io, const struct raft_configuration *conf)
{
    struct raft_guard *g = guard_of(io);
    return guard_result(g, g->inner->recover(g->inner, conf));
}

static int guard_snapshot_get(struct raft_io *io, struct raft_io_snapshot_get *req,
                              raft_io_snapshot_get_cb cb)
{
    struct raft_guard *g = guard_of(io);
    return guard_result(g, g->inner->snapshot_get(g->inner, req, cb));
}

static raft_time guard_time(struct raft_io *io)
{
    struct raft_guard *g = guard_of(io);
    return g->inner->time(g->inner);
}

static int guard_random(struct raft_io *io, int min, int max)
{
    struct raft_guard *g = guard_of(io);
    return g->inner->random(g->inner, min, max);
}

static int guard_async_work(struct raft_io *io, struct raft_io_async_work *req,
                            raft_io_async_work_cb cb)
{
    struct raft_guard *g = guard_of(io);
    return guard_result(g, g->inner->async_work(g->inner, req, cb));
}

void raft_guard_init(struct raft_guard *g, struct raft *raft, struct raft_io *inner)
{
    *g = (struct raft_guard){.raft = raft, .inner = inner};
    raft_rollback_init(&g->rollback);
    g->io = (struct raft_io){
        .version = inner->version,
        .impl = inner->impl,
        .init = guard_init,
        .close = guard_close,
        .load = guard_load,
        .start = guard_start,
        .bootstrap = guard_bootstrap,
        .recover = guard_recover,
        .set_term = guard_set_term,
        .set_vote = guard_set_vote,
        .send = guard_send,
        .append = guard_append,
        .truncate = guard_truncate,
        .snapshot_put = guard_snapshot_put,
        .snapshot_get = guard_snapshot_get,
        .time = guard_time,
        .random = guard_random,
        .async_work = guard_async_work,
    };
    inner->data = g;
}

void raft_guard_deinit(struct raft_guard *g)
{
    raft_rollback_deinit(&g->rollback);
}
