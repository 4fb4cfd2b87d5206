/* The lock table, asked through a gateway's calls while owners die and answers are lost. */

#include "tests/unit/volume/volume_world.h"

static struct question question;
static struct fs_lock result;

static void tell_all(struct world *w)
{
    for (uint32_t i = 0; i < PARTIES; i++)
        world_tell(w, i);
}

static int answer(struct world *w)
{
    question_wait(w, &question);
    assert_int_equal(question.call.result, 0);
    result = (struct fs_lock){0};
    fs_lock_next(question.reply.entries, &(size_t){0}, &result);
    return question.reply.status;
}

static int ask(struct world *w, enum fs_op op, uint64_t file, struct fs_lock l)
{
    question_start(w, &question, &(struct fs_request){.op = op, .file = file, .lock = l}, true);
    return answer(w);
}

static uint64_t on_name(struct world *w, enum fs_op op, const char *name)
{
    question_start(w, &question,
                   &(struct fs_request){.op = op, .file = FS_ROOT, .name = {name, strlen(name)}},
                   true);
    assert_int_equal(answer(w), 0);
    return question.reply.attr.file;
}

static struct world *world_with_file(uint64_t seed, uint64_t *file)
{
    struct world *w = world_create(seed);

    *file = on_name(w, FS_CREATE, "file");
    return w;
}

static void kill_owner(struct world *w)
{
    const uint32_t dead = w->owner;

    node_kill(w, dead);
    w->owner = 3 - dead;
    tell_all(w);
    party_start(w, dead);
}

static struct fs_lock exclusive(uint64_t client)
{
    return (struct fs_lock){.client = client, .last = UINT64_MAX, .is_exclusive = true};
}

/* ---- Against a model ---- */

enum { FILES = 2, OWNERS = 6, CELLS = 12, FREE = 0, SHARED, EXCLUSIVE };

/* A cell is a run of bytes. The first ones are single bytes; the others lie around the signed limit. */
static const uint64_t cell_first[CELLS + 1] = {
    0, 1, 2, 3, 4, 5, 6, 4096, INT64_MAX, UINT64_C(1) << 63, UINT64_MAX - 1, UINT64_MAX, 0};

struct model {
    uint64_t first_file;
    uint8_t cells[FILES][OWNERS][CELLS];
};

static uint32_t owner_of(const struct fs_lock *l)
{
    return (uint32_t)(l->client - 1) * 2 + l->pid;
}

static bool covers(const struct fs_lock *l, uint32_t cell)
{
    return l->first <= cell_first[cell] && cell_first[cell] <= l->last;
}

static bool model_conflicts(const struct model *m, const struct fs_lock *l, uint32_t other)
{
    for (uint32_t i = 0; i < CELLS && other != owner_of(l); i++) {
        const uint8_t held = m->cells[l->file - m->first_file][other][i];
        if (covers(l, i) && held >= (l->is_exclusive ? SHARED : EXCLUSIVE))
            return true;
    }
    return false;
}

static void model_set(struct model *m, const struct fs_lock *l, bool is_locked)
{
    for (uint32_t i = 0; i < CELLS; i++) {
        if (covers(l, i))
            m->cells[l->file - m->first_file][owner_of(l)][i] =
                is_locked ? SHARED + l->is_exclusive : FREE;
    }
}

static void model_compare(struct world *w, const struct model *m)
{
    struct model listed = {.first_file = m->first_file};
    struct fs_lock l, last = {0};

    do {
        const struct fs_request list = {
            .op = FS_LOCK_LIST, .cookie = last.holder, .offset = last.last, .count = 512};
        question_start(w, &question, &list, false);
        assert_int_equal(answer(w), 0);
        for (size_t at = 0; fs_lock_next(question.reply.entries, &at, &l); last = l) {
            if (l.holder == last.holder) /* disjoint, and merged where possible */
                assert_true(l.first > last.last + (l.is_exclusive == last.is_exclusive));
            model_set(&listed, &l, true);
        }
    } while (!question.reply.end);
    assert_memory_equal(listed.cells, m->cells, sizeof(m->cells));
}

static void model_step(struct world *w, struct model *m, struct prng *p)
{
    static const enum fs_op ops[] = {FS_LOCK, FS_LOCK, FS_UNLOCK, FS_LOCK_TEST};
    const enum fs_op op = prng_chance(p, 1, 25) ? FS_LOCK_REVOKE : ops[prng_below(p, 4)];
    const uint64_t owner = prng_below(p, OWNERS), first = prng_below(p, CELLS);
    struct fs_lock l = {.client = owner / 2 + 1, .pid = owner % 2, .has_lease = owner < 2};
    bool conflicts = false;

    l.file = m->first_file + prng_below(p, FILES);
    l.first = cell_first[first];
    l.last = cell_first[first + 1 + prng_below(p, CELLS - first)] - 1;
    l.is_exclusive = prng_chance(p, 1, 2);
    w->lost_answers = prng_chance(p, 1, 10);
    question_start(w, &question, &(struct fs_request){.op = op, .file = l.file, .lock = l},
                   op != FS_LOCK_TEST);
    if (prng_chance(p, 1, 30)) {
        sim_run_until(w->sim, sim_now(w->sim) + prng_below(p, NS_PER_MS));
        kill_owner(w);
    }
    for (uint32_t other = 0; other < OWNERS && (op == FS_LOCK || op == FS_LOCK_TEST); other++)
        conflicts |= model_conflicts(m, &l, other);
    assert_int_equal(answer(w), conflicts ? FS_LOCKED : 0);
    if (conflicts)
        assert_true(model_conflicts(m, &l, owner_of(&result)));
    else if (op == FS_LOCK || op == FS_UNLOCK)
        model_set(m, &l, op == FS_LOCK);
    for (uint32_t i = 0; op == FS_LOCK_REVOKE && i < 2 * FILES; i++)
        memset(m->cells[i / 2][owner ^ i % 2], FREE, CELLS);
}

