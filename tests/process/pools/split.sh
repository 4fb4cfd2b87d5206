#!/bin/bash
# A pool whose disks become more gets more placement groups by itself, while clients write and a node
# dies: once, and only if the operator has not switched that off.
#
#   tests/process/pools/split.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq fio

demo_start --nodes 4 --size 512M
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
groups() { cli -o json pool show many | jq .pg_count; }
has_groups() { cli -o json pool show many | jq -e --argjson n "$1" '.pg_count == $n and .pgs_whole == $n'; }

# Two copies of 64 groups are 16 for each of eight disks, and that is enough.
cli pool create many --replicas 2 --pgs 64 >/dev/null
cli image create busy 128M --pool many >/dev/null
cli config set pool.groups_max off >/dev/null
fio_start_bursts "$(of 0 nbd)/busy" 60
for disk in 1 2 3 4 5; do
    node=$((disk % 4))
    "$skerry" --admin "$(of $node admin)" disk add "$dir/disk$disk" --size 256M >/dev/null || fail "disk add"
done
settled() { is_whole 0 && is_placed 0; }
until_true 60 settled || { cli status; fail "data does not move to the new disks"; }
sleep 12
[ "$(groups)" = 64 ] || fail "groups are split although that is off"

cli config unset pool.groups_max >/dev/null
begins() { [ "$(groups)" -gt 64 ]; }
# It takes ten seconds in which no disk leaves a group as too slow: on a busy machine, perhaps only when the load is over.
until_true 150 begins || { cli status; fail "a pool with few groups for its disks does not get more"; }
node_kill 3
sleep 1
node_restart 3
until_true 60 has_groups 128 || { cli status; cli pool show many; fail "the groups do not double"; }
fio_stop
wait "$fio_pid" || { cat "$dir/fio.out" >&2; fail "fio ended with an error while groups were split"; }
until_true 60 settled || { cli status; fail "not whole after the split"; }
[ "$(groups)" = 128 ] || fail "groups are split again"
jq -r '.jobs[0] | "64 groups became \($groups); \(.write.total_ios) writes, \(.read.total_ios) verified reads, \(.error) errors; longest write \(.write.clat_ns.max / 1e6 | floor) ms"' \
    --arg groups "$(groups)" "$dir/fio.json"
demo_stop
