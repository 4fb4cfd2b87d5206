"""An image whose blocks, and their parity by the code 2+1, can be found on disks.

    coded_rows.py make FILE
    coded_rows.py spoil ROW POSITION DISK...
"""

import random
import sys

import sparse

BLOCK, CHUNK, BLOCKS = 4096, 4, 256


def data(block: int) -> bytes:
    return random.Random(block).randbytes(BLOCK)


def shard(row: int, position: int) -> bytes:
    blocks = [data((row // CHUNK * 2 + p) * CHUNK + row % CHUNK) for p in (0, 1)]
    return blocks[position] if position < 2 else bytes(a ^ b for a, b in zip(*blocks))


if sys.argv[1] == "make":
    with open(sys.argv[2], "wb") as image:
        image.write(b"".join(map(data, range(BLOCKS))))
else:
    sys.exit(not any(sparse.rot(path, shard(int(sys.argv[2]), int(sys.argv[3]))[:64]) for path in sys.argv[4:]))
