#!/bin/bash
# A page of another origin in a real browser uploads to a bucket. s3_page.py has the same exchange without one.
#
#   tests/process/s3/s3_browser.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need chromium jq
need_python boto3

demo_start --nodes 1 --size 1G
timeout 150 python3 -B "$(dirname "$0")/s3_browser.py" "$(of 0 s3)" "$(jq -r .s3_key "$dir/demo/demo.json")" \
    "$(jq -r .s3_secret "$dir/demo/demo.json")" "$dir/browser" || fail "a page in a browser"
demo_stop
