"""A small NFSv4 client on the connections of nfs_load.py. Its session can be used through any of them."""
import os
import struct

from nfs_load import NFS, Call, opaque

COMPOUND = 1
PUTFH, WRITE, EXCHANGE_ID, CREATE_SESSION, SEQUENCE, RECLAIM_COMPLETE = 22, 38, 42, 43, 53, 58
ALLOCATE, COPY, DEALLOCATE, SEEK, GETXATTR, SETXATTR, LISTXATTRS, REMOVEXATTR = 59, 60, 62, 69, 72, 73, 74, 75
SLOTS = 64
ANONYMOUS = bytes(16)  # the stateid


def words(*values):
    return struct.pack(f">{len(values)}I", *values)


def compound(*operations, minor_version=1):
    return opaque(b"") + words(minor_version, len(operations)) + b"".join(operations)


def call(*operations, minor_version=1):
    return Call(NFS, COMPOUND, compound(*operations, minor_version=minor_version), version=4)


class Session:
    def __init__(self, client, owner=None, minor_version=1):
        def result_of(operation):
            reply = client.do(self.call(operation))
            reply.take(16)  # tag, count, opcode and status
            return reply

        self.minor_version = minor_version
        self.client_id = result_of(words(EXCHANGE_ID, 0, 1) + opaque(owner or os.urandom(8)) + words(0, 0, 0)).take(8)
        channel = words(0, 2 << 20, 2 << 20, 8192, 64, SLOTS, 0)
        self.id = result_of(words(CREATE_SESSION) + self.client_id + words(1, 0) + 2 * channel + words(0, 0)).take(16)
        self.sequences = [0] * SLOTS
        client.do(self.call(self.sequence(0), words(RECLAIM_COMPLETE, 0)))

    def call(self, *operations):
        return call(*operations, minor_version=self.minor_version)

    def sequence(self, slot):
        self.sequences[slot] += 1
        return words(SEQUENCE) + self.id + words(self.sequences[slot], slot, SLOTS - 1, 0)

    def write_call(self, slot, file, offset, data):
        write = words(WRITE) + ANONYMOUS + struct.pack(">QI", offset, 2) + opaque(data)
        return self.call(self.sequence(slot), words(PUTFH) + opaque(file), write)
