#!/bin/bash
# Public buckets and objects of a cluster: others read them through every node, but for one that is told to have none.
#
#   tests/process/s3/s3_public.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq python3 curl
need_python boto3
export AWS_EC2_METADATA_DISABLED=true

demo_start --size 2G
key=$(jq -r .s3_key "$dir/demo/demo.json") secret=$(jq -r .s3_secret "$dir/demo/demo.json")
"$skerry" --admin "$(of 0 admin)" -o json s3 key create other >"$dir/other.key"
public() { # NODE [WHAT...]
    timeout 400 python3 -B "$(dirname "$0")/s3_public.py" "$(of "$1" s3)" "$key" "$secret" "${@:2}" || fail "by node $1: ${*:2}"
}
status_of() { curl -s -o /dev/null -w '%{http_code}' "$(of "$1" s3)/$2"; } # NODE PATH

public 0 others "$(jq -r .id "$dir/other.key")" "$(jq -r .secret "$dir/other.key")"

public 1 leave
for node in 0 1 2; do
    [ "$(status_of $node pictures/open)" = 200 ] || fail "node $node does not give a public picture"
    [ "$(status_of $node pictures/closed)" = 403 ] || fail "node $node gives a private picture"
done
node_kill 2
printf '[s3]\npublic_read = off\n' >"$(of 2 dir)/node.conf"
node_restart 2
until_true 60 is_whole 2 || fail "not whole after node 2 was restarted"
[ "$(status_of 2 pictures/open)" = 403 ] || fail "a public picture through a node with public_read = off"
[ "$(status_of 0 pictures/open)" = 200 ] || fail "a public picture through another node"
public 2 closed
demo_stop
