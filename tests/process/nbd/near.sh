#!/bin/bash
# Who writes to an image reads it from the copy on its own node: also a clone, and never what another
# host has overwritten while that node stood still.
#
#   tests/process/nbd/near.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq qemu-io
/usr/bin/python3 -c "import nbd" 2>/dev/null || skip "no python3-libnbd"

demo_start --size 1G
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }

cli image create base 4M >/dev/null
qemu-io -f raw -c "write -P 1 0 4M" "$(of 0 nbd)/base" >/dev/null
cli snapshot create base@gold >/dev/null
cli image clone base@gold vm >/dev/null
until_true 20 qemu-io -f raw -c "read 0 4k" "$(of 1 nbd)/vm" || fail "node 2 does not know the clone"

/usr/bin/python3 -B "$(dirname "$0")/near.py" "$skerry" "$dir/demo/demo.json" || fail "near reads"
demo_stop
