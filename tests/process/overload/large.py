#!/usr/bin/env python3
"""Writes one large object, or file, whose every MiB has a block of data and is zeros else. Tells how long it took.

    large.py s3 PORT MIB ACCESS_KEY SECRET
    large.py nfs PORT MIB VOLUME
"""
import http.client
import re
import sys
import time

import s3_sign
from nfs_load import CREATE, Client

PART = 1024  # MiB
PIECE = bytes(range(1, 256)) * 16 + bytes((1 << 20) - 4080)


def put(port, mib, access, secret):
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=120)

    def ask(method, target, body=b"", size=0):
        headers = {"content-length": str(size or len(body))}
        connection.request(method, target, body, s3_sign.signed(f"127.0.0.1:{port}", access, secret, method, target,
                                                                headers, "UNSIGNED-PAYLOAD"))
        response = connection.getresponse()
        answer = response.read()
        if response.status != 200:
            raise RuntimeError(f"{method} {target}: {response.status} {answer}")
        return response.headers["etag"], answer

    ask("PUT", "/large")
    upload = re.search(b"<UploadId>([^<]*)", ask("POST", "/large/object?uploads=")[1]).group(1).decode()
    named = ""
    for number, begin in enumerate(range(0, mib, PART), 1):
        count = min(PART, mib - begin)
        etag, _ = ask("PUT", f"/large/object?partNumber={number}&uploadId={upload}", (PIECE for _ in range(count)),
                      count << 20)
        named += f"<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>"
    ask("POST", f"/large/object?uploadId={upload}",
        f"<CompleteMultipartUpload>{named}</CompleteMultipartUpload>".encode())


def write(port, mib, volume):
    client = Client([port])
    file = client.make(CREATE, client.mount(volume), "large", bytes(4))
    for i in range(mib):
        client.write(file, PIECE, i << 20)


def main():
    protocol, port, mib, *rest = sys.argv[1:]
    begin = time.monotonic()
    {"s3": put, "nfs": write}[protocol](int(port), int(mib), *rest)
    print(f"{time.monotonic() - begin:.1f}")


main()
