#!/bin/bash
# Files get appends while their volume is cloned, and while their gateway is killed. When they grow afterwards, the
# bytes of WRITEs that were never acknowledged must not appear.
#
#   tests/process/nfs/unreported_writes.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq python3

demo_start --size 256M
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
cli volume create home >/dev/null
cli export add home 127.0.0.1 --squash none --any-port >/dev/null
is_owned() { cli -o json volume show home | jq -e '.owner != null'; }
until_true 30 is_owned || fail "nobody owns the volume"
owner=$(cli -o json volume show home | jq -r '.owner[1:] | tonumber - 1')
victim=$(((owner + 1) % 3))

timeout 200 python3 -B - "$skerry" "$(of "$owner" admin)" "$(of "$owner" nfs.port)" "$(of $victim nfs.port)" \
    "$(node_pid "$(of $victim dir)")" <<'PY' || fail "files that grow after unreported writes"
import contextlib
import os
import signal
import struct
import subprocess
import sys
import threading
import time
from nfs_load import Call, Client, CREATE, GUARDED, NFS, READ, WRITE, opaque

SKERRY, ADMIN, PORT, VICTIM_PORT, VICTIM_PID = sys.argv[1:]
GETATTR, FILES, BLOCK, HOLE = 1, 12, 4096, 65536
client = Client([int(PORT)])
acknowledged = [0] * FILES


def cli(*words):
    subprocess.run([SKERRY, "--admin", ADMIN, *words], check=True, stdout=subprocess.DEVNULL)


def append(i, file):
    writer = Client([int(VICTIM_PORT)])
    with contextlib.suppress(OSError):
        while True:
            arguments = opaque(file) + struct.pack(">QII", acknowledged[i], BLOCK, 2) + opaque(b"x" * BLOCK)
            if writer.exchange(Call(NFS, WRITE, arguments).record)[24:28] != bytes(4):
                return
            acknowledged[i] += BLOCK


def read(file, offset, length):
    reply = client.call(NFS, READ, opaque(file) + struct.pack(">QI", offset, length))
    reply.attributes()
    reply.take(8)
    return reply.opaque()


def shows_old_bytes(volume, i):
    file = client.lookup(client.mount(volume), str(i))
    size, = struct.unpack(">20xQ", client.call(NFS, GETATTR, opaque(file)).take(28))
    assert volume != "home" or size >= acknowledged[i]
    truncates = i % 3 == 2
    if truncates:
        client.cut(file, 0)
    if i % 3 == 0:
        client.write(file, b"y", size + HOLE)
        assert read(file, size + HOLE, 1) == b"y"
    else:
        client.cut(file, size + HOLE)
    assert read(file, size - BLOCK, BLOCK) == (b"\0" if truncates else b"x") * BLOCK
    return read(file, size, HOLE) != bytes(HOLE)


for i in range(FILES):
    file = client.make(CREATE, client.mount("home"), str(i), GUARDED)
    threading.Thread(target=append, args=(i, file), daemon=True).start()
while min(acknowledged) == 0:
    time.sleep(0.05)
clones = ["a", "b", "c"]
for name in clones:
    cli("snapshot", "create", f"volume:home@{name}")
    cli("volume", "clone", f"home@{name}", name)
    cli("export", "add", name, "127.0.0.1", "--squash", "none", "--any-port")
os.kill(int(VICTIM_PID), signal.SIGKILL)
wrong = {volume: sum(shows_old_bytes(volume, i) for i in range(FILES)) for volume in clones + ["home"]}
print(f"of {FILES} files each, so many show old bytes: {wrong}")
sys.exit(any(wrong.values()))
PY
