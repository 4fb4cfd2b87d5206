# In a guest: fio writes and verifies on each queue of a disk, until that has grown. See ../vm_fio.sh.
# shellcheck shell=bash
set -eu
cp -n /x/lib/* /usr/lib/x86_64-linux-gnu/
disk=/dev/vdb
[ -d /sys/block/vdb/mq/1 ] || { echo "error: one queue" && exit 1; }

# Each block says where it belongs, and of which round it is: a write that is lost leaves that of the last one.
load() { # ROUND OPTION...
    /x/fio --name=load --thread --filename=$disk --ioengine=libaio --direct=1 --iodepth=32 --rw=randwrite --bs=64k \
        --numjobs=2 --cpus_allowed=0,1 --cpus_allowed_policy=split --size=16M --offset_increment=16M --clocksource=clock_gettime \
        --verify=pattern --verify_pattern="%o\"round$1\"" --verify_fatal=1 --output=/tmp/fio.out "${@:2}" || { cat /tmp/fio.out && exit 1; }
}
tell_waits() {
    local stat answers=0
    while sleep 1; do
        read -r -a stat </sys/block/vdb/stat
        [ $((stat[0] + stat[4])) != "$answers" ] || [ "${stat[8]}" = 0 ] || echo "requests wait: ${stat[8]}"
        answers=$((stat[0] + stat[4]))
    done
}
tell_waits &
watcher=$!
trap 'kill $watcher' EXIT
round=0
while [ "$(blockdev --getsize64 $disk)" = $((32 << 20)) ]; do
    load $((++round))
    echo "verified $round"
done
load grown --offset=32M
blkdiscard --zeroout --offset 31M --length 2M $disk
dd if=$disk bs=1M skip=31 count=2 iflag=direct status=none | cmp -n 2M - /dev/zero
if dmesg | grep 'I/O error'; then exit 1; fi
