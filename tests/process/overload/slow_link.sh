#!/bin/bash
# All nodes and a client share 200 Mbit/s. The client wants far more in flight than that carries within a deadline, and a
# node gets its copies and shards back: all goes on, and nobody is taken for too slow.
#
#   tests/process/overload/slow_link.sh BUILD_DIR
if [ -z "${SKERRY_OWN_NETWORK:-}" ]; then
    unshare --net true 2>/dev/null || { echo "skipped: no network of its own"; exit 77; }
    SKERRY_OWN_NETWORK=1 exec unshare --net "$0" "$@"
fi
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq ip tc qemu-io

ip link set lo up mtu 9000
demo_start --size 1G
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
fill() { qemu-io -f raw -c "write -P $2 0 $3" "$(of 0 nbd)/$1" >/dev/null || fail "$1 cannot be written"; }
cli pool create coded --ec 2+1 >/dev/null
cli image create copies 128M >/dev/null
cli image create shards 64M --pool coded >/dev/null
fill copies 1 128M
node_kill 2
fill copies 2 32M
fill shards 2 64M
tc qdisc replace dev lo root tbf rate 200mbit burst 128k latency 50ms || skip "no tbf"
node_restart 2
until_true 90 is_whole 0 || { cli status; fail "the node does not get its data back"; }

for pattern in read write; do
    timeout 60 "$skerry" -o json bench copies --dir "$(of 0 dir)" --pattern $pattern --size 4M --depth 16 --ops 16 --yes >"$dir/bench.out" ||
        fail "${pattern}s do not end"
    is_whole 0 >/dev/null || fail "${pattern}s have cost a copy"
done
demo_stop
