"""The cases of s3_space.sh, in a pool of about 220 MiB."""

import os
import signal
import time

from botocore.exceptions import BotoCoreError
from s3_clients import DEMO, cli, client, eventually, outcome

MIB = 1 << 20
DATA = os.urandom(8 * MIB)
OWNER = int(cli("volume", "show", "s3")["owner"][1:]) - 1
s3 = client(OWNER)


def put(key, body=DATA):
    return outcome(s3.put_object, Bucket="space", Key=key, Body=body) == "OK"


def soon(condition):
    eventually(condition, 30)


def overwriting_one_object_never_fills_the_pool():
    for n in range(32):
        assert put("only"), n
        s3.head_object(Bucket="space", Key="only")
        time.sleep(0.2)


def deleting_relieves_a_full_pool():
    count = next(n for n in range(64) if not put(str(n)))
    assert count >= 16, count
    for n in range(count):
        s3.delete_object(Bucket="space", Key=str(n))
    soon(lambda: cli("df")["pools"][0]["free_bytes"] > 150 * MIB and put("only"))


def slow_downloads_get_their_bytes_or_an_error():
    """Both objects are deleted. One gateway keeps renewing its pin, and the other is frozen."""
    alive = 0 if OWNER != 0 else 1
    frozen = 2 if OWNER != 2 else 1
    body = DATA * 3 + bytes(MIB) + DATA
    streams = {}
    for node in alive, frozen:
        assert put(str(node), body)
        streams[node] = client(node).get_object(Bucket="space", Key=str(node))["Body"]
        s3.delete_object(Bucket="space", Key=str(node))
    os.kill(DEMO["nodes"][frozen]["pid"], signal.SIGSTOP)
    try:
        time.sleep(10)
        soon(lambda: cli("volume", "show", "s3")["freeing_bytes"] == len(body))
    finally:
        os.kill(DEMO["nodes"][frozen]["pid"], signal.SIGCONT)
    assert streams[alive].read() == body

    received = bytearray()
    try:
        for chunk in streams[frozen].iter_chunks(4096):
            received += chunk
    except BotoCoreError as error:
        print(f"after {len(received)} bytes: {error}")
    assert len(received) < len(body) and body.startswith(received)
    soon(lambda: cli("volume", "show", "s3")["freeing_bytes"] == 0)


cli("bucket", "create", "space")
for case in overwriting_one_object_never_fills_the_pool, deleting_relieves_a_full_pool, slow_downloads_get_their_bytes_or_an_error:
    case()
    print(case.__name__, flush=True)
