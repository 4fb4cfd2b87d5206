"""Single calls of NLM and NFSv4.1 that return their status instead of raising, on a connection of nfs_load.py."""
import struct

import nfs4_client
from nfs4_client import PUTFH, words
from nfs_load import Call, opaque

NLM = 100021
NLM_TEST, NLM_LOCK, NLM_CANCEL, NLM_UNLOCK = 1, 2, 3, 4
NLM_STATUSES = ["GRANTED", "DENIED", "DENIED_NOLOCKS", "BLOCKED", "DENIED_GRACE_PERIOD", "DEADLCK", "ROFS", "STALE_FH", "FBIG",
                "FAILED"]
LOCK, OPEN = 12, 18
WRITE_LT, ACCESS_BOTH, CLAIM_FH = 2, 3, 4
RPC_HEADER = 24


def nlm(client, procedure, host, file, offset, length, exclusive=True, block=False):
    flags = {NLM_TEST: words(exclusive), NLM_UNLOCK: b""}.get(procedure, words(block, exclusive))
    lock = opaque(host.encode()) + opaque(file) + opaque(b"owner") + struct.pack(">IQQ", 1, offset, length)
    reclaim_and_state = words(0, 1) if procedure == NLM_LOCK else b""
    reply = client.exchange(Call(NLM, procedure, opaque(b"") + flags + lock + reclaim_and_state, version=4).record)
    return NLM_STATUSES[struct.unpack_from(">4xI", reply, RPC_HEADER)[0]]


class Nfs4:
    def __init__(self, client, minor_version=1):
        self.client, self.session = client, nfs4_client.Session(client, minor_version=minor_version)
        self.owner = self.session.client_id + opaque(b"owner")

    def run(self, file, *operations):
        """Returns the COMPOUND's status, and the results from that of the first operation on."""
        reply = self.client.exchange(self.session.call(self.session.sequence(0), words(PUTFH) + opaque(file), *operations).record)
        skipped = 12 + 44 + 8 + 8  # the COMPOUND's header, SEQUENCE, PUTFH, and the next opcode and status
        return struct.unpack_from(">I", reply, RPC_HEADER)[0], reply[RPC_HEADER + skipped:]

    def open_op(self):
        return words(OPEN, 0, ACCESS_BOTH, 0) + self.owner + words(0, CLAIM_FH)

    def lock_op(self, open_stateid, offset, length):
        return struct.pack(">3I2Q2I", LOCK, WRITE_LT, 0, offset, length, 1, 0) + open_stateid + words(0) + self.owner
