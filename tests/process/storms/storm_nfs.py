#!/usr/bin/env python3
"""The NFS gateway under calls at random: good ones, nearly good ones, at every limit and beyond it.

    tests/process/storms/storm_nfs.py BUILD_DIR [--seconds N] [--seed S] [--clients N]

Every reply must be one that RFC 5531 and RFC 1813 know, to its last byte. The file `known` is changed by nobody.
"""

import random
import struct
import sys

import storm_socket
from storm_socket import Calm, Line, Server, Wrong, around

MOUNT, NFS = 100005, 100003
NLM, NSM = 100021, 100024
(NULL, GETATTR, SETATTR, LOOKUP, ACCESS, READLINK, READ, WRITE, CREATE, MKDIR, SYMLINK, MKNOD, REMOVE, RMDIR, RENAME, LINK,
 READDIR, READDIRPLUS, FSSTAT, FSINFO, PATHCONF, COMMIT) = range(22)
NAMED = (LOOKUP, CREATE, MKDIR, SYMLINK, MKNOD, REMOVE, RMDIR, RENAME)
ERRORS = {1, 2, 5, 6, 13, 17, 18, 19, 20, 21, 22, 27, 28, 30, 31, 63, 66, 69, 70, 71, *range(10001, 10009)}
DATA_MAX, SIZE_MAX, CALL_MAX, NAME_MAX, LINK_MAX = 1 << 20, 16 << 40, 8192, 255, 4095
KNOWN = random.Random(7).randbytes((2 << 20) + 12345)
FOLDERS, FILES = (b"d", b"e", b"f" * NAME_MAX), (*(b"%d" % i for i in range(20)), b"n" * NAME_MAX, b"\xc3\xa4 \n")


def u32(*values):
    return struct.pack(">%dI" % len(values), *values)


def u64(value):
    return struct.pack(">Q", value)


def opaque(data):
    return u32(len(data)) + data + bytes(-len(data) % 4)


# ---- Replies ----


class Reply:
    """Reads XDR, and misses nothing."""

    def __init__(self, data):
        self.data, self.at = data, 0

    def raw(self, size):
        data = self.data[self.at:self.at + size]
        if len(data) != size:
            raise Wrong(f"a reply ends early: {self.data[:200].hex()}")
        self.at += size
        return data

    def u32(self):
        return struct.unpack(">I", self.raw(4))[0]

    def flag(self):
        value = self.u32()
        if value > 1:
            raise Wrong(f"a truth of {value}: {self.data[:200].hex()}")
        return value == 1

    def opaque(self, most):
        size = self.u32()
        if size > most:
            raise Wrong(f"{size} bytes where {most} are the most: {self.data[:200].hex()}")
        data = self.raw(size)
        if any(self.raw(-size % 4)):
            raise Wrong("padding that is not zero")
        return data

    def attributes(self):
        if self.flag():
            self.raw(84)

    def around(self):
        """What there was before and after: wcc_data."""
        if self.flag():
            self.raw(24)
        self.attributes()

    def entries(self, plus):
        while self.flag():
            self.raw(8)
            self.opaque(NAME_MAX)
            self.raw(8)
            if plus:
                self.attributes()
                if self.flag():
                    self.opaque(64)
        self.flag()


def read_result(reply, procedure, args):
    """Handle, if the reply brings one."""
    handle, status = None, reply.u32() if procedure != NULL else 0
    if status != 0 and status not in ERRORS:
        raise Wrong(f"status {status} for procedure {procedure}")
    is_good = status == 0
    if procedure in (SETATTR, WRITE, REMOVE, RMDIR, COMMIT):
        reply.around()
    elif procedure in (CREATE, MKDIR, SYMLINK, MKNOD):
        if is_good:
            handle = reply.opaque(64) if reply.flag() else None
            reply.attributes()
        reply.around()
    elif procedure == RENAME:
        reply.around()
        reply.around()
    elif procedure == LINK:
        reply.attributes()
        reply.around()
    elif procedure == LOOKUP:
        if is_good:
            handle = reply.opaque(64)
            reply.attributes()
        reply.attributes()
    elif procedure not in (NULL, GETATTR):
        reply.attributes()
    if not is_good:
        return None
    if procedure in (READDIR, READDIRPLUS):
        reply.raw(8)
        reply.entries(procedure == READDIRPLUS)
    elif procedure == READLINK:
        reply.opaque(LINK_MAX)
    elif procedure == READ:
        count, _ = reply.u32(), reply.flag()
        if len(reply.opaque(DATA_MAX)) != count:
            raise Wrong("a READ that counts wrong")
    else:
        reply.raw({GETATTR: 84, ACCESS: 4, WRITE: 16, FSSTAT: 52, FSINFO: 48, PATHCONF: 24, COMMIT: 8}.get(procedure, 0))
    return handle


