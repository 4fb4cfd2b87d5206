#!/bin/bash
# Large NFS reads and S3 GETs come from the gateway's own replica, and never show what was overwritten.
#
#   tests/process/nfs/local_reads.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq python3 curl

demo_start --size 256M
timeout 200 python3 -B "$(dirname "$0")/local_reads.py" "$skerry" "$dir/demo/demo.json" || fail "local reads"
demo_stop
