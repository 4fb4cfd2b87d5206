#!/bin/bash
# Versions, locks and lifecycle agree with a model while the buckets' owner and a gateway are killed. Then compliance
# retention withstands a rollback, deletion of the volume, and an owner whose clock is 400 days ahead.
#
#   tests/process/s3/s3_history.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq python3 cc
need_python boto3
here=$(dirname "$0")
export AWS_EC2_METADATA_DISABLED=true SKERRY=$skerry DEMO=$dir/demo/demo.json PYTHONPATH=$here
owner() { "$skerry" --admin "$(of "$1" admin)" -o json volume show s3 | jq -r '.owner[1:] | tonumber - 1'; }
has_moved() { [ "$(owner $((($1 + 1) % 3)))" -ne "$1" ]; }
bounce() {
    node_kill "$1"
    until_true 60 has_moved "$1" || fail "a dead node owns the buckets"
    node_restart "$@"
    until_true 60 is_whole "$1" || fail "node $1 does not come back"
}

demo_start --size 1G
"$skerry" --admin "$(of 0 admin)" snapshot create volume:s3@empty >/dev/null
timeout 300 python3 -B "$here/s3_history.py" "$dir/stop" >"$dir/model.out" &
model=$!
pids+=("$model")
until_true 60 grep -q running "$dir/model.out" || fail "the model does not start"
for offset in 0 1 0; do
    sleep 2
    bounce $((($(owner 0) + offset) % 3))
done
touch "$dir/stop"
wait "$model" || fail "the buckets differ from the model"
tail -1 "$dir/model.out"
"$skerry" --admin "$(of 0 admin)" volume check s3 >/dev/null || fail "the volume is damaged"

cc -shared -fPIC -o "$dir/ahead.so" "$here/../admin/clock_ahead.c" -ldl
ahead() { LD_PRELOAD=$dir/ahead.so CLOCK_AHEAD_S=$((400 * 86400)) exec "$skerry" "$@"; }
bounce 0 ahead
for _ in 1 2 3 4 5 6; do [ "$(owner 1)" = 0 ] || bounce "$(owner 1)"; done
[ "$(owner 1)" = 0 ] || fail "the node with the wrong clock does not become the owner"
python3 -B - <<'EOF' || fail "a wrong clock ends retention"
from datetime import datetime, timezone
from s3_clients import cli, client, eventually, outcome, refused
s3, at = client(1), {"Bucket": "history", "Key": "clock"}
cli("bucket", "set", "history", "--object-lock", "compliance:2d")
eventually(lambda: outcome(s3.put_object, **at) == "OK")
it = s3.head_object(**at)
assert (it["ObjectLockRetainUntilDate"] - datetime.now(timezone.utc)).days in (1, 2), it
refused("AccessDenied", s3.delete_object, **at, VersionId=it["VersionId"])
cli("snapshot", "rollback", "volume:s3@empty", "--yes", fails="compliance retention")
cli("snapshot", "delete", "volume:s3@empty")
cli("volume", "delete", "s3", "--yes", fails="compliance retention")
EOF
demo_stop
