#!/bin/bash
# The WAL of the buckets loses a legal hold and a public access block. After the salvage, the version stays and the bucket is
# private, whatever its owner does, until the operator runs the report's commands.
#
#   tests/process/disks/salvage_wal.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/disks/flip.sh
. "$(dirname "$0")/flip.sh"
need jq python3
need_python boto3
export AWS_EC2_METADATA_DISABLED=true SKERRY=$skerry DEMO=$dir/demo/demo.json

demo_start --size 256M
cli() { "$skerry" --dir "$(of 0 dir)" "$@"; }
s3() { PYTHONPATH=$(dirname "$0")/../s3 timeout 120 python3 -B - "$@"; }

s3 "$dir/version" <<'PYTHON' || fail "no bucket"
import sys
from s3_clients import client, read
s3, at = client(), {"Bucket": "vault", "Key": "k"}
s3.create_bucket(Bucket="vault", ObjectLockEnabledForBucket=True)
s3.put_bucket_lifecycle_configuration(Bucket="vault", LifecycleConfiguration={
    "Rules": [{"Status": "Enabled", "Filter": {}, "NoncurrentVersionExpiration": {"NoncurrentDays": 1}}]})
with open(sys.argv[1], "w") as file:
    file.write(s3.put_object(**at, Body=b"evidence", ACL="public-read")["VersionId"])
assert read(client(key=None), **at) == b"evidence"
for i in range(20):  # so that the damaged block has none of the above
    s3.put_object(Bucket="vault", Key=f"filler-{i}", Body=b"%04d" % i * 400)
s3.put_object(Bucket="vault", Key="here-the-wal-is-damaged")
s3.put_object_legal_hold(**at, LegalHold={"Status": "ON"})
s3.put_public_access_block(Bucket="vault", PublicAccessBlockConfiguration={"IgnorePublicAcls": True})
PYTHON
flip "" here-the-wal-is-damaged
cli -o json volume salvage s3 >"$dir/report.json"
jq -e 'any(.losses[]; .kind == "recent_changes")' "$dir/report.json" >/dev/null || fail "the WAL is not damaged: $(cat "$dir/report.json")"

s3 "$(cat "$dir/version")" <<'PYTHON' || fail "the salvage has failed open"
import sys
from s3_clients import cli, client, read, refused
s3, at = client(), {"Bucket": "vault", "Key": "k"}
s3.delete_bucket_policy(Bucket="vault")
refused("AccessDenied", s3.delete_object, **at, VersionId=sys.argv[1], BypassGovernanceRetention=True)
refused("AccessDenied", client(key=None).get_object, **at)
assert read(s3, **at) == b"evidence" and cli("bucket", "show", "vault")["quarantine"] == "salvage"
PYTHON
cli volume salvage s3 | has "skerry bucket set vault --quarantine off" || fail "the report does not say how to lift it"

jq -r '.losses[].command | values' "$dir/report.json" >"$dir/commands"
[ "$(wc -l <"$dir/commands")" = 2 ] || fail "expected commands for the quarantine and the lifecycle rules"
PATH=$(dirname "$skerry"):$PATH SKERRY_ADMIN=$(of 0 admin) sh -e "$dir/commands" >/dev/null || fail "the report's commands fail"
s3 "$(cat "$dir/version")" <<'PYTHON' || fail "the quarantine is not lifted"
import sys
from s3_clients import client, read
at = {"Bucket": "vault", "Key": "k"}
assert read(client(key=None), **at) == b"evidence"
client().delete_object(**at, VersionId=sys.argv[1])
PYTHON
echo "salvage_wal: all is well"
