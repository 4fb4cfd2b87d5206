#!/bin/bash
# Requests that wait for a dead pool take only their share of each gateway, and give it back when their clients leave.
#
#   tests/process/pools/dead_pool.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
/usr/bin/python3 -c "import nbd" || skip "no python3-libnbd"

demo_start --size 256M
/usr/bin/python3 -B "$(dirname "$0")/dead_pool.py" "$skerry" "$dir/demo" || fail "a dead pool harms others"
demo_stop
