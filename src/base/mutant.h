/*
 * Mutants: rules that can be left out, one at a time, to see that the tests notice. A rule is cited
 * where it is implemented, and has a name there, or a word for what happens without it:
 *
 *     if (epoch < pg->promised && RULE(fence))          the mutant `no_fence` has no such rule
 *     if (acked == count || MUTANT(ack_before_all))     this one does something else
 *
 * RULE() is `true` and MUTANT() `false`, and both cost nothing, except in the tests' own build of
 * these files (SKERRY_MARKS, as in base/mark.h). tests/sim/mutants.c lists the mutants, and says
 * which seeds, or which test of the one rule, catch them. Those named store_* are listed in
 * tests/unit/store/test_store_mutants.c. Several places may have the same one.
 */

#ifndef BASE_MUTANT_H
#define BASE_MUTANT_H

#include <stdbool.h>

#ifdef SKERRY_MARKS

#include <string.h>

struct mutant {
    const char *name;
    bool on;
};

#define MUTANT(what)                                                           \
    (__extension__({                                                           \
        static struct mutant mutant_##what = {#what, false};                   \
        static struct mutant *const mutant_at_##what                           \
            __attribute__((section("skerry_mutants"), used)) = &mutant_##what; \
        mutant_at_##what->on;                                                  \
    }))

/* Given by the linker: a pointer for each MUTANT() in the program. */
extern struct mutant *const __start_skerry_mutants[];
extern struct mutant *const __stop_skerry_mutants[];

/* Switches a mutant on or off in the whole process. Returns false if the program has no such one. */
static inline bool mutant_set(const char *name, bool on)
{
    bool found = false;

    for (struct mutant *const *m = __start_skerry_mutants; m != __stop_skerry_mutants; m++) {
        if (strcmp((*m)->name, name) == 0) {
            (*m)->on = on;
            found = true;
        }
    }
    return found;
}

#else

#define MUTANT(what) false

#endif

#define RULE(what) (!MUTANT(no_##what))

#endif /* BASE_MUTANT_H */
