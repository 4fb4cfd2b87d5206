#!/bin/bash
# While one of three hosts is down, a disk is replaced and another is drained, in a replicated and an EC pool. Status
# never calls data on two hosts whole.
#
#   tests/process/cluster/replace_degraded.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq qemu-img

demo_start --size 256M
cli() { timeout 100 "$skerry" --admin "$(of 0 admin)" --dir "$(of 0 dir)" "$@"; }
status_says() { { cli -o json status || true; } | jq -e "$1" >/dev/null; }
disk_of_n1() { cli -o json osd list | jq -r '.[] | select(.node == "n1") | .name'; }
check_images() {
    for pool in default coded; do
        qemu-img compare -q -f raw -F raw "$dir/data" "$(of 0 nbd)/$pool" || fail "the image in pool $pool has changed"
    done
}

cli pool create coded --ec 2+1 --pgs 8 >/dev/null
until_true 60 status_says '.pgs.whole == .pgs.total' || fail "the new pool is not whole"
head -c 8M /dev/urandom >"$dir/data"
for pool in default coded; do
    cli image create $pool 8M --pool $pool >/dev/null
    qemu-img convert -n -f raw -O raw "$dir/data" "$(of 0 nbd)/$pool"
done
node_kill 2
until_true 60 status_says '.osds.up == 2 and .pgs.degraded == .pgs.total' || fail "the third host is not missed"

cli osd replace "$(disk_of_n1)" "$dir/second" --size 256M >/dev/null &
replacing=$!
while kill -0 $replacing 2>/dev/null; do
    status_says '.pgs.whole == 0' || fail "data on two hosts counts as whole"
    sleep 0.3
done
wait $replacing || fail "the disk was not replaced: $(cli osd list)"
check_images

old=$(disk_of_n1)
refused 6 "would be left" "$skerry" --admin "$(of 0 admin)" osd drain "$old"
cli disk add "$dir/third" --size 256M >/dev/null
cli osd drain "$old" >/dev/null || fail "the disk was not drained: $(cli osd list)"
cli osd remove "$old" >/dev/null
check_images

node_restart 2
until_true 90 status_says '.pgs.whole == .pgs.total' || fail "the third host does not catch up: $(cli status)"
check_images
echo "replace_degraded: all is well"
