#!/bin/bash
# At the moment when a demo prints `ready`, it is as redundant as its nodes allow.
#
#   tests/process/install/demo_ready.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq

for case in 1:1 2:1 3:3 5:5; do
    nodes=${case%:*} voters=${case#*:}
    mkfifo "$dir/out$nodes"
    "$skerry" demo --dir "$dir/demo$nodes" --nodes "$nodes" --size 256M >"$dir/out$nodes" &
    demo_pid=$!
    pids+=("$demo_pid")
    exec 3<"$dir/out$nodes"
    grep -qx ready <&3 || fail "a demo of $nodes does not become ready"
    "$skerry" --admin "$dir/demo$nodes/n1/admin.sock" -o json status >"$dir/status"
    jq -e ".health == \"ok\" and .raft.voters_up == $voters and .survives_another_failure == ($voters > 1)" "$dir/status" >/dev/null ||
        fail "a demo of $nodes is ready too early: $(jq -r .survives_another_failure_why "$dir/status")"
    demo_stop
done
echo ok
