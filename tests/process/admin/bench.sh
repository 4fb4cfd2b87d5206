#!/bin/bash
# skerry bench: what it counts, what it finds when a block is not what was written, and what it refuses.
#
#   tests/process/admin/bench.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need curl jq qemu-io nbdcopy

demo_start --size 1G
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
bench() { "$skerry" bench --dir "$(of 1 dir)" -o json "$@"; }
cli image create b1 16M >/dev/null
cli image create b2 8M >/dev/null

# Every block is written, read again and right; the nodes took time for it, and so did we.
bench 'b*' --fill --verify --yes --cpu-of "$(node_pid "$(of 0 dir)"),$(node_pid "$(of 1 dir)")" >"$dir/fill.json" || fail "fill"
jq -e '.images == 2 and .operations == 24 and .write.operations == 24 and .errors == 0 and .verify.bad == 0 and
    .verify.checked == 6144 and .client_cpu_us > 0 and .processes_cpu_us > 0' "$dir/fill.json" >/dev/null ||
    { cat "$dir/fill.json" >&2; fail "what fill counted"; }
bench b1 --fill --size 4K --stride 128K --verify --yes >"$dir/stride.json" || fail "fill with gaps"
jq -e '.operations == 128 and .write.mb_per_s > 0' "$dir/stride.json" >/dev/null ||
    { cat "$dir/stride.json" >&2; fail "what a fill with gaps counted"; }
! bench b1 --stride 2K >"$dir/stride.err" || fail "operations that overlap were not refused"
grep -q 'at least --size' "$dir/stride.err" || fail "which stride will do was not said"
bench b1 b2 --pattern randrw --reads 30 --verify --yes --depth 16 --ops 3000 >"$dir/mixed.json" || fail "randrw"
jq -e '.operations == 3000 and .read.operations + .write.operations == 3000 and .read.operations > 500 and
    .write.operations > 1500 and .verify.bad == 0 and .verify.unstamped == 0 and
    .latency_us.median <= .latency_us.p99 and .latency_us.p99 <= .latency_us.max' "$dir/mixed.json" >/dev/null ||
    { cat "$dir/mixed.json" >&2; fail "what randrw counted"; }
bench b1 --pattern read --verify --ops 4096 >/dev/null || fail "reading what earlier runs wrote"

# A block in another's place is found, and named.
nbdcopy "$(of 0 nbd)/b1" "$dir/all"
dd "if=$dir/all" "of=$dir/block" bs=4k skip=3 count=1 status=none
qemu-io -f raw -c "write -s $dir/block 40k 4k" "$(of 0 nbd)/b1" >/dev/null
rc=0
bench b1 --pattern read --verify --ops 4096 >"$dir/bad.json" 2>"$dir/bad.txt" || rc=$?
[ $rc = 1 ] && [ "$(jq .verify.bad "$dir/bad.json")" -ge 1 ] || fail "a moved block was not found (exit $rc)"
grep -q "the block at byte 40960 holds another block's data" "$dir/bad.txt" || fail "the moved block was not named"

# As the writer, it takes the image from whoever has it.
epoch=$(cli -o json image show b2 | jq .epoch)
refused 6 "cuts off whoever writes to b2" "$skerry" bench b2 --as-writer --dir "$(of 0 dir)"
bench b2 --as-writer --verify --yes --time 1 | jq -e '.near_reads > 0 and .errors == 0 and .verify.bad == 0' >/dev/null || fail "--as-writer"
[ "$(cli -o json image show b2 | jq .epoch)" = $((epoch + 1)) ] || fail "--as-writer has not taken the pen"

bytes_served() {
    for i in 0 1 2; do curl -s "$(of $i metrics)" || true; done | awk '/^skerry_osd_operation_bytes_total/ { sum += $2 } END { printf "%d", sum }'
}
has_served() { [ "$(bytes_served)" -gt $((before + (1 << 20))) ]; }

