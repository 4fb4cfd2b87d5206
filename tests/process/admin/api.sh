#!/bin/bash
# Runs one of the api_*.py tests beside this file, against a node that serves the admin API on its socket and over HTTP.
#
#   tests/process/admin/api.sh BUILD_DIR description|provisioning|reasons|scopes
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq nfs-cp
/usr/bin/python3 -c "import jsonschema, nbd" || skip "no python3-jsonschema or python3-libnbd"

export SKERRY_ADMIN=$dir/n.sock
is_ready() { "$skerry" -o json status | jq -e .writable; }

"$skerry" init --dir "$dir/n" --name one --replicas 1 --listen 127.0.0.1:0 >/dev/null 2>&1 || fail "init"
printf '[http]\napi = on\n' >"$dir/node.conf"
"$skerry" node --dir "$dir/n" --config "$dir/node.conf" --admin "$SKERRY_ADMIN" --s3 off \
    --nbd 127.0.0.1:0 --nfs 127.0.0.1:0 --http 127.0.0.1:0 >"$dir/n.log" 2>&1 &
node=$!
pids+=("$node")
until_true 60 "$skerry" osd list || fail "the node does not start"
"$skerry" disk add "$dir/disk" --size 256M >/dev/null
until_true 60 is_ready || fail "the cluster is not writable"

/usr/bin/python3 -B "$(dirname "$0")/api_$2.py" "$skerry" "$dir"
kill -TERM "$node" 2>/dev/null || [ "$2" = description ] # which stops the cluster
wait "$node" || fail "the node ended with $?"
