"""Bursts of writes and zeros that share blocks but no bytes, compared with a model: unaligned.py URI SEED."""

import random
import sys

import nbd

random.seed(sys.argv[2])
disk = nbd.NBD()
disk.connect_uri(sys.argv[1])
model = bytearray(disk.pread(disk.get_size(), 0))

for burst in range(40):
    ranges, offset = [], random.randrange(0, len(model) // 2, 512)
    while offset + 8192 < len(model) and len(ranges) < 48:
        length = random.choice([1, 511, 512, 1024, 4096, 6144, 8192])
        if random.random() < 0.9:
            ranges.append((offset, length))
        offset += length
    if burst % 2:
        random.shuffle(ranges)
    cookies = []
    for offset, length in ranges:
        is_zero = random.random() < 0.1
        data = bytes(length) if is_zero else random.randbytes(length)
        model[offset:offset + length] = data
        cookies.append(disk.aio_zero(length, offset) if is_zero else disk.aio_pwrite(data, offset))
    while disk.aio_in_flight():
        disk.poll(-1)
    assert all(disk.aio_command_completed(cookie) for cookie in cookies)
    assert disk.pread(len(model), 0) == model, f"wrong data after burst {burst}"
