#include "node/disks/coding.h"

#include "osd/ec/code.h"

int coding_check(struct problem *p)
{
    if (code_is_sound())
        return 0;
    problem_set(p, PROBLEM_FAILED, "wrong_coding",
                "the erasure coding library fails its self-test on this host");
    problem_why(p, "ISA-L and the reference code compute different parity for the same data");
    problem_action(p, "reinstall libisal2; if that does not help, test the CPU and RAM");
    return -1;
}
