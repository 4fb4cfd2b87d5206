#!/bin/bash
# Deleted and replaced objects give their space back within seconds, unless a download still needs them.
#
#   tests/process/s3/s3_space.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq python3
need_python boto3
export AWS_EC2_METADATA_DISABLED=true SKERRY=$skerry DEMO=$dir/demo/demo.json

demo_start --size 256M
python3 -B "$(dirname "$0")/s3_space.py" || fail "dead objects are freed too late or too early"
demo_stop
