#!/bin/bash
# Encrypted objects are not on the disks in clear. They stay readable after the cluster's secret was replaced twice, and after
# the cluster was recovered from one node.
#
#   tests/process/s3/s3_master_key.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq python3
need_python boto3
PYTHONPATH=$(dirname "$0")
export AWS_EC2_METADATA_DISABLED=true DEMO=$dir/demo/demo.json
cli() { "$skerry" --admin "$(of 2 admin)" "$@"; }
objects() { # write|read
    python3 -B - "$1" <<'EOF'
import sys
from s3_clients import client, read
s3, key = client(2), {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
for name, how in ("plain", {}), ("hidden-s3", {"ServerSideEncryption": "AES256"}), ("hidden-c", key):
    for count in 10, 20000:
        at, data = {"Bucket": "safe", "Key": f"{name}{count}"}, f"text:{name}{count};".encode() * count
        if sys.argv[1] == "write":
            s3.create_bucket(Bucket="safe")
            s3.put_object(**at, Body=data, **how)
        assert read(s3, **at, **(key if how is key else {})) == data
EOF
}

demo_start --size 512M
objects write || fail "writing"
found=$(tr -d '\0' <"$(disk_of 0)" | LC_ALL=C grep -ao 'text:[a-z3-]*[0-9]*;' | LC_ALL=C sort -u | tr -d '\n')
[[ $found = *plain10\;*plain20000\;* && $found != *hidden* ]] || fail "the disk has: $found"
key=$(cli -o json s3 key create ann --preset append-only --expires 9d | jq -r .id)
limits=$(cli s3 key show "$key")
first=$(cli s3 master-key)
[ ${#first} = 64 ] || fail "no master key"
for _ in 1 2; do cli ca rotate >/dev/null || fail "ca rotate"; done
master=$(cli s3 master-key)
[ "$master" != "$first" ] || fail "the master key was not replaced"

for node in 0 1 2; do node_kill $node; done
"$skerry" recover --dir "$(of 2 dir)" --yes >/dev/null || fail "recover"
node_restart 2
until_true 30 cli image create new 8M || fail "it does not go on alone"
for node in 0 1; do
    home=$dir/again$node
    "$skerry" token create --dir "$(of 2 dir)" |
        "$skerry" join - --dir "$home" --name "again$node" --listen "127.0.0.1:$(free_port)" >/dev/null || fail "join"
    "$skerry" node --dir "$home" --admin "$home/admin.sock" --nbd off --nfs off --s3 off --http off >"$home.log" 2>&1 &
    pids+=($!)
    until_true 30 "$skerry" --admin "$home/admin.sock" disk add "$(disk_of $node)" || fail "the disk does not come back"
done
[ "$(cli s3 master-key)" = "$master" ] || fail "the master key has changed"
[ "$(cli s3 key show "$key")" = "$limits" ] || fail "a key has other limits"
objects read || fail "reading after rotation and recovery"
