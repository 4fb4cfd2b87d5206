#!/bin/bash
# The CSI controller takes over an export that release 0.3 has stored without its holders.
# shellcheck source=tests/process/upgrade/left/common.sh
. "$(dirname "$0")/common.sh"
release_select cd3ead54
release_program
OLD_SKERRY=$old "$top/tests/kubernetes/csi/upgrade.py" "$build" || fail "upgrade.py"
