/*
 * The guard over libraft's own fixture, and why it is there: each story is told twice, in a child
 * process of its own. The stock core must break its promise, or these tests prove nothing; the
 * guarded core must keep it.
 */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>
#include <cmocka.h>

#include <raft.h>
#include <raft/fixture.h>

#include "base/bytes.h"
#include "base/check.h"
#include "base/pool.h"
#include "base/prng.h"
#include "raft/guard.h"

enum {
    SERVERS = 3,
    VALUES_MAX = 20000,
    ELECTION_MS = 1000,
    NEVER_MS = 6000,
    VERDICT_KEPT = 0,
    VERDICT_BROKEN = 1, /* histories differ, or a committed value is gone */
    VERDICT_UNAVAILABLE = 3,
    VERDICT_STUCK = 4,
    VERDICT_CRASHED = 5,
};

struct server {
    struct raft_fsm fsm;
    struct raft_guard guard;
    uint64_t *applied;
    uint32_t applied_count;
};

struct world {
    struct raft_fixture f;
    struct server servers[SERVERS];
    bool guarded;
    uint64_t committed[VALUES_MAX];
    uint32_t committed_count;
    uint64_t value_next;
    struct prng prng;
};

static struct world *the_world; /* of this child */

struct value {
    struct raft_apply apply;
    uint64_t value;
};

static int fsm_apply(struct raft_fsm *fsm, const struct raft_buffer *buf, void **result)
{
    struct server *s = fsm->data;

    *result = NULL;
    if (s->applied_count < VALUES_MAX)
        s->applied[s->applied_count++] = get_u64(buf->base);
    return 0;
}

static int fsm_snapshot(struct raft_fsm *fsm, struct raft_buffer *bufs[], unsigned *n)
{
    (void)fsm;
    (void)bufs;
    (void)n;
    return RAFT_BUSY;
}

static int fsm_restore(struct raft_fsm *fsm, struct raft_buffer *buf)
{
    (void)fsm;
    raft_free(buf->base);
    return 0;
}

static void guard_is_fatal(void *arg, const char *what, int error)
{
    (void)arg;
    (void)what;
    (void)error;
    _exit(VERDICT_UNAVAILABLE);
}

static struct raft *server(struct world *w, unsigned i)
{
    return raft_fixture_get(&w->f, i);
}

static void guard_install(struct world *w, unsigned i)
{
    struct raft *r = server(w, i);
    struct raft_guard *g = &w->servers[i].guard;

    raft_guard_init(g, r, r->io);
    g->io.data = r; /* what raft_init() would have set */
    g->fatal = guard_is_fatal;
    r->io = &g->io;
}

static struct world *world_new(bool guarded, uint64_t seed, bool pre_vote)
{
    struct world *w = mem_zalloc(sizeof(*w));
    struct raft_configuration conf;

    the_world = w;
    w->guarded = guarded;
    w->value_next = 1;
    prng_init(&w->prng, seed);
    raft_fixture_initialize(&w->f);
    for (unsigned i = 0; i < SERVERS; i++) {
        struct server *s = &w->servers[i];
        s->applied = mem_zalloc(VALUES_MAX * sizeof(*s->applied));
        s->fsm = (struct raft_fsm){.version = 1,
                                   .data = s,
                                   .apply = fsm_apply,
                                   .snapshot = fsm_snapshot,
                                   .restore = fsm_restore};
        raft_fixture_grow(&w->f, &s->fsm);
        raft_set_pre_vote(server(w, i), pre_vote);
        if (guarded)
            guard_install(w, i);
    }
    raft_configuration_init(&conf);
    raft_fixture_configuration(&w->f, SERVERS, &conf);
    raft_fixture_bootstrap(&w->f, &conf);
    raft_fixture_start(&w->f);
    raft_configuration_close(&conf);
    return w;
}

static void value_on_applied(struct raft_apply *apply, int status, void *result)
{
    struct value *v = apply->data;
    struct world *w = the_world;

    (void)result;
    if (status == 0 && w->committed_count < VALUES_MAX)
        w->committed[w->committed_count++] = v->value;
}

