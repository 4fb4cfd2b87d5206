"""Tries one way to a volume, for pods.py: visit.py UID PROTOCOL ADDRESS PORT [NAME...]

Prints `reached`, `refused` (by the server) or `dropped`. Root uses a privileged source port for NFS, as any pod may.
"""

import encodings.idna  # noqa: F401 (the other user may be unable to read it)
import os
import pathlib
import socket
import struct
import sys

import nbd

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "process/common"))
import nfs_load  # noqa: E402
import nvme_host  # noqa: E402

uid, protocol, address, port, *names = sys.argv[1:]
target = address, int(port)


def nvme():
    try:
        return nvme_host.Controller(target, *names, source="").promoted().write(bytes(4096)) == 0
    except nvme_host.Refused:
        return False


def nfs():
    client = nfs_load.Client([target[1]])
    nfs_load.HOST, client.own_port = address, 700 if os.getuid() == 0 else 0
    reply = client.exchange(nfs_load.Call(nfs_load.MOUNT, nfs_load.MNT, nfs_load.opaque(f"/{names[0]}".encode())).record)
    return struct.unpack_from(">I", reply, 24) == (0,)


def nbd_open():
    try:
        nbd.NBD().connect_uri(f"nbd://{address}:{port}/{names[0]}")
    except nbd.Error:
        return False
    return True


os.setgroups([])
os.setgid(int(uid))
os.setuid(int(uid))
try:
    socket.create_connection(target, timeout=0.5).close()  # only kernels take part in this, so load does not delay it
except TimeoutError:
    print("dropped")
else:
    print("reached" if {"nvme": nvme, "nfs": nfs, "nbd": nbd_open, "tcp": lambda: True}[protocol]() else "refused")
