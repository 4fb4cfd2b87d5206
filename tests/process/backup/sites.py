"""Demo clusters for the tests of backups. The arguments are the binary, a directory, and the name of a server in servers.py, or ""."""

import atexit
import contextlib
import json
import os
import pathlib
import random
import signal
import subprocess
import sys
import time

import boto3
import nbd
from botocore.config import Config
from servers import Server

SKERRY, DIR, SERVER = sys.argv[1], pathlib.Path(sys.argv[2]), sys.argv[3]
KIB, MIB, CHUNK = 1 << 10, 1 << 20, 64 << 10
signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))


def step(text):
    print(f"[{time.strftime('%T')}] {text}", flush=True)


def noise(seed, size):
    return random.Random(seed).randbytes(size)


def until(condition, seconds=120):
    end = time.monotonic() + seconds
    while not (value := condition()):
        assert time.monotonic() < end, "it did not happen in time"
        time.sleep(0.1)
    return value


def s3_client(url, key):
    return boto3.client("s3", endpoint_url=url, region_name="us-east-1", aws_access_key_id=key["id"],
                        aws_secret_access_key=key["secret"], config=Config(retries={"total_max_attempts": 8}))


class Site:
    def __init__(self, name, nodes=1, size="1G", empty=False):
        """`empty`: without the volume of buckets that a demo begins with."""
        self.home, self.index = DIR / name, 0
        self.process = subprocess.Popen([SKERRY, "demo", "--dir", self.home, "--nodes", str(nodes), "--size", size, "--keep-data"],
                                        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        atexit.register(self.stop)
        assert "ready\n" in self.process.stdout, "the demo did not start"
        self.demo = json.loads((self.home / "demo.json").read_text())
        self.nodes = self.demo["nodes"]
        if empty:
            self("volume", "delete", "s3", "--yes")

    def stop(self):
        if self.process.poll() is None:
            self.process.terminate()
            self.process.communicate()

    def pid(self, index):
        return int((pathlib.Path(self.nodes[index]["dir"]) / "pid").read_text())

    def kill(self, index):
        os.kill(self.pid(index), signal.SIGKILL)

    @contextlib.contextmanager
    def frozen(self):
        os.kill(self.pid(self.index), signal.SIGSTOP)
        try:
            yield
        finally:
            os.kill(self.pid(self.index), signal.SIGCONT)

    def freeze_worker(self):
        children = subprocess.check_output(["ps", "-ww", "-o", "pid=,args=", "--ppid", str(self.pid(self.index))], text=True)
        (worker,) = [line.split()[0] for line in children.splitlines() if " backup work " in line]
        os.kill(int(worker), signal.SIGSTOP)
        return int(worker)

    def destroy(self):
        for index in range(len(self.nodes)):
            self.kill(index)
        self.stop()

    @property
    def node(self):
        return self.nodes[self.index]

    def run(self, *words, **options):
        return subprocess.run([SKERRY, "--dir", self.node["dir"], *map(str, words)], capture_output=True, timeout=300, **options)

    def __call__(self, *words):
        done = self.run("-o", "json", *words, text=True)
        assert done.returncode == 0, done
        return json.loads(done.stdout)

    def refuses(self, exit_code, text, *words):
        done = self.run(*words, text=True)
        assert done.returncode == exit_code and text in done.stderr, done

    def checks(self):
        return {check["code"] for check in json.loads(self.run("-o", "json", "status").stdout)["checks"]}

    def state(self, table):
        return self("meta", "dump")[table]

    def target(self, name):
        return self("backup", "target", "show", name)

    def job(self, name):
        return next(job for job in self.state("backup_job") if name.endswith(f".{job['id']}"))

    @contextlib.contextmanager
    def disk(self, name):
        handle = nbd.NBD()
        handle.connect_uri(f"{self.node['nbd']}/{name}")
        yield handle
        handle.shutdown()

    def write(self, name, *pieces):
        with self.disk(name) as disk:
            for offset, data in pieces:
                for at in range(0, len(data), MIB):
                    disk.pwrite(data[at:at + MIB], offset + at)

    def read(self, name):
        done = self.run("image", "export", name, "-")
        assert done.returncode == 0, done.stderr
        return done.stdout

    @property
    def s3_key(self):
        return {"id": self.demo["s3_key"], "secret": self.demo["s3_secret"]}

    def s3(self, key=None):
        return s3_client(self.node["s3"], key or self.s3_key)

    def contents(self, target):
        """The state of the newest point, and the names in it."""
        point = self("backup", "list", target)[-1]
        return point["state"], sorted(row["name"] for row in self("backup", "list", target, "--point", point["point"]))

    def restored(self, target, name, *words):
        self("backup", "restore", target, name, "--as", "restored", *words)
        data = self.read("restored")
        self("image", "delete", "restored", "--now", "--yes")
        return data

    def nfs(self, path):
        port = self.node["nfs"]["port"]
        return f"nfs://127.0.0.1/{path}?version=3&nfsport={port}&mountport={port}"

    def put_file(self, path, data):
        (DIR / "file").write_bytes(data)
        subprocess.run(["nfs-cp", DIR / "file", self.nfs(path)], check=True, stdout=subprocess.DEVNULL, timeout=120)

    def get_file(self, path):
        return subprocess.run(["nfs-cat", self.nfs(path)], check=True, stdout=subprocess.PIPE, timeout=120).stdout

    def share(self, volume, *options):
        self("volume", "create", volume, *options)
        self("export", "add", volume, "127.0.0.1", "--squash", "none", "--any-port")


class Store:
    """The S3 server that holds repositories: a second Skerry, which is `site`, or the one that SERVER names."""

    def __init__(self):
        if SERVER:
            server = Server(SERVER, DIR)
            self.site, self.url, self.key, self.process = None, server.url, server.key, server.process
        else:
            self.site = Site("store")
            self.url, self.key, self.process = self.site.node["s3"], self.site.s3_key, self.site.process
        self.s3 = s3_client(self.url, self.key)
        (DIR / "credentials").write_text(
            f"[default]\naws_access_key_id = {self.key['id']}\naws_secret_access_key = {self.key['secret']}\n")

    def stop(self):
        if self.process.poll() is None:
            self.process.terminate()
            self.process.communicate()

    def options(self, endpoint=None):
        return ["--endpoint", endpoint or self.url, "--credentials", DIR / "credentials"]

    def files(self, bucket, prefix=""):
        return self.s3.list_objects_v2(Bucket=bucket, Prefix=prefix).get("Contents", [])