static uint64_t propose(struct world *w, unsigned i)
{
    struct value *v = mem_zalloc(sizeof(*v));
    struct raft_buffer buf = {raft_malloc(8), 8};

    v->value = w->value_next++;
    v->apply.data = v;
    put_u64(buf.base, v->value);
    if (raft_apply(server(w, i), &v->apply, &buf, 1, value_on_applied) != 0)
        raft_free(buf.base);
    return v->value;
}

static void wait_ms(struct world *w, unsigned ms)
{
    raft_fixture_step_until_elapsed(&w->f, ms);
}

/* ---- The promise ---- */

static bool histories_are_one(const struct world *w)
{
    for (unsigned i = 0; i < SERVERS; i++) {
        for (unsigned j = i + 1; j < SERVERS; j++) {
            const struct server *a = &w->servers[i], *b = &w->servers[j];
            uint32_t n = a->applied_count < b->applied_count ? a->applied_count : b->applied_count;
            if (memcmp(a->applied, b->applied, n * sizeof(*a->applied)) != 0)
                return false;
        }
    }
    return true;
}

static bool committed_is_there(const struct world *w)
{
    const struct server *best = &w->servers[0];

    for (unsigned i = 1; i < SERVERS; i++) {
        if (w->servers[i].applied_count > best->applied_count)
            best = &w->servers[i];
    }
    for (uint32_t k = 0; k < w->committed_count; k++) {
        bool found = false;
        for (uint32_t q = 0; q < best->applied_count && !found; q++)
            found = best->applied[q] == w->committed[k];
        if (!found)
            return false;
    }
    return true;
}

static int verdict(struct world *w)
{
    if (!histories_are_one(w) || !committed_is_there(w))
        return VERDICT_BROKEN;
    for (unsigned i = 0; i < SERVERS; i++) {
        if (raft_state(server(w, i)) == RAFT_UNAVAILABLE)
            return VERDICT_UNAVAILABLE;
    }
    return VERDICT_KEPT;
}

/* ---- Steering ---- */

static void cut_off(struct world *w, unsigned i)
{
    for (unsigned j = 0; j < SERVERS; j++) {
        if (j != i) {
            raft_fixture_saturate(&w->f, i, j);
            raft_fixture_saturate(&w->f, j, i);
        }
    }
}

static void join_up(struct world *w, unsigned i, unsigned j)
{
    raft_fixture_desaturate(&w->f, i, j);
    raft_fixture_desaturate(&w->f, j, i);
}

/* Only server i runs for election, until it leads. */
static void elect(struct world *w, unsigned i)
{
    for (int k = 0; k < 600; k++) {
        for (unsigned j = 0; j < SERVERS; j++) {
            struct raft *r = server(w, j);
            unsigned ms = j == i ? ELECTION_MS : NEVER_MS;
            raft_fixture_set_randomized_election_timeout(&w->f, j, ms);
            if (raft_state(r) == RAFT_FOLLOWER || raft_state(r) == RAFT_CANDIDATE)
                r->follower_state.randomized_election_timeout = ms;
        }
        wait_ms(w, 50);
        if (raft_state(server(w, i)) == RAFT_LEADER)
            return;
    }
}

static bool is_stored(struct raft_fixture *f, void *arg)
{
    struct raft *r = arg;
    (void)f;
    return r->last_stored >= raft_last_index(r);
}

static void propose_and_store(struct world *w, unsigned i)
{
    propose(w, i);
    raft_fixture_step_until(&w->f, is_stored, server(w, i), 1000);
}

/* ---- The stories ---- */

/*
 * Figure 8 of the Raft paper: a leader of a later term sends an old entry to a majority; that
 * commits nothing, because a server with another entry of a term in between can still win.
 */
static int story_of_figure_8(bool guarded)
{
    struct world *w = world_new(guarded, 1, false);

    raft_fixture_elect(&w->f, 0);
    cut_off(w, 0);
    propose_and_store(w, 0); /* on server 0 alone */
    raft_fixture_step_until_has_no_leader(&w->f, 10000);
    elect(w, 2); /* by server 1 */
    cut_off(w, 2);
    propose_and_store(w, 2); /* on server 2 alone, of a later term */
    raft_fixture_step_until_has_no_leader(&w->f, 10000);
    join_up(w, 0, 1);
    elect(w, 0);
    wait_ms(w, 3000); /* the old entry reaches server 1: a majority */
    cut_off(w, 0);
    join_up(w, 1, 2);
    elect(w, 2);
    wait_ms(w, 3000);
    return verdict(w);
}

