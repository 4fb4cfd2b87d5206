"""What `skerry --connect` makes of the replies of a reverse proxy, or of a broken server. no_libcurl.sh runs it."""

import contextlib
import json
import socket
import ssl
import subprocess
import sys
import threading
import unittest

SKERRY, DIR = sys.argv[1:]
OK = b"HTTP/1.1 200 OK\r\n"
USERS = [{"name": f"user{i}"} for i in range(9000)]
BODY = json.dumps(USERS).encode()
WHOLE = OK + b"content-length: %d\r\n\r\n" % len(BODY) + BODY


def ask(reply, url="http://127.0.0.1:{}", *options):
    """Returns the command's JSON, and the request that the server got."""
    request = bytearray()

    def serve():
        with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
            peer = stack.enter_context(listener.accept()[0])
            if url.startswith("https"):
                tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
                tls.load_cert_chain(f"{DIR}/server.pem", f"{DIR}/server.key")
                peer = stack.enter_context(tls.wrap_socket(peer, server_side=True))
            while b"\r\n\r\n" not in request and (more := peer.recv(4096)):
                request.extend(more)
            peer.sendall(reply)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(20)
        server = threading.Thread(target=serve)
        server.start()
        done = subprocess.run([SKERRY, "--connect", url.format(listener.getsockname()[1]), *options, "-o", "json", "user", "list"],
                              capture_output=True, timeout=20)
        server.join()
    return json.loads(done.stdout or done.stderr), bytes(request)


class Client(unittest.TestCase):
    def test_a_body_ends_by_its_length_its_last_chunk_or_the_connection(self):
        parts = BODY[:1], BODY[1:70000], BODY[70000:], b""
        chunked = OK + b"Transfer-Encoding: chunked\r\n\r\n" + b"".join(b"%x;a=b\r\n%s\r\n" % (len(p), p) for p in parts)
        for reply in WHOLE + b"more", chunked, OK + b"\r\n" + BODY, b"HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\n" + WHOLE:
            self.assertTrue(ask(reply)[0] == USERS, reply[:60])

    def test_a_broken_reply_is_no_answer(self):
        chunked = OK + b"Transfer-Encoding: chunked\r\n\r\n"
        for reply in (b"", b"SSH-2.0\r\n", b"HTTP/1.\n", OK, WHOLE[:-1], OK + b"Content-Length: -1\r\n\r\n[]", OK + b"x" * 70000,
                      chunked + b"2\r\n[]\r\n", chunked + b"1\r\n[]\r\n0\r\n\r\n", chunked + b"z\r\n"):
            self.assertEqual(ask(reply)[0]["error"]["code"], "unreachable", reply[:60])

    def test_the_url_may_have_a_path(self):
        self.assertRegex(ask(WHOLE, "http://localhost:{}/under/")[1], rb"^GET /under/api/v1/users HTTP/1.1\r\nHost: localhost:\d+\r\n")

    def test_tls_carries_a_long_reply(self):
        self.assertTrue(ask(WHOLE, "https://localhost:{}", "--ca", f"{DIR}/server.pem")[0] == USERS)

    def test_nothing_is_sent_to_a_server_that_is_not_trusted(self):
        for host, *options in (("127.0.0.1", "--ca", f"{DIR}/server.pem"), ("localhost", "--ca", f"{DIR}/stranger.pem"),
                               ("localhost", "--ca", f"{DIR}/none"), ("localhost",)):
            answer, request = ask(WHOLE, f"https://{host}:{{}}", *options)
            self.assertEqual((answer["error"]["code"], request), ("not_trusted", b""))


unittest.main(argv=sys.argv[:1])
