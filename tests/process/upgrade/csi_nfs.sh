#!/bin/bash
# The CSI driver mounts the volumes of release 0.4, which lacks NFSv4.2. Needs root.
#
#   tests/process/upgrade/csi_nfs.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
release_select d7b88dc7
release_program

OLD_SKERRY=$old unshare --net --pid --mount-proc --kill-child "$top/tests/kubernetes/csi/workers.py" "$build" nfs_version