/*
 * A follower with a tail of its own acknowledges a heartbeat with the length of that tail; the new
 * leader takes it for its own entry that has the same index.
 */
static int story_of_the_acknowledged_tail(bool guarded)
{
    struct world *w = world_new(guarded, 1, false);

    raft_fixture_elect(&w->f, 0);
    cut_off(w, 0);
    propose_and_store(w, 0);
    propose_and_store(w, 0);
    raft_fixture_step_until_has_no_leader(&w->f, 10000);
    elect(w, 1);
    wait_ms(w, 300);
    cut_off(w, 2);
    cut_off(w, 1);
    join_up(w, 0, 1);
    unsigned heard = raft_fixture_n_recv(&w->f, 0, RAFT_IO_APPEND_ENTRIES);
    while (raft_fixture_n_recv(&w->f, 0, RAFT_IO_APPEND_ENTRIES) == heard)
        raft_fixture_step(&w->f);
    propose(w, 1);
    for (int k = 0; k < 40 && w->servers[1].applied_count == 0; k++)
        wait_ms(w, 5);
    wait_ms(w, 400);
    cut_off(w, 1);
    join_up(w, 0, 2);
    elect(w, 0);
    wait_ms(w, 3000);
    propose(w, 0);
    wait_ms(w, 2000);
    return verdict(w);
}

static void random_cut_leader(struct world *w, unsigned a)
{
    if (prng_chance(&w->prng, 3, 4)) {
        for (unsigned j = 0; j < SERVERS; j++) {
            if (raft_state(server(w, j)) == RAFT_LEADER)
                a = j;
        }
    }
    cut_off(w, a);
}

static void random_propose(struct world *w)
{
    for (unsigned j = 0; j < SERVERS; j++) {
        if (raft_state(server(w, j)) != RAFT_LEADER)
            continue;
        for (uint64_t n = 1 + prng_below(&w->prng, 3); n > 0; n--)
            propose(w, j);
    }
}

static void random_step(struct world *w)
{
    unsigned a = (unsigned)prng_below(&w->prng, SERVERS);
    unsigned b = (a + 1 + (unsigned)prng_below(&w->prng, SERVERS - 1)) % SERVERS;
    uint64_t slow = prng_chance(&w->prng, 3, 4) ? 20 : 400;

    switch (prng_below(&w->prng, 20)) {
    case 0:
    case 1:
        raft_fixture_saturate(&w->f, a, b);
        raft_fixture_saturate(&w->f, b, a);
        break;
    case 2:
    case 3:
        random_cut_leader(w, a);
        break;
    case 4:
        join_up(w, a, b);
        break;
    case 5:
    case 6:
    case 7:
        for (unsigned j = 0; j < SERVERS; j++) {
            if (j != a)
                join_up(w, a, j);
        }
        break;
    case 8:
    case 9:
        raft_fixture_set_network_latency(&w->f, a, 1 + (unsigned)prng_below(&w->prng, 60));
        raft_fixture_set_disk_latency(&w->f, a, 1 + (unsigned)prng_below(&w->prng, slow));
        break;
    case 10:
    case 11:
        raft_fixture_set_randomized_election_timeout(
            &w->f, a, ELECTION_MS + (unsigned)prng_below(&w->prng, 1000));
        break;
    default:
        random_propose(w);
        break;
    }
}

static unsigned random_pause(struct world *w)
{
    static const unsigned most[] = {8, 80, 8, 80, 8, 80, 4000, 4000};
    return 1 + (unsigned)prng_below(&w->prng, most[prng_below(&w->prng, COUNT_OF(most))]);
}

static int random_story(bool guarded, uint64_t seed)
{
    struct world *w = world_new(guarded, seed, seed & 1);

    for (int step = 0; step < 400; step++) {
        random_step(w);
        wait_ms(w, random_pause(w));
        if (!histories_are_one(w))
            return VERDICT_BROKEN;
    }
    for (unsigned i = 0; i < SERVERS; i++) {
        raft_fixture_set_disk_latency(&w->f, i, 5);
        raft_fixture_set_network_latency(&w->f, i, 5);
        raft_fixture_set_randomized_election_timeout(&w->f, i, ELECTION_MS + i * 317);
        for (unsigned j = 0; j < SERVERS; j++) {
            if (i != j)
                raft_fixture_desaturate(&w->f, i, j);
        }
    }
    wait_ms(w, 30000);
    int v = verdict(w);
    if (v == VERDICT_KEPT && (w->servers[0].applied_count != w->servers[1].applied_count ||
                              w->servers[1].applied_count != w->servers[2].applied_count))
        v = VERDICT_STUCK;
    return v;
}

