#!/bin/bash
# Release 0.4 leaves a 2+1 pool blocked after a node-by-node shutdown with a dead disk. Beside its nodes the pool stays as it
# is and others are served. After the upgrade, the shard that had left counts.
#
#   tests/process/upgrade/shards.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
need jq qemu-io
release_select d7b88dc7
release_program

cli() { "$skerry" --admin "$(of 1 admin)" -o json "$@"; }
reads() { timeout "$2" qemu-io -r -f raw -c "read -P 1 0 2M" "$(of 1 nbd)/$1" >/dev/null 2>&1; } # IMAGE SECONDS

skerry=$old demo_start --size 256M
cli pool create coded --ec 2+1 --pgs 3 >/dev/null
for pool in default coded; do
    cli image create $pool 2M --pool $pool >/dev/null
    qemu-io -f raw -c "write -P 1 0 2M" "$(of 1 nbd)/$pool" >/dev/null
done
until_true 60 is_whole 0 || fail "the pools are not whole"
node_stop 0
reads coded 30 || fail "the pool does not go on without a node"
node_stop 1
node_stop 2
rm "$(disk_of 2)"

node_restart 0 "$old"
for node in 1 2; do node_restart $node "$skerry"; done
until_true 60 reads default 30 || fail "the replicated pool is not served beside an old node"
! reads coded 20 || fail "a shard that left counts before the upgrade is over"
node_stop 0
node_restart 0 "$skerry"
until_true 60 reads coded 60 || fail "the pool is not served after the upgrade"
demo_stop
echo "a shard that left under release 0.4 counts after the upgrade"
