#include "tests/sim/shrink.h"

#include <stdlib.h>
#include <string.h>

#include "base/pool.h"
#include "tests/sim/knobs.h"
#include "tests/sim/mutants.h"

/*
 * Delta debugging (Zeller, Hildebrandt 2002): the list is cut into parts, and what still fails with
 * one part alone, or without one, is what goes on; the parts get smaller until each is one fault.
 * Then the time is cut. Any failure counts as the failure: a shorter list often shows
 * the same bug by another sign.
 *
 * The candidates of a round run in several processes, and the first of them that fails wins, so
 * the outcome does not depend on how many there are.
 */

struct shrinker {
    uint64_t seed;
    uint32_t processes;
    struct shrunk *out;
    struct run_result *results; /* of a round, one for each candidate */
};

static void shrinker_on_result(void *arg, const struct job_result *j)
{
    ((struct shrinker *)arg)->results[j->job] = j->run;
}

/* The first of them that fails; count: none does, or there were runs enough. */
static uint32_t shrinker_first(struct shrinker *s, const struct run_options *candidates,
                               uint32_t count)
{
    struct job *jobs = mem_zalloc((count + 1) * sizeof(*jobs));

    s->results = mem_zalloc((count + 1) * sizeof(*s->results));
    for (uint32_t i = 0; i < count; i++) {
        jobs[i] = (struct job){.options = &candidates[i], .from = s->seed, .count = 1};
        s->results[i].held = true;
    }
    uint32_t at = 0, found = count;
    while (at < count && found == count && s->out->runs < SHRINK_RUNS_MAX) {
        uint32_t batch = count - at < s->processes ? count - at : s->processes;
        struct run_result *all = s->results;
        s->results = all + at;
        jobs_run(jobs + at, batch, s->processes, shrinker_on_result, s);
        s->results = all;
        s->out->runs += batch;
        for (uint32_t i = at; i < at + batch && found == count; i++)
            found = s->results[i].held ? count : i;
        at += batch;
    }
    if (found < count) {
        s->out->options = candidates[found];
        s->out->last = s->results[found];
    }
    free(s->results);
    free(jobs);
    return found;
}

/* ---- Fewer faults ---- */

static void take_part(struct run_options *to, const struct run_options *from, uint32_t begin,
                      uint32_t end, bool without)
{
    *to = *from;
    to->listed_count = 0;
    for (uint32_t i = 0; i < from->listed_count; i++) {
        if ((i >= begin && i < end) != without)
            to->listed[to->listed_count++] = from->listed[i];
    }
}

/* One round of so many parts: true if something smaller failed. `fewer`: to go on with. */
static bool shrink_round(struct shrinker *s, uint32_t parts, uint32_t *next)
{
    const struct run_options whole = s->out->options;
    struct run_options *candidates = mem_zalloc(2 * (size_t)parts * sizeof(*candidates));
    uint32_t n = whole.listed_count, count = 0, alone = parts > 2 ? parts : 0;

    for (uint32_t i = 0; i < alone; i++) /* one part alone */
        take_part(&candidates[count++], &whole, n * i / parts, n * (i + 1) / parts, false);
    for (uint32_t i = 0; i < parts; i++) /* all but one */
        take_part(&candidates[count++], &whole, n * i / parts, n * (i + 1) / parts, true);
    uint32_t found = shrinker_first(s, candidates, count);
    free(candidates);
    if (found == count)
        return false;
    *next = found < alone ? 2 : parts - 1;
    return true;
}

static void shrink_list(struct shrinker *s)
{
    uint32_t parts = 2;

    while (s->out->options.listed_count > 0 && s->out->runs < SHRINK_RUNS_MAX) {
        uint32_t n = s->out->options.listed_count;
        if (parts > n)
            parts = n;
        if (n == 1)
            parts = 1;
        if (shrink_round(s, parts, &parts)) {
            printf("shrink: %u of %u faults still fail, after %u runs: %s\n",
                   s->out->options.listed_count, s->out->begun, s->out->runs, s->out->last.why);
            fflush(stdout);
            parts = parts < 2 ? 2 : parts;
        } else if (parts == n) {
            return;
        } else {
            parts *= 2;
        }
    }
}

/* ---- Less time ---- */

static void shrink_time(struct shrinker *s)
{
    uint64_t low = 0, high = s->out->options.seconds; /* low: holds, or is none */

    while (high - low > 1 && s->out->runs < SHRINK_RUNS_MAX) {
        struct run_options candidate = s->out->options;
        candidate.seconds = low + (high - low) / 2;
        if (shrinker_first(s, &candidate, 1) == 0)
            high = candidate.seconds;
        else
            low = candidate.seconds;
    }
}

/* ---- All of it ---- */

void shrink_print_command(FILE *f, const struct run_options *o, uint64_t seed)
{
    fprintf(f, "tests/sim/run %llu", (unsigned long long)seed);
    if (o->seconds != 0)
        fprintf(f, " --seconds %llu", (unsigned long long)o->seconds);
    if (o->mutant != 0)
        fprintf(f, " --mutant %s", mutants_case(o->mutant)->name);
    knobs_print(f, &o->knobs);
    for (uint32_t i = 0; i < o->listed_count; i++)
        fprintf(f, "%s%u", i == 0 ? " --faults " : ",", o->listed[i]);
    if (o->listed_only && o->listed_count == 0)
        fprintf(f, " --faults none");
    fprintf(f, "\n");
}

void shrink_seed(const struct run_options *o, uint64_t seed, uint32_t processes, struct shrunk *out)
{
    struct shrinker s = {.seed = seed, .processes = processes, .out = out};

    memset(out, 0, sizeof(*out));
    if (shrinker_first(&s, o, 1) != 0) {
        printf("shrink: seed %llu holds\n", (unsigned long long)seed);
        return;
    }
    struct run_options all = *o;
    if (!all.listed_only) {
        uint64_t took_s = (out->last.simulated_ms + 999) / 1000;
        all.listed_only = true;
        all.listed_count = out->last.begun_count;
        memcpy(all.listed, out->last.begun, sizeof(all.listed));
        if (took_s != 0) /* or its process has died under faults */
            all.seconds = took_s;
    }
    if (all.seconds == 0)
        all.seconds = RUN_S_MIN;
    out->begun = all.listed_count;
    printf("shrink: %u faults: %s\n", out->begun, out->last.why);
    if (shrinker_first(&s, &all, 1) != 0) {
        printf("shrink: it does not fail when its faults are listed\n");
        return;
    }
    out->fails = true;
    shrink_list(&s);
    shrink_time(&s);
    printf("shrink: %u of %u faults and %llu s are left, after %u runs: %s\n",
           out->options.listed_count, out->begun, (unsigned long long)out->options.seconds,
           out->runs, out->last.why);
    shrink_print_command(stdout, &out->options, seed);
}
