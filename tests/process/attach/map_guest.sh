# In a guest: what map.sh says. Its nodes are reached through the guest's network.
# shellcheck shell=bash
set -u
fail() {
    echo "FAILED: $*"
    tail -n 20 /tmp/map.log /tmp/out
    dmesg | tail -n 20
    exit 1
}
mkfifo /tmp/silent
pause() { read -r -t "$1" <>/tmp/silent || true; } # a new process is dear here
until_true() {
    local end=$((SECONDS + $1))
    shift
    until "$@" >/dev/null 2>&1; do
        [ $SECONDS -lt $end ] || return 1
        pause 0.3
    done
}
now() { echo $((${EPOCHREALTIME/./} / 1000)); }
host() { # what answers
    local answer
    echo "$*" >&5
    read -r answer <&5
    [ "$answer" = "done" ] || fail "$*: $answer"
}
program() { /x/ld.so --library-path /x/lib "/x/bin/$1" "${@:2}"; }
skerry() { program skerry --dir /x/node "$@"; }
exec 5<>/dev/host

serve() { # [IMAGE]
    local image=${1:-vol}
    /x/ld.so --library-path /x/lib /x/bin/skerry --dir /x/node map "$image" --foreground >/tmp/out 2>>/tmp/map.log &
    server=$!
    until_true 60 grep -q "$image is /dev/nbd0" /tmp/out || fail "no device"
}

# ---- An image that another host writes to ----

host write busy
timeout 20 /x/ld.so --library-path /x/lib /x/bin/skerry --dir /x/node -o json map busy --foreground >/tmp/out 2>&1
grep -q '"in_use"' /tmp/out || fail "a second host gets a device while the first one writes"
host fence busy
serve busy
skerry unmap busy || fail "unmap after a failover"
wait $server

# ---- The first device ----

begin=$(now)
serve
echo "mapped after $(($(now) - begin)) ms"
skerry maps

# ---- File systems ----

head -c 8M /dev/urandom >/tmp/blocks
head -c 2M /tmp/blocks >/tmp/file
file_systems() {
    skerry mount vol /mnt --mkfs ext4 || fail "no ext4"
    cp /tmp/file /mnt/old
    cp /tmp/file /mnt/file
    rm /mnt/old
    fstrim -v /mnt || fail "no trim"
    skerry unmap vol >/tmp/out 2>&1 && fail "unmapped under a file system"
    grep -q 'umount' /tmp/out || fail "it does not say what to do"
    umount /mnt
    echo 3 >/proc/sys/vm/drop_caches
    skerry mount vol /mnt --mkfs ext4 || fail "mkfs the second time" # it is not made again
    cmp /tmp/file /mnt/file || fail "the file has changed"
    umount /mnt
    skerry mount vol /mnt --read-only || fail "mount --read-only"
    touch /mnt/new 2>/dev/null && fail "written to what is mounted read-only"
    umount /mnt
    modprobe xfs
    program mkfs.xfs -q -f /dev/nbd0 || fail "no xfs"
    if ! mount /dev/nbd0 /mnt || ! cp /tmp/file /mnt || ! umount /mnt; then fail "xfs"; fi
}
file_systems

# ---- Direct writes ----

# write_on FILE: until there is FILE; then how many, and the longest one.
write_on() {
    local n=0 longest=0 begin took
    while [ ! -e "$1" ]; do
        begin=${EPOCHREALTIME/./}
        dd if=/tmp/blocks of=/dev/nbd0 bs=64k skip=$((n % 128)) seek=$((n % 128)) count=1 oflag=direct 2>/tmp/dd ||
            { cat /tmp/dd && echo "error after $n writes" >/tmp/longest && return; }
        took=$(((${EPOCHREALTIME/./} - begin) / 1000))
        [ $took -lt $longest ] || longest=$took
        n=$((n + 1))
        pause 0.05
    done
    echo "$n writes, the longest took $longest ms" >/tmp/longest
}
check_written() {
    local count=$(($1 < 128 ? $1 : 128))
    dd if=/dev/nbd0 bs=64k count=$count iflag=direct 2>/dev/null | cmp -n $((count * 65536)) - /tmp/blocks &&
        blkdiscard -l 8M /dev/nbd0
}
# during WHAT COMMAND...
during() {
    local what=$1
    shift
    rm -f /tmp/stop /tmp/longest
    write_on /tmp/stop &
    sleep 1
    "$@"
    sleep 2
    touch /tmp/stop
    until_true 60 test -s /tmp/longest || fail "$what: a write does not end"
    echo "$what: $(cat /tmp/longest)"
    grep -q error /tmp/longest && fail "an error"
    check_written "$(cut -d' ' -f1 /tmp/longest)" || fail "$what: what was written is not there"
}
for k in 1 2 3; do
    during "node $k killed" host kill "$k"
    host back "$k"
done
kill_server() {
    kill -KILL $server
    sleep 1
    serve
}
during "its own process killed" kill_server
stop_server() {
    kill -TERM $server
    wait $server || fail "it ended with $?"
    serve
}
during "its own process stopped" stop_server

# ---- It grows, and goes ----

