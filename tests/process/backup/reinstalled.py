"""A demo cluster whose hosts lose their system disks, and come back at other addresses."""

import atexit
import json
import pathlib
import shutil
import subprocess

from sites import DIR, SKERRY, Site, until

KEY = DIR / "recovery.key"


def run(*words, **options):
    return subprocess.run([SKERRY, *map(str, words)], capture_output=True, text=True, timeout=120, **options)


def offline(*words, **options):
    done = run("-o", "json", *words, **options)
    assert done.returncode == 0, done
    return json.loads(done.stdout)


def refuses(exit_code, text, *words):
    done = run(*words)
    assert done.returncode == exit_code and text in done.stderr, done


class Reinstalled(Site):
    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        self.processes, self.disks, self.killed = [], [], set()
        atexit.register(self.stop_nodes)

    @staticmethod
    def other_key():
        """Zeros, and their checksum."""
        (DIR / "zeros").write_text(f"skerry-backup-key = {'00' * 32}aa36918a\n")
        return DIR / "zeros"

    @staticmethod
    def listen(index):
        return f"127.0.0.{index + 11}:0"

    def kill(self, index):
        super().kill(index)
        self.killed.add(index)

    def lose_directories(self, orderly=False):
        """Returns the disks."""
        for index in range(len(self.nodes)):
            if not orderly and index not in self.killed:
                self.kill(index)
        self.stop()
        for index, node in enumerate(self.nodes):
            self.disks.append(pathlib.Path(node["dir"], "disk").rename(DIR / f"disk{index}"))
            shutil.rmtree(node["dir"])
        return self.disks

    def scan(self, index):
        offline("store", "scan", self.disks[index], "--output", DIR / f"scan{index}")
        return DIR / f"scan{index}"

    def start(self, index):
        node = self.nodes[index]
        at = node["argv"].index("--listen")
        with open(DIR / f"again{index}.log", "a") as log:
            self.processes.append(subprocess.Popen(node["argv"][:at] + node["argv"][at + 2:], stderr=log))
        until(lambda: run("--dir", node["dir"], "meta", "dump").returncode == 0)

    def rejoin(self, index, adds_disk=True):
        node = self.nodes[index]
        token = until(lambda: self.run("-o", "json", "token", "create").stdout)
        offline("join", "-", "--dir", node["dir"], "--name", node["name"], "--listen", self.listen(index),
                input=json.loads(token)["token"])
        self.start(index)
        if adds_disk:
            offline("--dir", node["dir"], "disk", "add", self.disks[index])

    def is_whole(self):
        status = json.loads(self.run("-o", "json", "status").stdout)
        return status["pgs"]["whole"] == status["pgs"]["total"] and status["writable"]

    def stop_nodes(self):
        for process in self.processes:
            process.terminate()
        codes = [process.wait() for process in self.processes]
        self.processes = []
        assert not any(codes), codes
