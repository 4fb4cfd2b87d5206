#include "raft/seed.h"

#include <errno.h>

#include "base/check.h"
#include "raft/conf.h"
#include "raft/core.h"
#include "raft/snapshot.h"

static void seed_on_put(struct raft_snapshot_op *op)
{
    loop_stop(op->store->loop);
}

static int seed_put(struct loop *loop, const char *dir, struct raft_snapshot *snapshot)
{
    struct raft_snapshots store;
    struct raft_snapshot_op op = {.store = &store, .snapshot = snapshot, .done = seed_on_put};
    const int result = raft_snapshots_open(&store, loop, dir);

    if (result < 0)
        return result;
    raft_snapshot_put_start(&op);
    loop_run(loop);
    loop_halt(loop);
    raft_snapshots_close(&store);
    return op.result;
}

/* The first start drops the log of the bootstrap, since it ends before the snapshot. */
int raft_seed(struct loop *loop, const char *dir, uint32_t id, uint64_t index, struct slice state)
{
    struct raft_buffer buf = {(void *)(uintptr_t)state.base, state.len};
    struct raft_snapshot snapshot = {
        .index = index, .term = 1, .configuration_index = 1, .bufs = &buf, .n_bufs = 1};
    char address[RAFT_ADDRESS_SIZE];

    check(index > 1);
    int result = raft_core_bootstrap(loop, dir, id);
    if (result < 0)
        return result;
    raft_conf_address(id, address);
    raft_configuration_init(&snapshot.configuration);
    result = raft_configuration_add(&snapshot.configuration, id, address, RAFT_VOTER) == 0
                 ? seed_put(loop, dir, &snapshot)
                 : -ENOMEM;
    raft_configuration_close(&snapshot.configuration);
    return result;
}
