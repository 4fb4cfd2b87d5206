#!/usr/bin/env python3
"""Changes that reach the buckets behind newer ones.

    s3_late.py ACCESS_KEY SECRET LATE_PORT LATE_PID PORT  a client goes on elsewhere while its gateway stands still
    s3_late.py ACCESS_KEY SECRET PORT silent OWNER_PID PORT  the owner of the buckets stands still
    s3_late.py ACCESS_KEY SECRET PORT withdrawn COMMAND...  a key is deleted, by that command, while uploads are under way
    s3_late.py ACCESS_KEY SECRET PORT rolled SKERRY...  the buckets go back to a snapshot while uploads are under way
"""
import base64
import concurrent.futures
import hashlib
import http.client
import os
import re
import signal
import socket
import subprocess
import sys
import time

import s3_sign

ACCESS, SECRET = sys.argv[1:3]
LARGE = 3 << 20


def ask(port, method, target, body=b"", status=200, **headers):
    headers = {name.replace("_", "-"): value for name, value in headers.items()}
    connection = http.client.HTTPConnection("127.0.0.1", int(port), timeout=60)
    connection.request(method, target, body, s3_sign.signed(f"127.0.0.1:{port}", ACCESS, SECRET, method, target, headers,
                                                            "UNSIGNED-PAYLOAD"))
    response = connection.getresponse()
    answer = response.read()
    assert response.status == status, (method, target, response.status, answer[:300])
    return answer


def send(port, method, target, body=b"", size=None, **headers):
    """A request whose answer is not awaited."""
    headers = {name.replace("_", "-"): value for name, value in headers.items()}
    headers["content-length"] = str(len(body) if size is None else size)
    headers = s3_sign.signed(f"127.0.0.1:{port}", ACCESS, SECRET, method, target, headers, "UNSIGNED-PAYLOAD")
    lines = [f"{method} {target} HTTP/1.1", *(f"{name}: {value}" for name, value in headers.items()), "", ""]
    s = socket.create_connection(("127.0.0.1", int(port)), timeout=60)
    s.sendall("\r\n".join(lines).encode() + body)
    return s


def status_of(s):
    line = s.makefile("rb").readline().decode()
    s.close()
    return int(line.split()[1]), line


def begin_upload(port, target, data):
    """What completes it."""
    upload = re.search(b"<UploadId>([^<]*)", ask(port, "POST", f"{target}?uploads=")).group(1).decode()
    ask(port, "PUT", f"{target}?partNumber=1&uploadId={upload}", data)
    parts = re.search(b"<ETag>([^<]*)", ask(port, "GET", f"{target}?uploadId={upload}")).group(1).decode()
    body = f"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{parts}</ETag></Part></CompleteMultipartUpload>"
    return f"{target}?uploadId={upload}", body.encode()


def moves_on(late, pid, port):
    ask(port, "PUT", "/late")
    ask(port, "PUT", "/late/source", b"old")
    upload, parts = begin_upload(port, "/late/complete", b"old")
    changes = {
        "small": ("PUT", "/late/small", b"old", {}),
        "copy": ("PUT", "/late/copy", b"", {"x_amz_copy_source": "/late/source"}),
        "complete": ("POST", upload, parts, {}),
        "delete": ("DELETE", "/late/delete", b"", {}),
        "deleted": ("PUT", "/late/deleted", b"old", {}),
    }
    os.kill(pid, signal.SIGSTOP)
    try:
        given_up = [send(late, method, target, body, **headers) for method, target, body, headers in changes.values()]
        for s in given_up:
            s.close()
        for name, (method, target, body, headers) in changes.items():
            if name != "complete":
                ask(port, method, target, body, 204 if method == "DELETE" else 200, **headers)
            if name != "deleted":
                ask(port, "PUT", f"/late/{name}", b"newer")
        ask(port, "DELETE", "/late/deleted", status=204)
    finally:
        os.kill(pid, signal.SIGCONT)
    ask(late, "GET", "/late/source")
    time.sleep(2)
    for name in changes:
        if name != "deleted":
            found = ask(port, "GET", f"/late/{name}")
            assert found == b"newer", (name, found)
    ask(port, "GET", "/late/deleted", status=404)


def the_last_that_began_wins(late, port):
    """The client waits, so its first upload is late only because it takes long."""
    for size in (5, LARGE):
        first = send(late, "PUT", "/late/large", b"o" * 1000, LARGE)
        time.sleep(0.5)
        ask(port, "PUT", "/late/large", b"n" * size)
        first.sendall(b"o" * (LARGE - 1000))
        status, line = status_of(first)
        assert status == 200, line
        assert ask(port, "GET", "/late/large") == b"n" * size, size