/* ---- In a child: the stock core may crash, and libraft's memory is not ours to count ---- */

static int in_child(int (*story)(bool guarded, uint64_t seed), bool guarded, uint64_t seed)
{
    int status;

    fflush(NULL);
    pid_t pid = fork();
    assert_true(pid >= 0);
    if (pid == 0) {
        if (!guarded) {
            (void)!freopen("/dev/null", "w", stderr);
        }
        alarm(60);
        _exit(story(guarded, seed));
    }
    assert_int_equal(waitpid(pid, &status, 0), pid);
    return WIFEXITED(status) ? WEXITSTATUS(status) : VERDICT_CRASHED;
}

static int told_figure_8(bool guarded, uint64_t seed)
{
    (void)seed;
    return story_of_figure_8(guarded);
}

static int told_tail(bool guarded, uint64_t seed)
{
    (void)seed;
    return story_of_the_acknowledged_tail(guarded);
}

static void an_old_entry_on_a_majority_is_not_committed(void **state)
{
    (void)state;
    /* One server reports the contradiction and gives up. */
    assert_int_equal(in_child(told_figure_8, false, 0), VERDICT_UNAVAILABLE);
    assert_int_equal(in_child(told_figure_8, true, 0), VERDICT_KEPT);
}

static void a_tail_the_leader_never_saw_is_not_acknowledged(void **state)
{
    (void)state;
    assert_int_equal(in_child(told_tail, false, 0), VERDICT_BROKEN);
    assert_int_equal(in_child(told_tail, true, 0), VERDICT_KEPT);
}

static uint64_t from_environment(const char *name, uint64_t usual)
{
    const char *s = getenv(name);
    return s != NULL ? strtoull(s, NULL, 10) : usual;
}

/* Seeds whose run breaks the stock core; found by trying them all. */
static const uint64_t seeds_that_break[] = {2, 9, 10};

static void random_partitions_break_the_stock_core(void **state)
{
    (void)state;
    for (size_t i = 0; i < COUNT_OF(seeds_that_break); i++)
        assert_int_not_equal(in_child(random_story, false, seeds_that_break[i]), VERDICT_KEPT);
}

static void random_partitions_do_not_break_the_guarded_core(void **state)
{
    uint64_t first = from_environment("SKERRY_TEST_SEED", 1);
    uint64_t count = from_environment("SKERRY_TEST_SEEDS", 8);
    bool guarded = getenv("SKERRY_TEST_STOCK") == NULL;
    (void)state;

    for (uint64_t seed = first; seed < first + count; seed++) {
        int v = in_child(random_story, guarded, seed);
        if (v != VERDICT_KEPT && !guarded)
            print_message("seed %llu: verdict %d\n", (unsigned long long)seed, v);
        else if (v != VERDICT_KEPT)
            fail_msg("seed %llu: verdict %d", (unsigned long long)seed, v);
    }
    for (size_t i = 0; i < COUNT_OF(seeds_that_break); i++)
        assert_int_equal(in_child(random_story, true, seeds_that_break[i]), VERDICT_KEPT);
}

/* ---- Rule by rule: we are the core above it and the backend below it ---- */

struct bench {
    struct raft raft;
    struct raft_io inner;
    struct raft_guard guard;
    raft_io_tick_cb tick; /* the guard's, which the backend calls */
    raft_io_recv_cb recv;
    raft_time now_ms;
    uint32_t ticks, received;
    struct raft_message last;
    struct raft_message sent;
    struct raft_io_append *append;
    raft_io_append_cb append_cb;
    int result; /* of the backend's calls */
    uint32_t fatal_count;
    uint32_t appended;
    struct raft_io_append request;
    uint64_t acknowledge; /* what the core answers, while it handles a message */
    bool appends;         /* it has something to write instead */
};

static struct bench *the_bench;