def read_mount(reply, procedure):
    """The handle of a MNT."""
    if procedure == 1 and reply.u32() == 0:
        handle = reply.opaque(64)
        reply.raw(4 * reply.u32())
        return handle
    if procedure == 5:
        while reply.flag():
            reply.opaque(1024)
            while reply.flag():
                reply.opaque(255)
    elif procedure == 2 and reply.flag():
        raise Wrong("DUMP names somebody")
    return None


def read_lock(reply, procedure):
    if not 1 <= procedure <= 5:
        return
    reply.opaque(1024)
    status = reply.u32()
    if status > 9:
        raise Wrong(f"NLM status {status}")
    if (procedure, status) == (1, 1):
        reply.flag()
        reply.u32()
        reply.opaque(1024)
        reply.raw(16)


def read_reply(data, asked, found):
    reply = Reply(data)
    xid = reply.u32()
    if xid not in asked or reply.u32() != 1:
        raise Wrong(f"a reply to nobody: {data[:64].hex()}")
    program, procedure, is_good = asked.pop(xid)
    if reply.flag():  # denied
        if reply.flag():
            reply.u32()
        else:
            reply.raw(8)
        verdict = "denied"
    else:
        reply.u32()
        reply.opaque(400)
        verdict = reply.u32()
        if verdict == 0 and program == NLM:
            read_lock(reply, procedure)
        elif verdict == 0:
            handle = read_mount(reply, procedure) if program == MOUNT else read_result(reply, procedure, None)
            if handle is not None:
                is_folder = (program, procedure) in ((MOUNT, 1), (NFS, MKDIR))
                (found.folders if is_folder else found.files).append(handle)
        elif verdict == 2:
            reply.raw(8)
    if reply.at != len(data):
        raise Wrong(f"{len(data) - reply.at} bytes too many in the reply to {program}, {procedure}: {data[:200].hex()}")
    if is_good and verdict != 0:
        raise Wrong(f"verdict {verdict} on a good call of {program}, {procedure}")


def read_replies(asked, found):
    while asked:
        mark = struct.unpack(">I", (yield 4))[0]
        if not mark >> 31 or mark & 0x7FFFFFFF > DATA_MAX + 1024:
            raise Wrong(f"a record mark {mark:x}")
        read_reply((yield mark & 0x7FFFFFFF), asked, found)


# ---- Calls ----


class Handles:
    """What a client knows: the root folder first. A file that was looked up may be anything."""

    def __init__(self):
        self.folders, self.files = [], []

    def some(self, dice, procedure):
        wants_file = procedure in (SETATTR, READLINK, READ, WRITE, LINK, COMMIT)
        if dice.random() < 0.1:
            wants_file = not wants_file
        return dice.choice(self.files[-4:] if wants_file and self.files else self.folders)  # the old are gone perhaps


def call(xid, program, procedure, args, cred=None, version=3, rpc=2, kind=0):
    return u32(xid, kind, rpc, program, version, procedure) + (cred or u32(0, 0)) + u32(0, 0) + args


def record(dice, data):
    """In fragments, some of them empty."""
    out, at = b"", 0
    while dice.random() < 0.2:
        size = dice.choice((0, 1, 4, 100, dice.randrange(len(data) - at + 1)))
        size = min(size, len(data) - at)
        out += u32(size) + data[at:at + size]
        at += size
    return out + u32(1 << 31 | len(data) - at) + data[at:]


ROOT = u32(1) + opaque(u32(0, 0, 0, 0, 0))  # AUTH_SYS


