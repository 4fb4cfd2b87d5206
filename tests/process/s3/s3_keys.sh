#!/bin/bash
# Access keys: presets, policies, expiry, import, and the list of shared buckets.
#
#   tests/process/s3/s3_keys.sh BUILD_DIR [CASE...]
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq python3 restic rclone
need_python boto3
export AWS_EC2_METADATA_DISABLED=true SKERRY=$skerry DEMO=$dir/demo/demo.json

demo_start --size 1G
timeout --foreground 300 python3 -B "$(dirname "$0")/s3_keys.py" "${@:2}" || fail "a case"
demo_stop
