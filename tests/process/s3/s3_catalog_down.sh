#!/bin/bash
# While the catalog's pool is down, gateways find buckets on shards that they have never used. They stay alive for a load balancer.
#
#   tests/process/s3/s3_catalog_down.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq python3
need_python boto3
here=$(dirname "$0")
export AWS_EC2_METADATA_DISABLED=true SKERRY=$skerry DEMO=$dir/demo/demo.json PYTHONPATH=$here

demo_start --size 1G
timeout 300 python3 -B - <<'EOF' || fail "buckets on a shard need the catalog"
import http.client, os, signal, threading, time
from s3_clients import DEMO, cli, client, outcome, read
cli("volume", "delete", "s3", "--yes")
cli("pool", "create", "frail", "--replicas", "3", "--min-size", "3")
cli("volume", "create", "s3", "--buckets", "--pool", "frail")
cli("volume", "create", "s3/empty", "--buckets", "--pool", "frail")
cli("volume", "create", "s3/sturdy", "--buckets", "--pool", "default")
for bucket in "source", "target":
    cli("bucket", "create", bucket, "--pool", "default")
owner = int(cli("volume", "show", "s3")["owner"][1:]) - 1
os.kill(DEMO["nodes"][owner]["pid"], signal.SIGKILL)
one, other = (client((owner + n) % 3) for n in (1, 2))
needs_catalog = threading.Thread(target=outcome, args=[one.head_bucket], kwargs={"Bucket": "nowhere"}, daemon=True)
needs_catalog.start()
time.sleep(3)
print("the catalog is down", flush=True)
one.put_object(Bucket="source", Key="k", Body=b"found")
other.copy_object(Bucket="target", Key="k", CopySource="source/k")
assert read(one, Bucket="target", Key="k") == b"found" and needs_catalog.is_alive()
probe = http.client.HTTPConnection(DEMO["nodes"][(owner + 1) % 3]["s3"].removeprefix("http://"), timeout=20)
for path, status in ("live", 200), ("ready", 200), ("cluster", 503):
    probe.request("HEAD", "/minio/health/" + path)
    with probe.getresponse() as answer:
        assert answer.status == status, (path, answer.status)
EOF
demo_stop
