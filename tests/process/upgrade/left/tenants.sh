#!/bin/bash
# Locks and limits work on the volumes and file handles of release 0.2.
# shellcheck source=tests/process/upgrade/left/common.sh
. "$(dirname "$0")/common.sh"
need nfs-cp nfs-cat
release_start 2231a5c3 --size 256M
port=$(of 0 nfs.port)
url() { echo "nfs://127.0.0.1/$1?nfsport=$port&mountport=$port"; }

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
cli volume create home
cli export add home 127.0.0.1 --squash none --any-port
nfs-cp "$dir/data" "$(url home/file)"
lock a $no_locks

upgrade
cli volume set home --size 1M
cli volume rename home new
lock c $granted
restart 0
lock d $denied
nfs-cat "$(url new/file)" | cmp - "$dir/data"
! nfs-cp "$dir/data" "$(url new/second)" || fail "what release 0.2 wrote does not count"
cli volume check new
