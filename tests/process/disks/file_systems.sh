#!/bin/bash
# A node and a disk that is a file, on the file systems that people have: an image is written over and over.
#
#   tests/process/disks/file_systems.sh BUILD_DIR [FILE_SYSTEM...]
#
# Needs root. A file system is left out if there is no mkfs, or if this kernel has none.
if [ -z "${SKERRY_OWN_MOUNTS-}" ] && [ "$(id -u)" = 0 ]; then
    SKERRY_OWN_MOUNTS=1 exec unshare --mount "$0" "$@"
fi
here=$(dirname "$0")
. "$here/../lib.sh"
[ "$(id -u)" = 0 ] || skip "only root can mount"
need jq nbdcopy

answers() { "$skerry" -o json status | jq -e '.raft.leader != 0'; }
is_writable() { "$skerry" -o json status | jq -e .writable; }

# try_on FILE_SYSTEM: the disk takes 200 of its 344 MiB, and the reserve of the Raft log 24.
try_on() {
    local at=$dir/$1 port node round
    truncate -s 344M "$dir/$1.img"
    "mkfs.$1" -q "$dir/$1.img" >/dev/null 2>&1 || fail "mkfs.$1"
    mkdir "$at"
    if ! mount -o loop "$dir/$1.img" "$at"; then
        ! grep -qw "$1" /proc/filesystems || fail "cannot mount $1"
        echo "$1: this kernel has none"
        return
    fi
    mounts+=("$at")
    port=$(free_port)
    export SKERRY_ADMIN=$dir/$1.sock
    "$skerry" init --dir "$at/n" --name one --listen "127.0.0.1:$(free_port)" --replicas 1 >/dev/null ||
        fail "init on $1"
    "$skerry" node --dir "$at/n" --admin "$SKERRY_ADMIN" --nbd "127.0.0.1:$port" --nfs off --s3 off --http off \
        >>"$dir/$1.log" 2>&1 &
    node=$!
    pids+=("$node")
    until_true 20 answers || fail "no leader on $1"
    "$skerry" disk add "$at/disk" --size 200M >/dev/null || fail "disk add on $1"
    "$skerry" image create i 100M >/dev/null
    until_true 20 is_writable || fail "not writable on $1"
    for round in 1 2 3 4; do
        head -c 100M /dev/urandom >"$dir/data"
        timeout 120 nbdcopy --flush "$dir/data" "nbd://127.0.0.1:$port/i" || fail "round $round on $1"
    done
    timeout 120 nbdcopy "nbd://127.0.0.1:$port/i" "$dir/back"
    cmp "$dir/data" "$dir/back" || fail "other bytes on $1"
    kill -TERM "$node"
    wait "$node" || fail "the node on $1 ended with $?"
    umount "$at"
    echo "$1: ${SECONDS} s"
}

shift
[ $# -gt 0 ] || set -- ext2 ext3 ext4 xfs btrfs
for fs in "$@"; do
    if command -v "mkfs.$fs" >/dev/null; then try_on "$fs"; else echo "$fs: no mkfs.$fs"; fi
done
