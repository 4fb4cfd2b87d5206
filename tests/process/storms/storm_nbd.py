#!/usr/bin/env python3
"""The NBD gateway under requests at random: good ones, nearly good ones, at every limit and beyond it.

    tests/process/storms/storm_nbd.py BUILD_DIR [--seconds N] [--seed S] [--clients N]

`disk` is written by all, `second` by nobody once the storm begins, so its bytes are known.
"""

import random
import struct
import sys

import storm_socket
from storm_socket import Calm, Line, Server, Wrong, around

SIZE = (40 << 20) + 12345
READ, WRITE, DISC, FLUSH, TRIM, CACHE, WRITE_ZEROES, STATUS = 0, 1, 2, 3, 4, 5, 6, 7
EXPORT_NAME, ABORT, LIST, INFO, GO, STRUCTURED, SET_CONTEXTS = 1, 2, 3, 6, 7, 8, 10
NONE, DATA, HOLE, EXTENTS = 0, 1, 2, 5
WITH_STATUS = 2  # replies are structured, and the client may ask what is there
ACK, ERROR = 1, 1 << 31
EINVAL, ENOSPC, EOVERFLOW, ENOTSUP = 22, 28, 75, 95
LEN_MAX, PAYLOAD_MAX, DROP_MAX, WHOLE_MAX = 32 << 20, 8192, 1 << 20, 128 << 10
FUA, NO_HOLE, DF, REQ_ONE, FAST_ZERO = 1, 2, 4, 8, 16
KNOWN = random.Random(7).randbytes(1 << 20) * (SIZE // (1 << 20) + 1)
NAMES = (b"disk", b"second")


# ---- Negotiation ----


def export_option(dice, option, name):
    """INFO or GO, as it should be."""
    wants = [dice.choice((0, 1, 2, 3, 4, 65535)) for _ in range(dice.choice((0, 0, 1, 3, 100)))]
    return struct.pack(">I", len(name)) + name + struct.pack(">H%dH" % len(wants), len(wants), *wants)


def bad_payload(dice, option):
    """Of INFO or GO: lengths that do not fit."""
    good = export_option(dice, option, b"disk")
    return dice.choice((
        good[:dice.randrange(len(good))],
        good + bytes(dice.randrange(1, 9)),
        struct.pack(">I", dice.choice((5, 4096, 1 << 31, (1 << 32) - 1))) + good[4:],
        dice.randbytes(dice.choice((6, 7, 100, PAYLOAD_MAX))),
    ))


def some_option(dice):
    """An option, and what must come of it: "ack", "error", "go", "plain" (EXPORT_NAME's answer), "end"."""
    names = NAMES + (b"", b"x", b"\0", b"disk\0", b"d" * dice.choice(around(128, 4096)))
    kind = dice.randrange(12)
    if kind < 3:
        name = dice.choice(names)
        return GO, export_option(dice, GO, name), "go" if name in NAMES else "error"
    if kind < 5:
        name = dice.choice(names)
        return INFO, export_option(dice, INFO, name), "ack" if name in NAMES else "error"
    if kind == 5:
        name = dice.choice(names)
        return EXPORT_NAME, name, "plain" if name in NAMES else "end"
    if kind == 6:
        return LIST, b"", "ack"
    if kind == 7:
        return LIST, bytes(dice.choice((1, PAYLOAD_MAX, PAYLOAD_MAX + 1))), "error"
    if kind == 8:
        return dice.choice((GO, INFO)), bad_payload(dice, GO), "any"
    if kind == 9:
        return dice.choice((0, 4, 5, 9, 10, 11, (1 << 32) - 1)), bytes(dice.choice((0, 1, 5, PAYLOAD_MAX + 1))), "error"
    if kind == 10:
        size = dice.choice(around(PAYLOAD_MAX, DROP_MAX))
        option = dice.choice((GO, INFO, LIST, 5, EXPORT_NAME))
        is_refused = size <= PAYLOAD_MAX or (size <= DROP_MAX and option != EXPORT_NAME)
        return option, bytes(size), "error" if is_refused and option != EXPORT_NAME else "end"
    return ABORT, b"", "end" if dice.random() < 0.5 else "abort"


def read_answers(option, expected):
    """All answers to one option."""
    while True:
        magic, of, kind, size = struct.unpack(">QIII", (yield 20))
        if magic != 0x0003E889045565A9 or of != option or size > 1000:
            raise Wrong(f"answer {magic:x} to option {of} (it was {option}), of kind {kind:x} and {size} bytes")
        text = yield size
        if kind & ERROR:
            if expected not in ("error", "any"):
                raise Wrong(f"option {option} is refused: {kind:x} {text!r}")
            return
        if kind == ACK:
            if expected == "error":
                raise Wrong(f"option {option} is not refused")
            return


def read_plain(no_zeroes):
    size, _flags = struct.unpack(">QH", (yield 10))
    if size != SIZE:
        raise Wrong(f"a size of {size}")
    if not no_zeroes:
        yield 124


def negotiate(line, dice):
    """The name of the export, and whether replies are structured (or WITH_STATUS); no name: that was all."""

    def read_greeting():
        if (yield 18)[:16] != b"NBDMAGICIHAVEOPT":
            raise Wrong("no greeting")

    if not line.talk(b"", read_greeting()):
        raise Wrong("no greeting")
    flags = dice.choice((1, 1, 3, 3, 3, 3, 3, 0, 2, 4, 0xFFFFFFFF))
    out = struct.pack(">I", flags)
    if flags > 3:
        line.talk(out)
        line.ends()
        return None, False
    is_structured = dice.random() < 0.5
    if is_structured:
        out += b"IHAVEOPT" + struct.pack(">II", STRUCTURED, 0)
        if not line.talk(out, read_answers(STRUCTURED, "ack")):
            raise Wrong("no structured replies")
        out = b""
    for _ in range(dice.choice((0, 0, 1, 2, 10))):
        option, payload, expected = some_option(dice)
        if expected in ("go", "plain"):
            continue  # that comes last
        if dice.random() < 0.03:  # cut off, or lost
            magic = dice.choice((b"IHAVEOPT", dice.randbytes(8)))
            bad = out + magic + struct.pack(">II", option, len(payload)) + payload
            line.talk(bad[:dice.randrange(len(bad))], leave=True)
            return None, False
        out += b"IHAVEOPT" + struct.pack(">II", option, len(payload)) + payload
        if expected in ("end", "abort"):
            line.talk(out, leave=True)  # it may not take all of it
            return None, False
        if not line.talk(out, read_answers(option, expected)):
            raise Wrong(f"option {option} of {len(payload)} bytes ends the connection, and {expected} was due")
        out = b""
    name = dice.choice(NAMES)
    if is_structured and dice.random() < 0.7:
        queries = dice.sample((b"base:allocation", b"base:", b"qemu:dirty-bitmap:monday", b"", dice.randbytes(300)), 3)
        payload = struct.pack(">I", len(name)) + name + struct.pack(">I", len(queries))
        payload += b"".join(struct.pack(">I", len(query)) + query for query in queries)
        out += b"IHAVEOPT" + struct.pack(">II", SET_CONTEXTS, len(payload)) + payload
        if not line.talk(out, read_answers(SET_CONTEXTS, "ack")):
            raise Wrong("no contexts")
        is_structured = WITH_STATUS if b"base:allocation" in queries else True
        out = b""
    if dice.random() < 0.5:
        payload = export_option(dice, GO, name)
        out += b"IHAVEOPT" + struct.pack(">II", GO, len(payload)) + payload
        reader = read_answers(GO, "go")
    else:
        out += b"IHAVEOPT" + struct.pack(">II", EXPORT_NAME, len(name)) + name
        reader = read_plain(flags & 2)
    if not line.talk(out, reader):
        raise Wrong(f"{name!r} cannot be opened")
    return name, is_structured


# ---- Requests ----


def some_request(dice, name):
    """Its type, flags, offset, length."""
    kind = dice.choice((READ,) * 6 + (WRITE,) * 6 + (FLUSH, TRIM, CACHE, WRITE_ZEROES, WRITE_ZEROES, STATUS, STATUS, 8, 65535))
    if name == b"second" and kind in (WRITE, TRIM, WRITE_ZEROES):
        kind = READ
    limits = around(0, 1, 512, 4096, 16 << 10, 128 << 10, 256 << 10)
    if dice.random() < 0.02:
        limits = around(1 << 20, 8 << 20, LEN_MAX, SIZE)
    if kind != WRITE and dice.random() < 0.05:
        limits = around(1 << 31) + [(1 << 32) - 1]
    size = dice.choice(limits)
    places = (0, 1, 4095, 4096, SIZE - size, SIZE - size + 1, SIZE - 1, SIZE, SIZE + 1, (1 << 63) - 1, (1 << 64) - size,
              (1 << 64) - 1)
    offset = dice.choice(places + (dice.randrange(SIZE), dice.randrange(SIZE >> 12) << 12) * 12)
    flags = dice.choice((0,) * 12 + (FUA, NO_HOLE, FAST_ZERO, FUA | NO_HOLE, FAST_ZERO | NO_HOLE, 4, 8, 1 << 15, 65535))
    return kind, flags, max(offset, 0) % (1 << 64), size


def errors_for(is_structured, kind, flags, offset, size):
    """What it may be answered."""
    allowed = FUA | (NO_HOLE | FAST_ZERO if kind == WRITE_ZEROES else 0) | (DF if kind == READ and is_structured else 0)
    allowed |= REQ_ONE if kind == STATUS else 0
    errors = set()
    if kind == STATUS and (is_structured != WITH_STATUS or size == 0):
        errors.add(EINVAL)
    if kind not in (READ, WRITE, FLUSH, TRIM, CACHE, WRITE_ZEROES, STATUS) or flags & ~allowed or (kind == READ and size > LEN_MAX):
        errors.add(EINVAL)
    if kind in (READ, TRIM, CACHE, STATUS, WRITE, WRITE_ZEROES) and offset + size > SIZE:
        errors.add(EINVAL if kind in (READ, TRIM, CACHE, STATUS) else ENOSPC)
    if not errors and flags & DF and size > WHOLE_MAX:
        errors.add(EOVERFLOW)
    frees_a_block = -(-offset // 4096) < (offset + size) // 4096
    if not errors and flags & FAST_ZERO and size > 0 and (flags & NO_HOLE or not frees_a_block):
        errors.add(ENOTSUP)
    return errors or {0}


def check_extents(name, request, numbers):
    """What a range is said to hold: the context, then a length and a status for each extent."""
    _, flags, offset, size = request
    lengths, states = numbers[1::2], numbers[2::2]
    if numbers[0] != 1 or not lengths or 0 in lengths or sum(lengths) > size or (flags & REQ_ONE and len(lengths) > 1):
        raise Wrong(f"{numbers[:9]} for {request}")
    for length, state in zip(lengths, states):
        if state not in (0, 3) or (state and name == b"second" and any(KNOWN[offset:offset + length])):
            raise Wrong(f"{length} bytes at {offset} are said to be {state} for {request}")
        offset += length


def read_chunk(name, asked, missing, is_structured):
    """One of a structured reply, whose magic number is read. `missing`: what READs have not got yet, by cookie."""
    flags, kind, cookie, length = struct.unpack(">HHQI", (yield 16))
    if cookie not in asked:
        raise Wrong(f"a chunk for {cookie:x}")
    request = _, asked_flags, offset, size = asked[cookie]
    left = missing.setdefault(cookie, size if request[0] in (READ, STATUS) else 0)
    if kind in (DATA, HOLE):
        at, count = struct.unpack(">QI", (yield 12)) if kind == HOLE else (*struct.unpack(">Q", (yield 8)), length - 8)
        data = bytes(count) if kind == HOLE else (yield count)
        if request[0] != READ or at != offset + size - left or not 0 < count <= left:
            raise Wrong(f"{count} bytes at {at} for {request}, of which {left} are missing")
        if name == b"second" and data != KNOWN[at:at + count]:
            raise Wrong(f"other bytes for {request}")
        missing[cookie] -= count
        if asked_flags & DF and missing[cookie]:
            raise Wrong(f"several chunks for {request}")
        error = 0
    elif kind == EXTENTS:
        numbers = struct.unpack(f">{length // 4}I", (yield length))
        if request[0] != STATUS:
            raise Wrong(f"extents for {request}")
        check_extents(name, request, numbers)
        missing[cookie] = error = 0
    elif kind == NONE:
        error = 0
    else:
        error, text_size = struct.unpack(">IH", (yield 6))
        text = yield text_size
        if kind != 0x8001 or length != 6 + text_size or not text or not error:
            raise Wrong(f"an error of kind {kind:x} with {length} bytes: {text}")
        missing[cookie] = 0
    if error not in errors_for(is_structured, *request):
        raise Wrong(f"error {error} for request {request}")
    if flags & 1:
        if missing.pop(cookie):
            raise Wrong(f"the last chunk for {request}, and there was not all of it")
        del asked[cookie]


def read_replies(name, asked, is_structured=False):
    """To all of them, in any order."""
    missing = {}
    while asked:
        magic, = struct.unpack(">I", (yield 4))
        if is_structured and magic == 0x668E33EF:
            yield from read_chunk(name, asked, missing, is_structured)
            continue
        error, cookie = struct.unpack(">IQ", (yield 12))
        if magic != 0x67446698 or cookie not in asked:
            raise Wrong(f"reply {magic:x}, error {error}, cookie {cookie:x}; {len(asked)} are due")
        request = asked.pop(cookie)
        kind, _, offset, size = request
        if error not in errors_for(is_structured, *request) or (is_structured and (kind in (READ, STATUS) or error)):
            raise Wrong(f"a simple reply with error {error} for request {request}")
        if kind == READ and error == 0:
            data = yield size
            if name == b"second" and data != KNOWN[offset:offset + size]:
                raise Wrong(f"other bytes for {request}")


def transmit(line, dice, name, is_structured):
    """Batches of requests. How many were answered.

    Of an image that others write too, a connection that stood still for a second is closed when a new one writes.
    """
    answered = 0
    for _ in range(dice.choice((1, 1, 2, 5))):
        out, asked = bytearray(), {}
        for _ in range(dice.choice((1, 2, 10, 63, 64, 65, 127, 128, 129, 300))):
            request = kind, flags, offset, size = some_request(dice, name)
            if kind == WRITE and size > LEN_MAX:
                continue  # below
            cookie = dice.getrandbits(64)
            asked[cookie] = request
            out += struct.pack(">IHHQQI", 0x25609513, flags, kind, cookie, offset, size)
            if kind == WRITE:
                out += KNOWN[:size]
            if len(out) + sum(r[3] for r in asked.values() if errors_for(is_structured, *r) == {0} and r[0] == READ) > 48 << 20:
                break
        way = dice.random()
        if way < 0.1:  # gone in the middle of it
            line.talk(out[:dice.randrange(len(out) + 1)], read_replies(name, asked, is_structured), leave=True)
            return answered
        if way < 0.2:  # what no server can go on after
            out += dice.choice((
                dice.randbytes(28),
                struct.pack(">IHHQQI", 0x25609513, 0, WRITE, 1, 0, LEN_MAX + 1),
                struct.pack(">IHHQQI", 0x25609513, 0, WRITE, 1, 0, (1 << 32) - 1),
            ))
            line.talk(out, read_replies(name, asked, is_structured))
            line.inbox.clear()
            line.ends()
            return answered
        count = len(asked)
        if way < 0.3:
            out += struct.pack(">IHHQQI", 0x25609513, 0, DISC, 0, 0, 0)
        if not line.talk(out, read_replies(name, asked, is_structured)):
            if name == b"disk":
                return answered
            raise Wrong(f"the connection ends, and {len(asked)} requests are not answered: {list(asked.values())[:5]}")
        answered += count
        if way < 0.3:
            line.ends()
            return answered
    return answered


def live(port, dice):
    line = Line(port, dice)
    try:
        name, is_structured = negotiate(line, dice)
        return {"answered": transmit(line, dice, name, is_structured) if name else 0}
    finally:
        line.close()


# ---- What must be true before and after ----


def opened(port, name):
    line = Line(port, Calm())

    def read():
        yield 18
        yield from read_plain(True)

    line.talk(struct.pack(">I8sII", 3, b"IHAVEOPT", EXPORT_NAME, len(name)) + name, read())
    return line


def move_all(port, kind):
    """Write, or read and compare, all of `second`."""
    line, step, asked = opened(port, b"second"), 1 << 20, {}
    for offset in range(0, SIZE, step):
        size = min(step, SIZE - offset)
        asked[offset] = (kind, 0, offset, size)
        out = struct.pack(">IHHQQI", 0x25609513, 0, kind, offset, offset, size)
        if not line.talk(out + (KNOWN[offset:offset + size] if kind == WRITE else b""), read_replies(b"second", asked)):
            raise Wrong("an ordinary client is dropped")
    line.close()


def main():
    opts = storm_socket.options()
    server = Server([f"{opts.build}/bench/bench_gw_nbd_memory", "--size", str(SIZE), "--memory", "8M"])
    move_all(server.port, WRITE)
    storm_socket.run(opts, server, live, lambda: move_all(server.port, READ))


if __name__ == "__main__":
    sys.exit(main())
