"""The model of an image or snapshot, the load that changes it, and the comparison.

Only some runs of blocks are used, one at each STRIDE, so that an image can have many objects and little data. Each sector names
its block and the request that wrote it. No two requests for a block are in flight at once.
"""

import contextlib
import errno
import itertools
import struct

import nbd

BLOCK = 4096
STRIDE = 256 << 10
DEPTH = 16
ZEROS = 0
serials = itertools.count(1)


class WrongData(Exception):
    pass


def contents(block, serial):
    return bytes(BLOCK) if serial == ZEROS else struct.pack("<QQ", block, serial) * (BLOCK // 16)


def describe(data):
    sectors = (struct.unpack_from("<QQ", data, at) for at in range(0, BLOCK, 512))
    return ", ".join(f"request {serial} for block {block}" if serial else "zeros" for block, serial in dict.fromkeys(sectors))


class Image:
    def __init__(self, name, socket, runs, width):
        self.name, self.socket, self.runs, self.width = name, socket, runs, width
        self.serials = [ZEROS] * (runs * width)  # of each block's last acknowledged request
        self.unanswered = {}  # block: serial
        self.acknowledged, self.errors = 0, []

    def copy(self, name):
        assert not self.unanswered
        image = Image(name, self.socket, self.runs, self.width)
        image.serials = list(self.serials)
        return image

    def offset(self, block):
        return block // self.width * STRIDE + block % self.width * BLOCK

    def connect(self):
        handle = nbd.NBD()
        handle.set_export_name(self.name)
        handle.connect_unix(self.socket)
        return handle

    def send(self, handle, blocks, command):
        def done(error):
            if error.value == 0:
                self.acknowledged += 1
                for block in blocks:
                    self.serials[block] = self.unanswered.pop(block)
            elif error.value != errno.ENOTCONN:
                self.errors.append(f"{command} of {blocks}: {errno.errorcode[error.value]}")
            return 1

        serial = next(serials) if command == "write" else ZEROS
        self.unanswered.update(dict.fromkeys(blocks, serial))
        if command == "write":
            data = bytearray().join(contents(block, serial) for block in blocks)
            handle.aio_pwrite(nbd.Buffer.from_bytearray(data), self.offset(blocks[0]), done)
        else:
            (handle.aio_trim if command == "trim" else handle.aio_zero)(len(blocks) * BLOCK, self.offset(blocks[0]), done)

    def change(self, handle, dice, stop):
        """Until the event `stop`, or until the node is gone. It never flushes: an answer promises that the change is durable."""
        with contextlib.suppress(nbd.Error):
            while not stop.is_set():
                count = min(self.width, dice.choice((1, 1, 1, 1, 2, 3, 8, 32, 64)))
                first = dice.randrange(self.runs) * self.width + dice.randint(0, self.width - count)
                blocks = range(first, first + count)
                is_free = self.unanswered.keys().isdisjoint(blocks)
                if is_free and handle.aio_in_flight() < DEPTH:
                    self.send(handle, blocks, dice.choices(("write", "trim", "zero"), (16, 2, 1))[0])
                else:
                    handle.poll(100)
            while handle.aio_in_flight():
                handle.poll(100)
            handle.shutdown()
        if self.errors:
            raise WrongData(f"{self.name}: {self.errors[:5]}")

    def read(self):
        """Yields each block's data."""
        handle = self.connect()
        for first in range(0, self.runs, 64):
            buffers = {run: nbd.Buffer(self.width * BLOCK) for run in range(first, min(first + 64, self.runs))}
            for run, cookie in [(run, handle.aio_pread(buffer, run * STRIDE)) for run, buffer in buffers.items()]:
                try:
                    while not handle.aio_command_completed(cookie):
                        handle.poll(-1)
                except nbd.Error as error:
                    raise WrongData(f"{self.name} at {run * STRIDE}: {error}") from None
                data = buffers[run].to_bytearray()
                yield from (data[at:at + BLOCK] for at in range(0, len(data), BLOCK))
        handle.shutdown()

    def compare(self):
        """An unanswered request may have changed any of its blocks. What is read now must stay."""
        wrong = []
        for block, data in enumerate(self.read()):
            if block in self.unanswered and data == contents(block, self.unanswered[block]):
                self.serials[block] = self.unanswered[block]
            elif data != contents(block, self.serials[block]):
                wrong.append(f"block {block} at {self.offset(block)} has {describe(data)} instead of request {self.serials[block]}")
        self.unanswered.clear()
        if wrong:
            raise WrongData(f"{self.name}: {len(wrong)} wrong blocks: " + "; ".join(wrong[:5]))
