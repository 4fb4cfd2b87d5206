/*
 * The simulator's command line; README.md beside it says how to use it.
 *
 *   run SEED                       one seed
 *   run --from A --count N         N seeds from A on
 *   run --regress FILE             the seeds in a file: one a line, then what is set for it
 *                                  (KNOB=VALUE ...), and a remark; with --count, those too
 *   run --mutants [--count N]      each rule of the protocol left out in turn, N seeds at most:
 *                                  exit 0 when every mutant was caught by the generator.
 *                                  With --mutant NAME only this one; with --table from several
 *                                  beginnings, and without the seeds that are known to catch them
 *   run --tests                    the mutants that a test of the one rule catches instead
 *   run --self-test                what finds a failure works: a mutant's seed fails, and is shrunk
 *
 *   --trace            what happens, in lines on stderr; when a register fails, its story too
 *   --story N          the story of register N, on stderr
 *   --set KNOB=VALUE   of the generator, by hand (an unknown one gives the list)
 *   --faults 1,8,64    only these faults begin (numbers as --trace shows them); none: none
 *   --shrink           a failing seed: which of its faults are needed
 *   --seconds S        simulated seconds under faults, at least (run.h has the default)
 *   --mutant NAME      with this rule left out; exit 0 when a seed caught it
 *   --jobs J           processes at once (1)
 *   --beyond           more is lost than may be: nobody must lie, and nothing need go on
 *   --twice            each seed twice: the trace hashes must be equal
 *   --marks            the table of marks (base/mark.h)
 *   --require-marks F  fails when a mark that is listed in this file was never hit
 *
 * A campaign fails when a seed fails, dies, or is weak (run.h), when the mean of contended
 * operations or of faults that hit is below what one seed needs, or when the two runs of a seed
 * differ. The last line is JSON; `hash` is over all seeds' hashes, equal for equal seeds on every
 * build.
 */

#include <errno.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>

#include "base/pool.h"
#include "base/text.h"
#include "tests/sim/knobs.h"
#include "tests/sim/mutants.h"
#include "tests/sim/shrink.h"

enum { MUTANT_SEEDS = 120, REGRESS_MAX = 1024 };

struct options {
    struct run_options run;
    uint64_t from, count;
    uint32_t jobs;
    bool twice, mutants, table, marks, shrink, self_test, tests;
    const char *regress, *require_marks;
};

struct totals {
    struct run_result sum;
    uint64_t seeds, failed, weak, diverged, died;
    uint64_t ops_min, hits_min, whole_ms_max, active_ms_max, core_ms_max, op_ms_max, memory_mib_max;
    uint64_t marks[MARKS_MAX], marks_seeds[MARKS_MAX];
};

/* ---- One line a seed ---- */

static void print_seed(const struct job_result *j)
{
    const struct run_result *s = &j->run;

    printf("seed %llu: %s%s%s contended %llu of %llu ops, unknown %llu, errors %llu, hits %llu of "
           "%llu faults, %.1f s, whole after %.1f s, hash %016llx\n",
           (unsigned long long)s->seed, s->held ? "ok" : s->why, s->weak ? " (WEAK)" : "",
           j->diverged ? " (DIVERGED)" : "", (unsigned long long)s->contended,
           (unsigned long long)s->ops, (unsigned long long)s->unknown,
           (unsigned long long)s->errors, (unsigned long long)s->hits,
           (unsigned long long)s->faults, (double)s->simulated_ms / 1e3, (double)s->whole_ms / 1e3,
           (unsigned long long)s->hash);
    fflush(stdout);
}