def some_cred(dice):
    """AUTH_SYS, and whether it is good."""
    if dice.random() < 0.7:
        return ROOT, True
    groups = dice.choice((0, 0, 1, 15, 16, 17))
    host = dice.choice((0, 4, 255, 256))
    body = u32(1) + opaque(b"h" * host) + u32(dice.choice((0, 0, 1000, 65534)), dice.choice((0, 1000)), groups, *range(groups))
    return u32(1) + opaque(body), groups <= 16 and host <= 255 and len(body) <= 400


def some_set(dice):
    """sattr3."""
    out = b""
    for size, values in ((4, (0, 0o644, 0o7777, 1 << 31)), (4, (0, 1000)), (4, (0, 1000)),
                         (8, (0, 1, 4095, 4096, 100000, 5 << 20, *around(SIZE_MAX), (1 << 64) - 1))):
        if dice.random() < 0.3:
            out += u32(1) + dice.choice(values).to_bytes(size, "big")
        else:
            out += u32(0)
    for _ in range(2):
        how = dice.choice((0, 1, 2))
        out += u32(how) + (u32(dice.choice((0, 1, (1 << 31), (1 << 32) - 1)), dice.choice((0, 999999999))) if how == 2 else b"")
    return out


def some_name(dice, procedure):
    """Most are always of folders, or of files."""
    if dice.random() < 0.85:
        return dice.choice(FOLDERS if procedure in (MKDIR, RMDIR) else FILES)
    if dice.random() < 0.5:
        return dice.choice(FOLDERS + FILES)
    return dice.choice((b"", b".", b"..", b"a/b", b"a\0b", b"x" * dice.choice(around(NAME_MAX, LINK_MAX) + [7000])))


def some_offset(dice, size):
    if dice.random() < 0.6:
        return dice.randrange(100000)
    return dice.choice((0, 1, 4095, 4096, 100000, dice.randrange(4 << 20), *around(SIZE_MAX - size, SIZE_MAX), (1 << 63) - 1,
                        (1 << 64) - 1))


def some_args(dice, procedure, handles):
    """Arguments that can be read, whatever they ask for."""
    handle = opaque(handles.some(dice, procedure))
    if dice.random() < 0.03:
        handle = opaque(dice.randbytes(dice.choice((0, 31, 32, 33, 64))))
    if procedure == NULL:
        return b""
    out = handle + (opaque(some_name(dice, procedure)) if procedure in NAMED else b"")
    size = dice.choice((0, 1, 511, 4096, 5000, *around(CALL_MAX), 100000, *around(DATA_MAX), (1 << 32) - 1))
    if procedure == SETATTR:
        out += some_set(dice) + (u32(0) if dice.random() < 0.9 else u32(1, 5, 5))
    elif procedure == ACCESS:
        out += u32(dice.choice((0, 63, (1 << 32) - 1)))
    elif procedure in (READ, COMMIT):
        out += u64(some_offset(dice, size)) + u32(size)
    elif procedure == WRITE:
        size = min(size, DATA_MAX) if dice.random() < 0.2 else min(size, 5000)
        out += u64(some_offset(dice, size)) + u32(size, dice.randrange(3)) + opaque(KNOWN[:size])
    elif procedure == CREATE:
        how = dice.randrange(3)
        out += u32(how) + (dice.randbytes(8) if how == 2 else some_set(dice))
    elif procedure == MKDIR:
        out += some_set(dice)
    elif procedure == SYMLINK:
        out += some_set(dice) + opaque(b"t" * dice.choice((0, 1, *around(LINK_MAX))))
    elif procedure == MKNOD:
        kind = dice.randrange(1, 8)
        out += u32(kind) + (b"" if kind in (1, 2, 5) else some_set(dice)) + (u32(1, 2) if kind in (3, 4) else b"")
    elif procedure in (RENAME, LINK):
        out += opaque(handles.some(dice, RENAME)) + opaque(some_name(dice, procedure))
    elif procedure in (READDIR, READDIRPLUS):
        cookie = dice.choice((0, 0, 0, 1, 2, 3, (1 << 63), (1 << 64) - 1))
        out += u64(cookie) + (bytes(8) if dice.random() < 0.9 else dice.randbytes(8))
        for _ in range(1 if procedure == READDIR else 2):
            out += u32(dice.choice((0, 100, 105, 200, 512, 4096, 65536, 65537, (1 << 32) - 1)))
    return out


