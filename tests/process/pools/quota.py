#!/usr/bin/env python3
"""Writes past a pool's quota over NBD, NFS and S3, and deletes what is in the way (pools.sh).

    quota.py SKERRY DEMO_DIRECTORY
"""
import http.client
import itertools
import json
import subprocess
import sys
import time

import s3_sign
from nfs_load import CREATE, GUARDED, Client

SKERRY, DIRECTORY = sys.argv[1:]
MIB, QUOTA = 1 << 20, 64
PIECE, PAUSE_S = 4, 0.25  # so that little is written until all disks know
MOST = QUOTA + 40

with open(f"{DIRECTORY}/demo.json", encoding="utf-8") as demo_file:
    DEMO = json.load(demo_file)
NODE = DEMO["nodes"][0]
CLIENT = Client([int(NODE["nfs"]["port"])])


def cli(*arguments, node=NODE):
    text = subprocess.run([SKERRY, "--admin", node["admin"], "-o", "json", *arguments], check=True,
                          capture_output=True).stdout
    return json.loads(text)


def nbd(command):
    """None, or why it was refused."""
    done = subprocess.run(["qemu-io", "-f", "raw", "-c", command, f"{NODE['nbd']}/filler"], capture_output=True, text=True,
                          check=False)
    return None if done.returncode == 0 else done.stdout + done.stderr


def s3(method, target, body=b""):
    host = NODE["s3"].removeprefix("http://")
    connection = http.client.HTTPConnection(host, timeout=60)
    connection.request(method, target, body, s3_sign.signed(host, DEMO["s3_key"], DEMO["s3_secret"], method, target, {},
                                                            "UNSIGNED-PAYLOAD"))
    answer = connection.getresponse()
    answer.read()
    return answer.status


def nfs(file, data, offset=0):
    """The error of NFS; 0: it was written."""
    try:
        CLIENT.write(file, data, offset)
        return 0
    except RuntimeError as error:
        return int(str(error).split("status ")[1].split()[0])


def until(what, is_so, seconds=30):
    end = time.monotonic() + seconds
    while not is_so():
        if time.monotonic() > end:
            sys.exit(f"not within {seconds} s: {what}; df says {cli('df')}")
        time.sleep(0.25)
    print(what, flush=True)


def pool():
    return cli("pool", "show", "default")


def warns():
    return any(check["code"] == "POOL_QUOTA" for check in cli("status")["checks"])


root = CLIENT.mount("files")
kept, removed = (CLIENT.make(CREATE, root, name, GUARDED) for name in ("kept", "removed"))
assert nfs(kept, b"1" * MIB) == 0 and nfs(removed, b"2" * MIB) == 0
assert s3("PUT", "/bucket") == 200 and s3("PUT", "/bucket/object", b"3" * MIB) == 200
cli("image", "create", "filler", "1G")
assert cli("pool", "set", "default", "--quota", f"{QUOTA}M")["quota_bytes"] == QUOTA * MIB

written, why = 0, None
while why is None and written < MOST:
    time.sleep(PAUSE_S)
    why = nbd(f"write -P 7 {written}M {PIECE}M")
    written += PIECE if why is None else 0
    if written == QUOTA * 9 // 10 // PIECE * PIECE:
        until("health warns before", warns)
print(f"NBD: {written} MiB of a quota of {QUOTA}, then: {why}", flush=True)
assert why is not None and "No space left" in why and written >= QUOTA - 8

until("df has nothing left", lambda: pool()["free_bytes"] == 0)
# The disks hear of it one after the other. What was taken meanwhile can be overwritten, so each try has a new place.
places = itertools.count(8)


def until_all_refuse():
    until("NBD has no space", lambda: nbd(f"write -P 9 {600 + next(places)}M 4k") is not None, 10)
    until("NFS has no space", lambda: nfs(kept, b"4" * MIB, next(places) * MIB) == 28, 10)
    until("S3 has no space", lambda: s3("PUT", f"/bucket/{next(places)}", b"5" * MIB) == 507, 10)


until_all_refuse()
assert nbd("write -P 8 0 4M") is None and nfs(kept, b"6" * MIB) == 0  # what is there can be overwritten
# Who gives more may write at once.
for more, place in (("10G", "512M"), ("none", "520M")):
    cli("pool", "set", "default", "--quota", more)
    for other in DEMO["nodes"]:  # who answers this has heard of it
        cli("pool", "show", "default", node=other)
    answers = (nfs(kept, b"4" * MIB, next(places) * MIB), s3("PUT", f"/bucket/{next(places)}", b"5" * MIB),
               nbd(f"write -P 9 {place} 8M"))
    assert answers == (0, 200, None), f"with a quota of {more}: {answers}"
    cli("pool", "set", "default", "--quota", f"{QUOTA}M")
    until_all_refuse()
CLIENT.remove(root, "removed")
assert s3("DELETE", "/bucket/object") == 204
cli("image", "delete", "filler", "--yes", "--now")
until("there is room again", lambda: nfs(kept, b"4" * MIB, next(places) * MIB) == 0)
until("S3 has room again", lambda: s3("PUT", "/bucket/more", b"5" * MIB) == 200)
assert cli("pool", "set", "default", "--quota", "none")["quota_bytes"] is None
