"""What NFSv4 gains at feature level 5, in the volume `later`: `PORT before|after`."""
import sys

import lock_client
from nfs4_client import GETXATTR, SETXATTR, call, words
from nfs_load import CREATE, GUARDED, Client, opaque

CLOSE, GETATTR, STALE, MINOR_VERS_MISMATCH = 4, 9, 70, 10021

port, when = sys.argv[1:]
client = Client([int(port)])
root, v4 = client.mount("later"), lock_client.Nfs4(client)
file = client.make(CREATE, root, when, GUARDED)

status, opened = v4.run(file, v4.open_op())
assert status == 0, status
client.remove(root, when)
assert v4.run(file, words(GETATTR, 0))[0] == (0 if when == "after" else STALE)
assert v4.run(file, words(CLOSE, 0) + opened[:16])[0] == 0
assert v4.run(file, words(GETATTR, 0))[0] == STALE

client.do(call(minor_version=2), (0 if when == "after" else MINOR_VERS_MISMATCH,))
if when == "after":
    v4 = lock_client.Nfs4(client, minor_version=2)
    assert v4.run(root, words(SETXATTR, 0) + opaque(b"name") + opaque(b"value"))[0] == 0
    assert v4.run(root, words(GETXATTR) + opaque(b"name")) == (0, opaque(b"value"))
