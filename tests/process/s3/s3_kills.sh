#!/bin/bash
# S3 while nodes die: clients change objects through one gateway, and go on at another one when they must. Killed are
# the node that owns the buckets' volume, the gateway that all of them use, and one that has only copies of their data.
#
#   tests/process/s3/s3_kills.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq python3

export PAUSE_SECONDS=0.2 PAUSE_AFTER=$dir/killed
demo_start --size 4G
key=$(jq -r .s3_key "$dir/demo/demo.json") secret=$(jq -r .s3_secret "$dir/demo/demo.json")
port() { of "$1" s3 | sed 's/.*://'; }
owner() { "$skerry" --admin "$(of "$1" admin)" -o json volume show s3 | jq -r '.owner[1:] | tonumber - 1'; } # its index

# killed VICTIM INDEX...: load through those gateways, and 3 s later the victim is killed; sets longest.
killed() {
    local victim=$1 other=$((($1 + 1) % 3)) pid rc=0 ports=() i
    shift
    for i in "$@"; do ports+=("$(port "$i")"); done
    rm -f "$PAUSE_AFTER"
    python3 -B "$(dirname "$0")/../common/s3_load.py" "$key" "$secret" load 8 "${ports[@]}" >"$dir/load.out" 2>&1 &
    pid=$!
    pids+=("$pid")
    sleep 3
    node_kill "$victim"
    touch "$PAUSE_AFTER"
    wait "$pid" || rc=$?
    [ $rc = 0 ] || { cat "$dir/load.out" >&2; fail "the load ended with $rc"; }
    jq -e '.longest_ms < 5000' "$dir/load.out" >/dev/null || fail "clients waited too long: $(cat "$dir/load.out")"
    "$skerry" --admin "$(of $other admin)" volume check s3 >"$dir/check.out" || fail "the volume is not whole"
    node_restart "$victim"
    until_true 60 is_whole $other || fail "not whole 60 s after node $victim came back"
    longest=$(jq -r '"\(.longest_ms) ms (\(.longest))"' "$dir/load.out")
}
lost_nobody() { jq -e '.repeated_calls == 0' "$dir/load.out" >/dev/null || fail "lost connections: $(cat "$dir/load.out")"; }

victim=$(owner 0)
killed "$victim" $(((victim + 1) % 3)) $(((victim + 2) % 3))
lost_nobody
[ "$(owner 0)" != "$victim" ] || fail "a dead node owns the volume"
without_owner=$longest

now=$(owner 0)
killed $(((now + 1) % 3)) $(((now + 1) % 3)) $(((now + 2) % 3)) "$now"
jq -e '.repeated_calls > 0' "$dir/load.out" >/dev/null || fail "nobody lost a connection: $(cat "$dir/load.out")"
without_gateway=$longest

now=$(owner 0)
killed $(((now + 2) % 3)) $(((now + 1) % 3)) "$now"
lost_nobody
demo_stop
echo "3 kills; longest call $without_owner without the volume's owner, $without_gateway without the gateway, $longest without a copy"
