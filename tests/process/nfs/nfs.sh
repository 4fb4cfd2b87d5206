#!/bin/bash
# A volume over NFS while nodes die: real clients write through one node and read through another; then the node that
# owns the volume is killed under load, and the gateway that the clients use.
#
#   tests/process/nfs/nfs.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq python3 nfs-ls nfs-cp nfs-cat
load=$(dirname "$0")/../common/nfs_load.py

demo_start --size 2G
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
port() { of "$1" nfs.port; }
url() { echo "nfs://127.0.0.1/home/$2?nfsport=$(port "$1")&mountport=$(port "$1")"; } # INDEX PATH
run() { timeout 60 "$@"; }

cli volume create home >/dev/null
run nfs-ls "$(url 0 "")" >"$dir/ls.out" 2>&1 && fail "a volume without exports can be mounted"
grep -q ACCES "$dir/ls.out" || { cat "$dir/ls.out" >&2; fail "a volume without exports is not refused"; }
cli export add home 127.0.0.1 --squash none --any-port >/dev/null

# Files of odd sizes, in through node 0, out through the others.
for size in 0 1 4097 20000003; do
    head -c $size /dev/urandom >"$dir/$size"
    run nfs-cp "$dir/$size" "$(url 0 "file-$size")" >/dev/null || fail "nfs-cp of $size bytes"
    run nfs-cat "$(url 1 "file-$size")" | cmp - "$dir/$size" || fail "other data through another node: $size bytes"
done
run nfs-ls "$(url 2 "")" >"$dir/ls.out"
[ "$(awk '{ print $5, $6 }' "$dir/ls.out" | sort -n | xargs)" = "0 file-0 1 file-1 4097 file-4097 20000003 file-20000003" ] ||
    { cat "$dir/ls.out" >&2; fail "nfs-ls shows other files"; }

owner() { cli -o json volume show home | jq -r '.owner[1:] | tonumber - 1'; } # its index

# killed INDEX PORT...: load through those ports, and 3 s later that node is killed.
killed() {
    local victim=$1 pid rc=0
    shift
    python3 "$load" home 10 "$@" >"$dir/load.out" 2>&1 &
    pid=$!
    pids+=("$pid")
    sleep 3
    node_kill "$victim"
    wait "$pid" || rc=$?
    [ $rc = 0 ] || { cat "$dir/load.out" >&2; fail "the load ended with $rc"; }
    node_restart "$victim"
    until_true 60 is_whole $(((victim + 1) % 3)) || fail "not whole 60 s after node $victim came back"
}
stall() { jq -r .longest_ms "$dir/load.out"; }

victim=$(owner)
killed "$victim" "$(port $(((victim + 1) % 3)))" "$(port $(((victim + 2) % 3)))"
owner_ms=$(stall)
jq -e '.files > 100 and .repeated_calls == 0' "$dir/load.out" >/dev/null || fail "too little load, or lost connections: $(cat "$dir/load.out")"
[ "$(owner)" != "$victim" ] || fail "a dead node owns the volume"

victim=$((($(owner) + 1) % 3))
killed $victim "$(port $victim)" "$(port $(((victim + 1) % 3)))"
gateway_ms=$(stall)
jq -e '.files > 100 and .repeated_calls > 0' "$dir/load.out" >/dev/null || fail "nobody lost a connection: $(cat "$dir/load.out")"

# Both at once.
victim=$(owner)
killed "$victim" "$(port "$victim")" "$(port $(((victim + 1) % 3)))"
both_ms=$(stall)

run nfs-cat "$(url 2 file-20000003)" | cmp - "$dir/20000003" || fail "other data in the end"
for i in 0 1 2; do
    ! grep -a 'level=error' "$dir/demo/n$((i + 1)).log" || fail "node $i had errors"
done
demo_stop
echo "3 kills; longest call $owner_ms ms without the volume's owner, $gateway_ms ms without the gateway, $both_ms ms without either"
[ "$owner_ms" -lt 5000 ] && [ "$gateway_ms" -lt 5000 ] && [ "$both_ms" -lt 5000 ] || fail "clients waited too long"