def a_client_who_waits_is_no_late_one(late, port):
    """What was put meanwhile found nothing there, so the first one must come behind it."""
    first = send(late, "PUT", "/late/waits", b"o" * 1000, LARGE)
    time.sleep(0.5)
    ask(port, "PUT", "/late/waits", b"newer", if_none_match="*")
    first.sendall(b"o" * (LARGE - 1000))
    status, line = status_of(first)
    assert status == 200, line
    assert ask(port, "GET", "/late/waits") == b"o" * LARGE


def nor_is_one_of_many_deletions(late, port):
    body = b"<Delete><Object><Key>many</Key></Object><Object><Key>other</Key></Object></Delete>"
    md5 = base64.b64encode(hashlib.md5(body).digest()).decode()
    first = send(late, "POST", "/late?delete=", body[:10], len(body), content_md5=md5)
    time.sleep(0.5)
    ask(port, "PUT", "/late/many", b"newer", if_none_match="*")
    first.sendall(body[10:])
    response = http.client.HTTPResponse(first)
    response.begin()
    answer = response.read()
    first.close()
    assert response.status == 200 and answer.count(b"<Deleted>") == 2, answer
    ask(port, "GET", "/late/many", status=404)


def changes_until(end, port, name, longest):
    """Keys come and go, so that the next owner cannot tell when they were last deleted."""
    while time.monotonic() < end:
        for method, status in ("PUT", 200), ("DELETE", 204):
            began = time.monotonic()
            ask(port, method, f"/silent/{name}", name.encode() if method == "PUT" else b"", status)
            longest.append(time.monotonic() - began)


def the_owner_falls_silent(pid, ports):
    """As if its host had lost power: nobody hears of its end. Who waits for the next owner is answered as always."""
    ask(ports[0], "PUT", "/silent")
    longest = []
    end = time.monotonic() + 9
    with concurrent.futures.ThreadPoolExecutor() as pool:
        clients = [pool.submit(changes_until, end, ports[i % len(ports)], f"key{i}", longest) for i in range(8)]
        time.sleep(1)
        os.kill(pid, signal.SIGSTOP)
        try:
            for client in clients:
                client.result()
        finally:
            os.kill(pid, signal.SIGCONT)
    print(f"{len(longest)} changes while the owner fell silent, the longest took {max(longest):.1f} s")


def withdrawn(port, command):
    ask(port, "PUT", "/withdrawn")
    begun = [send(port, "PUT", f"/withdrawn/{size}", b"x", size) for size in (5, LARGE)]
    time.sleep(0.5)
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
    time.sleep(0.5)
    for s, size in zip(begun, (5, LARGE)):
        s.sendall(b"x" * (size - 1))
        status, line = status_of(s)
        assert status == 403, line


def rolled_back(port, skerry):
    """The snapshot knows the first upload and lacks a part of its bytes. The number of the second is given out again."""
    part = 1 << 20
    ask(port, "PUT", "/rolled")
    first = send(port, "PUT", "/rolled/first", b"1" * part, LARGE)
    time.sleep(0.5)
    subprocess.run([*skerry, "snapshot", "create", "volume:s3@amid"], check=True, stdout=subprocess.DEVNULL)
    first.sendall(b"1" * part)
    undone, _ = begin_upload(port, "/rolled/parts", b"undone")
    second = send(port, "PUT", "/rolled/second", b"2" * part, LARGE)
    ended = send(port, "PUT", "/rolled/ended", b"3" * (LARGE - 1), LARGE)
    time.sleep(0.5)
    subprocess.run([*skerry, "snapshot", "rollback", "volume:s3@amid", "--yes"], check=True, stdout=subprocess.DEVNULL)
    assert begin_upload(port, "/rolled/parts", b"again")[0] != undone
    ask(port, "PUT", "/rolled/later", b"4" * LARGE)
    for s, rest in (first, b"1" * part), (second, b"2" * (LARGE - part)), (ended, b"3"):
        s.sendall(rest)
        status, line = status_of(s)
        assert status == 500, line
    assert ask(port, "GET", "/rolled/later") == b"4" * LARGE
    ask(port, "GET", "/rolled/first", status=404)
    subprocess.run([*skerry, "snapshot", "delete", "volume:s3@amid"], check=True, stdout=subprocess.DEVNULL)


def main():
    if sys.argv[4] == "rolled":
        rolled_back(sys.argv[3], sys.argv[5:])
        return
    if sys.argv[4] == "silent":
        the_owner_falls_silent(int(sys.argv[5]), [sys.argv[3], *sys.argv[6:]])
        return
    if sys.argv[4] == "withdrawn":
        withdrawn(sys.argv[3], sys.argv[5:])
        return
    late, pid, port = sys.argv[3], int(sys.argv[4]), sys.argv[5]
    moves_on(late, pid, port)
    the_last_that_began_wins(late, port)
    a_client_who_waits_is_no_late_one(late, port)
    nor_is_one_of_many_deletions(late, port)


main()
