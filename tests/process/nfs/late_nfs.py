#!/usr/bin/env python3
"""WRITEs that are carried out after their client has gone on at another gateway.

    late_nfs.py pause|alive|loop|kill VOLUME LATE_PORT LATE_PID PORT NODE_PORT,...

The gateway at LATE_PORT gets WRITEs that it cannot finish: it stands still; or it does not reach the nodes that listen at
the NODE_PORTs; or it is killed in that state, and its kernel still has what was on its way to them. The client sends the
same WRITEs, and then newer data, through PORT. Then the first gateway, or its kernel, goes on.
With `loop`, the client comes back from another address, so that the same gateway can serve it on another loop.

Every other block is written with version 4.1, in a session that was created at the first gateway.
"""
import os
import signal
import struct
import subprocess
import sys
import time

import nfs4_client
import nfs_load as nfs

MODE, VOLUME, LATE_PORT, LATE_PID, PORT, NODE_PORTS = sys.argv[1:]
BLOCK, COUNT, DELAY = 4096, 48, 10008
OFFSETS = [number << 17 for number in range(COUNT)]  # each in an object of its own


def run(*command):
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


def cut_off(pid, ports):
    """Nothing that this process sends by the connections it has reaches these ports any more."""
    for line in run("ss", "-tnpH", "state", "established").splitlines():
        own, peer = (address.rsplit(":", 1)[1] for address in line.split()[2:4])
        if f"pid={pid}," in line and peer in ports:
            run("iptables", "-A", "OUTPUT", "-p", "tcp", "--sport", own, "--dport", peer, "-j", "DROP")


def write_calls(session, file, letter):
    data = letter * BLOCK
    for slot, offset in enumerate(OFFSETS):
        if slot % 2:
            yield session.write_call(slot, file, offset, data)
        else:
            yield nfs.Call(nfs.NFS, nfs.WRITE, nfs.opaque(file) + struct.pack(">QII", offset, BLOCK, 2) + nfs.opaque(data))


def letter_at(client, file, offset):
    reply = client.call(nfs.NFS, nfs.READ, nfs.opaque(file) + struct.pack(">QI", offset, BLOCK))
    reply.attributes()
    reply.take(8)
    return reply.opaque()[:1]


def main():
    pid = int(LATE_PID)
    late, client = nfs.Client([int(LATE_PORT)]), nfs.Client([int(PORT)], "127.0.0.2" if MODE == "loop" else "")
    file = late.make(nfs.CREATE, late.mount(VOLUME), MODE, nfs.GUARDED)
    session = nfs4_client.Session(late)
    for offset in OFFSETS:
        late.write(file, b"0" * BLOCK, offset)
    if MODE == "pause":
        os.kill(pid, signal.SIGSTOP)
    else:
        cut_off(pid, NODE_PORTS.split(","))
    calls = list(write_calls(session, file, b"1"))
    late.socket.sendall(b"".join(call.record for call in calls))
    time.sleep(0.5)
    if MODE == "kill":
        os.kill(pid, signal.SIGKILL)
    late.socket.close()

    begin = time.monotonic()
    for call in calls:  # in a session, DELAY says that the first copy has ended unwritten, and asks for a new WRITE
        client.do(call, (0, DELAY) if call.procedure == nfs4_client.COMPOUND else (0,))
    for call in write_calls(session, file, b"2"):
        client.do(call)
    took = time.monotonic() - begin
    if MODE == "pause":
        os.kill(pid, signal.SIGCONT)
    else:
        run("iptables", "-F", "OUTPUT")
    time.sleep(3)
    old = [offset for offset in OFFSETS if letter_at(client, file, offset) != b"2"]
    print(f"{MODE}: the client went on within {took:.1f} s; {len(old)} of {COUNT} blocks have old data")
    return 1 if old else 0


if __name__ == "__main__":
    sys.exit(main())
