"""The clients of pg_down.sh, which restarts the killed node when MARKER appears.

    pg_down.py NBD_URI METRICS_URL PID_TO_KILL PID_TO_PAUSE MARKER
"""

import os
import pathlib
import re
import signal
import subprocess
import sys
import time
import urllib.request

import nbd

URI, METRICS, VICTIM, BYSTANDER, MARKER = sys.argv[1:]
SMALL, OBJECT = 4096, 128 << 10
STRIDE = 3 * OBJECT  # from an object to the next one of its group
GROUPS = range(0, STRIDE, OBJECT)
DEPTH = 16
LOADS = ["-s 4k -c 4000", "-s 128k -c 600", "-w -s 4k -c 1200"]
pending = []


def connect(image):
    handle = nbd.NBD()
    handle.connect_uri(f"{URI}/{image}")
    return handle


def run_load(load, group):
    """One connection that stays in one group."""
    command = f"qemu-img bench -f raw -d {DEPTH} -o {group} -S {STRIDE} {load} {URI}/image0"
    subprocess.run(command.split(), timeout=10, check=True)


def in_flight():
    with urllib.request.urlopen(METRICS, timeout=10) as page:
        return sum(map(int, re.findall(rb"^skerry_client_operations_in_flight\S* (\d+)", page.read(), re.MULTILINE)))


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


def pause(pid):
    """On a busy machine, other threads go on until the one that got the signal has run."""
    os.kill(pid, signal.SIGSTOP)
    threads = pathlib.Path(f"/proc/{pid}/task")
    while any(stat.read_text().rpartition(") ")[2][0] != "T" for stat in threads.glob("*/stat")):
        time.sleep(0.01)


def depth_granted(method, size, groups):
    """How many of a connection's requests the gateway starts at once. They pile up while their primary is paused."""
    handles = [connect("image0") for _ in groups]

    def fill_queues():
        for handle, group in zip(handles, groups):
            start(handle, method, size, range(group, DEPTH * STRIDE, STRIDE))

    fill_queues()  # when buffers are short, a connection earns its depth by completing requests
    wait_until_idle(handles, 2)
    before = in_flight()
    try:
        pause(int(BYSTANDER))
        fill_queues()
        wait_until_idle(handles, 1)  # the other group's primary is the gateway's own node
        for _ in range(20):  # a write may first wait 100 ms, because the other connection has begun to write
            if (granted := in_flight() - before) == DEPTH:
                break
            poll(0.05)
    finally:
        os.kill(int(BYSTANDER), signal.SIGCONT)
    wait_until_idle(handles, 2)
    return granted


def wait_until_idle(handles, count):
    for _ in range(300):
        poll(0.1)
        if sum(handle.aio_in_flight() == 0 for handle in handles) >= count:
            return
    sys.exit("requests to a healthy group hang")


def check_healthy_groups():
    writer = connect("image0")
    writer.pwrite(b"\1" * writer.get_size(), 0)
    os.kill(int(VICTIM), signal.SIGKILL)
    for _ in range(4):
        start(connect("strict"), nbd.NBD.aio_pwrite, OBJECT, range(0, 128 * OBJECT, OBJECT))
    dead = find_dead_groups()
    start(writer, nbd.NBD.aio_pwrite, SMALL, [dead[0]])
    for i, group in enumerate(dead):
        for size in [SMALL, OBJECT] * 4:
            start(connect(f"image{i}"), nbd.NBD.aio_pread, size, [group + k % 32 * STRIDE for k in range(128)])
    poll(2)
    healthy = [group for group in GROUPS if group != dead[0]]
    for group in healthy:
        for load in LOADS:
            run_load(load, group)
    for method, size in (nbd.NBD.aio_pread, SMALL), (nbd.NBD.aio_pread, OBJECT), (nbd.NBD.aio_pwrite, SMALL):
        granted = depth_granted(method, size, healthy)
        print(f"{method.__name__} of {size} bytes: {granted} of {DEPTH} at once")
        assert granted >= DEPTH / 2


try:
    check_healthy_groups()
finally:
    pathlib.Path(MARKER).touch()
poll(60)
assert all(handle.aio_command_completed(cookie) for handle, cookie in pending), "requests still wait"
print(f"all {len(pending)} requests were answered once the group was back")
