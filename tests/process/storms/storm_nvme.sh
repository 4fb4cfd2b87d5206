#!/bin/bash
# A node's NVMe/TCP target under random commands and PDUs, at every limit and beyond it: storm_nvme.py says which.
#
#   tests/process/storms/storm_nvme.sh BUILD_DIR [--seconds N] [--seed S] [--clients N]
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"

demo_start --nodes 1
DEMO=$dir/demo PYTHONPATH=$(dirname "$0")/../common python3 -B "$(dirname "$0")/storm_nvme.py" "$@" || fail "see above"
demo_stop
