# In the guest of host_risks.sh.
# shellcheck shell=bash disable=SC2317
set -u
fail() {
    echo "FAILED: $*"
    tail -n 20 /tmp/node.log
    dmesg | tail -n 20
    exit 1
}
eventually() {
    local end=$((SECONDS + 40))
    until "$@" >/tmp/out 2>&1; do
        [ $SECONDS -lt $end ] || fail "$*: $(</tmp/out)"
        sleep 1
    done
}

export SKERRY_ADMIN=/srv/admin.sock
program=(/x/ld.so --library-path /x/lib /x/skerry)
skerry() { "${program[@]}" "$@"; }
reports() { [[ $(skerry status) == *$1* ]]; }
is_silent_on() { skerry status >/tmp/status && ! grep "$1" /tmp/status; }
start() { # CAPABILITIES
    chown -hR nobody /srv
    setpriv --reuid nobody --inh-caps "$1" --ambient-caps "$1" "${program[@]}" node --dir /srv/node --admin $SKERRY_ADMIN \
        --nbd off --s3 off --http off --nfs 127.0.0.1:2049 --nvme 127.0.0.1:4420 >>/tmp/node.log 2>&1 &
    node=$!
    eventually skerry status
    echo "$SECONDS s: started with $1"
}
stop() { kill "$node" && wait "$node"; }
mount_nfs() { eventually mount -t nfs -o vers=3,tcp,nolock,port=2049,mountport=2049 127.0.0.1:/files /nfs; }

modprobe -a nvme-tcp loop dm_mod
mkdir -p /srv /nfs /nvme
{ mkfs.ext4 -q /dev/vdb && mount /dev/vdb /srv; } || fail "no drive"
truncate -s 128M /srv/log /tmp/ram
skerry init --dir /srv/node --name one --replicas 1 --listen 127.0.0.1:7400 >/dev/null || fail init
start +dac_override

# ---- A log device in RAM ----

dmsetup create --noudevsync ram --table "0 262144 linear $(losetup --find --show /tmp/ram) 0" || fail dmsetup
[[ $(skerry disk add /srv/disk --size 512M --log /dev/dm-0 2>&1) == *"is in memory"* ]] || fail "a log device in RAM is accepted"
eventually skerry disk add /srv/disk --size 512M --log /srv/log
stop
mv /srv/log /tmp/log && ln -s /tmp/log /srv/log
start +dac_override
eventually reports LOG_DEVICE_IN_RAM

# ---- Kernel clients beside a node without the capability ----

host=nqn.2014-08.org.example:guest
{ skerry volume create files && skerry export add files 127.0.0.1 --squash none && skerry image create vm 128M; } >/dev/null ||
    fail "no volume or image"
mount_nfs
eventually reports NODE_MAY_DEADLOCK
umount /nfs
eventually is_silent_on NODE_MAY_DEADLOCK
eval "$(skerry image attach vm $host --from 127.0.0.1 | grep -m 1 -o 'nvme connect .*')" || fail "nvme connect"
eventually reports NODE_MAY_DEADLOCK

# ---- The advice ----

disk=$(skerry status | grep -o '/[^ ]*/osd/[0-9]*') || fail "the advice names no disk"
stop
skerry store set-log "$disk" none >/dev/null || fail set-log
start +dac_override,+sys_resource
mount_nfs
{ mkfs.ext4 -q /dev/nvme0n1 && mount /dev/nvme0n1 /nvme; } || fail "no file system on the image"

PF_MEMALLOC_NOIO=0x80000 CAP_SYS_RESOURCE=24
while read -r -a stat; do
    ((stat[8] & PF_MEMALLOC_NOIO)) || fail "thread ${stat[1]} is no I/O flusher"
done < <(cat /proc/"$node"/task/*/stat)
while read -r _ permitted; do
    ((!(0x$permitted >> CAP_SYS_RESOURCE & 1))) || fail "a thread keeps the capability"
done < <(grep -h CapPrm /proc/"$node"/task/*/status)

# ---- Memory pressure ----

head -c 1M /dev/urandom >/tmp/chunk
chunks=()
for _ in {1..96}; do chunks+=(/tmp/chunk); done

# The node's first writes touch some 45 MiB of buffers. If dirty pages had taken that memory, the OOM killer would run.
for mount in nfs nvme; do
    { cat "${chunks[@]::32}" >/$mount/data && sync /$mount/data && rm /$mount/data; } || fail "a write failed"
done

# Without swap, the ballast cannot be reclaimed. Writers may dirty most of the rest.
mount -o remount,size=100% /tmp
echo 90 >/proc/sys/vm/dirty_ratio
echo 80 >/proc/sys/vm/dirty_background_ratio
fallocate -l "$(awk '/MemAvailable/ { print $2 - 100 * 1024 }' /proc/meminfo)K" /tmp/ballast || fail "no ballast"
writers=()
for mount in nfs nvme; do
    cat "${chunks[@]}" >/$mount/data && sync /$mount/data &
    writers+=($!)
done
for writer in "${writers[@]}"; do wait "$writer" || fail "a write failed"; done
reclaimed=$(awk '/^pgsteal_(kswapd|direct)/ { sum += $2 } END { print int(sum / 256) }' /proc/vmstat)
echo "$SECONDS s: written, while the kernel reclaimed $reclaimed MiB"
[ "$reclaimed" -ge 32 ] || fail "there was no memory pressure"
rm /tmp/ballast
echo 1 >/proc/sys/vm/drop_caches
for mount in nfs nvme; do cmp <(cat "${chunks[@]}") /$mount/data || fail "wrong data over $mount"; done
is_silent_on 'NODE_MAY_DEADLOCK\|LOG_DEVICE_IN_RAM' || fail "the advice does not work"
