#!/bin/bash
# Buckets spread over several volumes, nodes and pools.
#
#   tests/process/s3/s3_shards.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq python3
need_python boto3
export AWS_EC2_METADATA_DISABLED=true SKERRY=$skerry DEMO=$dir/demo/demo.json

demo_start --size 1G
timeout 300 python3 -B "$(dirname "$0")/s3_shards.py" || fail "shards"
demo_stop
