"""The two hosts of takeover.sh: `takeover.py DEMO_DIR`."""

import json
import os
import pathlib
import signal
import socket
import sys
import time
import urllib.parse

import nbd

OBJECT, OBJECTS = 128 << 10, 64
OLD, NEW = b"o" * 4096, b"n" * 4096
NODES = json.loads(pathlib.Path(sys.argv[1], "demo.json").read_text())["nodes"]


def connect(gateway: int, source: str) -> nbd.NBD:
    url = urllib.parse.urlparse(NODES[gateway]["nbd"])
    host = nbd.NBD()
    host.set_export_name("disk")
    host.connect_socket(socket.create_connection((url.hostname, url.port), source_address=(source, 0)).detach())
    return host


def write_each(host: nbd.NBD, objects: set[int], data: bytes, seconds: float) -> set[int]:
    """Returns the objects whose writes are still unanswered after that time."""
    cookies = {number: host.aio_pwrite(data, number * OBJECT) for number in objects}
    end = time.monotonic() + seconds
    while host.aio_in_flight() > 0 and time.monotonic() < end:
        host.poll(100)
    return {number for number, cookie in cookies.items() if not host.aio_command_completed(cookie)}


def freeze(pid: int) -> None:
    """On a busy machine, some threads go on serving for a while after the signal."""
    os.kill(pid, signal.SIGSTOP)
    while not all("\nState:\tT" in path.read_text() for path in pathlib.Path(f"/proc/{pid}/task").glob("*/status")):
        time.sleep(0.01)


def take_over(silent: int) -> bool:
    """False: the silent node has the image's first object, without which no write lease can move."""
    gateway, everything = (silent + 1) % len(NODES), set(range(OBJECTS))
    pid = int(pathlib.Path(NODES[silent]["dir"], "pid").read_text())
    first = connect(gateway, "127.0.0.1")
    assert not write_each(first, everything, bytes(4096), 30)
    freeze(pid)
    try:
        stuck = write_each(first, everything, OLD, 2)
        if not stuck or 0 in stuck:
            return False
        second = connect(gateway, "127.0.0.2")
        assert not write_each(second, everything - stuck, NEW, 30), "the new host waits for the old one's writes"
        assert write_each(second, stuck, NEW, 0.2) == stuck
    finally:
        os.kill(pid, signal.SIGCONT)
    while second.aio_in_flight() > 0:
        second.poll(100)
    time.sleep(1.5)  # longer than a write waits between two attempts
    assert all(second.pread(4096, number * OBJECT) == NEW for number in everything), "a late write has landed"
    return True


assert any(take_over(node) for node in range(len(NODES)))
