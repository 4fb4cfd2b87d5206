#!/bin/bash
# With two nodes up, a clock that is 400 days behind does not shorten default retention.
#
#   tests/process/s3/s3_slow_clock.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq python3 cc
need_python boto3
here=$(dirname "$0")
export AWS_EC2_METADATA_DISABLED=true SKERRY=$skerry DEMO=$dir/demo/demo.json PYTHONPATH=$here
cc -shared -fPIC -o "$dir/ahead.so" "$here/../admin/clock_ahead.c" -ldl
behind() { LD_PRELOAD=$dir/ahead.so CLOCK_AHEAD_S=$((-400 * 86400)) exec "$skerry" "$@"; }

demo_start --size 1G
node_kill 1
node_restart 1 behind
until_true 60 is_whole 1 || fail "the node does not come back"
python3 -B - <<'EOF' || fail "a slow clock shortens retention"
import os, signal, time
from datetime import datetime, timezone
from s3_clients import DEMO, cli, client, eventually, outcome
s3, at = client(), {"Bucket": "locked", "Key": "k"}
cli("bucket", "create", "locked")
cli("bucket", "set", "locked", "--versioning", "enabled", "--object-lock", "governance:2d")
eventually(lambda: outcome(s3.put_object, **at) == "OK")
os.kill(DEMO["nodes"][2]["pid"], signal.SIGKILL)
end = time.monotonic() + 15  # for the two clocks to be compared
while time.monotonic() < end:
    assert outcome(s3.put_object, **at) in ("OK", "ServiceUnavailable")
    until = s3.head_object(**at)["ObjectLockRetainUntilDate"]
    assert (until - datetime.now(timezone.utc)).days in (1, 2), until
    time.sleep(1)
EOF
demo_stop
