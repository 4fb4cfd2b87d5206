"""What the CSI controller and the Cinder driver both do during an upgrade, with the data compared over NVMe/TCP."""

import itertools
import os
import time
from pathlib import Path

import nvme_host

DIR = Path(os.environ["TEST_DIR"])
DATA_BYTES = 64 << 10


class Disk:
    """An attached volume. Like a host, it repeats a command on the next path if one is lost or busy."""

    def __init__(self, portals, subsystem, host):
        self.portals, self.names, self.path = itertools.cycle(portals), (subsystem, host), None

    def call(self, opcode, **options):
        deadline = time.monotonic() + 90
        while True:
            try:
                self.path = self.path or nvme_host.Controller(next(self.portals), *self.names).promoted()
                done = self.path.io.call(opcode, nvme_host.blocks(0, DATA_BYTES), **options)
                if done.status != nvme_host.INACCESSIBLE:
                    assert done.status == 0, hex(done.status)
                    return done.data
            except OSError:
                pass
            except nvme_host.Refused as refusal:
                assert refusal.args[0] == nvme_host.BUSY, refusal  # the node has not caught up yet
            assert time.monotonic() < deadline, "no path"
            self.close()
            time.sleep(0.1)

    def write(self, data):
        self.call(nvme_host.WRITE, data=data, r2t=True)

    def read(self):
        return self.call(nvme_host.READ, size=DATA_BYTES)

    def close(self):
        if self.path:
            self.path.close()
        self.path = None


def run_rounds(driver):
    """One volume stays attached throughout. Prints a line for each round, until the file `until` exists. Waits while `rest` does."""
    volume = driver.create()
    disk, data = driver.attach(volume), bytes(DATA_BYTES)
    for number in itertools.count(1):
        if (DIR / "until").exists():
            return
        assert disk.read() == data
        before, data = os.urandom(DATA_BYTES), os.urandom(DATA_BYTES)
        disk.write(before)
        snapshot = driver.snapshot(volume)
        disk.write(data)
        clone = driver.restore(snapshot)
        driver.grow(clone)
        copy = driver.attach(clone)
        assert copy.read() == before
        copy.close()
        driver.remove(clone, snapshot)
        print(number, flush=True)
        time.sleep(0.5)
        while (DIR / "rest").exists():
            time.sleep(0.2)
