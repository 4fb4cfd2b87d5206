"""One interface to libnbd and to the tests' NVMe/TCP host."""

import struct
import time

import nbd
import nvme_host as nvme
from workloads import Busy, NoSpace


def pieces(offset, data):
    """For writes that are in flight together. Neighbours share blocks and EC rows."""
    return [(offset + at, data[at:at + 7680]) for at in range(0, len(data), 7680)]


class NbdDisk:
    def __init__(self, address, export):
        self.handle = nbd.NBD()
        try:
            self.handle.set_export_name(export)
            self.handle.connect_tcp(address, "10809")
            self.size = self.handle.get_size()
        except nbd.Error as error:
            raise ConnectionRefusedError(error.string) from None

    def call(self, command, *arguments):
        try:
            return getattr(self.handle, command)(*arguments)
        except nbd.Error as error:
            if error.errno == "ESHUTDOWN" or self.handle.aio_is_dead() or self.handle.aio_is_closed():
                raise ConnectionError(error.string) from None
            raise (NoSpace if error.errno == "ENOSPC" else AssertionError)(error.string) from None

    def read(self, offset, size):
        return self.call("pread", size, offset)

    def write(self, offset, data):
        self.call("pwrite", data, offset)

    def burst(self, offset, data):
        cookies = [self.call("aio_pwrite", nbd.Buffer.from_bytearray(bytearray(part)), at) for at, part in pieces(offset, data)]
        while self.call("aio_in_flight"):
            self.call("poll", -1)
        for cookie in cookies:
            self.call("aio_command_completed", cookie)

    def zero(self, offset, data):
        self.call("zero", len(data), offset)

    def trim(self, offset, data):
        self.call("trim", len(data), offset)

    def close(self):
        self.handle = None


class NvmeDisk:
    def __init__(self, address, subsystem):
        try:
            self.controller = nvme.Controller((address, 4420), subsystem, source="")
        except nvme.Refused as status:
            raise ConnectionRefusedError(f"Connect gets status {status.args[0]:#x}") from None
        (blocks,) = struct.unpack_from("<Q", self.controller.identify(0))
        self.size = blocks * 512
        time.sleep(0.05)  # usually enough for the path to become active

    def call(self, *command, **options):
        return self.check(self.controller.io.call(*command, **options))

    def check(self, done):
        if done.status == nvme.INACCESSIBLE:
            raise Busy("the path is on standby")
        if done.status == nvme.CAPACITY_EXCEEDED:
            raise NoSpace("Capacity Exceeded")
        assert done.status == 0, f"NVMe status {done.status:#x}"
        return done.data

    def read(self, offset, size):
        return self.call(nvme.READ, nvme.blocks(offset, size), size=size)

    def write(self, offset, data):
        self.call(nvme.WRITE, nvme.blocks(offset, len(data)), data, r2t=len(data) > 8192)

    def burst(self, offset, data):
        queue = self.controller.io
        commands = [queue.submit(nvme.WRITE, nvme.blocks(at, len(part)), part) for at, part in pieces(offset, data)]
        for done in [queue.wait(command) for command in commands]:
            self.check(done)

    def zero(self, offset, data):
        self.call(nvme.WRITE_ZEROES, nvme.blocks(offset, len(data)))

    def trim(self, offset, data):
        self.call(nvme.DSM, (0, 4), struct.pack("<IIQ", 0, len(data) >> 9, offset >> 9))

    def close(self):
        self.controller.close()
