#!/bin/bash
# Two nodes reach one disk through a loop device each, so neither sees the other's lock. The second claims the disk while
# the first is paused, and dies. The first must leave the disk alone until it is told to take it back.
#
#   tests/process/disks/shared_disk.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" = 0 ] || skip "only root can attach loop devices"
need jq losetup qemu-io

truncate -s 256M "$dir/shared"
paths=()
detach() { losetup --detach "${paths[@]}"; }
at_end=(detach)
for i in 0 1; do paths[i]=$(losetup --find --show "$dir/shared") || skip "there is no loop device"; done

cli() { "$skerry" --admin "$(of "$1" admin)" "${@:2}"; }
is_down() { cli 1 -o json osd list | jq -e 'any(.[]; .id == 4 and (.up | not))'; }
reports_claim() {
    cli 0 -o json status |
        jq -e --arg disk "${paths[0]}" 'any(.checks[]; .code == "DISK_REFUSED" and (.message | test("claimed")) and (.action | endswith("disk add " + $disk)))'
}

demo_start --size 256M
cli 0 disk add "${paths[0]}" >/dev/null || fail "disk add"
cli 0 osd set osd.4 --tag shared >/dev/null
cli 0 pool create shared --replicas 1 --pgs 1 --tag shared >/dev/null
cli 0 image create vm 1M --pool shared >/dev/null
qemu-io -f raw -c "write -P 7 0 1M" "$(of 2 nbd)/vm" >/dev/null
until_true 60 is_placed 0 || fail "the cluster does not settle"

old=$(node_pid "$(of 0 dir)")
node_dirs+=("$(of 0 dir)")
kill -STOP "$old"
until_true 30 is_down || fail "the OSD of a paused node stays up"
cli 1 disk add "${paths[1]}" >"$dir/add.out" 2>&1 &
until_true 20 grep "claimed osd.4" "$dir/demo/n2.log" || fail "the disk is opened without a claim"
node_kill 1
kill -CONT "$old"
until_true 30 reports_claim || fail "the old node keeps the disk: $(cli 0 status)"

until_true 30 cli 0 disk add "${paths[0]}" || fail "the advice does not work"
timeout 60 qemu-io -f raw -c "read -P 7 0 1M" "$(of 2 nbd)/vm" >/dev/null || fail "the data has changed"
demo_stop
