"""The clients of pg_down.sh, which restarts the killed node when MARKER appears.

    pg_down.py NBD_URI PID_TO_KILL MARKER
"""

import os
import pathlib
import re
import signal
import subprocess
import sys
import time

import nbd

URI, VICTIM, MARKER = sys.argv[1:]
SMALL, OBJECT = 4096, 128 << 10
STRIDE = 3 * OBJECT  # from an object to the next one of its group
GROUPS = range(0, STRIDE, OBJECT)
LOADS = {"4K reads": "-s 4k -c 4000", "128K reads": "-s 128k -c 600", "4K writes": "-w -s 4k -c 1200"}
pending = []


def connect(image):
    handle = nbd.NBD()
    handle.connect_uri(f"{URI}/{image}")
    return handle


def rate(load, group):
    """Requests per second of one connection that stays in one group; 0 if it hangs."""
    options = LOADS[load].split()
    command = ["qemu-img", "bench", "-f", "raw", "-d", "16", "-o", str(group), "-S", str(STRIDE), *options]
    try:
        output = subprocess.check_output([*command, f"{URI}/image0"], timeout=10, text=True)
    except subprocess.TimeoutExpired:
        return 0
    return int(options[-1]) / float(re.search(r"completed in ([\d.]+)", output)[1])


def poll(seconds):
    end = time.monotonic() + seconds
    handles = {handle for handle, _ in pending}
    while time.monotonic() < end and (busy := [handle for handle in handles if handle.aio_in_flight() > 0]):
        if sum(handle.poll(0) for handle in busy) == 0:
            time.sleep(0.01)


def start(handle, method, size, offsets):
    buffer = nbd.Buffer.from_bytearray(bytearray(b"\1" * size))
    pending.extend((handle, method(handle, buffer, offset)) for offset in offsets)
    return handle


def find_dead_groups():
    """For each image, the first offset that gets no answer."""
    probes = [(group, start(connect(f"image{i}"), nbd.NBD.aio_pread, SMALL, [group]))
              for i in range(5) for group in GROUPS]
    for _ in range(10):
        poll(2)
        dead = [group for group, handle in probes if handle.aio_in_flight() > 0]
        if len(dead) == 5:
            return dead
    sys.exit("not exactly one group is down")


def keeps_rate(load, group, before):
    for _ in range(5):  # the machine may be busier than it was
        now = rate(load, group)
        print(f"{load} at {group}: {before:.0f}/s before, {now:.0f}/s now ({now / before:.0%})", flush=True)
        if now == 0 or now >= before / 2:
            break
    return now >= before / 2


def measure():
    writer = connect("image0")
    writer.pwrite(b"\1" * writer.get_size(), 0)
    before = {(load, group): rate(load, group) for load in LOADS for group in GROUPS}
    os.kill(int(VICTIM), signal.SIGKILL)
    for _ in range(4):
        start(connect("strict"), nbd.NBD.aio_pwrite, OBJECT, range(0, 128 * OBJECT, OBJECT))
    dead = find_dead_groups()
    start(writer, nbd.NBD.aio_pwrite, SMALL, [dead[0]])
    for i, group in enumerate(dead):
        for size in [SMALL, OBJECT] * 4:
            start(connect(f"image{i}"), nbd.NBD.aio_pread, size, [group + k % 32 * STRIDE for k in range(128)])
    poll(2)
    return [keeps_rate(load, group, value) for (load, group), value in before.items() if group != dead[0]]


try:
    kept = measure()
finally:
    pathlib.Path(MARKER).touch()
assert all(kept), "less than half the rate"
poll(60)
assert all(handle.aio_command_completed(cookie) for handle, cookie in pending), "requests still wait"
print(f"all {len(pending)} requests were answered once the group was back")
