#!/bin/bash
# Users restore files from .snapshot, inline ones too, and can change nothing there. Look-ups read no device.
#
#   tests/process/nfs/snapshot_folder.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq python3

demo_start --size 256M
timeout 200 python3 -B "$(dirname "$0")/snapshot_folder.py" "$skerry" "$dir/demo/demo.json" || fail ".snapshot"