# Whoever is fenced is told errors, and ends.
before=$(bytes_served)
"$skerry" bench --dir "$(of 1 dir)" -o json b2 --pattern randwrite --yes --time 30 >"$dir/fenced.json" &
pid=$!
pids+=($pid)
until_true 20 has_served || fail "the bench does not write"
cli image fence b2 >/dev/null || fail "fence"
rc=0
wait $pid || rc=$?
[ $rc = 1 ] && jq -e '.errors > 0 and .operations > 0 and .seconds < 20' "$dir/fenced.json" >/dev/null ||
    fail "a bench that was fenced ended with $rc"

# Interrupted, it says what it has so far.
before=$(bytes_served)
"$skerry" bench --dir "$(of 1 dir)" -o json b1 --time 30 >"$dir/cut.json" &
pid=$!
pids+=($pid)
until_true 20 has_served || fail "the bench does not read"
kill -TERM $pid
rc=0
wait $pid || rc=$?
[ $rc = 130 ] && jq -e '.interrupted and .operations > 0 and .seconds < 20' "$dir/cut.json" >/dev/null ||
    fail "a bench that was interrupted ended with $rc"

# So does one whose first reads get no answer.
cli pool create single --replicas 1 --pgs 8 >/dev/null
cli image create away 16M --pool single >/dev/null
kill -STOP "$(node_pid "$(of 2 dir)")"
"$skerry" bench --dir "$(of 1 dir)" away --time 30 >/dev/null 2>&1 &
pid=$!
pids+=($pid)
sleep 3
kill -TERM $pid
sleep 0.001
kill -TERM $pid 2>/dev/null || true # as timeout(1) does
rc=0
until_true 10 has_no_files $pid && wait $pid || rc=$?
kill -CONT "$(node_pid "$(of 2 dir)")"
[ $rc = 130 ] || fail "a bench that waited for its first reads ended with $rc"
until_true 60 is_whole 0 || fail "not whole after a pause"

refused 6 "overwrites" "$skerry" bench b1 --pattern write --dir "$(of 0 dir)"
last_tool() { cli meta dump | jq '[.client[] | select(.node == 0) | .id] | last'; }
before=$(last_tool)
refused 3 "no image other" "$skerry" bench other --dir "$(of 0 dir)"
[ "$(last_tool)" = "$before" ] || fail "a run that fails keeps its number"
refused 3 "there is no node in" "$skerry" bench b1 --dir "$dir"
refused 2 "multiple of 4096" "$skerry" bench b1 --verify --size 512 --dir "$(of 0 dir)"
cli image lock b1 10.9.9.9 >/dev/null
refused 6 "10.9.9.9 has image b1 for itself" "$skerry" bench b1 --fill --yes --dir "$(of 0 dir)"
refused 6 "10.9.9.9 has image b1 for itself" "$skerry" bench b1 --as-writer --yes --dir "$(of 0 dir)"
bench b1 --ops 10 >/dev/null || fail "a locked image cannot be read"
cli image unlock b1 >/dev/null
refused 3 "a snapshot cannot be benchmarked" "$skerry" bench b1@one --dir "$(of 0 dir)"
cli image create vast 1000P >/dev/null
refused 2 "too large for --verify" "$skerry" bench vast --pattern write --verify --yes --dir "$(of 0 dir)"

# Where nobody answers any more it ends all the same, and waits without using the processor.
node_kill 2
bench b1 --ops 500 >/dev/null || fail "two nodes do not serve"
refused 7 "no answer for 30 s" timeout 60 "$skerry" bench away --time 2 --dir "$(of 1 dir)" &
never_begins=$!
pids+=("$never_begins")
sleep 2
before=$(bytes_served)
timeout 60 "$skerry" bench --dir "$(of 1 dir)" -o json b1 --time 10 >"$dir/alone.json" &
pid=$!
pids+=($pid)
until_true 20 has_served || fail "the bench does not begin"
for i in 0 1; do node_kill $i; done
rc=0
wait $pid || rc=$?
[ $rc = 1 ] && jq -e '.unanswered == 1 and .client_cpu_us * .operations < 5e6' "$dir/alone.json" >/dev/null ||
    { cat "$dir/alone.json" >&2; fail "a bench that was left alone ended with $rc"; }
wait "$never_begins" || fail "a bench whose first reads get no answer does not end"
demo_stop
refused 7 "no node of the cluster answers" "$skerry" bench b1 --dir "$dir/demo/n1"
