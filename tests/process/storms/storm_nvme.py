"""The hosts of storm_nvme.sh. Each has an image whose contents it knows, and ends each of its controllers rudely.

A bystander stays connected throughout. At the end, no connection or buffer may be left.
"""

import contextlib
import os
import random
import struct
import time
from concurrent.futures import ThreadPoolExecutor

import nvme_host as nvme
import storm_socket
from nvme_host import Controller, blocks

SIZE, KNOWN = 16 << 20, 8 << 20  # writes with an unknown outcome go to the second half
demo = nvme.Demo(os.environ["DEMO"])
options = storm_socket.options()


def some_io(dice, c, disk):
    queue = dice.choice(c.queues)
    limit = 128 << 10 if queue.digests & nvme.DATA_DIGEST else 4 << 20
    size = dice.choice([1024, 4096, 8192] * 5 + [64 << 10, 128 << 10, limit]) + dice.choice((-512, 0, 0, 512))
    offset = dice.choice([dice.randrange(KNOWN - size) & ~511] * 8 + [0, SIZE - size + 512, 2**73 - 512])
    opcode = dice.choice((nvme.READ, nvme.READ, nvme.WRITE, nvme.WRITE, nvme.WRITE_ZEROES, 0x81))
    data = dice.randbytes(size) if opcode & 1 else b""
    queue.chunk = dice.choice((max(512, size // 16 & ~511), limit))
    done = queue.call(opcode, blocks(offset, size), data, size * (opcode == nvme.READ),
                      r2t=size > limit or dice.random() < 0.3)
    if opcode == 0x81:
        assert done.status == nvme.INVALID_OPCODE
    elif size > limit and opcode != nvme.WRITE_ZEROES:
        assert done.status == nvme.INVALID_FIELD
    elif offset + size > SIZE:
        assert done.status == nvme.OUT_OF_RANGE
    elif opcode == nvme.READ:
        assert done.status == 0 and done.data == disk[offset:offset + size]
    else:
        assert done.status == 0
        disk[offset:offset + size] = data or bytes(size)


def deep_reads(dice, c, disk):
    offsets = [dice.randrange(KNOWN) & ~511 for _ in range(dice.choice((2, 127, 128, 129, 300)))]
    for offset, cid in [(offset, c.io.submit(nvme.READ, blocks(offset, 512), size=512)) for offset in offsets]:
        assert c.io.wait(cid).data == disk[offset:offset + 512]


def some_admin(dice, c, _):
    """Any status will do, as long as the controller goes on."""
    size = dice.choice((4, 1024, 4096, 4096, 128 << 10, (128 << 10) + 4))
    dwords = (size // 4 - 1 << 16 | dice.randrange(16), *dice.choices((0, 0, 0, 1, 1020, 2**32 - 4), k=3))
    opcode = dice.choice((nvme.GET_LOG, nvme.GET_LOG, nvme.IDENTIFY, nvme.ABORT, nvme.GET_FEATURES, 0xC0))
    c.admin.call(opcode, dwords, size=size, nsid=dice.choice((0, 1, 2**32 - 1)))


def end_rudely(dice, c):
    queue = dice.choice((c.admin, c.io, c.io))
    for _ in range(dice.choice((0, 0, 40))):
        c.io.submit(nvme.READ, blocks(0, 16384), size=16384)
    write = queue.capsule(nvme.WRITE, blocks(KNOWN, 20480), bytes(20480))
    fatal = (b"\xff" + dice.randbytes(200), queue.pdu(0, bytes(120)),
             queue.pdu(nvme.H2C_DATA, struct.pack("<HHII4x", 9, 9, 0, 512), bytes(512)),
             write[:4] + struct.pack("<I", dice.choice((0, 71, 5 << 20, 2**32 - 1))) + write[8:])
    with contextlib.suppress(ConnectionError):
        if dice.random() < 0.5:
            queue.send(write[:dice.choice((1, 71, 100, -1, None))])
        else:
            queue.send(dice.choice(fatal))
            queue.ends()
    c.close()


def host(number):
    dice, disk, lives = random.Random(f"{options.seed} {number}"), bytearray(KNOWN), 0
    subsystem = demo.create(f"disk{number}")
    end = time.monotonic() + options.seconds
    while time.monotonic() < end:
        c = Controller(demo.portals[0], subsystem, queues=dice.randint(1, 4), digests=dice.choice((0, 0, 0, 1, 1, 2, 3)),
                       alignment=dice.choice((4, 12, 128))).promoted()
        for action in dice.choices((some_io, some_admin, deep_reads), (20, 5, 1), k=dice.randrange(30)):
            action(dice, c, disk)
        end_rudely(dice, c)
        lives += 1
    return lives


print(f"--seed {options.seed}", flush=True)
bystander = Controller(demo.portals[0], demo.create("bystander")).promoted()
assert bystander.write(b"b" * 4096) == 0
with ThreadPoolExecutor(options.clients) as pool:
    print(sum(pool.map(host, range(options.clients))), "controllers")
assert bystander.read() == b"b" * 4096
bystander.close()
deadline = time.monotonic() + storm_socket.PATIENCE
while any(demo.metric(0, name) for name in ("nvme_connections", "nvme_paths", "nbd_memory_bytes")):
    assert time.monotonic() < deadline, "connections or buffers are left"
    time.sleep(0.2)
