#!/usr/bin/env python3
"""The NFS gateway under random NFSv4.1 and 4.2 requests, good and nearly good, beside the NFSv3 clients of storm_nfs.py.

    tests/process/storms/storm_nfs4.py BUILD_DIR [--seconds N] [--seed S] [--clients N]

Every reply must parse as RFC 5662, 7862 and 8276 say, to its last byte. The file `known` is changed by nobody.
"""

import sys

import nfs4_client
import nfs_load
import storm_nfs as v3
import storm_socket
from nfs4_client import ALLOCATE, COPY, DEALLOCATE, GETXATTR, LISTXATTRS, REMOVEXATTR, SEEK, SETXATTR
from storm_nfs import CALL_MAX, DATA_MAX, SIZE_MAX, Reply, opaque, u32, u64
from storm_socket import Line, Server, Wrong, around

ACCESS, CLOSE, COMMIT, CREATE = range(3, 7)
GETATTR, GETFH, LINK, LOCK, LOCKT, LOCKU, LOOKUP, LOOKUPP, NVERIFY, OPEN = range(9, 19)
DOWNGRADE, PUTFH, PUTPUBFH, PUTROOTFH, READ, READDIR, READLINK, REMOVE, RENAME = range(21, 30)
RESTOREFH, SAVEFH, SECINFO, SETATTR = range(31, 35)
BIND, EXCHANGE_ID, CREATE_SESSION, DESTROY_SESSION, FREE_STATEID = range(41, 46)
VERIFY, WRITE, SECINFO_NO_NAME, SEQUENCE, TEST_STATEID = 37, 38, 52, 53, 55
SERVERFAULT, DENIED, SEQ_MISORDERED = 10006, 10010, 10063
ERRORS = (v3.ERRORS | set(range(10009, 10088)) | {6, 10095, 10096}) - {SERVERFAULT, SEQ_MISORDERED}
CURRENT = u32(1, 0, 0, 0)  # the stateid
ALL_ONES = (1 << 64) - 1


# ---- Replies ----


def words(reply):
    reply.raw(4 * reply.u32())


def text(reply):
    reply.opaque(DATA_MAX)


def entries(reply):
    while reply.flag():
        read_parts(reply, (8, text, words, text))
    reply.flag()


def names(reply):
    for _ in range(reply.u32()):
        text(reply)


# A number stands for so many bytes.
RESULTS = {ACCESS: (8,), CLOSE: (16,), COMMIT: (8,), CREATE: (20, words), GETATTR: (words, text), GETFH: (text,), LINK: (20,),
           LOCK: (16,), LOCKU: (16,), OPEN: (40, words, lambda reply: reply.u32() and reply.u32()), DOWNGRADE: (16,),
           READ: (4, text), READDIR: (8, entries), READLINK: (text,), REMOVE: (20,), RENAME: (40,), SECINFO: (words,),
           SETATTR: (words,), WRITE: (16,), BIND: (24,), EXCHANGE_ID: (28, text, text, 4), CREATE_SESSION: (80,),
           SECINFO_NO_NAME: (words,), SEQUENCE: (36,), TEST_STATEID: (words,),
           COPY: (32,), SEEK: (12,), GETXATTR: (text,), SETXATTR: (20,), LISTXATTRS: (8, names, 4), REMOVEXATTR: (20,)}


def read_parts(reply, parts):
    for part in parts:
        if callable(part):
            part(reply)
        else:
            reply.raw(part)


def read_compound(reply):
    """How many operations have succeeded."""
    overall, status, done = reply.u32(), 0, 0
    text(reply)
    for _ in range(reply.u32()):
        if status != 0:
            raise Wrong("a result after a failure")
        opcode, status = reply.u32(), reply.u32()
        done += status == 0
        if status == 0 or opcode == SETATTR:
            read_parts(reply, RESULTS.get(opcode, ()))
        elif status == DENIED:
            read_parts(reply, (28, text))
    if status != overall or (status != 0 and status not in ERRORS):
        raise Wrong(f"status {status} of {overall}: {reply.data[:300].hex()}")
    return done


def read_replies(slots, session, counts):
    """A request's xid is its slot."""
    while slots:
        reply = Reply((yield Reply((yield 4)).u32() & 0x7FFFFFFF))
        slot = reply.u32()
        if slot not in slots or reply.raw(16) != u32(1, 0, 0, 0):
            raise Wrong(f"an odd reply: {reply.data[:64].hex()}")
        slots.remove(slot)
        done = read_compound(reply) if reply.u32() == 0 else 0
        if reply.at != len(reply.data):
            raise Wrong(f"too many bytes in {reply.data[:300].hex()}")
        session.sequences[slot] -= done == 0
        counts["answered"] += 1
        counts["operations"] += done


# ---- Requests ----


def some_attributes(dice):
    values = {4: u64(dice.choice((0, 1, 5000, *around(SIZE_MAX)))), 33: u32(dice.choice((0, 0o666, 1 << 31))),
              36: opaque(dice.choice((b"0", b"1000", b"4294967296", b"a@b", b""))),
              54: u32(1) + u64(dice.choice((0, 1 << 62, 1 << 63, ALL_ONES))) + u32(dice.choice((0, 999999999)))}
    bits = [bit for bit in values if dice.random() < 0.2]
    mask = sum(1 << bit for bit in bits)
    return u32(2, mask & 0xFFFFFFFF, mask >> 32) + opaque(b"".join(values[bit] for bit in bits))


