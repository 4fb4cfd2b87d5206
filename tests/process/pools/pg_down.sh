#!/bin/bash
# One placement group is down, and thousands of requests wait for it. Connections that do not need it keep their queue depth.
# bench/cluster/dead_pool.py measures rates.
#
#   tests/process/pools/pg_down.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq qemu-img
/usr/bin/python3 -c "import nbd" || skip "no python3-libnbd"

cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }

demo_start --size 1G
cli pool create lone --replicas 1 --pgs 3 >/dev/null
for i in 0 1 2 3 4; do cli image create "image$i" 12M --pool lone --writers many >/dev/null; done
# With a node down, the groups of this pool keep their primaries but complete no write.
cli pool create strict --replicas 3 --min-size 3 --pgs 3 >/dev/null
cli image create strict 64M --pool strict --writers many >/dev/null
until_true 60 is_whole 0 || fail "the pools are not whole"

/usr/bin/python3 -B "$(dirname "$0")/pg_down.py" "$(of 0 nbd)" "$(of 0 metrics)" \
    "$(node_pid "$(of 2 dir)")" "$(node_pid "$(of 1 dir)")" "$dir/measured" &
clients=$!
pids+=("$clients")
until_true 200 test -e "$dir/measured" || fail "the clients do not finish"
node_restart 2
wait "$clients" || fail "requests wait for a group that they do not need"
demo_stop
