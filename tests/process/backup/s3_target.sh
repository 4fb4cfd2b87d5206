#!/bin/bash
# A backup repository in a bucket of Skerry's gateway, or of MinIO, which servers.sh puts on the PATH.
#
#   tests/process/backup/s3_target.sh BUILD_DIR [minio]
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq python3 openssl
need_python boto3
test=$(realpath "$(dirname "$0")/s3_target.py")

server=("${2:-}")
if [ -z "${2:-}" ]; then
    demo_start --size 1G
    server=("$(of 0 s3)" "$(jq -r .s3_key "$dir/demo/demo.json")" "$(jq -r .s3_secret "$dir/demo/demo.json")")
fi
cd "$dir" || exit
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=proxy \
    -addext subjectAltName=IP:127.0.0.1 -keyout proxy.key -out proxy.pem 2>/dev/null
AWS_EC2_METADATA_DISABLED=true timeout 400 python3 -B "$test" "$build" "${server[@]}" || fail "the S3 target"
