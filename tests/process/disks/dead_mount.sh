#!/bin/bash
# One disk and another's log device are files on dead mounts. The node starts, serves its third disk, names the fault and
# stops in order. Both disks return when their mounts do.
#
#   tests/process/disks/dead_mount.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
[ -w /dev/fuse ] || skip "there is no /dev/fuse"
need jq nbdkit nbdfuse

cli() { timeout 20 "$skerry" --admin "$dir/admin.sock" "$@"; }
says() { cli -o json status | jq -e "$1"; }
start() {
    "$skerry" node --dir "$dir/node" --admin "$dir/admin.sock" --nbd off --nfs off --s3 off --http off >"$dir/node.log" 2>&1 &
    node=$!
    pids+=("$node")
    until_true 20 says '.raft.leader != 0' || fail "the node does not start"
}
stop() {
    kill -TERM "$node"
    until_true 20 grep '"stopped"' "$dir/node.log" || fail "the node does not stop in order"
    wait "$node" || fail "the node ended with $?"
}

"$skerry" init --dir "$dir/node" --name one --replicas 1 --listen "127.0.0.1:$(free_port)" >/dev/null
start
mkdir "$dir"/{disk,log}
truncate -s 128M "$dir"/{disk,log}/file
cli disk add "$dir/disk/file" >/dev/null
cli disk add "$dir/logged" --size 128M --log "$dir/log/file" >/dev/null
cli disk add "$dir/sound" --size 128M >/dev/null
stop

servers=()
for name in disk log; do
    mv "$dir/$name/file" "$dir/$name.img"
    nbdfuse "$dir/$name/file" --command nbdkit -s --exit-with-parent file "$dir/$name.img" 2>/dev/null &
    servers+=($!) pids+=($!) mounts+=("$dir/$name")
    until_true 20 test -f "$dir/$name/file" || skip "nbdfuse cannot mount"
done

kill -STOP "${servers[@]}"
sleep 1.1 # until the kernel's cached attributes expire
start
stop
start
until_true 20 says '.osds.up == 1 and any(.checks[]; .code == "DISK_REFUSED" and (.message | test("osd.1: its disk does not respond.*osd.2: its log device does not respond")))' ||
    fail "the hung disks are not named: $(cli status)"
cli -o json disk list | jq -e --arg path "$dir/disk/file" 'any(.[]; .path == $path and .code == "no_answer")' >/dev/null ||
    fail "disk list does not name the hung disk"
refused 9 "does not answer" "$skerry" --admin "$dir/admin.sock" disk add "$dir/disk/file"

kill -CONT "${servers[@]}"
until_true 60 says '.osds.up == 3' || fail "the disks do not return: $(cli status)"
stop
