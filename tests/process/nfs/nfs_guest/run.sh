# shellcheck shell=bash
# What the guest of nfs_kernel.sh does, as root. /x has the programs, source.tar, `ports` (of the NFS gateways), `count`
# (of names), `version` (of NFS) and `steps` (a pattern of those to do).
set -u
faults=0
read -r -a ports </x/ports
read -r version </x/version
read -r steps </x/steps

# The host does what only it can do, and answers when that is done.
host() {
    local answer
    exec 3<>/dev/host
    echo "$*" >&3
    read -r answer <&3
    exec 3>&-
    echo "$answer"
}

# step WHAT COMMAND...: one part; all are run, whatever the others did.
step() {
    local what=$1 begin=${EPOCHREALTIME/./}
    shift
    [[ $what =~ $steps ]] || return 0
    "$@" || { echo "FAILED: $what"; faults=$((faults + 1)); }
    printf '%6.1f s  %s\n' "$((${EPOCHREALTIME/./} - begin))e-6" "$what"
}

counted() {
    local before rc=0
    before=$(host calls)
    "$@" || rc=$?
    echo "$(($(host calls) - before)) NFS calls"
    return $rc
}

attach() { # FOLDER PORT [OPTION...]
    local folder=$1 port=$2 options=nfsvers=$version
    shift 2
    [ "$version" != 3 ] || options=vers=3,proto=tcp,mountproto=tcp,nolock,mountport=$port
    mkdir -p "$folder"
    mount -t nfs -o "$options,nosharecache,port=$port$*" 10.0.2.2:/home "$folder"
}

# The client asks each time, so nothing that it remembers hides a fault.
mounts() {
    modprobe "nfsv${version%.*}"
    attach /a "${ports[0]}" && attach /b "${ports[1]}" ,actimeo=0,lookupcache=none
}

root_is_nobody() {
    mkdir -m 1777 /b/squashed && (umask 077 && echo secret >/b/squashed/of-root)
    host squash root >/dev/null
    /x/posix --squashed /a/squashed
    local rc=$?
    host squash none >/dev/null
    return $rc
}

tar_in() { mkdir /a/tree && tar -xf /x/source.tar -C /a/tree; }
tar_out() {
    mkdir /tmp/tree && tar -xf /x/source.tar -C /tmp/tree &&
        tar -cf /tmp/back.tar -C /b/tree . && tar -df /tmp/back.tar -C /tmp/tree
}

large_file() {
    dd if=/dev/zero of=/a/large bs=1M count=16 conv=fsync 2>&1 | tail -n 1 &&
        dd if=/b/large of=/dev/null bs=1M 2>&1 | tail -n 1 && [ "$(stat -c %s /b/large)" = $((16 << 20)) ]
}

git_repository() {
    export GIT_AUTHOR_NAME=a GIT_AUTHOR_EMAIL=a@a GIT_COMMITTER_NAME=a GIT_COMMITTER_EMAIL=a@a
    git init -q /tmp/origin && tar -xf /x/source.tar -C /tmp/origin README.md src/volume && git -C /tmp/origin add . &&
        git -C /tmp/origin commit -q -m all && git clone -q --no-local /tmp/origin /a/clone &&
        git -C /b/clone fsck --full --strict --no-progress && [ -z "$(git -C /b/clone status --porcelain)" ] &&
        echo more >>/b/clone/README.md && git -C /b/clone commit -q -a -m more &&
        git -C /a/clone gc -q && git -C /a/clone fsck --no-progress && [ "$(git -C /a/clone rev-list --count HEAD)" = 2 ]
}

count=$(cat /x/count)
long_listing() {
    echo 2 >/proc/sys/vm/drop_caches
    [ "$(ls -l /a/names | grep -c stay)" = "$count" ]
}

unpack_during_failure() { # PREFIX
    local n=0
    while [ -e /tmp/failing ]; do
        mkdir "$1-$((++n))" && tar -xf /x/source.tar -C "$1-$n" src/volume || return
    done
}

