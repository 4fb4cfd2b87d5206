/*
 * One workload of some 200 operations, and every device call it makes: the call fails, or the
 * process dies just before it, or the power goes. Afterwards all is as it was promised.
 *
 * The ring is the smallest there may be, and long lists of dedup records fill it: it goes round
 * while cleaning makes room. SWEEP=full: several workloads, more choices at each crash.
 *
 * A shorter workload migrates the store, and makes checkpoints. In another such one, layers adopt slots.
 */

#include "test_store_ledger.h"

enum {
    STEPS = 253,
    PAGED_STEPS = 100,
    CHECKPOINT_EVERY = 11,
    ADOPTION_EVERY = 7,
    PLAN_KINDS = 3,
    LIFE = 46,
    LIST_MAX = 2400,
    FILLS = 15
};

struct plan {
    uint64_t seed;
    uint32_t count;
    bool pages_out, is_layered;
    struct step steps[STEPS];
};

static bool sweep_is_full(void)
{
    const char *sweep = getenv("SWEEP");

    return sweep != NULL && strcmp(sweep, "full") == 0;
}

/* ---- The workload ---- */

static enum step_kind plan_kind(struct prng *p, uint32_t i)
{
    static const struct {
        uint32_t below;
        enum step_kind kind;
    } shares[] = {
        {26, STEP_WRITE},   {30, STEP_ZERO},     {33, STEP_COVER},   {37, STEP_DELETE},
        {51, STEP_REPLACE}, {58, STEP_DEDUP},    {61, STEP_PURGE},   {69, STEP_PREPARE},
        {76, STEP_COMMIT},  {79, STEP_ROLLBACK}, {82, STEP_TRIM},    {85, STEP_FLOOR},
        {92, STEP_READ},    {99, STEP_WAIT},     {100, STEP_SETTLE},
    };
    uint64_t dice = prng_below(p, 100);
    uint32_t k = 0;

    if (i % LIFE == LIFE - 1)
        return i / LIFE % 2 == 0 ? STEP_RESTART : STEP_CRASH;
    while (dice >= shares[k].below)
        k++;
    return shares[k].kind;
}

static void plan_make(struct plan *plan, uint64_t seed, bool pages_out)
{
    struct prng p;

    prng_init(&p, seed);
    plan->seed = seed;
    plan->pages_out = pages_out;
    plan->is_layered = false;
    plan->count = pages_out && !sweep_is_full() ? PAGED_STEPS : STEPS;
    for (uint32_t i = 0; i < STEPS; i++) {
        struct step *st = &plan->steps[i];
        uint32_t first = (uint32_t)prng_below(&p, LEDGER_BLOCKS);
        *st = (struct step){
            .kind = plan_kind(&p, i),
            /* Whom nobody writes to for a while is what cleaning copies. */
            .item = (uint32_t)prng_below(&p, i < LIFE / 2 ? LEDGER_ITEMS : 2),
            .first = first,
            .count = 1 + (uint32_t)prng_below(&p, LEDGER_BLOCKS - first),
            .present = prng_below(&p, 1 << LEDGER_BLOCKS),
            .zeros = prng_below(&p, 1 << LEDGER_BLOCKS) & prng_below(&p, 1 << LEDGER_BLOCKS),
            .list = (uint32_t)prng_below(&p, prng_chance(&p, 1, 2) ? LIST_MAX : 4),
            .lower = prng_chance(&p, 1, 3),
            .zero = prng_chance(&p, 1, 4),
            .deletes = prng_chance(&p, 1, 6),
            .pause_ns = prng_chance(&p, 1, 2) ? 0 : (uint32_t)prng_below(&p, 900 * 1000),
        };
        if (pages_out && i % CHECKPOINT_EVERY == 0) {
            st->kind = STEP_CHECKPOINT;
            st->quiet = !st->lower;
        }
    }
}

/* Most steps go to the two layers of one object, which are often at rest and adopt from each other. */
static void plan_add_layers(struct plan *plan)
{
    plan->is_layered = true;
    for (uint32_t i = 0; i < STEPS; i++) {
        struct step *st = &plan->steps[i];
        if (i >= LIFE / 2)
            st->item *= 2;
        if (st->kind == STEP_CHECKPOINT || st->kind == STEP_CRASH || st->kind == STEP_RESTART)
            continue;
        if (i % ADOPTION_EVERY == 0)
            st->kind = STEP_WAIT;
        else if (i % ADOPTION_EVERY == 1)
            *st = (struct step){.kind = STEP_ADOPT, .item = st->item & 2, .holes = st->zeros};
    }
}

