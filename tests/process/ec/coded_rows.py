"""An image whose blocks, and their parity by the code 2+1, can be found on disks.

    coded_rows.py make FILE
    coded_rows.py spoil ROW POSITION DISK...
"""

import mmap
import random
import sys

BLOCK, CHUNK, BLOCKS = 4096, 4, 256


def data(block: int) -> bytes:
    return random.Random(block).randbytes(BLOCK)


def shard(row: int, position: int) -> bytes:
    blocks = [data((row // CHUNK * 2 + p) * CHUNK + row % CHUNK) for p in (0, 1)]
    return blocks[position] if position < 2 else bytes(a ^ b for a, b in zip(*blocks))


def spoil(block: bytes, path: str) -> bool:
    with open(path, "r+b") as f, mmap.mmap(f.fileno(), 0) as disk:
        at = disk.find(block[:64])
        if at >= 0:
            disk[at + 100] ^= 1
            disk.flush()
        return at >= 0


if sys.argv[1] == "make":
    with open(sys.argv[2], "wb") as image:
        image.write(b"".join(map(data, range(BLOCKS))))
else:
    sys.exit(not any(spoil(shard(int(sys.argv[2]), int(sys.argv[3])), path) for path in sys.argv[4:]))
