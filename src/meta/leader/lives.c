#include "meta/leader/lives.h"

#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mark.h"
#include "base/pool.h"
#include "meta/state/state.h"

void lives_init(struct lives *l)
{
    l->nodes = mem_zalloc((META_NODES_MAX + 1) * sizeof(*l->nodes));
}

void lives_deinit(struct lives *l)
{
    free(l->nodes);
}

/* The life before seems to go on. If this one still tries when a dead connection would be gone, it
 * does. */
static int judge_next(struct lives_node *n, const struct net_claim *claim, uint64_t now)
{
    if (n->next_life != claim->life || now - n->next_ns > LIVES_AGAIN_MS * NS_PER_MS)
        n->next_since_ns = now;
    n->next_life = claim->life;
    n->next_ns = now;
    return now - n->next_since_ns >= LIVES_PROOF_MS * NS_PER_MS ? -ESTALE : -EAGAIN;
}

int lives_judge(struct lives *l, const struct net_claim *claim, uint32_t starts,
                enum lives_sign sign, uint64_t now)
{
    struct lives_node *n = &l->nodes[claim->node];

    check(claim->node > 0 && claim->node <= META_NODES_MAX && claim->life != 0);
    if (claim->starts < starts || claim->starts < n->starts)
        return -ESTALE;
    if (claim->starts == n->starts && n->life != 0 && claim->life != n->life)
        return -ESTALE;
    bool is_next = claim->starts > n->starts && claim->starts > starts;
    if (is_next && sign != LIVES_SILENT) {
        MARK(node_seems_to_live_twice);
        return sign == LIVES_CONNECTED ? judge_next(n, claim, now) : -EAGAIN;
    }
    n->starts = claim->starts;
    n->life = claim->life;
    return 0;
}
