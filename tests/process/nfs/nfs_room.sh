#!/bin/bash
# Two volumes on one disk: `df` of both says what the disk has left, and that much can be written. A hole takes
# no room, and no work when it is cut off. The space of a removed file is back within seconds.
#
#   tests/process/nfs/nfs_room.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq python3

cli() { "$skerry" --admin "$dir/admin" "$@"; }
nfs=$(free_port)
http=$(free_port)
"$skerry" init --dir "$dir/n" --name one --replicas 1 --listen "127.0.0.1:$(free_port)" >/dev/null
"$skerry" node --dir "$dir/n" --admin "$dir/admin" --nfs "127.0.0.1:$nfs" --nbd off --s3 off --http "127.0.0.1:$http" \
    >"$dir/n.log" 2>&1 &
pids+=($!)
until_true 20 cli disk add "$dir/disk" --size 512M || fail "no disk"
until_true 20 cli volume create x || fail "no volume"
cli volume create y >/dev/null
for volume in x y; do cli export add $volume 127.0.0.1 --squash none --any-port >/dev/null; done

PYTHONDONTWRITEBYTECODE=1 timeout 300 python3 - "$nfs" "$http" "$skerry" "$dir/admin" <<'PY' || fail "the room of a disk"
import json
import subprocess
import sys
import time
from http.client import HTTPConnection
from nfs_load import Client, CREATE, GUARDED, NFS, opaque

FSSTAT, JUKEBOX, MIB = 18, 10008, 1 << 20
client = Client([int(sys.argv[1])])
x, y = client.mount("x"), client.mount("y")


def df(root):
    time.sleep(3)  # the disks are asked once a second
    reply = client.call(NFS, FSSTAT, opaque(root))
    reply.attributes()
    return reply.u64() // MIB, reply.u64() // MIB


def fill(root, name, most):
    """MiB that were written, and the status that ended it."""
    file = client.make(CREATE, root, name, GUARDED)
    for i in range(most):
        try:
            client.write(file, bytes([i % 255 + 1]) * MIB, i * MIB)
        except RuntimeError as error:
            return i, str(error)
    return most, ""


def write_status(file, offset):
    try:
        client.write(file, b"w" * MIB, offset)
    except RuntimeError as error:
        return int(str(error).split("status ")[1].split()[0])
    return 0


def work():
    """So far: writes at the OSD, and turns of the volumes' loops. Zeros that hit nothing only show in the latter."""
    while True:
        node = HTTPConnection("127.0.0.1", int(sys.argv[2]))
        node.request("GET", "/metrics")
        now = dict(line.rsplit(" ", 1) for line in node.getresponse().read().decode().splitlines() if line)
        if now["skerry_loop_silent_loops"] == "0":  # the figures of a loop that is late are missing
            return (int(now['skerry_osd_operation_seconds_count{osd="1",op="write"}']),
                    sum(int(n) for name, n in now.items() if name.startswith('skerry_loop_turns_total{loop="volumes')))


def expect(what, is_so):
    print(what)
    if not is_so:
        sys.exit("that is wrong")


total, free = df(y)
expect(f"new: {free} of {total} MiB free", 0.9 * total < free <= total)
fill(x, "first", 300)
total, left = df(y)
expect(f"300 MiB in x: {left} of {total} MiB free in y", abs(free - 300 - left) < 16)
hole = client.make(CREATE, y, "hole", GUARDED)
client.cut(hole, 150 << 30)
expect(f"a hole of 150 GiB in y: {df(y)}", abs(df(y)[1] - left) < 4)
# A transaction for each 32 MiB would be 4,768 writes; zeros for each of the 1.2 million objects some 30,000 turns.
before, began = work(), time.monotonic()
client.cut(hole, 1 << 30)
client.cut(hole, 150 << 30)  # this waits until the tail is zeroed
ms = (time.monotonic() - began) * 1000
writes, turns = (a - b for a, b in zip(work(), before))
expect(f"cut to 1 GiB and extended: {writes} writes, {turns} turns, {ms:.0f} ms", 0 < writes < 1000 and turns < 4000)
written, why = fill(x, "second", 1000)
expect(f"{written} MiB more in x, then: {why}", abs(written - left) < 16 and "status 28 " in why)
expect(f"full: {df(x)}, {df(y)}", df(x)[0] == total and df(x)[1] < 4 and df(y)[1] < 4)
client.remove(x, "first")
began = time.monotonic()
while (status := write_status(client.lookup(x, "second"), 900 * MIB)) == JUKEBOX and time.monotonic() < began + 30:
    time.sleep(0.05)
expect(f"a write {time.monotonic() - began:.1f} s after a removal: status {status}", status == 0)
while (left := df(y)[1]) < 280 and time.monotonic() < began + 30:
    pass
expect(f"{left} MiB free in y", left >= 280 and write_status(hole, 0) == 0)

client.cut(hole, 8 << 40)  # it takes seconds to look through so much
client.remove(y, "hole")
pools = json.loads(subprocess.check_output([sys.argv[3], "--admin", sys.argv[4], "-o", "json", "df"]))["pools"]
expect(f"being freed: {pools[0]['freeing_bytes']}", 0 < pools[0]["freeing_bytes"] <= pools[0]["stored_bytes"])
PY
echo "df says what can be written"