host grow 400M
has_grown() { [ "$(blockdev --getsize64 /dev/nbd0)" = $((400 << 20)) ]; }
until_true 10 has_grown || fail "the kernel knows no new size"
dd if=/tmp/file of=/dev/nbd0 bs=64k seek=6000 count=1 oflag=direct 2>/tmp/dd || fail "no write to what is new"
skerry mount vol /mnt --mkfs ext4 >/tmp/out 2>&1 && fail "an image with data behind zeros is formatted"
grep -q 'vol is not empty' /tmp/out || fail "it does not say that the image has data"
! dmesg | grep -i 'I/O error' || fail "I/O errors"

host fence vol
dd if=/tmp/file of=/dev/nbd0 bs=64k count=1 2>/tmp/dd # the kernel writes it later, and cannot
skerry unmap vol >/tmp/out 2>&1 && fail "nobody hears of writes that were lost"
grep -q 'did not reach the image' /tmp/out || fail "lost writes are called something else"
skerry unmap vol || fail "unmap"
[ "$(blockdev --getsize64 /dev/nbd0)" = 0 ] || fail "the device is still there"
wait $server || fail "the process ended with $?"
cat /tmp/map.log

# ---- A device that has gone to another image ----

taken_over() {
    serve
    kill -KILL $server
    nbd-client -d /dev/nbd0
    until_true 20 test ! -e /sys/block/nbd0/pid || fail "nbd-client leaves the device"
    serve "long-$(printf '%0123d' 0)" # too long for the name of a socket
    [ "$(skerry maps | grep -c nbd0)" = 1 ] || fail "two images have one device: $(skerry maps)"
    skerry unmap vol || fail "unmap of an image that has lost its device"
    [ "$(blockdev --getsize64 /dev/nbd0)" = $((32 << 20)) ] || fail "unmap has detached another image"
    skerry unmap /dev/nbd0 || fail "unmap by the device"
    wait $server || fail "the other process ended with $?"
}
taken_over

# ---- `skerry unmount` unmaps, too ----

# There is no systemd here, by which `skerry mount` would begin the process.
mount_and_unmount() {
    serve other
    dd if=/tmp/file of=/dev/nbd0 bs=64k seek=200 count=1 2>/tmp/dd
    skerry mount other /mnt --mkfs ext4 >/tmp/out 2>&1 && fail "formatted while the kernel has data for it"
    grep -q 'other is not empty' /tmp/out || fail "data in the kernel is called something else"
    host snapshot other@data # what only a snapshot holds is no obstacle
    blkdiscard /dev/nbd0
    skerry mount other /mnt --mkfs ext4 || fail "mount of another image"
    cp /tmp/file /mnt/file
    (cd /mnt && skerry unmount /mnt) >/tmp/out 2>&1 && fail "unmounted while it is in use"
    grep -q 'cannot be unmounted' /tmp/out || fail "it does not say that it is in use"
    skerry unmount /mnt || fail "unmount"
    ! mountpoint -q /mnt || fail "it is still mounted"
    [ "$(skerry -o json maps)" = "[]" ] || fail "it is still mapped: $(skerry maps)"
    [ "$(blockdev --getsize64 /dev/nbd0)" = 0 ] || fail "the device is there after unmount"
    wait $server || fail "after unmount, the process ended with $?"
    skerry unmount /mnt >/tmp/out 2>&1 && fail "unmounted twice"
    grep -q 'no image is mounted' /tmp/out || fail "it does not say that nothing is mounted"
    grep -q 'skerry unmap' /tmp/out || fail "it does not say how to end a mapping that is left"
    serve other
    skerry mount other /mnt --read-only || fail "mount after unmount"
    cmp /tmp/file /mnt/file || fail "unmount has lost what was written"
    skerry unmount /mnt || fail "unmount of what is read-only"
}
mount_and_unmount

# ---- An attached device: its link, and its end when another host takes over ----

attached_device() {
    serve pve/disk
    [ /dev/skerry/pve+disk -ef /dev/nbd0 ] || fail "no link"
    host rename disk
    host enlarge disk
    skerry map disk --attach || fail "map --attach of a mapped image"
    [ "$(blockdev --getsize64 /dev/skerry/disk)" = $((48 << 20)) ] || fail "it returns before the device has grown"
    [ "$(ls -A /dev/skerry)" = disk ] || fail "stale links: $(ls -A /dev/skerry)"
    exec 6</dev/skerry/disk
    skerry unmap disk --detach >/tmp/out 2>&1 && fail "an open device is unmapped"
    grep -q 'has /dev/nbd0 open' /tmp/out || fail "it does not say who has it open"
    exec 6<&-

    dd if=/tmp/file of=/dev/skerry/disk bs=64k count=1 oflag=direct 2>/tmp/dd || fail "no write"
    kill -STOP $server
    dd if=/dev/zero of=/dev/skerry/disk bs=64k count=1 oflag=direct 2>/tmp/dd &
    local writer=$!
    until_true 20 grep -q '1$' /sys/block/nbd0/inflight || fail "the write is not under way"
    host take disk
    kill -CONT $server
    wait $writer && fail "a detached host writes"
    wait $server
    [ $? = 3 ] || fail "the mapping does not end as detached"
    [ ! -L /dev/skerry/disk ] || fail "the link outlives the mapping"
    skerry image export disk - 2>/tmp/out | cmp -n 65536 - /tmp/file || fail "a detached host has changed the image"
}
attached_device
