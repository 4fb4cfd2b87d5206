"""Rounds of load that each end in a power cut of all nodes. Run by power.sh.

After a cut, every disk must pass `store verify`, and every image and snapshot must match its model. Some starts are cut too.
A seed repeats the choices, but not their timing.
"""

import argparse
import collections
import concurrent.futures
import contextlib
import itertools
import json
import random
import threading
import time

from images import STRIDE, Image, WrongData
from nodes import DamagedDisk, Node, Switch, is_unused, within

POOLS = {"single": ["--replicas 1"], "cluster": ["--replicas 3", "--ec 2+1"]}
SPARSE, DENSE = {"runs": 1024, "width": 2}, {"runs": 12, "width": 64}
PGS_FIRST, PGS_MAX = 2, 32
ROUNDS_MIN = 3


class Run:
    def __init__(self, options):
        self.options, self.dice, self.seen = options, random.Random(options.seed), collections.Counter()
        self.switch = Switch(f"{options.dir}/switch.sock")
        count = 3 if options.layout == "cluster" else 1
        self.nodes = [Node(options.first_skerry, options.dir, f"n{i + 1}", options.ports[i], options.devices[i]) for i in range(count)]
        self.cli, self.numbers = self.nodes[0].cli, itertools.count(1)
        self.pgs, self.images, self.clone, self.snapshots = {}, [], None, []

    # ---- The cluster ----

    def set_up(self):
        first, *others = self.nodes
        first.cli(f"init --name n1 --replicas {len(self.nodes)} --listen {first.address}")
        first.start()
        first.insist("config set disk.memory 64K")
        for node in others:
            node.cli(f"join - --name {node.name} --listen {node.address}", first.cli("token create")["token"])
            node.start()
        extra = f"--encrypt --log {self.options.devices[1]}" if self.options.layout == "encrypted" else ""
        for node in self.nodes:
            node.insist(f"disk add {node.disk} {extra}")
            if not extra:
                first.insist(f"osd set osd.{node.name[1:]} --class ssd")
        for i, scheme in enumerate(POOLS["cluster" if others else "single"]):
            self.cli(f"pool create p{i} {scheme} --pgs {PGS_FIRST}")
            self.pgs[f"p{i}"] = PGS_FIRST
            for kind, shape in ("sparse", SPARSE), ("dense", DENSE):
                self.cli(f"image create p{i}-{kind} {shape['runs'] * STRIDE} --pool p{i}")
                self.images.append(Image(f"p{i}-{kind}", self.nodes[len(self.images) % len(self.nodes)].nbd, **shape))
        self.await_service()

    def await_service(self):
        assert within(120, lambda: all(node.is_whole() for node in self.nodes)), f"not whole: {self.nodes[0].attempt('status').stdout}"

    def kill(self):
        for node in self.nodes:
            if node.process:
                node.process.kill()
                node.process.wait()

    # ---- Power ----

    def plan_cut(self, count, survival=None):
        survival = self.dice.choice((0, 0.5, 0.5, 0.9, 1)) if survival is None else survival
        request = self.dice.choice(("flush", "flush", "write"))
        self.switch("plan_cut", [node.process.pid for node in self.nodes], self.dice.getrandbits(64), survival, request, count)

    def await_cut(self):
        within(10, lambda: self.switch("is_off"), 0.02)
        self.switch("cut")
        for node in self.nodes:
            assert node.process.wait() == -9, f"{node.name} has exited with {node.process.returncode}"
        assert within(30, lambda: all(map(is_unused, self.options.devices)), 0.02), "a device stays in use"
        self.seen.update(["cuts", *self.switch("restore")])

    def verify_disks(self):
        for node in self.nodes:
            node.verify_disk()

    def start(self):
        for node in self.nodes:
            node.start()

    def cut_a_start(self, count):
        self.start()
        self.plan_cut(count)
        self.await_cut()
        self.verify_disks()
        self.seen["cut starts"] += 1

    def start_and_compare(self):
        self.start()
        self.await_service()
        for image in self.writable() + self.snapshots:
            image.compare()
            self.seen["compared blocks"] += len(image.serials)
        for node in self.nodes:
            for index in filter(None, (osd.get("index") for osd in node.cli("osd list") if osd["node"] == node.name)):
                self.seen.update(hits=index["hits"], misses=index["misses"])

    # ---- Load ----

    def writable(self):
        return self.images + ([self.clone] if self.clone else [])

    @contextlib.contextmanager
    def load(self):
        stop, images = threading.Event(), self.writable()
        before = sum(image.acknowledged for image in images)
        with concurrent.futures.ThreadPoolExecutor(len(images)) as threads:
            writers = [threads.submit(image.change, image.connect(), random.Random(self.dice.random()), stop) for image in images]
            try:
                yield
            except BaseException:
                self.kill()
                raise
            finally:
                stop.set()
        for writer in writers:
            writer.result()
        self.seen["acknowledged"] += sum(image.acknowledged for image in images) - before

    def write(self, requests):
        """So many for each image, so that a slow machine tests as much."""
        goals = [(image, image.acknowledged + requests) for image in self.writable()]
        assert within(120, lambda: all(image.errors or image.acknowledged >= goal for image, goal in goals), 0.02), "writes hang"

    def take_snapshots(self):
        """An image gets none, one, or two of which the second has an empty layer."""
        for image in self.images:
            for _ in range(self.dice.choice((0, 1, 1, 1, 2))):
                self.snapshots.append(image.copy(f"{image.name}@s{next(self.numbers)}"))
                self.cli(f"snapshot create {self.snapshots[-1].name}")

    def replace_clone(self):
        if self.clone:
            self.cli(f"image delete {self.clone.name} --yes --now")
        origin = self.dice.choice(self.snapshots)
        self.clone = origin.copy(f"clone{next(self.numbers)}")
        self.cli(f"image clone {origin.name} {self.clone.name}")
        self.seen["clones"] += 1

    def delete_snapshots(self):
        self.dice.shuffle(self.snapshots)
        kept = len(self.images) // 2
        if doomed := self.snapshots[kept:]:
            self.cli("snapshot delete " + " ".join(snapshot.name for snapshot in doomed))
        del self.snapshots[kept:]

    def split(self):
        pool = self.dice.choice(list(self.pgs))
        if self.pgs[pool] < PGS_MAX and all(job["kind"] != "pool" for job in self.cli("jobs")):
            self.pgs[pool] *= 2
            self.cli(f"pool set {pool} --pgs {self.pgs[pool]}")
            self.seen["splits"] += 1

    def load_until_cut(self):
        with self.load():
            self.write(self.dice.randint(50, 500))
        self.take_snapshots()
        if self.snapshots and (not self.clone or self.dice.random() < 0.3):
            self.replace_clone()
        with self.load():
            self.write(self.dice.randint(200, 800))
            if not self.seen["splits"] or self.dice.random() < 0.4:
                self.split()
            self.delete_snapshots()
            self.plan_cut(self.dice.randint(1, self.dice.choice((20, 100, 400))))
            self.watch_merges()
            self.await_cut()

    def watch_merges(self):
        """Counts the cut if the last answer before it lists a merge."""
        jobs, end = [], time.monotonic() + 10
        while time.monotonic() < end and (done := self.nodes[0].attempt("jobs")).returncode == 0:
            jobs = json.loads(done.stdout)
        self.seen["cuts in merges"] += any(job["kind"] == "merge" for job in jobs)

    # ---- Runs ----

    def rounds(self):
        end = time.monotonic() + self.options.seconds
        wanted = ("dropped", "torn", "kept", "cuts in merges", "splits", "clones")
        for number in itertools.count(1):
            self.load_until_cut()
            self.verify_disks()
            if self.dice.random() < 0.3:
                self.cut_a_start(self.dice.randint(1, 12 * len(self.nodes)))
            self.start_and_compare()
            print(f"round {number}: {dict(self.seen)}", flush=True)
            lacking = [what for what in wanted if not self.seen[what]]
            if time.monotonic() > end and number >= ROUNDS_MIN and not lacking:
                break
            assert number < 20 or not lacking, f"the run has had no {lacking}"
        assert self.seen["misses"] > 0, "no look-up has missed"

    def upgrade(self):
        """Cuts each start of the new program a little later than the one before, until one has converted the disk."""
        (node,) = self.nodes
        self.load_until_cut()
        node.skerry = self.options.skerry
        self.verify_disks()
        count = 0
        while "has summed up its index" not in node.log():
            count += self.dice.randint(1, 2 + count // 2)
            assert count < 1000, "the disk is never converted"
            self.cut_a_start(count)
        self.start_and_compare()
        assert self.cli("status")["upgrade"] is None, "the upgrade has not ended"

    def self_test(self):
        """Disks ignore flushes. If they then lose all, they look sound and only the model can tell."""
        for survival, expected in (0, WrongData), (0.5, DamagedDisk):
            with self.load():
                self.write(100)
            time.sleep(2)
            self.switch("ignore_flushes")
            with self.load():
                self.write(500)
                self.plan_cut(1, survival)
                self.await_cut()
            try:
                self.start_and_compare() if expected is WrongData else self.verify_disks()
            except expected as finding:
                print(f"caught: {str(finding)[:300]}")
            else:
                raise AssertionError(f"no {expected.__name__}, although the disk has ignored flushes")


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("layout")
    parser.add_argument("--seconds", type=int, default=45)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    for name in "skerry", "first-skerry", "dir":
        parser.add_argument(f"--{name}", required=True)
    for name in "devices", "ports":
        parser.add_argument(f"--{name}", nargs="+", required=True)
    options = parser.parse_args()
    print(f"seed {options.seed}", flush=True)
    run = Run(options)
    try:
        run.set_up()
        if options.layout == "upgrade":
            run.upgrade()
        run.self_test() if options.layout == "self_test" else run.rounds()
    finally:
        run.kill()


main()
