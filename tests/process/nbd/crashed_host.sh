#!/bin/bash
# A host crashes while its writes are queued at a node, and comes back. None of them replaces a newer write.
#
#   tests/process/nbd/crashed_host.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq
/usr/bin/python3 -c "import nbd" 2>/dev/null || skip "no python3-libnbd"

demo_start --size 512M
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
for image in same other late live; do cli image create $image 4M >/dev/null; done
for image in same other late; do cli image set $image --iops 20 >/dev/null; done
/usr/bin/python3 -B "$(dirname "$0")/crashed_host.py" "$(of 0 nbd)" "$(of 1 nbd)"
