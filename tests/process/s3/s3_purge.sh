#!/bin/bash
# `bucket delete --force` empties a bucket on a shard whose pool is full, although a client goes on writing and the owner dies.
# A repetition of its request spares the next bucket of that name.
#
#   tests/process/s3/s3_purge.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need curl jq python3
need_python boto3
here=$(dirname "$0")
export AWS_EC2_METADATA_DISABLED=true SKERRY=$skerry DEMO=$dir/demo/demo.json PYTHONPATH=$here

demo_start --size 256M
timeout 300 python3 -B - <<'EOF' || fail "the forced deletion"
import json, os, signal, subprocess
from concurrent.futures import ThreadPoolExecutor
from s3_clients import DEMO, cli, client, eventually, outcome, read

cli("pool", "create", "other", "--replicas", "3")
cli("volume", "create", "s3/shard", "--buckets", "--pool", "other")
for bucket in "doomed", "kept":
    cli("bucket", "create", bucket, "--pool", "other")
cli("bucket", "set", "doomed", "--versioning", "enabled")
owner = int(cli("volume", "show", "s3/shard")["owner"][1:]) - 1
DEMO["nodes"].sort(key=lambda node, last=DEMO["nodes"][owner]: node is last)  # cli() and client() ask the first
s3, large = client(), os.urandom(8 << 20)


def put(bucket, key, body=b"x"):
    return outcome(s3.put_object, Bucket=bucket, Key=key, Body=body)


def force():
    return json.loads(subprocess.check_output(["curl", "-sS", "--unix-socket", DEMO["nodes"][0]["admin"], "-X", "POST",
                                               "-H", "Idempotency-Key: " + "7" * 32, "http://x/api/v1/buckets/doomed/deletion"]))


def is_gone():
    got = put("doomed", "late")
    assert got in ("InvalidBucketState", full, "NoSuchBucket"), got
    return got == "NoSuchBucket"


assert put("kept", "k", large) == "OK"
s3.copy_object(Bucket="doomed", Key="shared", CopySource="kept/k")
with ThreadPoolExecutor(8) as pool:
    assert set(pool.map(lambda n: put("doomed", str(n % 700)), range(1500))) == {"OK"}
while (full := put("doomed", "large", large)) == "OK":
    pass
assert full == "XMinioStorageFull", full

cli("jobs", "pause", "lifecycle")
assert force() == {"name": "doomed", "deleted": False}
assert [job["state"] for job in cli("jobs") if job["kind"] == "bucket_deletion"] == ["paused"]
cli("jobs", "resume", "lifecycle")
os.kill(DEMO["nodes"][-1]["pid"], signal.SIGKILL)
eventually(is_gone, 120)
eventually(lambda: put("kept", "room", large) == "OK", 120)

cli("bucket", "create", "doomed", "--pool", "other")
assert put("doomed", "new") == "OK"
assert force() == {"name": "doomed", "deleted": False}
assert put("doomed", "newer") == "OK" and read(s3, Bucket="doomed", Key="new") == b"x"
assert read(s3, Bucket="kept", Key="k") == large
cli("volume", "check", "s3/shard")
EOF
demo_stop
