#!/bin/bash
# A disk of class hdd joins what small writes have scattered, while its node is killed. The data stays what it was.
#
#   tests/process/disks/defrag.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq curl fio qemu-img

cli() { "$skerry" --admin "$dir/n.sock" "$@"; }
nbd=127.0.0.1:$(free_port) http=127.0.0.1:$(free_port)
start() {
    "$skerry" node --dir "$dir/n" --admin "$dir/n.sock" --nbd "$nbd" --nfs off --s3 off --http "$http" >>"$dir/n.log" 2>&1 &
    node=$!
    pids+=("$node")
}
is_served() { cli -o json status | jq -e .writable; }
metric() { curl -sS "http://$http/metrics" | awk "/^skerry_osd_$1{/ { print \$2 }"; }
has_moved() { [ "$(metric defragmented_bytes_total)" -gt 0 ]; }
has_ended() { has_moved && [ "$(metric defragmenting)" = 0 ]; }

"$skerry" init --dir "$dir/n" --name one --replicas 1 --listen "127.0.0.1:$(free_port)" >/dev/null
start
fallocate -l 512M "$dir/disk"
until_true 20 cli disk add "$dir/disk" || fail "disk add"
cli osd set osd.1 --class hdd >/dev/null
until_true 60 is_served || fail "not served"
cli image create v 96M >/dev/null
fio --name=scatter --ioengine=nbd --uri="nbd://$nbd/v" --rw=randwrite --bs=4k --iodepth=64 --size=96M --refill_buffers >"$dir/fio.out"
qemu-img convert -f raw -O raw "nbd://$nbd/v" "$dir/data"

# A reader keeps it to its share, so that it is not done before the kill.
fio --name=read --thread --ioengine=nbd --uri="nbd://$nbd/v" --rw=randread --size=96M --rate_iops=20 --time_based --runtime=100 >/dev/null 2>&1 &
pids+=($!)
cli config set disk.defrag 1% >/dev/null
until_true 90 has_moved || fail "nothing is moved"
kill -KILL "$node"
wait "$node" 2>/dev/null || true
start
until_true 60 is_served || fail "not served after the kill"
cli config set disk.defrag 100% >/dev/null
until_true 200 has_ended || fail "it does not end: $(metric defragmented_bytes_total) bytes"
grep -q "has defragmented" "$dir/n.log" || fail "the log does not say it"
qemu-img compare -q -f raw -F raw "$dir/data" "nbd://$nbd/v" || fail "other data than before"
echo "$(($(metric defragmented_bytes_total) >> 20)) MiB were moved after the kill"
kill "$node"
wait "$node"
"$skerry" store check "$dir/disk" >"$dir/check.out" || fail "the disk is not sound"
