#!/bin/bash
# The history of shutdown.sh, for idle replicated pools with each min_size. None loses data, and only those that may write to
# a single replica need the operator's consent.
#
#   tests/process/ec/shutdown_replicas.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq qemu-io

cli() { "$skerry" --admin "$(of "$1" admin)" "${@:2}"; } # NODE WORD...
reads() { timeout 30 qemu-io -r -f raw -c "read -P 1 0 2M" "$(of "${2:-0}" nbd)/$1" >/dev/null; } # IMAGE [NODE]
pools=(r2m1 r2m2 r3m1 r3m2 r3m3)

demo_start --size 256M
for pool in "${pools[@]}"; do
    cli 0 pool create "$pool" --replicas "${pool:1:1}" --min-size "${pool:3:1}" --pgs 6 >/dev/null 2>&1
    cli 0 image create "$pool" 2M --pool "$pool" >/dev/null
    qemu-io -f raw -c "write -P 1 0 2M" "$(of 0 nbd)/$pool" >/dev/null
done
until_true 60 is_whole 0 || fail "the pools are not whole"
dead=$(cli 0 -o json osd list | jq -r '.[] | select(.node == "n3") | .name')

node_stop 0
until_true 30 reads r2m1 1 || fail "a pool with min_size 1 does not go on without a node"
node_stop 1
node_stop 2
rm "$(disk_of 2)"
for node in 0 1 2; do node_restart $node; done

until_true 60 reads r3m2 || fail "the usual pool is not served"
refusal=$(cli 0 -o json osd remove "$dead" --lost 2>&1) && fail "the last in-sync replica is removed without a warning"
jq -e '.error.code == "needs_yes" and (.error.message | contains("r2m1"))' <<<"$refusal" >/dev/null ||
    fail "the warning does not name pool r2m1: $refusal"
cli 0 osd remove "$dead" --lost --yes >/dev/null
cli 2 disk add "$dir/new" --size 256M >/dev/null
until_true 90 is_whole 0 || fail "the pools are not rebuilt on a new disk"
for pool in "${pools[@]}"; do reads "$pool" || fail "pool $pool has lost data"; done
demo_stop
echo "replicated pools survive a dead disk after a shutdown"
