#!/usr/bin/env python3
"""Makes a file of a node look as if a newer version of skerry had written it: all is as it was, but for the number.

    newer.py term|segment|record|snapshot|state|superblock|ring FILE
"""
import os
import sqlite3
import struct
import sys
import tempfile

PAGE = 4096
TABLE = []
for value in range(256):
    for _ in range(8):
        value = value >> 1 ^ (0x82F63B78 if value & 1 else 0)
    TABLE.append(value)


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc = TABLE[(crc ^ byte) & 255] ^ crc >> 8
    return crc ^ 0xFFFFFFFF


def u32(data, at):
    return struct.unpack_from("<I", data, at)[0]


def put(data, at, value, form="<I"):
    struct.pack_into(form, data, at, value)


def raise_number(file, place, version_at, crc_at, size=PAGE, form="<I", rest=False):
    """Of the header at `place`; `rest`: its crc covers what follows too."""
    file.seek(place)
    data = bytearray(file.read(size))
    put(data, version_at, struct.unpack_from(form, data, version_at)[0] + 9, form)
    put(data, crc_at, crc32c(data[:crc_at] + (data[crc_at + 4:] if rest else b"")))
    file.seek(place)
    file.write(data)


def record(file):
    """The first one, and its copy."""
    file.seek(2 * PAGE)
    page = u32(file.read(64), 28)
    raise_number(file, 2 * PAGE, 4, 60, 64, "<H")
    raise_number(file, page * PAGE, 4, 60, 64, "<H")


def state(file):
    """The database in a snapshot is of a feature level that is not known yet."""
    data = bytearray(file.read())
    begin = PAGE + -(-u32(data, 32) // PAGE) * PAGE
    end = begin + struct.unpack_from("<Q", data, 40)[0]
    with tempfile.NamedTemporaryFile(dir=os.path.dirname(file.name)) as copy:
        copy.write(data[begin:end])
        copy.flush()
        database = sqlite3.connect(copy.name)
        database.execute("UPDATE cluster SET feature_level = 99")
        database.commit()
        database.close()
        copy.seek(0)
        data[begin:end] = copy.read()
    put(data, 52, crc32c(data[begin:end]))
    put(data, 60, crc32c(data[:60]))
    file.seek(0)
    file.write(data)


def ring(file):
    """The newest block of a disk's log."""
    file.seek(0)
    first, count = struct.unpack_from("<2Q", file.read(PAGE), 64)
    file.seek(first * PAGE)
    log = file.read(count * PAGE)
    newest = max(range(count), key=lambda i: struct.unpack_from("<Q", log, i * PAGE + 16)[0])
    raise_number(file, (first + newest) * PAGE, 4, 84, rest=True)


def main():
    what, path = sys.argv[1:]
    with open(path, "r+b") as file:
        if what == "term":
            raise_number(file, 0, 4, 44)
            raise_number(file, PAGE, 4, 44)
        elif what == "segment":
            raise_number(file, 0, 4, 60)
            raise_number(file, PAGE, 4, 60)
        elif what == "snapshot":
            raise_number(file, 0, 4, 60)
        elif what == "superblock":
            raise_number(file, 0, 8, PAGE - 4)  # 3 is that of a disk with a log device
            raise_number(file, 0, 8, PAGE - 4)
        else:
            {"record": record, "state": state, "ring": ring}[what](file)


if __name__ == "__main__":
    main()
