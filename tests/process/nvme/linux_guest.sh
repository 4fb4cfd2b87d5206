# In the guest of linux.sh.
# shellcheck shell=bash disable=SC1091,SC2154,SC2317
. /x/settings
failures=0 device=/dev/nvme0n1
trap 'echo "FAILED: line $LINENO: $BASH_COMMAND"; failures=1' ERR
modprobe nvme-tcp
echo 15 >/sys/module/nvme_core/parameters/io_timeout
mkdir -p /etc/nvme
echo "$host" >/etc/nvme/hostnqn
cat /proc/sys/kernel/random/uuid >/etc/nvme/hostid

eventually() {
    local end=$((SECONDS + 30))
    until "$@"; do
        [ $SECONDS -lt $end ] || return 1
        sleep 0.2
    done
}
connect() { nvme connect -t tcp -a 10.0.2.2 -s "${ports[$1]}" -n "$2" -Q 128 -l -1 "${@:3}"; }
holds() { [ "$(cat "${@:2}" | xargs)" = "$1" ]; }
paths_are() { holds "$1" /sys/class/nvme/*/nvme0c*/ana_state; }
reads_as() { dd if=$device bs=4M count=1 iflag=direct status=none | cmp -n 4M - "$1"; }
round_trip() { head -c 4M /dev/urandom >data && dd if=data of=$device bs=4M oflag=direct status=none && reads_as data; }

connect 2 "$disk"
connect 1 "$disk" --hdr-digest --data-digest
connect 0 "$disk"
eventually paths_are "optimized inaccessible inaccessible"
holds "${disk##*:}" /sys/block/nvme0n1/uuid
holds "512 4096" /sys/block/nvme0n1/queue/{logical,physical}_block_size
[ "$(nvme discover -t tcp -a 10.0.2.2 -s "${ports[0]}" | grep -c "subnqn: *$disk")" = 3 ]
round_trip
blkdiscard -f -z -l 2M $device
blkdiscard -f -o 2M $device
reads_as /dev/zero
nvme flush $device
nvme smart-log /dev/nvme0 | grep 'host_write_commands.*[1-9]'

echo resize disk 128M >/dev/host
eventually holds 262144 /sys/block/nvme0n1/size

# Sent all at once, this would outlast the I/O timeout.
echo set disk --bandwidth 768K >/dev/host
eventually holds 64 /sys/block/nvme0c0n1/queue/chunk_sectors
dd if=/dev/zero of=$device bs=1M count=18 conv=fsync
echo set disk --bandwidth none >/dev/host
eventually holds 8192 /sys/block/nvme0c0n1/queue/chunk_sectors
holds 64 /sys/block/nvme0n1/queue/chunk_sectors # the multipath device keeps the smallest, as the manual says

connect 0 "$snapshot"
eventually test -b /dev/nvme3n1
holds 1 /sys/block/nvme3n1/ro

nvme disconnect -d nvme2
round_trip
echo kill >/dev/host
eventually holds connecting /sys/class/nvme/nvme0/state
reads_as data
round_trip
nvme reset /dev/nvme1
round_trip

# The shortest queue that is ever offered.
echo set disk --iops 1 --bandwidth 2M >/dev/host
eventually holds 4096 /sys/block/nvme0c1n1/queue/chunk_sectors
nvme disconnect-all
connect 0 "$disk"
holds 3 /sys/class/nvme/nvme0/sqsize
eventually test -b $device
reads_as data
nvme disconnect-all

dmesg | grep -i nvme
# A keep-alive may have been on its way to the node that was killed.
[ "$(dmesg | sed '/nvme0: starting error recovery/,/nvme0: Reconnecting/{/nvme0: .*\(queue 0\|QID 0\)/d}' |
    grep -cE 'I/O error|WARNING|nvme.*timeout')" = 0 ]
exit $failures