static void totals_add(struct totals *t, const struct job_result *j)
{
    const struct run_result *s = &j->run;
    struct run_result *sum = &t->sum;

    t->seeds++;
    t->failed += !s->held;
    t->weak += s->held && s->weak;
    t->diverged += j->diverged;
    t->died += j->died;
    if (t->seeds == 1 || s->contended < t->ops_min)
        t->ops_min = s->contended;
    if (t->seeds == 1 || s->hits < t->hits_min)
        t->hits_min = s->hits;
    if (s->whole_ms > t->whole_ms_max)
        t->whole_ms_max = s->whole_ms;
    if (s->op_ms_max > t->op_ms_max)
        t->op_ms_max = s->op_ms_max;
    if (s->memory_mib_max > t->memory_mib_max)
        t->memory_mib_max = s->memory_mib_max;
    if (s->active_ms > t->active_ms_max)
        t->active_ms_max = s->active_ms;
    if (s->core_ms > t->core_ms_max)
        t->core_ms_max = s->core_ms;
    sum->cores += s->cores;
    sum->losses += s->losses;
    sum->fences += s->fences;
    sum->fenced_ops += s->fenced_ops;
    sum->moves += s->moves;
    sum->moved_ops += s->moved_ops;
    sum->images += s->images;
    sum->rollbacks += s->rollbacks;
    sum->file_ops += s->file_ops;
    sum->contended += s->contended;
    sum->ops += s->ops;
    sum->unknown += s->unknown;
    sum->errors += s->errors;
    sum->faults += s->faults;
    sum->hits += s->hits;
    sum->simulated_ms += s->simulated_ms;
    sum->total_ms += s->total_ms;
    for (uint32_t m = 0; m < MARKS_MAX; m++) {
        t->marks[m] += s->marks[m];
        t->marks_seeds[m] += s->marks[m] != 0;
    }
    sum->scrub_s += s->scrub_s;
    sum->events += s->events;
    for (uint32_t k = 0; k < FAULT_KINDS; k++)
        sum->by_kind[k] += s->by_kind[k];
    sum->hash += mix64(s->hash ^ s->seed); /* whatever the order in which they end */
}

