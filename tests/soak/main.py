"""Sets up the cluster, runs the workloads, operators and faults, and reports. Started by run.sh."""

import argparse
import collections
import fnmatch
import itertools
import os
import random
import shutil
import signal
import sys
import tempfile
import threading
import time
import traceback
from pathlib import Path

import teardown
from actions import load_actions
from admin import Admin
from advice import Advice
from encryption import Encryption
from journal import Journal
from memory import Memory
from monitor import Monitor
from nodes import Nodes
from operators import ClusterOperator, TenantOperator
from space import DISK_SIZE, KIB, Space
from weather import Weather
from workloads import Workload
from workloads.ballast import Ballast
from workloads.buckets import DAY_S, Bucket
from workloads.images import Image
from workloads.locks import LockedVolume
from workloads.volumes import Volume

POOLS = {
    "default": {"replicas": 3, "pg_count": 32},
    "ec": {"ec": "2+2", "pg_count": 32},
    "wide": {"replicas": 5, "pg_count": 4},  # short of a host whenever a node is down
    "frail": {"replicas": 1, "pg_count": 2, "tags": "frail"},  # dead whenever its node is down
}
# Each runs in its own thread: role, mean pause between steps in seconds, kind of subject, pool, options.
WORKLOADS = (
    ("nbd", 0.1, Image, "default", {}),
    ("nvme", 0.1, Image, "ec", {"protocol": "nvme"}),
    ("nbd-wide", 0.4, Image, "wide", {}),
    ("nbd-frail", 0.8, Image, "frail", {}),
    ("nfs", 0.2, Volume, "default", {}),
    ("nfs-ec", 0.2, Volume, "ec", {}),
    ("nfs-frail", 0.8, Volume, "frail", {}),
    ("locks", 0.3, LockedVolume, "wide", {}),
    ("s3", 0.25, Bucket, "default", {}),
    ("s3-versions", 0.3, Bucket, "ec", {"versioned": True, "largest": 300 * KIB}),
    ("s3-frail", 1, Bucket, "frail", {"largest": 200 * KIB}),
)
# What any run must have verified, and what one with --all-actions must have verified as well.
REQUIRED = {"nbd": "read,write", "nvme": "read,write", "nfs3": "read,write,lock", "nfs4": "read,write,lock",
            "s3": "read,put plain,put SSE-S3,put SSE-C", "faults": "kill"}
REQUIRED_OF_ALL = {"s3": "retention,expiry,version delete,multipart upload,slow read", "faults": "freeze,stop,dead disk at power-on",
                   "explained errors": "full pool,pool quota,volume quota"}
OVERTIME_S = 600  # for actions that have not succeeded yet; and again for the last action and the teardown