# A node is killed and comes back while files are unpacked, others written, and names come and go; then all is there.
killed() { # INDEX
    local pids="" pid rc=0 folder=killed-$1 copy
    mkdir "/a/$folder"
    touch /tmp/failing
    unpack_during_failure "/a/$folder/copy" &
    pids="$!"
    /x/random_io "$RANDOM" 600 "/a/$folder-random" &
    pids="$pids $!"
    /x/names /a/names /b/names "$count" 8 &
    pids="$pids $!"
    sleep 1
    host kill "$1" >/dev/null
    sleep 2
    host start "$1" >/dev/null
    rm /tmp/failing
    for pid in $pids; do wait "$pid" || rc=1; done
    for copy in "/b/$folder"/copy-*; do tar -df /x/source.tar -C "$copy" src/volume || rc=1; done
    return $rc
}

# Neither rpcbind nor statd runs here.
default_mount() {
    mount -o "port=${ports[0]}" 10.0.2.2:/ /mnt &&
        grep -q ' /mnt .*vers=4\.2' /proc/mounts && [ "$(ls /mnt)" = home ] &&
        flock /mnt/home/default true && df /mnt/home && umount /mnt/home /mnt
}

# Docker calls the kernel as `mount -i` does.
docker_mount() {
    local options=addr=10.0.2.2,port=${ports[0]}
    ! mount -i -t nfs -o "$options,nfsvers=4" :/home /mnt 2>/dev/null && [ "$(host logged nfsvers=4.1)" -gt 0 ] &&
        mount -i -t nfs -o "$options,nfsvers=$version" :/home /mnt && [ -d /mnt/names ] && umount /mnt
}

# The new gateway knows neither the session nor the open file, which is then opened a second time.
lock_outlives_gateway() (
    exec 5>>/a/locked
    flock 5 && echo before >&5 && sync /a/locked || exit
    host kill 0 >/dev/null
    host start 0 >/dev/null
    [ "$(cat /a/locked)" = before ] && echo after >&5 && sync /a/locked || exit
    ! flock --nonblock /b/locked true && flock --unlock 5 && flock --nonblock /b/locked grep -q after /b/locked
)

files_used() { df --output=iused /b | tail -n 1; }

# The program is in no cache when it goes on, and both its gateway and the volume's owner are new.
replaced_program_runs_on() (
    before=$(files_used)
    mkfifo /tmp/go && cp /bin/bash /b/program && /a/program -c true || exit
    /a/program -c 'read -r </tmp/go; [[ abc =~ ^a.c$ ]] && printf "%(%Y)T\n" 0' &
    exec 6</a/program
    sleep 2
    cp /bin/true /b/new && mv /b/new /b/program && /a/program -c false && rm /b/program || exit
    for node in 0 "$(host owner)"; do
        host kill "$node" >/dev/null
        host start "$node" >/dev/null
    done
    echo 3 >/proc/sys/vm/drop_caches
    [ "$(files_used)" -gt "$before" ] && cmp - /bin/bash <&6 && exec 6<&- || exit
    echo >/tmp/go && wait $! && [ "$(files_used)" = "$before" ]
)

broken_lock_stops_writes() (
    exec 5>>/a/broken
    flock 5 && host cli volume locks home --break 127.0.0.1 --yes >/dev/null && flock --nonblock /b/broken true || exit
    ! echo late | dd conv=fsync status=none >&5 && [ ! -s /b/broken ]
)

restore_from_snapshot() {
    mkdir /a/kept && cp /x/source.tar /a/kept && echo old >/a/kept/small || return
    host cli snapshot create volume:home@monday >/dev/null
    rm -r /a/kept && [ "$(ls /a/.snapshot)" = monday ] && cp -a /a/.snapshot/monday/kept /a &&
        cmp /b/kept/source.tar /x/source.tar && flock --shared /a/.snapshot/monday/kept/small grep -q old /b/kept/small &&
        ! touch /a/.snapshot/monday/kept/small 2>/dev/null
}

