#include "tests/sim/faults/atlas.h"

static const unsigned takes[FAULT_KINDS] = {
    [FAULT_CRASH] = TAKES_PROCESS,
    [FAULT_POWER] = TAKES_PROCESS,
    [FAULT_ALL] = TAKES_PROCESS,
    [FAULT_AGAIN] = TAKES_PROCESS,
    [FAULT_CUT] = TAKES_TIME,
    [FAULT_PAUSE] = TAKES_TIME,
    [FAULT_SLOW_NET] = TAKES_TIME,
    [FAULT_SLOW_DISK] = TAKES_TIME,
    [FAULT_SWITCH] = TAKES_TIME,
    [FAULT_DEPOSE] = TAKES_TIME,
    [FAULT_ROT] = TAKES_BLOCK,
    [FAULT_READ] = TAKES_TIME,
    [FAULT_MOVE] = TAKES_TIME,
    [FAULT_STUCK] = TAKES_TIME,
    [FAULT_LIE] = TAKES_WRITE,
    [FAULT_CLOCK] = TAKES_TIME,
    [FAULT_LEADER] = TAKES_PROCESS,
    [FAULT_UNDO] = TAKES_TAIL | TAKES_PROCESS,
    [FAULT_BACK] = TAKES_TIME,
    [FAULT_DISK] = TAKES_DISK,
    [FAULT_BLANK] = TAKES_DISK | TAKES_PROCESS,
    [FAULT_RAFT_DISK] = TAKES_PROCESS,
    [FAULT_TRIGGERED] = TAKES_PROCESS,
    [FAULT_FULL] = TAKES_TIME,
    [FAULT_HOLD] = TAKES_TIME,
    [FAULT_LOG] = TAKES_LOG | TAKES_PROCESS,
    [FAULT_WIPE] = TAKES_LOG | TAKES_PROCESS,
    [FAULT_ROOM] = TAKES_PROCESS,
    [FAULT_LINK] = TAKES_TIME,
    [FAULT_SITE] = TAKES_PROCESS,
    [FAULT_GAP] = TAKES_DISK | TAKES_PROCESS,
};

bool atlas_takes_data(enum fault_kind kind)
{
    return (takes[kind] & (TAKES_BLOCK | TAKES_WRITE | TAKES_TAIL | TAKES_DISK)) != 0;
}

bool atlas_is_frail(const struct run *r, uint32_t node)
{
    return sim_now(r->sim) < r->frail_ns && node == r->liar % CLUSTER_NODES;
}

/* A copy is lost, or is about to be, or has lost its end, or a device may lie. */
static bool copy_is_away(const struct run *r)
{
    for (uint32_t k = 0; k < CLUSTER_OSDS; k++) {
        if (faults_disk_is_lost(r, k) || r->next_disk[k] != DISK_STAYS)
            return true;
    }
    return r->put_back || r->lie_ns != 0 || r->frail_ns > sim_now(r->sim);
}

bool atlas_log_is_away(const struct run *r)
{
    for (uint32_t k = 0; k < CLUSTER_NODES; k++) {
        if (r->log_is_bad[k])
            return true;
    }
    return r->wiped;
}

bool atlas_allows(const struct run *r, enum fault_kind kind)
{
    unsigned what = takes[kind];

    if ((what & TAKES_BLOCK) != 0)
        return r->lie_ns == 0;
    if ((what & TAKES_LOG) != 0)
        return !atlas_log_is_away(r);
    return (what & (TAKES_WRITE | TAKES_TAIL | TAKES_DISK)) == 0 || !copy_is_away(r);
}