def some_operation(dice, opcode=None):
    name = opaque(v3.some_name(dice, v3.LOOKUP))
    stateid = dice.choice((CURRENT,) * 8 + (bytes(16), dice.randbytes(16)))
    size = dice.choice((0, 1, 15, 16, 511, 4096, *around(CALL_MAX), 100000, *around(DATA_MAX)))
    offset, attributes = u64(v3.some_offset(dice, size)), some_attributes(dice)
    wanted = u32(4, dice.getrandbits(32), dice.getrandbits(32) & ~0x410000, dice.getrandbits(32), 1)
    kind, span = u32(dice.randrange(1, 5)), offset + u64(dice.choice((size, ALL_ONES)))
    owner = u64(0) + opaque(b"o" * dice.choice((0, 1, 20, 20, 20, 1024)))
    arguments = {
        ACCESS: u32(size), CLOSE: u32(0) + stateid, COMMIT: offset + u32(size), GETATTR: wanted, GETFH: b"", LINK: name,
        CREATE: dice.choice((u32(2), u32(3, 1, 2), u32(5) + opaque(b"t" * 4095), u32(7))) + name + attributes,
        LOCK: kind + u32(0) + span + u32(1, 0) + stateid + u32(0) + owner, LOCKT: kind + span + owner,
        LOCKU: kind + u32(0) + stateid + span, LOOKUP: name, LOOKUPP: b"", NVERIFY: attributes, VERIFY: attributes,
        OPEN: u32(0, dice.choice((1, 3, 0x403)), 0) + owner + u32(1, 0) + attributes + u32(0) + name,
        DOWNGRADE: stateid + u32(0, 1, 0), PUTFH: opaque(dice.randbytes(32)), PUTPUBFH: b"", READ: stateid + offset + u32(size),
        READDIR: u64(dice.choice((0, 0, 3, ALL_ONES))) + u32(0, 0, size, size) + wanted, READLINK: b"", REMOVE: name,
        RENAME: name + opaque(dice.choice(v3.FILES)), RESTOREFH: b"", SAVEFH: b"", SECINFO: name, SETATTR: stateid + attributes,
        WRITE: stateid + offset + u32(0), FREE_STATEID: stateid, SECINFO_NO_NAME: u32(dice.randrange(3)),
        TEST_STATEID: u32(2, 0, 7, 0, 1) + stateid, EXCHANGE_ID: owner + u32(0, 0, 0), DESTROY_SESSION: dice.randbytes(16),
        ALLOCATE: stateid + span, DEALLOCATE: stateid + span, SEEK: stateid + offset + u32(dice.randrange(3)),
        COPY: stateid * 2 + u64(dice.choice((0, 0, size))) + offset + u64(dice.choice((0, 0, size, ALL_ONES))) + u32(1, 0, 0),
        GETXATTR: name, SETXATTR: u32(dice.randrange(4)) + name + opaque(bytes(min(size, 100000))), REMOVEXATTR: name,
        LISTXATTRS: u64(dice.choice((0, 0, 3, ALL_ONES))) + u32(size)}
    opcode = opcode or dice.choice((*arguments, *(READ, WRITE, LOCK, GETATTR) * 4))
    data = u32(opcode) + arguments[opcode] + (opaque(v3.KNOWN[:size]) if opcode == WRITE else b"")
    if dice.random() < 0.02:
        return u32(dice.randrange(80)) + data[4:]
    return v3.spoil(dice, data) if dice.random() < 0.05 else data


def some_request(dice, session, slot):
    operations = [session.sequence(slot), u32(PUTROOTFH), u32(LOOKUP) + opaque(b"files"), u32(SAVEFH)]
    if dice.random() < 0.6:
        operations.append(some_operation(dice, OPEN))
        if dice.random() < 0.2:  # a second file, and a copy to it
            operations += [u32(SAVEFH), *operations[1:3], some_operation(dice, OPEN), some_operation(dice, COPY)]
    operations += [some_operation(dice) for _ in range(dice.choice((1, 1, 2, 4)))]
    if dice.random() < 0.05 and len(operations[-1]) < CALL_MAX:
        operations += operations[-1:] * (dice.choice(around(64)) - len(operations))
    compound = nfs4_client.compound(*operations, minor_version=session.minor_version)
    return v3.record(dice, v3.call(slot, v3.NFS, nfs4_client.COMPOUND, compound, v3.ROOT, version=4))


def live(port, dice):
    if dice.random() < 0.2:
        return v3.live(port, dice)
    first = nfs_load.Client([port])
    session = nfs4_client.Session(first, minor_version=dice.choice((1, 2, 2)))
    first.socket.close()
    line, counts = Line(port, dice), {"answered": 0, "operations": 0}
    try:
        for _ in range(dice.choice((1, 2, 5))):
            slots = set(range(dice.choice((1, 10, nfs4_client.SLOTS))))
            out = b"".join(some_request(dice, session, slot) for slot in slots)
            if dice.random() < 0.1:  # gone in the middle of it
                line.talk(out[:dice.randrange(len(out) + 1)], read_replies(slots, session, counts), leave=True)
                break
            if not line.talk(out, read_replies(slots, session, counts)):
                raise Wrong(f"the connection ends, and {len(slots)} requests are not answered")
        return counts
    finally:
        line.close()


def main():
    opts = storm_socket.options()
    server = Server([f"{opts.build}/bench/bench_gw_nfs_memory", "--memory", "8M"])
    v3.move_known(server.port, True)
    storm_socket.run(opts, server, live, lambda: v3.move_known(server.port, False))


if __name__ == "__main__":
    sys.exit(main())
