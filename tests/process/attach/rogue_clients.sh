#!/bin/bash
# A client that is killed, is frozen, or fills its shared memory with random bytes harms no other, and leaves nothing behind.
#
#   tests/process/attach/rogue_clients.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq

demo_start --size 256M
node=(--dir "$(of 0 dir)" --admin "$(of 0 admin)")
nodes=()
for k in 0 1 2; do nodes+=("$(node_pid "$(of $k dir)")"); done
head -c 16M /dev/urandom >"$dir/random"
"$skerry" "${node[@]}" image import "$dir/random" disk >/dev/null

# rings PID...: prints the inode of each shared memory that these processes have mapped.
rings() { for pid; do awk '/memfd:skerry-rings/ { print $5 }' "/proc/$pid/maps"; done | sort; }
bells() { for pid in "${nodes[@]}"; do find "/proc/$pid/fd" -lname 'anon_inode:?event*' 2>/dev/null || true; done | wc -l; }
has_rings() { [ "$(rings "${nodes[@]}")" = "$1" ]; }
has_bells() { [ "$(bells)" = "$1" ]; }
until_true 10 has_rings "" || fail "the import has left shared memory"
bells_before=$(bells)

start_client() { # NAME
    "$build/tests/process/rogue_client" "$(of 0 dir)" disk >"$dir/$1.out" 2>"$dir/$1.log" &
    client=$!
    pids+=("$client")
    until_true 30 grep -q reading "$dir/$1.out" || fail "the $1 client does not read"
    own=$(rings "$client")
    [ -n "$own" ] || fail "the $1 client shares no memory"
}
others_work() { "$skerry" "${node[@]}" image export disk - | cmp - "$dir/random" || fail "another client cannot read: $1"; }
is_forgotten() { [ -z "$(comm -12 <(rings "${nodes[@]}") <(echo "$1"))" ]; }

start_client innocent
innocent=$client innocent_rings=$own

start_client killed
kill -KILL "$client"
until_true 2 is_forgotten "$own" || fail "the nodes keep the memory of a killed client"
others_work "after a kill"

start_client frozen
kill -STOP "$client"
others_work "while one is frozen"
until_true 10 is_forgotten "$own" || fail "the nodes keep the memory of a frozen client"
kill -CONT "$client"

kill -USR1 "$client"
others_work "while one writes random bytes"
until_true 30 grep -q recovered "$dir/frozen.out" || fail "the client does not recover"
grep -q 'corrupted the memory\|garbage came' "$dir"/demo/n*.log || fail "no node has seen the random bytes"

[ "$(comm -12 <(rings "$innocent") <(echo "$innocent_rings"))" = "$innocent_rings" ] || fail "another client has lost a connection"
kill -KILL "$client" "$innocent"
until_true 10 has_rings "" || fail "shared memory is left"
until_true 10 has_bells "$bells_before" || fail "the nodes have $(bells) bells instead of $bells_before"
others_work "at the end"
demo_stop
