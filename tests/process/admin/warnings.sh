#!/bin/bash
# What commands say before they fill the disks, or lose data of several pools.
#
#   tests/process/admin/warnings.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq qemu-io

demo_start --size 256M
ask=("$skerry" --admin "$(of 0 admin)")
cli() { "${ask[@]}" "$@"; }

# ---- No room ----

cli pool create single --replicas 1 --pgs 64 >/dev/null
cli image create fixed 160M >/dev/null
until_true 20 qemu-io -f raw -c "write -P 1 0 160M" "$(of 0 nbd)/fixed" || fail "no write"
stores() { cli -o json pool show "$1" | jq -e ".stored_bytes $2 * 1048576"; }
until_true 20 stores default ">= 160" || fail "what is written is not counted"
refused 6 "only 2 hosts would be left" "${ask[@]}" osd drain osd.3 # what cannot move needs no room
cli image delete fixed --yes --now >/dev/null
until_true 60 stores default "< 1" || fail "the room does not come back"
cli image create big 512M --pool single >/dev/null
until_true 20 qemu-io -f raw -c "write -P 1 0 500M" "$(of 0 nbd)/big" || fail "no write"
until_true 20 stores single ">= 500" || fail "what is written is not counted"
refused 6 "would fill them" "${ask[@]}" osd out osd.3
cli jobs pause recovery >/dev/null
cli pool set single --replicas 2 --dry-run 2>&1 | has "no space for so many replicas" || fail "a dry run does not warn"
cli -o json pool show single | jq -e '.replicas == 1 and .replicas_that_fit == 1' >/dev/null || fail "wrong replicas after a dry run"
cli pool set single --replicas 2 2>&1 | has "no space for so many replicas" || fail "more copies than fit are made without a word"
cli pool set single --replicas 1 --yes 2>&1 | has "no space" && fail "fewer copies need room"
cli image delete big --yes --now >/dev/null
until_true 20 cli pool delete single || fail "pool delete"
cli jobs resume recovery >/dev/null

# ---- A node with the last copies of two pools, and a name that is a disk's number ----

"$skerry" --admin "$(of 2 admin)" disk add "$dir/fourth" --size 128M >/dev/null
cli osd set osd.3 --class first >/dev/null
cli osd set osd.4 --class second >/dev/null
cli pool create scratch --replicas 1 --class first --pgs 4 >/dev/null
cli pool create precious --replicas 1 --class second --pgs 4 >/dev/null
cli node rename n2 3 >/dev/null
until_true 60 is_whole 0 || fail "not whole"
node_kill 2
is_down() { cli -o json status | jq -e '.osds.up == 2'; }
until_true 20 is_down || fail "the disks of a dead node are up"
refused 6 "alone" "${ask[@]}" node remove n3 --lost
grep -q "2 pools lose data: scratch, precious" "$dir/refused.out" || fail "not all pools are named: $(cat "$dir/refused.out")"
refused 1 "" "${ask[@]}" osd ok-to-stop 3