static void core_ticks(struct raft_io *io)
{
    (void)io;
    the_bench->ticks++;
}

static void core_appended(struct raft_io_append *req, int status)
{
    (void)req;
    assert_int_equal(status, 0);
    the_bench->appended++;
}

static void core_answers(struct bench *b, uint64_t last_index)
{
    static struct raft_io_send req;
    struct raft_message m = {.type = RAFT_IO_APPEND_ENTRIES_RESULT};

    m.append_entries_result.term = b->raft.current_term;
    m.append_entries_result.last_log_index = last_index;
    assert_int_equal(b->guard.io.send(&b->guard.io, &req, &m, NULL), 0);
}

static void core_receives(struct raft_io *io, struct raft_message *m)
{
    struct bench *b = the_bench;

    the_bench->received++;
    the_bench->last = *m;
    if (b->appends)
        (void)io->append(io, &b->request, NULL, 0, core_appended);
    else if (b->acknowledge != 0)
        core_answers(b, b->acknowledge);
}

static int inner_start(struct raft_io *io, unsigned ms, raft_io_tick_cb tick, raft_io_recv_cb recv)
{
    (void)io;
    (void)ms;
    the_bench->tick = tick;
    the_bench->recv = recv;
    return 0;
}

static int inner_append(struct raft_io *io, struct raft_io_append *req,
                        const struct raft_entry entries[], unsigned n, raft_io_append_cb cb)
{
    (void)io;
    (void)entries;
    (void)n;
    the_bench->append = req;
    the_bench->append_cb = cb;
    return the_bench->result;
}

static int inner_send(struct raft_io *io, struct raft_io_send *req, const struct raft_message *m,
                      raft_io_send_cb cb)
{
    (void)io;
    (void)req;
    (void)cb;
    the_bench->sent = *m;
    return 0;
}

static raft_time inner_time(struct raft_io *io)
{
    (void)io;
    return the_bench->now_ms;
}

static int inner_fails_index(struct raft_io *io, raft_index index)
{
    (void)io;
    (void)index;
    return RAFT_IOERR;
}

static int inner_fails_term(struct raft_io *io, raft_term term)
{
    (void)io;
    (void)term;
    return RAFT_IOERR;
}

static int inner_fails_vote(struct raft_io *io, raft_id id)
{
    (void)io;
    (void)id;
    return RAFT_IOERR;
}

static void bench_fatal(void *arg, const char *what, int error)
{
    struct bench *b = arg;
    (void)what;
    assert_int_not_equal(error, 0);
    b->fatal_count++;
}

static void bench_init(struct bench *b, unsigned short role)
{
    memset(b, 0, sizeof(*b));
    the_bench = b;
    b->inner = (struct raft_io){.version = 1,
                                .start = inner_start,
                                .append = inner_append,
                                .send = inner_send,
                                .time = inner_time,
                                .truncate = inner_fails_index,
                                .set_term = inner_fails_term,
                                .set_vote = inner_fails_vote};
    raft_guard_init(&b->guard, &b->raft, &b->inner);
    b->guard.fatal = bench_fatal;
    b->guard.arg = b;
    b->raft.io = &b->guard.io;
    b->raft.state = role;
    b->raft.current_term = 5;
    assert_int_equal(b->guard.io.start(&b->guard.io, 100, core_ticks, core_receives), 0);
}

static void bench_append_entries(struct bench *b, uint64_t before, unsigned count, uint64_t commit)
{
    struct raft_message m = {.type = RAFT_IO_APPEND_ENTRIES, .server_id = 2};

    m.append_entries = (struct raft_append_entries){
        .term = 5, .prev_log_index = before, .n_entries = count, .leader_commit = commit};
    b->recv(&b->inner, &m);
}

static void g1_results_count_once_the_barrier_is_on_our_own_disk(void **state)
{
    struct bench b;
    struct raft_message m = {.type = RAFT_IO_APPEND_ENTRIES_RESULT};
    (void)state;

    bench_init(&b, RAFT_LEADER);
    b.guard.led_term = 5;
    b.guard.barrier_index = 10;
    b.raft.last_stored = 9;
    b.recv(&b.inner, &m);
    assert_int_equal(b.received, 0);
    assert_int_equal(b.guard.dropped, 1);
    b.raft.last_stored = 10;
    b.recv(&b.inner, &m);
    assert_int_equal(b.received, 1);
}

