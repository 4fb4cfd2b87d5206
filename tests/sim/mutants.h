/*
 * Rules that are left out, one at a time (base/mutant.h): the seeds must
 * notice each of them. mutants.c has the list, with what makes seeds for narrow windows.
 */

#ifndef TESTS_SIM_MUTANTS_H
#define TESTS_SIM_MUTANTS_H

#include <stdbool.h>
#include <stdint.h>

struct run_options;

enum { MUTANT_SETS_MAX = 12 };

struct mutant_case {
    const char *name;
    const char *again; /* it is that mutant once more, in other seeds; NULL: it is its own */
    const char *rule;
    const char *without;              /* what becomes of it */
    uint64_t seed;                    /* one that has caught it, tried first; 0: none is known */
    const char *set[MUTANT_SETS_MAX]; /* of seeds made for it (knobs.h); none: ordinary ones */
    const char *program, *test;       /* of tests/unit: where no seed notices, this does */
};

uint32_t mutants_count(void); /* and 0, which is none */
const struct mutant_case *mutants_case(uint32_t mutant);
bool mutants_find(const char *name, uint32_t *out);

/* From here on, in this process. */
void mutants_leave_out(uint32_t mutant);

/* Those that a test of the one rule catches: mutant, program, test (by_rule.sh). */
void mutants_print_tests(void);

/* All of them that seeds catch, or the one that `o` names: `count` seeds each at most, from `from`
 * on. With `table` no seed is tried first, and the result is a table of how many each took. */
int mutants_run(const struct run_options *o, uint64_t from, uint64_t count, uint32_t processes,
                bool table);

#endif /* TESTS_SIM_MUTANTS_H */
