"""Searches and changes disk files without reading their holes, which would fill the page cache with zeros.

    sparse.py FILE    prints a checksum of its contents
"""

import errno
import hashlib
import os
import sys
from collections.abc import Iterator

BLOCK, PIECE = 4096, 1 << 20
Path = str | os.PathLike[str]


def pieces(path: Path) -> Iterator[tuple[int, bytes]]:
    """Yields the offsets and contents of all but the holes, in whole blocks."""
    with open(path, "rb", buffering=0) as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_RANDOM)
        end = 0
        while True:
            try:
                begin = file.seek(end, os.SEEK_DATA)
            except OSError as error:
                if error.errno == errno.ENXIO:
                    return
                raise
            end = file.seek(begin, os.SEEK_HOLE)
            for at in range(begin, end, PIECE):
                yield at, os.pread(file.fileno(), min(PIECE, end - at), at)


def blocks(path: Path, start: bytes) -> Iterator[int]:
    """Yields the offsets of the blocks that begin with these bytes."""
    for at, data in pieces(path):
        yield from (at + k for k in range(0, len(data), BLOCK) if data.startswith(start, k))


def flip(path: Path, offsets: list[int], mask: bytes = b"\1") -> None:
    """Inverts the bits of `mask` at each offset."""
    with open(path, "r+b", buffering=0) as file:
        for at in offsets:
            old = os.pread(file.fileno(), len(mask), at)
            os.pwrite(file.fileno(), bytes(a ^ b for a, b in zip(old, mask)), at)
        os.fsync(file.fileno())


def rot(path: Path, start: bytes) -> bool:
    """Overwrites a byte of the first block that begins with these bytes. Returns whether there is one."""
    at = next(blocks(path, start), None)
    if at is not None:
        with open(path, "r+b", buffering=0) as file:
            os.pwrite(file.fileno(), b"#", at + 100)
            os.fsync(file.fileno())
    return at is not None


def checksum(path: Path) -> str:
    """Skips zeros: a preallocated range counts as a hole only until it is cached."""
    digest, zeros = hashlib.blake2b(os.path.getsize(path).to_bytes(8)), bytes(BLOCK)
    for at, data in pieces(path):
        for k in range(0, len(data), BLOCK):
            if not data.startswith(zeros, k):
                digest.update((at + k).to_bytes(8) + data[k:k + BLOCK])
    return digest.hexdigest()


if __name__ == "__main__":
    print(checksum(sys.argv[1]))
