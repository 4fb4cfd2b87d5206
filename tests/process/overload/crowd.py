#!/usr/bin/env python3
"""1,000 clients that say nothing, and 100 that begin a large request and go on with a byte a second: is somebody beside them
held up?

    crowd.py nfs PORT VOLUME
    crowd.py s3 PORT ACCESS_KEY SECRET
    crowd.py http PORT

Two other clients make CALLS calls. Prints how long the longest took, and the first on a new connection, in ms.
"""
import http.client
import resource
import socket
import struct
import sys
import threading
import time

import s3_sign
from nfs_load import CREATE, NFS, WRITE, Client, opaque

IDLE, SLOW, CALLS = 1000, 100, 400
SIZE = 1 << 20
DATA = bytes(range(256)) * 256


class Nfs:
    def __init__(self, port, volume):
        self.port, self.volume = port, volume
        first = Client([port])
        self.file = first.make(CREATE, first.mount(volume), "crowd", bytes(4))

    def client(self):
        client = Client([self.port])

        def call():
            client.write(self.file, DATA)
            assert client.read(self.file) == DATA
        return call

    def beginning(self):
        """Of a WRITE."""
        credentials = opaque(struct.pack(">I", 0) + opaque(b"slow") + struct.pack(">3I", 0, 0, 0))
        call = struct.pack(">6I", 1, 0, 2, NFS, 3, WRITE) + credentials + bytes(8) + opaque(self.file) + \
            struct.pack(">QIII", 0, SIZE, 2, SIZE)
        return struct.pack(">I", 1 << 31 | len(call) + SIZE) + call + bytes(2000)


class S3:
    def __init__(self, port, access, secret):
        self.port, self.access, self.secret = port, access, secret
        self.ask(http.client.HTTPConnection("127.0.0.1", port), "PUT", "/crowd", b"")

    def headers(self, method, target, size):
        return s3_sign.signed(f"127.0.0.1:{self.port}", self.access, self.secret, method, target,
                              {"content-length": str(size)}, "UNSIGNED-PAYLOAD")

    def ask(self, connection, method, target, body):
        connection.request(method, target, body, self.headers(method, target, len(body)))
        response = connection.getresponse()
        answer = response.read()
        assert response.status == 200, answer
        return answer

    def client(self):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)

        def call():
            self.ask(connection, "PUT", "/crowd/object", DATA)
            assert self.ask(connection, "GET", "/crowd/object", b"") == DATA
        return call

    def beginning(self):
        headers = self.headers("PUT", "/crowd/slow", SIZE)
        return ("PUT /crowd/slow HTTP/1.1\r\n" + "".join(f"{k}: {v}\r\n" for k, v in headers.items()) + "\r\n").encode()


class Http:
    """Figures and health: not even the headers of the slow ones are whole."""
    def __init__(self, port):
        self.port = port

    def client(self):
        def call():
            for path in ("/healthz", "/metrics"):
                connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)
                connection.request("GET", path)
                response = connection.getresponse()
                assert response.status == 200 and response.read()
                connection.close()
        return call

    def beginning(self):
        return b"GET /healthz HTTP/1.1\r\nhost: "


def took_ms(call):
    begin = time.monotonic()
    call()
    return int(1000 * (time.monotonic() - begin))


def main():
    protocol, port, *rest = sys.argv[1:]
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    server = {"nfs": Nfs, "s3": S3, "http": Http}[protocol](int(port), *rest)
    old = server.client()
    old()
    idle = [socket.create_connection(("127.0.0.1", int(port)), timeout=60) for _ in range(IDLE)]
    slow, stop = [None] * SLOW, threading.Event()

    def go_on():
        for i, s in enumerate(slow):
            try:
                s.sendall(b"x")
            except (AttributeError, OSError):  # there is none yet, or it had to make room
                slow[i] = socket.create_connection(("127.0.0.1", int(port)), timeout=60)
                slow[i].sendall(server.beginning())

    def trickle():
        while not stop.wait(1):
            go_on()

    go_on()

    threading.Thread(target=trickle, daemon=True).start()
    begin = time.monotonic()
    new = server.client()
    new()
    first_ms = int(1000 * (time.monotonic() - begin))
    longest_ms = max(map(took_ms, [old, new] * (CALLS // 2)))
    print(f"{longest_ms} {first_ms}", flush=True)
    sys.stdin.readline()  # the crowd stays until then
    stop.set()
    for s in idle:
        s.close()


main()