static void plan_make_nth(struct plan *plan, uint64_t n)
{
    plan_make(plan, 1 + n / PLAN_KINDS, n % PLAN_KINDS > 0);
    if (n % PLAN_KINDS == 2)
        plan_add_layers(plan);
}

/* A store with a small ring that is nearly full, open. */
static void sweep_init(struct world *w, struct ledger *l, const struct plan *plan)
{
    world_create(w, &(struct sim_config){.seed = 77});
    w->discards = true;
    w->memory = plan->pages_out ? WORLD_TINY_MEMORY : 0;
    if (plan->pages_out && !plan->is_layered) /* its first checkpoint migrates it */
        w->legacy = LEGACY_0_3;
    else
        w->ring = RING_BLOCKS_MIN;
    world_format_store(w);
    ledger_init(l, w);
    l->is_layered = plan->is_layered;
    assert_int_equal(world_open(w), 0);
    for (uint32_t i = 0; i < (plan->pages_out && !sweep_is_full() ? 1 : FILLS); i++) {
        ledger_step(
            l, &(struct step){.kind = STEP_REPLACE, .item = 3, .present = 1, .list = LIST_MAX});
        assert_true(ledger_wait(l));
    }
}

static void sweep_deinit(struct world *w, struct ledger *l)
{
    world_deinit(w);
    ledger_deinit(l);
}

/* ---- The call fails ---- */

/* What an error of a kernel may mean (io/disk_error.h), by many names each. A call fails with one of
 * them, by its number; SWEEP=full: with each. */
static int (*const meanings[])(uint64_t n) = {sim_disk_failure, sim_disk_no_room, sim_disk_passing};

struct failures {
    uint64_t opens, stores;
    int error; /* of the call that fails; opening a file passes some on as they are */
};

/* A start of the workload; it may be what fails. */
static void sweep_restart(struct ledger *l, bool power_loss, struct failures *f)
{
    struct world *w = l->w;

    world_crash(w, power_loss);
    ledger_forget_jobs(l);
    int result = world_open(w);
    if (result == -EIO || result == -ENOSPC || (result != 0 && result == f->error)) {
        f->opens++;
        world_crash(w, true);
        result = world_open(w); /* it was only once */
    }
    if (result != 0)
        ledger_fault(l, "a start ends with %d: it %s", result, w->open.error);
    else
        ledger_check(l, w, true);
}

/* Until the device fails. */
static void sweep_run(struct ledger *l, const struct plan *plan, struct failures *f)
{
    for (uint32_t i = 0; i < plan->count && l->error[0] == 0 && l->w->failed_count == 0; i++) {
        const struct step *st = &plan->steps[i];
        if (st->kind == STEP_CRASH || st->kind == STEP_RESTART)
            sweep_restart(l, st->kind == STEP_RESTART, f);
        else
            ledger_step(l, st);
    }
    if (l->error[0] == 0)
        ledger_wait(l); /* whatever failed, all operations end */
}

/*
 * After a failed flush the machine is started anew, not only the process: what the flush was to
 * save may be seen and yet not be on the device, and no later flush says so.
 */
static void sweep_fail_at(const struct plan *plan, uint64_t n, int error, struct failures *f)
{
    struct world w;
    struct ledger l;

    sweep_init(&w, &l, plan);
    l.device_fails = true;
    f->error = error;
    sim_disk_fail(w.host, WORLD_PATH, SIM_DISK_ANY, n, error, true);
    sweep_run(&l, plan, f);
    bool failed = w.failed_count > 0;
    assert_true(w.failed_count <= 1);
    assert_true(!failed || w.failed_error == -EIO || w.failed_error == -ENOSPC);
    if (l.error[0] == 0 && failed) {
        ledger_step(&l, &(struct step){.kind = STEP_WRITE, .count = 1});
        ledger_wait(&l);
        assert_int_equal(l.jobs[0].op->w.result, -EIO); /* it stays failed */
    }
    sim_disk_clear_faults(w.host);
    l.device_fails = false;
    if (l.error[0] == 0)
        ledger_restart(&l, failed || n % 2 == 0);
    if (l.error[0] != 0)
        fail_msg("workload of seed %llu, call %llu fails with %d: %s",
                 (unsigned long long)plan->seed, (unsigned long long)n, error, l.error);
    sweep_deinit(&w, &l);
    f->stores += failed;
}

