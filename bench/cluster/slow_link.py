"""A relay on loopback that holds each HTTP request back, as a distant server would. It limits no bandwidth."""

import contextlib
import re
import socket
import socketserver
import threading
import time
import urllib.parse

PIECE = 1 << 20


class SlowLink(socketserver.ThreadingTCPServer):
    """Passes requests on to `endpoint`, each after `delay` seconds. `peak` is the most that were held at once."""

    daemon_threads = True
    request_queue_size = 128

    def __init__(self, endpoint: str) -> None:
        super().__init__(("127.0.0.1", 0), Relay)
        self.endpoint = urllib.parse.urlsplit(endpoint)
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        self.delay, self.held, self.peak, self.mutex = 0.0, 0, 0, threading.Lock()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def hold(self) -> None:
        with self.mutex:
            self.held += 1
            self.peak = max(self.peak, self.held)
        time.sleep(self.delay)
        with self.mutex:
            self.held -= 1


class Relay(socketserver.StreamRequestHandler):
    disable_nagle_algorithm = True
    server: SlowLink

    def handle(self) -> None:
        address = self.server.endpoint.hostname, self.server.endpoint.port or 80
        with socket.create_connection(address) as upstream, contextlib.suppress(OSError):
            upstream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=self.pass_replies, args=[upstream], daemon=True).start()
            while self.pass_request(upstream):
                pass
            upstream.shutdown(socket.SHUT_RDWR)

    def pass_request(self, upstream: socket.socket) -> bool:
        head = b""
        while not head.endswith(b"\r\n\r\n"):
            if not (line := self.rfile.readline()):
                return False
            head += line
        self.server.hold()
        upstream.sendall(head)
        length = re.search(rb"^content-length: *(\d+)", head, re.IGNORECASE | re.MULTILINE)
        left = int(length[1]) if length else 0
        while left and (data := self.rfile.read(min(left, PIECE))):
            upstream.sendall(data)
            left -= len(data)
        return left == 0

    def pass_replies(self, upstream: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := upstream.recv(PIECE):
                self.connection.sendall(data)
            self.connection.shutdown(socket.SHUT_RDWR)