static void random_operations_agree_with_a_model_while_owners_die(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 4; seed++) {
        struct model m = {0};
        struct prng p;
        struct world *w = world_with_file(seed, &m.first_file);
        on_name(w, FS_CREATE, "second");
        prng_init(&p, seed);
        for (int i = 1; i <= 400; i++) {
            model_step(w, &m, &p);
            if (i % 10 == 0)
                model_compare(w, &m);
        }
        assert_true(w->epoch > 5);
        on_name(w, FS_REMOVE, "second");
        memset(m.cells[1], FREE, sizeof(m.cells[1]));
        model_compare(w, &m);
        world_free(w);
    }
}

/* ---- Losing locks ---- */

static void a_lease_expires_only_in_a_conflict_and_after_a_full_term(void **state)
{
    struct fs_lock leased = exclusive(1);
    uint64_t file;
    struct world *w = world_with_file(1, &file);

    (void)state;
    leased.has_lease = true;
    assert_int_equal(ask(w, FS_LOCK, file, leased), 0);
    assert_int_equal(result.sequence, 1);
    leased.holder = result.holder;
    world_pass(w, 100000);
    assert_int_equal(ask(w, FS_WRITE_CHECK, file, leased), 0);
    world_pass(w, 80000);
    assert_int_equal(ask(w, FS_LOCK, file, exclusive(2)), FS_LOCKED);
    kill_owner(w);
    assert_int_equal(ask(w, FS_LOCK, file, exclusive(2)), FS_LOCKED);
    w->parties[w->owner].is_cut = true; /* nobody can renew meanwhile */
    question_start(w, &question, &(struct fs_request){.op = FS_LOCK_RENEW}, true);
    world_pass(w, 50000);
    w->parties[w->owner].is_cut = false;
    assert_int_equal(answer(w), 0);
    world_pass(w, 70000);
    assert_int_equal(ask(w, FS_LOCK, file, exclusive(2)), FS_LOCKED);
    world_pass(w, 25000);
    assert_int_equal(ask(w, FS_LOCK, file, exclusive(2)), 0);
    assert_int_equal(ask(w, FS_WRITE_CHECK, file, leased), FS_REVOKED);
    assert_int_equal(ask(w, FS_LOCK_STATE, 0, leased), FS_REVOKED);
    world_pass(w, 100000);
    assert_int_equal(ask(w, FS_LOCK, file, exclusive(3)), FS_LOCKED); /* that has no lease */
    world_free(w);
}

static void leases_run_from_the_takeover_though_nobody_asks(void **state)
{
    struct fs_lock dead = exclusive(1), alive = exclusive(UINT64_MAX);
    uint8_t heard[8];
    uint64_t file;
    struct world *w = world_with_file(1, &file);
    const uint64_t second = on_name(w, FS_CREATE, "second");

    (void)state;
    dead.has_lease = alive.has_lease = true;
    assert_int_equal(ask(w, FS_LOCK, file, dead), 0);
    assert_int_equal(ask(w, FS_LOCK, second, alive), 0);
    kill_owner(w);
    world_pass(w, 30000);
    put_u64(heard, alive.client);
    question_start(w, &question,
                   &(struct fs_request){.op = FS_LOCK_RENEW, .text = {heard, sizeof(heard)}},
                   false);
    assert_int_equal(answer(w), 0);
    world_pass(w, 63000);
    assert_int_equal(ask(w, FS_LOCK, file, exclusive(2)), 0);
    assert_int_equal(ask(w, FS_LOCK, second, exclusive(2)), FS_LOCKED);
    world_free(w);
}

static void a_revoked_lock_goes_on_only_when_its_writes_are_fenced(void **state)
{
    uint64_t file;
    struct world *w = world_with_file(1, &file);
    const struct fs_request write = {.op = FS_WRITE_CHECK, .file = file, .len = 1 << 16};

    (void)state;
    w->gateways_end = -ETIMEDOUT;
    assert_int_equal(ask(w, FS_LOCK, file, exclusive(1)), 0);
    question_prepare(w, &question, fs_request_encode(&write, question.request, FS_REQUEST_MAX),
                     false);
    question.call.write = 1;
    volume_call_start(w->others, &question.call);
    assert_int_equal(answer(w), 0);
    assert_int_equal(ask(w, FS_LOCK_REVOKE, 0, exclusive(1)), 0);
    assert_int_equal(question.reply.files_total, 1);
    assert_int_equal(question.call.owner_epoch, 2);
    assert_int_equal(ask(w, FS_LOCK, file, exclusive(2)), 0);
    assert_int_equal(question.call.owner_epoch, 3);
    world_free(w);
}

