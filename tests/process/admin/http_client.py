"""What `skerry --connect` makes of the replies of a reverse proxy, or of a broken server. no_libcurl.sh runs it."""

import contextlib
import json
import os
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


def ask(reply, url="http://127.0.0.1:{}", *options, shown="server", address="127.0.0.1", under=()):
    """Returns the command's JSON, and the request that the server got."""
    request = bytearray()

    def serve():
        with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
            peer = stack.enter_context(listener.accept()[0])
            if url.startswith("https"):
                tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
                tls.load_cert_chain(f"{DIR}/{shown}.pem", f"{DIR}/{shown}.key")
                peer = stack.enter_context(tls.wrap_socket(peer, server_side=True))
            while b"\r\n\r\n" not in request and (more := peer.recv(4096)):
                request.extend(more)
            peer.sendall(reply)

    with socket.create_server((address, 0), family=socket.AF_INET6 if ":" in address else socket.AF_INET) as listener:
        listener.settimeout(20)
        server = threading.Thread(target=serve)
        server.start()
        done = subprocess.run([*under, SKERRY, "--connect", url.format(listener.getsockname()[1]), *options,
                               "-o", "json", "user", "list"], capture_output=True, timeout=20)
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

    def test_doubtful_framing_is_no_answer(self):
        for rest in (b"Content-Length: %d\r\n\r\n[]" % (2**64 - 1), b"Content-Length: %d\r\n\r\n[]" % 2**70,
                     b"Content-Length: 2x\r\n\r\n[]",
                     b"Content-Length: 9\r\nContent-Length: 2\r\n\r\n[]", b"Content-Length: 2\0\r\n\r\n[]",
                     b"Transfer-Encoding: gzip, chunked\r\n\r\n2\r\n[]\r\n0\r\n\r\n",
                     b"Transfer-Encoding: chunked\r\n\r\n2\r\n[]\r\n0z\r\n\r\n"):
            self.assertEqual(ask(OK + rest)[0]["error"]["code"], "unreachable", rest)

    def test_an_interim_reply_does_not_frame_the_final_one(self):
        self.assertTrue(ask(b"HTTP/1.1 100 Continue\r\nTransfer-Encoding: chunked\r\n\r\n" + WHOLE)[0] == USERS)

    def test_the_request_says_that_it_is_the_last(self):
        self.assertIn(b"\r\nConnection: close\r\n", ask(WHOLE)[1])

    def test_the_url_may_have_a_path(self):
        self.assertRegex(ask(WHOLE, "http://localhost:{}/under/")[1], rb"^GET /under/api/v1/users HTTP/1.1\r\nHost: localhost:\d+\r\n")

    def test_tls_carries_a_long_reply(self):
        self.assertTrue(ask(WHOLE, "https://localhost:{}", "--ca", f"{DIR}/server.pem")[0] == USERS)

    def test_nothing_is_sent_to_a_server_that_is_not_trusted(self):
        for host, *options in (("127.0.0.1", "--ca", f"{DIR}/server.pem"), ("localhost", "--ca", f"{DIR}/stranger.pem"),
                               ("localhost", "--ca", f"{DIR}/none"), ("localhost",)):
            answer, request = ask(WHOLE, f"https://{host}:{{}}", *options)
            self.assertEqual((answer["error"]["code"], request), ("not_trusted", b""))

    def test_a_client_certificate_does_not_certify_a_server(self):
        answer, request = ask(WHOLE, "https://localhost:{}", "--ca", f"{DIR}/client.pem", shown="client")
        self.assertEqual((answer["error"]["code"], request), ("not_trusted", b""))

    def test_a_certificate_may_name_addresses(self):
        ca = "--ca", f"{DIR}/address.pem"
        self.assertTrue(ask(WHOLE, "https://127.0.0.1:{}", *ca, shown="address")[0] == USERS)
        answer, _ = ask(WHOLE, "https://127.0.0.2:{}", *ca, shown="address", address="127.0.0.2")
        self.assertEqual(answer["error"]["code"], "not_trusted")
        try:
            socket.create_server(("::1", 0), family=socket.AF_INET6).close()
        except OSError:
            self.skipTest("no IPv6")
        self.assertTrue(ask(WHOLE, "https://[::1]:{}", *ca, shown="address", address="::1")[0] == USERS)

    def seeing(self, file, path):
        """What runs a command that alone sees `file` at `path`."""
        under = "unshare", "-rm", "sh", "-c", 'mount --bind "$0" "$1" && shift && exec "$@"', file, path
        if not os.path.exists(path) or subprocess.run([*under, "true"]).returncode != 0:
            self.skipTest(f"cannot cover {path}")
        return under

    def test_a_ca_file_replaces_the_cas_of_the_system(self):
        under = self.seeing(f"{DIR}/server.pem", "/etc/ssl/certs/ca-certificates.crt")
        self.assertTrue(ask(WHOLE, "https://localhost:{}", under=under)[0] == USERS)
        answer, request = ask(WHOLE, "https://localhost:{}", "--ca", f"{DIR}/stranger.pem", under=under)
        self.assertEqual((answer["error"]["code"], request), ("not_trusted", b""))

    def test_a_name_may_end_with_a_dot(self):
        with open(f"{DIR}/hosts", "w") as hosts:
            hosts.write("127.0.0.1 localhost localhost.\n")
        under = self.seeing(hosts.name, "/etc/hosts")
        self.assertTrue(ask(WHOLE, "https://localhost.:{}", "--ca", f"{DIR}/server.pem", under=under)[0] == USERS)


unittest.main(argv=sys.argv[:1])
