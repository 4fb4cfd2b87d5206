#!/bin/bash
# Four clients each keep 128 small reads in flight to one disk that takes 8 ms for each. That is five seconds of work, more
# than a call may take: the disk must still spend its time on answers that somebody waits for.
#
#   tests/process/overload/deep_queue.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq nbdkit nbdfuse losetup
{ [ -w /dev/fuse ] && [ -w /dev/loop-control ]; } || skip "no /dev/fuse, or no loop devices"

mkdir "$dir/fuse"
nbdkit -f -U "$dir/nbd.sock" --filter=noparallel --filter=delay memory 256M rdelay=8ms &
server=$!
pull_disk() {
    [ -z "${disk:-}" ] || losetup --detach "$disk"
    until_true 20 umount "$dir/fuse"
    kill "$server"
}
at_end=(pull_disk)
disown
until_true 20 test -S "$dir/nbd.sock" || fail "no nbdkit"
nbdfuse -C 1 "$dir/fuse/disk" "nbd+unix:///?socket=$dir/nbd.sock" 2>/dev/null &
disown
until_true 20 test -f "$dir/fuse/disk" || fail "no nbdfuse"
disk=$(losetup --find --show --direct-io=on "$dir/fuse/disk") || skip "there is no loop device"

cli() { "$skerry" --dir "$dir/n1" "$@"; }
"$skerry" init --dir "$dir/n1" --replicas 1 --listen "127.0.0.1:$(free_port)" >/dev/null
"$skerry" node --dir "$dir/n1" --nbd off --nfs off --s3 off --http off >"$dir/n1.log" 2>&1 &
pids+=($!)
until_true 20 cli status || fail "no node"
cli disk add "$disk" --yes >/dev/null
until_true 20 cli image create v 32M || fail "no image"
cli bench v --fill --yes >/dev/null

readers=()
for i in 1 2 3 4; do
    timeout 60 "$skerry" --dir "$dir/n1" -o json bench v --depth 128 --ops 300 >"$dir/reader$i.out" &
    readers+=($!)
done
pids+=("${readers[@]}")
for reader in "${readers[@]}"; do wait "$reader" || fail "reads do not end"; done
jq -s -c 'map({iops, retries})' "$dir"/reader?.out
jq -s -e 'map(.retries) | add < 600' "$dir"/reader?.out >/dev/null || fail "the disk reads much in vain"
