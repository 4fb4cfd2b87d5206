#!/bin/bash
# A snapshot of several images that are being written to is of one moment: see group_cut.py.
#
#   tests/process/images/group_cut.sh BUILD_DIR [SNAPSHOTS]
. "$(dirname "$0")/../lib.sh"
need python3

demo_start --size 1G
python3 "$(dirname "$0")/group_cut.py" "$skerry" "$dir/demo/demo.json" "${2:-12}" || fail "a group of images"
demo_stop
