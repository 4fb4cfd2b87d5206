#!/bin/bash
# What applications expect of S3 beyond plain objects, with boto3 and `skerry bucket set`.
#
#   tests/process/s3/s3_features.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq python3
need_python boto3
export AWS_EC2_METADATA_DISABLED=true SKERRY=$skerry DEMO=$dir/demo/demo.json
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }

demo_start --size 1G
cli config set s3.shards 1 >/dev/null
until_true 30 cli volume show s3/1 || fail "no shard"
! cli volume rename s3 other >/dev/null 2>&1 || fail "the catalog was renamed, which adds shards"
cli snapshot create volume:s3@empty >/dev/null
timeout 400 python3 -B "$(dirname "$0")/s3_features.py" || fail "a feature"
cli bucket show locks | has 'object lock  *governance:2d' || fail "bucket show"
cli volume check s3/1 >/dev/null || fail "the volume is damaged"
until_true 30 cli snapshot rollback volume:s3@empty --yes || fail "no rollback, although all compliance retention has ended"
demo_stop
