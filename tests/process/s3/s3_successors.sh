#!/bin/bash
# A new pool, bucket, S3 user, image or volume inherits no rights from an earlier one of its name.
#
#   tests/process/s3/s3_successors.sh BUILD_DIR [STEP...]
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq python3
need_python boto3
export AWS_EC2_METADATA_DISABLED=true SKERRY=$skerry DEMO=$dir/demo/demo.json DIR=$dir

demo_start --size 1G
timeout 200 python3 -B "$(dirname "$0")/s3_successors.py" "${@:2}" || fail "successors"
demo_stop