def spoil(dice, args):
    """Nearly arguments."""
    way = dice.randrange(4)
    if way == 0:
        return args[:dice.randrange(len(args) + 1)]
    if way == 1:
        return args + dice.randbytes(dice.choice((1, 4, 100, 10000)))
    at = dice.randrange(len(args) // 4 + 1) * 4
    value = dice.choice((0, 1, 2, 3, 5, 255, 256, 65535, (1 << 31) - 1, 1 << 31, (1 << 32) - 4, (1 << 32) - 1))
    return args[:at] + u32(value) + args[at + 4:]


def some_lock_call(dice, xid, handles):
    """None that blocks or is answered by a call: the gateway would contact the portmapper of this host."""
    def text():
        return opaque(b"x" * dice.choice((0, 1, 5, 64, 65, 1024)))

    if dice.random() < 0.05:
        return call(xid, NSM, dice.randrange(8), spoil(dice, text() + u32(1)), version=1), (NSM, 0, False)
    procedure = dice.choice((0, 1, 1, 2, 2, 2, 3, 4, 4, 5, 10, 23))
    head = text() + (u32(0) if procedure in (2, 3) else b"")
    args = (u32(dice.randrange(2)) if procedure != 4 else b"") + text() + opaque(handles.some(dice, WRITE)) + text()
    args += u32(dice.randrange(3)) + u64(some_offset(dice, 0)) + u64(some_offset(dice, 0)) + u32(0, dice.randrange(4))
    is_good = procedure < 10 and dice.random() < 0.8
    return call(xid, NLM, procedure, head + (args if is_good else spoil(dice, args)), ROOT, 4), (NLM, procedure, is_good)


def some_call(dice, xid, handles):
    """Its bytes, and (program, procedure, must it be carried out?)."""
    if dice.random() < 0.1:
        return some_lock_call(dice, xid, handles)
    cred, is_good = some_cred(dice) if dice.random() < 0.9 else (None, True)
    if dice.random() < 0.05:
        procedure = dice.randrange(8)
        path = dice.choice((b"/files", b"files/", b"", b"/", b"/other", b"/" * 1024, b"/" * 1025))
        args = opaque(path) if procedure in (1, 3) else b""
        return call(xid, MOUNT, procedure, args, cred), (MOUNT, procedure, is_good and procedure < 6 and len(path) <= 1024)
    procedure = dice.choice((*range(22), LOOKUP, LOOKUP, CREATE, READ, READ, WRITE, WRITE, 22, (1 << 32) - 1))
    if procedure > COMMIT:
        return call(xid, NFS, procedure, b"", cred), (NFS, procedure, False)
    args = some_args(dice, procedure, handles)
    is_good &= procedure == WRITE or len(args) < CALL_MAX - 200
    if dice.random() < 0.1:
        return call(xid, NFS, procedure, spoil(dice, args), cred), (NFS, procedure, False)
    if dice.random() < 0.03:
        odd = dice.choice(({"version": 2}, {"version": 5}, {"rpc": 1}, {"rpc": 3}, {"cred": u32(6, 0)}, {"cred": u32(1, 0)},
                           {"cred": u32(0) + opaque(bytes(dice.choice((400, 401, 404))))}))
        return call(xid, NFS, procedure, args, **{"cred": cred, **odd}), (NFS, procedure, False)
    return call(xid, NFS, procedure, args, cred), (NFS, procedure, is_good)


def live(port, dice):
    if dice.random() < 0.005:
        line = Line(port, Calm())
        sweep(line, root_of(line))
        line.close()
    line, handles, answered = Line(port, dice), Handles(), 0
    try:
        xid = dice.getrandbits(31)
        if not line.talk(record(dice, call(xid, MOUNT, 1, opaque(b"/files"))), read_replies({xid: (MOUNT, 1, True)}, handles)):
            raise Wrong("an ordinary mount is dropped")
        root, out, asked = opaque(handles.folders[0]), b"", {}
        mode = u32(1, 0o777, 0, 0, 0, 0, 0)
        for procedure, name, args in ((MKDIR, FOLDERS, mode), (CREATE, FILES, u32(0) + mode), (LOOKUP, FILES, b"")):
            xid = (xid + 1) & 0xFFFFFFFF
            asked[xid] = NFS, procedure, True
            out += record(dice, call(xid, NFS, procedure, root + opaque(dice.choice(name)) + args, ROOT))
        if not line.talk(out, read_replies(asked, handles)):
            raise Wrong("an ordinary client is dropped")
        for _ in range(dice.choice((1, 2, 5, 10))):
            out, asked = bytearray(), {}
            for _ in range(dice.choice((1, 2, 10, 63, 64, 65, 200))):
                xid = (xid + 1) & 0xFFFFFFFF
                data, asked[xid] = some_call(dice, xid, handles)
                out += record(dice, data)
                if len(out) > 8 << 20:
                    break
            count, way = len(asked), dice.random()
            if way < 0.1:  # gone in the middle of it
                line.talk(out[:dice.randrange(len(out) + 1)], read_replies(asked, handles), leave=True)
                break
            if way < 0.15:  # that is no call
                out += record(dice, dice.choice((b"", b"1234", call(1, NFS, GETATTR, b"", kind=1), dice.randbytes(39))))
                line.talk(out, read_replies(asked, handles))
                line.inbox.clear()
                line.ends()
                break
            if not line.talk(out, read_replies(asked, handles)):
                raise Wrong(f"the connection ends, and {len(asked)} calls are not answered: {list(asked.values())[:5]}")
            answered += count
        return {"answered": answered}
    finally:
        line.close()


# ---- What must be true before and after ----


def ask(line, program, procedure, args, may_fail=False):
    """What follows the status; None: it is refused, as it may be."""
    answer = []

    def read():
        mark = struct.unpack(">I", (yield 4))[0]
        answer.append((yield mark & 0x7FFFFFFF))

    if not line.talk(record(line.dice, call(1, program, procedure, args, ROOT)), read()):
        raise Wrong("an ordinary client is dropped")
    if answer[0][:28] == u32(1, 1, 0, 0, 0, 0, 0):
        return answer[0][28:]
    if not may_fail or answer[0][:24] != u32(1, 1, 0, 0, 0, 0):
        raise Wrong(f"an ordinary call is refused: {answer[0][:100].hex()}")
    return None


def root_of(line):
    return opaque(ask(line, MOUNT, 1, opaque(b"/files"))[4:36])


def names_in(line, folder):
    """Its entries: names, and handles of those that are folders."""
    data = ask(line, NFS, READDIRPLUS, folder + u64(0) + bytes(8) + u32(65536, 65536), may_fail=True)
    if data is None:
        return
    reply = Reply(data)
    reply.attributes()
    reply.raw(8)
    while reply.flag():
        reply.raw(8)
        name = reply.opaque(NAME_MAX)
        reply.raw(8)
        is_folder = reply.flag() and struct.unpack(">I", reply.raw(84)[:4])[0] == 2
        handle = reply.opaque(64) if reply.flag() else None
        yield name, opaque(handle) if is_folder and handle else None


def sweep(line, folder):
    """Remove all but `known`, so that an hour of this takes no more memory than a minute. Others go on meanwhile."""
    for name, inner in list(names_in(line, folder)):
        if name in (b".", b"..", b"known"):
            continue
        if inner:
            sweep(line, inner)
        ask(line, NFS, RMDIR if inner else REMOVE, folder + opaque(name), may_fail=True)


def move_known(port, is_new):
    """Write `known`, or read and compare it."""
    line = Line(port, Calm())
    root = root_of(line)
    if is_new:
        ask(line, NFS, CREATE, root + opaque(b"known") + u32(0, 1, 0o444, 0, 0, 0, 0, 0))
    handle = opaque(ask(line, NFS, LOOKUP, root + opaque(b"known"))[4:36])
    for at in range(0, len(KNOWN), DATA_MAX):
        data = KNOWN[at:at + DATA_MAX]
        if is_new:
            ask(line, NFS, WRITE, handle + u64(at) + u32(len(data), 2) + opaque(data))
        elif ask(line, NFS, READ, handle + u64(at) + u32(len(data)))[100:100 + len(data)] != data:
            raise Wrong(f"other bytes at {at}")
    line.close()


def main():
    opts = storm_socket.options()
    server = Server([f"{opts.build}/bench/bench_gw_nfs_memory", "--memory", "8M"])
    move_known(server.port, True)
    storm_socket.run(opts, server, live, lambda: move_known(server.port, False))


if __name__ == "__main__":
    sys.exit(main())
