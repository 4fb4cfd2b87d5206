"""A demo whose pool `dead` has lost its only disk, and clients that wait for it at the first node.

Images, file systems and buckets are named `dead...` or `well...`, after their fate. The pool `maimed` keeps two of its
three disks, so requests to its bucket get further before they hang.
"""

import contextlib
import http.client
import json
import os
import re
import resource
import signal
import socket
import struct
import subprocess
import time
import urllib.request
from pathlib import Path
from urllib.parse import urlsplit

import nbd
import nfs_load
from s3_sign import signed

MIB = 1 << 20
DEAD_IMAGES = 16


def until(what, condition, seconds=60):
    deadline = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < deadline, f"not within {seconds} s: {what}"
        time.sleep(0.2)


def read_call(file, size):
    return nfs_load.Call(nfs_load.NFS, nfs_load.READ, nfs_load.opaque(file) + struct.pack(">QI", 0, size))


class Outage:
    def __init__(self, skerry, demo):
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        self.skerry, self.info = skerry, json.loads(Path(demo, "demo.json").read_text())
        self.node, victim = self.info["nodes"][0], self.info["nodes"][2]
        osd = next(osd["name"] for osd in self.cli("osd list") if osd["node"] == victim["name"])
        self.cli(f"osd set {osd} --tag dead")
        self.cli("pool create dead --replicas 1 --pgs 8 --tag dead")
        self.cli("pool create maimed --replicas 1 --pgs 8")
        until("all PGs are whole", lambda: (pgs := self.cli("status", check=False)["pgs"])["whole"] == pgs["total"])
        self.cli("image create well 16M --pool default")
        for i in range(DEAD_IMAGES):
            self.cli(f"image create dead{i} 16M --pool dead")
        self.files = {name: self.make_file(name, pool) for name, pool in (("well", "default"), ("dead", "dead"))}
        self.cli("volume create s3/maimed --buckets --pool maimed")
        for name, pool in ("well", "default"), ("dead", "maimed"):
            self.cli(f"bucket create {name} --pool {pool}")
            assert self.s3("PUT", f"/{name}/object", os.urandom(4 * MIB)) == 200
        os.kill(victim["pid"], signal.SIGKILL)
        until("the disk is down", lambda: self.cli("status", check=False)["osds"]["up"] == 2)
        until("the healthy bucket answers", lambda: self.s3("GET", "/well/object") == 200)
        self.nfs().read(self.files["well"])

    def cli(self, command, check=True):
        argv = [self.skerry, "--admin", self.node["admin"], "--dir", self.node["dir"], "-o", "json", *command.split()]
        return json.loads(subprocess.run(argv, stdout=subprocess.PIPE, check=check).stdout or "null")

    def metric(self, name):
        with urllib.request.urlopen(self.node["metrics"]) as page:
            values = re.findall(rf"^skerry_{name}(?:{{.*}})? (\S+)$", page.read().decode(), re.M)
        assert values, name
        return sum(map(float, values))

    def make_file(self, volume, pool):
        self.cli(f"volume create {volume} --pool {pool}")
        self.cli(f"export add {volume} 127.0.0.1 --squash none --any-port")
        client = self.nfs()
        file = client.make(nfs_load.CREATE, client.mount(volume), "file", nfs_load.GUARDED)
        client.write(file, b"x" * MIB)
        return file

    def nbd(self, image):
        handle = nbd.NBD()
        handle.connect_uri(f"{self.node['nbd']}/{image}")
        return handle

    def nfs(self):
        client = nfs_load.Client([self.node["nfs"]["port"]])
        client.connect()
        return client

    def s3_send(self, method, path, body=b""):
        host = urlsplit(self.node["s3"]).netloc
        connection = http.client.HTTPConnection(host, timeout=60)
        connection.request(method, path, body,
                           signed(host, self.info["s3_key"], self.info["s3_secret"], method, path, {}, "UNSIGNED-PAYLOAD"))
        return connection

    def s3(self, *request):
        with contextlib.closing(self.s3_send(*request)) as connection:
            response = connection.getresponse()
            response.read()
            return response.status

    # Each of these asks for more than the gateway has. Its clients leave without a word when the block ends.

    @contextlib.contextmanager
    def nbd_waiters(self):
        handles = []
        for i in range(DEAD_IMAGES):
            for size in 4096, 4096, 4096, MIB:
                handles.append(self.nbd(f"dead{i}"))
                buffer = nbd.Buffer(size)
                for k in range(128):
                    handles[-1].aio_pread(buffer, k % 64 << 17)
        yield
        for handle in handles:
            with socket.socket(fileno=os.dup(handle.aio_get_fd())) as connection:
                connection.shutdown(socket.SHUT_RDWR)

    @contextlib.contextmanager
    def nfs_waiters(self):
        with contextlib.ExitStack() as stack:
            for size in [4096, MIB] * 12:
                stack.enter_context(self.nfs().socket).sendall(
                    b"".join(read_call(self.files["dead"], size).record for _ in range(100)))
            yield

    @contextlib.contextmanager
    def s3_waiters(self):
        with contextlib.ExitStack() as stack:
            yield [stack.enter_context(contextlib.closing(self.s3_send("GET", "/dead/object"))) for _ in range(1100)]
