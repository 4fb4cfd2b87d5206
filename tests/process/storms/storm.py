"""What the storms of random requests share: values around limits, and HTTP that is looked at byte by byte."""

import re
import socket

CHARACTERS = ["a", "0", "f", "/", '"', "&", "<", "'", "\u00e9", "\u20ac", "\U0001f600", "\x01", "\t", "\r", "\n", " ", "%",
              "+", "-", ".", ",", ";", "=", "?", "#", "\\", "\x7f", "\ufffe"]


class Closed(Exception):
    """The connection ended without a whole answer."""


def near(random, limits):
    """A length at one of the limits, beside it, or well below."""
    limit = random.choice(limits)
    return max(0, random.choice([limit - 1, limit, limit, limit + 1, limit // 2, random.randint(0, limit)]))


def text(random, length):
    """So many bytes of UTF-8, or up to three fewer."""
    kinds = [random.choice(CHARACTERS) for _ in range(random.choice([1, 1, 1, 2, 5]))]
    if len(kinds) == 1:
        return kinds[0] * (length // len(kinds[0].encode()))
    out, left = [], length
    while left >= 4:
        out.append(random.choice(kinds))
        left -= len(out[-1].encode())
    return "".join(out) + "a" * left


def number(random, *limits):
    values = [0, 1, 2, 2**31 - 1, 2**31, 2**32 - 1, 2**32, 2**63 - 1, 2**63, 2**64 - 1, 2**64]
    values += [n + i for n in limits for i in (-1, 0, 1)]
    return str(random.choice(values))


class Answer:
    def __init__(self, status, headers, body, is_open):
        self.status, self.headers, self.body, self.is_open = status, headers, body, is_open


class Connection:
    """Sends any bytes, and reads one answer as a strict client does."""

    def __init__(self, address, timeout=60):
        self.family = socket.AF_UNIX if isinstance(address, str) else socket.AF_INET
        self.address, self.timeout, self.socket, self.data = address, timeout, None, b""

    def open(self):
        self.close()
        self.socket = socket.socket(self.family, socket.SOCK_STREAM)
        self.socket.settimeout(self.timeout)
        self.socket.connect(self.address)

    def close(self):
        if self.socket is not None:
            self.socket.close()
        self.socket, self.data = None, b""

    def break_off(self, data):
        """Sends this, and goes."""
        self.open()
        try:
            self.socket.sendall(data)
        except (BrokenPipeError, ConnectionResetError):
            pass
        self.close()

    def _more(self):
        data = self.socket.recv(1 << 18)
        if not data:
            raise Closed()
        self.data += data

    def _until(self, mark):
        while mark not in self.data:
            self._more()
        line, _, self.data = self.data.partition(mark)
        return line

    def _take(self, size):
        while len(self.data) < size:
            self._more()
        taken, self.data = self.data[:size], self.data[size:]
        return taken

    def _chunks(self):
        body = b""
        while size := int(self._until(b"\r\n"), 16):
            body += self._take(size)
            assert self._take(2) == b"\r\n", "the end of a chunk"
        assert self._take(2) == b"\r\n", "the end of the chunks"
        return body

    def _read(self, is_head):
        while True:
            first, *lines = self._until(b"\r\n\r\n").split(b"\r\n")
            match = re.fullmatch(rb"HTTP/1\.[01] (\d\d\d) [ -~]*", first)
            assert match, f"a status line: {first[:200]!r}"
            status = int(match.group(1))
            if status != 100:
                break
        headers = {}
        for line in lines:
            name, colon, value = line.partition(b":")
            assert colon and re.fullmatch(rb"[-!#$%&'*+.^_`|~0-9A-Za-z]+", name), f"a header: {line[:200]!r}"
            assert name.lower() != b"content-length" or b"content-length" not in headers, "two lengths"
            headers[name.lower()] = value.strip()
        is_open = headers.get(b"connection", b"").lower() != b"close"
        if is_head or status in (204, 304):
            body = b""
        elif headers.get(b"transfer-encoding") == b"chunked":
            body = self._chunks()
        else:
            body = self._take(int(headers[b"content-length"]))
        return Answer(status, {k.decode(): v for k, v in headers.items()}, body, is_open)

    def ask(self, pieces, is_head=False):
        """None: the connection ended without an answer."""
        if self.socket is None:
            self.open()
        try:
            for piece in pieces:
                self.socket.sendall(piece)
        except (BrokenPipeError, ConnectionResetError):
            pass  # the answer may be here all the same
        try:
            answer = self._read(is_head)
        except (Closed, BrokenPipeError, ConnectionResetError):
            self.close()
            return None
        if not answer.is_open:
            self.close()
        return answer