static void g2_an_acknowledgement_ends_where_the_leader_has_looked(void **state)
{
    struct bench b;
    (void)state;

    bench_init(&b, RAFT_FOLLOWER);
    b.raft.last_stored = 9;
    core_answers(&b, 9); /* of a write begun in an older term */
    assert_int_equal(b.sent.append_entries_result.last_log_index, 0);
    b.acknowledge = 9;
    bench_append_entries(&b, 6, 0, 0);
    assert_int_equal(b.sent.append_entries_result.last_log_index, 6);
    b.acknowledge = 0;
    b.appends = true;
    bench_append_entries(&b, 6, 2, 0);
    core_answers(&b, 9);
    assert_int_equal(b.sent.append_entries_result.last_log_index, 8);
    b.raft.last_stored = 7; /* some answers of the core name the end of its log in memory */
    core_answers(&b, 9);
    assert_int_equal(b.sent.append_entries_result.last_log_index, 7);
    b.raft.current_term = 6;
    core_answers(&b, 9);
    assert_int_equal(b.sent.append_entries_result.last_log_index, 0);
    b.append_cb(b.append, 0);
    b.appends = false;
    b.acknowledge = 9;
    bench_append_entries(&b, 0, 4, 0); /* of term 5: it is refused "at index 0" */
    assert_int_equal(b.sent.append_entries_result.last_log_index, 0);
}

static void g3_a_commit_index_ends_there_too(void **state)
{
    struct bench b;
    (void)state;

    bench_init(&b, RAFT_FOLLOWER);
    bench_append_entries(&b, 5, 0, 100);
    assert_int_equal(b.last.append_entries.leader_commit, 5);
    b.acknowledge = 20;
    bench_append_entries(&b, 8, 0, 3);
    assert_int_equal(b.last.append_entries.leader_commit, 3);
    bench_append_entries(&b, 5, 0, 100); /* 8 is verified by now */
    assert_int_equal(b.last.append_entries.leader_commit, 8);
}

static void g4_no_candidacy_while_something_is_being_written(void **state)
{
    struct bench b;
    struct raft_message m = {.type = RAFT_IO_TIMEOUT_NOW};
    (void)state;

    bench_init(&b, RAFT_FOLLOWER);
    b.appends = true;
    bench_append_entries(&b, 6, 0, 0);
    b.appends = false;
    b.tick(&b.inner);
    b.recv(&b.inner, &m);
    assert_int_equal(b.ticks, 0);
    assert_int_equal(b.received, 1);
    b.append_cb(b.append, 0);
    assert_int_equal(b.appended, 1);
    b.tick(&b.inner);
    b.recv(&b.inner, &m);
    assert_int_equal(b.ticks, 1);
    assert_int_equal(b.received, 2);
}

static void g8_a_leader_whose_disk_hangs_is_mute(void **state)
{
    static struct raft_io_send req;
    struct bench b;
    struct raft_message m = {.type = RAFT_IO_APPEND_ENTRIES, .server_id = 2};
    (void)state;

    bench_init(&b, RAFT_LEADER);
    b.guard.led_term = 5; /* it has proposed its barrier */
    b.guard.barrier_index = 10;
    b.now_ms = 100000; /* nothing is being written: however long ago that was, it speaks */
    assert_int_equal(b.guard.io.send(&b.guard.io, &req, &m, NULL), 0);
    assert_int_equal(b.sent.server_id, 2);

    assert_int_equal(b.guard.io.append(&b.guard.io, &b.request, NULL, 0, core_appended), 0);
    b.now_ms += 3000;
    assert_int_equal(b.guard.io.send(&b.guard.io, &req, &m, NULL), 0);
    assert_int_equal(b.sent.server_id, 2);
    b.now_ms++;
    assert_int_equal(b.guard.io.send(&b.guard.io, &req, &m, NULL), 0);
    assert_int_equal(b.sent.server_id, 0);
    m.type = RAFT_IO_REQUEST_VOTE_RESULT;
    assert_int_equal(b.guard.io.send(&b.guard.io, &req, &m, NULL), 0);
    assert_int_equal(b.sent.server_id, 2);

    m.type = RAFT_IO_APPEND_ENTRIES;
    b.append_cb(b.append, 0);
    assert_int_equal(b.guard.io.send(&b.guard.io, &req, &m, NULL), 0);
    assert_int_equal(b.sent.server_id, 2);
}

