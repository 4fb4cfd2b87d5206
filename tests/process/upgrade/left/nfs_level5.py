"""The volume `later` keeps removed files that are open, and takes extended attributes: `PORT`."""
import sys

import lock_client
from nfs4_client import GETXATTR, SETXATTR, words
from nfs_load import CREATE, GUARDED, Client, opaque

CLOSE, GETATTR, STALE = 4, 9, 70

client = Client([int(sys.argv[1])])
root, v4 = client.mount("later"), lock_client.Nfs4(client)
file = client.make(CREATE, root, "file", GUARDED)

status, opened = v4.run(file, v4.open_op())
assert status == 0, status
client.remove(root, "file")
assert v4.run(file, words(GETATTR, 0))[0] == 0
assert v4.run(file, words(CLOSE, 0) + opened[:16])[0] == 0
assert v4.run(file, words(GETATTR, 0))[0] == STALE

v4 = lock_client.Nfs4(client, minor_version=2)
assert v4.run(root, words(SETXATTR, 0) + opaque(b"name") + opaque(b"value"))[0] == 0
assert v4.run(root, words(GETXATTR) + opaque(b"name")) == (0, opaque(b"value"))