/* What a flush that failed left: starts refused, reads that say that the block is not there. */
struct leavings {
    uint64_t failed, refused, losses;
};

/*
 * The process alone is started anew, goes on, and then the power goes: the flush that failed may
 * have left nothing of what the process believed to be there. A start may be refused, a read may
 * say that a block is bad; what is shown is never anything else than what was last answered.
 */
static void sweep_fail_and_go_on(const struct plan *plan, uint64_t n, struct leavings *out)
{
    struct world w;
    struct ledger l;
    struct failures f = {0};

    sweep_init(&w, &l, plan);
    l.device_fails = true;
    sim_disk_fail(w.host, WORLD_PATH, SIM_DISK_FLUSH, n, sim_disk_error(n), true);
    sweep_run(&l, plan, &f);
    out->failed += w.failed_count;
    l.device_fails = false;
    if (l.error[0] == 0)
        ledger_restart(&l, false);
    for (uint32_t i = 0; i < LEDGER_ITEMS && l.error[0] == 0; i++)
        ledger_step(&l, &(struct step){.kind = STEP_WRITE, .item = i, .first = i, .count = 2});
    l.device_lost = true;
    if (l.error[0] == 0 && ledger_wait(&l))
        ledger_restart(&l, true);
    if (l.error[0] != 0)
        fail_msg("flush %llu fails: %s", (unsigned long long)n, l.error);
    out->refused += l.refused;
    out->losses += l.losses;
    sweep_deinit(&w, &l);
}

/* ---- The calls there are ---- */

struct count {
    uint64_t calls;
};

static void count_on_call(void *arg, enum sim_disk_op op)
{
    (void)op;
    ((struct count *)arg)->calls++;
}

/* The whole workload with nothing in its way. Of the random choices of a restart one is taken here;
 * whoever fails a call sees others, and as many calls or some more or less. */
static uint64_t sweep_count(const struct plan *plan, uint64_t *laps, uint64_t *copies)
{
    struct world w;
    struct ledger l;
    struct count c = {0};

    sweep_init(&w, &l, plan);
    sim_disk_watch(w.host, count_on_call, &c);
    *laps = *copies = 0;
    for (uint32_t i = 0; i < plan->count && l.error[0] == 0; i++) {
        if (plan->steps[i].kind == STEP_CRASH || plan->steps[i].kind == STEP_RESTART)
            *copies += world_status(&w).cleaned_total;
        ledger_step(&l, &plan->steps[i]);
    }
    ledger_wait(&l);
    *copies += world_status(&w).cleaned_total;
    assert_true(!plan->pages_out || w.store->checkpoint.roots[TREE_OBJECTS].height > 0);
    assert_true(!plan->is_layered || l.adoptions > 2);
    *laps = w.store->head / w.store->super.ring_blocks;
    if (l.error[0] != 0)
        fail_msg("%s", l.error);
    sim_disk_watch(w.host, NULL, NULL);
    sweep_deinit(&w, &l);
    return c.calls;
}

static void whichever_device_call_fails_nothing_answered_is_lost(void **state)
{
    uint64_t plans = sweep_is_full() ? 5 * PLAN_KINDS : PLAN_KINDS, calls = 0, laps, copies;
    struct failures f[COUNT_OF(meanings)] = {0};
    (void)state;

    for (uint64_t k = 0; k < plans; k++) {
        struct plan plan;
        plan_make_nth(&plan, k);
        uint64_t count = sweep_count(&plan, &laps, &copies);
        assert_true((laps > 0 || plan.pages_out) && copies > 0);
        for (uint64_t i = 0; i < count * COUNT_OF(meanings); i++) {
            uint64_t n = i / COUNT_OF(meanings), m = i % COUNT_OF(meanings);
            if (sweep_is_full() || mix64(n) % COUNT_OF(meanings) == m)
                sweep_fail_at(&plan, n, meanings[m](n), &f[m]);
        }
        calls += count;
    }
    for (uint32_t m = 0; m < COUNT_OF(meanings); m++) {
        printf("%llu calls, some of which fail: %llu starts, %llu stores fail by it\n",
               (unsigned long long)calls, (unsigned long long)f[m].opens,
               (unsigned long long)f[m].stores);
        assert_true(f[m].opens > 2 && f[m].stores > calls / 25);
    }
}

