#!/bin/bash
# Backups of a cluster: runs one of the programs in this folder, each of which starts its own clusters.
#
#   tests/process/backup/cluster.sh BUILD_DIR PROGRAM [minio|rclone|seaweedfs]
#
# Repositories in S3 are kept by a second Skerry, or by the named server, which servers.sh puts on the PATH.
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need python3 nfs-cp
need_python boto3 nbd
export AWS_EC2_METADATA_DISABLED=true

python3 -B "$(dirname "$0")/${2:?}.py" "$skerry" "$dir" "${3:-}" &
pids+=($!)
wait $! || fail "$2"
