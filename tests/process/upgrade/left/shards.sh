#!/bin/bash
# Release 0.4 leaves a 2+1 pool blocked after a node-by-node shutdown with a dead disk. The shard that had left counts.
# shellcheck source=tests/process/upgrade/left/common.sh
. "$(dirname "$0")/common.sh"
need qemu-io
release_start d7b88dc7 --size 256M
reads() { timeout 60 qemu-io -r -f raw -c "read -P 1 0 2M" "$(of 1 nbd)/$1" >/dev/null 2>&1; } # IMAGE

cli pool create coded --ec 2+1 --pgs 3 >/dev/null
for pool in default coded; do
    cli image create $pool 2M --pool $pool >/dev/null
    qemu-io -f raw -c "write -P 1 0 2M" "$(of 1 nbd)/$pool" >/dev/null
done
until_true 60 is_whole 0 || fail "the pools are not whole"
node_stop 0
reads coded || fail "the pool does not go on without a node"
node_stop 1
node_stop 2
rm "$(disk_of 2)"

upgrade_stopped
for pool in default coded; do until_true 60 reads $pool || fail "the pool $pool is not served after the upgrade"; done
