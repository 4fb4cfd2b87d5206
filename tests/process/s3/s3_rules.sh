#!/bin/bash
# Where policies, copies, locks and lifecycle rules meet each other.
#
#   tests/process/s3/s3_rules.sh BUILD_DIR [CASE...]
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq python3
need_python boto3
export AWS_EC2_METADATA_DISABLED=true SKERRY=$skerry DEMO=$dir/demo/demo.json

demo_start --size 2G
timeout 300 python3 -B "$(dirname "$0")/s3_rules.py" "${@:2}" || fail "a case"
demo_stop