/* ---- Reboots of NFSv3 clients ---- */

static void lock_in_boot(struct world *w, uint64_t file, uint64_t client, uint64_t boot)
{
    const struct fs_lock l = {.client = client, .boot = boot, .address = {(uint8_t)client}};

    assert_int_equal(ask(w, FS_LOCK, file, l), 0);
}

static int tell_boot(struct world *w, enum fs_op op, uint64_t client, uint64_t boot, bool plus)
{
    const struct fs_request request = {
        .op = op, .plus = plus, .lock = {.client = client, .boot = boot}};

    question_start(w, &question, &request, false);
    return answer(w);
}

static uint64_t holders_after_poll(struct world *w, uint64_t client, uint64_t boot, bool confirms)
{
    assert_int_equal(tell_boot(w, FS_LOCK_OBSERVE, client, boot, confirms), 0);
    return question.reply.files_total;
}

static void a_confirmed_boot_outlasts_the_owner_and_the_locks(void **state)
{
    enum { DIRECT = 1, BEHIND_NAT };
    uint64_t file;
    struct world *w = world_with_file(1, &file);

    (void)state;
    assert_int_equal(holders_after_poll(w, DIRECT, 5, true), 0);
    lock_in_boot(w, file, DIRECT, 5);
    lock_in_boot(w, file, BEHIND_NAT, 3);
    assert_int_equal(holders_after_poll(w, BEHIND_NAT, 5, false), 1);
    kill_owner(w);
    assert_int_equal(holders_after_poll(w, DIRECT, 3, false), 1);
    assert_int_equal(holders_after_poll(w, BEHIND_NAT, 7, false), 1);
    assert_int_equal(holders_after_poll(w, DIRECT, 7, false), 0);
    lock_in_boot(w, file, DIRECT, 9);
    assert_int_equal(holders_after_poll(w, DIRECT, 7, false), 1);
    assert_int_equal(tell_boot(w, FS_LOCK_REVOKE, DIRECT, 7, true), 0);
    assert_int_equal(question.reply.files_total, 0);
    world_free(w);
}

/* Such as an address on a bridge that each host has for its own guests. */
static void a_higher_boot_counts_only_at_a_node_that_has_confirmed_the_last(void **state)
{
    uint64_t file;
    struct world *w = world_with_file(1, &file);
    const struct fs_request elsewhere = {
        .op = FS_LOCK_OBSERVE, .cookie = 2, .lock = {.client = 1, .boot = 7}};

    (void)state;
    lock_in_boot(w, file, 1, 5);
    assert_int_equal(holders_after_poll(w, 1, 5, true), 1);
    question_start(w, &question, &elsewhere, false);
    assert_int_equal(answer(w), 0);
    assert_int_equal(question.reply.files_total, 1);
    assert_int_equal(holders_after_poll(w, 1, 7, false), 0);
    world_free(w);
}

static void each_client_without_a_lease_is_listed_once(void **state)
{
    const uint64_t clients[] = {UINT64_MAX, 1, 2}; /* in SQLite's signed order */
    uint64_t file;
    struct world *w = world_with_file(1, &file);
    struct fs_request list = {.op = FS_LOCK_CLIENTS, .count = 250}; /* for one result */

    (void)state;
    const uint64_t second = on_name(w, FS_CREATE, "second");
    assert_int_equal(ask(w, FS_LOCK, file, (struct fs_lock){.client = 9, .has_lease = true}), 0);
    for (size_t i = 0; i < COUNT_OF(clients); i++) {
        lock_in_boot(w, file, clients[i], 3 + i);
        lock_in_boot(w, second, clients[i], 3 + i);
    }
    for (size_t i = 0; i < COUNT_OF(clients); i++) {
        question_start(w, &question, &list, false);
        assert_int_equal(answer(w), 0);
        assert_false(question.reply.end);
        assert_int_equal(result.client, clients[i]);
        assert_int_equal(result.boot, 3 + i);
        assert_int_equal(result.address[0], (uint8_t)clients[i]);
        list.cookie = result.client;
    }
    question_start(w, &question, &list, false);
    assert_int_equal(answer(w), 0);
    assert_true(question.reply.end && question.reply.entries.len == 0);
    world_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(random_operations_agree_with_a_model_while_owners_die),
        cmocka_unit_test(a_lease_expires_only_in_a_conflict_and_after_a_full_term),
        cmocka_unit_test(leases_run_from_the_takeover_though_nobody_asks),
        cmocka_unit_test(a_revoked_lock_goes_on_only_when_its_writes_are_fenced),
        cmocka_unit_test(a_confirmed_boot_outlasts_the_owner_and_the_locks),
        cmocka_unit_test(a_higher_boot_counts_only_at_a_node_that_has_confirmed_the_last),
        cmocka_unit_test(each_client_without_a_lease_is_listed_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
