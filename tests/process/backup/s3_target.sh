#!/bin/bash
# A backup repository in a bucket of Skerry's gateway, or of MinIO if that is on the PATH.
#
#   tests/process/backup/s3_target.sh BUILD_DIR [minio]
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq python3 openssl curl
python3 -c 'import boto3' 2>/dev/null || skip "no boto3"
test=$(realpath "$(dirname "$0")/s3_target.py")

if [ "${2:-}" = minio ]; then
    need minio
    url=http://127.0.0.1:$(free_port) key=minio secret=minio-secret
    HOME=$dir MINIO_ROOT_USER=$key MINIO_ROOT_PASSWORD=$secret MINIO_UPDATE=off MINIO_BROWSER=off MINIO_CI_CD=1 \
        minio server --address "${url#http://}" "$dir/minio" >"$dir/minio.out" 2>&1 &
    pids+=($!)
    until_true 60 curl -sf "$url/minio/health/cluster" || fail "MinIO does not start"
else
    demo_start --size 1G
    url=$(of 0 s3) key=$(jq -r .s3_key "$dir/demo/demo.json") secret=$(jq -r .s3_secret "$dir/demo/demo.json")
fi
cd "$dir" || exit
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=proxy \
    -addext subjectAltName=IP:127.0.0.1 -keyout proxy.key -out proxy.pem 2>/dev/null
AWS_EC2_METADATA_DISABLED=true timeout 400 python3 -B "$test" "$build" "$url" "$key" "$secret" || fail "the S3 target"
