# In the guest: runs the commands that faults.sh sends, and replies with the exit code and $answer.
# shellcheck shell=bash disable=SC2317
modprobe -a nvme-tcp xfs
mkdir -p /etc/nvme
cat /proc/sys/kernel/random/uuid >/etc/nvme/hostid
declare -A device=()

eventually() {
    local end=$((SECONDS + 120))
    until "$@"; do
        [ $SECONDS -lt $end ] || return 1
        sleep 0.3
    done
}

find_device() { # FILE_SYSTEM UUID
    local disk
    for disk in /sys/block/nvme*; do
        [ -b "/dev/${disk##*/}" ] && [ "$(<"$disk/uuid")" = "$2" ] && device[$1]=/dev/${disk##*/} && return
    done
}
format() { eventually find_device "$@" && "mkfs.$1" -q "${device[$1]}" && mkdir "/$1" && mount "${device[$1]}" "/$1"; }

all_paths_live() { [ "$(cat /sys/class/nvme/*/state | grep -cx live)" = 6 ]; }
active_nodes() {
    local path
    for path in /sys/class/nvme/*/nvme*; do
        [ "$(<"$path/ana_state")" = optimized ] && [[ $(<"$path/../address") =~ traddr=10.77.0.(.) ]] &&
            answer+=" ${BASH_REMATCH[1]}"
    done
    [ -n "$answer" ]
}

# fio tells a stale block from the current one only if it is not time-based, and has a single block size.
start_load() {
    fio --thread --ioengine=libaio --direct=1 --rw=randwrite --iodepth=8 --size=16M --loops=100000 --fsync=64 \
        --rate_iops=100 --verify=crc32c --verify_backlog=64 --verify_fatal=1 --verify_state_save=0 \
        --group_reporting --minimal --output=/tmp/fio \
        --name=ext4 --directory=/ext4 --bs=4k --name=xfs --directory=/xfs --bs=16k &
    fio=$!
    makes_progress
}
# Sets $reads. It is polled throughout a fault, so it starts no process.
count_reads() { # FILE_SYSTEM
    local name=${device[$1]##*/} stat count
    reads=0
    for stat in "/sys/block/${name%n1}"c*/stat; do read -r count _ <"$stat" && reads=$((reads + count)); done
}
has_read() { ! kill -0 "$fio" || { count_reads "$1"; [ $reads -ge "$2" ]; }; }
makes_progress() {
    local ext4 xfs
    count_reads ext4
    ext4=$((reads + 128))
    count_reads xfs
    xfs=$((reads + 128))
    eventually has_read ext4 $ext4 && eventually has_read xfs $xfs && kill -0 "$fio"
}
stop_load() {
    kill -INT "$fio" || return 1
    wait "$fio"
    answer=$(awk -F ';' '$1 == 3 && $5 == 0 && $6 > 0 {
        printf "%d KiB verified, longest request %d ms", $6, ($39 > $80 ? $39 : $80) / 1000 }' /tmp/fio)
    [ -n "$answer" ] || ! cat /tmp/fio
}

check_file_systems() {
    umount /ext4 /xfs && e2fsck -fn "${device[ext4]}" && xfs_repair -n "${device[xfs]}" && ! dmesg | grep 'I/O error'
}

exec 9<>/dev/host
echo ready >&9
while read -r command <&9; do
    echo "$SECONDS: $command"
    answer=""
    eval "$command" || ! dmesg | tail -n 40
    echo "$? $answer" >&9
done
