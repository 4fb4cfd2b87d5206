#!/bin/bash
# Eight programs read large blocks from the disks of their own host, and all get them through shared memory.
#
#   tests/process/attach/local_readers.sh BUILD_DIR [PROGRAM]    PROGRAM: the readers' skerry, such as a release's
. "$(dirname "$0")/../lib.sh"
need jq curl

reader=${2:-$skerry}
demo_start --size 256M
node=(--dir "$(of 0 dir)" --admin "$(of 0 admin)" -o json)
head -c 16M /dev/urandom >"$dir/random"
"$skerry" "${node[@]}" image import "$dir/random" disk >/dev/null

readers=()
for k in $(seq 8); do
    "$reader" "${node[@]}" bench disk --size 128K --depth 4 --ops 1000 >"$dir/reader$k.json" &
    readers+=($!)
    pids+=($!)
done
for pid in "${readers[@]}"; do wait "$pid" || fail "a reader has failed"; done
warm_up=64 # reads of each reader that it does not count
bytes=$(($(cat "$dir"/reader*.json | jq -s "map(.operations + $warm_up) | add") << 17))

shared_percent() {
    for k in 0 1 2; do curl -sS "$(of $k metrics)"; done |
        awk -v bytes="$bytes" '/^skerry_net_shared_memory_bytes_total/ { sum += $NF } END { printf "%d", 100 * sum / bytes }'
}
is_mostly_shared() { [ "$(shared_percent)" -ge 80 ]; }
until_true 10 is_mostly_shared || fail "only $(shared_percent) % of the data came through shared memory"
echo "$(shared_percent) % of the data came through shared memory"
demo_stop
