/*
 * The rule by which accounts share a bounded resource: an account may take only part of what is
 * still free.
 *
 * A request that waits for a dead disk keeps what it holds, and nobody can tell in time which
 * requests those are. So each slot or byte is charged to an account (an image, a volume, a PG),
 * whose limit falls as the resource fills.
 *
 * The limit is 12 * free^2 / total. A lone account gets three quarters. Accounts that get stuck one
 * after another leave 11 %, 6 %, 4 %, and after n of them about 1 / (12 n). A limit in proportion to
 * what is free would leave exponentially little.
 */

#ifndef BASE_SHARE_H
#define BASE_SHARE_H

#include <stdbool.h>
#include <stdint.h>

/*
 * May an account that has `held` take `wanted` more, when all accounts together have `used` of
 * `total`? One that holds nothing may take whatever fits. Any unit will do.
 */
static inline bool share_allows(uint64_t held, uint64_t wanted, uint64_t used, uint64_t total)
{
    if (used + wanted <= total / 2)
        return true;
    if (used + wanted > total)
        return false;
    const double left = (double)(total - used - wanted);
    return held == 0 || (double)(held + wanted) * (double)total <= 12 * left * left;
}

#endif /* BASE_SHARE_H */
