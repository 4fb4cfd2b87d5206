#!/bin/bash
# S3 through the nodes of a cluster, with the demo's key: all that a client of our own looks at, answers beside botocore's
# model of them, and an upload and a download during which the owner of the buckets is killed.
#
#   tests/process/s3/s3.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq python3
need_python boto3

demo_start --size 2G
key=$(jq -r .s3_key "$dir/demo/demo.json") secret=$(jq -r .s3_secret "$dir/demo/demo.json")
raw() { # NODE [WHAT...]
    local url
    url=$(of "$1" s3)
    shift
    timeout 400 python3 -B "$(dirname "$0")/s3_raw.py" "${url#http://}" "$key" "$secret" "$@"
}

raw 0 || fail "a client of the first node"
AWS_EC2_METADATA_DISABLED=true timeout 60 python3 -B "$(dirname "$0")/s3_model.py" "$(of 0 s3)" "$key" "$secret" ||
    fail "answers are not what clients expect"
owner=$("$skerry" --admin "$(of 0 admin)" -o json volume show s3 | jq -r '.owner[1:] | tonumber - 1')
one=$(((owner + 1) % 3)) other=$(((owner + 2) % 3))
raw "$one" upload >"$dir/upload" &
client=$!
until grep -q half "$dir/upload"; do kill -0 $client 2>/dev/null || break; sleep 0.05; done
kill -9 "$(of "$owner" pid)"
wait $client || fail "an upload while the owner of the buckets was killed"
raw "$other" download || fail "another node gives other data"

url=$(of "$other" s3)
python3 -B "$(dirname "$0")/s3_raw.py" "${url#http://}" "$key" "$secret" slow_downloads >"$dir/slow" &
client=$!
pids+=("$client")
holds_little() { curl -s "$(of "$other" metrics)" | awk '/^skerry_s3_memory_bytes/ { print; is_little = $2 < 16 * 2^20 } END { exit !is_little }'; }
until_true 20 grep -q reading "$dir/slow" || fail "slow downloads do not begin"
until_true 15 holds_little || fail "slow downloads keep the buffers: $(holds_little)"
kill "$client" || fail "a slow download was cut"

curl -s "$(of "$one" metrics)" >"$dir/metrics" # whole: grep -q would end before curl, which fails then
grep -q '^skerry_s3_requests_total{op="put",result="done"} [1-9]' "$dir/metrics" || fail "no metrics"
demo_stop
