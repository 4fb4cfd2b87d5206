/* The contract of io/loop.h, held by the back end over io_uring, be it that it looks before it
 * sleeps or not. */

#include "tests/unit/io/io_contract_real.h"

int main(void)
{
    return real_contract_run(LOOP_URING, 0) + real_contract_run(LOOP_URING, 200000);
}
