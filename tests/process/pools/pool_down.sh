#!/bin/bash
# Many clients wait for a pool that is down, with all the memory that they can get. Those of another pool go on.
#
#   tests/process/pools/pool_down.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq qemu-img

cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
load() { timeout "$1" qemu-img bench -q -f raw "${@:3}" "$(of 0 nbd)/$2" >/dev/null; } # SECONDS IMAGE OPTION...

demo_start --size 1G
cli pool create lone --replicas 1 --pgs 32 >/dev/null
# Images are dealt to a node's threads in turn, and it has four at most.
for i in 1 2 3 4; do cli image create "stuck$i" 16M --pool lone >/dev/null; done
for i in 1 2 3 4; do cli image create "well$i" 16M >/dev/null; done
until_true 60 is_whole 0 || fail "the pools are not whole"

node_kill 2
waiting=()
for i in 1 2 3 4; do
    for options in "-w -s 4k -S 128k" "-s 1M" "-s 1M" "-s 1M"; do
        # shellcheck disable=SC2086
        timeout 200 qemu-img bench -q -f raw -c 500 -d 16 $options "$(of 0 nbd)/stuck$i" >/dev/null &
        waiting+=($!)
    done
done
pids+=("${waiting[@]}")
sleep 3
for i in 1 2 3 4; do
    load 40 "well$i" -w -c 1200 -d 8 -s 16k || fail "writes to well$i wait for another pool"
    load 40 "well$i" -c 16 -s 1M || fail "reads of well$i wait for another pool"
done
kill -0 "${waiting[@]}" || fail "somebody does not wait for the pool that is down"

node_restart 2
for pid in "${waiting[@]}"; do wait "$pid" || fail "who has waited does not go on"; done
demo_stop
echo "a pool that is down stops no other"
