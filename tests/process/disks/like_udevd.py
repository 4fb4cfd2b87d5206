#!/usr/bin/env python3
"""Does to devices what systemd-udevd does (https://systemd.io/BLOCK_DEVICE_LOCKING).

    like_udevd.py DEVICE...

Whenever somebody who could write to a device closes it, it is opened, locked with LOCK_SH, looked at for a while and
closed. A device that is locked by somebody else is left alone, and looked at later. Prints a line for each look.
"""

import ctypes
import fcntl
import os
import struct
import sys
import time

IN_CLOSE_WRITE = 8
LOOK_S = 0.3
EVENT = struct.Struct("iIII")


def look(device):
    """False: somebody has locked it."""
    with open(device, "rb", buffering=0) as disk:
        try:
            fcntl.flock(disk, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return False
        disk.read(4096)
        time.sleep(LOOK_S)
        print("looked at", device, flush=True)
        return True


def main():
    libc = ctypes.CDLL(None, use_errno=True)
    notify = libc.inotify_init1(os.O_NONBLOCK)
    watched = {libc.inotify_add_watch(notify, device.encode(), IN_CLOSE_WRITE): device for device in sys.argv[1:]}
    due = set()
    print("ready", flush=True)
    while True:
        try:
            events = os.read(notify, 4096)
        except BlockingIOError:
            events = b""
        while events:
            watch, _, _, length = EVENT.unpack_from(events)
            events = events[EVENT.size + length:]
            due.add(watched[watch])
        due = {device for device in due if not look(device)}
        time.sleep(0.01)


if __name__ == "__main__":
    main()
