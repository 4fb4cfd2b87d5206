#!/bin/bash
# The NVMe/TCP target of a real cluster, with a host in user space: commands, access, failover and late writes.
#
#   tests/process/nvme/target.sh BUILD_DIR [SCENARIO]...
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"

demo_start --nodes 3
until_true 60 has_voters 0 3 || fail "the cluster has fewer than three voters"
PYTHONPATH=$(dirname "$0")/../common python3 -B "$(dirname "$0")/target.py" "$dir/demo" "${@:2}" || fail "see above"
demo_stop
