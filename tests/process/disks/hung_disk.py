"""Reads and writes through a node while one of its disks hangs (hung_disk.sh).

    hung_disk.py SKERRY ADMIN_SOCKET NBD_URI PID_THAT_SERVES_THE_DISK
"""

import json
import os
import signal
import subprocess
import sys
import time

import nbd

SKERRY, ADMIN, URI, SERVER = sys.argv[1:]
OLD, NEW = b"\1" * 4096, b"\2" * 4096
WRITES = range(0, 8 << 20, 128 << 10)
READS = range(8 << 20, 16 << 20, 128 << 10)


def has_osd_down():
    osds = json.loads(subprocess.check_output([SKERRY, "--admin", ADMIN, "-o", "json", "status"]))["osds"]
    return osds["up"] < osds["total"]


def poll(handle, seconds):
    end = time.monotonic() + seconds
    while handle.aio_in_flight() > 0 and time.monotonic() < end:
        handle.poll(10)


def check_hang(handle):
    begin = last_up = time.monotonic()
    buffers = [nbd.Buffer(len(OLD)) for _ in READS]
    cookies = [handle.aio_pread(buffer, offset) for buffer, offset in zip(buffers, READS)]
    cookies += [handle.aio_pwrite(nbd.Buffer.from_bytearray(bytearray(NEW)), offset) for offset in WRITES]
    poll(handle, 1)
    assert handle.aio_in_flight() > 0, "no request needs the hung disk"
    while not has_osd_down():
        last_up = time.monotonic()
        assert last_up < begin + 30, "the OSD stays up"
        time.sleep(0.1)
        poll(handle, 0.02)
    waiting = handle.aio_in_flight()
    poll(handle, 2)
    print(f"the OSD was down after {last_up - begin:.1f} s, with {waiting} of {len(cookies)} requests waiting; "
          f"{time.monotonic() - last_up:.2f} s later: {handle.aio_in_flight()}")
    assert all(handle.aio_command_completed(cookie) for cookie in cookies), "requests wait for the hung disk"
    assert all(buffer.to_bytearray() == OLD for buffer in buffers)


def main():
    handle = nbd.NBD()
    handle.connect_uri(URI)
    for offset in READS:
        handle.pwrite(OLD, offset)
    os.kill(int(SERVER), signal.SIGSTOP)
    try:
        check_hang(handle)
    finally:
        os.kill(int(SERVER), signal.SIGCONT)
    assert all(handle.pread(len(NEW), offset) == NEW for offset in WRITES)


main()
