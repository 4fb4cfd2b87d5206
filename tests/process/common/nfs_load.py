#!/usr/bin/env python3
"""Clients that make, write, rename and remove files over NFS while nodes die, and check every answer.

    nfs_load.py VOLUME SECONDS PORT...

Each uses the first gateway. When its connection ends it goes on at the next one, as a client behind a moved address
would: from the same port, with the same xid, with the handles it has. So what was done before the answer was lost must
not be done again: a CREATE that must not find the name, a RENAME and a REMOVE would fail.

The gateways are on this host, or on $GATEWAY. SIGTERM ends it before its time. In the end another client reads all
through the last gateway: what was acknowledged is there, what was removed is not, and there is nothing else. Prints one
line of JSON.

Each client pauses for $PAUSE_SECONDS between its steps. With $PAUSE_AFTER, it begins to do so once that file exists: a
fault then meets calls in flight, and the time after it costs little.
"""
import itertools
import json
import os
import signal
import socket
import struct
import sys
import threading
import time

CLIENTS = 4
ANSWER_S = 60
HOST = os.environ.get("GATEWAY", "127.0.0.1")
PAUSE_S = float(os.environ.get("PAUSE_SECONDS", 0))
PAUSE_AFTER = os.environ.get("PAUSE_AFTER")
MOUNT, NFS = 100005, 100003
MNT, SETATTR, LOOKUP, READ, WRITE, CREATE, MKDIR, REMOVE, RENAME, READDIR = 1, 2, 3, 6, 7, 8, 9, 12, 14, 16
MODE_ONLY = struct.pack(">6I", 1, 0o755, 0, 0, 0, 0) + struct.pack(">I", 0)  # sattr3
GUARDED = struct.pack(">I", 1)


def pause():
    if PAUSE_AFTER is None or os.path.exists(PAUSE_AFTER):
        time.sleep(PAUSE_S)


def opaque(data):
    return struct.pack(">I", len(data)) + data + bytes(-len(data) % 4)


class Reply:
    def __init__(self, data):
        self.data, self.at = data, 0

    def take(self, size):
        self.at += size
        return self.data[self.at - size : self.at]

    def u32(self):
        return struct.unpack(">I", self.take(4))[0]

    def u64(self):
        return struct.unpack(">Q", self.take(8))[0]

    def opaque(self):
        size = self.u32()
        data = self.take(size)
        self.take(-size % 4)
        return data

    def attributes(self):
        if self.u32():
            self.take(84)


class Call:
    """The bytes of a call: the same each time that it is sent."""

    def __init__(self, program, procedure, arguments, version=3):
        self.xid, self.procedure = next(Client.xids) & 0xFFFFFFFF, procedure
        credentials = opaque(struct.pack(">I", 0) + opaque(b"test") + struct.pack(">3I", 0, 0, 0))
        call = struct.pack(">7I", self.xid, 0, 2, program, version, procedure, 1) + credentials + bytes(8) + arguments
        self.record = struct.pack(">I", 1 << 31 | len(call)) + call