lent() { /x/lent/ld-linux-x86-64.so.2 --library-path /x/lent "/x/lent/$1" "${@:2}"; }
xattrs_of() (cd "$1" && find . -print0 | sort -z | xargs -0 /x/lent/ld-linux-x86-64.so.2 --library-path /x/lent /x/lent/getfattr -d)
kib_of() { du -k "$1" | cut -f 1; }

# The mount's gateway and then the volume's owner are killed while it runs. It is repeated until both are back.
through_failovers() {
    local pid node
    touch /tmp/failing
    (while [ -e /tmp/failing ]; do "$@" || exit; done) &
    pid=$!
    for node in 0 "$(host owner)"; do
        sleep 1
        host kill "$node" >/dev/null
        host start "$node" >/dev/null
    done
    rm /tmp/failing
    wait $pid
}

attributes_and_holes() { mkdir /a/v42 && /x/v42 /a/v42 /b/v42; }
direct_io_with_holes() { /x/random_io --holes --direct "$RANDOM" 600 /a/holes-2 && rm /a/holes-2; }

# rsync copies from the volume, since the guest's own file systems may lack extended attributes.
copies_keep_attributes_and_holes() {
    local copy
    mkdir /a/rich && tar -xf /x/source.tar -C /a/rich src/volume/fs && echo end | dd of=/a/rich/sparse bs=1M seek=8 status=none &&
        lent setfattr -n user.of -v folder /a/rich/src && lent setfattr -n user.of -v file /a/rich/sparse /a/rich/src/volume/fs/* &&
        chmod 444 /a/rich/sparse && xattrs_of /b/rich >/tmp/xattrs && [ "$(grep -c '^user.of=' /tmp/xattrs)" -gt 20 ] || return
    host cli snapshot create volume:home@rich >/dev/null
    through_failovers lent rsync -aXS --ignore-times /a/rich/ /a/by-rsync/ && cp -a /a/.snapshot/rich/rich /a/by-cp || return
    for copy in /b/by-rsync /b/by-cp; do
        diff -r /b/rich $copy && xattrs_of $copy | cmp - /tmp/xattrs && [ "$(kib_of $copy/sparse)" -le 4 ] || return
    done
}

# The bytes of all requests and replies of /a.
traffic() {
    awk '$1 == "device" { is_ours = $5 == "/a" }
        is_ours && $1 ~ /^[A-Z_]+:$/ { n += $5 + $6 } END { printf "%.0f\n", n }' /proc/self/mountstats
}

copy_and_compare() { cp "$1" /a/duplicate && cmp /tmp/original /b/duplicate; }

# The original is written through /b, so /a has none of it in its cache. The last copy is between two servers, as Linux sees it.
cp_moves_no_data() {
    local before original
    head -c 10000000 /dev/urandom >/tmp/original && cp /tmp/original /b/original || return
    host cli snapshot create volume:home@original >/dev/null
    for original in /a/original /a/.snapshot/original/original; do
        before=$(traffic)
        copy_and_compare $original || return
        echo "$(($(traffic) - before)) bytes for $original"
        [ $(($(traffic) - before)) -lt 100000 ] || return
    done
    through_failovers copy_and_compare /a/original && before=$(traffic) && copy_and_compare /b/original &&
        [ $(($(traffic) - before)) -gt 10000000 ] && rm /a/original /a/duplicate /tmp/original
}

disk_images() {
    qemu-img create -q -o preallocation=falloc /a/full.raw 64M && [ "$(kib_of /b/full.raw)" = 65536 ] &&
        qemu-img create -q /a/disk.raw 8G && dd if=/bin/bash of=/a/disk.raw bs=1M seek=5000 conv=notrunc status=none &&
        through_failovers qemu-img convert -O qcow2 /a/disk.raw /a/disk.qcow2 && qemu-img convert /a/disk.qcow2 /a/back.raw &&
        qemu-img compare -q /b/disk.raw /b/back.raw && [ "$(kib_of /b/back.raw)" -lt 2048 ] && rm /a/*.raw /a/disk.qcow2
}

# fsx leaves out what a file system refuses, and still passes.
fsx() {
    /x/fsx -S 0 -N 15000 -P /tmp "$@" >/tmp/fsx 2>&1 || { tail -n 100 /tmp/fsx && return 1; }
    grep 'Seed\|A-OK' /tmp/fsx && ! grep 'mode 0,\|PUNCH_HOLE' /tmp/fsx
}

# Linux renames a file that it has open instead of removing it, so one check of unlink/14 finds a link.
pjdfstest() (
    printf '#!/bin/sh\nmd5sum | cut -c -32\n' >/usr/bin/openssl && chmod +x /usr/bin/openssl && mkdir /a/pjdfstest && cd /a/pjdfstest || exit
    for script in /x/pjdfstest/tests/*/*.t; do dash "$script" 2>&1 | sed "s|^|$script |"; done >/tmp/checks
    grep -c ' \(not \)\?ok ' /tmp/checks
    grep ' not ok ' /tmp/checks | grep -v '# TO[D]O' | tee /tmp/failed
    [ "$(grep -c ' ok ' /tmp/checks)" -gt 8000 ] && [ "$(wc -l </tmp/failed)" -le 1 ] && ! grep -qv 'unlink/14' /tmp/failed
)

