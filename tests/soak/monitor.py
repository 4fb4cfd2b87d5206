"""Samples the cluster about once a second, and checks what must always hold.

Deadlines count these samples (ticks), so they stretch on a starved machine. Calm ticks are those with all nodes running.
"""

import collections
import contextlib
import dataclasses
import re
import time

from admin import BROKEN

HEALTHY_WAIT_TICKS, WAIT_TICKS, JOB_TICKS = 15, 45, 150
ENDLESS_JOBS = {"scrub", "lifecycle"}
DAMAGE = {"DATA_UNREADABLE", "DATA_DIFFERS", "WRITES_LOST", "OSD_FAILED", "NODE_COPIED", "INDEX_DAMAGED",
          "VOLUME_DAMAGED"}  # no action causes these


@dataclasses.dataclass(eq=False)
class Wait:
    subject: object
    what: str
    ticks: int = 0
    healthy_ticks: int = 0
    last_answer: str = "none"


def progress_of(job):
    """Leaves out the figures that clients' writes change."""
    volatile = r"; waiting: .*|\d+ objects? in |^[a-z ]+ replicas: |waiting to be |being "
    return job["name"], job["percent"], re.sub(volatile, "", job["text"])


class Monitor:
    def __init__(self, soak):
        self.soak, self.nodes, self.journal = soak, soak.nodes, soak.journal
        self.ticks, self.calm_ticks, self.waits = 0, 0, set()
        self.status, self.checks, self.pools, self.osds, self.jobs = {}, {}, {}, [], []
        self.job_ages, self.false_claims = {}, collections.Counter()
        self.most_disks = collections.Counter()  # that each node has had at a time

    def sleep(self, ticks):
        end = self.ticks + ticks
        while self.ticks < end:
            time.sleep(0.1)

    def until(self, condition, complaint, ticks=60):
        end = self.ticks + ticks
        while not condition():
            assert self.ticks < end, complaint
            self.sleep(1)

    @contextlib.contextmanager
    def waiting(self, subject, what):
        self.waits.add(wait := Wait(subject, what))
        try:
            yield wait
        finally:
            self.waits.remove(wait)

    def step(self):
        begin = time.monotonic()
        time.sleep(1)
        if time.monotonic() > begin + 2:
            self.nodes.starved_at = time.monotonic()
            self.journal.count("faults", "starved machine")
        self.nodes.check_alive()
        if not self.sample():
            return
        self.ticks += 1
        self.calm_ticks += not self.nodes.absent()
        self.nodes.check_returns(self.is_serving)
        self.journal.count("seconds", "disturbed" if self.nodes.disturbed() else "undisturbed")
        self.soak.space.check()
        self.check_waits()
        self.check_jobs()
        self.check_redundancy()
        for code in DAMAGE & self.checks.keys():
            self.journal.finding(f"health reports {code}: {self.checks[code]['message']}")

    def sample(self):
        if not (node := min(self.nodes.running(), key=self.nodes.back_at.get, default=None)):
            return False
        begin = time.monotonic()
        try:
            answers = [self.soak.admin.send(node, "GET", path) for path in ("status", "pools", "osds", "volumes")]
        except BROKEN as error:
            assert self.nodes.disturbed(begin, node), f"n{node} does not report its status: {error!r}"
            return False
        if errors := [answer for status, answer in answers if status != 200]:
            assert self.nodes.disturbed(begin), f"n{node} does not report its status: {errors}"
            return False
        self.status, pools, self.osds, volumes = (answer for _, answer in answers)
        self.nodes.note_owners(volumes)
        self.most_disks |= collections.Counter(osd["node"] for osd in self.osds)
        self.pools = {pool["name"]: pool for pool in pools}
        self.checks = {check["code"]: check for check in self.status["checks"]}
        self.journal.note(f"n{node}: {' '.join(self.checks)}; {[job['name'] + ': ' + job['text'] for job in self.jobs]}")
        return True

    def sample_jobs(self):
        """In its own thread, as this request waits for the owners of all buckets."""
        time.sleep(0.8)
        self.jobs = [job for job in self.soak.admin.get("jobs") if job["kind"] not in ENDLESS_JOBS]

    def is_serving(self, node):
        disks = [osd["up"] for osd in self.osds if osd["node"] == f"n{node}"]
        return bool(disks) and all(disks) and "NO_QUORUM" not in self.checks

    def is_blocked(self, pool):
        """Does health tell the clients of this pool why they wait?"""
        blocked = any(self.pools.get(name, {}).get("pgs_blocked") for name in (pool, f"{pool}.new"))
        return "NO_QUORUM" in self.checks or (blocked and self.status["health"] != "ok")

    def check_waits(self):
        for wait in list(self.waits):
            subject = wait.subject
            if subject.gateway in self.nodes.absent() or self.is_blocked(subject.pool):
                continue
            wait.ticks += 1
            wait.healthy_ticks = 0 if self.soak.advice.complaints() else wait.healthy_ticks + 1
            if wait.ticks == WAIT_TICKS or wait.healthy_ticks == HEALTHY_WAIT_TICKS:
                self.journal.finding(f"{subject.name}: {wait.what} waits at n{subject.gateway}, though pool {subject.pool} is "
                                     f"active; last answer: {wait.last_answer}; health: {list(self.checks)}")

    def check_jobs(self):
        """The operator has long since followed health's advice, or cancelled the job, by the time that this fails."""
        jobs = {progress_of(job) for job in self.jobs if not job["paused_since"]}
        self.job_ages = {job: self.job_ages.get(job, self.calm_ticks) for job in jobs}
        for job, since in self.job_ages.items():
            if self.calm_ticks == since + JOB_TICKS:
                self.journal.finding(f"a job makes no progress: {job}")

    def check_redundancy(self):
        hosts = len({osd["node"] for osd in self.osds if osd["up"]})
        for name, pool in self.pools.items():
            is_false = pool["domain"] == "host" and pool["replicas"] > hosts and pool["pgs_whole"] > 0
            self.false_claims[name] = self.false_claims[name] + 1 if is_false else 0
            if self.false_claims[name] == 3:
                self.journal.finding(f"pool {name} needs {pool['replicas']} hosts and has {hosts}, "
                                     f"but {pool['pgs_whole']} PGs count as whole")
