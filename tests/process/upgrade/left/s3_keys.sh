#!/bin/bash
# S3 keys of release 0.3 keep their rights, and can be given a policy.
# shellcheck source=tests/process/upgrade/left/common.sh
. "$(dirname "$0")/common.sh"
need_python boto3
release_start cd3ead54 --size 256M

expect() { # KEY:RIGHTS...: on every node, it may (l)ist, (w)rite, and change (s)ettings
    python3 - "$dir" "$@" <<'END' || fail "expected: $*"
import json, sys
from s3_clients import client, eventually, outcome
for name, rights in (word.split(":") for word in sys.argv[2:]):
    key = json.load(open(f"{sys.argv[1]}/{name}"))
    for s3 in (client(node, key["id"], key["secret"]) for node in range(3)):
        calls = ("l", s3.list_objects, {}), ("w", s3.put_object, {"Key": "k"}), ("s", s3.delete_bucket_policy, {})
        eventually(lambda: all(outcome(call, Bucket="docs", **more) == ("OK" if right in rights else "AccessDenied")
                               for right, call, more in calls), 20)
END
}

cli s3 key create ann --bucket docs >"$dir/writer"
cli s3 key create ann --read-only >"$dir/reader"
cli bucket create docs --user ann

upgrade
expect writer:lws reader:l
cli s3 key set "$(jq -r .id "$dir/writer")" --preset objects-only
restart 0 # the keys are read back from disk
expect writer:lw reader:l
