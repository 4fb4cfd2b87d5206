"""The guest of near.sh, at node 2, and its rival at node 3.

    near.py SKERRY DEMO_JSON
"""

import json
import os
import re
import signal
import subprocess
import sys
import time
import urllib.request

import nbd

BLOCK = 4096
OBJECTS = range(0, 4 << 20, 128 << 10)

with open(sys.argv[2], encoding="utf-8") as f:
    _, HOME, OTHER = json.load(f)["nodes"]


def connect(node):
    handle = nbd.NBD()
    handle.connect_uri(node["nbd"] + "/vm")
    return handle


def write(handle, value):
    for offset in OBJECTS:
        handle.pwrite(bytes([value]) * BLOCK, offset)


def near_reads():
    with urllib.request.urlopen(HOME["metrics"], timeout=10) as answer:
        return sum(int(n) for n in re.findall(r"^skerry_client_near_reads_total\S* (\d+)", answer.read().decode(), re.M))


def reads_near(handle):
    """Each object has a block of the clone, and one that shows through from below."""
    before = near_reads()
    for offset in OBJECTS:
        assert handle.pread(2 * BLOCK, offset) == b"\2" * BLOCK + b"\1" * BLOCK, f"other data at {offset}"
    return near_reads() > before


def reads_whole_objects_near(handle):
    before = near_reads()
    assert handle.pread(OBJECTS.stop, 0) == (b"\2" * BLOCK).ljust(OBJECTS.step, b"\1") * len(OBJECTS), "other data"
    return near_reads() > before


def until(condition, failure):
    end = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < end, failure


def set_near_max(value):
    subprocess.run([sys.argv[1], "--admin", OTHER["admin"], "config", "set", "read.near_max", value],
                   check=True, stdout=subprocess.DEVNULL)


def never_reads_what_was_overwritten(handle):
    """The reads wait in the socket of a node that stands still, and are the first thing that it does afterwards."""
    os.kill(HOME["pid"], signal.SIGSTOP)
    try:
        write(connect(OTHER), 3)
        buffers = [nbd.Buffer(BLOCK) for _ in OBJECTS]
        cookies = [handle.aio_pread(buffer, offset) for buffer, offset in zip(buffers, OBJECTS)]
    finally:
        os.kill(HOME["pid"], signal.SIGCONT)
    for cookie, buffer in zip(cookies, buffers):
        while not handle.aio_command_completed(cookie):
            handle.poll(-1)
        assert buffer.to_bytearray() == b"\3" * BLOCK, "the guest reads what was overwritten"


guest = connect(HOME)
write(guest, 2)
until(lambda: reads_near(guest), "nothing is read from the guest's own node")
until(lambda: reads_whole_objects_near(guest), "large reads do not use the local replica")
set_near_max("off")
until(lambda: not reads_near(guest), "near reads cannot be turned off")
set_near_max("32")
until(lambda: reads_near(guest), "near reads do not come back")
never_reads_what_was_overwritten(guest)
