#!/bin/bash
# libskerry: all that its header promises, and writes that go on while two nodes are killed, one after the other.
#
#   tests/process/attach/library.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq

demo_start --size 1G
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
cli image create disk 64M >/dev/null
cli snapshot create disk@before >/dev/null
library=$build/tests/process/library
unset UV_THREADPOOL_SIZE
"$library" all "$(of 0 dir)" disk
python3 "$(dirname "$0")/../common/no_io_uring.py" "$library" try "$(of 0 dir)" disk || [ $? = 77 ] || fail "without io_uring"

# Large reads on a node's host come through shared memory.
head -c 32M /dev/urandom >"$dir/random"
cli --dir "$(of 0 dir)" image import "$dir/random" random >/dev/null
cli --dir "$(of 0 dir)" image export random - | cmp - "$dir/random" || fail "large reads differ"
has_shared() { curl -sS "$(of 0 metrics)" | grep '^skerry_net_shared_memory_bytes_total.* [1-9]' >/dev/null; }
until_true 10 has_shared || fail "nothing went through shared memory"

# What an image allows this host: its rules, who has it, and how much may be done in a second.
# tries CODE: what opening the image and writing to it ends with.
tries() {
    local code=0
    "$library" try "$(of 0 dir)" shut || code=$?
    [ "$code" = "$1" ] || fail "a program got error $code, not $1"
}
cli image create shut 16M >/dev/null
cli image allow shut 10.9.9.9 >/dev/null
tries 13
"$skerry" --dir "$(of 0 dir)" map shut --foreground --socket "$dir/shut.sock" >"$dir/map.out" 2>&1 && fail "it is mapped all the same"
grep -q 'skerry image allow shut 127.0.0.1' "$dir/map.out" || { cat "$dir/map.out"; fail "nobody says why it is not mapped"; }
cli image allow shut 127.0.0.1 --read-only >/dev/null
tries 30
cli image allow shut 127.0.0.1 >/dev/null
tries 0
cli image lock shut 10.9.9.9 >/dev/null
tries 16
cli image unlock shut >/dev/null
cli image set shut --writers one --iops 200 >/dev/null
tries 0
cli -o json image show shut | jq -e '.host == null' >/dev/null || fail "a program does not give its image back"
"$library" leave "$(of 0 dir)" shut
cli -o json image show shut | jq -e '.host == null' >/dev/null || fail "skerry_close() does not give images back"
"$library" crowd "$(of 0 dir)" shut >"$dir/crowd" &
crowd=$!
pids+=("$crowd")
until_true 20 grep -q closed "$dir/crowd" || fail "threads cannot open an image together"
cli -o json image show shut | jq -e '.host == null' >/dev/null || fail "the last handle does not give the image back"
kill -KILL "$crowd"
before=$(date +%s%3N)
"$library" write "$(of 0 dir)" shut 300 >/dev/null
[ $(($(date +%s%3N) - before)) -ge 1300 ] || fail "300 writes at 200 a second took no time"

"$library" write "$(of 0 dir)" disk 2000000000 >"$dir/writes" &
writer=$!
pids+=("$writer")
is_listed() { "$skerry" --admin "$(of 2 admin)" -o json client list disk | jq -e 'length == 1 and .[0].writer' >/dev/null; }
for k in 0 1; do
    sleep 0.3
    node_kill $k
    sleep 1
    # Its host's node may be the dead one; what belongs to no node is known all the same.
    until_true 20 is_listed ||
        fail "who writes is not listed while node $k is down: $("$skerry" --admin "$(of 2 admin)" client list)"
    node_restart $k
    until_true 30 is_whole 2 || fail "not whole"
done
kill -USR1 "$writer" || fail "the writer has ended by itself"
wait "$writer" || fail "a write has failed"
cat "$dir/writes"
demo_stop
