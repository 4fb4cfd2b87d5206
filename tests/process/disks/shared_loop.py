"""The clients of shared_loop.sh.

    shared_loop.py flood URI PID FILE    stops the disk's server, creates FILE, and waits for many reads and writes
    shared_loop.py verify URI            what the flood wrote
    shared_loop.py steady URI SECONDS    no write, flush or read may take long
"""

import os
import signal
import sys
import time

import nbd

BLOCK, OBJECT = 4096, 128 << 10
PLACES = range(0, 400 * OBJECT, OBJECT)
SLOW_S = 3  # the machine may be busy; a loop that blocks does so until the disk returns


def block_of(number):
    return number.to_bytes(8, "little") * (BLOCK // 8)


def verify(handle):
    assert all(handle.pread(BLOCK, place + BLOCK) == block_of(place + 2) for place in PLACES)


def flood(handle, server, flag):
    for place in PLACES:
        handle.pwrite(block_of(place + 1), place)
    os.kill(int(server), signal.SIGSTOP)
    buffers = [nbd.Buffer(BLOCK) for _ in PLACES]
    cookies = []
    for buffer, place in zip(buffers, PLACES):
        cookies.append(handle.aio_pread(buffer, place))
        cookies.append(handle.aio_pwrite(nbd.Buffer.from_bytearray(bytearray(block_of(place + 2))), place + BLOCK))
    end = time.monotonic() + 0.5
    while time.monotonic() < end:
        handle.poll(10)
    with open(flag, "w", encoding="utf-8"):
        pass
    while handle.aio_in_flight() > 0:
        handle.poll(-1)
    assert all(handle.aio_command_completed(cookie) for cookie in cookies)
    assert all(buffer.to_bytearray() == block_of(place + 1) for buffer, place in zip(buffers, PLACES))
    verify(handle)


def steady(handle, seconds):
    end, count, slowest = time.monotonic() + float(seconds), 0, 0.0
    while (begin := time.monotonic()) < end:
        signal.alarm(SLOW_S)
        count += 1
        place = PLACES[count % len(PLACES)]
        handle.pwrite(block_of(count), place)
        handle.flush()
        assert handle.pread(BLOCK, place) == block_of(count)
        slowest = max(slowest, time.monotonic() - begin)
        time.sleep(0.01)
    signal.alarm(0)
    print(f"{count} rounds, the slowest in {slowest * 1000:.0f} ms")


def main():
    handle = nbd.NBD()
    handle.connect_uri(sys.argv[2])
    {"flood": flood, "verify": verify, "steady": steady}[sys.argv[1]](handle, *sys.argv[3:])


main()
