#!/usr/bin/env python3
"""Fills three disks over NBD, NFS and S3, and asks everybody how much is left (room.sh).

    room.py SKERRY DIRECTORY
"""
import http.client
import json
import re
import socket
import subprocess
import sys
import time

import s3_sign
from nfs_load import CREATE, GUARDED, NFS, Client, opaque

SKERRY, DIRECTORY = sys.argv[1:]
FSSTAT, MIB = 18, 1 << 20
NODES = (1, 2, 3)
TOLERANCE = 12  # MiB, of about 450: metadata, and what is written in the moments until a full disk is known as full


def load(name):
    with open(f"{DIRECTORY}/{name}", encoding="utf-8") as file:
        return json.load(file)


PORTS = {node: load(f"n{node}/ports") for node in NODES}
KEY = load("key")
CLIENT = Client([int(PORTS[1]["nfs"].rsplit(":", 1)[1])])
X, Y = CLIENT.mount("x"), CLIENT.mount("y")


def cli(*arguments, node=1):
    return json.loads(subprocess.run([SKERRY, "--admin", f"{DIRECTORY}/n{node}.sock", "-o", "json", *arguments],
                                     check=True, capture_output=True).stdout)


# ---- What everybody says, in bytes ----


def df(root):
    reply = CLIENT.call(NFS, FSSTAT, opaque(root))
    reply.attributes()
    return reply.u64(), reply.u64()


def metric(node, name):
    connection = http.client.HTTPConnection(PORTS[node]["http"], timeout=10)
    connection.request("GET", "/metrics")
    text = connection.getresponse().read().decode()
    return int(re.search(rf'^skerry_{name}{{pool="default"}} (\d+)$', text, re.MULTILINE)[1])


def ask_all():
    said = {"df x": df(X)[1], "df y": df(Y)[1], "pool list": cli("pool", "list")[0]["free_bytes"]}
    for node in NODES:
        said[f"status of n{node}"] = cli("status", node=node)["pools"][0]["free_bytes"]
        said[f"metrics of n{node}"] = metric(node, "cluster_pool_free_bytes")
    return said


def left():
    """MiB, once all agree: each asks the disks once a second."""
    for _ in range(20):
        time.sleep(1)
        said = ask_all()
        if max(said.values()) - min(said.values()) < MIB:
            return min(said.values()) // MIB
    sys.exit(f"they do not agree: {said}")


def expect(what, value, wanted, tolerance=TOLERANCE):
    print(f"{what}: {value} MiB, and {wanted} were expected", flush=True)
    if abs(value - wanted) > tolerance:
        sys.exit("that is wrong")


# ---- Writing ----


def is_written(file, data, offset):
    try:
        CLIENT.write(file, data, offset)
    except RuntimeError as error:
        if "status 28 " not in str(error):
            raise
        return False
    return True


def fill_nfs(file, start, most):
    """MiB that went into a file before there was no room. What is left of the last one is filled too."""
    for i in range(start, start + most):
        if not is_written(file, bytes([i % 255 + 1]) * MIB, i * MIB):
            blocks = range(i * MIB, (i + 1) * MIB, 4096)
            any(not is_written(file, b"x" * 4096, offset) for offset in blocks)
            return i - start
    return most


def fill_nbd(image, most):
    for i in range(0, most, 4):
        done = subprocess.run(["qemu-io", "-f", "raw", "-c", f"write -P {i % 255 + 1} {i}M 4M",
                               f"nbd://{PORTS[2]['nbd']}/{image}"], capture_output=True, text=True, check=False)
        if done.returncode != 0:
            if "No space left" not in done.stdout + done.stderr:
                sys.exit(done.stdout + done.stderr)
            return i
    return most


def begin_put(name, size):
    """Asks whether the body may come; the first line of the answer."""
    headers = s3_sign.signed(PORTS[3]["s3"], KEY["id"], KEY["secret"], "PUT", f"/bucket/{name}",
                             {"content-length": str(size), "expect": "100-continue"}, "UNSIGNED-PAYLOAD")
    host, port = PORTS[3]["s3"].rsplit(":", 1)
    connection = socket.create_connection((host, int(port)), timeout=30)
    connection.sendall((f"PUT /bucket/{name} HTTP/1.1\r\n" + "".join(f"{k}: {v}\r\n" for k, v in headers.items())
                        + "\r\n").encode())
    with connection, connection.makefile("rb") as answer:
        return answer.readline().decode().strip()


def put(target, body=b""):
    connection = http.client.HTTPConnection(PORTS[3]["s3"], timeout=60)
    connection.request("PUT", target, body, s3_sign.signed(PORTS[3]["s3"], KEY["id"], KEY["secret"], "PUT", target, {},
                                                           "UNSIGNED-PAYLOAD"))
    answer = connection.getresponse()
    text = answer.read().decode()
    if answer.status not in (200, 507):
        sys.exit(f"PUT {target}: {answer.status} {text}")
    return answer.status


