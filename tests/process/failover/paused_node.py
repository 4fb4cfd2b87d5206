"""The clients of paused_node.sh: `paused_node.py WRITER_URL READER_URL READER_NODE_PID CLOCK_FILE`."""

import os
import pathlib
import signal
import sys
import time

import nbd

BLOCK, OBJECT = 4096, 128 << 10
WRITTEN, HOLES = range(0, 4 << 20, OBJECT), range(4 << 20, 8 << 20, OBJECT)
OLD, NEW = b"o" * BLOCK, b"n" * BLOCK
PID, CLOCK = int(sys.argv[3]), pathlib.Path(sys.argv[4])


def connect(url: str) -> nbd.NBD:
    host = nbd.NBD()
    host.add_meta_context(nbd.CONTEXT_BASE_ALLOCATION)
    host.connect_uri(url)
    return host


def note_status(_context: str, offset: int, entries: list[int], _error: object) -> int:
    is_hole[offset] = bool(entries[1] & nbd.STATE_HOLE)
    return 0


writer = connect(sys.argv[1])
for offset in WRITTEN:
    writer.pwrite(OLD, offset)
reader = connect(sys.argv[2])
assert all(reader.pread(BLOCK, offset) == OLD for offset in WRITTEN)
buffers, is_hole = [nbd.Buffer(BLOCK) for _ in WRITTEN], {}

os.kill(PID, signal.SIGSTOP)
paused = time.monotonic()
try:
    for offset in [*WRITTEN, *HOLES]:
        writer.pwrite(NEW, offset)
    cookies = []  # these requests wait in the socket, and are the first thing that the node sees
    for buffer, written, hole in zip(buffers, WRITTEN, HOLES):
        cookies += [reader.aio_pread(buffer, written), reader.aio_block_status(BLOCK, hole, note_status)]
    CLOCK.write_text(f"-{time.monotonic() - paused - 0.05:.3f}\n")
finally:
    os.kill(PID, signal.SIGCONT)
for cookie in cookies:
    while not reader.aio_command_completed(cookie):
        reader.poll(-1)

stale = sum(buffer.to_bytearray() != NEW for buffer in buffers), sum(is_hole[offset] for offset in HOLES)
assert stale == (0, 0), "{} reads have returned overwritten data, and {} filled holes were reported".format(*stale)
