#!/bin/bash
# The snapshots of a volume of release 0.2 appear in .snapshot. Its files, inline ones and the packed WAL outlive the owner.
# shellcheck source=tests/process/upgrade/left/common.sh
. "$(dirname "$0")/common.sh"
release_start 2231a5c3 --size 256M
owner() { cli volume show home | jq -r '.owner[1:] | tonumber - 1'; }

# files write|verify PATH: a folder with enough small files for a checkpoint.
files() {
    python3 -B - "$(of 0 nfs.port)" "$@" <<'PY' || fail "files $*"
import os, sys
from nfs_load import Client, CREATE, GUARDED, MKDIR
client, (parent, name) = Client([int(sys.argv[1])]), os.path.split(sys.argv[3])
if sys.argv[2] == "write":
    client.make(MKDIR, client.mount(parent), name, b"")
folder = client.mount(sys.argv[3])
for i in range(150):
    data = f"{name} {i};".encode() * i * 4
    if sys.argv[2] == "write":
        client.write(client.make(CREATE, folder, str(i), GUARDED), data)
    assert client.read(client.lookup(folder, str(i))) == data
PY
}

cli volume create home
cli export add home 127.0.0.1 --squash none --any-port
files write home/old
cli snapshot create volume:home@old

upgrade
files write home/new
cli snapshot create volume:home@new
cli volume clone home@old branch
cli export add branch 127.0.0.1 --squash none --any-port
files write branch/new
restart "$(owner)"
for path in home/{old,new} home/.snapshot/{old/old,new/new} branch/{old,new}; do files verify "$path"; done
cli volume check home
cli volume check branch
