#!/bin/bash
# A disk that is pulled out of a running node and put back, under load: its node serves it again by itself, and
# everything that was written is there. The device is one that can be taken away, in an emulated machine.
#
#   tests/process/disks/pulled.sh BUILD_DIR [OPERATIONS_OF_A_ROUND]
. "$(dirname "$0")/../lib.sh"
here=$(dirname "$0")
"$here/../guest.sh" --prepare || exit

mkdir -p "$dir/files/lib"
strip -o "$dir/files/skerry" "$skerry"
ldd "$skerry" | sed -n 's/.*=> \(\/[^ ]*\).*/\1/p' | xargs cp -L -t "$dir/files/lib"
cp -L /lib64/ld-linux-x86-64.so.2 "$dir/files/ld.so"
echo "${2:-1000}" >"$dir/files/ops"

cat >"$dir/script" <<'GUEST'
set -u
fail() { echo "FAILED: $*"; tail -n 30 /tmp/node.log; exit 1; }
until_true() {
    local end=$((SECONDS + $1))
    shift
    until "$@" >/dev/null 2>&1; do
        [ $SECONDS -lt $end ] || return 1
        sleep 0.2
    done
}
export SKERRY_ADMIN=/tmp/admin.sock
skerry() { /x/ld.so --library-path /x/lib /x/skerry "$@"; }

modprobe configfs
modprobe null_blk nr_devices=0 || fail "no device that can be taken away"
mountpoint -q /sys/kernel/config || mount -t configfs none /sys/kernel/config
disk=/sys/kernel/config/nullb/nullb0
mkdir $disk
echo 1 >$disk/memory_backed
echo 256 >$disk/size
put_back() { echo 1 >$disk/power; }
pull_out() { echo 0 >$disk/power; }
put_back

skerry init --dir /tmp/node --name one --replicas 1 >/dev/null || fail init
skerry node --dir /tmp/node --admin $SKERRY_ADMIN --nbd off --nfs off --s3 off --http off >/tmp/node.log 2>&1 &
until_true 60 skerry disk add /dev/nullb0 || fail "disk add"
skerry image create vol 16M >/dev/null || fail "image create"
skerry bench vol --fill --verify --yes --dir /tmp/node >/dev/null || fail "the image cannot be written"

state() { skerry osd list | grep -q "^osd.1 *one *$1 "; }
# Also if nobody uses it.
pull_out
until_true 30 state no || fail "an idle disk is gone, and nobody says so"
put_back
until_true 60 state yes || fail "an idle disk is back, and not served"

# The load is a number of operations, not a time: it waits for the disk, however slow this machine is.
ops=$(</x/ops) under_load=0
writes() { awk '{ print $5 }' /sys/block/nullb0/stat; }
has_writes() { [ "$(writes)" -ge "$1" ]; }
for round in 1 2 3; do
    before=$(writes)
    skerry bench vol --pattern randrw --verify --depth 4 --ops $ops --yes --dir /tmp/node >/tmp/bench.out 2>&1 &
    load=$!
    until_true 60 has_writes $((before + 50)) || fail "the load does not reach the disk"
    pull_out
    until_true 30 state no || fail "the disk is gone, and nobody says so"
    [ $round = 1 ] || sleep 5
    if kill -0 $load 2>/dev/null; then under_load=$((under_load + 1)); else ops=$((ops * 4)); fi
    put_back
    begin=$SECONDS
    until_true 60 state yes || fail "the disk is back, and not served"
    echo "round $round: served after $((SECONDS - begin)) s"
    wait $load || { cat /tmp/bench.out; fail "the load ended with an error"; }
    skerry bench vol --pattern read --size 128K --verify --ops 128 --dir /tmp/node >/tmp/bench.out || { cat /tmp/bench.out; fail "the data"; }
done
[ $under_load -gt 0 ] || fail "each load had ended before the disk was pulled"
echo "$under_load rounds under load"
GUEST
"$here/../guest.sh" --seconds 500 --tsc --files "$dir/files" "$dir/script" || fail "the guest ended with $?"
