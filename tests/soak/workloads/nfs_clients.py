"""One interface to the tests' NFSv3 and NFSv4.2 clients, whose retransmissions a subject watches."""

import itertools

import nfs4_client
import nfs_load
import storm_nfs4 as v4
from nfs4_client import ANONYMOUS
from storm_nfs import opaque, u32, u64
from workloads import Busy, NoSpace

NOSPC, STALE, DELAY, NOXATTR = 28, 70, 10008, 10095
NO_ATTRIBUTES = u32(0, 0)
# A client reconnects from its old port. The kernel could give an ephemeral one to another client meanwhile.
ports = itertools.cycle(range(10000, 30000))


class Status(AssertionError):
    def __init__(self, what, status):
        super().__init__(f"{what} gets NFS status {status}")
        self.status = status


def check(what, status):
    if status == DELAY:
        raise Busy("JUKEBOX or DELAY")
    if status == NOSPC:
        raise NoSpace(f"{what} gets NOSPC")
    if status != 0:
        raise Status(what, status)


def renumber(call):
    """A call that is repeated after "try again" is a new one. Only a retransmission keeps its xid."""
    call.xid = next(nfs_load.Client.xids) & 0xFFFFFFFF
    call.record = call.record[:4] + u32(call.xid) + call.record[8:]


class Nfs3(nfs_load.Client):
    protocol = "nfs3"

    def __init__(self, subject):
        super().__init__([])
        self.subject, self.own_port = subject, next(ports)

    def next_address(self):
        return self.subject.address, 2049

    def close(self):
        if self.socket:
            self.socket.close()
        self.socket = None

    def answer(self, call):
        """Skips the replies to calls that were sent without waiting."""
        reply = nfs_load.Reply(self.exchange(call.record))
        while reply.u32() != call.xid:
            reply = nfs_load.Reply(self.exchange(b""))
        assert reply.take(20) == u32(1, 0, 0, 0, 0), f"an RPC error: {reply.data[:32].hex()}"
        return reply

    def do(self, call):
        def send():
            reply = self.answer(call)
            renumber(call)
            check(f"{self.subject.name}: {what}", reply.u32())
            return reply

        what = f"{self.protocol} procedure {call.procedure}"
        return self.subject.request(what, send)

    def create(self, folder, name):
        self.make(nfs_load.CREATE, folder, name, nfs_load.GUARDED)


class Nfs4(Nfs3):
    protocol, session = "nfs4", None

    def compound(self, file, *operations):
        """Returns the reply, at the result of the first operation."""
        def send():
            nonlocal call
            self.session = self.session or nfs4_client.Session(self, minor_version=2)
            call = call or self.session.call(self.session.sequence(0), u32(v4.PUTFH) + opaque(file), *operations)
            reply = self.answer(call)
            status, _, results, call = reply.u32(), reply.opaque(), reply.u32(), None
            self.session.sequences[0] -= results == 1  # SEQUENCE itself has failed
            check(f"{self.subject.name}: {what}", status)
            reply.take(8 + 36 + 8 + 8)
            return reply

        call, what = None, f"nfs4 operations {[operation[3] for operation in operations]}"
        return self.subject.request(what, send)

    def open_operation(self, name, how):
        return u32(v4.OPEN, 0, 3, 0) + u64(0) + opaque(b"soak") + how + u32(0) + opaque(name.encode())

    def create(self, folder, name):
        self.compound(folder, self.open_operation(name, u32(1, 1) + NO_ATTRIBUTES), u32(v4.CLOSE, 0) + v4.CURRENT)

    def open_file(self, folder, name):
        return self.compound(folder, self.open_operation(name, u32(0))).take(16)

    def close_file(self, file, stateid):
        self.compound(file, u32(v4.CLOSE, 0) + stateid)

    def lookup(self, folder, name):
        reply = self.compound(folder, u32(v4.LOOKUP) + opaque(name.encode()), u32(v4.GETFH))
        reply.take(8)
        return reply.opaque()

    def read(self, file):
        reply = self.compound(file, u32(v4.READ) + ANONYMOUS + u64(0) + u32(1 << 20))
        reply.u32()
        return reply.opaque()

    def write(self, file, data, offset=0):
        written = self.compound(file, u32(v4.WRITE) + ANONYMOUS + u64(offset) + u32(2) + opaque(data)).u32()
        assert written == len(data), f"{written} of {len(data)} bytes were written"

    def cut(self, file, size):
        self.compound(file, u32(v4.SETATTR) + ANONYMOUS + u32(1, 1 << 4) + opaque(u64(size)))

    def allocate(self, file, offset, size):
        self.compound(file, u32(v4.ALLOCATE) + ANONYMOUS + u64(offset) + u64(size))

    def punch(self, file, offset, size):
        self.compound(file, u32(v4.DEALLOCATE) + ANONYMOUS + u64(offset) + u64(size))

    def next_data(self, file, offset):
        reply = self.compound(file, u32(v4.SEEK) + ANONYMOUS + u64(offset) + u32(0))
        reply.u32()
        return reply.u64()

    def set_label(self, file, value):
        """A label is one extended attribute, or None."""
        name = opaque(b"label")
        self.compound(file, u32(v4.REMOVEXATTR) + name if value is None else u32(v4.SETXATTR, 0) + name + opaque(value))

    def label(self, file):
        try:
            return self.compound(file, u32(v4.GETXATTR) + opaque(b"label")).opaque()
        except Status as error:
            if error.status != NOXATTR:
                raise
            return None

    def rename(self, folder, name, to):
        self.compound(folder, u32(v4.SAVEFH), u32(v4.RENAME) + opaque(name.encode()) + opaque(to.encode()))

    def remove(self, folder, name):
        self.compound(folder, u32(v4.REMOVE) + opaque(name.encode()))
