#!/bin/bash
# Merges keep every block, with replicas and with erasure coding: see merges.py.
#
#   tests/process/images/merges.sh BUILD_DIR [SEED]
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need python3

demo_start --size 1G
python3 "$(dirname "$0")/merges.py" "$skerry" "$dir/demo/demo.json" "${2:-1}" || fail "merges"
demo_stop