static void g5_a_failure_stops_the_node_before_the_core_sees_it(void **state)
{
    struct bench b;
    (void)state;

    bench_init(&b, RAFT_FOLLOWER);
    assert_int_not_equal(b.guard.io.truncate(&b.guard.io, 3), 0);
    assert_int_equal(b.fatal_count, 1);
    b.tick(&b.inner);
    bench_append_entries(&b, 6, 0, 0);
    assert_int_equal(b.ticks + b.received, 0);

    bench_init(&b, RAFT_FOLLOWER);
    assert_int_not_equal(b.guard.io.set_term(&b.guard.io, 6), 0);
    assert_int_equal(b.fatal_count, 1);
    bench_init(&b, RAFT_FOLLOWER);
    assert_int_not_equal(b.guard.io.set_vote(&b.guard.io, 2), 0);
    assert_int_equal(b.fatal_count, 1);
    bench_init(&b, RAFT_FOLLOWER);
    b.result = RAFT_NOSPACE;
    assert_int_not_equal(b.guard.io.append(&b.guard.io, &b.request, NULL, 0, core_appended), 0);
    assert_int_equal(b.fatal_count, 1);
    bench_init(&b, RAFT_UNAVAILABLE);
    raft_guard_poll(&b.guard);
    assert_int_equal(b.fatal_count, 1);
}

static raft_term answers_vote(struct bench *b, raft_tribool pre_vote, bool granted, raft_term term)
{
    static struct raft_io_send req;
    struct raft_message m = {.type = RAFT_IO_REQUEST_VOTE_RESULT};

    m.request_vote_result = (struct raft_request_vote_result){
        .term = term, .vote_granted = granted, .pre_vote = pre_vote};
    assert_int_equal(b->guard.io.send(&b->guard.io, &req, &m, NULL), 0);
    assert_int_equal(b->sent.request_vote_result.vote_granted, granted);
    return b->sent.request_vote_result.term;
}

/* Our term is 5. What the core says of a pre-vote is the term it was asked for. */
static void g7_a_candidate_that_is_behind_is_told_the_term(void **state)
{
    struct bench b;
    (void)state;

    bench_init(&b, RAFT_CANDIDATE);
    assert_int_equal(answers_vote(&b, raft_tribool_true, false, 3), 5);
    assert_int_equal(answers_vote(&b, raft_tribool_true, false, 5), 5);
    assert_int_equal(answers_vote(&b, raft_tribool_true, false, 6), 6);
    assert_int_equal(answers_vote(&b, raft_tribool_true, true, 3), 3);
    assert_int_equal(answers_vote(&b, raft_tribool_false, false, 3), 3);
}

static bool core_is_asked(struct bench *b, raft_id by, raft_term term, bool pre_vote)
{
    struct raft_message m = {.type = RAFT_IO_REQUEST_VOTE, .server_id = by};
    const uint32_t before = b->received;

    m.request_vote =
        (struct raft_request_vote){.term = term, .candidate_id = by, .pre_vote = pre_vote};
    b->recv(&b->inner, &m);
    return b->received > before;
}

/* Our term is 5. We have led, and offered the lead to server 2. */
static void g13_who_was_offered_the_lead_gets_no_second_vote(void **state)
{
    struct raft_transfer offer = {.id = 2};
    struct bench b;
    (void)state;

    bench_init(&b, RAFT_FOLLOWER);
    b.raft.transfer = &offer;
    assert_true(core_is_asked(&b, 2, 5, false));
    assert_null(b.raft.transfer);
    b.raft.voted_for = 2;
    assert_true(core_is_asked(&b, 2, 5, false));
    b.raft.voted_for = 3;
    assert_false(core_is_asked(&b, 2, 5, false));
    assert_true(core_is_asked(&b, 2, 5, true));
    assert_true(core_is_asked(&b, 2, 6, false));
}

