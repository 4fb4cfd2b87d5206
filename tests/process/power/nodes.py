"""The nodes, and the power switch of their disks (device.py)."""

import contextlib
import json
import multiprocessing.connection
import os
import subprocess
import time


class DamagedDisk(Exception):
    pass


def within(seconds, condition, pause=0.2):
    end = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > end:
            return False
        time.sleep(pause)
    return True


def is_unused(device):
    """The kernel holds it until the last request of a dead process has ended."""
    with contextlib.suppress(OSError):
        os.close(os.open(device, os.O_RDONLY | os.O_EXCL))
        return True
    return False


class Node:
    def __init__(self, skerry, folder, name, port, disk):
        self.skerry, self.name, self.dir, self.address, self.disk = skerry, name, f"{folder}/{name}", f"127.0.0.1:{port}", disk
        self.nbd, self.process = f"{self.dir}.nbd", None

    def argv(self, command):
        return [self.skerry, "--dir", self.dir, "--admin", f"{self.dir}.sock", *command.split()]

    def attempt(self, command, text=None):
        return subprocess.run(self.argv(f"-o json {command}"), input=text, capture_output=True, text=True, timeout=120, check=False)

    def cli(self, command, text=None):
        done = self.attempt(command, text)
        assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
        return json.loads(done.stdout)

    def insist(self, command):
        assert within(60, lambda: self.attempt(command).returncode == 0), f"{command}: {self.attempt(command)}"

    def start(self):
        argv = self.argv(f"node --nbd unix:{self.nbd} --nfs off --s3 off --http off")
        with open(f"{self.dir}.log", "a", encoding="utf-8") as log:
            self.process = subprocess.Popen(argv, stdout=log, stderr=log)

    def log(self):
        with open(f"{self.dir}.log", encoding="utf-8", errors="replace") as log:
            return log.read()

    def is_whole(self):
        assert self.process.poll() is None, f"{self.name} has exited with {self.process.returncode}"
        status = json.loads(self.attempt("status").stdout or "{}")
        return "pgs" in status and status["writable"] and 0 < status["pgs"]["total"] == status["pgs"]["whole"]

    def verify_disk(self):
        done = self.attempt(f"store verify {self.disk}")
        if done.returncode != 0:
            error = DamagedDisk if done.returncode == 1 else AssertionError
            raise error(f"store verify of {self.name}: {done.stdout}{done.stderr}")


class Switch:
    def __init__(self, path):
        self.line = multiprocessing.connection.Client(path)

    def __call__(self, *request):
        self.line.send(request)
        return self.line.recv()
