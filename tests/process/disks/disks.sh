#!/bin/bash
# Disks as a machine has them: loop devices that hold something already, and others that look at them.
#
#   tests/process/disks/disks.sh BUILD_DIR [STEPS]
#
# Needs root. With STEPS, those steps are run that match. It has a /dev of its own with nothing but these devices,
# so that no node looks at any other.
if [ -z "${SKERRY_OWN_MOUNTS-}" ] && [ "$(id -u)" = 0 ]; then
    SKERRY_OWN_MOUNTS=1 exec unshare --mount "$0" "$@"
fi
here=$(dirname "$0")
. "$here/../lib.sh"
[ "$(id -u)" = 0 ] || skip "only root can attach loop devices"
need jq losetup blkid addpart mkfs.btrfs mkfs.ext4 python3

# ---- Devices ----

first=$((1000 + $$ % 50000 * 10)) # numbers that nobody else has
made=()                           # of them

# At the end the kernel's list of devices is as it was.
forget_devices() {
    local number
    for number in "${made[@]}"; do losetup -d "/dev/loop$number" 2>/dev/null || true; done
    python3 -c 'import fcntl, sys
with open("/dev/loop-control") as control:
    for number in sys.argv[1:]:
        fcntl.ioctl(control, 0x4C81, int(number))' "${made[@]}"
}
at_end=(forget_devices)

own_dev() {
    local name
    mkdir "$dir/dev"
    mount -t tmpfs none "$dir/dev"
    mounts+=("$dir/dev")
    for name in null zero full random urandom tty loop-control; do cp -a "/dev/$name" "$dir/dev/"; done
    [ ! -e /dev/fuse ] || cp -a /dev/fuse "$dir/dev/"
    ln -s /proc/self/fd "$dir/dev/fd"
    mkdir "$dir/dev/shm"
    mount --bind "$dir/dev" /dev
}

# device N: the name of our N-th device.
device() { echo "/dev/loop$((first + $1))"; }

# attach N FILE [OPTION...]: the device has the contents of this file from now on.
attach() {
    if [ ! -b "$(device "$1")" ]; then
        mknod "$(device "$1")" b 7 $((first + $1))
        made+=($((first + $1)))
    fi
    losetup "${@:3}" "$(device "$1")" "$2" || fail "losetup $(device "$1")"
}
is_detached() { ! losetup "$(device "$1")" >/dev/null 2>&1; }
detach() {
    is_detached "$1" || losetup -d "$(device "$1")"
    until_true 10 is_detached "$1" || fail "$(device "$1") is still in use"
}

# ---- A node ----

export SKERRY_ADMIN=$dir/admin.sock
answers() { "$skerry" -o json status | jq -e '.raft.leader != 0'; }
start() {
    "$skerry" node --dir "$home" --admin "$SKERRY_ADMIN" --nbd off --nfs off --s3 off --http off >>"$dir/node.log" 2>&1 &
    node=$!
    pids+=("$node")
    until_true 20 answers || fail "the node has no leader"
}
stop() {
    kill -TERM "$node"
    wait "$node" || fail "the node ended with $?"
}

has_stopped() { tail -n 1 "$dir/node.log" | grep '"stopped"'; }

# ---- Steps ----

# foreign KIND DEVICE: what somebody has put there, as mkfs and mdadm do.
foreign() {
    case $1 in
    btrfs) mkfs.btrfs -q -L theirs "$2" >/dev/null 2>&1 ;;
    ext4) mkfs.ext4 -q -L theirs "$2" ;;
    *) python3 - "$@" <<'PY' ;;
# A member of a RAID of Linux: superblocks of version 0.90 and 1.0 are at the end, that of 1.2 is at 4 KiB.
import os, struct, sys

