#!/bin/bash
# libskerry in its caller's loop: all that its header promises, a caller that stops running the loop until its
# connections and its session are gone, and writes through network loops while a node dies.
#
#   tests/process/attach/library_caller_loop.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq

demo_start --size 512M
node=$(of 0 dir)
cli() { "$skerry" --dir "$node" "$@"; }
says() { cli -o json "${@:2}" | jq -e "$1" >/dev/null; }
library=$build/tests/process/library
unset UV_THREADPOOL_SIZE
export LIBRARY_LOOP=caller
cli config set session.timeout 3s >/dev/null
cli image create disk 64M >/dev/null
cli snapshot create disk@before >/dev/null

"$library" all "$node" disk
python3 "$(dirname "$0")/../common/no_io_uring.py" "$library" try "$node" disk || [ $? = 77 ] || fail "without io_uring"
SKERRY_LOOPS=4 "$library" all "$node" disk || fail "with network loops"
SKERRY_DIR=$node "$build/tests/process/latency" disk | has '^[1-9][0-9]* us per read$' || fail "the example fails"

SKERRY_LOOPS=1 "$library" crowd "$node" disk >"$dir/crowd.out" &
program=$!
pids+=("$program")
until_true 20 grep -q closed "$dir/crowd.out" || fail "threads cannot open an image together"
! grep -qx skerry "/proc/$program/task/"*/comm || fail "the library has its thread"
kill -TERM "$program"

# check_stall IMAGE LOOPS
check_stall() {
    cli image create "$1" 16M >/dev/null
    cli image set "$1" --cache writeback >/dev/null
    { until_true 90 test -e "$dir/$1.go" && echo; } | SKERRY_LOOPS=$2 "$library" stall "$node" "$1" >"$dir/$1.out" &
    program=$!
    pids+=("$program")
    until_true 30 grep -q stalled "$dir/$1.out" || fail "the program does not get to its stall"
    until_true 30 says '.[0].state == "stranded"' client list "$1" || fail "its session does not expire: $(cli client list)"
    sleep 1 # the nodes' 3 s of silence have then passed too
    touch "$dir/$1.go"
    wait "$program" || fail "a program does not recover from a stall"
}
check_stall alone 1
check_stall lending 4

cli image create taken 16M >/dev/null
cli image set taken --cache writeback >/dev/null
"$library" overtaken "$node" taken || fail "a program is not told of the writes that its stall has lost"

SKERRY_LOOPS=4 "$library" write "$node" disk 2000000000 &
program=$!
pids+=("$program")
has_network_loop() { grep -q '^skerry.net' "/proc/$program/task/"*/comm; }
until_true 30 has_network_loop || fail "a busy program starts no network loop"
node_kill 1
until_true 30 says '.osds.up < .osds.total' status || fail "the node's death goes unnoticed"
kill -USR1 "$program" || fail "the writer has ended by itself"
wait "$program" || fail "a write has failed when a node died"
demo_stop