/* The next process sees what the flush did not save, and power loss may take it. */
static void what_a_failed_flush_left_is_never_shown_as_something_else(void **state)
{
    struct plan plan;
    struct leavings left = {0};
    (void)state;

    plan_make(&plan, 1, false);
    for (uint64_t n = 0; n < 60; n++)
        sweep_fail_and_go_on(&plan, n, &left);
    printf("%llu flushes failed: %llu starts refused, %llu reads of bad blocks\n",
           (unsigned long long)left.failed, (unsigned long long)left.refused,
           (unsigned long long)left.losses);
    assert_true(left.failed > 20);
    assert_true(left.refused + left.losses > 0); /* it is tried at all */
}

/* ---- The process dies, or the machine, before the n-th call ---- */

struct watcher {
    struct world w;
    struct ledger l;
    struct probe probe;
    struct prng p;
    uint64_t calls, dirty_pages_max;
    uint32_t rounds;
    bool broken;
};

static void watcher_choose(struct watcher *x, const struct sim_image *image,
                           struct sim_page_choice *choices, bool power_loss)
{
    for (uint32_t k = 0; k < sim_image_open_pages(image); k++) {
        uint32_t from = power_loss ? 0 : sim_image_cached(image, k);
        uint32_t contents = sim_image_contents(image, k);
        uint64_t how = prng_below(&x->p, 3);
        if (how == 0)
            choice_torn(&choices[k], &x->p, from, contents);
        else
            memset(&choices[k], how == 1 ? (int)from : (int)contents - 1, sizeof(choices[k]));
    }
}

static void watcher_on_call(void *arg, enum sim_disk_op op)
{
    struct watcher *x = arg;
    struct probe *probe = &x->probe;
    (void)op;

    x->calls++;
    if (x->broken)
        return;
    struct sim_image *image = sim_image_take(x->w.host, WORLD_PATH);
    uint32_t pages = sim_image_open_pages(image);
    struct sim_page_choice *choices = mem_zalloc((pages + 1) * sizeof(*choices));
    x->dirty_pages_max = pages > x->dirty_pages_max ? pages : x->dirty_pages_max;
    for (uint32_t round = 0; round < 2 * x->rounds && !x->broken; round++) {
        bool power_loss = round % 2 == 0;
        watcher_choose(x, image, choices, power_loss);
        bool right = probe_look(probe, image, choices, power_loss, &x->l);
        if (right && (x->calls + round) % 4 == 0)
            right = probe_look_again(probe, power_loss);
        if (!right) {
            x->broken = true;
            ledger_fault(&x->l, "%s before call %llu: %.140s", power_loss ? "power loss" : "crash",
                         (unsigned long long)x->calls, probe->ledger.error);
        }
    }
    free(choices);
    sim_image_free(image);
}

static void whenever_the_process_or_the_power_goes_all_is_as_promised(void **state)
{
    uint64_t plans = sweep_is_full() ? 5 * PLAN_KINDS : PLAN_KINDS, calls = 0, states = 0,
             pages = 0;
    (void)state;

    for (uint64_t k = 0; k < plans; k++) {
        struct plan plan;
        struct watcher *x = mem_zalloc(sizeof(*x));
        plan_make_nth(&plan, k);
        prng_init(&x->p, 500 + k);
        x->rounds = sweep_is_full() ? 20 : 1;
        probe_init(&x->probe, 78);
        sweep_init(&x->w, &x->l, &plan);
        sim_disk_watch(x->w.host, watcher_on_call, x);
        for (uint32_t i = 0; i < plan.count && x->l.error[0] == 0; i++)
            ledger_step(&x->l, &plan.steps[i]);
        if (x->l.error[0] == 0 && ledger_wait(&x->l))
            world_settle(&x->w);
        sim_disk_watch(x->w.host, NULL, NULL);
        if (x->l.error[0] != 0)
            fail_msg("workload of seed %llu: %s", (unsigned long long)plan.seed, x->l.error);
        calls += x->calls;
        states += x->probe.states;
        pages = pages > x->dirty_pages_max ? pages : x->dirty_pages_max;
        sweep_deinit(&x->w, &x->l);
        probe_deinit(&x->probe);
        free(x);
    }
    printf("before each of %llu calls: %llu crashes looked at, up to %llu unsynced pages\n",
           (unsigned long long)calls, (unsigned long long)states, (unsigned long long)pages);
    assert_true(calls > 400 && states >= 2 * calls);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(whichever_device_call_fails_nothing_answered_is_lost),
        cmocka_unit_test(what_a_failed_flush_left_is_never_shown_as_something_else),
        cmocka_unit_test(whenever_the_process_or_the_power_goes_all_is_as_promised),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