with open(sys.argv[2], "r+b", buffering=0) as disk:
    size = disk.seek(0, os.SEEK_END)
    if sys.argv[1] == "md0.90":
        at = (size & ~0xFFFF) - 0x10000
        words = [0xA92B4EFC, 0, 90, 0, 0, 0x11111111, 0, 1, size // 1024 - 64, 2, 2, 0, 0, 0x2222, 0x3333, 0x4444]
        block = struct.pack("<16I", *words)
    else:
        sector = {"md1.0": (size // 512 - 16) & ~7, "md1.2": 8}[sys.argv[1]]
        at = sector * 512
        block = struct.pack("<4I16s32sQ2iQ2I", 0xA92B4EFC, 1, 0, 0, b"0123456789abcdef", b"host:0", 0, 1, 0, size // 512, 0, 2)
        block = block.ljust(128, b"\0") + struct.pack("<4Q", 2048, size // 512 - 4096, sector, 0)
    disk.seek(at)
    disk.write(block.ljust(4096, b"\0"))
PY
    esac
}

# What somebody has on a disk is theirs, wherever on it their superblock is. Once it is given up, nothing is left.
step_foreign() {
    local kind type disk n=0
    for kind in btrfs ext4 md0.90 md1.0 md1.2; do
        truncate -s 256M "$dir/theirs.$kind"
        attach $((++n)) "$dir/theirs.$kind"
        disk=$(device $n)
        foreign $kind "$disk"
        type=$(blkid -p -o value -s TYPE "$disk") || fail "blkid does not know $kind"
        refused 6 "holds $type" "$skerry" store format --osd 1 "$disk"
        refused 6 "holds $type" "$skerry" disk add "$disk"
        "$skerry" disk add --yes "$disk" >/dev/null || fail "disk add --yes on $kind"
        ! blkid -p "$disk" >/dev/null || fail "the disk still looks like $kind"
    done
}

# Before anything is written to it. Linux has such sectors since 6.15.
step_large_sectors() {
    truncate -s 1G "$dir/large"
    attach 9 "$dir/large"
    losetup --sector-size 8192 "$(device 9)" 2>/dev/null || return 0
    refused 2 "its sectors have 8192 bytes" "$skerry" disk add "$(device 9)"
    refused 2 "its sectors have 8192 bytes" "$skerry" disk add "$dir/logged" --size 1G --log "$(device 9)"
    [ "$(stat -c %b "$dir/large")" = 0 ] || fail "a disk that was refused was written to"
}

# udev looks at a disk that somebody has written to, under a lock; that is no reason to refuse it.
step_udev() {
    local disk n
    for n in 11 12 13 14; do
        truncate -s 256M "$dir/written.$n"
        attach $n "$dir/written.$n"
    done
    "$here/like_udevd.py" "$(device 11)" "$(device 12)" "$(device 13)" "$(device 14)" >"$dir/udevd.out" &
    pids+=($!)
    until_true 60 grep -q ready "$dir/udevd.out" || fail "nothing is like udevd"
    for n in 11 12 13 14; do
        disk=$(device $n)
        foreign ext4 "$disk"
        dd if=/dev/zero of="$disk" bs=1M count=4 conv=fsync status=none
        sleep 0.0$((n % 4 * 2))
        if [ $n = 14 ]; then
            "$skerry" store format --osd 1 "$disk" >/dev/null || fail "store format beside udev"
            "$skerry" store check "$disk" >/dev/null || fail "store check beside udev"
        else
            "$skerry" disk add "$disk" >/dev/null || fail "disk add beside udev"
        fi
    done
    # It may go on while the disk is in use.
    until_true 20 grep -q "$(device 13)" "$dir/udevd.out" || fail "udev cannot look at a disk that is in use"
    refused 2 "in use" "$skerry" store check "$(device 13)"
    refused 4 "already osd" "$skerry" disk add "$(device 13)"

    # Who deals with a partition locks its disk, and so waits for others who do.
    local part number
    truncate -s 256M "$dir/parted"
    attach 15 "$dir/parted"
    addpart "$(device 15)" 1 2048 500000
    part=$(device 15)p1
    number=$(cat "/sys/class/block/${part#/dev/}/dev")
    mknod "$part" b "${number%:*}" "${number#*:}"
    flock "$(device 15)" sh -c 'echo locked; sleep 3' >"$dir/partitioner.out" &
    pids+=($!)
    until_true 20 grep -q locked "$dir/partitioner.out" || fail "nobody has locked the disk"
    "$skerry" disk add "$part" >/dev/null || fail "disk add of a partition"
    ! kill -0 "${pids[-1]}" 2>/dev/null || fail "disk add did not wait for who had locked the disk"
    stop
    delpart "$(device 15)" 1
    rm "$part"
    start
}

# The last superblock of a partition can be the last block of its drive.
step_whole_drive() {
    local drive part number sum
    truncate -s 256M "$dir/drive"
    attach 16 "$dir/drive"
    drive=$(device 16) part=$(device 16)p1
    python3 -c 'import struct, sys
with open(sys.argv[1], "r+b") as drive:
    drive.write(bytes(446) + struct.pack("<4xB3xII48x", 0x83, 2048, 522240) + b"\x55\xaa")' "$drive"
    addpart "$drive" 1 2048 522240
    number=$(cat "/sys/class/block/${part#/dev/}/dev")
    mknod "$part" b "${number%:*}" "${number#*:}"
    "$skerry" disk add "$part" >/dev/null || fail "disk add of a partition"
    stop
    rm "$part" "$home"/osd/*
    delpart "$drive" 1
    sum=$(cksum <"$dir/drive")
    refused 6 "contains the disk" "$skerry" store set-log "$drive" "$dir"
    start
    refused 6 "contains the disk" "$skerry" disk add --yes "$drive"
    [ "$(cksum <"$dir/drive")" = "$sum" ] || fail "the drive was written to"
}

# ---- A disk is what is on it, never its name ----

up() { # ID...: of all OSDs, these are up
    "$skerry" -o json osd list | jq -e --arg ids "$*" '[.[] | select(.up).id] == ($ids | split(" ") | map(tonumber))' >/dev/null
}
add() { "$skerry" -o json disk add "$@" | jq .id; }
is_free() { python3 -c 'import os, sys; os.open(sys.argv[1], os.O_RDONLY | os.O_EXCL)' "$1"; }
is_well() { "$skerry" -o json status | jq -e '.health == "ok" and .pgs.whole == .pgs.total'; }
has_failed() { "$skerry" -o json osd list | jq -e ".[] | select(.id == $1) | .failed"; }

step_names() {
    local a b c
    truncate -s 256M "$dir"/disk.{a,b,c}
    attach 21 "$dir/disk.a"
    attach 22 "$dir/disk.b"
    a=$(add "$(device 21)") || fail "disk add"
    b=$(add "$(device 22)") || fail "disk add"
    c=$(add "$dir/disk.c") || fail "disk add"
    up "$a" "$b" "$c"

    # Names are swapped while the node is away …
    stop
    detach 21
    detach 22
    attach 21 "$dir/disk.b"
    attach 22 "$dir/disk.a"
    start
    until_true 20 up "$a" "$b" "$c" || fail "two disks with each other's name are not served"
    [ "$(readlink "$home/osd/$a")" = "$(device 22)" ] || fail "where osd.$a is, is not noted"

    # … and one is taken by somebody else, while another disk has none. Both come back late.
    stop
    detach 21
    truncate -s 256M "$dir/blank"
    attach 21 "$dir/blank"
    mv "$dir/disk.c" "$dir/disk.d"
    start
    until_true 20 up "$a" || fail "osd.$a is not served beside two that are missing"
    attach 23 "$dir/disk.b"
    until_true 20 up "$a" "$b" || fail "a device that comes late is not served"
    mv "$dir/disk.d" "$dir/disk.c"
    until_true 20 up "$a" "$b" "$c" || fail "a file that comes late is not served"

    # By hand it goes as well: whoever adds a disk that is down has it back.
    stop
    mv "$dir/disk.c" "$dir/disk.d"
    start
    until_true 20 up "$a" "$b" || fail "two of three"
    "$skerry" disk add "$dir/disk.d" | grep -q "is osd.$c of node one again" || fail "disk add of a disk that is down"
    up "$a" "$b" "$c" || fail "it is not back"
    refused 4 "already osd.$c" "$skerry" disk add "$dir/disk.d"
}

# A disk that was put back to what it was a start ago is not served, however long its node runs, nor if it is added by
# hand. A start has counted it up, so which copy is the newest only the operator knows.
step_old() {
    local id disk=$dir/disk.old
    truncate -s 256M "$disk"
    id=$(add "$disk") || fail "disk add"
    stop
    cp "$disk" "$dir/earlier"
    start
    until_true 20 up "$id" || fail "osd.$id is not served"
    stop
    mv "$disk" "$dir/newest"
    mv "$dir/earlier" "$disk"
    start
    sleep 12
    ! up "$id" || fail "an older state of osd.$id is served"
    refused 6 "older copy" "$skerry" disk add "$disk"
    attach 51 "$dir/newest"
    until_true 20 grep -q "several disks claim to be osd.$id" "$dir/node.log" || fail "nobody says that there are two"
    ! up "$id" || fail "an older state of osd.$id is served when it was added"
    "$skerry" disk add "$(device 51)" | grep -q "is osd.$id of node one again" || fail "disk add of the newest copy"
    up "$id" || fail "the newest copy of osd.$id is not served"
}

# A disk that is busy when its node starts is served as soon as it is free: here, because somebody looks after it, and
# because a process that was killed has not ended yet.
step_busy() {
    local disk id other
    truncate -s 256M "$dir/disk.busy"
    attach 31 "$dir/disk.busy"
    disk=$(device 31)
    id=$(add "$disk") || fail "disk add"
    served() { "$skerry" -o json osd list | jq -e ".[] | select(.id == $id) | .up"; }
    stop
    python3 -c 'import os, sys, time
os.open(sys.argv[1], os.O_RDWR | os.O_EXCL)
print("busy", flush=True)
time.sleep(60)' "$disk" >"$dir/busy.out" &
    other=$!
    pids+=("$other")
    until_true 60 grep -q busy "$dir/busy.out" || fail "the disk is not busy"
    start
    sleep 7
    ! served >/dev/null || fail "a busy disk is served"
    kill -KILL "$other"
    until_true 30 served || fail "a disk that was busy is not served"

    kill -KILL "$node"
    start
    until_true 30 served || fail "not served after its node was killed"
}

# fragile N: a device that fails every write once `break_it N` was called. Nothing can be written to memory that is
# sealed.
fragile() {
    python3 -c 'import fcntl, os, sys, time
memory = os.memfd_create("disk", os.MFD_ALLOW_SEALING)
os.ftruncate(memory, 256 << 20)
print(f"/proc/{os.getpid()}/fd/{memory}", flush=True)
while not os.path.exists(sys.argv[1]):
    time.sleep(0.05)
fcntl.fcntl(memory, fcntl.F_ADD_SEALS, fcntl.F_SEAL_WRITE)
print("sealed", flush=True)
time.sleep(600)' "$dir/seal.$1" >"$dir/memory.$1" &
    pids+=($!)
    until_true 60 grep -q proc "$dir/memory.$1" || fail "no memory"
    attach "$1" "$(cat "$dir/memory.$1")"
}
break_it() {
    touch "$dir/seal.$1"
    until_true 10 grep -q sealed "$dir/memory.$1" || fail "the memory is not sealed"
}

# A device that fails a write is never trusted again. It is let go at once, so that it can be looked at or replaced.
step_failed() {
    local disk id
    fragile 41
    disk=$(device 41)
    id=$(add "$disk") || fail "disk add"
    "$skerry" image create vol 64M >/dev/null || fail "image create"
    break_it 41
    timeout 10 "$skerry" --dir "$home" bench --fill --size 64K --yes vol >/dev/null 2>&1 && fail "writes to a dead disk succeed"
    until_true 10 has_failed "$id" || fail "nobody knows that its device failed"
    until_true 60 is_free "$disk" || fail "the node still has it"
    refused 6 "cannot come back" "$skerry" disk add "$disk"
    "$skerry" -o json status | jq -e 'any(.checks[]; .code == "OSD_FAILED")' >/dev/null || fail "status does not say it"
    truncate -s 256M "$dir/disk.instead"
    refused 6 "is on osd.$id alone" "$skerry" osd replace "osd.$id" "$dir/disk.instead"
}

# A device that answers nothing holds up nobody: neither those who look for a disk, nor the end of its node.
step_hanging() {
    local disk id server begin
    if [ ! -e /dev/fuse ] || ! command -v nbdfuse nbdkit >/dev/null; then
        echo "no device that can hang: /dev/fuse, nbdfuse or nbdkit is missing"
        return
    fi
    nbdkit -f -U "$dir/fuse.sock" memory 256M &
    server=$!
    pids+=("$server")
    until_true 20 test -S "$dir/fuse.sock" || fail "no nbdkit"
    mkdir "$dir/fuse"
    nbdfuse "$dir/fuse/disk" "nbd+unix:///?socket=$dir/fuse.sock" 2>/dev/null &
    pids+=($!)
    until_true 20 test -f "$dir/fuse/disk" || fail "no nbdfuse"
    mounts+=("$dir/fuse")
    attach 111 "$dir/fuse/disk"
    disk=$(device 111)
    truncate -s 256M "$dir/disk.beside"
    attach 112 "$dir/disk.beside"

    kill -STOP "$server"
    begin=$SECONDS
    "$skerry" -o json disk list | jq -e --arg path "$disk" 'any(.[]; .path == $path and .code == "no_answer")' >/dev/null ||
        fail "disk list does not say which disk hangs"
    refused 9 "does not answer" "$skerry" disk add "$disk"
    id=$(add "$(device 112)") || fail "disk add beside a disk that hangs"
    up "$id" || fail "osd.$id is not served"
    [ $((SECONDS - begin)) -lt 30 ] || fail "a disk that hangs took $((SECONDS - begin)) s"

    kill -TERM "$node"
    until_true 9 has_stopped || fail "a disk that hangs holds up the end of its node"
    kill -CONT "$server" # before that the kernel keeps the process
    wait "$node" || fail "the node ended with $?"
    start
    "$skerry" disk add "$disk" >/dev/null || fail "disk add of a disk that answers again"

    # If the node serves it, a write that the kernel still holds keeps that OSD's thread. So the watchdog ends the node.
    "$skerry" image create vol 64M >/dev/null || fail "image create"
    "$skerry" --dir "$home" bench --pattern randwrite --time 30 --yes vol >/dev/null 2>&1 &
    pids+=($!)
    sleep 2
    kill -STOP "$server"
    sleep 1
    kill -TERM "$node"
    until_true 12 grep -q "it exits now" "$dir/node.log" || fail "a disk that is served and hangs holds up the end of its node"
    kill -CONT "$server"
    wait "$node" || fail "the node ended with $?"
    detach 111
    start
}

# An image is exported to a device only if nobody has that, and if it fits.
step_export() {
    truncate -s 256M "$dir"/disk.{served,free}
    truncate -s 8M "$dir/disk.short"
    attach 97 "$dir/disk.served"
    attach 98 "$dir/disk.short"
    attach 99 "$dir/disk.free"
    add "$(device 97)" >/dev/null || fail "disk add"
    head -c 16M /dev/urandom >"$dir/random"
    "$skerry" image import "$dir/random" vol --dir "$home" >/dev/null || fail "image import"
    refused 6 "is in use" "$skerry" image export vol "$(device 97)" --dir "$home"
    refused 2 "smaller than the image" "$skerry" image export vol "$(device 98)" --dir "$home"
    cmp -n 8M /dev/zero "$(device 98)" || fail "a device that is too small was written to"
    "$skerry" image export vol "$(device 99)" --dir "$home" >/dev/null || fail "image export to a device"
    cmp -n 16M "$dir/random" "$(device 99)" || fail "the device has other data"
    foreign ext4 "$(device 99)"
    refused 6 "holds ext4" "$skerry" image export vol "$(device 99)" --dir "$home"
    blkid -p "$(device 99)" >/dev/null || fail "a file system was overwritten without --yes"
    "$skerry" image export vol "$(device 99)" --dir "$home" --yes >/dev/null || fail "image export --yes"
    cmp -n 16M "$dir/random" "$(device 99)" || fail "the device has other data after --yes"
}

# A file with holes that is larger than its file system is refused, and takes none of that.
step_too_large() {
    local said blocks
    truncate -s 256M "$dir/disk.small"
    attach 96 "$dir/disk.small"
    foreign ext4 "$(device 96)"
    mkdir "$dir/small"
    mount "$(device 96)" "$dir/small"
    mounts+=("$dir/small")
    truncate -s 1G "$dir/small/disk"
    said=$("$skerry" disk add "$dir/small/disk" 2>&1) || true
    blocks=$(stat -c %b "$dir/small/disk")
    umount --lazy "$dir/small"
    [[ $said == *"not enough space"* ]] || fail "$said"
    [ "$blocks" = 0 ] || fail "a disk that was refused has filled its file system"
}

# A pool can ask for drives that need no flushes.
step_write_cache() {
    local plain
    truncate -s 256M "$dir"/disk.{cached,plain}
    attach 93 "$dir/disk.cached"
    attach 94 "$dir/disk.plain"
    echo "write through" >"/sys/class/block/loop$((first + 94))/queue/write_cache"
    echo 1 >"/sys/class/block/loop$((first + 93))/queue/rotational"
    echo 0 >"/sys/class/block/loop$((first + 94))/queue/rotational"
    add "$(device 93)" >/dev/null || fail "disk add"
    plain=$(add "$(device 94)") || fail "disk add"
    [ "$("$skerry" -o json osd list | jq -c 'map(select(.tags == "write-through").id)')" = "[$plain]" ] ||
        fail "not that disk alone has the tag"
    [ "$("$skerry" -o json osd list | jq -c 'map(.class)')" = '["hdd","ssd"]' ] || fail "classes are not found"
    "$skerry" pool create safe --replicas 1 --tag write-through >/dev/null || fail "no pool of such disks"
}

# One command puts a new disk in the place of one that has failed, and then all is well again.
step_replaced() {
    local a b c
    truncate -s 256M "$dir"/disk.{sound,new}
    fragile 91
    attach 92 "$dir/disk.new"
    echo 1 >"/sys/class/block/loop$((first + 92))/queue/rotational"
    a=$(add "$dir/disk.sound") || fail "disk add"
    b=$(add "$(device 91)") || fail "disk add"
    "$skerry" pool set default --replicas 2 --min-size 1 --domain osd >/dev/null || fail "pool set"
    "$skerry" osd reweight "osd.$b" 80 >/dev/null || fail "osd reweight"
    "$skerry" osd set "osd.$b" --class loop --tag old,write-through >/dev/null || fail "osd set"
    until_true 60 is_well || fail "there are no two copies"
    "$skerry" image create vol 32M >/dev/null || fail "image create"
    break_it 91
    "$skerry" --dir "$home" bench --fill --verify --yes vol >/dev/null || fail "writes fail though one disk is left"
    until_true 10 has_failed "$b" || fail "nobody knows that its device failed"
    c=$(timeout 60 "$skerry" -o json osd replace "osd.$b" "$(device 92)" 2>"$dir/replace.out" | jq -r .replaced_by) || fail "osd replace"
    [[ $(cat "$dir/replace.out") == *"class hdd"*"needs flushes"* ]] || fail "it is not said that this is another kind of drive"
    up "$a" "${c#osd.}" || fail "other disks than the two that work"
    "$skerry" -o json osd list | jq -e ".[] | select(.name == \"$c\") | [.share_percent, .class, .tags] == [80, \"loop\", \"old,write-through\"]" >/dev/null ||
        fail "it has another share, class or tag"
    until_true 10 is_well || fail "not well with a new disk"
    "$skerry" --dir "$home" bench --pattern read --size 128K --verify --ops 256 vol >/dev/null || fail "other data"
}

# An OSD that was removed leaves nothing behind in its node but the disk, which can be added as a new one.
step_removed() {
    local a b disk
    truncate -s 256M "$dir"/disk.{stays,goes}
    attach 81 "$dir/disk.stays"
    attach 82 "$dir/disk.goes"
    disk=$(device 82)
    a=$(add "$(device 81)") || fail "disk add"
    b=$(add "$disk") || fail "disk add"
    "$skerry" osd drain "osd.$b" >/dev/null || fail "osd drain"
    "$skerry" osd remove "osd.$b" >/dev/null || fail "osd remove"
    until_true 10 is_free "$disk" || fail "the node still has the disk of an OSD that was removed"
    [ ! -L "$home/osd/$b" ] || fail "its link is still there"
    "$skerry" -o json status | jq -e '.health == "ok"' >/dev/null || fail "status remembers it"
    "$skerry" disk list | grep -q "^$disk .* was osd.$b, which was removed" || fail "disk list does not know it"
    refused 6 "was removed from the cluster" "$skerry" disk add "$disk"
    [ "$(add --yes "$disk")" = $((b + 1)) ] || fail "it is not a new OSD"
    up "$a" $((b + 1)) || fail "it is not up"
}

# A disk that two hosts can reach is served by one of them. To make it a disk of the other one would destroy it.
step_shared() {
    local one=$SKERRY_ADMIN two=$dir/two.sock
    truncate -s 256M "$dir/disk.shared"
    add "$dir/disk.shared" >/dev/null || fail "disk add"
    attach 95 "$dir/disk.shared"
    "$skerry" token show --dir "$home" | "$skerry" join - --dir "$dir/two" --name two --listen "127.0.0.1:$(free_port)" >/dev/null ||
        fail "join"
    "$skerry" node --dir "$dir/two" --admin "$two" --nbd off --nfs off --s3 off --http off >"$dir/two.log" 2>&1 &
    pids+=($!)
    for SKERRY_ADMIN in "$one" "$two"; do
        until_true 20 answers || fail "no answer"
        refused 6 "is up, and" "$skerry" disk add "$(device 95)"
        refused 6 "is up, and" "$skerry" disk add --yes "$(device 95)"
    done
    SKERRY_ADMIN=$one
    "$skerry" disk list | grep -q "^$dir/disk.shared .* osd.1 of this node" || fail "disk list does not name the file"
    up 1 || fail "it is not served any more"
    kill "${pids[-1]}"
}

# What `disk list` calls free can be added, and nothing else, for the reason that it says.
step_list() {
    local n=60 disk rows expected=() served parted
    # make CODE TEXT SIZE [LOSETUP_OPTION...]: the next device, which is to be listed so.
    make() {
        truncate -s "$3" "$dir/listed.$((++n))"
        disk=$(device $n)
        attach $n "$dir/listed.$n" "${@:4}"
        expected+=("$disk" "$1" "$2")
    }
    make null null 256M
    make too_small "smaller than 64 MiB" 32M
    make holds_data "holds ext4 (theirs)" 256M
    foreign ext4 "$disk"
    make holds_data "holds linux_raid_member (host:0)" 256M
    foreign md1.2 "$disk"
    make holds_data "holds swap" 256M
    mkswap "$disk" >/dev/null 2>&1
    make holds_data "holds ext4 (???)" 256M
    mkfs.ext4 -q -L $'\xff\xfe\x80' "$disk"
    make holds_data "holds data of an unknown kind" 256M
    echo "a letter" | dd of="$disk" conv=notrunc,fsync status=none
    make mounted "mounted at $dir/a place" 256M
    foreign ext4 "$disk"
    mkdir "$dir/a place"
    mount "$disk" "$dir/a place"
    mounts+=("$dir/a place")
    make other_cluster "osd.5 of another cluster" 256M
    "$skerry" store format --osd 5 "$disk" >/dev/null
    make osd "osd.1 of this node" 256M
    served=$disk
    [ "$(add "$disk")" = 1 ] || fail "disk add"
    make osd_twin "osd.1, which is up: another path to it, or a copy" 256M
    dd if="$served" of="$disk" bs=1M conv=fsync status=none
    make in_use "in use by a process or the system" 256M
    python3 -c 'import os, sys, time
os.open(sys.argv[1], os.O_RDWR | os.O_EXCL)
print("busy", flush=True)
time.sleep(600)' "$disk" >"$dir/taken.out" &
    pids+=($!)
    until_true 60 grep -q busy "$dir/taken.out" || fail "the disk is not taken"
    make has_partitions "has partitions" 256M
    addpart "$disk" 1 2048 100000
    parted=$disk
    make read_only read-only 256M --read-only

    rows=$("$skerry" -o json disk list) || fail "disk list"
    set -- "${expected[@]}"
    while [ $# -gt 0 ]; do
        jq -e --arg path "$1" --arg code "$2" --arg why "$3" 'any(.[]; .path == $path and .free == ($code == "null") and
            "\(.code)" == $code and "\(.why)" == $why and .size_bytes > 0)' <<<"$rows" >/dev/null ||
            { jq -c '.[]' <<<"$rows" >&2 && fail "$1 is not listed as $2: $3"; }
        [ "$2" = null ] || ! "$skerry" disk add "$1" >/dev/null 2>&1 || fail "$1 can be added, though it is $2"
        [ "$2" != null ] || "$skerry" disk add "$1" >/dev/null || fail "$1 cannot be added, though it is free"
        shift 3
    done
    "$skerry" disk list | grep -q "^$served .* osd.1 of this node" || fail "no table"
    umount "$dir/a place"
    delpart "$parted" 1
}

step_grow() {
    truncate -s 128M "$dir/grown"
    attach 0 "$dir/grown"
    "$skerry" disk add "$(device 0)" >/dev/null
    until_true 20 "$skerry" osd grow osd.1 || fail "the new disk does not serve"
    refused 2 'enlarge the device first' "$skerry" osd grow osd.1 --size 256M
    truncate -s 256M "$dir/grown"
    losetup --set-capacity "$(device 0)"
    "$skerry" osd grow osd.1 | has 'has grown by 128' || fail "the OSD does not fill its larger device"
    stop
    "$skerry" store check "$(device 0)" | has '65536 blocks' || fail "the new size is not on the device"
    detach 0
    start
}

own_dev
for step in $(declare -F | sed -n 's/^declare -f step_//p'); do
    [[ $step =~ ${2:-.} ]] || continue
    begin=$SECONDS
    home=$dir/$step
    "$skerry" init --dir "$home" --name one --listen "127.0.0.1:$(free_port)" --replicas 1 >/dev/null
    start
    step_"$step"
    stop
    echo "$step: $((SECONDS - begin)) s"
done