static double seconds_now(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

/* Of the children that have ended: of all worlds. */
static double processor_seconds(void)
{
    struct rusage u;

    getrusage(RUSAGE_CHILDREN, &u);
    return (double)u.ru_utime.tv_sec + (double)u.ru_utime.tv_usec / 1e6 +
           (double)u.ru_stime.tv_sec + (double)u.ru_stime.tv_usec / 1e6;
}

/* ---- Marks ---- */

static uint32_t marks_report(const struct options *o, const struct totals *t)
{
    uint32_t never = 0;

    for (uint32_t m = 0; o->marks && m < marks_count(); m++)
        printf("%10llu in %6llu seeds  %s\n", (unsigned long long)t->marks[m],
               (unsigned long long)t->marks_seeds[m], marks_name(m));
    for (uint32_t m = 0; m < marks_count(); m++)
        never += t->marks[m] == 0;
    printf("marks: %u of %u were hit%s", marks_count() - never, marks_count(),
           never > 0 ? "; never:" : "");
    for (uint32_t m = 0; m < marks_count(); m++) {
        if (t->marks[m] == 0)
            printf(" %s", marks_name(m));
    }
    printf("\n");
    return never;
}

static bool mark_was_hit(const struct totals *t, const char *name)
{
    for (uint32_t m = 0; m < marks_count(); m++) {
        if (strcmp(marks_name(m), name) == 0)
            return t->marks[m] != 0;
    }
    return false; /* nor is there one */
}

/* How many of the file's marks were not. */
static uint32_t marks_missing(const char *path, const struct totals *t)
{
    FILE *f = path != NULL ? fopen(path, "r") : NULL;
    uint32_t missing = 0;
    char line[256];

    if (path != NULL && f == NULL) {
        fprintf(stderr, "run: %s: %s\n", path, strerror(errno));
        return 1;
    }
    while (f != NULL && fgets(line, sizeof(line), f) != NULL) {
        line[strcspn(line, " \t\n")] = 0;
        if (line[0] == '#' || line[0] == 0 || mark_was_hit(t, line))
            continue;
        printf("mark %s was not hit, and must be\n", line);
        missing++;
    }
    if (f != NULL)
        fclose(f);
    return missing;
}

/* ---- A campaign ---- */

static void campaign_on_result(void *arg, const struct job_result *j)
{
    print_seed(j);
    totals_add(arg, j);
}

static int campaign_report(const struct options *o, const struct totals *t, double seconds,
                           double processor_s)
{
    uint32_t never = marks_report(o, t), missing = marks_missing(o->require_marks, t);
    double total_s = (double)t->sum.total_ms / 1e3;
    const struct run_result *s = &t->sum;
    uint64_t n = t->seeds != 0 ? t->seeds : 1;
    bool mean_is_low =
        !o->run.beyond && (s->contended / n < RUN_OPS_MIN || s->hits / n < RUN_HITS_MIN);
    bool held = t->failed == 0 && t->weak == 0 && t->diverged == 0 && !mean_is_low && missing == 0;
    bool ok = t->seeds > 0 && (o->run.mutant != 0 ? t->failed > 0 : held);

    printf(
        "{\"mutant\": \"%s\", \"seeds\": %llu, \"failed\": %llu, \"died\": %llu, \"weak\": %llu, "
        "\"diverged\": %llu, \"operations\": %llu, \"contended_mean\": %llu, "
        "\"contended_min\": %llu, \"unknown\": %llu, \"errors\": %llu, \"faults\": %llu, "
        "\"hits_mean\": %.1f, \"hits_min\": %llu, ",
        mutants_case(o->run.mutant)->name, (unsigned long long)t->seeds,
        (unsigned long long)t->failed, (unsigned long long)t->died, (unsigned long long)t->weak,
        (unsigned long long)t->diverged, (unsigned long long)s->ops,
        (unsigned long long)(s->contended / n), (unsigned long long)t->ops_min,
        (unsigned long long)s->unknown, (unsigned long long)s->errors,
        (unsigned long long)s->faults, (double)s->hits / (double)n,
        (unsigned long long)t->hits_min);
    for (uint32_t k = 0; k < FAULT_KINDS; k++)
        printf("\"%s\": %llu, ", fault_name((enum fault_kind)k), (unsigned long long)s->by_kind[k]);
    printf("\"cores\": %llu, \"core_s_max\": %.1f, \"active_s_max\": %.1f, ",
           (unsigned long long)s->cores, (double)t->core_ms_max / 1e3,
           (double)t->active_ms_max / 1e3);
    printf("\"moves\": %llu, \"moved_operations\": %llu, \"images\": %llu, \"rollbacks\": %llu, "
           "\"file_operations\": %llu, ",
           (unsigned long long)s->moves, (unsigned long long)s->moved_ops,
           (unsigned long long)s->images, (unsigned long long)s->rollbacks,
           (unsigned long long)s->file_ops);
    printf("\"simulated_s\": %llu, \"scrub_s\": %llu, \"whole_s_max\": %.1f, \"op_s_max\": %.1f, "
           "\"memory_mib_max\": %llu, \"losses_tried\": %llu, \"fences\": %llu, "
           "\"fenced_operations\": %llu, \"events\": %llu, "
           "\"simulated_h\": %.2f, \"processor_s\": %.1f, \"speed\": %.0f, "
           "\"marks\": %u, \"marks_never\": %u, \"took_s\": %.1f, "
           "\"hash\": \"%016llx\", \"ok\": %s}\n",
           (unsigned long long)(s->simulated_ms / 1000), (unsigned long long)s->scrub_s,
           (double)t->whole_ms_max / 1e3, (double)t->op_ms_max / 1e3,
           (unsigned long long)t->memory_mib_max, (unsigned long long)s->losses,
           (unsigned long long)s->fences, (unsigned long long)s->fenced_ops,
           (unsigned long long)s->events, total_s / 3600, processor_s,
           processor_s > 0 ? total_s / processor_s : 0, marks_count(), never, seconds,
           (unsigned long long)s->hash, ok ? "true" : "false");
    return ok ? 0 : 1;
}

/* "4711 splits=1 what it found"; false: it has no seed. */
static bool regress_parse(char *line, uint64_t *seed, struct run_options *own)
{
    char *rest, *word = strtok_r(line, " \t\n", &rest);

    if (word == NULL || !str_to_u64(word, seed))
        return false;
    while ((word = strtok_r(NULL, " \t\n", &rest)) != NULL && strchr(word, '=') != NULL) {
        if (!knobs_set(&own->knobs, word))
            exit(2);
    }
    return true;
}

/* Adds a job for each seed of the regression file, and returns their number. */
static uint32_t regress_read(const struct options *o, struct job jobs[REGRESS_MAX])
{
    FILE *f = fopen(o->regress, "r");
    static struct run_options own[REGRESS_MAX];
    uint32_t count = 0;
    char line[512];

    if (f == NULL) {
        fprintf(stderr, "run: %s: %s\n", o->regress, strerror(errno));
        exit(2);
    }
    while (count < REGRESS_MAX && fgets(line, sizeof(line), f) != NULL) {
        own[count] = o->run;
        own[count].is_recorded = true;
        jobs[count] = (struct job){.options = &own[count], .count = 1, .twice = o->twice};
        count += regress_parse(line, &jobs[count].from, &own[count]);
    }
    fclose(f);
    return count;
}

static int campaign(const struct options *o)
{
    struct job *jobs = mem_zalloc((REGRESS_MAX + o->count) * sizeof(*jobs));
    uint32_t count = o->regress != NULL ? regress_read(o, jobs) : 0;
    struct totals t = {.seeds = 0};
    double begin = seconds_now(), processor_begin = processor_seconds();

    for (uint64_t i = 0; i < o->count; i++)
        jobs[count++] =
            (struct job){.options = &o->run, .from = o->from + i, .count = 1, .twice = o->twice};
    if (o->run.mutant != 0 && count > 0) { /* until it is caught */
        jobs[0].count = count;
        jobs[0].until_caught = true;
        count = 1;
    }
    jobs_run(jobs, count, o->jobs, campaign_on_result, &t);
    free(jobs);
    return campaign_report(o, &t, seconds_now() - begin, processor_seconds() - processor_begin);
}

/* ---- The command line ---- */

static bool parse_u32(const char *text, uint32_t *out)
{
    uint64_t value;

    if (!str_to_u64(text, &value) || value == 0 || value > 1024)
        return false;
    *out = (uint32_t)value;
    return true;
}

/* "4,12,37", or "none". */
static bool parse_faults(struct run_options *o, const char *text)
{
    o->listed_only = true;
    o->listed_count = 0;
    if (strcmp(text, "none") == 0)
        return true;
    while (o->listed_count < FAULTS_LISTED_MAX) {
        char number[16];
        size_t len = strcspn(text, ",");
        uint64_t value;
        if (len >= sizeof(number))
            return false;
        snprintf(number, sizeof(number), "%.*s", (int)len, text);
        if (!str_to_u64(number, &value) || value > UINT32_MAX)
            return false;
        o->listed[o->listed_count++] = (uint32_t)value;
        if (text[len] == 0)
            return true;
        text += len + 1;
    }
    return false;
}

static bool parse_story(struct run_options *o, const char *value)
{
    uint64_t number;

    if (!str_to_u64(value, &number) || number >= REGISTERS)
        return false;
    o->story = (uint32_t)number;
    return true;
}

static bool *flag_of(struct options *o, const char *word)
{
    const struct {
        const char *word;
        bool *flag;
    } flags[] = {
        {"--twice", &o->twice},         {"--trace", &o->run.trace},   {"--verbose", &o->run.trace},
        {"--mutants", &o->mutants},     {"--marks", &o->marks},       {"--shrink", &o->shrink},
        {"--self-test", &o->self_test}, {"--beyond", &o->run.beyond}, {"--table", &o->table},
        {"--tests", &o->tests},
    };

    for (size_t i = 0; i < COUNT_OF(flags); i++) {
        if (strcmp(word, flags[i].word) == 0)
            return flags[i].flag;
    }
    return NULL;
}

/* 2: took the value too; 1: took the word; 0: not understood. */
static int parse_option(struct options *o, const char *word, const char *value)
{
    bool *flag = flag_of(o, word);

    if (flag != NULL)
        return (*flag = true) ? 1 : 0;
    if (str_to_u64(word, &o->from))
        return 1;
    if (strcmp(word, "--from") == 0)
        return str_to_u64(value, &o->from) ? 2 : 0;
    if (strcmp(word, "--count") == 0)
        return str_to_u64(value, &o->count) && o->count <= 1000000 ? 2 : 0;
    if (strcmp(word, "--seconds") == 0)
        return str_to_u64(value, &o->run.seconds) ? 2 : 0;
    if (strcmp(word, "--jobs") == 0)
        return parse_u32(value, &o->jobs) ? 2 : 0;
    if (strcmp(word, "--mutant") == 0)
        return mutants_find(value, &o->run.mutant) ? 2 : 0;
    if (strcmp(word, "--regress") == 0)
        return (o->regress = value)[0] != 0 ? 2 : 0;
    if (strcmp(word, "--require-marks") == 0)
        return (o->require_marks = value)[0] != 0 ? 2 : 0;
    if (strcmp(word, "--set") == 0)
        return knobs_set(&o->run.knobs, value) ? 2 : 0;
    if (strcmp(word, "--faults") == 0)
        return parse_faults(&o->run, value) ? 2 : 0;
    if (strcmp(word, "--story") == 0)
        return parse_story(&o->run, value) ? 2 : 0;
    return 0;
}

static bool parse_options(int argc, char **argv, struct options *o)
{
    *o = (struct options){.from = 1, .jobs = 1};
    run_options_init(&o->run);
    for (int i = 1; i < argc;) {
        const char *value = i + 1 < argc ? argv[i + 1] : "";
        int taken = parse_option(o, argv[i], value);
        if (taken == 0) {
            fprintf(stderr, "run: not understood: %s %s\n", argv[i], value);
            return false;
        }
        i += taken;
    }
    if (o->count == 0 && o->regress == NULL)
        o->count = o->mutants || o->run.mutant != 0 ? MUTANT_SEEDS : 1;
    return true;
}

/* ---- One seed, closely ---- */

static int shrink(const struct options *o)
{
    struct shrunk *s = mem_zalloc(sizeof(*s));

    shrink_seed(&o->run, o->from, o->jobs, s);
    int result = s->fails ? 0 : 1;
    free(s);
    return result;
}

static void first_on_result(void *arg, const struct job_result *j)
{
    if (!j->run.held)
        *(struct run_result *)arg = j->run;
}

/* A seed that a mutant fails is found, a shorter list of its faults fails too, and the same each
 * time. */
static int self_test(struct options *o)
{
    struct run_result caught = {.held = true};
    struct shrunk *s = mem_zalloc(sizeof(*s));
    struct job job = {.options = &o->run, .from = 1, .count = MUTANT_SEEDS, .until_caught = true};

    /* It fails as soon as two OSDs serve, and the knob keeps the runs that hold from drawing endings. */
    check(mutants_find("no_lease_wait", &o->run.mutant) && knobs_set(&o->run.knobs, "core=0"));
    jobs_run(&job, 1, 1, first_on_result, &caught);
    if (!caught.held)
        shrink_seed(&o->run, caught.seed, o->jobs, s);
    struct run_result again = {.held = true};
    job = (struct job){.options = &s->options, .from = caught.seed, .count = 1};
    if (s->fails)
        jobs_run(&job, 1, 1, first_on_result, &again);
    bool ok =
        s->fails && s->options.listed_count < s->begun && !again.held && again.hash == s->last.hash;
    printf("{\"seed\": %llu, \"faults\": %u, \"left\": %u, \"seconds\": %llu, \"runs\": %u, "
           "\"ok\": %s}\n",
           (unsigned long long)caught.seed, s->begun, s->options.listed_count,
           (unsigned long long)s->options.seconds, s->runs, ok ? "true" : "false");
    free(s);
    return ok ? 0 : 1;
}

int main(int argc, char **argv)
{
    struct options o;

    if (!parse_options(argc, argv, &o))
        return 2;
    sqlite3_config(SQLITE_CONFIG_SINGLETHREAD); /* a world is one thread */
    sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 0);
    if (o.self_test)
        return self_test(&o);
    if (o.shrink)
        return shrink(&o);
    if (o.tests) {
        mutants_print_tests();
        return 0;
    }
    if (o.mutants)
        return mutants_run(&o.run, o.from, o.count, o.jobs, o.table);
    return campaign(&o);
}
