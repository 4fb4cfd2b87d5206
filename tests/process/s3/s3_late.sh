#!/bin/bash
# A client of S3 gives its changes up at a gateway that stands still, makes them again through another one, and then newer
# ones. What the first gateway does when it goes on undoes nothing. And no upload ends well whose key was deleted meanwhile,
# or whose buckets went back to a snapshot.
#
#   tests/process/s3/s3_late.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq python3

SKERRY_LOOPS=4 demo_start
key=$(jq -r .s3_key "$dir/demo/demo.json") secret=$(jq -r .s3_secret "$dir/demo/demo.json")
port() { of "$1" s3 | sed 's/.*://'; }
late() { python3 -B "$(dirname "$0")/s3_late.py" "$@"; }

roles() { # the index of the node that owns the buckets, and of the others
    owner=$("$skerry" --admin "$(of 0 admin)" -o json volume show s3 | jq -r '.owner[1:] | tonumber - 1')
    gateway=$(((owner + 1) % 3)) other=$(((owner + 2) % 3))
}
roles
late "$key" "$secret" "$(port $gateway)" "$(node_pid "$(of $gateway dir)")" "$(port $other)" || fail "a late change"

"$skerry" --admin "$(of 0 admin)" -o json s3 key create bob >"$dir/bob.json"
bob=$(jq -r .id "$dir/bob.json")
late "$bob" "$(jq -r .secret "$dir/bob.json")" "$(port $gateway)" withdrawn "$skerry" --admin "$(of 0 admin)" s3 key delete "$bob" ||
    fail "a key that is gone"
"$skerry" --admin "$(of $other admin)" -o json bucket list | jq -e '.[] | select(.name == "withdrawn") | .objects == 0' >/dev/null ||
    fail "an object without a key"

late "$key" "$secret" "$(port $gateway)" rolled "$skerry" --admin "$(of 0 admin)" || fail "uploads across a rollback"

roles
late "$key" "$secret" "$(port $gateway)" silent "$(node_pid "$(of "$owner" dir)")" "$(port $other)" || fail "an owner that falls silent"
demo_stop
echo "5 late changes undid nothing; the last that began won; a deleted key ended 2 uploads"
