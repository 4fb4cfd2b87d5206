#include "host/coding.h"

#include "osd/ec/code.h"

int coding_check(struct problem *p)
{
    if (code_is_sound())
        return 0;
    problem_set(p, PROBLEM_FAILED, "wrong_coding",
                "the library for erasure coding computes wrongly on this machine");
    problem_why(p, "ISA-L and plain code give different parity for the same data");
    problem_action(
        p, "install libisal2 again; if that does not help, test the processor and the memory");
    return -1;
}
