#!/bin/bash
# 64 KiB of a disk's log are rebuilt. With a longer gap the disk is brought up to date from the others, or stays closed
# if it has the only replica of anything.
#
#   tests/process/disks/bad_log.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq qemu-io

on() { "$skerry" --admin "$(of "$1" admin)" "${@:2}"; }
is_refused() { on 2 -o json status | jq -e '.checks[] | select(.code == "DISK_REFUSED")'; }
io() { # NODE read|write PATTERN: one request for each of 100 objects
    seq -f "$2 -P $3 %.0f 4k" 0 131072 $((99 * 131072)) | qemu-io -f raw "$(of "$1" nbd)/vm" >"$dir/io.out" 2>&1
    ! grep -q 'failed' "$dir/io.out" || fail "$2 of pattern $3 through node $1"
}
behind_boot() { od -An -tu4 -j1420 -N4 "$(disk_of 2)"; }
# Writes a pattern, stops the third node at once, and zeroes the blocks of its log that end with its last record.
damage() { # PATTERN BLOCKS
    local byte
    io 0 write "$1"
    node_stop 2
    "$skerry" -o json store dump "$(disk_of 2)" --ring |
        jq -s 'map(select(.type == "block" and .standing == "needed")) | sort_by(.seq) |
            (map(select(.used > 0))[-1].seq) as $last | .[] | select(.seq <= $last).byte' >"$dir/needed"
    [ "$(wc -l <"$dir/needed")" -gt $(($2 + 20)) ] || fail "the log is too short"
    for byte in $(tail -n "$2" "$dir/needed"); do
        dd if=/dev/zero of="$(disk_of 2)" bs=4096 seek=$((byte / 4096)) count=1 conv=notrunc,fsync status=none
    done
}
comes_back() {
    node_restart 2
    until_true 60 is_whole 2 || fail "the disk does not come back"
}

demo_start --size 1G
on 0 image create vm 64M >/dev/null

damage 1 16
"$skerry" store check "$(disk_of 2)" | has log_rebuilt || fail "64 KiB cannot be rebuilt"
comes_back
[ "$(behind_boot)" -eq 0 ] || fail "a log that could be rebuilt is discarded"

damage 2 40
! "$skerry" store check "$(disk_of 2)" >/dev/null || fail "a long gap passes the check"
comes_back
discarded=$(behind_boot)
[ "$discarded" -gt 0 ] || fail "the log is not discarded"
io 2 read 2
node_kill 2
"$skerry" store export vm "$(disk_of 2)" --dir "$(of 2 dir)" --output "$dir/vm" >/dev/null || fail "the disk lacks the image"
seq -f "read -P 2 %.0f 4k" 0 131072 $((99 * 131072)) | qemu-io -r -f raw "$dir/vm" >"$dir/io.out"
! grep -q failed "$dir/io.out" || fail "the disk has older data"
comes_back

on 0 pool create single --replicas 1 --pgs 16 >/dev/null
until_true 60 is_whole 2 || fail "the new pool is not whole"
damage 3 40
node_restart 2
until_true 30 is_refused || fail "a disk with the only replica is not refused"
sleep 8 # several of the node's looks for its disks
is_refused >/dev/null || fail "the disk is no longer refused"
[ "$(behind_boot)" -eq "$discarded" ] || fail "the only replica has gone back to older data"
io 2 read 3
