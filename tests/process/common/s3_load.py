#!/usr/bin/env python3
"""Clients that change objects over S3 while nodes die, and check every answer.

    s3_load.py ACCESS_KEY SECRET BUCKET SECONDS PORT...

Each uses the first gateway. When its connection ends without an answer, or the node says that it is stopping, it goes on
at the next one, and asks for the same again.
Whatever was answered is there at once, for lists too: each client knows what its own folder holds. One object belongs to
all of them: who reads it gets one that was put, as a whole.

SIGTERM ends it before its time. In the end all is read once more, through each gateway. Prints one line of JSON.
It is paced like nfs_load.py.
"""
import hashlib
import http.client
import itertools
import json
import os
import random
import re
import sys
import threading
import time

import s3_sign
from nfs_load import HOST, pause, stop_early

CLIENTS = 4
KEYS = 12  # of each client
CALLS_MIN = 60  # of each client, even if a slow machine needs longer than SECONDS for them
ANSWER_S = 60
READ_S = float(os.environ.get("READ_TIMEOUT", ANSWER_S))  # then it is sent again
PART = 5 << 20
STEPS_PER_UPLOAD = int(os.environ.get("STEPS_PER_UPLOAD", 22))  # on average; uploads in parts move most of the bytes
ACCESS, SECRET, BUCKET = sys.argv[1:4]
SHARED = f"/{BUCKET}/shared"


class Client:
    def __init__(self, ports):
        self.ports, self.connection = itertools.cycle(ports), None
        self.calls, self.repeats, self.longest = 0, 0, (0, "")

    def exchange(self, method, target, body, headers):
        if self.connection is None:
            self.connection = http.client.HTTPConnection(HOST, next(self.ports), timeout=READ_S)
        headers = s3_sign.signed(f"{HOST}:{self.connection.port}", ACCESS, SECRET, method, target, headers,
                                 "UNSIGNED-PAYLOAD")
        self.connection.request(method, target, body, headers)
        response = self.connection.getresponse()
        return response.status, response.read()

    def call(self, method, target, body=b"", **headers):
        """The status and body of the answer, which is no error but 404."""
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        begin, tries = time.monotonic(), 0
        while True:
            try:
                status, answer = self.exchange(method, target, body, headers)
                if status != 503:
                    break
                raise ConnectionError("the node is stopping")
            except (OSError, http.client.HTTPException) as error:
                self.connection.close()
                self.connection = None
                tries += 1
                if time.monotonic() - begin > ANSWER_S:
                    raise RuntimeError(f"no answer to {method} {target}: {error}") from error
                time.sleep(0.01)
        self.longest = max(self.longest, (time.monotonic() - begin, f"{method} {target.partition('?')[2]}".strip()))
        self.calls += 1
        self.repeats += tries > 0
        if status >= 300 and status != 404 or b"<Error>" in answer and status == 200:
            raise RuntimeError(f"{method} {target}: {status} {answer[:300]} after {tries} lost answers")
        return status, answer

    def get(self, path):
        status, body = self.call("GET", path)
        return body if status == 200 else None

    def list(self, prefix):
        """Names and hashes of objects."""
        found, after = {}, ""
        while True:
            _, page = self.call("GET", f"/{BUCKET}?list-type=2&max-keys=5&prefix={prefix}&start-after={after}")
            page = page.decode()
            keys = re.findall("<Key>([^<]*)</Key>", page)
            found.update(zip(keys, re.findall("<ETag>&quot;([^<]*)&quot;</ETag>", page)))
            if "<IsTruncated>true" not in page:
                return found
            after = keys[-1]


