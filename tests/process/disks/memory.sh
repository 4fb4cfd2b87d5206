#!/bin/bash
# With disk.memory at 32M, four times the objects take at most 1.3 times a node's memory, also after a crash.
#
#   tests/process/disks/memory.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need curl jq qemu-io

image_objects=40960
image_size=$((image_objects * 4096))
nbd=127.0.0.1:$(free_port)

cli() { "$skerry" --admin "$dir/n.sock" "$@"; }
disk() { cli -o json osd list | jq -r ".[0] | $1"; }
is_served() { cli -o json status | jq -e .writable; }
start() {
    "$skerry" node --dir "$dir/n" --admin "$dir/n.sock" --nbd "$nbd" --nfs off --s3 off --http off >>"$dir/n.log" 2>&1 &
    node=$!
    pids+=("$node")
}
peak_kib() { awk '/^VmHWM:/ { print $2 }' "/proc/$node/status"; }
io() { # IMAGE COMMAND: in small pieces, so that buffers do not hide the index
    seq -f "$2 -q %.0f 1M" 0 $((1 << 20)) $((image_size - 1)) | qemu-io -f raw "nbd://$nbd/$1" >"$dir/io.out" ||
        fail "$2 fails on $1"
}
# Zeros over a parent's data are objects that take no space.
add_clones() { # FIRST LAST
    for i in $(seq "$1" "$2"); do
        cli image clone base@s "clone$i" >/dev/null
        io "clone$i" "write -z -u"
    done
    io base "read -P 7"
    [ "$(disk .objects)" = $((($2 + 1) * image_objects)) ] || fail "it has $(disk .objects) objects"
}
check_peak() { # WHEN
    echo "$1: $(peak_kib) KiB, $(disk '{objects, index} | tojson')"
    [ "$(peak_kib)" -le $((first_kib * 13 / 10)) ] || fail "over 1.3 times $first_kib KiB"
}

"$skerry" init --dir "$dir/n" --name one --replicas 1 --listen "127.0.0.1:$(free_port)" >/dev/null
start
until_true 20 cli config set disk.memory 32M || fail "the setting is refused"
truncate -s 64G "$dir/disk"
curl -fsS --unix-socket "$dir/n.sock" --json "{\"path\": \"$dir/disk\", \"sparse\": true}" http://localhost/api/v1/disks >/dev/null
cli pool create small --replicas 1 --object-size 4K --pgs 16 >/dev/null
until_true 60 is_served || fail "not served"
[ "$(disk .format)" = paged ] || fail "a new disk has the format $(disk .format)"
cli image create base $image_size --pool small >/dev/null
io base "write -P 7"
cli snapshot create base@s >/dev/null

add_clones 1 4
first_kib=$(peak_kib)
check_peak "at first"
add_clones 5 19
check_peak "with four times the objects"
[ "$(disk .index.misses)" -gt 0 ] || fail "no look-up has missed"

kill -KILL "$node"
wait "$node" 2>/dev/null || true
start
until_true 60 is_served || fail "not served after the kill"
io clone10 "read -P 0"
check_peak "after a crash"
