#!/bin/bash
# All disks of a node share one loop. One of them is a file on a mount that hangs, with hundreds of transfers out. The others
# keep serving, and disks are added and removed beside it. The hung one returns with its data.
#
#   tests/process/disks/shared_loop.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
[ -w /dev/fuse ] || skip "there is no /dev/fuse"
need jq nbdkit nbdfuse curl
/usr/bin/python3 -c "import nbd" || skip "no python3-libnbd"

nbd=127.0.0.1:$(free_port) http=127.0.0.1:$(free_port)
cli() { timeout 30 "$skerry" --admin "$dir/admin.sock" "$@"; }
says() { cli -o json status | jq -e "$1"; }
threads() { cat "/proc/$node"/task/*/comm | grep "$1" | sort | xargs; }
start() {
    SKERRY_DISK_LOOPS=$1 "$skerry" node --dir "$dir/node" --admin "$dir/admin.sock" --nbd "$nbd" --http "$http" --nfs off --s3 off \
        >"$dir/node.log" 2>&1 &
    node=$!
    pids+=("$node")
    until_true 20 says '.raft.leader != 0' || fail "the node does not start"
}
stop() {
    kill -TERM "$node"
    wait "$node" || fail "the node ended with $?"
    grep -q '"stopped"' "$dir/node.log" || fail "the node does not stop in order"
}
client() { /usr/bin/python3 -B "$(dirname "$0")/shared_loop.py" "$1" "nbd://$nbd/$2" "${@:3}"; }
is_open() { find "/proc/$node/fd" -lname "$1" | has .; }
is_closed() { ! is_open "$1"; }

"$skerry" init --dir "$dir/node" --name one --replicas 1 --listen "127.0.0.1:$(free_port)" >/dev/null
start 1
cli disk add "$dir/sound" --size 256M >/dev/null
mkdir "$dir/mount"
cli disk add "$dir/mount/disk" --size 128M >/dev/null
osd=0
for name in sound hung; do
    cli osd set "osd.$((++osd))" --tag "$name" >/dev/null
    cli pool create "$name" --replicas 1 --pgs 4 --tag "$name" >/dev/null
    cli image create "$name" 64M --pool "$name" >/dev/null
done
stop

mv "$dir/mount/disk" "$dir/image" # reserving space through the mount would take long
nbdfuse "$dir/mount/disk" --command nbdkit -s --exit-with-parent file "$dir/image" 2>/dev/null &
server=$!
pids+=("$server") mounts+=("$dir/mount")
until_true 20 test -f "$dir/mount/disk" || skip "nbdfuse cannot mount"
go_on() { kill -CONT "$server"; }
start 1
until_true 60 says '.pgs.whole == .pgs.total and .osds.up == 2' || fail "the pools do not come up: $(cli status)"
[ "$(threads '^disks\.')" = disks.0 ] || fail "the disks have these loops: $(threads '^disks\.')"

echo "a disk hangs beside a busy one"
client flood hung "$server" "$dir/hangs" &
flood=$!
pids+=("$flood")
until_true 60 test -e "$dir/hangs" || fail "the flood does not begin"
client steady sound 8 || { go_on; fail "the neighbour of a hung disk is held up"; }
until_true 20 says '.osds.up == 1' || { go_on; fail "the hung disk stays up"; }

echo "a disk comes and goes beside both"
client steady sound 4 &
steady=$!
pids+=("$steady")
cli disk add "$dir/third" --size 128M >/dev/null || { go_on; fail "disk add"; }
curl -sf "http://$http/metrics" >"$dir/metrics"
wait "$steady" || { go_on; fail "adding a disk holds up its neighbour"; }
go_on
wait "$flood" || fail "the writes to the hung disk"
[ "$(grep -c '^skerry_osd_loop_info{osd="[123]",loop="osd.1"} 1' "$dir/metrics")" = 3 ] || fail "the metrics do not name each disk's loop"
grep -qx 'skerry_disk_loop_saturated{loop="osd.1"} 0' "$dir/metrics" || fail "the metrics lack the loop"
[ -z "$(grep -v '^#' "$dir/metrics" | cut -d ' ' -f 1 | sort | uniq -d)" ] || fail "a series appears twice"

client steady sound 4 &
steady=$!
pids+=("$steady")
cli osd drain osd.3 >/dev/null
until_true 60 cli osd remove osd.3 || fail "osd remove"
until_true 20 is_closed "$dir/third" || fail "the removed disk stays open"
wait "$steady" || fail "removing a disk holds up its neighbour"
cli disk add "$dir/third" --yes >/dev/null || fail "the removed disk cannot be added again"
[ "$(threads '^disk')" = disks.0 ] || fail "threads are left: $(threads '^disk')"
stop

echo "a restart with a loop for each"
start per-disk
until_true 30 says '.osds.up == 3' || fail "the disks do not come up: $(cli status)"
[ "$(threads '^disks\.')" = "disks.0 disks.1 disks.2" ] || fail "the disks have these loops: $(threads '^disks\.')"
has_label_for_each() { [ "$(curl -sf "http://$http/metrics" | grep -c '^skerry_loop_cpu_seconds_total{loop="osd\.[0-9]*"}')" = 3 ]; }
until_true 10 has_label_for_each || fail "the loops are not labelled by their disks"
client verify hung || fail "the data of the hung disk"
stop