def content(name, size):
    """Says of itself what it is, again and again."""
    line = f"{name} {size}\n".encode()
    return (line * (size // len(line) + 1))[:size]


def check_whole(data):
    name, size = data.partition(b"\n")[0].decode().rsplit(" ", 1)
    if data != content(name, int(size)):
        raise RuntimeError(f"{len(data)} bytes that nobody put: they begin as {name}, {size} bytes")


class Worker(threading.Thread):
    def __init__(self, number, ports, end):
        super().__init__()
        self.client, self.end, self.error = Client(ports), end, None
        self.folder = f"{int(time.time())}-{number}/"
        self.random = random.Random(self.folder)
        self.objects = {}  # by key: data, hash
        self.numbers = itertools.count()

    def run(self):
        steps = [self.put] * 6 + [self.read, self.list, self.share] * 3 + [self.copy, self.remove, self.remove_all] * 2
        try:
            while time.monotonic() < self.end or self.client.calls < CALLS_MIN:
                (self.random.choice(steps) if self.random.randrange(STEPS_PER_UPLOAD) else self.upload)()
                pause()
        except Exception as error:  # told by main()
            self.error = error

    def key(self):
        return f"{self.folder}{self.random.randrange(KEYS)}"

    def some(self):
        return self.random.choice(sorted(self.objects)) if self.objects else None

    def make(self, size):
        return content(f"{self.folder}{next(self.numbers)}", size)

    def keep(self, key, data, etag=None):
        self.objects[key] = data, etag or hashlib.md5(data).hexdigest()

    def put(self):
        key, data = self.key(), self.make(int(2 ** self.random.uniform(0, 19)))
        self.client.call("PUT", f"/{BUCKET}/{key}", data)
        self.keep(key, data)

    def upload(self):
        key, parts, etags = self.key(), [self.make(PART), self.make(self.random.randrange(1, 100000))], []
        path = f"/{BUCKET}/{key}"
        number = re.search(b"<UploadId>([^<]*)", self.client.call("POST", f"{path}?uploads=")[1]).group(1).decode()
        for i, data in enumerate(parts):
            self.client.call("PUT", f"{path}?partNumber={i + 1}&uploadId={number}", data)
            etags.append(hashlib.md5(data))
        named = "".join(f"<Part><PartNumber>{i + 1}</PartNumber><ETag>{etag.hexdigest()}</ETag></Part>"
                        for i, etag in enumerate(etags))
        self.client.call("POST", f"{path}?uploadId={number}",
                         f"<CompleteMultipartUpload>{named}</CompleteMultipartUpload>".encode())
        self.keep(key, b"".join(parts), hashlib.md5(b"".join(etag.digest() for etag in etags)).hexdigest() + "-2")

    def copy(self):
        source, key = self.some(), self.key()
        if source not in (None, key):
            self.client.call("PUT", f"/{BUCKET}/{key}", x_amz_copy_source=f"/{BUCKET}/{source}")
            self.objects[key] = self.objects[source]

    def remove(self):
        key = self.key()
        self.client.call("DELETE", f"/{BUCKET}/{key}")
        self.objects.pop(key, None)

    def remove_all(self):
        keys = {self.key() for _ in range(3)}
        named = "".join(f"<Object><Key>{key}</Key></Object>" for key in keys)
        self.client.call("POST", f"/{BUCKET}?delete=", f"<Delete>{named}</Delete>".encode())
        for key in keys:
            self.objects.pop(key, None)

    def read(self):
        self.check_object(self.client, self.key())

    def list(self):
        self.check_list(self.client)

    def share(self):
        if self.random.randrange(2):
            self.client.call("PUT", SHARED, self.make(self.random.randrange(1000, 300000)))
        else:
            check_whole(self.client.get(SHARED))

    def check_object(self, client, key):
        expected, data = self.objects.get(key, (None, None))[0], client.get(f"/{BUCKET}/{key}")
        if data != expected:
            raise RuntimeError(f"{key} is {data and data[:50]}, not {expected and expected[:50]}")

    def check_list(self, client):
        expected, found = {key: etag for key, (_, etag) in self.objects.items()}, client.list(self.folder)
        if found != expected:
            raise RuntimeError(f"another list of {self.folder}: {found}, not {expected}")

    def check(self, client):
        if self.error:
            raise self.error
        self.check_list(client)
        for i in range(KEYS):
            self.check_object(client, f"{self.folder}{i}")


def main():
    seconds, ports = float(sys.argv[4]), [int(port) for port in sys.argv[5:]]
    first = Client(ports)
    first.call("PUT", f"/{BUCKET}")
    first.call("PUT", SHARED, content("first", 1000))
    workers = [Worker(i, ports, time.monotonic() + seconds) for i in range(CLIENTS)]
    stop_early(workers)
    for worker in workers:
        worker.start()
    for worker in workers:
        worker.join()
    shared = set()
    for port in ports:
        reader = Client([port, ports[-1]])  # the first may be dead
        for worker in workers:
            worker.check(reader)
        shared.add(reader.get(SHARED))
    if len(shared) != 1:
        raise RuntimeError("gateways give different data")
    check_whole(shared.pop())
    clients = [worker.client for worker in workers]
    longest_s, what = max(client.longest for client in clients)
    print(json.dumps({"calls": sum(client.calls for client in clients),
                      "repeated_calls": sum(client.repeats for client in clients),
                      "longest_ms": int(1000 * longest_s), "longest": what}))


if __name__ == "__main__":
    main()
