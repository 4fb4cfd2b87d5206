"""An NVMe host that writes and reads back until a file exists, and reconnects as Linux does. A refusal is an error.

    nvme_load.py PORT SUBSYSTEM FILE UID
"""
import os
import sys
import time

from nvme_host import INACCESSIBLE, INVALID_HOST, Controller, Refused


def connect(port, subsystem, uid):
    os.seteuid(uid)  # a socket belongs to the user who creates it
    try:
        return Controller(("127.0.0.1", port), subsystem)
    except Refused as refusal:
        assert refusal.args[0] != INVALID_HOST
        raise ConnectionError from refusal
    finally:
        os.seteuid(0)


def main(port, subsystem, until, uid):
    controller, rounds, is_done = None, 0, False
    while not is_done:
        data, is_last = rounds.to_bytes(8, "little") * 512, os.path.exists(until)
        try:
            if is_last and controller is not None:  # a new connection has to be admitted too
                controller.close()
                controller = None
            controller = controller or connect(int(port), subsystem, int(uid))
            while (status := controller.write(data)) == INACCESSIBLE:
                time.sleep(0.1)
            assert status == 0 and controller.read() == data, hex(status)
            rounds, is_done = rounds + 1, is_last
        except ConnectionError:
            controller = None
        time.sleep(0.1)


main(*sys.argv[1:])
