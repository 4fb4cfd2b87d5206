#!/bin/bash
# Disks of release 0.4 get their sums after the upgrade. Comparing their replicas then reads hardly any page of the index, and
# placement groups move intact.
# shellcheck source=tests/process/upgrade/left/common.sh
. "$(dirname "$0")/common.sh"
need curl nbdcopy
objects=16384
release_start d7b88dc7 --size 1G

total() { api metrics | jq -r '.[].metrics[]' | awk "/^skerry_osd_$1{/ { sum += \$2 } END { printf \"%d\", sum }"; }
has_sums() { [ "$(cat "$dir"/demo/n?.log | grep -c 'has summed up its index')" = 3 ]; }
has_compared() { [ "$(total compared_objects_total)" -ge "$1" ]; }
has_copied() { [ "$(total recovered_objects_total)" -gt 0 ]; }
checksum() { nbdcopy "$(of 0 nbd)/vm" - | cksum; }

cli config set disk.memory 256K
cli image create vm $((objects * 128))K
"$old" --dir "$(of 0 dir)" bench vm --yes --fill --size 4K --stride 128K >/dev/null
before=$(checksum)

upgrade
until_true 60 has_sums || fail "a disk does not count its sums"

cli config set scrub.period 1m
until_true 60 has_compared $((objects / 8)) || fail "no replicas are compared"
pages=$(($(total index_page_bytes) / 4096))
reads=$(total index_page_reads_total)
until_true 120 has_compared $(($(total compared_objects_total) + objects)) || fail "the comparison does not go on"
reads=$(($(total index_page_reads_total) - reads))
echo "comparing a third of the replicas read $reads of $pages index pages"
[ $((3 * reads * 50)) -le "$pages" ] || fail "comparing equal replicas reads over 2 % of their index"

cli disk add "$dir/demo/n1/second" --size 1G
until_true 60 has_copied || fail "nothing moves to the new disk"
until_true 120 is_placed 0 || fail "the moves do not end"
[ "$(checksum)" = "$before" ] || fail "the image has changed"