class Client:
    xids = itertools.count(int(time.time()) << 8 & 0xFFFFFFFF)

    def __init__(self, ports, source=""):
        self.ports, self.source = itertools.cycle(ports), source
        self.own_port, self.socket = 0, None
        self.longest_s, self.calls, self.repeats = 0, 0, 0

    def connect(self):
        self.socket = socket.socket()
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.settimeout(ANSWER_S)
        # A host that is gone may have taken a call and not answered it. Then this notices, as Linux with timeo=50 does.
        for option, value in (socket.TCP_KEEPIDLE, 5), (socket.TCP_KEEPINTVL, 5):
            self.socket.setsockopt(socket.IPPROTO_TCP, option, value)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        self.socket.bind((self.source, self.own_port))
        self.own_port = self.socket.getsockname()[1]
        self.socket.connect(self.next_address())

    def next_address(self):
        return HOST, next(self.ports)

    def receive(self, size):
        data = bytearray()
        while len(data) < size:
            part = self.socket.recv(size - len(data))
            if not part:
                raise ConnectionError("the gateway ended the connection")
            data += part
        return bytes(data)

    def exchange(self, record):
        if self.socket is None:
            self.connect()
        self.socket.sendall(record)
        return self.receive(struct.unpack(">I", self.receive(4))[0] & 0x7FFFFFFF)

    def call(self, program, procedure, arguments):
        """The result behind its status, which must be 0."""
        return self.do(Call(program, procedure, arguments))

    def do(self, call, statuses=(0,)):
        begin, tries = time.monotonic(), 0
        while True:
            try:
                reply = Reply(self.exchange(call.record))
                break
            except OSError as error:
                self.socket.close()
                self.socket = None
                tries += 1
                if time.monotonic() - begin > ANSWER_S:
                    raise RuntimeError(f"no answer to procedure {call.procedure}: {error}") from error
                time.sleep(0.01)
        self.longest_s = max(self.longest_s, time.monotonic() - begin)
        self.calls += 1
        self.repeats += tries > 0
        head = struct.unpack(">6I", reply.take(24))
        if head != (call.xid, 1, 0, 0, 0, 0):
            raise RuntimeError(f"procedure {call.procedure}: an odd reply: {head}")
        status = reply.u32()
        if status not in statuses:
            raise RuntimeError(f"procedure {call.procedure}: status {status} after {tries} lost answers")
        return reply

    def mount(self, volume):
        return self.call(MOUNT, MNT, opaque(b"/" + volume.encode())).opaque()

    def make(self, procedure, folder, name, how):
        reply = self.call(NFS, procedure, opaque(folder) + opaque(name.encode()) + how + MODE_ONLY)
        return reply.opaque() if reply.u32() else b""

    def write(self, file, data, offset=0):
        self.call(NFS, WRITE, opaque(file) + struct.pack(">QII", offset, len(data), 2) + opaque(data))

    def cut(self, file, size):
        self.call(NFS, SETATTR, opaque(file) + struct.pack(">4IQ3I", 0, 0, 0, 1, size, 0, 0, 0))

    def rename(self, folder, name, to):
        self.call(NFS, RENAME, opaque(folder) + opaque(name.encode()) + opaque(folder) + opaque(to.encode()))

    def remove(self, folder, name):
        self.call(NFS, REMOVE, opaque(folder) + opaque(name.encode()))

    def lookup(self, folder, name):
        return self.call(NFS, LOOKUP, opaque(folder) + opaque(name.encode())).opaque()

    def read(self, file):
        reply = self.call(NFS, READ, opaque(file) + struct.pack(">QI", 0, 1 << 20))
        reply.attributes()
        reply.take(8)
        return reply.opaque()

    def names(self, folder):
        found, cookie, is_end = set(), 0, False
        while not is_end:
            reply = self.call(NFS, READDIR, opaque(folder) + struct.pack(">QQI", cookie, 0, 32768))
            reply.attributes()
            reply.take(8)
            while reply.u32():
                reply.u64()
                found.add(reply.opaque().decode())
                cookie = reply.u64()
            is_end = reply.u32()
        return found - {".", ".."}


def content(name):
    return (name.encode() + b" ") * (1 + hash(name) % 3000)


class Worker(threading.Thread):
    def __init__(self, number, ports, volume, end):
        super().__init__()
        self.client, self.volume, self.end = Client(ports), volume, end
        self.folder_name, self.kept, self.error = f"{int(time.time())}-{number}", {}, None

    def run(self):
        try:
            self.work()
        except Exception as error:  # told by main()
            self.error = error

    def work(self):
        folder = self.client.make(MKDIR, self.client.mount(self.volume), self.folder_name, b"")
        for i in itertools.count():
            if time.monotonic() > self.end:
                break
            name, data = f"{i}.new", content(f"{self.folder_name}/{i}")
            file = self.client.make(CREATE, folder, name, GUARDED)
            self.client.write(file, data)
            self.client.rename(folder, name, str(i))
            if i % 3 == 0:
                self.client.remove(folder, str(i))
            else:
                self.kept[str(i)] = data
            pause()

    def check(self, reader):
        """Through another gateway."""
        if self.error:
            raise self.error
        folder = reader.lookup(reader.mount(self.volume), self.folder_name)
        names = reader.names(folder)
        if names != set(self.kept):
            raise RuntimeError(f"other names: {sorted(names ^ set(self.kept))[:10]}")
        for name, data in self.kept.items():
            if reader.read(reader.lookup(folder, name)) != data:
                raise RuntimeError(f"{self.folder_name}/{name} has other bytes than were written")


def stop_early(workers):
    def stop(*_):
        for worker in workers:
            worker.end = 0

    signal.signal(signal.SIGTERM, stop)


def main():
    volume, seconds, ports = sys.argv[1], float(sys.argv[2]), [int(port) for port in sys.argv[3:]]
    workers = [Worker(i, ports, volume, time.monotonic() + seconds) for i in range(CLIENTS)]
    stop_early(workers)
    for worker in workers:
        worker.start()
    for worker in workers:
        worker.join()
    reader = Client(ports[-1:])
    for worker in workers:
        worker.check(reader)
    clients = [worker.client for worker in workers]
    print(json.dumps({"files": sum(len(worker.kept) for worker in workers),
                      "calls": sum(client.calls for client in clients),
                      "repeated_calls": sum(client.repeats for client in clients),
                      "longest_ms": int(1000 * max(client.longest_s for client in clients))}))


if __name__ == "__main__":
    main()
