#!/bin/bash
# A volume whose disks are full: what would add something is refused, and everything can be removed.
#
#   tests/process/nfs/nfs_full.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq python3

demo_start --size 256M
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
cli volume create home >/dev/null
cli export add home 127.0.0.1 --squash none --any-port >/dev/null

PYTHONDONTWRITEBYTECODE=1 timeout 300 python3 - "$(of 1 nfs.port)" <<'PY' || fail "a full volume"
import sys
import time
from nfs_load import Client, CREATE, GUARDED

NOSPC = "status 28 "
client = Client([int(sys.argv[1])])
root = client.mount("home")
made = []


def until_refused(what, most):
    for i in range(most):
        try:
            what(i)
        except RuntimeError as error:
            if NOSPC not in str(error):
                raise
            return i
    sys.exit(f"{what.__name__}: never refused")


def file(i):
    name = f"file{i}"
    handle = client.make(CREATE, root, name, GUARDED)
    made.append(name)
    client.write(handle, bytes([i % 255 + 1]) * (1 << 20))


def name(i):
    made.append(f"name{i}")
    try:
        client.make(CREATE, root, made[-1], GUARDED)
    except RuntimeError:
        made.pop()
        raise


def later_name(i):
    name(f"later{i}")


files, names = until_refused(file, 1000), until_refused(name, 100000)
time.sleep(6)
if until_refused(later_name, 100000) != 0:
    sys.exit("after a while there is room for names again, of the reserve")
for one in made:
    client.remove(root, one)
if client.names(root):
    sys.exit("there are names left")
print(f"full with {files} files of 1 MiB and {names} empty ones; all removed; longest call {client.longest_s * 1000:.0f} ms")
PY
demo_stop