class Soak:
    def __init__(self, options):
        self.options, self.binary, self.folder = options, options.binary, options.folder
        self.numbers, self.subjects = collections.defaultdict(itertools.count), []
        self.ending, self.tenants = threading.Event(), threading.RLock()  # whoever holds `tenants` may add and delete subjects
        # Compliance retention keeps the buckets' volume for an hour, so only runs without it can end with empty disks.
        self.retention_modes = ("GOVERNANCE", "COMPLIANCE")[:1 + options.seed % 2]
        self.journal = Journal(self.folder)
        self.nodes = Nodes(self)
        self.monitor, self.admin = Monitor(self), Admin(self)
        self.space, self.advice, self.weather = Space(self), Advice(self), Weather(self)
        self.memory = Memory(self)
        self.encryption = Encryption(self)
        self.journal.capture = self.admin.capture
        self.actions = [action for action in load_actions() if set(action.routes) <= self.admin.routes and
                        any(fnmatch.fnmatch(name, pattern) for pattern in options.actions for name in (action.name, action.deck))]
        self.ballast = self.s3_key = self.first_usage = None
        self.clients_pause = self.in_overtime = False
        self.loaded = slice(0)  # the samples that were taken under load

    def dice(self, purpose):
        return random.Random(f"{self.options.seed} {purpose}")

    def name(self, prefix):
        return f"{prefix}{next(self.numbers[prefix])}"

    def await_propagation(self):
        """A change is acknowledged once one node shows it. This waits for the others, unless they are dead."""
        def revisions():
            return [self.admin.revision(node) for node in list(self.nodes.pids) if self.nodes.down.get(node) in (None, "freeze")]

        newest = max(revisions(), default=0)
        self.monitor.until(lambda: min(revisions(), default=0) >= newest, "a running node lags behind the cluster state")

    def repeat(self, name, step, until):
        def loop():
            while not until.is_set():
                with self.journal.guard(name):
                    step()

        thread = threading.Thread(target=loop, name=name, daemon=True)
        thread.start()
        return thread

    def set_up(self):
        admin = self.admin
        self.repeat("monitor", self.monitor.step, threading.Event())
        self.repeat("jobs", self.monitor.sample_jobs, threading.Event())
        self.memory.set_up()
        self.encryption.set_up()
        disks = {node: admin.add_disk(node, DISK_SIZE) for node in self.nodes.running()}
        admin("PATCH", f"osds/{disks[self.nodes.frail]}", {"tags": "frail"})
        self.monitor.until(lambda: "default" in self.monitor.pools and all(osd["up"] for osd in self.monitor.osds), "no default pool")
        admin("DELETE", "pools/default")
        for name, settings in POOLS.items():
            admin("POST", "pools", {"name": name, **settings})
        admin("PATCH", "settings/s3.lifecycle_day?yes=true", {"value": f"{DAY_S}s"})
        key = admin("POST", "s3-keys", {"user": "soak"})
        self.s3_key = key["id"], key["secret"]
        for pool in "ec", "frail":
            admin("POST", "volumes", {"name": f"s3/{pool}", "pool": pool, "buckets": True})
        self.advice.settle()
        self.first_usage = teardown.usage_of(self.nodes.pids[self.nodes.veteran])
        teardown.save_memory_maps(self, "start")
        self.ballast = Ballast(self)

    def missing_actions(self):
        return [action.name for action in self.actions if action.name not in self.journal.counts["actions"]]

    def load(self):
        clients_end = threading.Event()
        clients = [self.repeat("ballast", self.ballast.step, clients_end)]
        if self.memory.budget != "auto":
            clients.append(self.repeat("cold", self.memory.read_cold, clients_end))
            clients.append(self.repeat("misses", self.memory.sample, clients_end))
        for role, pause, kind, pool, options in WORKLOADS:
            clients.append(self.repeat(role, Workload(self, role, pause, kind, pool, **options).step, clients_end))
        self.monitor.until(lambda: self.space.fill >= 0.7, "the cluster does not fill", 180)
        self.encryption.check_control()
        self.loaded = slice(len(self.space.samples), None)
        self.repeat("weather", self.weather.step, self.ending)
        operators = {"tenant": TenantOperator(self, "tenant"), "cluster": ClusterOperator(self, "cluster")}
        threads = [self.repeat(name, operator.step, self.ending) for name, operator in operators.items() if operator.actions]
        time.sleep(self.options.minutes * 60)
        self.in_overtime, end = True, time.monotonic() + OVERTIME_S
        while self.options.all_actions and self.missing_actions() and not self.journal.findings and time.monotonic() < end:
            time.sleep(1)
        self.ending.set()
        for thread in threads:
            thread.join()
        with self.weather.lock:
            clients_end.set()
        for thread in clients:
            thread.join()
        self.loaded = slice(self.loaded.start, len(self.space.samples))

    def check_coverage(self):
        counts, is_long = self.journal.counts, self.options.all_actions
        required = [*REQUIRED.items(), *(("steps", row[0]) for row in WORKLOADS), *(REQUIRED_OF_ALL.items() if is_long else ())]
        missing = [f"{group}: {kind}" for group, kinds in required for kind in kinds.split(",") if not counts[group][kind]]
        missing += self.missing_actions() if is_long and not self.journal.findings else []
        assert not missing, f"it has not covered {missing}"
        fills = self.fills()
        assert counts["actions"], "no action has succeeded"
        assert fills[len(fills) // 2] >= 0.7, "the cluster was less than 70 % full most of the time"

    def run(self):
        with self.journal.guard("the run"):
            self.set_up()
            self.load()
            self.journal.note("verifying and deleting everything", show=True)
            self.encryption.scan()  # before deleted data is discarded
            teardown.finish(self)
            self.encryption.scan()
            self.check_coverage()

    def fills(self):
        return sorted(sample.fill for sample in self.space.samples[self.loaded])

    def report(self):
        for group, counts in sorted(self.journal.counts.items()):
            print(f"{group}: " + ", ".join(f"{kind} {count}" for kind, count in sorted(counts.items())))
        print("actions that never succeeded:", ", ".join(self.missing_actions()) or "none")
        if left_out := [action.name for action in load_actions() if not set(action.routes) <= self.admin.routes]:
            print("actions whose routes this release lacks:", ", ".join(left_out))
        if fills := self.fills():
            print(f"fill: least {fills[0]:.0%}, median {fills[len(fills) // 2]:.0%}, most {fills[-1]:.0%}; "
                  f"at least 70% for {sum(fill >= 0.7 for fill in fills) / len(fills):.0%} of the time")
        print(self.memory.report())
        for number, text in sorted(self.journal.findings):
            print(f"FINDING {number}: {text[:300]}")
        if self.journal.findings or self.options.logs:
            logs = self.options.logs or Path(tempfile.mkdtemp(prefix="skerry-soak-"))
            logs.mkdir(parents=True, exist_ok=True)
            for file in *self.folder.glob("*.log"), *self.folder.glob("finding-*.json"):
                shutil.copy(file, logs)
            print(f"the journal and the logs are in {logs}")
        print(f"seed {self.options.seed}: {len(self.journal.findings)} findings", flush=True)


def parse_options():
    parser = argparse.ArgumentParser()
    parser.add_argument("binary")
    parser.add_argument("folder", type=Path)
    parser.add_argument("--minutes", type=float, default=2)
    parser.add_argument("--seed", type=int, default=random.randrange(10**6))
    parser.add_argument("--all-actions", action="store_true", help="fail unless every action has succeeded")
    parser.add_argument("--actions", nargs="+", default=["*"], help="draw only these: patterns of names, tenant or cluster")
    parser.add_argument("--memory", help="disk.memory; by default, two seeds in three draw a tiny one")
    parser.add_argument("--keep-going", action="store_true", help="collect all findings")
    parser.add_argument("--logs", type=Path, help="keep the journal and the logs here, even without a finding")
    return parser.parse_args()


def main():
    options, interrupted = parse_options(), threading.Event()
    for number in signal.SIGTERM, signal.SIGINT:
        signal.signal(number, lambda *_: interrupted.set())
    soak = Soak(options)
    soak.journal.note(f"seed {options.seed}; n{soak.nodes.veteran} is never killed, n{soak.nodes.frail} has pool frail", show=True)
    deadline = time.monotonic() + options.minutes * 60 + OVERTIME_S * (1 + options.all_actions)
    run = threading.Thread(target=soak.run, name="run", daemon=True)
    run.start()
    while run.is_alive() and (options.keep_going or not soak.journal.findings):
        if interrupted.is_set() or time.monotonic() > deadline:
            stacks = "\n".join("".join(traceback.format_stack(frame)) for frame in sys._current_frames().values())
            soak.journal.finding("the run was interrupted" if interrupted.is_set() else "the run does not end", stacks)
            break
        run.join(0.2)
    soak.nodes.check_logs()
    with soak.journal.lock:
        soak.report()
        for child in list(soak.admin.children):
            child.kill()
        os._exit(bool(soak.journal.findings))  # threads may be stuck in requests


if __name__ == "__main__":
    main()
