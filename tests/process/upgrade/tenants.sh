#!/bin/bash
# Locks and limits wait for the end of an upgrade from release 0.2. Then they work on its volumes and file handles.
#
#   tests/process/upgrade/tenants.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
need jq nfs-cp nfs-cat
release_select 2231a5c3
release_program

skerry=$old demo_start --size 256M
cli=("$skerry" --admin "$(of 0 admin)")
port=$(of 0 nfs.port)
url() { echo "nfs://127.0.0.1/$1?nfsport=$port&mountport=$port"; }
says() { "$skerry" --admin "$(of "$1" admin)" -o json status | jq -e "$2"; }
upgrade() {
    node_kill "$1"
    node_restart "$1" "$skerry"
    until_true 90 says "$1" '.writable and .osds.up == 3' || fail "node $1 does not come back"
}

# lock HOST STATUS: NLM's answer, for the handle that the first call looked up.
lock() {
    python3 -B - "$port" "$dir/handle" "$@" <<'PY' || fail "the lock of $1 does not get status $2"
import pathlib, struct, sys
from nfs_load import LOOKUP, MNT, MOUNT, NFS, Call, Client, opaque
client, handle = Client([int(sys.argv[1])]), pathlib.Path(sys.argv[2])
if not handle.exists():
    root = client.call(MOUNT, MNT, opaque(b"/home")).take(36)
    handle.write_bytes(client.call(NFS, LOOKUP, root + opaque(b"file")).take(36))
args = struct.pack(">3I", 0, 0, 1) + opaque(sys.argv[3].encode()) + handle.read_bytes() + bytes(32)
record = bytearray(Call(100021, 2, args).record)
record[23] = 4  # the version
sys.exit(client.exchange(record)[24:] != struct.pack(">2I", 0, int(sys.argv[4])))
PY
}
granted=0 denied=1 no_locks=2

head -c 600K /dev/urandom >"$dir/data"
"${cli[@]}" volume create home
"${cli[@]}" export add home 127.0.0.1 --squash none --any-port
nfs-cp "$dir/data" "$(url home/file)"
lock a $no_locks

upgrade 0
lock b $no_locks
"${cli[@]}" volume set home --mode 777
for command in "volume set home --size 1M" "volume create new --max-files 9" "volume rename home new" "volume locks home" \
    "export add home ::1 --anon-uid 7" "export add home ::1 --server-groups"; do
    # shellcheck disable=SC2086
    refused 1 "finish the upgrade" "${cli[@]}" $command
done

upgrade 1
upgrade 2
until_true 60 says 0 '.level >= 3' || fail "no level 3"
"${cli[@]}" volume set home --size 1M
"${cli[@]}" volume rename home new
lock c $granted
upgrade 0
lock d $denied
nfs-cat "$(url new/file)" | cmp - "$dir/data"
! nfs-cp "$dir/data" "$(url new/second)" || fail "what release 0.2 wrote does not count"
"${cli[@]}" volume check new