mounts || exit
if [ "$version" != 3 ]; then
    step "a mount with default options" default_mount
    step "a mount as Docker makes it" docker_mount
    step "a lock outlives its gateway" lock_outlives_gateway
    step "a replaced program runs on" replaced_program_runs_on
    step "a broken lock stops writes" broken_lock_stops_writes
fi
step "files are restored from .snapshot" restore_from_snapshot
if [ "$version" = 4.2 ]; then
    step "4.2: extended attributes and holes" attributes_and_holes
    step "4.2: random I/O with holes, through two nodes" /x/random_io --holes "$RANDOM" 300 /a/holes /b/holes
    step "4.2: the same past the cache, with failovers" through_failovers direct_io_with_holes
    step "4.2: rsync -aXS and cp -a" copies_keep_attributes_and_holes
    step "4.2: cp moves no data through the client" cp_moves_no_data
    step "4.2: qemu-img" disk_images
fi
if [ -x /x/fsx ]; then
    step "suite: fsx" fsx /a/fsx-1
    step "suite: fsx with small files" fsx -l 6000 -o 2000 /a/fsx-2
    step "suite: fsx past the cache, with failovers" through_failovers fsx -Z -R -W /a/fsx-3
    step "suite: pjdfstest" pjdfstest
fi
step "POSIX" /x/posix /a /b
step "POSIX, each call with each kind of file" /x/matrix /b
step "root is nobody" root_is_nobody
step "random I/O" /x/random_io "$RANDOM" 400 /a/random
step "random I/O through two nodes" /x/random_io "$RANDOM" 400 /a/random-2 /b/random-2
step "random I/O past the cache" /x/random_io --direct "$RANDOM" 300 /a/random-3 /b/random-3
step "tar in" counted tar_in
step "tar out, through another node" counted tar_out
step "a large file" counted large_file
step "git" git_repository
step "ls -l of $count files" counted long_listing
step "listings while names come and go" /x/names /a/names /b/names "$count" 5
step "killed: a node of nobody's mount" killed 2
step "killed: the mount's own node" killed 0
step "all is removed" rm -rf /a/tree /a/clone /a/killed-* /a/posix-* /a/matrix-*
step "unmounted" umount /a /b
dmesg | grep -i 'nfs:\|blocked for'
echo "$faults faults"
exit $((faults > 0))
