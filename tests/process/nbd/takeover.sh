#!/bin/bash
# A host takes over an image through the previous writer's node, while that writer's writes wait for PGs that are down.
#
#   tests/process/nbd/takeover.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq
/usr/bin/python3 -c "import nbd" 2>/dev/null || skip "no python3-libnbd"

demo_start --size 512M
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
cli pool create single --replicas 1 >/dev/null
until_true 30 is_whole 0 || fail "the pool is not ready"
cli image create disk 8M --pool single >/dev/null
/usr/bin/python3 -B "$(dirname "$0")/takeover.py" "$dir/demo"