def fill_s3(most):
    for i in range(0, most, 8):
        if put(f"/bucket/{i}", bytes([i % 255 + 1]) * 8 * MIB) == 507:
            return i
    return most


# ---- The tests ----


def each_gateway_takes_of_the_same():
    free = left()
    total = df(X)[0] // MIB
    # 496, 496 and 368 MiB for data, two copies of each; 5 % or 16 MiB of each disk are kept.
    expect("a new cluster", free, total)
    assert 350 < total < 680, total
    file = CLIENT.make(CREATE, X, "file", GUARDED)
    assert fill_nfs(file, 0, 60) == 60
    expect("60 MiB over NFS", left(), free - 60)
    cli("image", "create", "vm", "1G")
    assert fill_nbd("vm", 60) == 60
    expect("60 MiB over NBD", left(), free - 120)
    assert put("/bucket") == 200 and put("/bucket/object", b"x" * 60 * MIB) == 200
    expect("60 MiB over S3", left(), free - 180)
    for volume, used in (("x", 60), ("y", 0), ("s3", 60)):
        expect(f"used by volume {volume}", cli("volume", "show", volume)["used_bytes"] // MIB, used, 0)


def holes_take_nothing():
    free = left()
    CLIENT.cut(CLIENT.make(CREATE, Y, "hole", GUARDED), 150 << 30)
    assert put("/bucket/zeros", bytes(40 * MIB)) == 200
    cli("image", "create", "thin", "900T")
    expect("holes of 150 GiB and 900 TiB", left(), free, 2)


def wait_until_freed():
    end = time.monotonic() + 60
    while (freeing := cli("pool", "list")[0]["freeing_bytes"]) > 0 and time.monotonic() < end:
        print(f"{freeing // MIB} MiB are being freed", flush=True)
        time.sleep(0.5)


def wait_until_left(what, free, tolerance=TOLERANCE):
    """A volume frees a file's data in the background."""
    end = time.monotonic() + 150
    while left() < free - tolerance and time.monotonic() < end:
        print(f"{what}: not freed yet", flush=True)
    expect(what, left(), free, tolerance)


def what_is_deleted_counts_until_it_is_gone():
    file = CLIENT.make(CREATE, X, "removed", GUARDED)
    assert fill_nfs(file, 0, 8) == 8
    free = left() + 8
    CLIENT.remove(X, "removed")
    wait_until_left("8 MiB removed over NFS", free, 2)
    cli("image", "delete", "vm", "--yes", "--now")
    time.sleep(2)
    pool = cli("pool", "list")[0]
    expect("an image of 60 MiB deleted: free, or being freed", (pool["free_bytes"] + pool["freeing_bytes"]) // MIB,
           free + 60)
    wait_until_freed()
    expect("it is gone", left(), free + 60)


def what_does_not_fit_is_refused_before_it_comes():
    free = left()
    begun = time.monotonic()
    first = begin_put("large", (free + TOLERANCE) * MIB)
    print(f"a PUT that does not fit: {first}, after {time.monotonic() - begun:.2f} s", flush=True)
    assert first == "HTTP/1.1 507 Insufficient Storage", first
    assert time.monotonic() - begun < 2
    assert begin_put("fits", (free - TOLERANCE) * MIB) == "HTTP/1.1 100 Continue"


def each_gateway_finds_the_end_where_it_was_said():
    free = left()
    cli("image", "create", "last", "4G")
    expect("written over NBD, then no space left", fill_nbd("last", 4096), free)
    everybody_is_full()
    cli("image", "delete", "last", "--yes", "--now")
    time.sleep(2)
    wait_until_freed()
    free = left()
    file = CLIENT.make(CREATE, Y, "last", GUARDED)
    expect("written over NFS, then no space left", fill_nfs(file, 0, 4096), free)
    everybody_is_full()
    CLIENT.cut(file, 0)
    wait_until_left("the file is cut", free)
    time.sleep(2)  # primaries hear of their members' room with the next lease
    free = left()
    expect("written over S3, then no space left", fill_s3(4096), free)


def everybody_is_full():
    expect("left then", left(), 0, 0)
    checks = [{check["code"]: check["message"] for check in cli("status", node=node)["checks"]} for node in NODES]
    assert "FULL" in checks[0] and checks[0] == checks[1] == checks[2], checks
    assert begin_put("more", MIB) == "HTTP/1.1 507 Insufficient Storage"


for test in (each_gateway_takes_of_the_same, holes_take_nothing, what_is_deleted_counts_until_it_is_gone,
             what_does_not_fit_is_refused_before_it_comes, each_gateway_finds_the_end_where_it_was_said):
    print(f"-- {test.__name__}", flush=True)
    test()
