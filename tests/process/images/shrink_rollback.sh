#!/bin/bash
# What lies behind the new end of an image becomes zeros once a fence is through. That fence waits for a node that stands
# still, and meanwhile a rollback brings back what lay there.
#
#   tests/process/images/shrink_rollback.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq qemu-io

demo_start --size 256M
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
cli image create vm 16M >/dev/null
qemu-io -f raw -c "write -P 9 0 16M" "$(of 0 nbd)/vm" >/dev/null || fail "write"
cli snapshot create vm@large >/dev/null

for late in 1 2; do # one of them is not who makes the zeros
    until_true 60 is_whole 0 || fail "not whole"
    pid=$(node_pid "$(of $late dir)")
    kill -STOP "$pid"
    cli image resize vm 1M --shrink >/dev/null || { kill -CONT "$pid"; fail "the image does not shrink"; }
    sleep 0.55
    cli snapshot rollback vm@large --yes >/dev/null &
    rollback=$!
    sleep 0.3
    kill -CONT "$pid"
    wait "$rollback" || fail "the rollback"
    sleep 1.5
    qemu-io -r -f raw -c "read -P 9 0 16M" "$(of 0 nbd)/vm" >"$dir/io.out" || fail "what the rollback has brought back is gone"
done
demo_stop
