"""The host of crashed_host.sh: `crashed_host.py URL_OF_ONE_NODE URL_OF_ANOTHER`."""

import ctypes
import socket
import struct
import sys
import time

import nbd

FIRST, SECOND = sys.argv[1:]
SECTOR, BACKLOG, IOPS = 512, 40, 20
OLD, NEW = b"o" * SECTOR, b"n" * SECTOR
SO_ATTACH_FILTER, BPF_RET = 26, 6


def connect(url: str, image: str) -> nbd.NBD:
    host = nbd.NBD()
    host.connect_uri(f"{url}/{image}")
    return host


def crash(host: nbd.NBD) -> None:
    """From now on the socket drops every packet, so the node gets neither an acknowledgement nor a reset."""
    program = ctypes.create_string_buffer(struct.pack("HBBI", BPF_RET, 0, 0, 0))
    with socket.fromfd(host.aio_get_fd(), socket.AF_INET, socket.SOCK_STREAM) as copy:
        copy.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, struct.pack("HP", 1, ctypes.addressof(program)))


def queued_write_is_dropped(image: str, returns_to: str, has_written: bool) -> None:
    """The image's rate limit keeps the last request in the node's socket for two seconds."""
    old = connect(FIRST, image)
    if has_written:
        old.pwrite(OLD, SECTOR)
    for number in range(1, BACKLOG):
        if has_written:
            old.aio_pwrite(OLD, number * SECTOR)
        else:
            old.aio_pread(nbd.Buffer(SECTOR), number * SECTOR)
    old.aio_pwrite(OLD, 0)
    time.sleep(0.2)
    crash(old)
    new = connect(returns_to, image)
    new.pwrite(NEW, 0)
    time.sleep(BACKLOG / IOPS + 1)
    assert new.pread(SECTOR, 0) == NEW, f"{image}: a write from before the crash has replaced a newer one"


def live_connections_go_on() -> None:
    """Each first write makes the older connections prove that they live, in both forms of replies."""
    hosts = []
    for number in range(4):
        host = nbd.NBD()
        host.set_request_structured_replies(number % 2 == 0)
        host.connect_uri(f"{FIRST}/live")
        hosts.append(host)
        for value, each in enumerate(reversed(hosts), start=4 * number + 1):
            each.pwrite(bytes([value]) * SECTOR, 0)
            assert host.pread(SECTOR, 0) == bytes([value]) * SECTOR


queued_write_is_dropped("same", FIRST, has_written=True)
queued_write_is_dropped("late", FIRST, has_written=False)
queued_write_is_dropped("other", SECOND, has_written=True)
live_connections_go_on()
