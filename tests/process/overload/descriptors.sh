#!/bin/bash
# A node that may have few files open gets more idle clients than that: it goes on, and answers its operator.
#
#   tests/process/overload/descriptors.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq prlimit python3

export SKERRY_ADMIN=$dir/admin.sock
nbd=$(free_port) nfs=$(free_port) s3=$(free_port)
"$skerry" init --dir "$dir/node" --listen "127.0.0.1:$(free_port)" --replicas 1 >/dev/null
prlimit --nofile=512:512 "$skerry" node --dir "$dir/node" --admin "$SKERRY_ADMIN" --http off \
    --nbd "127.0.0.1:$nbd" --nfs "127.0.0.1:$nfs" --s3 "127.0.0.1:$s3" >"$dir/node.log" 2>&1 &
pids+=($!)
leads() { "$skerry" -o json status | jq -e '.raft.leader != 0'; }
until_true 20 leads || fail "the node has no leader"
grep -q "only 512 files may be open" "$dir/node.log" || fail "it does not say what it lacks"

python3 - "$nbd" "$nfs" "$s3" >"$dir/crowd.out" <<'PYTHON' &
import socket
import sys
import time

crowd = []
for port in sys.argv[1:] * 250:
    crowd.append(socket.socket())
    crowd[-1].setblocking(False)
    crowd[-1].connect_ex(("127.0.0.1", int(port)))
time.sleep(1)
print("there", flush=True)
time.sleep(60)
PYTHON
pids+=($!)
until_true 20 grep -q there "$dir/crowd.out" || fail "no crowd"
timeout 8 "$skerry" disk add "$dir/disk" --size 256M >/dev/null || fail "no disk can be added beside the crowd"
