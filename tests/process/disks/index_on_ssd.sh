#!/bin/bash
# A disk keeps its index on a large log device. That is renamed, removed and added again, and finally truncated.
#
#   tests/process/disks/index_on_ssd.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need curl jq qemu-img

cli() { "$skerry" --admin "$dir/n1.sock" "$@"; }
port=$(free_port)
image=nbd://127.0.0.1:$port/v
start() {
    "$skerry" node --dir "$dir/n1" --admin "$dir/n1.sock" --nbd "127.0.0.1:$port" --nfs off --s3 off --http off \
        >>"$dir/n1.log" 2>&1 &
    node=$!
    pids+=("$node")
}
stop() { kill -KILL "$node"; wait "$node" 2>/dev/null || true; }
is_served() { cli -o json status | jq -e '.pgs.total > 0 and .pgs.whole == .pgs.total and .writable'; }
index_on_log() {
    curl -fsS --unix-socket "$dir/n1.sock" http://localhost/api/v1/metrics |
        jq -r '.[].metrics[]' | awk '/^skerry_osd_index_log_device_bytes{/ { print ($2 > 0 ? "yes" : "no") }' | has "$1"
}
serves() { # WHEN yes|no
    "$skerry" store verify "$dir/disk" >/dev/null || fail "store verify: $1"
    start
    until_true 60 is_served || fail "not served: $1"
    qemu-img compare -q -f raw -F raw "$dir/data" "$image" || fail "not what was written: $1"
    until_true 20 index_on_log "$2" || fail "the index is on the wrong device: $1"
    stop
}

"$skerry" init --dir "$dir/n1" --name one --replicas 1 --listen "127.0.0.1:$(free_port)" >/dev/null
start
until_true 20 cli config set disk.memory 256K || fail "no node"
fallocate -l 136M "$dir/log"
until_true 20 cli disk add "$dir/disk" --size 512M --log "$dir/log" || fail "disk add"
cli pool create p --replicas 1 --pgs 8 >/dev/null
cli image create v 64M --pool p >/dev/null
head -c 64M /dev/urandom >"$dir/data"
qemu-img convert -n -f raw -O raw "$dir/data" "$image"
until_true 30 index_on_log yes || fail "no page is on the log device"
refused 1 "stop the node" "$skerry" store rebuild "$dir/disk"
refused 1 "holds no Skerry store" "$skerry" store rebuild "$dir/data"
stop

mv "$dir/log" "$dir/renamed"
refused 1 "log device that is not there" "$skerry" store rebuild "$dir/disk"
"$skerry" store set-log "$dir/disk" "$dir/renamed" >/dev/null
serves "after renaming" yes

"$skerry" store set-log "$dir/disk" none | has "does not need" || fail "set-log none"
rm "$dir/renamed"
serves "without a log device" no

fallocate -l 136M "$dir/log"
"$skerry" store set-log "$dir/disk" "$dir/log" | has "store rebuild" || fail "set-log does not say how to move the index"
"$skerry" -o json store rebuild "$dir/disk" | jq -e '.index_bytes > 0 and .index_bytes_on_log == .index_bytes' >/dev/null ||
    fail "store rebuild has left pages on the disk"
serves "with a new log device" yes

truncate -s 128M "$dir/log"
refused 1 "smaller than it was" "$skerry" store set-log "$dir/disk" none
