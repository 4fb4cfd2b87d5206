#!/usr/bin/env python3
"""Extended attributes, allocated and punched ranges, and a removed file that is open, in the volume `attrs`.

    stored_nfs42.py fill|more|show PORT
"""
import hashlib
import struct
import sys

import lock_client
from nfs4_client import ALLOCATE, ANONYMOUS, DEALLOCATE, GETXATTR, LISTXATTRS, REMOVEXATTR, SEEK, SETXATTR, words
from nfs_load import CREATE, GUARDED, Client, opaque

HOLE = 1

client = Client([int(sys.argv[2])])
root, session = client.mount("attrs"), lock_client.Nfs4(client, minor_version=2)


def run(file, operation):
    status, result = session.run(file, operation)
    assert status == 0, status
    return bytes(result)


def on_range(opcode, offset, length):
    return words(opcode) + ANONYMOUS + struct.pack(">QQ", offset, length)


def fill():
    file = client.make(CREATE, root, "file", GUARDED)
    client.write(file, b"x" * 400_000)
    run(file, on_range(DEALLOCATE, 128 << 10, 128 << 10))
    run(file, on_range(ALLOCATE, 1 << 20, 4096))
    for name, value in (b"short", b"value"), (b"long", bytes(range(256)) * 8):
        run(file, words(SETXATTR, 0) + opaque(name) + opaque(value))
    removed = client.make(CREATE, root, "removed", GUARDED)
    client.write(removed, b"y" * 9000)
    run(removed, session.open_op())
    client.remove(root, "removed")


def more():
    file = client.lookup(root, "file")
    run(file, words(REMOVEXATTR) + opaque(b"short"))
    run(file, words(SETXATTR, 0) + opaque(b"later") + opaque(b"value"))


def show():
    file = client.lookup(root, "file")
    print("attrs/file", hashlib.md5(client.read(file)).hexdigest())
    print("first hole", run(file, words(SEEK) + ANONYMOUS + struct.pack(">QI", 0, HOLE)).hex())
    print("attributes", run(file, words(LISTXATTRS, 0, 0, 4096))[8:])
    print("long attribute", hashlib.md5(run(file, words(GETXATTR) + opaque(b"long"))).hexdigest())


{"fill": fill, "more": more, "show": show}[sys.argv[1]]()
