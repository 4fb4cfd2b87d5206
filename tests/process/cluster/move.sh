#!/bin/bash
# A disk is added to one of three hosts: placement groups move to it until each disk has its share,
# no group ever has two copies on one host, the old copies go, and the data stays what it was, under
# load and with a node killed in the middle. Then the disk is moved to another host.
#
#   tests/process/cluster/move.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq fio qemu-img

demo_start --size 2G
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
cli image create kept 256M >/dev/null
cli image create busy 64M >/dev/null
head -c 256M /dev/urandom >"$dir/data"
qemu-img convert -n -f raw -O raw "$dir/data" "$(of 0 nbd)/kept"

(cd "$dir" && exec fio --name=verify --ioengine=nbd --uri="$(of 0 nbd)/busy" --rw=randwrite --bs=4k --iodepth=8 \
    --size=64M --time_based --runtime=25 --verify=crc32c --verify_backlog=256 --verify_fatal=1 --verify_state_save=0 \
    --thinktime=150ms --thinktime_blocks=64 --output-format=json --output="$dir/fio.json") >"$dir/fio.out" 2>&1 &
fio_pid=$!
pids+=("$fio_pid")
sleep 1
cli jobs pause recovery >/dev/null
"$skerry" --admin "$(of 1 admin)" disk add "$dir/extra" --size 2G >/dev/null || fail "disk add"
# About half of the groups move, with half of 2,048 objects and more.
knows_what_waits() {
    cli -o json jobs | jq -e '.[] | select(.kind == "recovery") |
        .percent < 70 and (.text | capture("(?<n>[0-9]+) objects").n | tonumber > 600)'
}
until_true 30 knows_what_waits || fail "jobs does not say how much is to move: $(cli jobs)"
cli jobs resume recovery >/dev/null

until_true 60 is_placed 0 || { cli meta dump | jq -c '.pg[0:4]'; fail "placement groups do not move to the new disk"; }
echo "moved after $SECONDS s"
node_kill 1
sleep 1
node_restart 1
until_true 60 is_whole 0 || fail "not whole after a node was killed"
rc=0
wait $fio_pid || rc=$?
[ $rc = 0 ] || { cat "$dir/fio.out" >&2; fail "fio ended with $rc"; }
until_true 60 is_placed 0 || fail "not placed in the end"

count() { cli -o json osd list | jq -r ".[] | select(.id == $1) | .pgs"; }
[ "$(count 4)" -ge 24 ] || { cli osd list; fail "the new disk of two on its host has $(count 4) of 64 groups"; }
[ "$(count 1) $(count 3)" = "64 64" ] || { cli osd list; fail "copies left the other hosts"; }
# Each host has every group once: the old copies of what moved are gone.
used() { "$skerry" --admin "$(of 1 admin)" -o json osd list | jq '[.[] | select(.id == 2 or .id == 4) | .used_bytes] | add'; }
gone() { [ "$(used)" -le $((340 << 20)) ]; }
until_true 60 gone || { "$skerry" --admin "$(of 1 admin)" osd list; fail "what moved away still takes room: $(used) bytes"; }
qemu-img compare -q -f raw -F raw "$dir/data" "$(of 2 nbd)/kept" || fail "other data after the move"
cli osd list

# Then that disk goes to another host, and its old one, which still names it, is started again.
node_kill 1
mv "$dir/extra" "$dir/moved"
cli disk add "$dir/moved" >/dev/null || fail "disk add of a disk of another node"
# As on shared storage, the old node still reaches it. A copy shows what that node alone writes.
cp --sparse=always "$dir/moved" "$dir/extra"
sum=$(sum_of "$dir/extra")
node_restart 1
until_true 30 test ! -L "$(of 1 dir)/osd/4" || fail "the old node does not forget the disk"
[ "$(sum_of "$dir/extra")" = "$sum" ] || fail "the old node wrote to a disk that has moved"
until_true 60 is_whole 0 || { cli status; fail "not whole after a disk went to another node"; }
until_true 60 is_placed 0 || fail "not placed after a disk went to another node"
[ "$(count 4)" -ge 24 ] || { cli osd list; fail "the disk that moved has $(count 4) of 64 groups"; }
timeout 60 qemu-img compare -q -f raw -F raw "$dir/data" "$(of 1 nbd)/kept" ||
    fail "the old node of a disk does not read what is there, or reads other data"
demo_stop
