/*
 * What a test program needs beside folders that were compiled with their mutants (base/mutant.h):
 * LEAVE_OUT=no_fence leaves that rule out from the beginning, ONLY=NAME runs this test alone. Who
 * asks for a rule that is not in the program is told so, by an end that is no test's.
 */

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/mark.h"
#include "base/mutant.h"

enum { EXIT_UNKNOWN = 99 };

void mark_hit(struct mark *m)
{
    m->count++;
}

void probe_hit(const char *point, const void *object)
{
    (void)point, (void)object;
}

__attribute__((constructor)) static void leave_out(void)
{
    const char *name = getenv("LEAVE_OUT");

    if (getenv("ONLY") != NULL)
        cmocka_set_test_filter(getenv("ONLY"));
    if (name != NULL && !mutant_set(name, true)) {
        fprintf(stderr, "%s is no rule of this program\n", name);
        _Exit(EXIT_UNKNOWN);
    }
}
