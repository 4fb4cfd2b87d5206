#!/bin/bash
# Release 0.2 takes a volume back from an upgraded owner. At the end of the upgrade, its snapshots appear in .snapshot,
# and old files, inline ones and the packed WAL outlive the owner.
#
#   tests/process/upgrade/small_files.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
need jq python3
release_select 2231a5c3
release_program

skerry=$old demo_start --size 256M
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
says() { "$skerry" --admin "$(of "$1" admin)" -o json status | jq -e "$2"; }
owner() { cli -o json volume show home | jq -r '.owner[1:] | tonumber - 1'; }
restart() { # NODE PROGRAM
    node_kill "$1"
    node_restart "$1" "$2"
    until_true 90 says "$1" '.writable and .osds.up == 3' || fail "node $1 does not come back"
}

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

# Of the two other nodes, one becomes the owner.
first=$(owner)
others=($(((first + 1) % 3)) $(((first + 2) % 3)))
for i in "${others[@]}"; do restart "$i" "$skerry"; done
has_moved() { [ "$(owner)" != "$first" ] || { restart "$first" "$old" && false; }; }
until_true 90 has_moved || fail "no upgraded node owns the volume"
files write home/mixed
for i in "${others[@]}"; do restart "$i" "$old"; done
files verify home/mixed

for i in 0 1 2; do restart $i "$skerry"; done
until_true 60 says 0 '.level >= 3' || fail "no level 3"
files write home/new
cli snapshot create volume:home@new
cli volume clone home@old branch
cli export add branch 127.0.0.1 --squash none --any-port
files write branch/new
restart "$(owner)" "$skerry"
for path in home/{old,mixed,new} home/.snapshot/{old/old,new/new} branch/{old,new}; do files verify "$path"; done
cli volume check home
cli volume check branch
