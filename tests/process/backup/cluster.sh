#!/bin/bash
# Backups of a cluster: runs one of the programs in this folder, each of which starts its own clusters.
#
#   tests/process/backup/cluster.sh BUILD_DIR images|evidence|unattended|endpoint|everything|standby|failover|faults|s3_keys|disks|disks_outdated [minio]
#
# endpoint, everything and standby keep their repositories in the S3 of a second Skerry, or of MinIO.
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need python3 nfs-cp
python3 -c 'import boto3, nbd' 2>/dev/null || skip "no boto3 or libnbd for Python"
if [ "${3:-}" = minio ]; then
    need minio
    minio_port=$(free_port)
fi
export AWS_EC2_METADATA_DISABLED=true

python3 -B "$(dirname "$0")/${2:?}.py" "$skerry" "$dir" "${minio_port:-}" &
pids+=($!)
wait $! || fail "$2"
