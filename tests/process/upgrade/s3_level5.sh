#!/bin/bash
# Beside a node of release 0.4, SHA-512 and MD5 checksums and `bucket delete --force` are refused. After its upgrade they work,
# also on the objects that it has stored.
#
#   tests/process/upgrade/s3_level5.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
need jq python3
python3 -c 'import boto3' 2>/dev/null || skip "no boto3"
release_select d7b88dc7
release_program
export AWS_EC2_METADATA_DISABLED=true SKERRY=$skerry DEMO=$dir/demo/demo.json

upgrade() {
    node_kill "$1"
    node_restart "$1" "$skerry"
    until_true 60 is_whole "$1" || fail "node $1 does not come back"
}
step() {
    PYTHONPATH=$top/tests/process/s3 python3 -B - "$1" <<'END' || fail "$1"
import base64, hashlib, sys
from s3_clients import cli, client, eventually, outcome

s3, at = client(), {"Bucket": "docs", "Key": "k"}


def outcomes(name):
    def replace_checksum(request, **_):
        """Older releases of boto3 do not know these, and newer ones add their own."""
        for header in [header for header in request.headers if "checksum" in header.lower()]:
            del request.headers[header]
        request.headers["x-amz-checksum-" + name] = base64.b64encode(hashlib.new(name, b"").digest()).decode()

    putter = client()
    putter.meta.events.register("before-sign", replace_checksum)
    return {outcome(putter.put_object, Bucket="docs", Key=name),
            outcome(s3.create_multipart_upload, **at, ChecksumAlgorithm=name.upper()),
            outcome(s3.copy_object, Bucket="docs", Key="copy", CopySource=at, ChecksumAlgorithm=name.upper())}


if sys.argv[1] == "old":
    s3.create_bucket(Bucket="docs")
    s3.put_bucket_versioning(Bucket="docs", VersioningConfiguration={"Status": "Enabled"})
    for size in 10, 100_000:
        s3.put_object(**at, Body=b"x" * size)
elif sys.argv[1] == "mixed":
    assert outcomes("md5") == outcomes("sha512") == {"NotImplemented"} and outcomes("sha256") == {"OK"}
    cli("bucket", "delete", "docs", "--force", "--yes", fails="upgrade_unfinished")
else:
    eventually(lambda: outcomes("md5") == outcomes("sha512") == {"OK"}, 20)
    cli("bucket", "delete", "docs", "--force", "--yes")
    eventually(lambda: cli("bucket", "list") == [])
    cli("volume", "check", "s3")
END
}
is_upgraded() { "$skerry" --admin "$(of 0 admin)" -o json status | jq -e '.level >= 5'; }

skerry=$old demo_start --size 256M
until_true 60 has_voters 0 3 || fail "the cluster has fewer than three voters"
step old
upgrade 0
upgrade 1
step mixed
upgrade 2
until_true 60 is_upgraded || fail "the feature level does not rise"
step upgraded