/* The core has dropped its log for a snapshot at 3, and still knows of a change at 9. */
static void g9_an_empty_log_is_not_searched(void **state)
{
    struct bench b;
    (void)state;

    bench_init(&b, RAFT_FOLLOWER);
    b.raft.log.offset = b.raft.log.snapshot.last_index = 3;
    b.raft.configuration_index = 1;
    b.raft.configuration_uncommitted_index = 9;
    bench_append_entries(&b, 3, 0, 0);
    assert_int_equal(b.received, 1);
    assert_int_equal(b.raft.configuration_index, 1);
}

static int inner_puts(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *req,
                      const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
    (void)io, (void)trailing, (void)req, (void)cb;
    assert_int_equal(snapshot->term, 2);
    return RAFT_IOERR; /* so that nothing stays under way */
}

/* Our entry 8 is of term 3, and the snapshot ends with another one, of term 2. */
static void g17_a_snapshot_replaces_an_entry_of_a_later_term(void **state)
{
    struct raft_entry entries[2] = {{.term = 3}};
    struct raft_message m = {.type = RAFT_IO_INSTALL_SNAPSHOT,
                             .install_snapshot = {.term = 5, .last_index = 8, .last_term = 2}};
    struct raft_io_snapshot_put req;
    struct bench b;
    (void)state;

    bench_init(&b, RAFT_FOLLOWER);
    b.inner.snapshot_put = inner_puts;
    b.raft.log = (struct raft_log){.entries = entries, .size = 2, .back = 1, .offset = 7};
    b.recv(&b.inner, &m);
    assert_true(b.last.install_snapshot.last_term > 3); /* or the core would keep its entry */

    struct raft_snapshot snapshot = {.index = 8, .term = b.last.install_snapshot.last_term};
    b.raft.log.snapshot.last_term = snapshot.term;
    assert_int_equal(b.guard.io.snapshot_put(&b.guard.io, 0, &req, &snapshot, NULL), RAFT_IOERR);
    assert_int_equal(b.raft.log.snapshot.last_term, 2);
}

/* The core searches its whole log whenever it discards an entry that is part of a batch. */
static void g19_loaded_entries_are_in_no_batch(void **state)
{
    char data[2];
    struct raft_entry entries[3] = {{.buf = {&data[0], 1}, .batch = &data[0]},
                                    {.buf = {&data[1], 1}, .batch = &data[1]}};
    struct bench b;
    (void)state;

    bench_init(&b, RAFT_UNAVAILABLE);
    b.raft.log = (struct raft_log){.entries = entries, .size = 3, .back = 2, .offset = 7};
    assert_int_equal(b.guard.io.start(&b.guard.io, 100, core_ticks, core_receives), 0);
    for (size_t i = 0; i < COUNT_OF(data); i++) {
        assert_null(entries[i].batch);
        assert_ptr_equal(entries[i].buf.base, &data[i]);
    }
}

static void a_peer_that_claims_our_own_term_is_not_heard(void **state)
{
    struct bench b;
    (void)state;

    bench_init(&b, RAFT_LEADER);
    b.guard.led_term = 5;
    bench_append_entries(&b, 6, 0, 0);
    assert_int_equal(b.received, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(g1_results_count_once_the_barrier_is_on_our_own_disk),
        cmocka_unit_test(g2_an_acknowledgement_ends_where_the_leader_has_looked),
        cmocka_unit_test(g3_a_commit_index_ends_there_too),
        cmocka_unit_test(g4_no_candidacy_while_something_is_being_written),
        cmocka_unit_test(g8_a_leader_whose_disk_hangs_is_mute),
        cmocka_unit_test(g5_a_failure_stops_the_node_before_the_core_sees_it),
        cmocka_unit_test(g7_a_candidate_that_is_behind_is_told_the_term),
        cmocka_unit_test(g13_who_was_offered_the_lead_gets_no_second_vote),
        cmocka_unit_test(g9_an_empty_log_is_not_searched),
        cmocka_unit_test(g17_a_snapshot_replaces_an_entry_of_a_later_term),
        cmocka_unit_test(g19_loaded_entries_are_in_no_batch),
        cmocka_unit_test(a_peer_that_claims_our_own_term_is_not_heard),
        cmocka_unit_test(an_old_entry_on_a_majority_is_not_committed),
        cmocka_unit_test(a_tail_the_leader_never_saw_is_not_acknowledged),
        cmocka_unit_test(random_partitions_break_the_stock_core),
        cmocka_unit_test(random_partitions_do_not_break_the_guarded_core),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
