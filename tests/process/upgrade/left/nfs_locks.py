"""The NFSv4.1 client of nfs_locks.sh: `PORT STATE lock|close FILE`. It keeps its session and open files in the file STATE."""
import pathlib
import pickle
import sys

from nfs4_client import PUTFH, Session, call, words
from nfs_load import CREATE, Client, opaque

CLOSE, LOCK, OPEN = 4, 12, 18
SHARE_BOTH, CLAIM_FH, WRITE_LOCK = 3, 4, 2

port, path, action, name = sys.argv[1:]
client, state = Client([int(port)]), pathlib.Path(path)
session, opens = pickle.loads(state.read_bytes()) if state.exists() else (Session(client, b"Linux NFSv4.1 unique/test"), {})
file = client.make(CREATE, client.mount("home"), name, words(0))


def stateid_of(operation):
    reply = client.do(call(session.sequence(0), words(PUTFH) + opaque(file), operation))
    reply.take(8 + 44 + 8 + 8)  # tag and count, SEQUENCE, PUTFH, opcode and status
    return reply.take(16)


if action == "lock":
    owner = session.client_id + opaque(b"owner")
    opens[name] = stateid_of(words(OPEN, 0, SHARE_BOTH, 0) + owner + words(0, CLAIM_FH))
    stateid_of(words(LOCK, WRITE_LOCK, 0, 0, 0, 0, 1, 1, 0) + opens[name] + words(0) + owner)
else:
    stateid_of(words(CLOSE, 0) + opens[name])
state.write_bytes(pickle.dumps((session, opens)))
