"""The arguments of NLM calls, and a model of one file's byte-range locks."""

import struct

from nfs4_client import words
from nfs_load import opaque

NLM = 100021
TEST, LOCK, CANCEL, UNLOCK, GRANT, LOCK_MSG, UNLOCK_MSG, LOCK_RES, UNLOCK_RES = 1, 2, 3, 4, 5, 7, 9, 12, 14
GRANTED, DENIED, BLOCKED, STALE_FH, FBIG, FAILED = 0, 1, 3, 7, 8, 9


def arguments(owner, procedure, offset, length, exclusive, block=False):
    """The owner has a `cookie`, a host `name`, a `boot` count and an encoded `file` handle."""
    args = opaque(owner.cookie) + {TEST: words(exclusive), UNLOCK: b"", UNLOCK_MSG: b""}.get(procedure, words(block, exclusive))
    args += opaque(owner.name) + owner.file + opaque(b"7@host") + struct.pack(">IQQ", 7, offset, length)
    return args + (words(0, owner.boot) if procedure in (LOCK, LOCK_MSG) else b"")


class LockModel:
    """Each owner has `do(procedure, offset, length, exclusive)`, which returns an NLM status."""

    def __init__(self, owners):
        self.held = {owner: [0] * 16 for owner in owners}  # for each byte: 1 is shared, 2 exclusive

    def step(self, dice):
        """Makes a random call and checks its result. Returns the caller."""
        owner, procedure = dice.choice(list(self.held)), dice.choice((LOCK, LOCK, UNLOCK, TEST))
        first, length, mode = dice.randrange(12), dice.randrange(1, 5), dice.choice((1, 2))
        strongest = max(max(held[first:first + length]) for other, held in self.held.items() if other is not owner)
        conflicts = procedure != UNLOCK and strongest + mode > 2
        status = owner.do(procedure, first, length, mode == 2)
        assert status == (DENIED if conflicts else GRANTED), (
            f"status {status} for procedure {procedure} of {owner.name}, bytes {first}+{length}, mode {mode}; "
            f"held: {[(other.name, held) for other, held in self.held.items()]}")
        if procedure != TEST and not conflicts:
            self.held[owner][first:first + length] = [mode if procedure == LOCK else 0] * length
        return owner
